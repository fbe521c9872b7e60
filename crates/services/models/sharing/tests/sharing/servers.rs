//! What a holder learns of its server, and what comes back from it. specs/protocol/sharing.md §6.

use crate::engine::{CONTEXT, DIMENSIONS, MAX_TOKENS, MODEL, ROUTES, Scene, text, vector};
use crate::rig::prompt;
use axum::http::StatusCode;
use pocketmesh_models_api::{
    ModelKind,
    sharing::{Assurance, ServerRoute::*},
};
use pocketmesh_sharing::Software;
use serde_json::{Value, json};
use std::{sync::atomic::Ordering, time::Duration};

const TOKEN: &str = "data: {\"choices\":[{\"index\":0,\"delta\":{\"content\":\"Hi\"}}]}\n\n";

#[tokio::test]
async fn a_line_becomes_a_request_and_only_the_answer_comes_back() {
    let scene = Scene::new(Software::LlamaCpp).await;
    let schema = json!({"$ref": "#/$defs/a", "$defs": {"a": {"type": "string"}}});
    let line = json!({"prompt": "Hello", "max_tokens": 999, "schema": schema});
    let heard = scene.rig.ask(line.to_string()).await;
    let expected = json!({
        "model": MODEL, "messages": [{"role": "user", "content": "Hello"}], "max_tokens": 100,
        "stream": true, "stream_options": {"include_usage": true},
        "response_format": {
            "type": "json_schema", "json_schema": {"name": "answer", "schema": schema},
        },
    });
    assert_eq!(scene.arrived(), expected);
    assert_eq!(heard.answers[0]["text"], text(2));
    assert!(!format!("{heard:?} {:?}", scene.rig.list().await).contains("gguf"));
    let basis = heard.basis.unwrap();
    assert_eq!((basis.assurance, basis.cost.0), (Assurance::Unchecked, 0));
}

#[tokio::test]
async fn nothing_outside_the_list_arrives_in_a_line_or_in_the_defaults() {
    let Scene { rig, script, .. } = Scene::new(Software::LlamaCpp).await;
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
async fn an_asker_learns_the_context_and_the_routes_of_the_server() {
    for (software, routes) in [(Software::Ollama, 6), (Software::LlamaCpp, 4)] {
        let model = Scene::new(software).await.rig.list().await.remove(0);
        assert_eq!(
            (model.context as usize, model.routes.len()),
            (CONTEXT, routes)
        );
        assert_eq!(
            model.abilities.contains("thinking"),
            software == Software::Ollama
        );
    }
}

#[tokio::test]
async fn each_route_answers_in_events_or_in_one_piece_without_the_owners_details() {
    let scene = Scene::new(Software::Ollama).await;
    for route in ROUTES {
        for streams in [false, true] {
            let heard = scene.ask(route, &format!(r#""stream": {streams}"#)).await;
            assert_eq!(heard.text(), text(2), "{route:?} {heard:?}");
            assert_eq!(heard.early.len() > 1, streams);
            let all = format!("{heard:?}");
            assert!(!all.contains("gguf") && !all.contains("timings"), "{all}");
        }
    }
}

#[tokio::test]
async fn pieces_of_calls_are_streamed_as_they_come_and_joined_for_a_whole_answer() {
    let scene = Scene::new(Software::LlamaCpp).await;
    let piece = |call: Value| json!({"choices": [{"index": 0, "delta": {"tool_calls": [call]}}]});
    let events = [
        piece(json!({"index": 0, "id": "a", "function": {"name": "f", "arguments": "{"}})),
        piece(json!({"index": 0, "function": {"arguments": "}"}})),
        piece(json!({"index": 0, "id": "b", "function": {"name": "g", "arguments": "{}"}})),
        json!({"choices": [{"index": 0, "delta": {}, "finish_reason": "tool_calls"}]}),
    ];
    let body = String::from_iter(events.iter().map(|it| format!("data: {it}\n\n")));
    scene.fail_once(StatusCode::OK, &body);
    let streamed = scene.ask(Chat, r#""stream": true"#).await.early;
    assert!(streamed[1..].iter().map(|it| &it["event"]).eq(&events));
    scene.fail_once(StatusCode::OK, &body);
    let whole = scene.ask(Chat, "").await.answers.remove(0);
    let call =
        |id, name| json!({"index": 0, "id": id, "function": {"name": name, "arguments": "{}"}});
    let calls = &whole["whole"]["choices"][0]["message"]["tool_calls"];
    assert_eq!(*calls, json!([call("a", "f"), call("b", "g")]));
}

#[tokio::test]
async fn pieces_without_an_index_are_one_answer() {
    let scene = Scene::new(Software::LlamaCpp).await;
    let token = json!({"delta": {"content": "Hi"}});
    let choices = [token.clone(), token, json!({"finish_reason": "stop"})];
    let events = choices.map(|it| format!("data: {}\n\n", json!({"choices": [it]})));
    scene.fail_once(StatusCode::OK, &events.concat());
    let whole = scene.ask(Chat, "").await.answers.remove(0);
    assert_eq!(whole["whole"]["choices"][0]["message"]["content"], "HiHi");
    scene.fail_once(StatusCode::OK, &events.concat());
    let heard = scene.rig.ask(prompt(0)).await;
    assert_eq!(heard.answers[0]["text"], "HiHi");
}

#[tokio::test]
async fn the_holder_invents_no_limit_and_cuts_the_answer_itself() {
    let scene = Scene::new(Software::Ollama).await;
    scene.script.lock().tokens = 2 * MAX_TOKENS;
    for route in ROUTES {
        for streams in [route == Messages, true] {
            let heard = scene.ask(route, &format!(r#""stream": {streams}"#)).await;
            assert_eq!(heard.text(), text(MAX_TOKENS), "{route:?}");
            let all = format!("{heard:?}");
            assert!(
                ["length", "max_tokens", "max_output"]
                    .iter()
                    .any(|it| all.contains(it))
            );
            let sent = scene.arrived().to_string();
            assert_eq!(
                sent.contains("max_") || sent.contains("num_"),
                route == Messages
            );
        }
    }
    scene.ask(Chat, r#""max_completion_tokens": 999"#).await;
    assert_eq!(scene.arrived()["max_tokens"], MAX_TOKENS);
    scene
        .ask(OllamaChat, r#""options": {"num_predict": -1}"#)
        .await;
    assert_eq!(scene.arrived()["options"], json!({}));
}

#[tokio::test]
async fn a_prompt_that_ollama_would_cut_is_refused() {
    let scene = Scene::new(Software::Ollama).await;
    let turn = |words| json!({"role": "user", "content": "river ".repeat(words)});
    for (route, name) in [
        (Chat, "messages"),
        (Messages, "messages"),
        (Responses, "input"),
    ] {
        for turns in [
            json!([turn(CONTEXT)]),
            json!([turn(200), turn(100), turn(1)]),
        ] {
            let heard = scene.ask(route, &format!(r#""{name}": {turns}"#)).await;
            assert!(heard.error().contains("maximum context length of 256"));
        }
        scene
            .ask(route, &format!(r#""{name}": [{}]"#, turn(200)))
            .await;
        scene.arrived();
    }
    scene.ask(OllamaChat, "").await;
    assert_eq!(scene.arrived()["truncate"], false);
}

#[tokio::test]
async fn pictures_count_towards_the_context_of_ollama() {
    let scene = Scene::new(Software::Ollama).await;
    let address = "data:image/png;base64,AAAA";
    let source = json!({"type": "base64", "media_type": "image/png", "data": "AAAA"});
    for (route, name, picture) in [
        (
            Chat,
            "messages",
            json!({"type": "image_url", "image_url": {"url": address}}),
        ),
        (
            Messages,
            "messages",
            json!({"type": "image", "source": source}),
        ),
        (
            Responses,
            "input",
            json!({"type": "input_image", "image_url": address}),
        ),
    ] {
        let turn = json!({"role": "user", "content": [picture]});
        let fields = |count| format!(r#""{name}": {}"#, json!(vec![&turn; count]));
        let heard = scene.ask(route, &fields(3)).await;
        assert!(heard.error().contains("maximum context length of 256"));
        scene.ask(route, &fields(2)).await;
        scene.arrived();
    }
}

#[tokio::test]
async fn vectors_travel_in_their_own_size_and_a_long_text_is_marked_or_fails_alone() {
    for software in [Software::Ollama, Software::LlamaCpp] {
        let scene = Scene::of(software, ModelKind::Embed, &["ana"]).await;
        let state = &scene.rig.devices()[0].daemon.state;
        state.lock().round_trip = Duration::from_millis(2);
        let mut texts = Vec::from_iter((0..64).map(|number| format!("text {number}")));
        texts.push("a".repeat(CONTEXT + 1));
        let lines = texts.iter().map(|it| json!(it).to_string());
        let mut answers = scene
            .rig
            .hear(scene.rig.request(lines.collect()))
            .await
            .answers;
        let long = answers.pop().unwrap();
        assert_eq!(long["truncated"] == true, software == Software::Ollama);
        assert_eq!(long["error"].is_string(), software != Software::Ollama);
        for (text, answer) in texts.iter().zip(&answers) {
            let numbers: Vec<f32> = serde_json::from_value(answer["embedding"].clone()).unwrap();
            assert_eq!(
                (numbers, &answer["truncated"]),
                (vector(text), &json!(false))
            );
        }
        assert!(scene.script.lock().requests.len() < 10);
        assert!(state.lock().sent.load(Ordering::Relaxed) < texts.len() * DIMENSIONS * 4 * 11 / 10);
    }
}

#[tokio::test]
async fn an_error_reaches_the_asker_once_and_names_neither_key_nor_file() {
    let scene = Scene::new(Software::LlamaCpp).await;
    let error = r#"{"error":{"message":"no room for /home/ana/big.gguf in /dev/a, key secret"}}"#;
    let shown = "no room for the model in … key …";
    scene.fail_once(StatusCode::BAD_REQUEST, error);
    assert!(scene.rig.ask(prompt(0)).await.error().contains(shown));
    scene.arrived();
    scene.fail_once(StatusCode::INTERNAL_SERVER_ERROR, error);
    scene.ask(Chat, "").await.assert_failed(shown);
    scene.arrived();
}

#[tokio::test]
async fn another_holder_takes_over_only_before_the_first_token() {
    let scene = Scene::of(Software::LlamaCpp, ModelKind::Generate, &["ana", "ben"]).await;
    scene.fail_once(StatusCode::INTERNAL_SERVER_ERROR, "");
    assert_eq!(scene.ask(Chat, r#""stream": true"#).await.text(), text(2));
    scene.fail_once(StatusCode::OK, TOKEN);
    scene.rig.ask(prompt(1)).await.assert_failed("broke off");
    assert_eq!(scene.script.lock().requests.len(), 3);
}

#[tokio::test]
async fn a_replaced_model_gets_no_prompt_until_the_asker_has_chosen_it() {
    for software in [Software::Ollama, Software::LlamaCpp] {
        let mut scene = Scene::new(software).await;
        scene.script.lock().version += 1;
        scene
            .ask(Chat, "")
            .await
            .assert_failed("has replaced the model");
        assert_eq!(scene.rig.devices()[0].holder.problems().await.len(), 1);
        assert_eq!(scene.script.lock().requests, []);
        // It keeps its label, and so its id.
        scene.share().await;
        scene.rig.list().await;
        scene
            .rig
            .ask(prompt(0))
            .await
            .assert_failed("has replaced the model");
        scene.rig.choose().await;
        assert_eq!(scene.ask(Chat, "").await.text(), text(2));
    }
}

#[tokio::test]
async fn other_vectors_under_the_same_name_and_size_need_a_new_choice_and_rounding_does_not() {
    for software in [Software::LlamaCpp, Software::Other] {
        let mut scene = Scene::of(software, ModelKind::Embed, &["ana"]).await;
        let embed = async |scene: &Scene| {
            let request = scene.rig.request(vec![json!("a hill").to_string()]);
            scene.rig.hear(request).await
        };
        let first = scene.server.clone();
        scene.script.lock().deviation = 0.01;
        assert!(embed(&scene).await.answers[0]["embedding"].is_array());
        scene.share().await;
        assert!(scene.server == first);

        scene.script.lock().deviation = 0.1;
        embed(&scene).await.assert_failed("has replaced the model");
        assert_eq!(scene.arrived()["input"].as_array().unwrap().len(), 1);
        scene.share().await;
        scene.rig.list().await;
        embed(&scene).await.assert_failed("has replaced the model");
        scene.rig.choose().await;
        assert!(embed(&scene).await.answers[0]["embedding"].is_array());
    }
}

#[tokio::test]
async fn a_server_that_cannot_repeat_a_vector_still_answers() {
    let mut scene = Scene::of(Software::Other, ModelKind::Embed, &["ana"]).await;
    let other = json!({"data": [{"embedding": vector("another text")}]});
    scene.fail_once(StatusCode::OK, &other.to_string());
    scene.share().await;
    assert!(scene.server.sample.is_empty());
    scene.rig.list().await;
    scene.rig.choose().await;
    let request = scene.rig.request(vec![json!("a hill").to_string()]);
    assert!(scene.rig.hear(request).await.answers[0]["embedding"].is_array());
}

#[tokio::test]
async fn a_routers_model_answers_loaded_or_not_unless_it_is_replaced() {
    for (kind, line) in [
        (ModelKind::Generate, prompt(0)),
        (ModelKind::Embed, json!("a").to_string()),
    ] {
        let mut scene = Scene::of(Software::LlamaCpp, kind, &["ana"]).await;
        scene.script.lock().is_loaded = Some(false);
        scene.share().await;
        assert!(scene.server.facts().abilities.contains("vision"));
        scene.rig.list().await;
        scene.rig.choose().await;
        let ask = async || scene.rig.hear(scene.rig.request(vec![line.clone()])).await;
        for is_loaded in [true, false] {
            scene.script.lock().is_loaded = Some(is_loaded);
            assert_eq!(ask().await.answers[0]["error"], Value::Null);
        }
        scene.script.lock().is_loaded = Some(false);
        scene.script.lock().version += 1;
        scene.script.lock().requests.clear();
        ask().await.assert_failed("has replaced the model");
        // Only the request that loads it.
        scene.arrived();
    }
}
