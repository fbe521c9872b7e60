//! Asks a server what it is, and what its model is. specs/protocol/sharing.md §6.

use super::{Request, Sample, Server, ServerError, embed, events::Events, http, ollama};
use crate::{message::Facts, progress::Progress};
use pocketmesh_models_api::{ModelKind, sharing::ServerRoute};
use pocketmesh_types::Hash;
use serde::Deserialize;
use serde_json::{Value, json};

const ABILITIES: [&str; 4] = ["tools", "vision", "thinking", "insert"];
const TRIAL: &str = r#"{"messages":[{"role":"user","content":"Hi"}],"max_tokens":1}"#;

/// The program that runs a model.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Software {
    Ollama,
    LlamaCpp,
    Vllm,
    Other,
}

/// What a server has under the model's name just now.
pub struct Loaded {
    pub software: Software,
    /// What the server says of the model's identity.
    marks: String,
    /// 0 if the server does not say it.
    pub context: u32,
    /// Whether llama-server runs as a router, which loads its models when they are asked.
    is_routed: bool,
    /// A router shows the sizes of a model only while it is loaded.
    is_unloaded: bool,
}

#[derive(Deserialize)]
struct List {
    /// Ollama writes `null` if it has no model.
    #[serde(deserialize_with = "Option::deserialize")]
    data: Option<Vec<Value>>,
}

impl Software {
    /// Whether it has a digest of a model's weights. The others say only names and sizes.
    pub fn has_digests(self) -> bool {
        self == Self::Ollama
    }
}

impl Loaded {
    pub fn fingerprint(&self, sample: &Sample) -> Hash {
        let bytes = Vec::from_iter(self.marks.bytes().chain(sample.bytes()));
        Hash::of_parts("pocketmesh model fingerprint 1", &[&bytes])
    }
}

impl std::fmt::Display for Software {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Ollama => "Ollama",
            Self::LlamaCpp => "llama.cpp",
            Self::Vllm => "vLLM",
            Self::Other => "an unknown server",
        })
    }
}

pub async fn models(server: &Server) -> Result<(Software, Vec<String>), ServerError> {
    let (software, entries) = list(server).await?;
    let names = entries.iter().filter_map(|it| it["id"].as_str());
    Ok((software, names.map(String::from).collect()))
}

/// Has a router load the model, so that it is identified before it gets an asker's prompt.
pub async fn loaded(server: &Server) -> Result<Loaded, ServerError> {
    let before = listed(server).await?;
    if !before.is_unloaded {
        return Ok(before);
    }
    match server.kind {
        ModelKind::Generate => try_chat(server, &before).await?,
        _ => drop(embed::sample(server, &before).await?),
    }
    let after = listed(server).await?;
    if after.is_unloaded {
        return Err(ServerError::Status {
            status: 503,
            message: "it has unloaded the model for another one".into(),
        });
    }
    Ok(after)
}

async fn try_chat(server: &Server, loaded: &Loaded) -> Result<(), ServerError> {
    let progress = Progress::default();
    let request = Request::new(server, loaded.software, ServerRoute::Chat, TRIAL).await?;
    let mut events = Events::open(server, loaded, &request, &progress).await?;
    while events.next().await?.is_some() {}
    Ok(())
}

async fn listed(server: &Server) -> Result<Loaded, ServerError> {
    let (software, entries) = list(server).await?;
    let entry = entries.iter().find(|it| it["id"] == *server.model);
    let entry = entry.ok_or(ServerError::OtherModel)?;
    let meta = &entry["meta"];
    let (marks, context) = match software {
        Software::Ollama => (json!(entry["digest"]), running_context(server).await),
        Software::LlamaCpp => {
            let sizes = ["size", "n_params", "n_embd", "n_vocab"].map(|key| &meta[key]);
            (json!([entry["id"], sizes]), number(&meta["n_ctx"]))
        }
        Software::Vllm | Software::Other => {
            let marks = json!([entry["id"], entry["root"]]);
            (marks, number(&entry["max_model_len"]))
        }
    };
    let is_routed = software == Software::LlamaCpp && entry["status"].is_object();
    Ok(Loaded {
        software,
        marks: marks.to_string(),
        context,
        is_routed,
        is_unloaded: is_routed && meta.is_null() && entry["status"]["value"] != "loaded",
    })
}

pub async fn inspect(server: &mut Server) -> Result<(), ServerError> {
    server.facts = None;
    let earlier = std::mem::take(&mut server.sample);
    let before = loaded(server).await?;
    let mut facts = server.facts();
    match before.software {
        Software::Ollama => describe_ollama(server, &mut facts).await?,
        Software::LlamaCpp => describe_llama_cpp(server, &before, &mut facts).await,
        // They do not say it, and refuse what they cannot do.
        Software::Vllm | Software::Other => drop(facts.abilities.insert("tools".into())),
    }
    if server.kind == ModelKind::Generate {
        try_chat(server, &before).await?;
        for route in [ServerRoute::Responses, ServerRoute::Messages] {
            if has_route(server, route).await {
                facts.routes.insert(route.path().into());
            }
        }
    } else {
        facts.routes.clear();
        let vector = embed::sample(server, &before).await?;
        facts.dimensions = vector.len() as u32;
        if earlier.is_near(&vector) {
            // Rounding alone must not change the fingerprint.
            server.sample = earlier;
        } else if !before.software.has_digests() {
            // A server that cannot repeat a vector would seem replaced at every question.
            let sample = Sample::new(&vector);
            if sample.is_near(&embed::sample(server, &before).await?) {
                server.sample = sample;
            }
        }
    }
    // Ollama decides on the context when it loads a model.
    if let context @ 1.. = listed(server).await?.context {
        facts.context = context;
    }
    facts.fingerprint = Some(before.fingerprint(&server.sample));
    server.facts = Some(facts);
    Ok(())
}

/// The entries of `/models`. Ollama's get their digests.
async fn list(server: &Server) -> Result<(Software, Vec<Value>), ServerError> {
    let list: List = http::read_json(http::send(server, "/v1/models", None).await?).await?;
    let mut entries = list.data.unwrap_or_default();
    let is_by = |name: &str| entries.iter().any(|it| it["owned_by"] == name);
    if is_by("llamacpp") {
        return Ok((Software::LlamaCpp, entries));
    } else if is_by("vllm") {
        return Ok((Software::Vllm, entries));
    }
    let tags = page(server, "/api/tags").await;
    let Some(tags) = tags["models"].as_array() else {
        return Ok((Software::Other, entries));
    };
    for entry in entries.iter_mut().filter(|it| it.is_object()) {
        let tag = tags.iter().find(|tag| tag["name"] == entry["id"]);
        entry["digest"] = tag.map(|tag| tag["digest"].clone()).unwrap_or_default();
    }
    Ok((Software::Ollama, entries))
}

/// That of a model in Ollama's memory, or else 0.
async fn running_context(server: &Server) -> u32 {
    let running = page(server, "/api/ps").await;
    let mut models = running["models"].as_array().into_iter().flatten();
    let model = models.find(|it| it["name"] == *server.model);
    model.map_or(0, |it| number(&it["context_length"]))
}

async fn describe_ollama(server: &mut Server, facts: &mut Facts) -> Result<(), ServerError> {
    let shown = ollama::show(server).await?;
    let listed = shown["capabilities"].as_array().into_iter().flatten();
    let can = |name: &&str| listed.clone().any(|it| it == name);
    if can(&"embedding") && !can(&"completion") {
        server.kind = ModelKind::Embed;
    }
    let abilities = ABILITIES.into_iter().filter(can);
    facts.abilities.extend(abilities.map(String::from));
    let routes = [ServerRoute::OllamaChat, ServerRoute::OllamaGenerate];
    facts.routes.extend(routes.map(|it| it.path().into()));

    let mut about = shown["model_info"].as_object().into_iter().flatten();
    let trained = about.find(|(key, _)| key.ends_with(".context_length"));
    let chosen = ollama::parameters(&shown).get("num_ctx").map(number);
    facts.context = chosen.or(trained.map(|it| number(it.1))).unwrap_or(0);
    Ok(())
}

async fn describe_llama_cpp(server: &Server, loaded: &Loaded, facts: &mut Facts) {
    let route = if loaded.is_routed {
        format!("/props?model={}", http::escaped(&server.model))
    } else {
        "/props".into()
    };
    let props = page(server, &route).await;
    let template = props["chat_template"].as_str().unwrap_or_default();
    for (name, is_able) in [
        (
            "tools",
            props["chat_template_caps"]["supports_tools"] != false,
        ),
        ("vision", props["modalities"]["vision"] == true),
        ("thinking", template.contains("enable_thinking")),
    ] {
        if is_able {
            facts.abilities.insert(name.into());
        }
    }
    facts.context = number(&props["default_generation_settings"]["n_ctx"]);
}

/// A server that has the route complains of an empty request. llama.cpp does so with 500.
async fn has_route(server: &Server, route: ServerRoute) -> bool {
    let answer = http::send(server, route.path(), Some("{}".into())).await;
    matches!(answer, Err(ServerError::Status { status, .. }) if [400, 422, 500].contains(&status))
}

/// A page that only some servers have. `null` for the others.
async fn page(server: &Server, route: &str) -> Value {
    let read = async { http::read_json(http::send(server, route, None).await?).await };
    read.await.unwrap_or_default()
}

fn number(value: &Value) -> u32 {
    u32::deserialize(value).unwrap_or(0)
}
