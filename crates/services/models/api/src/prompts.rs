//! Chooses the context of a job from its prompts. specs/protocol/models.md §3.
//!
//! A short line cannot have many tokens. Long ones are counted first, by a job of their own,
//! because a model's tokenizer and template run only in the sandbox.

use crate::model::Model;
use crate::plan::{Plan, Tokens};
use pocketmesh_api::{Split, SubmitJob};
use pocketmesh_types::Output;
use serde::Deserialize;
use serde_json::{Map, Value};

/// With [`TEMPLATE_TOKENS`] and an answer of the default length, such a line fits the default
/// context even if each byte is a token.
const SHORT_LINE_BYTES: usize = 1024;
/// The most that a chat template adds to a short line. *Guess*.
const TEMPLATE_TOKENS: u64 = 768;
/// These three are as in `generate.wasm`.
const DEFAULT_MAX_TOKENS: u64 = 256;
const DEFAULT_MAX_TOKENS_THINKING: u64 = 2048;
const TOGETHER_MAX: u64 = 8;
/// Prompts share a task only if this many tasks remain for other cores and devices. *Guess*.
const TASKS_ENOUGH: u64 = 4;
const COUNTED_PER_TASK: u64 = 64;
/// If the owner's devices are so busy, the lengths in bytes have to do.
const COUNT_WITHIN_MS: u64 = 120_000;

/// What the lines of a job for a language model need.
#[derive(Debug)]
pub struct Prompts {
    model: Model,
    /// The job's options for all lines.
    defaults: Map<String, Value>,
    count: u64,
    /// The most tokens of one prompt and its answer.
    most_tokens: u64,
    /// The same as it is likely for short lines, or beyond any context if one is long.
    likely_tokens: u64,
    tokens: Option<Tokens>,
    may_not_fit: bool,
    refusal: Option<String>,
}

/// The keys of a line that say how long its answer may be.
#[derive(Default, Deserialize)]
struct Wishes {
    max_tokens: Option<u64>,
    think: Option<bool>,
}

/// A line that the counting job writes.
#[derive(Default, Deserialize)]
struct Counted {
    prompt_tokens: Option<u64>,
    error: Option<String>,
}

impl Prompts {
    /// `defaults` is the job's argument. Its tasks say what is wrong with that, or with a line.
    pub fn new(model: &Model, defaults: Option<&str>) -> Self {
        Self {
            model: model.clone(),
            defaults: serde_json::from_str(defaults.unwrap_or("{}")).unwrap_or_default(),
            count: 0,
            most_tokens: 0,
            likely_tokens: 1,
            tokens: None,
            may_not_fit: false,
            refusal: None,
        }
    }

    /// The job that counts the long ones among these lines, and its input. It is free, and stays on
    /// the owner's devices.
    pub fn counting_job(&self, lines: &str) -> Option<(SubmitJob, Vec<u8>)> {
        let long = lines.split_inclusive('\n').filter(|line| is_long(line));
        let input = Some(String::from_iter(long).into_bytes()).filter(|it| !it.is_empty())?;
        let mut defaults = self.defaults.clone();
        defaults.insert("count".into(), true.into());
        let plan = Plan {
            split: Split::Lines(COUNTED_PER_TASK),
            ..Plan::longest(&self.model)
        };
        let job = SubmitJob {
            name: "count-tokens".into(),
            args: vec![Value::from(defaults).to_string()],
            check: None,
            fleet_only: Some(true),
            deadline_ms: Some(COUNT_WITHIN_MS),
            ..plan.job(Output::of(&input))
        };
        Some((job, input))
    }

    /// Takes lines, with the output of their [`counting_job`](Self::counting_job). If that is
    /// incomplete, each byte counts as a token.
    pub fn add(&mut self, lines: &str, counts: &[u8]) {
        let lines = lines.split_inclusive('\n');
        let counts = serde_json::Deserializer::from_slice(counts).into_iter::<Counted>();
        let mut counts = Vec::from_iter(counts.map_while(Result::ok));
        if counts.len() != lines.clone().filter(|line| is_long(line)).count() {
            counts.clear();
        }
        let mut counts = counts.into_iter();
        for line in lines {
            self.count += 1;
            let answer = self.max_tokens(line, true);
            // A larger context asks for more time than strangers give. So thoughts that nobody has
            // asked room for share the default one with a short line.
            let needed = self.max_tokens(line, is_long(line));
            let mut prompt = line.len() as u64 + TEMPLATE_TOKENS;
            if is_long(line) {
                // Such a task spends its time on reading, which no other answer can share.
                self.likely_tokens = u64::MAX;
                let counted = counts.next().unwrap_or_default();
                self.may_not_fit |= counted.prompt_tokens.is_none();
                if let Some(error) = counted.error {
                    self.refusal.get_or_insert(error);
                    continue;
                }
                prompt = counted.prompt_tokens.unwrap_or(prompt);
            }
            let most = self.tokens.get_or_insert_default();
            most.prompt = most.prompt.max(prompt);
            most.answer = most.answer.max(answer);
            self.most_tokens = self.most_tokens.max(prompt.saturating_add(needed));
            self.likely_tokens = self
                .likely_tokens
                .max(answer.saturating_add(likely_tokens(line)));
        }
    }

    /// Why the model refuses the first counted line that it cannot answer.
    pub fn refusal(&self) -> Option<&str> {
        self.refusal.as_deref()
    }

    /// The plan with this context, or else with the least power of two that suffices. So few sizes
    /// let the turns of a chat share their snapshots.
    pub fn plan(&self, context: Option<u32>) -> Plan {
        let usual = Plan::new(&self.model, self.count);
        let own = u64::from(self.model.description.context);
        // If all lines are refused, their errors should name the model's own context.
        let most_tokens = match self.most_tokens {
            0 if self.refusal.is_some() => own,
            tokens => tokens.min(own),
        };
        let enough = most_tokens
            .next_power_of_two()
            .clamp(usual.context.into(), own);
        let context = context.map_or(enough, u64::from).min(own);
        let most = (context / self.likely_tokens)
            .min(self.count / TASKS_ENOUGH)
            .clamp(1, TOGETHER_MAX);
        // So the numbers of lines and of tasks tell which lines a task had.
        let count = self.count.max(1);
        let lines = count.div_ceil(count.div_ceil(most));
        Plan {
            split: Split::Lines(lines),
            context: context as u32,
            reads_ahead: lines == 1 && context >= enough && !self.may_not_fit,
            tokens: self.tokens,
            ..usual
        }
    }

    fn max_tokens(&self, line: &str, with_thoughts: bool) -> u64 {
        let own: Wishes = serde_json::from_str(line).unwrap_or_default();
        let all = Wishes::deserialize(&self.defaults).unwrap_or_default();
        // An earlier release has not recorded whether a model thinks.
        let generation = self.model.description.generation;
        let thinks = with_thoughts && generation.is_none_or(|it| it.thinks);
        let usual = if thinks && own.think.or(all.think) != Some(false) {
            DEFAULT_MAX_TOKENS_THINKING
        } else {
            DEFAULT_MAX_TOKENS
        };
        own.max_tokens.or(all.max_tokens).unwrap_or(usual)
    }
}

fn is_long(line: &str) -> bool {
    line.len() > SHORT_LINE_BYTES
}

/// *Guess*: prose in a usual template. An error here costs only speed.
fn likely_tokens(line: &str) -> u64 {
    32 + line.len() as u64 / 3
}
