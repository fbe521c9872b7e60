//! A model of Ollama gets its own settings and the asker's. specs/protocol/sharing.md §6.

use crate::engine::{MODEL, Scene, text};
use axum::http::StatusCode;
use pocketmesh_models_api::sharing::ServerRoute::*;
use pocketmesh_sharing::Software;
use serde_json::{Value, json};

const TOOLS: &str = r#""tools": [{"function": {"name": "f"}}, {"function": {"name": "g"}}]"#;

#[tokio::test]
async fn the_models_own_values_replace_the_defaults_of_openais_routes() {
    let scene = Scene::new(Software::Ollama).await;
    scene.script.lock().parameters =
        "stop    \"<end>\"\ntemperature    0.6\ntop_p    0.95\npresence_penalty    1.5";
    for route in [Chat, Completions, Responses] {
        scene.ask(route, r#""top_p": 0.5"#).await;
        let arrived = scene.arrived();
        assert_eq!([&arrived["temperature"], &arrived["top_p"]], [0.6, 0.5]);
        assert_eq!(arrived["presence_penalty"] == 1.5, route == Completions);
    }
    scene.rig.ask(json!({"prompt": "Hi"}).to_string()).await;
    assert_eq!(scene.arrived()["temperature"], 0.6);
}

#[tokio::test]
async fn an_option_that_only_ollamas_own_routes_read_goes_there_or_is_refused() {
    let scene = Scene::new(Software::Ollama).await;
    let options = json!({"top_k": 1, "seed": 7, "stop": ["."], "num_predict": 9});
    for (route, path) in [(Chat, "/api/chat"), (Completions, "/api/generate")] {
        for streams in [false, true] {
            let fields = r#""top_k": 1, "seed": 7, "stop": ".", "max_tokens": 9"#;
            let heard = scene
                .ask(route, &format!(r#"{fields}, "stream": {streams}"#))
                .await;
            assert_eq!(heard.text(), text(2));
            assert_eq!(scene.script.lock().requests[0].0, path);
            assert_eq!(scene.arrived()["options"], options);
        }
    }
    let line = json!({"prompt": "Hi", "min_p": 0.1});
    assert_eq!(
        scene.rig.ask(line.to_string()).await.answers[0]["text"],
        text(2)
    );
    assert_eq!(scene.arrived()["options"], json!({"min_p": 0.1}));

    for (route, field, value) in [
        (Responses, "top_k", "1"),
        (Messages, "min_p", "0.1"),
        (Chat, "logit_bias", r#"{"1": 5}"#),
    ] {
        let heard = scene.ask(route, &format!(r#""{field}": {value}"#)).await;
        assert!(heard.error().contains(field));
    }
    assert_eq!(scene.script.lock().requests, []);
}

#[tokio::test]
async fn a_translated_chat_keeps_its_pictures_calls_thoughts_and_schema() {
    let scene = Scene::new(Software::Ollama).await;
    let schema = json!({"type": "object", "required": ["a"]});
    let picture = json!({"type": "image_url", "image_url": {"url": "data:image/png;base64,AA=="}});
    let call = json!({"id": "a", "function": {"name": "f", "arguments": "{\"x\":1}"}});
    let tools = json!([{"type": "function", "function": {"name": "f", "parameters": schema}}]);
    let request = json!({
        "top_k": 1, "think": false, "tools": tools,
        "response_format": {"type": "json_schema", "json_schema": {"schema": schema}},
        "messages": [
            {"role": "user", "content": [{"type": "text", "text": "What?"}, picture]},
            {"role": "assistant", "content": null, "reasoning": "Hm", "tool_calls": [call]},
            {"role": "tool", "content": "2", "tool_call_id": "a"},
        ],
    });
    let called = json!({"id": "b", "function": {"name": "f", "arguments": {"x": 2}}});
    let events = [
        json!({"message": {"content": "", "thinking": "So"}, "done": false}),
        json!({"message": {"content": "", "tool_calls": [called]}, "done": false}),
        json!({"done": true, "done_reason": "stop", "prompt_eval_count": 5, "eval_count": 3}),
    ];
    scene.fail_once(
        StatusCode::OK,
        &events.map(|event| format!("{event}\n")).concat(),
    );
    let heard = scene.send(Chat, request.to_string()).await;

    let call = json!({"id": "a", "function": {"name": "f", "arguments": {"x": 1}}});
    let expected = json!({
        "model": MODEL, "stream": true, "truncate": false, "think": false,
        "options": {"top_k": 1}, "tools": tools, "format": schema,
        "messages": [
            {"role": "user", "content": "What?"},
            {"role": "user", "content": "", "images": ["AA=="]},
            {"role": "assistant", "content": "", "thinking": "Hm", "tool_calls": [call]},
            {"role": "tool", "content": "2", "tool_name": "f", "tool_call_id": "a"},
        ],
    });
    assert_eq!(scene.arrived(), expected);
    let whole = &heard.answers[0]["whole"];
    let function = json!({"name": "f", "arguments": "{\"x\":2}"});
    let message = json!({
        "role": "assistant", "content": "", "reasoning": "So",
        "tool_calls": [{"index": 0, "id": "b", "type": "function", "function": function}],
    });
    assert_eq!(whole["choices"][0]["message"], message);
    assert_eq!(whole["choices"][0]["finish_reason"], "tool_calls");
    assert_eq!(whole["usage"]["total_tokens"], 8);
}

#[tokio::test]
async fn a_choice_of_tools_holds_or_the_request_fails() {
    let scene = Scene::new(Software::Ollama).await;
    let choose = async |choice: Value| {
        let fields = format!(r#"{TOOLS}, "tool_choice": {choice}"#);
        scene.ask(Chat, &fields).await
    };
    assert_eq!(choose(json!("none")).await.text(), text(2));
    assert_eq!(scene.arrived()["tools"], Value::Null);
    assert!(
        choose(json!("required"))
            .await
            .error()
            .contains("called no tool")
    );
    scene.arrived();

    let tool = json!({"function": {"name": "g"}});
    let choice = json!({"delta": {"tool_calls": [tool]}, "finish_reason": "tool_calls"});
    scene.fail_once(
        StatusCode::OK,
        &format!("data: {}\n\n", json!({"choices": [choice]})),
    );
    assert!(choose(tool.clone()).await.answers[0]["whole"].is_object());
    assert_eq!(scene.arrived()["tools"], json!([tool]));
}

#[tokio::test]
async fn a_prompt_that_is_no_chat_gets_no_template() {
    let scene = Scene::new(Software::Ollama).await;
    let line = json!({"prompt": "The Nile is", "chat": false});
    scene.rig.ask(line.to_string()).await;
    assert_eq!(scene.script.lock().requests[0].0, "/api/generate");
    assert_eq!(scene.arrived()["raw"], true);
}
