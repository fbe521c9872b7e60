//! Chats whose worker lies or never answers, and broken forms. The tests of the Python client cover
//! the rest with real daemons.

use crate::fake::{Fake, Running};
use futures::TryStreamExt;
use pocketmesh_api::{openai::ChatChunk, *};

/// The final output of the fake's chat.
pub const ANSWER: &str =
    r#"{"text":"Köln","finish_reason":"stop","prompt_tokens":3,"completion_tokens":2}"#;
const WHOLE: &str = r#"{"model":"smollm2","messages":[{"role":"user","content":"Hi"}]}"#;
const POST: &str = "POST /v1/chat/completions";

/// The fake's disk is full.
impl DocumentControl for Fake {
    async fn documents(&self) -> Answer<Vec<String>> {
        Ok(Vec::new())
    }

    async fn document(&self, name: &str) -> Answer<Vec<u8>> {
        Err(Failure::new(Code::NotFound, name))
    }

    async fn put_document(&self, _: &str, bytes: Vec<u8>) -> Answer<()> {
        Err(Failure::new(Code::Quota, String::from_utf8_lossy(&bytes)))
    }

    async fn remove_document(&self, name: &str) -> Answer<()> {
        Err(Failure::new(Code::NotFound, name))
    }
}

fn token(text: &str) -> String {
    format!("{{\"token\":1,\"text\":\"{text}\"}}\n")
}

fn streaming(output: String) -> Running {
    Running::with(Fake {
        streamed: Some(output),
        ..Fake::default()
    })
}

#[tokio::test]
async fn the_last_chunk_completes_or_corrects_whatever_was_streamed() {
    for (output, texts, correction) in [
        (token("Kö") + &token("ln") + ANSWER, "|Kö|ln|", None),
        (token("Kö") + "garbage\n" + &token("ln"), "|Kö|ln", None),
        (String::new(), "|Köln", None),
        (token("Bonn"), "|Bonn|", Some("Köln")),
        (token("Köln") + &token("!"), "|Köln|!|", Some("Köln")),
    ] {
        let running = streaming(output);
        let chunks = running
            .client
            .chat(&serde_json::from_str(WHOLE).unwrap())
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
    let running = Running::with(Fake {
        streamed: Some(String::new()),
        never_ends: true,
        ..Fake::default()
    });
    let head = format!(
        "{POST} HTTP/1.1 | $HOST | $AUTH | $JSON | Content-Length: {}",
        WHOLE.len()
    );
    let caller = running.begin(&format!("{head}\r\n\r\n{WHOLE}")).await;
    running.control.job_started.notified().await;
    drop(caller);
    running.control.job_stopped.notified().await;
}

#[tokio::test]
async fn only_a_whole_form_reaches_the_disk() {
    let running = Running::start();
    let head = "POST /v1/files | $HOST | $AUTH | Content-Type: multipart/form-data; boundary=\"b\"";
    let file = "one--b\r\n\r\ntwo\r\n";
    let form = format!(
        "--b\r\nContent-Disposition: form-data; filename=\"a\"; name=\"file\"\r\n\r\n{file}\r\n\
         --b\r\nContent-Disposition: form-data; name=purpose\r\n\r\nbatch\r\n--b--"
    );
    for len in 0..form.len() {
        assert_eq!(
            running
                .send(&format!("{head} || {form:.len$}"))
                .await
                .status,
            400
        );
    }
    let response = running.send(&format!("{head} || {form}")).await;
    assert_eq!(response.json()["error"]["message"], file);
}
