//! Keeps the settings that Ollama's routes for other APIs would lose: those of the model, and the
//! asker's. specs/protocol/sharing.md §6.

use super::dialect::take;
use super::filter::{Object, invalid, raw};
use super::{Server, ServerError, fields, http, native};
use pocketmesh_models_api::sharing::ServerRoute;
use serde_json::{Map, Value, json};

/// The parameters of a model whose values are numbers, by their names.
pub type Parameters = Map<String, Value>;

/// What Ollama says about the model.
pub async fn show(server: &Server) -> Result<Value, ServerError> {
    let body = json!({"model": server.model}).to_string();
    http::read_json(http::send(server, "/api/show", Some(body)).await?).await
}

pub fn parameters(shown: &Value) -> Parameters {
    let parameter = |line: &str| {
        let (name, value) = line.split_once(' ')?;
        Some((name.into(), Value::Number(value.trim().parse().ok()?)))
    };
    let lines = shown["parameters"].as_str().unwrap_or_default().lines();
    lines.filter_map(parameter).collect()
}

/// Gives a request the options of sampling that it has, and for the others those of the model.
/// Returns the route on which it must be sent.
pub async fn keep_sampling(
    server: &Server,
    route: ServerRoute,
    fields: &mut Object,
) -> Result<ServerRoute, ServerError> {
    let is_unread = |name: &&str| fields.contains_key(*name) && !is_read(route, name);
    if let Some(unread) = fields::sampling().chain(["raw"]).find(is_unread) {
        let own_route = match route {
            ServerRoute::Chat => ServerRoute::OllamaChat,
            ServerRoute::Completions => ServerRoute::OllamaGenerate,
            _ => return Err(invalid(unread, "is not read by Ollama here: use a chat")),
        };
        let options = fields::sampling().filter_map(|name| fields.remove_entry(name));
        let options = options.collect();
        native::request(fields, options)?;
        return Ok(own_route);
    }
    let mut lacking = Vec::from(replaced(route));
    lacking.retain(|name| !fields.contains_key(*name));
    if !lacking.is_empty() {
        let own = parameters(&show(server).await?);
        for name in lacking {
            fields.extend(own.get(name).map(|value| (name.into(), raw(value))));
        }
    }
    Ok(route)
}

/// Whether Ollama reads this option on another API's route.
fn is_read(route: ServerRoute, name: &str) -> bool {
    match name {
        "temperature" | "top_p" => true,
        "top_k" => route == ServerRoute::Messages,
        "seed" | "stop" | "frequency_penalty" | "presence_penalty" => {
            matches!(route, ServerRoute::Chat | ServerRoute::Completions)
        }
        _ => false,
    }
}

/// The options for which Ollama takes OpenAI's default, and not the model's.
fn replaced(route: ServerRoute) -> &'static [&'static str] {
    match route {
        ServerRoute::Chat | ServerRoute::Responses => &["temperature", "top_p"],
        ServerRoute::Completions => &[
            "temperature",
            "top_p",
            "frequency_penalty",
            "presence_penalty",
        ],
        _ => &[],
    }
}

/// Ollama reads no choice of tools, so the model gets only those that it may call. Returns whether
/// it must call one.
pub fn keep_tool_choice(fields: &mut Object) -> Result<bool, ServerError> {
    let Some(choice) = fields.get("tool_choice") else {
        return Ok(false);
    };
    let choice: Value = serde_json::from_str(choice.get()).unwrap_or_default();
    match choice.as_str().or(choice["type"].as_str()) {
        Some("auto") => return Ok(false),
        Some("none") => {
            fields.remove("tools");
            return Ok(false);
        }
        _ => {}
    }
    if let Some(chosen) = name_of(&choice) {
        let mut tools: Vec<Object> = take(fields, "tools")?.unwrap_or_default();
        tools.retain(|tool| name_of(&json!(tool)) == Some(chosen));
        fields.insert("tools".into(), raw(&tools));
    }
    Ok(true)
}

/// Of a tool or a choice, on any route.
fn name_of(tool: &Value) -> Option<&str> {
    tool.get("function").unwrap_or(tool)["name"].as_str()
}
