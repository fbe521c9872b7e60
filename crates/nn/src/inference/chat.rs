//! Chat templates. A model's file has its template as a Jinja program. We never run that, but
//! recognise the format that it writes.

use crate::Error;
use crate::bpe::Tokenizer;
use alloc::{format, string::String, vec::Vec};

const START: &str = "<|im_start|>";
const END: &str = "<|im_end|>";

/// One turn of a chat.
#[derive(Clone, Copy, Debug)]
pub struct Message<'a> {
    /// Usually `system`, `user` or `assistant`.
    pub role: &'a str,
    pub content: &'a str,
}

pub(super) enum Template {
    ChatMl {
        start: u32,
        end: u32,
        /// The system message of a chat that does not begin with one.
        system: Option<String>,
    },
    /// Lines of `role: content`, for a model without a template.
    Transcript,
    Unknown,
}

impl Template {
    pub fn recognise(source: Option<&str>, tokenizer: &Tokenizer) -> Self {
        match (source, tokenizer.special(START), tokenizer.special(END)) {
            (None, ..) => Self::Transcript,
            (Some(source), Some(start), Some(end)) if source.contains(START) => Self::ChatMl {
                start,
                end,
                system: default_system(source),
            },
            _ => Self::Unknown,
        }
    }

    /// Messages are plain text, so that none can end its turn and speak in another role.
    pub fn encode(
        &self,
        messages: &[Message],
        tokenizer: &Tokenizer,
        tokens: &mut Vec<u32>,
    ) -> Result<(), Error> {
        match self {
            Self::ChatMl { start, end, system } => {
                let has_system = messages.first().is_some_and(|first| first.role == "system");
                let system = system.as_deref().filter(|_| !has_system);
                let system = system.map(|content| Message {
                    role: "system",
                    content,
                });
                for Message { role, content } in system.iter().chain(messages) {
                    tokens.push(*start);
                    tokenizer.encode_plain(&format!("{role}\n{content}"), tokens);
                    tokens.push(*end);
                    tokenizer.encode_plain("\n", tokens);
                }
                tokens.push(*start);
                tokenizer.encode_plain("assistant\n", tokens);
            }
            Self::Transcript => {
                for Message { role, content } in messages {
                    tokenizer.encode_plain(&format!("{role}: {content}\n"), tokens);
                }
                tokenizer.encode_plain("assistant:", tokens);
            }
            Self::Unknown => {
                return Err(Error::new(
                    "the model's chat template is not ChatML: give a `prompt` in its own format",
                ));
            }
        }
        Ok(())
    }

    /// Ends the assistant's turn, if no token does.
    pub fn stop_word(&self) -> Option<String> {
        matches!(self, Self::Transcript).then(|| "\nuser:".into())
    }
}

/// Finds a system message that the template spells out, without any expression in it.
fn default_system(source: &str) -> Option<String> {
    let source = source.replace("\\n", "\n");
    let turns = source
        .split(START)
        .filter_map(|turn| turn.strip_prefix("system\n")?.split_once(END));
    let mut contents = turns.map(|(content, _)| content);
    contents
        .find(|content| !content.contains(['{', '+', '~']))
        .map(String::from)
}
