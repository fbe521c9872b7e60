//! Only the first question waits for an absent holder. specs/protocol/sharing.md §4.

use crate::rig::{Rig, SECOND, prompt};
use pocketmesh_models_api::sharing::Assurance;
use std::sync::Arc;
use tokio::time::{Instant, sleep};

#[tokio::test(start_paused = true)]
async fn a_sleeping_checker_delays_one_answer_and_checks_again_once_it_is_back() {
    let rig = Rig::new(&["ana", "ben"]).await;
    let sleeper = &rig.devices()[1].daemon.state;
    sleeper.lock().is_asleep = true;
    let ask = async |number| {
        let began = Instant::now();
        let basis = rig.ask(prompt(number)).await.basis.expect("an answer");
        (began.elapsed().as_secs(), basis.assurance)
    };
    assert_eq!(ask(0).await, (10, Assurance::Signed));
    for number in 1..9 {
        assert_eq!(ask(number).await, (3, Assurance::Signed));
    }
    sleeper.lock().is_asleep = false;
    sleep(10 * SECOND).await;
    ask(9).await;
    assert_eq!(ask(10).await, (3, Assurance::Checked));
}

#[tokio::test(start_paused = true)]
async fn an_only_holder_that_is_known_to_be_away_is_tried_once() {
    let rig = Rig::new(&["ana"]).await;
    rig.devices()[0].kill();
    for seconds in [15, 0] {
        let began = Instant::now();
        rig.ask(prompt(0)).await.assert_failed("cannot be reached");
        assert_eq!(began.elapsed().as_secs(), seconds);
    }
    // That knowledge ages, and a search renews it.
    for (searches, seconds) in [(false, 15), (true, 0)] {
        sleep(120 * SECOND).await;
        rig.asker.list(searches).await.unwrap();
        let began = Instant::now();
        rig.ask(prompt(0)).await.assert_failed("cannot be reached");
        assert_eq!(began.elapsed().as_secs(), seconds);
    }
    rig.devices()[0].daemon.state.lock().is_off = false;
    assert_eq!(rig.ask(prompt(0)).await.streamed, "abc");
}

#[tokio::test(start_paused = true)]
async fn a_list_from_memory_does_not_wait_for_its_renewal() {
    let rig = Rig::new(&["ana"]).await;
    rig.devices()[0].daemon.state.lock().is_asleep = true;
    sleep(60 * SECOND).await;
    let began = Instant::now();
    Arc::clone(&rig.asker).renew_list();
    assert_eq!(rig.asker.list(false).await.unwrap().len(), 1);
    assert!(began.elapsed().is_zero());
    sleep(SECOND).await;
    assert!(rig.asker.is_searching());
}

#[tokio::test(start_paused = true)]
async fn an_answer_of_the_sandbox_outlasts_an_outage_of_half_a_minute() {
    let rig = Rig::new(&["ana"]).await;
    let outage = async {
        sleep(SECOND * 3 / 2).await;
        rig.devices()[0].kill();
        sleep(30 * SECOND).await;
        rig.devices()[0].daemon.state.lock().is_off = false;
    };
    let (heard, ()) = tokio::join!(rig.ask(prompt(0)), outage);
    assert_eq!((&*heard.streamed, heard.answers.len()), ("abc", 1));
}
