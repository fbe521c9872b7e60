//! The job that runs a model, and the limits of its tasks. specs/protocol/models.md §2.

use crate::model::{DEFAULT_CONTEXT, Generation, Model, ModelKind};
use pocketmesh_api::{
    Builtin, Input, InputFile, Limits, Source, Split, SubmitJob, builtin::MODEL_PATH,
};
use pocketmesh_types::{Output, Policy, limits};

/// Memory for a task's input and output. *Guess*.
const SPARE_BYTES: u64 = 16 << 20;
/// What a guest maps of a GGUF file: up to a sixteenth, and then this much if the header is longer.
const HEADER_BYTES: u64 = 32 << 20;
/// The fuel limit for each weight and token. *Guess*: twice what generating with floats takes.
const FUEL_PER_WEIGHT: u64 = 2;
/// A model of this size fills the default context within the default time limit. *Guess*. Strangers
/// refuse a longer one by default.
const BYTES_PER_DEFAULT_TIME: u64 = 2 << 30;
/// Beside the average token of a full context, one of a prompt is this many times as fast, because
/// many share a pass over the weights. One of an answer is that many times as slow. *Guesses*.
const PROMPT_SPEEDUP: u64 = 3;
const ANSWER_SLOWDOWN: u64 = 2;
/// Fuel for the warm-up and for reading the input. *Guess*.
const SPARE_FUEL: u64 = 10_000_000_000;

/// How one job runs a model. For a language model, [`Prompts`](crate::Prompts) chooses it.
#[derive(Debug, Clone)]
pub struct Plan {
    pub model: Model,
    pub split: Split,
    /// The most tokens of one text, or of a prompt and its answer.
    pub context: u32,
    /// Whether a worker keeps the beginning of a chat. Each prompt must be known to fit.
    pub reads_ahead: bool,
    /// `None` unless the prompts are known.
    pub tokens: Option<Tokens>,
}

/// The most tokens that any prompt of a job has, and that any answer may have.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tokens {
    pub prompt: u64,
    pub answer: u64,
}

impl Plan {
    /// The plan for so many items, if no prompt is long.
    pub fn new(model: &Model, items: u64) -> Self {
        let own = model.description.context;
        Self {
            model: model.clone(),
            split: model.split(items),
            context: match model.description.kind {
                ModelKind::Generate => own.min(DEFAULT_CONTEXT),
                _ => own,
            },
            reads_ahead: false,
            tokens: None,
        }
    }

    /// The plan with the model's whole context.
    pub fn longest(model: &Model) -> Self {
        Self {
            context: model.description.context,
            ..Self::new(model, 1)
        }
    }

    /// The environment of a task.
    pub fn env(&self) -> Vec<(String, String)> {
        let is_usual = self.context == Self::new(&self.model, 1).context;
        let context = (!is_usual).then(|| ("CONTEXT".into(), self.context.to_string()));
        let reads_ahead = self.reads_ahead.then(|| ("READ_AHEAD".into(), "1".into()));
        context.into_iter().chain(reads_ahead).collect()
    }

    /// The memory limit of a task in bytes. What the program maps of the file counts a second time,
    /// although a device holds it only once.
    pub fn memory(&self) -> u64 {
        let mapped = match &*self.model.description.architecture {
            "onnx" => self.model.len,
            _ => self.model.len.min(HEADER_BYTES) + (self.model.len / 16).min(HEADER_BYTES / 2),
        };
        let further = u64::from(self.context.saturating_sub(DEFAULT_CONTEXT));
        let cache = further.saturating_mul(self.generation().token_memory);
        let parts = [
            self.model.len,
            mapped,
            cache,
            self.model.description.working_memory,
        ];
        let bytes = parts.into_iter().fold(SPARE_BYTES, u64::saturating_add);
        bytes
            .min(limits::TASK_MEMORY_BYTES_MAX)
            .next_multiple_of(1 << 20)
    }

    /// The fuel limit of a task, with which each of its items may fill the context. It does not
    /// depend on the items, because only jobs with equal limits share a warm-up.
    pub fn fuel(&self) -> u64 {
        if self.model.description.kind == ModelKind::Classify {
            // A convolution uses each weight many times, so their number says little.
            return limits::DEFAULT_TASK_FUEL;
        }
        let weights = self.model.description.parameters;
        let products = weights.saturating_mul(FUEL_PER_WEIGHT * u64::from(self.context));
        let fuel = products
            .saturating_add(self.attention_fuel(0, self.context))
            .saturating_mul(self.items());
        let fuel = fuel.min(limits::TASK_FUEL_MAX / 2);
        fuel.next_multiple_of(SPARE_FUEL) + SPARE_FUEL
    }

    /// The time limit of a task in milliseconds, unless the default suffices.
    pub fn time_ms(&self) -> Option<u64> {
        let bytes = self.model.len.min(limits::SHARED_FILE_BYTES_MAX);
        let usual = u64::from(DEFAULT_CONTEXT);
        let tokens = match self.model.description.kind {
            ModelKind::Generate => usual.max(self.context.into()).min(self.passes()),
            _ => usual,
        };
        // A unit of attention's fuel takes no longer than reading a byte of the weights.
        let work = bytes
            .saturating_mul(tokens)
            .saturating_add(self.attention_fuel(DEFAULT_CONTEXT, self.filled()));
        let times = work.div_ceil(BYTES_PER_DEFAULT_TIME * usual);
        (times > 1).then_some((times * limits::DEFAULT_TASK_WALL_MS).min(limits::TASK_WALL_MS_MAX))
    }

    /// The items of one task.
    fn items(&self) -> u64 {
        match self.split {
            Split::Lines(lines) | Split::Records(lines) | Split::RawLines(lines) => lines,
            _ => 1,
        }
    }

    /// The time for the prompts and answers of a task, in average tokens.
    fn passes(&self) -> u64 {
        self.tokens.map_or(u64::MAX, |Tokens { prompt, answer }| {
            answer
                .saturating_mul(ANSWER_SLOWDOWN)
                .saturating_add(prompt / PROMPT_SPEEDUP)
                .saturating_mul(self.items())
        })
    }

    /// How many tokens of the context a task may fill.
    fn filled(&self) -> u32 {
        let each = self
            .tokens
            .map_or(u64::MAX, |it| it.prompt.saturating_add(it.answer));
        each.saturating_mul(self.items()).min(self.context.into()) as u32
    }

    /// The most fuel for the attention of the tokens from `first` to `end`.
    fn attention_fuel(&self, first: u32, end: u32) -> u64 {
        let [all, before] = [end, first].map(|tokens| u64::from(tokens).pow(2) / 2);
        all.saturating_sub(before)
            .saturating_mul(self.generation().pair_fuel)
    }

    fn generation(&self) -> Generation {
        self.model.description.generation.unwrap_or_default()
    }

    /// The job for the lines in a blob, with the default for everything else.
    pub fn job(&self, Output { id: blob, len }: Output) -> SubmitJob {
        let kind = self.model.description.kind;
        let input = Input::Split {
            sources: vec![Source {
                name: "request".into(),
                blob,
                len,
                files: Vec::new(),
            }],
            split: self.split,
            header: false,
        };
        SubmitJob {
            name: kind.name().into(),
            program: kind.program().id(),
            args: Vec::new(),
            env: self.env(),
            input,
            files: vec![InputFile {
                path: MODEL_PATH.into(),
                blob: self.model.blob,
                len: self.model.len,
            }],
            input_name: String::new(),
            folder: None,
            reduce: None,
            check: kind.check().map(Builtin::id),
            stream: false,
            ok_codes: Vec::new(),
            native: None,
            retries: None,
            exclude: Vec::new(),
            verification: Policy::default(),
            max_price: None,
            per_gib: None,
            budget: None,
            limits: Limits {
                fuel: Some(self.fuel()),
                memory: Some(self.memory()),
                wall_ms: self.time_ms(),
                ..Limits::default()
            },
            mesh: false,
            fleet_only: None,
            trusted_only: false,
            check_trusted: false,
            assume_independent: false,
            answer_risk: None,
            step: None,
            require: Default::default(),
            deadline_ms: None,
            max_failures: None,
        }
    }
}
