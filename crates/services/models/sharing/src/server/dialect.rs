//! Makes a filtered request fit its server: the model, the owner's limit, the switch for thinking.

use super::filter::{Filter, Object, invalid, raw};
use super::inspect::Software;
use super::{Server, ServerError, fields, ollama};
use pocketmesh_models_api::sharing::ServerRoute;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// A request that may go to the server.
pub struct Request {
    /// The client's.
    pub route: ServerRoute,
    /// Another one if the request is translated.
    pub server_route: ServerRoute,
    pub body: String,
    /// The places of the client's fields that it lacks.
    pub dropped: BTreeSet<String>,
    /// Whether the client wants events. The holder asks for them anyway, to count the tokens.
    pub is_streamed: bool,
    /// Whether the client requires a call of a tool, which this server does not enforce.
    pub must_call: bool,
}

impl Request {
    pub async fn new(
        server: &Server,
        software: Software,
        route: ServerRoute,
        body: &str,
    ) -> Result<Self, ServerError> {
        let mut filter = Filter::default();
        let mut fields = filter.request(body, fields::of(route))?;
        let is_streamed = take(&mut fields, "stream")?.unwrap_or(route.is_ollamas());
        fields.insert("model".into(), raw(&server.model));
        // Anthropic's requests always have a limit, so the holder need not count.
        let streams = is_streamed || route != ServerRoute::Messages;
        fields.insert("stream".into(), raw(&streams));
        limit_tokens(&mut fields, route, server.max_tokens)?;
        match route {
            ServerRoute::Chat | ServerRoute::Completions => {
                fields.insert(
                    "stream_options".into(),
                    raw(&json!({"include_usage": true})),
                );
                simplify(&mut fields)?;
            }
            ServerRoute::Responses => drop(fields.insert("store".into(), raw(&false))),
            ServerRoute::Messages => {}
            // Otherwise Ollama cuts a long prompt, and tells only its log.
            ServerRoute::OllamaChat | ServerRoute::OllamaGenerate => {
                fields.entry("truncate".into()).or_insert(raw(&false));
            }
        }
        if !route.is_ollamas() {
            let thinks = server
                .facts
                .as_ref()
                .map(|it| it.abilities.contains("thinking"));
            switch_thinking(&mut fields, route, software, thinks, &mut filter)?;
        }
        let mut server_route = route;
        let mut must_call = false;
        if software == Software::Ollama && !route.is_ollamas() {
            if fields
                .get("logit_bias")
                .is_some_and(|bias| bias.get().contains(':'))
            {
                return Err(invalid("logit_bias", "is not read by Ollama: leave it out"));
            }
            must_call = ollama::keep_tool_choice(&mut fields)?;
            server_route = ollama::keep_sampling(server, route, &mut fields).await?;
        }
        Ok(Self {
            route,
            server_route,
            must_call,
            body: serde_json::to_string(&fields).expect("all keys are texts"),
            dropped: filter.dropped,
            is_streamed,
        })
    }
}

/// Lowers a client's limit to the owner's. It adds none, which vLLM could refuse and which would
/// override Ollama's own.
fn limit_tokens(fields: &mut Object, route: ServerRoute, max: u64) -> Result<(), ServerError> {
    let name = match route {
        ServerRoute::Responses => "max_output_tokens",
        ServerRoute::OllamaChat | ServerRoute::OllamaGenerate => {
            let mut options = take(fields, "options")?.unwrap_or_default();
            lower(&mut options, "num_predict", max)?;
            fields.insert("options".into(), raw(&options));
            return Ok(());
        }
        ServerRoute::Chat | ServerRoute::Completions | ServerRoute::Messages => "max_tokens",
    };
    // Ollama ignores the newer name.
    if let Some(limit) = fields.remove("max_completion_tokens") {
        fields.insert(name.into(), limit);
    }
    lower(fields, name, max)?;
    if route == ServerRoute::Messages && !fields.contains_key(name) {
        return Err(invalid(name, "is required, and must be at least 1"));
    }
    Ok(())
}

fn lower(fields: &mut Object, name: &str, max: u64) -> Result<(), ServerError> {
    match take::<f64>(fields, name)? {
        Some(limit @ 1.0..) => drop(fields.insert(name.into(), raw(&max.min(limit as u64)))),
        // Some servers take 0 for no limit, and others for no answer.
        Some(0.0..) => return Err(invalid(name, "must be at least 1")),
        _ => {}
    }
    Ok(())
}

/// Rewrites two forms that not every server understands.
fn simplify(fields: &mut Object) -> Result<(), ServerError> {
    if let Some(mut messages) = take::<Vec<Object>>(fields, "messages")? {
        let roles = messages.iter_mut().filter_map(|it| it.get_mut("role"));
        for role in roles.filter(|it| it.get() == "\"developer\"") {
            *role = raw("system");
        }
        fields.insert("messages".into(), raw(&messages));
    }
    let prompt = match take::<Value>(fields, "prompt")? {
        None => return Ok(()),
        Some(Value::Array(mut list)) if list.len() == 1 => list.remove(0),
        Some(other) => other,
    };
    if !prompt.is_string() {
        let flaw = "must be one text; in LangChain, set `batch_size=1`";
        return Err(invalid("prompt", flaw));
    }
    fields.insert("prompt".into(), raw(&prompt));
    Ok(())
}

/// Turns any spelling of the switch into the one that this server reads. `can_think` is `None` if
/// that is unknown.
fn switch_thinking(
    fields: &mut Object,
    route: ServerRoute,
    software: Software,
    can_think: Option<bool>,
    filter: &mut Filter,
) -> Result<(), ServerError> {
    let mut reasoning: Object = take(fields, "reasoning")?.unwrap_or_default();
    let mut switches: Object = take(fields, "chat_template_kwargs")?.unwrap_or_default();
    let effort: Option<String> = take(fields, "reasoning_effort")?;
    let effort = effort.or(take(&mut reasoning, "effort")?);
    let mut wishes = BTreeSet::<bool>::from_iter(take(fields, "think")?);
    wishes.extend(take::<bool>(&mut switches, "enable_thinking")?);
    wishes.extend(
        effort
            .as_deref()
            .map(|it| !matches!(it, "none" | "minimal")),
    );
    if wishes.len() > 1 {
        return Err(invalid("", "switches thinking both on and off"));
    }
    let level = match (wishes.pop_first(), software) {
        (None, _) => None,
        (Some(false), Software::Ollama) => Some("none"),
        // Ollama would refuse the request, although many programs send a level by default.
        (Some(true), Software::Ollama) if can_think == Some(false) => {
            filter.note_dropped("reasoning_effort");
            None
        }
        (Some(true), Software::Ollama) if effort.as_deref() == Some("xhigh") => Some("high"),
        (Some(true), Software::Ollama) => effort.as_deref(),
        (Some(thinks), _) => {
            switches.insert("enable_thinking".into(), raw(&thinks));
            // An unknown server may read either.
            let reads_none = software == Software::Other && !thinks;
            let level = effort.as_deref().filter(|_| thinks);
            level.or(reads_none.then_some("none"))
        }
    };
    match level {
        Some(level) if route == ServerRoute::Responses => {
            reasoning.insert("effort".into(), raw(level))
        }
        Some(level) => fields.insert("reasoning_effort".into(), raw(level)),
        None => None,
    };
    for (name, object) in [("reasoning", reasoning), ("chat_template_kwargs", switches)] {
        if !object.is_empty() {
            fields.insert(name.into(), raw(&object));
        }
    }
    Ok(())
}

pub fn take<T: DeserializeOwned>(
    fields: &mut Object,
    name: &str,
) -> Result<Option<T>, ServerError> {
    let value = fields.remove(name).map(|it| serde_json::from_str(it.get()));
    value
        .transpose()
        .map_err(|_| invalid(name, "has a wrong type"))
}
