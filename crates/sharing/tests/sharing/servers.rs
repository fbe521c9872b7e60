//! What reaches a holder's server, and what comes back. specs/protocol/sharing.md §6.

use crate::rig::{Rig, policy, prompt};
use axum::http::{StatusCode, Uri};
use axum::{Router, body::Body};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use pocketmesh_api::{ModelKind, sharing::Assurance};
use pocketmesh_sharing::{Audience, Engine, Server};
use serde_json::{Value, json};
use std::{collections::VecDeque, io, sync::Arc};
use tokio::net::TcpListener;

const MODEL: &str = "/home/ana/big.gguf";
/// In the form of llama.cpp's events.
const TOKEN: &str = "data: {\"choices\":[{\"finish_reason\":null,\"index\":0,\"delta\":\
                     {\"content\":\"Hi\"}}],\"model\":\"/home/ana/big.gguf\"}\n\n";
const END: &str = "data: {\"choices\":[{\"finish_reason\":\"stop\",\"index\":0,\"delta\":{}}]}\n\n\
                   data: [DONE]\n\n";

struct Script {
    loaded: &'static str,
    /// After these, it answers well.
    replies: VecDeque<(StatusCode, &'static str)>,
    requests: Vec<(String, Value)>,
}

impl Script {
    fn reply(&mut self, path: &str, body: &str) -> (StatusCode, Body) {
        if path == "/v1/models" {
            let list = json!({"object": "list", "data": [{"id": self.loaded}]});
            return (StatusCode::OK, list.to_string().into());
        }
        let body = serde_json::from_str(body).expect("JSON");
        self.requests.push((path.into(), body));
        let events = stream::iter([TOKEN, END]).map(io::Result::Ok);
        match self.replies.pop_front() {
            Some((status, body)) => (status, body.into()),
            None => (StatusCode::OK, Body::from_stream(events)),
        }
    }
}

/// Two holders with one label, before one server.
async fn rig(replies: &[(StatusCode, &'static str)]) -> (Rig, Arc<Mutex<Script>>) {
    let script = Arc::new(Mutex::new(Script {
        loaded: MODEL,
        replies: replies.to_vec().into(),
        requests: Vec::new(),
    }));
    let shared = Arc::clone(&script);
    let reply = async move |uri: Uri, body: String| shared.lock().reply(uri.path(), &body);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    tokio::spawn(axum::serve(listener, Router::new().fallback(reply)).into_future());
    let engine = Engine::Server(Server {
        url: Server::base_url(&address).expect("an address"),
        key: Some("secret".into()),
        model: MODEL.into(),
        kind: ModelKind::Generate,
        label: Default::default(),
        parallel: 1,
        max_tokens: 100,
    });
    let mut rig = Rig::unchosen(&["ana", "ben"]);
    for device in rig.devices() {
        device
            .holder
            .enforce(policy(engine.clone(), Audience::Members));
    }
    rig.choose().await;
    (rig, script)
}

#[tokio::test]
async fn the_holder_writes_its_own_request_and_passes_only_the_answer_back() {
    let (rig, script) = rig(&[]).await;
    let schema = json!({"$ref": "#/$defs/a", "$defs": {"a": {"type": "string"}}});
    let line = json!({"prompt": "Hello", "max_tokens": 999, "schema": schema});
    let heard = rig.ask(line.to_string()).await;
    let expected = json!({
        "model": MODEL, "messages": [{"role": "user", "content": "Hello"}], "max_tokens": 100,
        "stream": true, "stream_options": {"include_usage": true},
        "response_format": {
            "type": "json_schema", "json_schema": {"name": "answer", "schema": schema},
        },
    });
    assert_eq!(
        script.lock().requests,
        [("/v1/chat/completions".into(), expected)]
    );
    assert_eq!(heard.answers[0]["text"], "Hi");
    assert!(!format!("{heard:?} {:?}", rig.list().await).contains("gguf"));
    let basis = heard.basis.unwrap();
    assert_eq!((basis.assurance, basis.cost.0), (Assurance::Unchecked, 0));
}

#[tokio::test]
async fn nothing_outside_the_list_arrives_in_a_line_or_in_the_defaults() {
    let (rig, script) = rig(&[]).await;
    for field in [
        r#""model": "other""#,
        r#""n_predict": -1"#,
        r#""max_tokens": 0"#,
        r#""lora": [{"id": 0}]"#,
        r#""chat_template": "{{ 1 }}""#,
        r#""schema": {"$ref": "file:///secret"}"#,
        r#""schema": {"allOf": [{"\u0024ref" : "http://host.invalid/"}]}"#,
        r##""schema": {"$ref": "http://host.invalid/", "$ref": "#"}"##,
        r##""schema": {"$id": "http://host.invalid/", "$ref": "#/a"}"##,
        r#""schema": {"$schema": "http://host.invalid/"}"#,
        r#""schema": "{\"$ref\": \"file:///secret\"}""#,
        r#""calls": [{"name": "f", "parameters": {"$ref": "file:///secret"}}]"#,
        r#""messages": [{"role": "user", "content": [{"image_url": {"url": "file:///secret"}}]}]"#,
        r#""messages": [{"role": "user", "content": "", "images": ["/secret"]}]"#,
    ] {
        let rest = if field.contains("messages") {
            r#""id": 1"#
        } else {
            r#""prompt": "Hello""#
        };
        let mut apart = rig.request(vec![format!("{{{rest}}}")]);
        apart.defaults = Some(format!("{{{field}}}"));
        for request in [rig.request(vec![format!("{{{rest}, {field}}}")]), apart] {
            assert!(
                rig.hear(request).await.answers[0]["error"].is_string(),
                "{field}"
            );
        }
    }
    assert_eq!(script.lock().requests, []);
}

#[tokio::test]
async fn an_error_names_neither_key_nor_file() {
    let error = r#"{"error":{"code":400,"message":"too long for /home/ana/big.gguf, key secret"}}"#;
    let (rig, _) = rig(&[(StatusCode::BAD_REQUEST, error)]).await;
    let error = rig.ask(prompt(0)).await.answers[0]["error"].to_string();
    assert!(error.contains("too long for the model, key …"), "{error}");
}

#[tokio::test]
async fn an_answer_is_tried_again_only_before_its_first_token() {
    let (rig, script) = rig(&[(StatusCode::INTERNAL_SERVER_ERROR, "")]).await;
    assert_eq!(rig.ask(prompt(0)).await.answers[0]["text"], "Hi");
    script.lock().replies.push_back((StatusCode::OK, TOKEN));
    rig.ask(prompt(1)).await.assert_failed("broke off");
    assert_eq!(script.lock().requests.len(), 3);
}

#[tokio::test]
async fn a_server_that_has_loaded_another_model_gets_no_prompt() {
    let (rig, script) = rig(&[]).await;
    script.lock().loaded = "private.gguf";
    let noticed = async {
        while rig.devices()[0].holder.problems().await.is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        heard = rig.ask(prompt(0)) => panic!("the owner was not told: {heard:?}"),
        () = noticed => assert_eq!(script.lock().requests, []),
    }
}
