//! Generates text: from a prompt's tokens to those of its answer. specs/protocol/inference.md §6.

mod answer;
mod sampling;
mod text;
mod thoughts;

pub use answer::{Answer, Finish, Step};
pub use thoughts::{THOUGHTS_END, THOUGHTS_START, Thinking};

use crate::Error;
use crate::decoder::{Cache, Decoder, Reading, Shape};
use crate::gguf::{Gguf, invalid};
use crate::tokenizer::Tokenizer;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The context of a job that names none.
pub const DEFAULT_CONTEXT: usize = 2048;
/// What a guest's 4 GiB leave beside its program, the model's header and its input.
const WORKING_MEMORY_MAX: u64 = 3900 << 20;
/// For a token's text and `logprobs`, and for finding it in the prompt. *Guess*.
const TOKEN_SPARE_BYTES: u64 = 4 << 10;
/// The tokens that share one pass over the weights. It changes no result.
const BATCH: usize = 64;
/// Fewer tokens are not worth a snapshot. *Guess*.
const AHEAD_MIN: usize = 160;
/// A snapshot copies the whole cache, so that has to grow by one part in this many.
const AHEAD_PARTS: usize = 6;
/// Bounds the tokenizer's work on a prompt. Guess: four times what English needs.
const PROMPT_BYTES_PER_TOKEN: usize = 16;
/// Of a longer prompt, only so much is counted.
const SAMPLE_BYTES: usize = 64 << 10;
/// The key for further tokens that end an answer.
pub const ENDS_KEY: &str = "tokenizer.ggml.eos_token_ids";
/// These two limits are OpenAI's.
const PENALTY_MAX: f32 = 2.0;
const ALTERNATIVES_MAX: usize = 20;
const STOP_WORDS_MAX: usize = 16;
const STOP_WORD_BYTES_MAX: usize = 256;

/// A language model with its tokenizer. It keeps nothing from one answer to the next.
pub struct Generator<'a> {
    decoder: Decoder<'a>,
    context: usize,
    pub tokenizer: Tokenizer<'a>,
    /// The token before every prompt, if the model wants one.
    begin: Option<u32>,
    /// The tokens that end an answer; at least one.
    pub ends: Vec<u32>,
    /// What it has read ahead of the next prompt.
    ahead: Mutex<Option<Cache>>,
}

/// Keeps an answer within a grammar.
pub trait Guide {
    /// Takes the last token of the answer, and gives −∞ to each token that may not follow it.
    fn restrict(&mut self, last: Option<u32>, scores: &mut [f32]) -> Result<(), Error>;
}

/// How an answer is chosen, and when it ends.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// At least 1. The end of the context also ends an answer.
    pub max_tokens: usize,
    /// At 0, the model takes the likeliest token.
    pub temperature: f32,
    /// The model draws among the likeliest tokens that have this probability together.
    pub top_p: f32,
    /// It draws among so many of the likeliest tokens; with 0, among all.
    pub top_k: usize,
    /// It draws no token that has less than this share of the highest probability.
    pub min_p: f32,
    pub thinking: Thinking,
    pub seed: u64,
    /// The answer ends before the first of these.
    pub stop: Vec<String>,
    /// Taken from a token's score for each time that it is in the answer so far.
    pub frequency_penalty: f32,
    /// The same, but only once.
    pub presence_penalty: f32,
    /// Asks for [`Step::logprobs`], with so many of the likeliest tokens.
    pub logprobs: Option<usize>,
}

impl<'a> Generator<'a> {
    /// Checks the whole model, so that answering cannot fail because of it.
    pub fn load(file: &Gguf<'a>) -> Result<Self, Error> {
        let shape = Shape::load(file)?;
        let tokenizer = Tokenizer::load(file)?;
        let token = |key| match file.size(key)? {
            id if id < tokenizer.count() => Ok(id as u32),
            _ => Err(invalid(key)),
        };
        let mut ends = vec![token("tokenizer.ggml.eos_token_id")?];
        ends.extend(token("tokenizer.ggml.eot_token_id"));
        ends.extend(token("tokenizer.ggml.eom_token_id"));
        let further = file.integers(ENDS_KEY).unwrap_or_default().into_iter();
        ends.extend(
            further
                .filter(|id| (0..tokenizer.count() as i64).contains(id))
                .map(|id| id as u32),
        );
        let has_begin = file.flag("tokenizer.ggml.add_bos_token", tokenizer.marks_beginning());
        let mut generator = Self {
            context: 0,
            decoder: Decoder::load(file, shape, tokenizer.count())?,
            begin: has_begin
                .then(|| token("tokenizer.ggml.bos_token_id"))
                .transpose()?,
            ends,
            tokenizer,
            ahead: Mutex::default(),
        };
        generator.limit_context(usize::MAX);
        Ok(generator)
    }

    /// The most tokens that a prompt and its answer can have together.
    pub fn context(&self) -> usize {
        self.context
    }

    /// Takes a job's context, if the model's own is not shorter. That changes only where an answer
    /// is cut.
    pub fn limit_context(&mut self, tokens: usize) {
        self.context = tokens.min(self.own_context());
    }

    /// The context for which the model was made, or as much of it as a guest has memory for.
    fn own_context(&self) -> usize {
        let further =
            WORKING_MEMORY_MAX.saturating_sub(self.working_memory()) / self.token_memory();
        let fitting = (1 + further as usize / DEFAULT_CONTEXT) * DEFAULT_CONTEXT;
        self.decoder.shape.context.min(fitting)
    }

    /// The length of the vector that stands for a token.
    pub fn width(&self) -> usize {
        self.decoder.shape.width
    }

    /// The bytes that a guest needs for the default context, besides the file and its input.
    pub fn working_memory(&self) -> u64 {
        let shape = &self.decoder.shape;
        let tokens = shape.context.min(DEFAULT_CONTEXT) as u64 * self.token_memory();
        let batch = BATCH as u64
            * (2 * self.tokenizer.count()
                + 4 * shape.hidden
                + 12 * shape.width.max(shape.query_width())) as u64;
        tokens + 4 * batch + 64 * self.tokenizer.entries() as u64 + (8 << 20)
    }

    /// The bytes that each further token of context needs.
    pub fn token_memory(&self) -> u64 {
        let shape = &self.decoder.shape;
        2 * 4 * shape.blocks as u64 * shape.key_width() as u64 + TOKEN_SPARE_BYTES
    }

    /// The most fuel that a token's attention takes for each earlier token.
    pub fn pair_fuel(&self) -> u64 {
        self.decoder.shape.pair_fuel()
    }

    /// Begins an answer. Fails if an option is out of range, or if the prompt is empty or too long.
    ///
    /// `draft` is a guess of the answer's tokens, and never changes the answer. While it is right,
    /// the model reads many tokens in one pass, which is faster.
    pub fn answer(
        &self,
        mut tokens: Vec<u32>,
        options: Options,
        guide: Option<Box<dyn Guide>>,
        draft: impl IntoIterator<Item = u32>,
    ) -> Result<Answer<'_>, Error> {
        options.check()?;
        self.complete(&mut tokens)?;
        Ok(Answer::new(self, tokens, options, guide, draft))
    }

    /// Reads a guess of how the next prompt begins. That changes no answer, but saves it time.
    /// Returns whether enough of it was new.
    pub fn read_ahead(&self, mut tokens: Vec<u32>) -> bool {
        if self.complete(&mut tokens).is_err() {
            return false;
        }
        let mut cache = self.cache_for(&tokens, self.context());
        let unread = Some(&tokens[cache.tokens.len()..])
            .filter(|it| it.len() >= AHEAD_MIN.max(cache.tokens.len() / AHEAD_PARTS))
            .unwrap_or_default();
        for tokens in unread.chunks(BATCH) {
            let cache = &mut cache;
            self.decoder
                .read(&mut [Reading { cache, tokens }], tokens.len());
        }
        *self.ahead() = Some(cache);
        !unread.is_empty()
    }

    /// A cache that has a beginning of these tokens.
    fn cache_for(&self, tokens: &[u32], room: usize) -> Cache {
        let mut cache = self
            .ahead()
            .take()
            .unwrap_or_else(|| self.decoder.cache(room));
        let same = cache.tokens.iter().zip(tokens).take_while(|(a, b)| a == b);
        cache.tokens.truncate(same.count());
        cache
    }

    fn ahead(&self) -> MutexGuard<'_, Option<Cache>> {
        self.ahead.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives a prompt its first token, and checks its length.
    fn complete(&self, tokens: &mut Vec<u32>) -> Result<(), Error> {
        if tokens.is_empty() {
            return Err(Error::new("the prompt is empty"));
        }
        // A chat template may have written it already.
        if tokens.first() != self.begin.as_ref() {
            tokens.splice(..0, self.begin);
        }
        if tokens.len() >= self.context() {
            return Err(self.too_long(&tokens.len().to_string()));
        }
        Ok(())
    }

    /// Refuses a prompt that cannot fit, before the tokenizer spends time on it.
    pub fn check_len(&self, prompt: &str) -> Result<(), Error> {
        if prompt.len() > PROMPT_BYTES_PER_TOKEN * self.context() {
            let sample = &prompt[..prompt.floor_char_boundary(SAMPLE_BYTES)];
            let counted = self.tokenizer.encode(sample).len() as u64;
            let tokens = counted * prompt.len() as u64 / sample.len() as u64;
            return Err(self.too_long(&format!("about {}", tokens.max(self.context as u64))));
        }
        Ok(())
    }

    /// OpenAI's clients look for these words, to shorten a chat by themselves.
    fn too_long(&self, tokens: &str) -> Error {
        let context = self.context;
        let advice = match self.own_context() {
            own if own > context => format!(", or raise the job's CONTEXT, up to {own}"),
            _ => String::new(),
        };
        Error::new(format!(
            "the prompt is too long. This model's maximum context length is {context} tokens. \
             However, your messages resulted in {tokens} tokens. Please reduce the length of the \
             messages{advice}"
        ))
    }

    fn is_end(&self, token: u32) -> bool {
        self.ends.contains(&token)
    }
}

impl Options {
    fn check(&self) -> Result<(), Error> {
        let mut lengths = self.stop.iter().map(String::len);
        if self.max_tokens == 0 {
            Err(Error::new("`max_tokens` must be at least 1"))
        } else if !(0.0..=f32::MAX).contains(&self.temperature) {
            Err(Error::new("`temperature` must be 0 or more"))
        } else if !(0.0..=1.0).contains(&self.top_p) {
            Err(Error::new("`top_p` must be between 0 and 1"))
        } else if !(0.0..=1.0).contains(&self.min_p) {
            Err(Error::new("`min_p` must be between 0 and 1"))
        } else if self
            .frequency_penalty
            .abs()
            .max(self.presence_penalty.abs())
            > PENALTY_MAX
        {
            Err(Error::new(format!(
                "`frequency_penalty` and `presence_penalty` must be within ±{PENALTY_MAX}"
            )))
        } else if self.logprobs > Some(ALTERNATIVES_MAX) {
            Err(Error::new(format!(
                "`logprobs` can list at most {ALTERNATIVES_MAX} tokens"
            )))
        } else if lengths.len() > STOP_WORDS_MAX
            || lengths.any(|len| len == 0 || len > STOP_WORD_BYTES_MAX)
        {
            Err(Error::new(format!(
                "`stop` may have {STOP_WORDS_MAX} texts of 1 to {STOP_WORD_BYTES_MAX} bytes"
            )))
        } else {
            Ok(())
        }
    }
}
