//! What a line of the input asks for.

use super::{
    LanguageModel,
    template::{self, Prompt, Turn},
};
use pocketmesh_nn::Error;
use pocketmesh_nn::inference::{Answer, Options, Thinking};
use serde::Deserialize;
use serde_json::{Value, value::RawValue};

const DEFAULT_MAX_TOKENS: u64 = 256;
/// Thoughts count too, and alone take more than the usual default.
const DEFAULT_MAX_TOKENS_THINKING: u64 = 2048;
/// A parsed line can take many times its size. No prompt that fits a context needs more.
const LINE_BYTES_MAX: usize = 1 << 20;
/// A pair of surrogates.
const ESCAPE_BYTES_MAX: usize = 12;

/// One line of the input, or the job's defaults for the options of all lines.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    pub(super) id: Option<Value>,
    prompt: Option<String>,
    messages: Option<Vec<Turn>>,
    chat: Option<bool>,
    max_tokens: Option<u64>,
    temperature: Option<f32>,
    top_p: Option<f32>,
    top_k: Option<u32>,
    min_p: Option<f32>,
    think: Option<bool>,
    count: Option<bool>,
    seed: Option<u64>,
    stop: Option<Vec<String>>,
    frequency_penalty: Option<f32>,
    presence_penalty: Option<f32>,
    logprobs: Option<u32>,
    schema: Option<Box<RawValue>>,
    calls: Option<Vec<Call>>,
    must_call: Option<bool>,
}

/// A function that the model may call.
#[derive(Deserialize)]
pub struct Call {
    pub name: String,
    /// The JSON schema of its arguments, if it has any.
    pub parameters: Option<Box<RawValue>>,
}

/// What an answer has to look like.
pub struct Form<'a> {
    /// That of an answer which is no call.
    pub schema: Option<&'a RawValue>,
    pub calls: &'a [Call],
    pub must_call: bool,
}

impl Request {
    /// Reads a JSON object. It refuses unknown keys, because a misspelt limit would be expensive.
    pub fn parse(json: &[u8]) -> Result<Self, Error> {
        if !json.trim_ascii_start().starts_with(b"{") {
            return Err(Error::new(
                r#"write a request in JSON, such as {"prompt": "Hello"}"#,
            ));
        }
        serde_json::from_slice(json)
            .map_err(|error| Error::new(format!("the request is invalid: {error}")))
    }

    /// The same for a line of the input, which may have any length.
    pub(super) fn of_line(line: &[u8], model: &LanguageModel) -> Result<Self, Error> {
        if line.len() > LINE_BYTES_MAX {
            let text = str::from_utf8(line).map_err(|_| Error::new("the request is not UTF-8"))?;
            model.generator.check_len(text)?;
        }
        Self::parse(line)
    }

    /// Whether it asks only for the length of its prompt.
    pub(super) fn counts(&self, defaults: &Self) -> bool {
        self.count.or(defaults.count) == Some(true)
    }

    /// A guess of the chat with which a line begins. It may be cut anywhere.
    pub(super) fn so_far(line: &[u8]) -> Self {
        let line = String::from_utf8_lossy(line);
        let (_, mut rest) = line.split_once(r#""messages":"#).unwrap_or_default();
        let turns = std::iter::from_fn(|| {
            rest = rest.trim_start().strip_prefix(['[', ','])?;
            let mut values = serde_json::Deserializer::from_str(rest).into_iter();
            let turn: Turn = values.next()?.ok()?;
            rest = &rest[values.byte_offset()..];
            Some(turn)
        });
        let mut turns = Vec::from_iter(turns);
        // The last one may be cut within its content, and there within an escape.
        let mut cuts = (0..=rest.len()).rev().take(ESCAPE_BYTES_MAX);
        turns.extend(cuts.find_map(|len| {
            serde_json::from_str::<Turn>(&[rest.get(..len)?, "\"}"].concat()).ok()
        }));
        Self {
            messages: Some(turns),
            ..Self::default()
        }
    }

    pub(super) fn answer<'a>(
        &self,
        defaults: &Self,
        model: &'a LanguageModel,
        draft: impl Iterator<Item = u32>,
    ) -> Result<Answer<'a>, Error> {
        let Prompt { tokens, thinking } = self.prompt(defaults, model)?;
        if thinking == Thinking::Absent && self.think.or(defaults.think) == Some(true) {
            return Err(Error::new(
                "this model does not support thinking, or not without its chat template: leave \
                 out `think` and `reasoning_effort`",
            ));
        }
        let mut options = self.options(defaults, thinking);
        if self.messages.is_some() && model.template.is_none() {
            options.stop.push(template::TRANSCRIPT_STOP.into());
        }
        let guide = self
            .form(defaults)
            .filter(|_| !self.counts(defaults))
            .map(|form| (model.guides)(&model.generator, form));
        model
            .generator
            .answer(tokens, options, guide.transpose()?, draft)
    }

    /// The tokens of the prompt or the chat.
    pub fn tokens(&self, defaults: &Self, model: &LanguageModel) -> Result<Vec<u32>, Error> {
        Ok(self.prompt(defaults, model)?.tokens)
    }

    fn prompt(&self, defaults: &Self, model: &LanguageModel) -> Result<Prompt, Error> {
        let generator = &model.generator;
        let think = self.think.or(defaults.think);
        let tokens = match (&self.prompt, self.messages.as_deref(), &model.template) {
            (Some(text), None, Some(template)) if self.chat.or(defaults.chat) != Some(false) => {
                let turn = Turn {
                    role: "user".into(),
                    content: text.clone(),
                    ..Turn::default()
                };
                return template.encode(generator, &[turn], think);
            }
            (Some(text), None, _) => {
                generator.check_len(text)?;
                generator.tokenizer.encode(text)
            }
            (None, Some([]), _) => Vec::new(),
            (None, Some(turns), Some(template)) => return template.encode(generator, turns, think),
            (None, Some(turns), None) => template::transcript(generator, turns)?,
            _ => return Err(Error::new("a request needs either `prompt` or `messages`")),
        };
        let thinking = match think {
            Some(false) => Thinking::Forbidden,
            _ => Thinking::Absent,
        };
        Ok(Prompt { tokens, thinking })
    }

    pub(super) fn form<'a>(&'a self, defaults: &'a Self) -> Option<Form<'a>> {
        let schema = self.schema.as_deref().or(defaults.schema.as_deref());
        let calls = self
            .calls
            .as_deref()
            .or(defaults.calls.as_deref())
            .unwrap_or_default();
        let must_call = self.must_call.or(defaults.must_call) == Some(true) && !calls.is_empty();
        (schema.is_some() || !calls.is_empty()).then_some(Form {
            schema,
            calls,
            must_call,
        })
    }

    fn options(&self, defaults: &Self, thinking: Thinking) -> Options {
        let usual = match thinking {
            Thinking::Possible | Thinking::Open => DEFAULT_MAX_TOKENS_THINKING,
            _ => DEFAULT_MAX_TOKENS,
        };
        let max_tokens = self.max_tokens.or(defaults.max_tokens).unwrap_or(usual);
        let stop = self.stop.as_ref().or(defaults.stop.as_ref());
        Options {
            max_tokens: max_tokens.try_into().unwrap_or(usize::MAX),
            temperature: self.temperature.or(defaults.temperature).unwrap_or(0.0),
            top_p: self.top_p.or(defaults.top_p).unwrap_or(1.0),
            top_k: self.top_k.or(defaults.top_k).unwrap_or(0) as usize,
            min_p: self.min_p.or(defaults.min_p).unwrap_or(0.0),
            thinking,
            seed: self.seed.or(defaults.seed).unwrap_or(0),
            stop: stop.cloned().unwrap_or_default(),
            frequency_penalty: self
                .frequency_penalty
                .or(defaults.frequency_penalty)
                .unwrap_or(0.0),
            presence_penalty: self
                .presence_penalty
                .or(defaults.presence_penalty)
                .unwrap_or(0.0),
            logprobs: self
                .logprobs
                .or(defaults.logprobs)
                .map(|count| count as usize),
        }
    }
}
