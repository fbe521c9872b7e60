//! What an answer rests on, who is blamed, and who is paid. specs/protocol/sharing.md §5.

use crate::rig::{PRICE, Rig, prompt};
use pocketmesh_models_api::sharing::{AnswerOf, Assurance};
use pocketmesh_types::Credits;

#[tokio::test(start_paused = true)]
async fn only_a_holder_of_another_owner_checks_and_each_that_worked_is_paid() {
    for (rig, assurance, workers) in [
        (Rig::new(&["ana"]).await, Assurance::Signed, 1),
        (Rig::new(&["ana/1", "ana/2"]).await, Assurance::Signed, 1),
        (
            Rig::new(&["ana", "ben", "cleo"]).await,
            Assurance::Checked,
            2,
        ),
        (Rig::trusting(&["ana", "ben"]).await, Assurance::Trusted, 1),
    ] {
        let heard = rig.ask(prompt(0)).await;
        assert_eq!(heard.streamed, "abc");
        let basis = heard.basis.unwrap();
        assert_eq!(basis.assurance, assurance);
        assert_eq!(
            basis.cost.0,
            workers * 10 * u128::from(PRICE) * Credits::NANO.0
        );
        let paid = rig.daemon.state.lock().deliveries.clone();
        for device in rig.devices() {
            let billed = device.daemon.state.lock().deliveries.clone();
            let paid = paid.iter().filter(|it| it.peer == device.peer);
            assert!(
                paid.map(|it| it.tokens)
                    .eq(billed.iter().map(|it| it.tokens))
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_liar_in_any_seat_is_outvoted_unpaid_and_no_longer_asked() {
    let names = ["ana", "ben", "cleo"];
    for (index, name) in names.into_iter().enumerate() {
        let rig = Rig::new(&names).await;
        let liar = &rig.devices()[index];
        liar.daemon.state.lock().lie = Some("x");
        let batch = rig.request((0..6).map(prompt).collect());
        let heard = rig.hear(batch.clone()).await;
        assert_eq!(heard.answers.len(), 6);
        assert!(heard.answers.iter().all(|it| it["text"] == "abc"));
        assert_eq!(heard.basis.unwrap().outvoted, [name.into()].into());
        let problems = rig.asker.problems().await;
        assert!(matches!(&problems[..], [only] if only.text.starts_with(name)));

        let tasks = liar.tasks();
        assert_eq!(rig.hear(batch).await.answers.len(), 6);
        assert_eq!(liar.tasks(), tasks);
        let paid = &rig.daemon.state.lock().deliveries;
        assert!(paid.iter().all(|it| it.peer != liar.peer));
    }
}

#[tokio::test(start_paused = true)]
async fn one_owner_cannot_outvote_another_with_many_devices() {
    let rig = Rig::new(&["ana", "ben/1", "ben/2", "ben/3"]).await;
    for liar in &rig.devices()[1..] {
        liar.daemon.state.lock().lie = Some("x");
    }
    rig.ask(prompt(0)).await.assert_failed("different answers");
    assert!(rig.asker.problems().await.is_empty());
    assert!(rig.daemon.state.lock().deliveries.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_holder_of_another_release_is_outvoted_but_not_blamed() {
    let rig = Rig::new(&["ana", "ben", "cleo"]).await;
    rig.devices()[0].daemon.state.lock().lie = Some("x");
    rig.devices()[0].daemon.state.lock().has_other_release = true;
    let heard = rig.hear(rig.request((0..6).map(prompt).collect())).await;
    assert_eq!(heard.basis.unwrap().outvoted, ["ana".into()].into());
    assert!(rig.asker.problems().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_output_with_a_further_line_is_no_answer() {
    let rig = Rig::new(&["ana"]).await;
    rig.devices()[0].daemon.state.lock().lie = Some("\"}\n{\"text\":\"");
    rig.ask(prompt(0)).await.assert_failed("malformed");
}

#[tokio::test(start_paused = true)]
async fn each_line_of_a_batch_has_a_signed_receipt() {
    let rig = Rig::new(&["ana"]).await;
    let request = rig.request((0..20).map(prompt).collect());
    rig.hear(request.clone()).await;
    let find = |line| {
        let job = request.job.short();
        rig.asker.receipt(AnswerOf { job, line })
    };
    for line in 0..20 {
        let receipt = find(line).await.unwrap();
        assert!(receipt.input.contains(&prompt(line as usize)));
        assert!(receipt.claim.is_by(rig.devices()[0].peer));
    }
    assert!(find(20).await.is_err());
}
