//! Keeps a model's opening thoughts apart from its answer. specs/protocol/inference.md §6.

use super::text::Text;
use crate::tokenizer::Tokenizer;
use std::mem::take;
use std::ops::ControlFlow;

/// These enclose the thoughts. Most models have a token for each, and others spell them out.
pub const THOUGHTS_START: &str = "<think>";
pub const THOUGHTS_END: &str = "</think>";

/// Where an answer stands with its thoughts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Thinking {
    /// Everything that follows is the answer.
    #[default]
    Absent,
    /// The same, and the model cannot choose the token that begins thoughts.
    Forbidden,
    /// The model may begin with thoughts.
    Possible,
    Open,
    /// The thoughts have ended, and only white space has followed.
    Closed,
}

pub(super) struct Thoughts<'a> {
    state: Thinking,
    tokenizer: &'a Tokenizer<'a>,
    /// Bytes that belong to neither side yet.
    pending: Vec<u8>,
    text: Text,
}

impl<'a> Thoughts<'a> {
    pub fn new(state: Thinking, tokenizer: &'a Tokenizer<'a>) -> Self {
        Self {
            state,
            tokenizer,
            pending: Vec::new(),
            text: Text::new(vec![THOUGHTS_END.into()]),
        }
    }

    pub fn are_open(&self) -> bool {
        self.state == Thinking::Open
    }

    /// A token that the model must not choose.
    pub fn forbidden(&self) -> Option<u32> {
        let start = self.tokenizer.special(THOUGHTS_START);
        start.filter(|_| self.state == Thinking::Forbidden)
    }

    /// The tokens that would now be part of neither the thoughts nor the answer.
    pub fn enclosing(&self) -> Vec<u32> {
        match self.state {
            Thinking::Possible if self.pending.is_empty() => {
                Vec::from_iter(self.tokenizer.special(THOUGHTS_START))
            }
            Thinking::Closed => self.tokenizer.encode("\n\n"),
            _ => Vec::new(),
        }
    }

    pub fn push(&mut self, token: u32) {
        match (self.state, self.tokenizer.name(token as usize)) {
            // As control tokens, these would have no bytes.
            (Thinking::Possible, Some(tag @ THOUGHTS_START))
            | (Thinking::Open, Some(tag @ THOUGHTS_END)) => self.pending.extend(tag.as_bytes()),
            _ => self.pending.extend(self.tokenizer.decode(token)),
        }
    }

    /// Takes what is now certain: the text of the thoughts if the last token belongs to them, and
    /// the bytes of the answer.
    pub fn take(&mut self, is_last: bool) -> (Option<String>, Vec<u8>) {
        if self.state == Thinking::Possible {
            let beginning = self.pending.trim_ascii_start();
            if let Some(rest) = beginning.strip_prefix(THOUGHTS_START.as_bytes()) {
                self.pending = rest.into();
                self.state = Thinking::Open;
            } else if THOUGHTS_START.as_bytes().starts_with(beginning) && !is_last {
                return (None, Vec::new());
            } else {
                self.state = Thinking::Absent;
            }
        }
        let thought = self.are_open().then(|| {
            if let ControlFlow::Break(rest) = self.text.push(&take(&mut self.pending)) {
                self.pending = rest[THOUGHTS_END.len()..].into();
                self.state = Thinking::Closed;
            }
            self.text.take(is_last || !self.are_open())
        });
        if self.state == Thinking::Closed {
            self.pending = self.pending.trim_ascii_start().into();
            if !self.pending.is_empty() {
                self.state = Thinking::Absent;
            }
        }
        (thought, take(&mut self.pending))
    }
}
