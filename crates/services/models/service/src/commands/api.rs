//! `api`: tells the clients of OpenAI, Anthropic and Ollama how to reach the daemon.

use pocketmesh_api::peer::LIST_PEERS;
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::layout::{
    API_TOKEN, API_URL, Entry, MODELS_OWN_PORT, MODELS_TOKEN, MODELS_URL, TOLD_PORT,
};
use pocketmesh_types::text::quoted;
use serde_json::json;
use std::fs;
use std::io::{IsTerminal, stdout};

/// The port that opens only the models.
pub struct ModelAccess {
    url: String,
    key: String,
}

impl ModelAccess {
    /// The daemon keeps the port from now on.
    pub async fn tell(context: &Context) -> Result<Self, Error> {
        let url = tell(context, MODELS_URL, MODELS_OWN_PORT, "api.models_port").await?;
        let key = read(context, MODELS_TOKEN, "api.models_port")?;
        Ok(Self { url, key })
    }

    /// Ollama's clients send no key, so it is part of their address.
    pub fn ollama_host(&self) -> String {
        format!("{}/{}", self.url, self.key)
    }
}

/// Prints the base URL and the key, as commands for a shell.
pub async fn run(context: &Context) -> Outcome {
    let base_url = tell(context, API_URL, TOLD_PORT, "api.port").await? + "/v1";
    let lasting = read(context, MODELS_TOKEN, "api.port")?;
    let api_key = lasting + "." + &read(context, API_TOKEN, "api.port")?;
    if context.json {
        output::json(&json!({ "base_url": base_url, "api_key": api_key }))?;
        return Ok(Exit::Complete);
    }
    export("OPENAI_BASE_URL", &base_url)?;
    export("OPENAI_API_KEY", &api_key)?;
    if stdout().is_terminal() {
        context.note(format!("to set both: eval \"$({} api)\"", context.program));
        context.note("both keep working for models when the daemon restarts");
        context.note("until then, the key also gives full control of the daemon; see --models");
        context.note("other peers that run a request can read it, and its answer");
    }
    Ok(Exit::Complete)
}

/// `api --models`
pub async fn of_models(context: &Context) -> Outcome {
    let access = ModelAccess::tell(context).await?;
    let base_url = format!("{}/v1", access.url);
    if context.json {
        output::json(&json!({
            "base_url": base_url,
            "api_key": access.key,
            "ollama_host": access.ollama_host(),
        }))?;
        return Ok(Exit::Complete);
    }
    export("OPENAI_BASE_URL", &base_url)?;
    export("OPENAI_API_KEY", &access.key)?;
    export("ANTHROPIC_BASE_URL", &access.url)?;
    export("ANTHROPIC_API_KEY", &access.key)?;
    export("OLLAMA_HOST", &access.ollama_host())?;
    if stdout().is_terminal() {
        let program = &context.program;
        context.note(format!("to set them: eval \"$({program} api --models)\""));
        context.note("they open only the models, and keep working when the daemon restarts");
    }
    Ok(Exit::Complete)
}

fn export(name: &str, value: &str) -> Result<(), Error> {
    output::text(format!("export {name}={}", quoted(value)))
}

/// Reads an address, and notes its port in the file `told`. `setting` would fix that port.
async fn tell(context: &Context, file: Entry, told: Entry, setting: &str) -> Result<String, Error> {
    // A daemon that was killed leaves its files behind, and anybody may have its port by now.
    context.client().call(LIST_PEERS, ()).await?;
    let url = read(context, file, setting)?;
    let port = url.rsplit(':').next().unwrap_or_default();
    if let Err(error) = fs::write(told.path(&context.dir), port) {
        context.note(format!(
            "the next start may take another port ({error}): set {setting}"
        ));
    }
    Ok(url)
}

fn read(context: &Context, file: Entry, setting: &str) -> Result<String, Error> {
    let text = fs::read_to_string(file.path(&context.dir)).map_err(|_| {
        Error::failed(format!(
            "the daemon has no HTTP port: check api.http and {setting}, and restart it"
        ))
    })?;
    Ok(text.trim().into())
}
