//! The TCP port serves callers with a token, and logs browsers in.

use crate::rig::{Response, Running, chunks};
use crate::samples::updates;
use futures::{StreamExt, stream};
use pocketmesh_api::{CollectedBlobs, Update};
use pocketmesh_api::{held::COLLECT_BLOBS, job::FOLLOW_JOB, login::CREATE_LOGIN_LINK};
use pocketmesh_api::{result::GET_STDOUT, status::GET_STATUS};

impl Running {
    async fn send_with(&self, token: &str, line: &str) -> u16 {
        let request = format!("{line} | $HOST | Authorization: Bearer {token}");
        self.send(&request).await.status
    }
}

#[tokio::test]
async fn the_port_gives_the_same_answers_as_the_socket() {
    let running = Running::with(|api| {
        api.route(COLLECT_BLOBS, async |_| Ok(CollectedBlobs::default()));
    });
    let expected = serde_json::to_value(running.ask(GET_STATUS, ()).await).unwrap();
    for request in [
        "GET /v1/status | $HOST | $AUTH",
        "GET /v1/status | $HOST | $AUTH | Origin: http://127.0.0.1:$PORT",
        "GET /v1/status | Host: localhost:$PORT | $AUTH | Origin: http://localhost:$PORT",
    ] {
        assert_eq!(running.send(request).await.json(), expected);
    }
    let post = "POST /v1/collect | $HOST | $AUTH | $JSON; charset=utf-8 || {}";
    assert_eq!(running.send(post).await.status, 200);
}

#[tokio::test]
async fn a_request_for_another_release_is_refused_and_has_no_effect() {
    const OURS: &str = env!("CARGO_PKG_VERSION");
    let running = Running::start();
    for other in ["0.0.1".to_owned(), format!("{OURS}1")] {
        let request = format!("POST /{other}/v1/stop | $HOST | $AUTH | $JSON");
        let refused = running.send(&request).await;
        assert_eq!(refused.status, 404);
        assert!(!refused.head.contains("pocketmesh-version"));
    }
    assert!(!running.daemon.is_stopped());
    for (rest, status) in [
        ("status | $HOST | $AUTH", 200),
        ("status | $HOST", 401),
        ("unknown | $HOST | $AUTH", 404),
    ] {
        let response = running.send(&format!("GET /{OURS}/v1/{rest}")).await;
        assert_eq!(response.status, status, "{rest}");
        assert!(response.head.contains("pocketmesh-version"), "{rest}");
    }
}

#[tokio::test]
async fn a_browser_may_not_run_what_a_job_wrote() {
    let running = Running::with(|api| api.route(GET_STDOUT, async |_| Ok(chunks("<script>"))));
    let Response { head, .. } = running
        .send("GET /v1/jobs/020202/stdout | $HOST | $AUTH")
        .await;
    for part in ["application/octet-stream", "nosniff", "default-src 'none'"] {
        assert!(head.contains(part), "{head}");
    }
}

#[tokio::test]
async fn progress_comes_as_server_sent_events_on_request() {
    let running = Running::with(|api| {
        api.route(FOLLOW_JOB, async |_| {
            Ok(stream::iter(updates()).map(Ok).boxed())
        });
    });
    let response = running
        .send("GET /v1/jobs/020202/events | $HOST | $AUTH | $SSE")
        .await;
    assert!(response.head.contains("content-type: text/event-stream"));
    let updates: Vec<Update> = response
        .body
        .lines()
        .filter_map(|line| line.strip_prefix("data: "))
        .map(|data| serde_json::from_str(data).unwrap())
        .collect();
    assert!(matches!(&updates[..], [_, _, Update::Progress(last)] if last.state.is_final()));
}

#[tokio::test]
async fn a_link_logs_in_once_and_its_second_use_logs_the_first_out() {
    let running = Running::start();
    let link = running.ask(CREATE_LOGIN_LINK, ()).await;
    let (_, code) = link.url.split_once("/#login=").unwrap();
    assert_eq!(running.send_with(code, "GET /v1/status").await, 401);

    let login = format!(r#"POST /v1/login | $HOST | $JSON || {{"code":"{code}"}}"#);
    let answer = running.send(&login).await.json();
    let token = answer["token"].as_str().unwrap();
    assert_eq!(running.send_with(token, "GET /v1/status").await, 200);
    assert_eq!(running.send_with(token, "POST /v1/login/link").await, 403);

    assert_eq!(running.send(&login).await.status, 401);
    assert_eq!(running.send_with(token, "GET /v1/status").await, 401);
}
