//! What of a client's request reaches a server. specs/protocol/sharing.md §6.

use crate::engine::{MODEL, ROUTES, Scene};
use pocketmesh_models_api::sharing::ServerRoute::{self, *};
use pocketmesh_sharing::Software;
use serde_json::{Value, json};

const LINKS: [&str; 7] = [
    r#"{"$ref": "file:///secret"}"#,
    r#"{"allOf": [{"\u0024ref" : "http://host.invalid/"}]}"#,
    r##"{"$ref": "http://host.invalid/", "$ref": "#"}"##,
    r##"{"$id": "http://host.invalid/", "$ref": "#/a"}"##,
    r##"{"$id": "../secret", "$ref": "#/a"}"##,
    r#"{"$schema": "http://host.invalid/"}"#,
    r#"["{\"$ref\": \"file:///secret\"}"]"#,
];

/// Each place of a schema, as `@`.
const SCHEMAS: [(ServerRoute, &str); 12] = [
    (
        Chat,
        r#""tools": [{"function": {"name": "f", "parameters": @}}]"#,
    ),
    (
        Chat,
        r#""response_format": {"type": "json_schema", "json_schema": {"schema": @}}"#,
    ),
    (
        Completions,
        r#""response_format": {"type": "json_object", "schema": @}"#,
    ),
    (
        Responses,
        r#""tools": [{"type": "function", "parameters": @}]"#,
    ),
    (
        Responses,
        r#""tools": [{"type": "namespace", "tools": [{"parameters": @}]}]"#,
    ),
    (
        Responses,
        r#""text": {"format": {"type": "json_schema", "schema": @}}"#,
    ),
    (Messages, r#""tools": [{"name": "f", "input_schema": @}]"#),
    (
        Messages,
        r#""output_format": {"type": "json_schema", "schema": @}"#,
    ),
    (
        Messages,
        r#""output_config": {"format": {"type": "json_schema", "schema": @}}"#,
    ),
    (OllamaChat, r#""tools": [{"function": {"parameters": @}}]"#),
    (OllamaChat, r#""format": @"#),
    (OllamaGenerate, r#""format": @"#),
];

/// Each place of a picture's address, as `@`.
const PICTURES: [(ServerRoute, &str); 3] = [
    (
        Chat,
        r#""messages": [{"content": [{"type": "image_url", "image_url": {"url": "@"}}]}]"#,
    ),
    (
        Responses,
        r#""input": [{"content": [{"type": "input_image", "image_url": "@"}]}]"#,
    ),
    (
        Responses,
        r#""input": [{"type": "function_call_output",
                      "output": [{"type": "input_image", "image_url": "@"}]}]"#,
    ),
];

const REFUSED: [(ServerRoute, &str); 16] = [
    (
        Chat,
        r#""messages": [{"content": [{"type": "video_url", "video_url": {"url": "x"}}]}]"#,
    ),
    (
        Chat,
        r#""messages": [{"content": [{"type": "image_url", "image_url": "file:///x"}]}]"#,
    ),
    (
        Chat,
        r#""messages": [{"content": "", "images": ["/secret"]}]"#,
    ),
    (Chat, r#""n": 8"#),
    (Chat, r#""max_tokens": 0"#),
    (Chat, r#""think": true, "reasoning_effort": "none""#),
    (Completions, r#""prompt": ["a", "b"]"#),
    (
        Completions,
        r#""prompt": {"prompt_string": "a", "multimodal_data": []}"#,
    ),
    (Responses, r#""previous_response_id": "resp_1""#),
    (
        Responses,
        r#""input": [{"type": "item_reference", "id": "msg_1"}]"#,
    ),
    (
        Responses,
        r#""input": [{"content": [{"type": "input_file", "file_url": "file:///x"}]}]"#,
    ),
    (
        Messages,
        r#""messages": [{"content": [{"type": "image", "source": {"type": "url"}}]}]"#,
    ),
    (Messages, r#""max_tokens": -1"#),
    (
        OllamaChat,
        r#""messages": [{"images": ["http://host.invalid/"]}]"#,
    ),
    (OllamaGenerate, r#""images": ["file:///secret"]"#),
    (OllamaGenerate, r#""template": "{{ .System }}""#),
];

#[tokio::test]
async fn a_forbidden_field_whose_loss_would_change_the_answer_is_refused() {
    let scene = Scene::new(Software::Ollama).await;
    let mut attempts = Vec::from(REFUSED.map(|(route, it)| (route, it.to_owned())));
    for (route, place) in SCHEMAS {
        attempts.extend(LINKS.map(|it| (route, place.replace('@', it))));
    }
    for (route, place) in PICTURES {
        let addresses = [
            "http://host.invalid/",
            "file:///x",
            "data:image/png;base64,a b:",
        ];
        attempts.extend(addresses.map(|it| (route, place.replace('@', it))));
    }
    for route in ROUTES {
        let fields = [
            r#""n_predict": -1"#,
            r#""lora": [{"id": 0}]"#,
            r#""chat_template": "a""#,
        ];
        attempts.extend(fields.map(|it| (route, it.into())));
    }
    for (route, fields) in attempts {
        assert!(!scene.ask(route, &fields).await.error().is_empty());
        assert_eq!(scene.script.lock().requests, [], "{fields}");
    }
}

#[tokio::test]
async fn any_other_unlisted_field_is_dropped_and_named() {
    let scene = Scene::new(Software::Ollama).await;
    let extra =
        r#""model": "other", "Model": "other", "keep_alive": 0, "id_slot": 0, "user": null"#;
    for route in ROUTES {
        scene.ask(route, "").await;
        let plain = scene.arrived();
        assert_eq!(plain["model"], MODEL);
        let heard = scene.ask(route, extra).await;
        assert_eq!(scene.arrived(), plain);
        assert_eq!(
            heard.early[0],
            json!({"dropped": ["Model", "id_slot", "keep_alive"]})
        );
    }
    for (route, fields, place) in [
        (
            OllamaChat,
            r#""options": {"num_ctx": 99999}"#,
            "options.num_ctx",
        ),
        (
            Responses,
            r#""tools": [{"type": "mcp", "server_url": "99999"}]"#,
            "tools[].mcp",
        ),
        (
            Chat,
            r#""chat_template_kwargs": {"a": 99999}"#,
            "chat_template_kwargs.a",
        ),
        (
            Chat,
            r#""messages": [{"role": "user", "Images": ["99999"]}]"#,
            "messages[].Images",
        ),
    ] {
        assert_eq!(
            scene.ask(route, fields).await.early[0]["dropped"],
            json!([place])
        );
        assert!(!scene.arrived().to_string().contains("99999"));
    }
}

#[tokio::test]
async fn listed_fields_arrive_as_the_client_wrote_them() {
    let scene = Scene::new(Software::Ollama).await;
    let schema = r##"{"$id": "Weather", "$ref": "#/$defs/a", "$defs": {"a": {"type": "string"}}}"##;
    let schemas = SCHEMAS.map(|(route, it)| (route, it.replace('@', schema)));
    let pictures =
        PICTURES.map(|(route, it)| (route, it.replace('@', "data:image/png;base64,AA==")));
    let others = [
        (
            Chat,
            r#""parallel_tool_calls": false, "seed": -1, "logprobs": true"#,
        ),
        (
            Chat,
            r#""messages": [{"content": [{"text": "Title"}, {"type": "text", "text": "Body"}]}]"#,
        ),
        (Completions, r#""suffix": "end""#),
        (
            OllamaChat,
            r#""think": "high", "messages": [{"images": ["AA=="]}]"#,
        ),
    ];
    let others = others.map(|(route, it)| (route, it.to_owned()));
    for (route, fields) in schemas.into_iter().chain(pictures).chain(others) {
        let heard = scene.ask(route, &fields).await;
        assert_eq!(heard.early[0], json!({"dropped": []}), "{heard:?}");
        let arrived = scene.arrived();
        let sent: Value = serde_json::from_str(&format!("{{{fields}}}")).unwrap();
        for (name, value) in sent.as_object().unwrap() {
            assert_eq!(&arrived[name], value);
        }
    }
}

#[tokio::test]
async fn each_server_gets_the_switch_for_thinking_that_it_reads() {
    let ollama = Scene::new(Software::Ollama).await;
    let llama = Scene::new(Software::LlamaCpp).await;
    for (fields, level, thinks) in [
        (r#""think": false"#, json!("none"), json!(false)),
        (
            r#""reasoning_effort": "minimal""#,
            json!("none"),
            json!(false),
        ),
        (
            r#""chat_template_kwargs": {"enable_thinking": false}"#,
            json!("none"),
            json!(false),
        ),
        (
            r#""reasoning": {"effort": "low"}"#,
            json!("low"),
            json!(true),
        ),
        (r#""reasoning_effort": "xhigh""#, json!("high"), json!(true)),
        ("", Value::Null, Value::Null),
    ] {
        ollama.ask(Chat, fields).await;
        assert_eq!(ollama.arrived()["reasoning_effort"], level);
        ollama.ask(Responses, fields).await;
        assert_eq!(ollama.arrived()["reasoning"]["effort"], level);
        llama.ask(Chat, fields).await;
        assert_eq!(
            llama.arrived()["chat_template_kwargs"]["enable_thinking"],
            thinks
        );
    }
}
