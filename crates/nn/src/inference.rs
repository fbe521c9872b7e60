//! Generates text: from a prompt or a chat to tokens and their text. specs/inference.md §6.

mod chat;
mod sampling;
mod text;

pub use chat::Message;

use crate::Error;
use crate::bpe::Tokenizer;
use crate::decoder::{Cache, Decoder, Shape};
use crate::gguf::{Gguf, Value, invalid};
use alloc::{format, string::String, vec::Vec};
use chat::Template;
use sampling::Sampler;
use text::Text;

/// The tokens that share one pass over the weights. It changes no result.
const BATCH: usize = 64;
/// Bounds the tokenizer's work on a prompt. Guess: four times what English needs.
const PROMPT_BYTES_PER_TOKEN: usize = 16;
const STOP_WORDS_MAX: usize = 16;
const STOP_WORD_BYTES_MAX: usize = 256;

/// A language model with its tokenizer. It keeps nothing from one answer to the next.
pub struct Generator<'a> {
    decoder: Decoder<'a>,
    tokenizer: Tokenizer<'a>,
    template: Template,
    /// The token before every prompt, if the model wants one.
    begin: Option<u32>,
    end: u32,
}

/// What the model is to answer.
pub enum Prompt<'a> {
    /// A text to continue.
    Text(&'a str),
    /// A conversation, to which the model adds the assistant's turn.
    Chat(Vec<Message<'a>>),
}

/// How an answer is chosen, and when it ends.
#[derive(Clone, Debug)]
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
}

/// One token of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub token: u32,
    /// Text that is now certain. Parts of characters and of stop words wait for later steps.
    pub text: String,
    /// Set in the last step.
    pub finish: Option<Finish>,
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
        let has_begin = file.get("tokenizer.ggml.add_bos_token") == Some(Value::Bool(true));
        Ok(Self {
            decoder: Decoder::load(file, shape, tokenizer.count())?,
            template: Template::recognise(file.text("tokenizer.chat_template").ok(), &tokenizer),
            begin: has_begin
                .then(|| token("tokenizer.ggml.bos_token_id"))
                .transpose()?,
            end: token("tokenizer.ggml.eos_token_id")?,
            tokenizer,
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

    /// Whether the model was trained for chats.
    pub fn has_chat_template(&self) -> bool {
        !matches!(self.template, Template::Transcript)
    }

    /// The bytes that a guest needs for a full context, besides the model's file and its input.
    pub fn working_memory(&self) -> u64 {
        let shape = &self.decoder.shape;
        let cache = 2 * (shape.blocks * shape.context) as u64 * shape.key_width as u64;
        let batch = BATCH as u64
            * (2 * self.tokenizer.count() + 4 * shape.hidden + 12 * shape.width) as u64;
        4 * (cache + batch) + 64 * self.tokenizer.entries() as u64 + (8 << 20)
    }

    /// Begins an answer. Fails if an option is out of range, or if the prompt is empty or too long.
    ///
    /// `draft` is a guess of the answer's tokens, and never changes the answer. While it is right,
    /// the model reads many tokens in one pass, which is faster.
    pub fn answer(
        &self,
        prompt: &Prompt,
        mut options: Options,
        draft: impl IntoIterator<Item = u32>,
    ) -> Result<Answer<'_>, Error> {
        options.check()?;
        if matches!(prompt, Prompt::Chat(_)) {
            options.stop.extend(self.template.stop_word());
        }
        let mut tokens = self.encode(prompt)?;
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
            text: Text::new(options.stop),
            cache: self.decoder.cache(prompt_len + room),
            tokens,
            prompt_len,
            position: prompt_len,
            limit: prompt_len + room,
            scores: Vec::new(),
        })
    }

    /// The tokens of a prompt. Fails if there are none, or if they leave no room for an answer.
    pub fn encode(&self, prompt: &Prompt) -> Result<Vec<u32>, Error> {
        let bytes = match prompt {
            Prompt::Text(text) => text.len(),
            Prompt::Chat(messages) => messages
                .iter()
                .map(|message| message.role.len() + message.content.len() + 1)
                .sum(),
        };
        if bytes > PROMPT_BYTES_PER_TOKEN * self.context() {
            return Err(self.too_long());
        }
        let mut tokens = Vec::from_iter(self.begin);
        match prompt {
            Prompt::Text(text) => tokens.extend(self.tokenizer.encode(text)),
            Prompt::Chat(messages) => {
                self.template
                    .encode(messages, &self.tokenizer, &mut tokens)?
            }
        }
        if bytes == 0 || tokens.is_empty() {
            return Err(Error::new("the prompt is empty"));
        }
        if tokens.len() >= self.context() {
            return Err(self.too_long());
        }
        Ok(tokens)
    }

    fn too_long(&self) -> Error {
        Error::new(format!(
            "the prompt is too long for the model's context of {} tokens",
            self.context()
        ))
    }

    fn is_end(&self, token: u32) -> bool {
        token == self.end || matches!(self.template, Template::ChatMl { end, .. } if end == token)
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

    fn choose(&mut self) -> u32 {
        while self.cache.len < self.position {
            let unread = &self.tokens[self.cache.len..];
            let batch = &unread[..unread.len().min(BATCH)];
            let skip = batch.len().min(self.position - 1 - self.cache.len);
            self.scores = self.generator.decoder.read(&mut self.cache, batch, skip);
        }
        let mut scores = self.scores.rchunks(self.generator.tokenizer.count());
        let scores = scores.nth(self.cache.len - self.position);
        self.sampler
            .choose(scores.expect("the last batch contains the previous token"))
    }
}

impl Iterator for Answer<'_> {
    type Item = Step;

    fn next(&mut self) -> Option<Step> {
        if self.position == self.limit {
            return None;
        }
        let token = self.choose();
        if self.tokens.get(self.position) != Some(&token) {
            // The draft has ended, or is wrong from here on.
            self.tokens.truncate(self.position);
            self.tokens.push(token);
            self.cache.len = self.position;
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
        Some(Step {
            token,
            text,
            finish,
        })
    }
}
