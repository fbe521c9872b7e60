//! Named models, and the requests about them. specs/protocol/models.md §1.

use crate::reasons;
use pocketmesh_api::{
    Answer, Builtin, Code, Failure, Finding, Split,
    endpoint::{Endpoint, Json, SUBMIT},
};
use pocketmesh_types::{BlobId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Sorted by name.
pub const LIST_MODELS: Endpoint<(), Vec<Model>> = Endpoint::get(
    "/v1/named-models",
    "List the models with their descriptions",
);

/// The model is on disk when the answer comes. Fails if another blob has the name.
pub const ADD_MODEL: Endpoint<Json<AddModel>, Model> =
    Endpoint::post("/v1/named-models/add", "Keep a blob as a model").within(SUBMIT);

/// Jobs that use the model continue. Its memory is free when they have ended.
pub const REMOVE_MODEL: Endpoint<Json<RemoveModel>, ()> =
    Endpoint::post("/v1/named-models/rm", "Remove a model");

/// The same, but the model stays, and the next request loads it again.
pub const STOP_MODEL: Endpoint<Json<StopModel>, ()> =
    Endpoint::post("/v1/named-models/stop", "Free the memory of a model");

/// It then answers the requests of its kind that name no model.
pub const PREFER_MODEL: Endpoint<Json<PreferModel>, Model> =
    Endpoint::post("/v1/named-models/default", "Make a model the default");

/// The context of `generate.wasm` unless a job names another.
pub const DEFAULT_CONTEXT: u32 = 2048;
const NAME_BYTES_MAX: usize = 64;
/// Audits take about 100 tasks of each worker, however large tasks are. So texts share a task only
/// if this many tasks remain: enough for cheap audits of ten workers.
/// specs/protocol/verification.md §1.
const TASKS_ENOUGH: u64 = 10_000;
/// Beyond this many texts, the overhead of a task no longer matters. *Guess*.
const TEXTS_PER_TASK_MAX: u64 = 64;

/// A file of weights that the daemon keeps under a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Model {
    pub name: String,
    pub blob: BlobId,
    pub len: u64,
    pub added: UnixTime,
    pub description: ModelDescription,
    /// Why the model cannot be used, if the disk has lost its weights.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<String>,
    /// Whether the owner has made it the default of its kind.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_default: bool,
}

/// What the client found in a model's file. The daemon never parses that file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ModelDescription {
    pub kind: ModelKind,
    /// Such as `llama` or `bert`.
    pub architecture: String,
    /// The licence that the model file states, if any.
    pub licence: Option<String>,
    /// The number of weights.
    pub parameters: u64,
    /// The context length in tokens.
    pub context: u32,
    /// The length of the model's vectors, or the number of its classes.
    pub dimensions: u32,
    /// The bytes that a task needs besides the file; for a language model, with up to 2,048 tokens.
    pub working_memory: u64,
    /// Details of a language model. Absent for other kinds, and if an older release added the
    /// model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<Generation>,
    /// The commit of the hub from which it was downloaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
}

/// The further facts about a language model.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Generation {
    /// The bytes that a task needs for each token beyond 2,048.
    pub token_memory: u64,
    /// The most fuel that a token's attention takes for each earlier token.
    pub pair_fuel: u64,
    /// Whether it may begin an answer with thoughts.
    pub thinks: bool,
}

/// The work that a model does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ModelKind {
    /// Turns texts into vectors.
    Embed,
    /// Answers prompts.
    Generate,
    /// Classifies images.
    Classify,
    /// Says how well texts answer a query.
    Rerank,
}

/// A request to keep an uploaded blob as a model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddModel {
    /// Up to 64 lower-case letters, digits, `.`, `_` and `-`; the first is a letter or digit.
    pub name: String,
    pub blob: BlobId,
    pub description: ModelDescription,
}

/// A request to stop keeping a model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveModel {
    /// The whole name.
    pub name: String,
}

/// A request to free the memory of a model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StopModel {
    /// The model's name, or a part of it. If it is omitted, all models are unloaded, including
    /// those of other peers' jobs.
    pub name: Option<String>,
}

/// A request to make a model the default of its kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PreferModel {
    /// Its name, or a part of it.
    pub name: String,
}

impl ModelKind {
    /// The program that runs such models.
    pub fn program(self) -> Builtin {
        match self {
            Self::Embed | Self::Rerank => Builtin::Embed,
            Self::Generate => Builtin::Generate,
            Self::Classify => Builtin::Classify,
        }
    }

    /// The checking program, if checking is cheaper than running a task again.
    pub fn check(self) -> Option<Builtin> {
        (self == Self::Generate).then_some(Builtin::GenerateCheck)
    }

    /// The name of the command for this work.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rerank => "rerank",
            _ => self.program().name(),
        }
    }

    /// The argument with which its program reads and writes JSON, if it needs one.
    pub fn json_flag(self) -> Option<&'static str> {
        match self {
            Self::Embed => Some("--json"),
            Self::Rerank => Some("--pairs"),
            Self::Generate | Self::Classify => None,
        }
    }
}

impl Model {
    /// Fails unless a name is safe in a shell and in a URL.
    pub fn check_name(name: &str) -> Answer<()> {
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        if name.len() <= NAME_BYTES_MAX
            && name.starts_with(is_plain)
            && name.chars().all(|c| is_plain(c) || "._-".contains(c))
        {
            return Ok(());
        }
        let message = format!(
            "`{}` is not a model name: use up to {NAME_BYTES_MAX} lower-case letters, digits, \
             `.`, `_` and `-`",
            shown(name)
        );
        Err(Failure::new(Code::Invalid, message))
    }

    /// Finds the model with this name, or else the only one of this kind whose name contains it. A
    /// hub's `OWNER/NAME` and Ollama's `NAME:latest` stand for `NAME`. The empty name and `default`
    /// find the owner's choice, or else the oldest model of the kind.
    pub fn find<'a>(models: &'a [Self], name: &str, kind: Option<ModelKind>) -> Answer<&'a Self> {
        let name = Self::untagged(name).to_lowercase();
        let whole = name.split('/').nth(1).unwrap_or(&name);
        let mut found: Vec<_> = models.iter().filter(|model| model.name == whole).collect();
        if found.is_empty() && matches!(&*name, "" | "default") {
            let able = models
                .iter()
                .filter(|model| Some(model.description.kind) == kind);
            found.extend(able.min_by_key(|model| (!model.is_default, model.added)));
        }
        if found.is_empty() {
            found.extend(models.iter().filter(|model| model.name.contains(&name)));
        }
        found.retain(|model| kind.is_none_or(|kind| kind == model.description.kind));
        match found[..] {
            [model] => match model.loss() {
                Some(Finding { text, remedy, .. }) => {
                    Err(Failure::new(Code::NotFound, format!("{text}: {remedy}")))
                }
                None => Ok(model),
            },
            [] => Err(Self::missing(&name, kind)),
            [first, second, ..] => {
                let message = format!(
                    "more than one model fits: name one, such as `{}` or `{}`",
                    first.name, second.name
                );
                Err(Failure::new(Code::Ambiguous, message))
            }
        }
    }

    /// A name without the tag that Ollama's users add.
    pub fn untagged(name: &str) -> &str {
        name.trim_suffix(":latest")
    }

    /// What to tell the owner if an earlier release, which knew no longer context, has added it.
    pub fn renewal(&self) -> Option<&'static str> {
        let about = &self.description;
        let is_old = about.kind == ModelKind::Generate && about.generation.is_none();
        (is_old && about.context == DEFAULT_CONTEXT)
            .then_some("repeat its `pocketmesh model add` to get the model's whole context")
    }

    /// What to tell the owner if the disk has lost the weights.
    pub fn loss(&self) -> Option<Finding> {
        let name = &self.name;
        let cause = self.lost.as_ref()?;
        let text = format!("the disk has lost the model `{name}`, because {cause}");
        let remedy = format!("add it again with `pocketmesh model add FILE --name {name}`");
        Some(Finding::new(reasons::MODEL_LOST, text, &remedy))
    }

    /// The failure for a name that no model has, or none of this kind.
    pub fn missing(name: &str, kind: Option<ModelKind>) -> Failure {
        let mut message = String::from("there is no model");
        if !name.is_empty() {
            message += &format!(" `{}`", shown(name));
        }
        if let Some(kind) = kind {
            message += &format!(" that can {}", kind.name());
        }
        message += ": see `pocketmesh model list` and `pocketmesh model add --help`";
        Failure::new(Code::NotFound, message)
    }

    /// How an input of this many items is split into tasks.
    pub fn split(&self, items: u64) -> Split {
        match self.description.kind {
            ModelKind::Embed | ModelKind::Rerank => {
                Split::Lines((items / TASKS_ENOUGH).clamp(1, TEXTS_PER_TASK_MAX))
            }
            // One answer takes seconds.
            ModelKind::Generate => Split::Lines(1),
            ModelKind::Classify => Split::File,
        }
    }
}

/// A name from a request, short and on one line.
fn shown(name: &str) -> String {
    name.escape_debug().take(NAME_BYTES_MAX).collect()
}
