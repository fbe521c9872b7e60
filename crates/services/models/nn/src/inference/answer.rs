//! One answer under way.

use super::sampling::{self, Sampler};
use super::text::Text;
use super::thoughts::Thoughts;
use super::{BATCH, Generator, Guide, Options};
use crate::Error;
use crate::decoder::{Cache, Reading};

/// One token of an answer.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    pub token: u32,
    /// Text that is now certain. Parts of characters and of stop words wait for later steps.
    pub text: String,
    /// The same for the thoughts, if the token belongs to those.
    pub thought: Option<String>,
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
    /// The token that the guide has yet to take.
    guided: Option<u32>,
    logprobs: Option<usize>,
    thoughts: Thoughts<'a>,
    text: Text,
    /// An answer takes no memory for this before its first step.
    cache: Option<Cache>,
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

impl<'a> Answer<'a> {
    /// The options are valid, and the prompt leaves room for a token.
    pub(super) fn new(
        generator: &'a Generator<'a>,
        mut tokens: Vec<u32>,
        options: Options,
        guide: Option<Box<dyn Guide>>,
        draft: impl IntoIterator<Item = u32>,
    ) -> Self {
        let prompt_len = tokens.len();
        let room = options.max_tokens.min(generator.context() - prompt_len);
        let sampler = Sampler::new(&options, &tokens);
        // Nothing follows the last token, so the model need not read it.
        let draft = draft.into_iter().take(room - 1);
        tokens.extend(draft.take_while(|&token| {
            (token as usize) < generator.tokenizer.count() && !generator.is_end(token)
        }));
        Self {
            generator,
            sampler,
            guide,
            guided: None,
            logprobs: options.logprobs,
            thoughts: Thoughts::new(options.thinking, &generator.tokenizer),
            text: Text::new(options.stop),
            cache: None,
            tokens,
            prompt_len,
            position: prompt_len,
            limit: prompt_len + room,
            scores: Vec::new(),
        }
    }

    /// The length of the prompt, with the tokens of the chat template.
    pub fn prompt_tokens(&self) -> usize {
        self.prompt_len
    }

    /// The part of the context whose memory it will take.
    pub fn room(&self) -> usize {
        let ahead = self.generator.ahead();
        ahead.as_ref().map_or(self.limit, |cache| cache.room)
    }

    /// Prepares the next step of several answers of one model, in one pass over its weights. That
    /// changes none of them.
    pub fn read_together<'b>(answers: impl Iterator<Item = &'b mut Self>)
    where
        'a: 'b,
    {
        let mut generator = None;
        let mut readings = Vec::new();
        let mut targets = Vec::new();
        for answer in answers.filter(|answer| answer.position < answer.limit) {
            if let Some(cache) = &mut answer.cache
                && cache.tokens.len() + 1 == answer.position
                && let tokens @ [_] = &answer.tokens[cache.tokens.len()..]
            {
                generator = Some(answer.generator);
                readings.push(Reading { cache, tokens });
                targets.push(&mut answer.scores);
            }
        }
        if let Some(generator) = generator.filter(|_| readings.len() > 1) {
            let scores = generator.decoder.read(&mut readings, 0);
            for (own, target) in scores.chunks(generator.tokenizer.count()).zip(targets) {
                own.clone_into(target);
            }
        }
    }

    /// The model's scores for the next token.
    fn scores(&mut self) -> Vec<f32> {
        let generator = self.generator;
        // The last token of the prompt has to be read for its scores.
        let known = &self.tokens[..self.prompt_len - 1];
        let cache = self
            .cache
            .get_or_insert_with(|| generator.cache_for(known, self.limit));
        while cache.tokens.len() < self.position {
            let unread = &self.tokens[cache.tokens.len()..];
            let tokens = &unread[..unread.len().min(BATCH)];
            let skip = tokens.len().min(self.position - 1 - cache.tokens.len());
            self.scores = generator
                .decoder
                .read(&mut [Reading { cache, tokens }], skip);
        }
        let mut scores = self.scores.rchunks(generator.tokenizer.count());
        let scores = scores.nth(cache.tokens.len() - self.position);
        scores
            .expect("the last batch contains the previous token")
            .to_vec()
    }

    /// A guide holds only for the answer itself: not for the thoughts, nor for what encloses them.
    fn choose(&mut self, scores: &mut [f32]) -> Result<u32, Error> {
        if let Some(token) = self.thoughts.forbidden() {
            scores[token as usize] = f32::NEG_INFINITY;
        }
        let Some(guide) = &mut self.guide else {
            return Ok(self.sampler.choose(scores));
        };
        if self.thoughts.are_open() {
            for &end in &self.generator.ends {
                scores[end as usize] = f32::NEG_INFINITY;
            }
            return Ok(self.sampler.choose(scores));
        }
        let free = self.thoughts.enclosing();
        let kept = Vec::from_iter(free.iter().map(|&token| scores[token as usize]));
        guide.restrict(self.guided.take(), scores)?;
        for (&token, score) in free.iter().zip(kept) {
            scores[token as usize] = score;
        }
        let token = self.sampler.choose(scores);
        self.guided = Some(token).filter(|token| !free.contains(token));
        Ok(token)
    }

    fn step(&mut self) -> Result<Step, Error> {
        let mut scores = self.scores();
        let unchanged = self.logprobs.map(|count| (scores.clone(), count));
        let token = self.choose(&mut scores)?;
        if self.tokens.get(self.position) != Some(&token) {
            // The draft has ended, or is wrong from here on.
            self.tokens.truncate(self.position);
            self.tokens.push(token);
            if let Some(cache) = &mut self.cache {
                cache.tokens.truncate(self.position);
            }
        }
        self.position += 1;

        let is_end = self.generator.is_end(token);
        if !is_end {
            self.thoughts.push(token);
        }
        let (thought, mut bytes) = self.thoughts.take(is_end || self.position == self.limit);
        if thought.is_some() && self.guide.is_some() {
            // The guide has not seen the rest of a token that ends the thoughts.
            bytes.clear();
        }
        let finish = if self.text.push(&bytes).is_break() || is_end {
            self.limit = self.position;
            Some(Finish::Stop)
        } else {
            (self.position == self.limit).then_some(Finish::Length)
        };
        Ok(Step {
            token,
            text: self.text.take(finish.is_some()),
            thought,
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
