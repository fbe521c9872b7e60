//! Generates text: from the tokens of a prompt to those of its answer. specs/inference.md §6.

mod sampling;
mod text;

use crate::Error;
use crate::decoder::{Cache, Decoder, Shape};
use crate::gguf::{Gguf, invalid};
use crate::tokenizer::Tokenizer;
use sampling::Sampler;
use std::sync::{Mutex, MutexGuard, PoisonError};
use text::Text;

/// The tokens that share one pass over the weights. It changes no result.
const BATCH: usize = 64;
/// Fewer tokens are not worth a snapshot. *Guess*.
const AHEAD_MIN: usize = 160;
/// Bounds the tokenizer's work on a prompt. Guess: four times what English needs.
const PROMPT_BYTES_PER_TOKEN: usize = 16;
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

/// One token of an answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub token: u32,
    /// Text that is now certain. Parts of characters and of stop words wait for later steps.
    pub text: String,
    /// Set in the last step.
    pub finish: Option<Finish>,
    /// This token and then the likeliest ones, each with the logarithm of its probability.
    pub logprobs: Vec<(u32, f32)>,
}

/// Why an answer ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finish {
    /// The model ended it, or wrote a stop word.
    Stop,
    /// It reached `max_tokens`, or the end of the context.
    Length,
}

/// An answer, which is computed while its steps are taken.
pub struct Answer<'a> {
    generator: &'a Generator<'a>,
    sampler: Sampler,
    guide: Option<Box<dyn Guide>>,
    logprobs: Option<usize>,
    text: Text,
    cache: Cache,
    /// The prompt, the answer so far, and the rest of the draft.
    tokens: Vec<u32>,
    prompt_len: usize,
    /// The place of the next token in `tokens`.
    position: usize,
    /// The position at which the answer ends.
    limit: usize,
    /// For the successors of the last tokens in the cache.
    scores: Vec<f32>,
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
        Ok(Self {
            decoder: Decoder::load(file, shape, tokenizer.count())?,

            begin: has_begin
                .then(|| token("tokenizer.ggml.bos_token_id"))
                .transpose()?,
            ends,
            tokenizer,
            ahead: Mutex::default(),
        })
    }

    /// The most tokens that a prompt and its answer can have together.
    pub fn context(&self) -> usize {
        self.decoder.shape.context
    }

    /// The length of the vector that stands for a token.
    pub fn width(&self) -> usize {
        self.decoder.shape.width
    }

    /// The bytes that a guest needs for a full context, besides the model's file and its input.
    pub fn working_memory(&self) -> u64 {
        let shape = &self.decoder.shape;
        let cache = 2 * (shape.blocks * shape.context) as u64 * shape.key_width() as u64;
        let batch = BATCH as u64
            * (2 * self.tokenizer.count()
                + 4 * shape.hidden
                + 12 * shape.width.max(shape.query_width())) as u64;
        4 * (cache + batch) + 64 * self.tokenizer.entries() as u64 + (8 << 20)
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
        let prompt_len = tokens.len();
        let room = options.max_tokens.min(self.context() - prompt_len);
        let sampler = Sampler::new(&options, &tokens);
        // Nothing follows the last token, so the model need not read it.
        let draft = draft.into_iter().take(room - 1);
        tokens.extend(
            draft.take_while(|&token| {
                (token as usize) < self.tokenizer.count() && !self.is_end(token)
            }),
        );
        Ok(Answer {
            generator: self,
            sampler,
            guide,
            logprobs: options.logprobs,
            text: Text::new(options.stop),
            // The last token of the prompt has to be read for its scores.
            cache: self.cache_for(&tokens[..prompt_len - 1], prompt_len + room),
            tokens,
            prompt_len,
            position: prompt_len,
            limit: prompt_len + room,
            scores: Vec::new(),
        })
    }

    /// Reads a guess of how the next prompt begins. That changes no answer, but saves it time.
    /// Returns whether enough of it was new.
    pub fn read_ahead(&self, mut tokens: Vec<u32>) -> bool {
        if self.complete(&mut tokens).is_err() {
            return false;
        }
        let mut cache = self.cache_for(&tokens, self.context());
        let unread = Some(&tokens[cache.tokens.len()..])
            .filter(|it| it.len() >= AHEAD_MIN)
            .unwrap_or_default();
        for batch in unread.chunks(BATCH) {
            self.decoder.read(&mut cache, batch, batch.len());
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
            return Err(self.too_long());
        }
        Ok(())
    }

    /// Refuses a prompt that cannot fit, before the tokenizer spends time on it.
    pub fn check_len(&self, prompt: &str) -> Result<(), Error> {
        if prompt.len() > PROMPT_BYTES_PER_TOKEN * self.context() {
            return Err(self.too_long());
        }
        Ok(())
    }

    fn too_long(&self) -> Error {
        Error::new(format!(
            "the prompt is too long for the model's context of {} tokens: shorten it, or begin a \
             new chat",
            self.context()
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

impl Answer<'_> {
    /// The length of the prompt, with the tokens of the chat template.
    pub fn prompt_tokens(&self) -> usize {
        self.prompt_len
    }

    /// The model's scores for the next token.
    fn scores(&mut self) -> Vec<f32> {
        while self.cache.tokens.len() < self.position {
            let unread = &self.tokens[self.cache.tokens.len()..];
            let batch = &unread[..unread.len().min(BATCH)];
            let skip = batch.len().min(self.position - 1 - self.cache.tokens.len());
            self.scores = self.generator.decoder.read(&mut self.cache, batch, skip);
        }
        let mut scores = self.scores.rchunks(self.generator.tokenizer.count());
        let scores = scores.nth(self.cache.tokens.len() - self.position);
        scores
            .expect("the last batch contains the previous token")
            .to_vec()
    }

    fn step(&mut self) -> Result<Step, Error> {
        let mut scores = self.scores();
        let unchanged = self.logprobs.map(|count| (scores.clone(), count));
        if let Some(guide) = &mut self.guide {
            let last = self.tokens[self.prompt_len..self.position].last();
            guide.restrict(last.copied(), &mut scores)?;
        }
        let token = self.sampler.choose(&mut scores);
        if self.tokens.get(self.position) != Some(&token) {
            // The draft has ended, or is wrong from here on.
            self.tokens.truncate(self.position);
            self.tokens.push(token);
            self.cache.tokens.truncate(self.position);
        }
        self.position += 1;

        let finish = if self.generator.is_end(token)
            || self
                .text
                .push(&self.generator.tokenizer.decode(token))
                .is_break()
        {
            self.limit = self.position;
            Some(Finish::Stop)
        } else {
            (self.position == self.limit).then_some(Finish::Length)
        };
        let text = self.text.take(finish.is_some());
        Ok(Step {
            token,
            text,
            finish,
            logprobs: unchanged.map_or(Vec::new(), |(scores, count)| {
                sampling::logprobs(&scores, token, count)
            }),
        })
    }
}

impl Iterator for Answer<'_> {
    /// Only a guide can fail, and that ends the answer.
    type Item = Result<Step, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let step = (self.position < self.limit).then(|| self.step())?;
        Some(step.inspect_err(|_| self.limit = self.position))
    }
}
