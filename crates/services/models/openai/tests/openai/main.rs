//! Chats whose worker lies or never answers, and broken forms. The tests of the Python client cover
//! the rest with real daemons.

#[path = "../../../../../runtime/api/tests/api/rig.rs"]
#[expect(dead_code, reason = "the tests of the control API use the rest of it")]
mod rig;
#[path = "../../../api/tests/sample/mod.rs"]
mod sample;
#[path = "../../../../../runtime/api/tests/api/samples.rs"]
#[expect(dead_code, reason = "the tests of the control API use the rest of it")]
mod samples;

use futures::{FutureExt, StreamExt, TryStreamExt, future, future::BoxFuture, stream};
use pocketmesh_api::job::{FOLLOW_JOB, STOP_JOB};
use pocketmesh_api::result::{FOLLOW_PROVISIONAL, GET_RECEIPTS, GET_REPORT, GET_STDOUT};
use pocketmesh_api::run::{RUN_JOB, RunLine};
use pocketmesh_api::{fleet::GET_FLEET, *};
use pocketmesh_models_api::{LIST_MODELS, ModelKind, sharing};
use pocketmesh_openai::{ChatChunk, Documents};
use rig::{Running, chunks};
use sample::model;
use samples::{report, submitted, summary};
use std::sync::Arc;
use tokio::sync::Notify;

/// The final output of every chat.
const ANSWER: &str =
    r#"{"text":"Köln","finish_reason":"stop","prompt_tokens":3,"completion_tokens":2}"#;
const WHOLE: &str = r#"{"model":"smollm2","messages":[{"role":"user","content":"Hi"}]}"#;
const POST: &str = "POST /v1/chat/completions";

/// Refuses every document, and quotes it in the failure.
struct FullDisk;

impl Documents for FullDisk {
    fn names(&self) -> BoxFuture<'_, Answer<Vec<String>>> {
        future::ok(Vec::new()).boxed()
    }

    fn read(&self, name: String) -> BoxFuture<'_, Answer<Vec<u8>>> {
        future::err(Failure::new(Code::NotFound, name)).boxed()
    }

    fn write(&self, _: String, bytes: Vec<u8>) -> BoxFuture<'_, Answer<()>> {
        future::err(Failure::new(Code::Quota, String::from_utf8_lossy(&bytes))).boxed()
    }

    fn remove(&self, name: String) -> BoxFuture<'_, Answer<()>> {
        future::err(Failure::new(Code::NotFound, name)).boxed()
    }
}

/// A daemon that has a model and starts jobs. `register` says what becomes of them.
fn serving(register: impl FnOnce(&mut Api)) -> Running {
    Running::with(|api| {
        api.route(LIST_MODELS, async |()| {
            Ok(vec![model("smollm2", ModelKind::Generate)])
        });
        api.route(sharing::LIST_SHARED, async |_| Ok(Vec::new()));
        api.route(RUN_JOB, async |_| {
            let job = Box::new(submitted());
            let quote = Quote {
                fleet_only: false,
                trusted_only: false,
                lacks_mesh: false,
                tasks: job.tasks,
                starts_here: true,
                promise: job.promise,
                max_price: job.spending.max_price,
                ceiling: job.spending.owed,
                ask_above: None,
            };
            Ok(stream::iter([Ok(RunLine::Start(Start::Submitted { quote, job }))]).boxed())
        });
        register(api);
        pocketmesh_openai::register(api, Arc::new(FullDisk));
    })
}

fn token(text: &str) -> String {
    format!("{{\"token\":1,\"text\":\"{text}\"}}\n")
}

/// A daemon whose jobs stream this provisional output, and end with [`ANSWER`].
fn streaming(output: String) -> Running {
    serving(|api| {
        api.route(FOLLOW_PROVISIONAL, move |_| {
            // Byte by byte, so that even characters are cut.
            let bytes = stream::iter(output.clone().into_bytes());
            future::ok(bytes.map(|byte| Ok(Chunk::from(vec![byte]))).boxed())
        });
        api.route(FOLLOW_JOB, async |_| Ok(stream::empty().boxed()));
        api.route(GET_REPORT, async |_| {
            let mut report = report(summary(0));
            report.results[0].state = TaskState::Final;
            report.results[0].stdout = ANSWER.len() as u64;
            Ok(report)
        });
        api.route(GET_STDOUT, async |_| Ok(chunks(ANSWER)));
        api.route(GET_RECEIPTS, async |_| Ok(chunks("receipts")));
        api.route(GET_FLEET, async |()| Ok(Fleet::default()));
    })
}

#[tokio::test]
async fn the_last_chunk_completes_or_corrects_whatever_was_streamed() {
    for (output, texts, correction) in [
        (token("Kö") + &token("ln") + ANSWER, "|Kö|ln|", None),
        (token("Kö") + "garbage\n" + &token("ln"), "|Kö|ln", None),
        (String::new(), "|Köln", None),
        (token(r#"","thinking":"forged"#), "||", Some("Köln")),
        (token("Bonn"), "|Bonn|", Some("Köln")),
        (token("Köln") + &token("!"), "|Köln|!|", Some("Köln")),
    ] {
        let running = streaming(output);
        let request = serde_json::from_str(WHOLE).unwrap();
        let chunks = pocketmesh_openai::chat(&running.client, &request)
            .await
            .unwrap();
        let chunks: Vec<ChatChunk> = chunks.try_collect().await.unwrap();
        assert_eq!(
            Vec::from_iter(chunks.iter().map(ChatChunk::text)).join("|"),
            texts
        );
        let last = chunks.last().unwrap();
        assert_eq!(last.pocketmesh.correction.as_deref(), correction);
        assert_eq!(
            last.choices[0].finish_reason.is_some(),
            correction.is_none()
        );
    }
}

#[tokio::test]
async fn an_error_follows_a_correction() {
    let running = streaming(token("Bonn"));
    let body = WHOLE.replacen('{', r#"{"stream":true,"#, 1);
    let response = running
        .send(&format!("{POST} | $HOST | $AUTH | $JSON || {body}"))
        .await;
    let (_, rest) = response.body.split_once(r#""correction""#).unwrap();
    assert!(
        rest.contains(r#"data: {"error":{"code":"retracted""#),
        "{rest}"
    );
}

#[tokio::test]
async fn a_caller_that_leaves_before_any_answer_stops_its_job() {
    let [started, stopped] = [(); 2].map(|()| Arc::new(Notify::new()));
    let running = serving(|api| {
        let started = Arc::clone(&started);
        api.route(FOLLOW_JOB, move |_| {
            started.notify_one();
            future::ok(stream::pending().boxed())
        });
        let stopped = Arc::clone(&stopped);
        api.route(STOP_JOB, move |_| {
            stopped.notify_one();
            future::ok(summary(0))
        });
    });
    let head = format!(
        "{POST} HTTP/1.1 | $HOST | $AUTH | $JSON | Content-Length: {}",
        WHOLE.len()
    );
    let caller = running.begin(&format!("{head}\r\n\r\n{WHOLE}")).await;
    started.notified().await;
    drop(caller);
    stopped.notified().await;
}

#[tokio::test]
async fn only_a_whole_form_reaches_the_disk() {
    let running = serving(|_| {});
    let head = "POST /v1/files | $HOST | $AUTH | Content-Type: multipart/form-data; boundary=\"b\"";
    let file = "one--b\r\n\r\ntwo\r\n";
    let form = format!(
        "--b\r\nContent-Disposition: form-data; filename=\"a\"; name=\"file\"\r\n\r\n{file}\r\n\
         --b\r\nContent-Disposition: form-data; name=purpose\r\n\r\nbatch\r\n--b--"
    );
    for len in 0..form.len() {
        let response = running.send(&format!("{head} || {form:.len$}")).await;
        assert_eq!(response.status, 400);
    }
    let response = running.send(&format!("{head} || {form}")).await;
    assert_eq!(response.json()["error"]["message"], file);
}
