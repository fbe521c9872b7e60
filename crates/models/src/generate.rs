//! The lines that `generate.wasm` reads and writes, and their check. specs/inference.md §7.

mod request;
mod template;

pub use request::{Call, Form, Request};

use pocketmesh_nn::inference::{Answer, Finish, Generator, Guide};
use pocketmesh_nn::{Error, gguf::Gguf, tokenizer::Tokenizer};
use serde::Serialize;
use serde_json::Value;
use std::io::{self, Write};
use template::Template;

/// These enclose the call of a function.
pub const CALL_START: &str = "<tool_call>";
pub const CALL_END: &str = "</tool_call>";

/// Makes the guide that keeps an answer in a form.
pub type Guides = fn(&Generator, Form) -> Result<Box<dyn Guide>, Error>;

/// A generator with its chat template.
pub struct LanguageModel<'a> {
    pub generator: Generator<'a>,
    template: Option<Template<'a>>,
    /// The guests set this. Their library for schemas would change how the binary orders all JSON.
    pub guides: Guides,
}

impl<'a> LanguageModel<'a> {
    /// Checks the weights and the tokenizer. The template is a program, and runs only for a chat.
    pub fn load(file: &Gguf<'a>) -> Result<Self, Error> {
        let mut generator = Generator::load(file)?;
        let template = Template::of(file, &generator.tokenizer);
        generator
            .ends
            .extend(template.as_ref().and_then(|it| it.end));
        let guides =
            |_: &Generator, _: Form| Err(Error::new("only the guests can follow a schema"));
        Ok(Self {
            generator,
            template,
            guides,
        })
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

#[derive(Serialize)]
#[serde(untagged)]
enum Line<'a> {
    Token {
        token: u32,
        text: &'a str,
    },
    Answer {
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<&'a Value>,
        text: &'a str,
        finish_reason: &'a str,
        prompt_tokens: usize,
        completion_tokens: usize,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        logprobs: &'a Vec<Logprob>,
    },
    Error {
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<&'a Value>,
        error: String,
    },
}

/// Answers each line of `input`. Each token is flushed as soon as it is chosen.
pub fn run(
    model: &LanguageModel,
    defaults: &Request,
    input: &[u8],
    output: &mut impl Write,
) -> io::Result<()> {
    items(input).try_for_each(|item| answer(model, defaults, item, &[], output))
}

/// Lets the model read the messages in the beginning of an input. The next turn of a chat begins
/// the same. Returns whether it has read any.
pub fn read_ahead(model: &LanguageModel, beginning: &[u8]) -> bool {
    let chat = Request::so_far(items(beginning).next().unwrap_or_default());
    chat.tokens(&chat, model)
        .is_ok_and(|tokens| model.generator.read_ahead(tokens))
}

/// Whether [`run`] writes exactly `claimed`.
///
/// It runs the same code, and stops at the first line that differs. The claimed tokens are only a
/// draft, which makes the model faster but cannot change its answer.
pub fn check(model: &LanguageModel, defaults: &Request, input: &[u8], claimed: &[u8]) -> bool {
    let mut rest = Expected(claimed);
    let agrees = items(input).all(|item| answer(model, defaults, item, rest.0, &mut rest).is_ok());
    agrees && rest.0.is_empty()
}

fn items(input: &[u8]) -> impl Iterator<Item = &[u8]> {
    input.split_inclusive(|&byte| byte == b'\n')
}

fn answer(
    model: &LanguageModel,
    defaults: &Request,
    item: &[u8],
    claimed: &[u8],
    output: &mut dyn Write,
) -> io::Result<()> {
    let request = Request::parse(item);
    let id = request
        .as_ref()
        .ok()
        .and_then(|request| request.id.as_ref());
    let draft = items(claimed).map_while(token_of);
    let answer = request
        .as_ref()
        .map_err(Error::clone)
        .and_then(|request| request.answer(defaults, model, draft));
    match answer {
        Ok(answer) => {
            let may_call = request
                .as_ref()
                .is_ok_and(|it| it.form(defaults).is_some_and(|form| !form.calls.is_empty()));
            write_answer(id, &model.generator.tokenizer, may_call, answer, output)
        }
        Err(error) => Line::Error {
            id,
            error: error.to_string(),
        }
        .write(output),
    }
}

fn write_answer(
    id: Option<&Value>,
    tokenizer: &Tokenizer,
    may_call: bool,
    answer: Answer,
    output: &mut dyn Write,
) -> io::Result<()> {
    let prompt_tokens = answer.prompt_tokens();
    let mut text = String::new();
    let mut logprobs = Vec::new();
    for (step, completion_tokens) in answer.zip(1..) {
        let step = match step {
            Ok(step) => step,
            Err(error) => {
                return Line::Error {
                    id,
                    error: error.to_string(),
                }
                .write(output);
            }
        };
        logprobs.extend(Logprob::of(tokenizer, step.logprobs));
        Line::Token {
            token: step.token,
            text: &step.text,
        }
        .write(output)?;
        text += &step.text;
        let finish_reason = match step.finish {
            Some(Finish::Stop)
                if may_call && text.starts_with(CALL_START) && text.ends_with(CALL_END) =>
            {
                "tool_calls"
            }
            Some(Finish::Stop) => "stop",
            Some(Finish::Length) => "length",
            None => continue,
        };
        Line::Answer {
            id,
            text: &text,
            finish_reason,
            prompt_tokens,
            completion_tokens,
            logprobs: &logprobs,
        }
        .write(output)?;
    }
    Ok(())
}

fn token_of(line: &[u8]) -> Option<u32> {
    let rest = str::from_utf8(line).ok()?.strip_prefix(r#"{"token":"#)?;
    rest.split_once(',')?.0.parse().ok()
}

impl Line<'_> {
    fn write(&self, output: &mut dyn Write) -> io::Result<()> {
        let mut line = serde_json::to_vec(self)?;
        line.push(b'\n');
        output.write_all(&line)?;
        output.flush()
    }
}

/// A writer that accepts only these bytes.
struct Expected<'a>(&'a [u8]);

impl Write for Expected<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 = self
            .0
            .strip_prefix(bytes)
            .ok_or(io::ErrorKind::InvalidData)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
