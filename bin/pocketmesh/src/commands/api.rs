//! `api`: tells OpenAI's clients how to reach the daemon.

use crate::context::Context;
use crate::outcome::{Error, Exit, Outcome};
use crate::output;
use pocketmesh_api::peer::LIST_PEERS;
use pocketmesh_node::loopback::{API_TOKEN, MODELS_TOKEN, TOLD_PORT, URL};
use pocketmesh_types::text::quoted;
use serde_json::json;
use std::fs;
use std::io::{IsTerminal, stdout};

/// Prints the base URL and the key, as commands for a shell.
pub async fn run(context: &Context) -> Outcome {
    // A daemon that was killed leaves its files behind, and anybody may have its port by now.
    context.client().call(LIST_PEERS, ()).await?;
    let url = read(context, URL)?;
    if let Err(error) = fs::write(
        context.dir.join(TOLD_PORT),
        url.rsplit(':').next().unwrap_or_default(),
    ) {
        context.note(format!(
            "the next start may take another port ({error}): set api.port"
        ));
    }
    let base_url = url + "/v1";
    // A daemon of an earlier release has no lasting token.
    let lasting = read(context, MODELS_TOKEN).map_or(String::new(), |token| token + ".");
    let api_key = lasting + &read(context, API_TOKEN)?;
    if context.json {
        output::json(&json!({ "base_url": base_url, "api_key": api_key }))?;
        return Ok(Exit::Complete);
    }
    output::text(format!("export OPENAI_BASE_URL={}", quoted(&base_url)))?;
    output::text(format!("export OPENAI_API_KEY={}", quoted(&api_key)))?;
    if stdout().is_terminal() {
        context.note(format!("to set both: eval \"$({} api)\"", context.program));
        context.note("both keep working for models when the daemon restarts");
        context.note("until then, the key also gives full control of the daemon");
        context.note("other peers that run a request can read it, and its answer");
    }
    Ok(Exit::Complete)
}

fn read(context: &Context, name: &str) -> Result<String, Error> {
    let text = fs::read_to_string(context.dir.join(name)).map_err(|_| {
        Error::failed("the daemon has no HTTP port: check api.http and api.port, and restart it")
    })?;
    Ok(text.trim().into())
}
