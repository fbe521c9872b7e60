//! Many holders are one service. specs/protocol/sharing.md §4.

use crate::rig::{Rig, SECOND, prompt};
use futures::{StreamExt, future::join_all};
use pocketmesh_models_api::sharing::AskUpdate;
use serde_json::json;
use tokio::time::{Instant, sleep};

fn tasks(rig: &Rig) -> Vec<usize> {
    let mut tasks = Vec::from_iter(rig.devices().iter().map(|it| it.tasks()));
    tasks.sort();
    tasks
}

fn chat(texts: &[&str]) -> String {
    let turns = texts.iter().zip(["user", "assistant"].iter().cycle());
    let turns = turns.map(|(content, role)| json!({"role": role, "content": content}));
    json!({"messages": Vec::from_iter(turns)}).to_string()
}

/// A holder writes its first token at once. With several holders, the asker first asks for their load.
#[tokio::test(start_paused = true)]
async fn the_first_token_takes_one_round_trip_and_two_with_a_choice_of_holders() {
    let round_trip = SECOND / 10;
    for (holders, round_trips) in [(&["ana"][..], 1), (&["ana/1", "ana/2"], 2)] {
        let rig = Rig::new(holders).await;
        rig.ask(prompt(0)).await;
        for device in rig.devices() {
            device.daemon.state.lock().round_trip = round_trip;
        }
        let began = Instant::now();
        let mut updates = rig.start(rig.request(vec![prompt(1)])).await;
        while !matches!(updates.next().await.unwrap(), AskUpdate::Token { .. }) {}
        assert_eq!(began.elapsed(), round_trips * round_trip, "{holders:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_go_to_the_warm_holder_unless_it_is_busy() {
    let rig = Rig::trusting(&["ana", "ben", "cleo"]).await;
    for id in 0..3 {
        rig.ask(prompt(id)).await;
    }
    assert_eq!(tasks(&rig), [0, 0, 3]);
    join_all((0..3).map(|id| rig.ask(prompt(id)))).await;
    assert_eq!(tasks(&rig), [1, 1, 4]);
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_starves_leaves_the_question_to_another() {
    let rig = Rig::trusting(&["ana", "ben"]).await;
    rig.ask(prompt(0)).await;
    let warm = rig.devices().iter().find(|it| it.tasks() == 1).unwrap();
    warm.daemon.state.lock().is_starved = true;
    let heard = rig.ask(prompt(1)).await;
    assert_eq!(heard.answers[0]["text"], "abc");
    assert_eq!(tasks(&rig), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_conversation_stays_with_its_holder() {
    let rig = Rig::trusting(&["ana", "ben", "cleo"]).await;
    let topics = ["rivers", "hills", "towns"];
    let first = join_all(topics.map(|topic| rig.ask(chat(&[topic])))).await;
    assert_eq!(tasks(&rig), [1, 1, 1]);
    for (topic, first) in topics.into_iter().zip(first) {
        let second = rig.ask(chat(&[topic, "abc", "more"])).await;
        assert_eq!(
            second.basis.unwrap().answered_by,
            first.basis.unwrap().answered_by
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_keeps_all_holders_busy() {
    let rig = Rig::trusting(&["ana", "ben", "cleo"]).await;
    let began = Instant::now();
    let heard = rig.hear(rig.request((0..240).map(prompt).collect())).await;
    assert_eq!(heard.answers.len(), 240);
    assert!(began.elapsed() < 245 * SECOND, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_whole_and_in_order_although_a_holder_dies() {
    let rig = Rig::new(&["ana", "ben", "cleo"]).await;
    let kill = async {
        sleep(100 * SECOND).await;
        rig.devices()[1].kill();
    };
    let request = rig.request((0..200).map(prompt).collect());
    let (heard, ()) = tokio::join!(rig.hear(request), kill);
    assert!(heard.answers.iter().map(|it| &it["id"]).eq(0..200));
    assert_eq!(heard.basis.unwrap().unchecked, 0);
    let paid = &rig.daemon.state.lock().deliveries;
    assert_eq!(paid.iter().map(|it| it.tokens).sum::<u64>(), 2 * 200 * 10);
}

#[tokio::test(start_paused = true)]
async fn a_stream_goes_on_elsewhere_and_repeats_no_token() {
    let rig = Rig::trusting(&["ana", "ben"]).await;
    let kill = async {
        sleep(3 * SECOND / 2).await;
        let working = rig.devices().iter().find(|it| it.tasks() > 0);
        working.unwrap().kill();
    };
    let (heard, ()) = tokio::join!(rig.ask(prompt(0)), kill);
    assert_eq!(heard.streamed, "abc");
    assert_eq!(tasks(&rig), [1, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_request_sees_its_place_fall() {
    let rig = Rig::new(&["ana"]).await;
    let all = join_all((0..5).map(|id| rig.ask(prompt(id)))).await;
    assert_eq!(all[4].places, [4, 3, 2, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_chat_does_not_wait_for_the_end_of_a_batch() {
    let rig = Rig::new(&["ana"]).await;
    let batch = rig.start(rig.request((0..400).map(prompt).collect())).await;
    let batch = tokio::spawn(batch.count());
    sleep(100 * SECOND).await;
    let began = Instant::now();
    assert_eq!(rig.ask(prompt(0)).await.streamed, "abc");
    assert!(began.elapsed() < 80 * SECOND && !batch.is_finished());
}

#[tokio::test(start_paused = true)]
async fn cancelling_frees_holder_and_checker_and_costs_nothing() {
    let rig = Rig::new(&["ana", "ben"]).await;
    let mut updates = rig.start(rig.request(vec![prompt(0)])).await;
    updates.next().await;
    sleep(SECOND / 2).await;
    assert_eq!(tasks(&rig), [1, 1]);
    drop(updates);
    sleep(SECOND / 4).await;
    for device in rig.devices() {
        assert!(device.holder.engagements().is_empty());
        assert!(device.daemon.state.lock().deliveries.is_empty());
    }
}
