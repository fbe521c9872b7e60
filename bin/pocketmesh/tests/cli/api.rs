//! The control API of a real daemon: its document, its guard, and requests that no command sends.

use crate::lone::{LoneDaemon, assert_snapshot};
use crate::program::{Place, typed};
use crate::rig::{BINARY, Killed, LIMIT};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::config::{CHANGE_SETTING, LIST_SETTINGS};
use pocketmesh_api::held::{COLLECT_BLOBS, DESCRIBE_BLOB, KEEP_BLOB, LIST_BLOBS, RELEASE_BLOB};
use pocketmesh_api::job::{DESCRIBE_JOB, FOLLOW_JOB, REMOVE_JOB, STOP_JOB};
use pocketmesh_api::result::{GET_RECEIPTS, GET_REPORT, GET_STDOUT, LIST_FILES};
use pocketmesh_api::submit::{CHECK_PROGRAMS, COMPILE_PROGRAMS, SUBMIT_JOB};
use pocketmesh_api::{blob::PUT_BLOB, *};
use pocketmesh_types::BlobId;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::{fs, net::TcpStream, process::Stdio, time::Instant};

struct Daemon {
    client: Client,
    _process: LoneDaemon,
    place: Place,
}

impl Daemon {
    fn start() -> Self {
        let place = Place::cold();
        Self {
            client: Client::new(place.home().join("api.sock"), place.home()),
            _process: LoneDaemon::start(&place),
            place,
        }
    }

    fn file(&self, name: &str) -> String {
        let text = fs::read_to_string(self.place.home().join(name));
        text.expect("the daemon has a port").trim().into()
    }

    /// Sends a request to the port, and returns the whole response.
    fn send(&self, line: &str, headers: &str) -> String {
        let host = self.file("api.url").replace("http://", "");
        let mut stream = TcpStream::connect(&host).expect("connected");
        let request = format!("{line} HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        response
    }

    fn document(&self) -> Value {
        let token = format!("Authorization: Bearer {}\r\n", self.file("api.token"));
        let response = self.send("GET /v1/openapi.json", &token);
        let (_, body) = response.split_once("\r\n\r\n").expect("a body");
        serde_json::from_str(body).expect("JSON")
    }

    async fn put(&self, bytes: impl Into<Chunk>) -> BlobId {
        let chunks = stream::iter([Ok(bytes.into())]).boxed();
        self.client.call(PUT_BLOB, chunks).await.expect("stored").id
    }
}

fn code<T>(reply: Result<T, ClientError>) -> Code {
    match reply.map(drop) {
        Err(ClientError::Failed(failure)) if !failure.message.contains('\n') => failure.code,
        other => panic!("expected a failure that the daemon explains in one line, got {other:?}"),
    }
}

#[test]
fn the_committed_openapi_document_is_current() {
    let document = format!("{:#}\n", Daemon::start().document());
    assert_snapshot("../../crates/runtime/api/openapi.json", &document);
}

#[test]
fn every_handler_reads_exactly_the_parameters_of_its_path() {
    let document = Daemon::start().document();
    for (path, methods) in document["paths"].as_object().unwrap() {
        let named: BTreeSet<&str> = path.split(['{', '}']).skip(1).step_by(2).collect();
        for operation in methods.as_object().unwrap().values() {
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let read = parameters
                .filter(|parameter| parameter["in"] == "path")
                .filter_map(|parameter| parameter["name"].as_str());
            assert_eq!(named, read.collect(), "{path}");
        }
    }
}

#[test]
fn every_request_but_the_login_needs_a_token() {
    let daemon = Daemon::start();
    let mut open = Vec::new();
    for (path, methods) in daemon.document()["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let line = format!("{} {}", method.to_uppercase(), path.replace(['{', '}'], ""));
            if !daemon.send(&line, "").starts_with("HTTP/1.1 401") {
                open.push(line);
            }
        }
    }
    assert_eq!(open, ["POST /v1/login"]);
}

#[tokio::test]
async fn every_request_about_an_unknown_job_says_so() {
    let Daemon { client, .. } = &Daemon::start();
    let id = &*"e".repeat(64);
    let finals = (id, ResultScope::Final);
    let codes = [
        code(client.call(DESCRIBE_JOB, id).await),
        code(client.call(FOLLOW_JOB, id).await),
        code(client.call(STOP_JOB, (id, Default::default())).await),
        code(client.call(REMOVE_JOB, id).await),
        code(client.call(GET_RECEIPTS, id).await),
        code(client.call(GET_REPORT, finals).await),
        code(client.call(GET_STDOUT, finals).await),
        code(client.call(LIST_FILES, finals).await),
    ];
    assert_eq!(codes, [Code::NotFound; 8]);
}

#[tokio::test]
async fn a_job_needs_an_uploaded_program_and_a_task() {
    let daemon = Daemon::start();
    let client = &daemon.client;
    let program = wat::parse_str(r#"(module (func (export "_start")))"#).unwrap();
    let input = Input::Range { start: 9, end: 9 };
    let job = json!({ "name": "noop", "program": BlobId::of(&program), "input": input });
    let job: SubmitJob = serde_json::from_value(job).unwrap();
    let programs = &job.programs();
    assert_eq!(
        code(client.call(CHECK_PROGRAMS, programs).await),
        Code::NotFound
    );
    assert_eq!(
        code(client.call(COMPILE_PROGRAMS, programs).await),
        Code::NotFound
    );
    daemon.put(program).await;
    let check = async || client.call(CHECK_PROGRAMS, programs).await.unwrap();
    assert!(!check().await.compiled);
    client.call(COMPILE_PROGRAMS, programs).await.unwrap();
    assert!(check().await.compiled);
    assert_eq!(code(client.call(SUBMIT_JOB, &job).await), Code::EmptyRange);
}

#[tokio::test]
async fn blobs_are_listed_kept_released_and_collected() {
    let daemon = Daemon::start();
    let client = &daemon.client;
    let one = daemon.put("one").await;
    let other = daemon.put("other").await;
    let kept = client.call(KEEP_BLOB, one).await.unwrap();
    assert_eq!((kept.id, kept.len, kept.held), (one, 3, 3));
    assert!(kept.kept && kept.pinned);
    assert_eq!(client.call(DESCRIBE_BLOB, one).await.unwrap(), kept);
    assert_eq!(client.call(LIST_BLOBS, ()).await.unwrap().blobs.len(), 2);
    let collect = || client.call(COLLECT_BLOBS, &CollectBlobs { check: true });
    assert_eq!(
        collect().await.unwrap().blobs,
        0,
        "an upload awaits its job"
    );
    client.call(KEEP_BLOB, other).await.unwrap();
    client.call(RELEASE_BLOB, other).await.unwrap();
    let collected = collect().await.unwrap();
    assert_eq!((collected.blobs, collected.good), (1, 1));
    assert_eq!(
        code(client.call(DESCRIBE_BLOB, other).await),
        Code::NotFound
    );
    assert!(!client.call(RELEASE_BLOB, one).await.unwrap().kept);
}

#[tokio::test]
async fn a_changed_setting_says_that_it_needs_a_restart() {
    let Daemon { client, .. } = &Daemon::start();
    let before = client.call(LIST_SETTINGS, ()).await.unwrap();
    let change = ChangeSetting {
        key: "mdns".into(),
        value: Some("false".into()),
    };
    let changed = client.call(CHANGE_SETTING, &change).await.unwrap();
    assert_eq!(changed.needs_restart, ["mdns"]);
    assert_ne!(changed, before);
}

#[tokio::test]
async fn at_the_limit_of_waiting_callers_only_further_ones_are_refused() {
    /// Half of the daemon's descriptors, and more than the connections that it serves at once.
    const WAITING_MAX: usize = 150;
    let place = Place::new();
    let daemon = "--json daemon --no-mdns --listen /ip4/127.0.0.1/tcp/0";
    let script = format!("ulimit -n {} && exec \"$0\" {daemon}", 2 * WAITING_MAX);
    let mut shell = place.program("/bin/sh");
    let _daemon = Killed::start(
        shell.args(["-c", &script, BINARY]).stderr(Stdio::null()),
        "",
    );
    // Without peers, such a job waits until it is stopped.
    let run = typed("run builtin:primes --range 0..1 --mesh --yes", &[]);
    let id = place.ok(&[&run[..], &["--id-only"]].concat());
    let id = id.trim();
    let client = Client::new(place.home().join("api.sock"), place.home());
    let mut followers = Vec::new();
    let began = Instant::now();
    while followers.len() < WAITING_MAX {
        match client.call(FOLLOW_JOB, id).await {
            Ok(updates) => followers.push(updates),
            // The daemon may not have noticed yet that `run` has left.
            Err(error) => assert!(began.elapsed() < LIMIT, "{error}"),
        }
    }

    let limit = format!("{WAITING_MAX} callers already wait");
    for line in [&run[..], &["job", "watch", id], &["job", "logs", "-f", id]] {
        let refused = place.run(line);
        assert_eq!(refused.code, 1, "{refused:?}");
        assert!(refused.stderr.contains(&limit), "{refused:?}");
    }
    let jobs = place.run(&["--json", "job", "list"]).json();
    assert_eq!(jobs.as_array().map(Vec::len), Some(1), "{jobs}");
    place.ok(&["status"]);
    place.ok(&["job", "logs", id]);
    place.ok(&["job", "stop", id]);

    for updates in followers {
        let last = updates.try_collect::<Vec<_>>().await.expect("whole").pop();
        assert!(matches!(last, Some(Update::Progress(job)) if job.state == JobState::Stopped));
    }
}
