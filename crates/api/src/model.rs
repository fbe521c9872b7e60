//! Named models, and the jobs that run them: specs/models.md.
//!
//! The command line and the OpenAI-compatible API both take their jobs from here.

use crate::endpoint::{Endpoint, Json, SUBMIT};
use crate::{Answer, Builtin, Code, Failure, Finding, Input, InputFile, Limits, Split, SubmitJob};
use pocketmesh_types::{BlobId, Policy, UnixTime, limits};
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

/// Jobs that use the model continue.
pub const REMOVE_MODEL: Endpoint<Json<RemoveModel>, ()> =
    Endpoint::post("/v1/named-models/rm", "Remove a model");

/// It then answers the requests of its kind that name no model.
pub const PREFER_MODEL: Endpoint<Json<PreferModel>, Model> =
    Endpoint::post("/v1/named-models/default", "Make a model the default");

/// The name under which tasks find the model in `/in`.
pub const MODEL_PATH: &str = "model";
const NAME_BYTES_MAX: usize = 64;
/// Audits take about 100 tasks of each worker, however large tasks are. So texts share a task only
/// if this many tasks remain: enough for cheap audits of ten workers. specs/verification.md §1.
const TASKS_ENOUGH: u64 = 10_000;
/// Beyond this many texts, the overhead of a task no longer matters. *Guess*.
const TEXTS_PER_TASK_MAX: u64 = 64;
/// Memory for a task's input and output. *Guess*.
const SPARE_BYTES: u64 = 16 << 20;
/// What a guest maps of a GGUF file: up to a sixteenth, and then this much if the header is longer.
const HEADER_BYTES: u64 = 32 << 20;
/// The fuel limit for each weight and token. *Guess*: twice what generating with floats takes.
const FUEL_PER_WEIGHT: u64 = 2;
/// A model of this size fills its context within the default time limit. *Guess*. Strangers refuse
/// a longer one by default.
const BYTES_PER_DEFAULT_TIME: u64 = 2 << 30;
/// Fuel for the warm-up and for reading the input. *Guess*.
const SPARE_FUEL: u64 = 10_000_000_000;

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
    /// As the file states it, if it does.
    pub licence: Option<String>,
    /// The number of weights.
    pub parameters: u64,
    /// The most tokens of one text, or of a prompt and its answer.
    pub context: u32,
    /// The length of the model's vectors, or the number of its classes.
    pub dimensions: u32,
    /// The bytes that a task needs besides the file.
    pub working_memory: u64,
}

/// The work that a model does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ModelKind {
    /// Turns texts into vectors.
    Embed,
    /// Answers prompts.
    Generate,
    /// Says what pictures show.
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
            "`{}` is no name for a model: use up to {NAME_BYTES_MAX} lower-case letters, digits, \
             `.`, `_` and `-`",
            shown(name)
        );
        Err(Failure::new(Code::Invalid, message))
    }

    /// Finds the model with this name, or else the only one of this kind whose name contains it. A
    /// hub's `OWNER/NAME` stands for `NAME`. The empty name and `default` find the owner's choice,
    /// or else the oldest model of the kind.
    pub fn find<'a>(models: &'a [Self], name: &str, kind: Option<ModelKind>) -> Answer<&'a Self> {
        let name = name.to_lowercase();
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

    /// What to tell the owner if the disk has lost the weights.
    pub fn loss(&self) -> Option<Finding> {
        let name = &self.name;
        let cause = self.lost.as_ref()?;
        let text = format!("the disk has lost the model `{name}`, because {cause}");
        let remedy = format!("add it again with `pocketmesh model add FILE --name {name}`");
        Some(Finding::new("model_lost", text, &remedy))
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

    /// The memory limit of a task in bytes. What the program maps of the file counts a second time,
    /// although a device holds it only once.
    pub fn memory(&self) -> u64 {
        let mapped = match &*self.description.architecture {
            "onnx" => self.len,
            _ => self.len.min(HEADER_BYTES) + (self.len / 16).min(HEADER_BYTES / 2),
        };
        let parts = [self.len, mapped, self.description.working_memory];
        let bytes = parts.into_iter().fold(SPARE_BYTES, u64::saturating_add);
        bytes
            .min(limits::TASK_MEMORY_BYTES_MAX)
            .next_multiple_of(1 << 20)
    }

    /// The fuel limit of a task, with which each of its items may fill the context. It does not
    /// depend on the items, because only jobs with equal limits share a warm-up.
    pub fn fuel(&self, split: Split) -> u64 {
        let items = match (self.description.kind, split) {
            // A convolution uses each weight many times, so their number says little.
            (ModelKind::Classify, _) => return limits::DEFAULT_TASK_FUEL,
            (_, Split::Lines(lines) | Split::Records(lines) | Split::RawLines(lines)) => lines,
            _ => 1,
        };
        let factors = [
            items,
            self.description.context.into(),
            self.description.parameters,
        ];
        let fuel = factors
            .into_iter()
            .fold(FUEL_PER_WEIGHT, u64::saturating_mul);
        let fuel = fuel.min(limits::TASK_FUEL_MAX / 2);
        fuel.next_multiple_of(SPARE_FUEL) + SPARE_FUEL
    }

    /// The time limit of a task in milliseconds, unless the default suffices.
    pub fn time_ms(&self) -> Option<u64> {
        let times = self
            .len
            .min(limits::SHARED_FILE_BYTES_MAX)
            .div_ceil(BYTES_PER_DEFAULT_TIME);
        (times > 1).then_some(times * limits::DEFAULT_TASK_WALL_MS)
    }

    /// The job that runs this model on an input, with the default for everything else.
    pub fn job(&self, input: Input) -> SubmitJob {
        let kind = self.description.kind;
        let split = match input {
            Input::Split { split, .. } => split,
            Input::None | Input::Range { .. } => Split::File,
        };
        SubmitJob {
            name: kind.name().into(),
            program: kind.program().id(),
            args: Vec::new(),
            env: Vec::new(),
            input,
            files: vec![InputFile {
                path: MODEL_PATH.into(),
                blob: self.blob,
                len: self.len,
            }],
            input_name: String::new(),
            reduce: None,
            check: kind.check().map(Builtin::id),
            stream: false,
            ok_codes: Vec::new(),
            native: None,
            verification: Policy::default(),
            max_price: None,
            per_gib: None,
            budget: None,
            limits: Limits {
                fuel: Some(self.fuel(split)),
                memory: Some(self.memory()),
                wall_ms: self.time_ms(),
                ..Limits::default()
            },
            mesh: false,
            fleet_only: None,
            require: Default::default(),
            deadline_ms: None,
        }
    }
}

/// A name from a request, short and on one line.
fn shown(name: &str) -> String {
    name.escape_debug().take(NAME_BYTES_MAX).collect()
}
