//! A server's answer outlasts its stream, and counts for its asker. specs/protocol/sharing.md §2, §3.

use crate::engine::{Scene, request, text};
use crate::rig::policy;
use futures::StreamExt;
use pocketmesh_models_api::sharing::{AskUpdate, ServerRoute::Chat};
use pocketmesh_sharing::{Audience, Engine, Software};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

const STREAM: &str = r#""stream": true"#;
const MOMENT: Duration = Duration::from_millis(10);

async fn slow_scene() -> Scene {
    let scene = Scene::new(Software::LlamaCpp).await;
    scene.rig.devices()[0].daemon.state.lock().round_trip = MOMENT;
    scene.script.lock().tokens = 80;
    scene.script.lock().pause = MOMENT;
    scene
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(MOMENT).await;
    }
}

#[tokio::test]
async fn an_answer_resumes_on_a_new_stream_with_each_token_once() {
    for fields in [STREAM, ""] {
        let scene = slow_scene().await;
        let holder = &scene.rig.devices()[0];
        let outage = async {
            until(|| !scene.script.lock().requests.is_empty()).await;
            sleep(30 * MOMENT).await;
            holder.lose_line();
            // The server finishes meanwhile.
            until(|| Arc::strong_count(&scene.script.lock().writing) == 1).await;
            holder.daemon.state.lock().is_off = false;
        };
        let (heard, ()) = tokio::join!(scene.ask(Chat, fields), outage);
        assert_eq!(heard.text(), text(80), "{heard:?}");
        scene.arrived();
    }
}

#[tokio::test]
async fn a_cancelled_answer_stops_the_server_and_still_counts() {
    let scene = slow_scene().await;
    scene.script.lock().pause = 20 * MOMENT;
    let mut asked = scene.rig.request(vec![request(Chat, STREAM)]);
    asked.route = Some(Chat);
    let mut updates = scene.rig.start(asked).await;
    let is_event = |it| matches!(it, Some(AskUpdate::Token { line }) if line.contains("event"));
    while !is_event(updates.next().await) {}
    drop(updates);
    until(|| Arc::strong_count(&scene.script.lock().writing) == 1).await;
    let share = scene.rig.devices()[0].holder.shares().remove(0);
    assert_eq!((share.requests, share.usage[0].requests), (0, 1));
    assert!((1..80).contains(&share.usage[0].tokens_today), "{share:?}");
}

#[tokio::test]
async fn a_friend_gets_no_answer_beyond_the_daily_limit() {
    let scene = Scene::new(Software::LlamaCpp).await;
    let holder = &scene.rig.devices()[0].holder;
    let mut limited = policy(Engine::Server(scene.server.clone()), Audience::Members);
    limited.shares.get_mut("tiny").unwrap().daily_limit = Some(10);
    holder.enforce(limited);
    for _ in 0..2 {
        assert_eq!(scene.ask(Chat, "").await.text(), text(2));
    }
    scene
        .ask(Chat, "")
        .await
        .assert_failed("daily limit of 10 tokens");
    let usage = holder.shares().remove(0).usage.remove(0);
    assert_eq!(
        (&*usage.who, usage.requests, usage.tokens),
        ("phone", 2, 18)
    );
    assert_eq!(scene.script.lock().requests.len(), 2);
}
