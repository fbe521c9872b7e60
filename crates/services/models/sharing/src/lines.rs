//! Reads the output of a model: a line for each token, and a last one for each line of the input.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde::{Deserialize, Serialize};

/// The most that a chat template or a text's prefix adds to a line. *Guess*.
const TEMPLATE_TOKENS_MAX: u64 = 1024;
const TOKEN: &str = r#"{"token":"#;

#[derive(Deserialize)]
struct Counts {
    /// A vector's line has the other name.
    #[serde(default, alias = "tokens")]
    prompt_tokens: u64,
}

/// The answer for one text, with its vector as numbers or as a text.
#[derive(Serialize, Deserialize)]
pub struct Embedded<V> {
    pub embedding: V,
    pub tokens: u32,
    pub truncated: bool,
}

impl Embedded<Vec<f32>> {
    /// As digits, a vector has three times its size.
    pub fn packed(self) -> Embedded<String> {
        let bytes = Vec::from_iter(self.embedding.into_iter().flat_map(f32::to_le_bytes));
        Embedded {
            embedding: BASE64_STANDARD.encode(bytes),
            tokens: self.tokens,
            truncated: self.truncated,
        }
    }
}

/// The line of an answer as callers know it.
pub fn unpacked(line: &str) -> String {
    let unpack = || {
        let packed: Embedded<&str> = serde_json::from_str(line).ok()?;
        let bytes = BASE64_STANDARD.decode(packed.embedding).ok()?;
        let numbers = bytes.as_chunks().0.iter().copied().map(f32::from_le_bytes);
        let embedded = Embedded {
            embedding: Vec::from_iter(numbers),
            tokens: packed.tokens,
            truncated: packed.truncated,
        };
        serde_json::to_string(&embedded).ok()
    };
    unpack().unwrap_or_else(|| line.into())
}

/// Whether more of the same answer follows. A client's request gets a server's events.
pub fn is_token(line: &str) -> bool {
    line.starts_with(TOKEN) || line.starts_with(r#"{"event":"#) || is_dropped(line)
}

/// Whether it is the first line for a client's request, which names the fields that were dropped.
pub fn is_dropped(line: &str) -> bool {
    line.starts_with(r#"{"dropped":"#)
}

/// The last line of each answer.
pub fn answers(output: &str) -> impl Iterator<Item = &str> {
    output.lines().filter(|line| !is_token(line))
}

/// The number of the lines of tokens.
pub fn written(output: &str) -> u64 {
    let tokens = output.lines().filter(|line| line.starts_with(TOKEN));
    tokens.count() as u64
}

/// The tokens to pay for. `None` unless each line of the input has one answer.
///
/// An asker cannot count the tokens of its prompt, but each has at least one byte.
pub fn tokens(input: &str, output: &str) -> Option<u64> {
    let mut answers = answers(output);
    let mut tokens = written(output);
    for line in input.lines() {
        let answer = answers.next().filter(|answer| answer.starts_with('{'))?;
        let Counts { prompt_tokens } = serde_json::from_str(answer).ok()?;
        tokens += prompt_tokens.min(line.len() as u64 + TEMPLATE_TOKENS_MAX);
    }
    answers.next().is_none().then_some(tokens)
}
