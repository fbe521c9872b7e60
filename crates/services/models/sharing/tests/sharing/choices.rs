//! No prompt reaches a holder unless both owners have agreed. specs/protocol/sharing.md §1.

use crate::rig::{ASKER, PRICE, Rig, SECOND, engine, model, policy, prompt, usual_policy};
use pocketmesh_models_api::{ModelKind, sharing::Target};
use pocketmesh_sharing::{Audience, Permission, Policy};
use pocketmesh_types::PeerId;
use tokio::time::sleep;

async fn finds_shared(rig: &Rig, name: &str) -> bool {
    let own = rig.daemon.state.lock().models.clone();
    let target = Target::find(&own, &rig.list().await, name, ModelKind::Generate);
    matches!(target, Ok(Target::Shared(_)))
}

#[tokio::test(start_paused = true)]
async fn a_model_answers_only_while_it_is_chosen_and_only_to_its_whole_name() {
    let mut rig = Rig::unchosen(&["ana"]);
    rig.model = rig.list().await[0].id;
    let request = rig.request(vec![prompt(0)]);
    assert!(rig.asker.clone().ask(request.clone()).await.is_err());
    assert!(!finds_shared(&rig, "tiny").await && !finds_shared(&rig, "").await);
    rig.choose().await;
    assert!(finds_shared(&rig, "Tiny:latest").await && finds_shared(&rig, "").await);
    assert!(!finds_shared(&rig, "tin").await);
    rig.asker.forget(rig.model).await.unwrap();
    assert!(rig.asker.clone().ask(request).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_shared_model_never_takes_the_place_of_an_own_one() {
    let mut rig = Rig::unchosen(&["ana"]);
    rig.daemon.state.lock().models = vec![model("own")];
    rig.choose().await;
    for _ in ["with the own model", "after its removal"] {
        assert!(!finds_shared(&rig, "tiny").await && !finds_shared(&rig, "").await);
        assert!(finds_shared(&rig, &rig.list().await[0].name).await);
        rig.daemon.state.lock().models.clear();
    }
}

#[tokio::test(start_paused = true)]
async fn another_model_of_the_same_name_is_never_asked() {
    let rig = Rig::new(&["ana", "ben"]).await;
    let ben = &rig.devices()[1];
    ben.daemon.state.lock().models = vec![model("other")];
    ben.holder
        .enforce(policy(engine("other", PRICE), Audience::Members));
    let listed = rig.list().await;
    assert_eq!(listed[0].name, "tiny");
    assert!(listed[1].name.starts_with("tiny@"));
    rig.devices()[0].kill();
    rig.ask(prompt(0)).await.assert_failed("ben does not share");
    assert_eq!(ben.tasks(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_later_holder_gets_no_prompt_until_it_is_chosen() {
    let mut rig = Rig::unchosen(&["ana", "ben"]);
    let ben = rig.devices()[1].clone();
    ben.holder.enforce(Policy::default());
    rig.choose().await;
    ben.holder.enforce(usual_policy());
    assert!(!rig.list().await[0].holders[1].is_chosen);
    rig.ask(prompt(0)).await;
    assert_eq!(ben.tasks(), 0);
    rig.choose().await;
    rig.ask(prompt(0)).await;
    assert_eq!(ben.tasks(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_request_for_the_fleet_stays_there() {
    let rig = Rig::new(&["ana"]).await;
    let mut request = rig.request(vec![prompt(0)]);
    request.fleet_only = Some(true);
    rig.hear(request).await.assert_failed("outside your fleet");
}

#[tokio::test(start_paused = true)]
async fn only_the_audience_sees_and_asks_a_model() {
    let named = |peer| Audience::Named([(peer, "phone".into())].into());
    for (audience, price, is_listed, is_answered) in [
        (Audience::Fleet, PRICE, false, false),
        (named(PeerId([9; 32])), PRICE, false, false),
        (named(ASKER), PRICE, true, true),
        (named(ASKER), PRICE + 1, true, false),
        // The asker has no credit.
        (Audience::Everybody, PRICE, false, false),
        (Audience::Everybody, 0, true, true),
    ] {
        let rig = Rig::new(&["ana"]).await;
        let holder = &rig.devices()[0].holder;
        holder.enforce(policy(engine("weights", price), audience));
        assert_eq!(rig.ask(prompt(0)).await.failure.is_none(), is_answered);
        rig.asker.forget(rig.model).await.unwrap();
        assert_eq!(!rig.list().await.is_empty(), is_listed);
    }
}

#[tokio::test(start_paused = true)]
async fn the_rules_end_a_running_answer_or_refuse_the_next() {
    let with = |sandbox| Policy {
        sandbox,
        ..usual_policy()
    };
    let small = Policy {
        memory: 1,
        ..usual_policy()
    };
    for (policy, completes, words) in [
        (Policy::default(), false, "does not share"),
        (with(Permission::Paused), false, "is paused"),
        (with(Permission::Finishing), true, "is paused"),
        (small, true, "too little memory"),
    ] {
        let rig = Rig::new(&["ana"]).await;
        let change = async {
            sleep(SECOND).await;
            rig.devices()[0].holder.enforce(policy);
        };
        let (heard, ()) = tokio::join!(rig.ask(prompt(0)), change);
        assert_eq!(heard.failure.is_none(), completes);
        rig.ask(prompt(1)).await.assert_failed(words);
    }
}
