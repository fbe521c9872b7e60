//! The lines that answer one request.

use super::{CALL_END, CALL_START, LanguageModel, Request};
use pocketmesh_nn::inference::{Answer, Finish, Step};
use pocketmesh_nn::{Error, tokenizer::Tokenizer};
use serde::Serialize;
use serde_json::Value;
use std::io::{self, Write};

/// An answer under way, and its lines that are not written yet.
pub struct Reply<'a> {
    /// `None` when the last line is made.
    pub answer: Option<Answer<'a>>,
    /// The part of the context whose memory it takes.
    pub room: usize,
    tokenizer: &'a Tokenizer<'a>,
    may_call: bool,
    id: Option<Value>,
    summary: Summary,
    unwritten: Vec<u8>,
}

#[derive(Default, Serialize)]
struct Summary {
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    thinking: Option<String>,
    finish_reason: &'static str,
    prompt_tokens: usize,
    completion_tokens: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    thinking_tokens: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    logprobs: Vec<Logprob>,
}

#[derive(Serialize)]
struct TokenLine<'a> {
    token: u32,
    text: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    thinking: Option<&'a str>,
}

#[derive(Serialize)]
struct LastLine {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<Value>,
    #[serde(flatten)]
    ending: Ending,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Ending {
    Answer(Summary),
    Count { prompt_tokens: usize },
    Error { error: String },
}

impl<'a> Reply<'a> {
    /// Reads a line of the input. The model computes nothing yet.
    pub fn to(
        line: &[u8],
        model: &'a LanguageModel,
        defaults: &Request,
        draft: impl Iterator<Item = u32>,
    ) -> Self {
        let mut reply = Self {
            answer: None,
            room: 0,
            tokenizer: &model.generator.tokenizer,
            may_call: false,
            id: None,
            summary: Summary::default(),
            unwritten: Vec::new(),
        };
        if let Err(error) = reply.begin(line, model, defaults, draft) {
            reply.fail(&error);
        }
        reply
    }

    fn begin(
        &mut self,
        line: &[u8],
        model: &'a LanguageModel,
        defaults: &Request,
        draft: impl Iterator<Item = u32>,
    ) -> Result<(), Error> {
        let mut request = Request::of_line(line, model)?;
        self.id = request.id.take();
        let answer = request.answer(defaults, model, draft)?;
        let prompt_tokens = answer.prompt_tokens();
        if request.counts(defaults) {
            self.end(Ending::Count { prompt_tokens });
            return Ok(());
        }
        self.room = answer.room();
        if let Some(form) = request.form(defaults) {
            self.may_call = !form.calls.is_empty();
            // A task has memory for one guide, which holds the whole vocabulary.
            self.room = model.generator.context();
        }
        self.summary.prompt_tokens = prompt_tokens;
        self.answer = Some(answer);
        Ok(())
    }

    /// Chooses the next token, unless the answer has ended.
    pub fn advance(&mut self) {
        match self.answer.as_mut().and_then(Iterator::next) {
            Some(Ok(step)) => self.add(step),
            Some(Err(error)) => self.fail(&error),
            None => {}
        }
    }

    /// Writes the lines so far.
    pub fn write(&mut self, output: &mut dyn Write) -> io::Result<()> {
        output.write_all(&std::mem::take(&mut self.unwritten))?;
        output.flush()
    }

    fn add(&mut self, step: Step) {
        self.push(&TokenLine {
            token: step.token,
            text: &step.text,
            thinking: step.thought.as_deref(),
        });
        let summary = &mut self.summary;
        summary.completion_tokens += 1;
        summary.text += &step.text;
        if let Some(thought) = &step.thought {
            *summary.thinking.get_or_insert_default() += thought;
            summary.thinking_tokens = Some(summary.completion_tokens);
        } else {
            summary
                .logprobs
                .extend(Logprob::of(self.tokenizer, step.logprobs));
        }
        let is_call = summary.text.starts_with(CALL_START) && summary.text.ends_with(CALL_END);
        summary.finish_reason = match step.finish {
            Some(Finish::Stop) if self.may_call && is_call => "tool_calls",
            Some(Finish::Stop) => "stop",
            Some(Finish::Length) => "length",
            None => return,
        };
        let summary = std::mem::take(summary);
        self.end(Ending::Answer(summary));
    }

    fn fail(&mut self, error: &Error) {
        let error = error.to_string();
        self.end(Ending::Error { error });
    }

    fn end(&mut self, ending: Ending) {
        self.answer = None;
        let id = self.id.take();
        self.push(&LastLine { id, ending });
    }

    fn push(&mut self, line: &impl Serialize) {
        serde_json::to_writer(&mut self.unwritten, line).expect("all keys are texts");
        self.unwritten.push(b'\n');
    }
}

#[derive(Serialize)]
struct Logprob {
    token: String,
    logprob: f32,
    bytes: Vec<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    top_logprobs: Option<Vec<Logprob>>,
}

impl Logprob {
    fn of(tokenizer: &Tokenizer, logprobs: Vec<(u32, f32)>) -> Option<Self> {
        let mut all = logprobs.into_iter().map(|(token, logprob)| {
            let bytes = tokenizer.decode(token);
            Self {
                token: String::from_utf8_lossy(&bytes).into(),
                logprob,
                bytes,
                top_logprobs: None,
            }
        });
        let chosen = all.next().filter(|chosen| !chosen.bytes.is_empty())?;
        Some(Self {
            top_logprobs: Some(all.collect()),
            ..chosen
        })
    }
}
