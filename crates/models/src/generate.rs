//! The lines that `generate.wasm` reads and writes, and their check. specs/inference.md §7.

use pocketmesh_nn::Error;
use pocketmesh_nn::inference::{Answer, Finish, Generator, Message, Options, Prompt};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::io::{self, Write};

const DEFAULT_MAX_TOKENS: u64 = 256;
/// A parsed line can take many times its size. No prompt that fits a context needs more.
const LINE_BYTES_MAX: usize = 256 << 10;

/// One line of the input, or the job's defaults for the options of all lines.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    id: Option<Value>,
    prompt: Option<String>,
    messages: Option<Vec<Turn>>,
    chat: Option<bool>,
    max_tokens: Option<u64>,
    temperature: Option<f32>,
    top_p: Option<f32>,
    seed: Option<u64>,
    stop: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Turn {
    role: String,
    content: String,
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
    },
    Error {
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<&'a Value>,
        error: String,
    },
}

/// Answers each line of `input`. Each token is flushed as soon as it is chosen.
pub fn run(
    generator: &Generator,
    defaults: &Request,
    input: &[u8],
    output: &mut impl Write,
) -> io::Result<()> {
    items(input).try_for_each(|item| answer(generator, defaults, item, &[], output))
}

/// Whether [`run`] writes exactly `claimed`.
///
/// It runs the same code, and stops at the first line that differs. The claimed tokens are only a
/// draft, which makes the model faster but cannot change its answer.
pub fn check(generator: &Generator, defaults: &Request, input: &[u8], claimed: &[u8]) -> bool {
    let mut rest = Expected(claimed);
    let agrees =
        items(input).all(|item| answer(generator, defaults, item, rest.0, &mut rest).is_ok());
    agrees && rest.0.is_empty()
}

fn items(input: &[u8]) -> impl Iterator<Item = &[u8]> {
    input.split_inclusive(|&byte| byte == b'\n')
}

fn answer(
    generator: &Generator,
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
    let answer = request.as_ref().map_err(Error::clone).and_then(|request| {
        let prompt = request.prompt(defaults, generator)?;
        generator.answer(
            &prompt,
            request.options(defaults),
            items(claimed).map_while(token_of),
        )
    });
    match answer {
        Ok(answer) => write_answer(id, answer, output),
        Err(error) => Line::Error {
            id,
            error: error.to_string(),
        }
        .write(output),
    }
}

fn write_answer(id: Option<&Value>, answer: Answer, output: &mut dyn Write) -> io::Result<()> {
    let prompt_tokens = answer.prompt_tokens();
    let mut text = String::new();
    for (step, completion_tokens) in answer.zip(1..) {
        Line::Token {
            token: step.token,
            text: &step.text,
        }
        .write(output)?;
        text += &step.text;
        let finish_reason = match step.finish {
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
        }
        .write(output)?;
    }
    Ok(())
}

fn token_of(line: &[u8]) -> Option<u32> {
    let rest = str::from_utf8(line).ok()?.strip_prefix(r#"{"token":"#)?;
    rest.split_once(',')?.0.parse().ok()
}

impl Request {
    /// Reads a JSON object. It refuses unknown keys, because a misspelt limit would be expensive.
    pub fn parse(json: &[u8]) -> Result<Self, Error> {
        if json.len() > LINE_BYTES_MAX {
            return Err(Error::new(
                "the request is too long for the model's context",
            ));
        }
        if !json.trim_ascii_start().starts_with(b"{") {
            return Err(Error::new(
                r#"write a request in JSON, such as {"prompt": "Hello"}"#,
            ));
        }
        serde_json::from_slice(json)
            .map_err(|error| Error::new(format!("the request is invalid: {error}")))
    }

    fn prompt(&self, defaults: &Self, generator: &Generator) -> Result<Prompt<'_>, Error> {
        let is_chat = self.chat.or(defaults.chat) != Some(false) && generator.has_chat_template();
        match (&self.prompt, &self.messages) {
            (Some(content), None) if is_chat => Ok(Prompt::Chat(vec![Message {
                role: "user",
                content,
            }])),
            (Some(text), None) => Ok(Prompt::Text(text)),
            (None, Some(turns)) => {
                let messages = turns
                    .iter()
                    .map(|Turn { role, content }| Message { role, content });
                Ok(Prompt::Chat(messages.collect()))
            }
            _ => Err(Error::new("a request needs either `prompt` or `messages`")),
        }
    }

    fn options(&self, defaults: &Self) -> Options {
        let max_tokens = self
            .max_tokens
            .or(defaults.max_tokens)
            .unwrap_or(DEFAULT_MAX_TOKENS);
        let stop = self.stop.as_ref().or(defaults.stop.as_ref());
        Options {
            max_tokens: max_tokens.try_into().unwrap_or(usize::MAX),
            temperature: self.temperature.or(defaults.temperature).unwrap_or(0.0),
            top_p: self.top_p.or(defaults.top_p).unwrap_or(1.0),
            seed: self.seed.or(defaults.seed).unwrap_or(0),
            stop: stop.cloned().unwrap_or_default(),
        }
    }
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
