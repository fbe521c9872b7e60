//! Attacks by other users of the machine, and by pages in the owner's browser.

use crate::rig::{Response, Running};
use crate::samples::{detail, submitted};
use futures::{StreamExt, stream};
use pocketmesh_api::CollectedBlobs;
use pocketmesh_api::job::{DESCRIBE_JOB, FOLLOW_JOB};
use pocketmesh_api::submit::SUBMIT_JOB;
use pocketmesh_api::{held::COLLECT_BLOBS, login::CREATE_LOGIN_LINK, status::GET_STATUS};
use std::time::Duration;
use tokio::io::AsyncWriteExt;

#[tokio::test]
async fn every_listed_request_is_refused() {
    let running = Running::with(|api| {
        api.route(DESCRIBE_JOB, async |_| Ok(detail()));
        api.route(FOLLOW_JOB, async |_| Ok(stream::empty().boxed()));
        api.route(SUBMIT_JOB, async |_| Ok(submitted()));
        api.route(COLLECT_BLOBS, async |_| Ok(CollectedBlobs::default()));
    });
    let lines = include_str!("hostile.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (status, request) = line.split_once(' ').unwrap();
        let response = running.send(request).await;
        assert_eq!(response.status.to_string(), status, "{line}: {response:?}");
        assert!(!response.head.contains("access-control-"), "{line}");
        assert!(!response.body.contains(&running.tokens.api.reveal()));
    }
    assert!(!running.daemon.is_stopped());
    assert!(!running.daemon.has_blobs());

    // Without its fault, the request that most lines try does work.
    running.send("POST /v1/stop | $HOST | $AUTH").await;
    assert!(running.daemon.is_stopped());
}

#[tokio::test]
async fn a_guessed_code_does_not_log_in() {
    let running = Running::start();
    running.ask(CREATE_LOGIN_LINK, ()).await;
    for code in ["0".repeat(64), running.tokens.metrics.reveal()] {
        let login = format!(r#"POST /v1/login | $HOST | $JSON || {{"code":"{code}"}}"#);
        assert_eq!(running.send(&login).await.status, 401);
    }
}

#[tokio::test]
async fn huge_requests_are_refused_in_spite_of_the_token() {
    let running = Running::with(|api| api.route(SUBMIT_JOB, async |_| Ok(submitted())));
    let filler = "a".repeat(5 << 20);
    let body = format!("POST /v1/jobs | $HOST | $AUTH | $JSON || {filler}");
    assert_eq!(running.send(&body).await.status, 413);
    let head = format!("GET /v1/status | $HOST | $AUTH | X: {filler:.60000}");
    assert_eq!(running.send(&head).await.status, 431);
}

#[tokio::test]
async fn slow_callers_are_cut_off() {
    async fn trickle(running: &Running, beginning: &str) {
        let mut stream = running.begin(beginning).await;
        for _ in 0..200 {
            if stream.write_all(b" ").await.is_err() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        panic!("still connected: {beginning}");
    }
    let running = Running::start();
    let body = "POST /v1/login HTTP/1.1 | $HOST | $JSON | Content-Length: 256\r\n\r\n";
    tokio::join!(
        trickle(&running, "GET / HTTP/1.1 | X: a"),
        trickle(&running, body),
        Response::read(running.begin("").await),
    );
}

#[tokio::test]
async fn slow_callers_cannot_crowd_the_owner_out() {
    let running = Running::start();
    let upload = "POST /v1/blobs HTTP/1.1 | $HOST | $AUTH | Content-Length: 2 | \
                  Content-Type: application/octet-stream\r\n\r\na";
    let mut upload = running.begin(upload).await;
    let login = "POST /v1/login HTTP/1.1 | $HOST | $JSON | Content-Length: 9\r\n\r\n";
    let mut crowd = Vec::new();
    for _ in 0..200 {
        crowd.push(running.begin(login).await);
    }
    assert_eq!(
        running.send("GET /v1/status | $HOST | $AUTH").await.status,
        200
    );
    running.ask(GET_STATUS, ()).await;
    upload.write_all(b"b").await.unwrap();
    assert_eq!(Response::read(upload).await.status, 200);
    // The oldest was evicted. After its time limit, it would have got a 408.
    assert_eq!(Response::read(crowd.remove(0)).await.status, 0);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn another_user_is_refused_even_on_a_socket_that_is_open_to_all() {
    use std::fs::{Permissions, set_permissions};
    use std::io::{Read, Write};
    use std::os::unix::{fs::PermissionsExt, net::UnixStream};

    let running = Running::start();
    let socket = running.socket.clone();
    for path in socket.ancestors().take(2) {
        set_permissions(path, Permissions::from_mode(0o777)).unwrap();
    }
    // On Linux, each thread has a user of its own.
    let stranger = std::thread::spawn(move || {
        rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(65_534)).ok()?;
        let mut stream = UnixStream::connect(socket).ok()?;
        let mut answer = String::new();
        let _ = stream.write_all(b"POST /v1/stop HTTP/1.1\r\nHost: x\r\n\r\n");
        let _ = stream.read_to_string(&mut answer);
        Some(answer)
    });
    let joined = tokio::task::spawn_blocking(|| stranger.join().unwrap());
    match joined.await.unwrap() {
        Some(answer) => assert_eq!(answer, ""),
        None => crate::skip::because("needs root, and a temporary folder that others can enter"),
    }
    assert!(!running.daemon.is_stopped());
}
