//! `api`: tells OpenAI's clients how to reach the daemon.

use crate::context::Context;
use crate::exit::{Error, Exit, Outcome};
use crate::output;
use pocketmesh_api::peer::LIST_PEERS;
use pocketmesh_node::loopback::{API_TOKEN, URL};
use pocketmesh_types::text::quoted;
use serde_json::json;
use std::fs;
use std::io::{IsTerminal, stdout};

/// Prints the base URL and the key, as commands for a shell.
pub async fn run(context: &Context) -> Outcome {
    // A daemon that was killed leaves its files behind, and anybody may have its port by now.
    context.client().call(LIST_PEERS, ()).await?;
    let base_url = read(context, URL)? + "/v1";
    let api_key = read(context, API_TOKEN)?;
    if context.json {
        output::json(&json!({ "base_url": base_url, "api_key": api_key }))?;
        return Ok(Exit::Complete);
    }
    output::text(format!("export OPENAI_BASE_URL={}", quoted(&base_url)))?;
    output::text(format!("export OPENAI_API_KEY={}", quoted(&api_key)))?;
    if stdout().is_terminal() {
        context.note(format!("to set both: eval \"$({} api)\"", context.program));
        context.note("the key gives full control of the daemon, until the daemon stops");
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
