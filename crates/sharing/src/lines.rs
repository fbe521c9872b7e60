//! Reads the output of a model: a line for each token, and a last one for each line of the input.

use serde::Deserialize;

/// The most that a chat template or a text's prefix adds to a line. *Guess*.
const TEMPLATE_TOKENS_MAX: u64 = 1024;

#[derive(Deserialize)]
struct Counts {
    /// A vector's line has the other name.
    #[serde(default, alias = "tokens")]
    prompt_tokens: u64,
}

pub fn is_token(line: &str) -> bool {
    line.starts_with(r#"{"token":"#)
}

/// The last line of each answer.
pub fn answers(output: &str) -> impl Iterator<Item = &str> {
    output.lines().filter(|line| !is_token(line))
}

/// The tokens to pay for. `None` unless each line of the input has one answer.
///
/// An asker cannot count the tokens of its prompt, but each has at least one byte.
pub fn tokens(input: &str, output: &str) -> Option<u64> {
    let mut answers = answers(output);
    let mut tokens = output.lines().filter(|line| is_token(line)).count() as u64;
    for line in input.lines() {
        let answer = answers.next().filter(|answer| answer.starts_with('{'))?;
        let Counts { prompt_tokens } = serde_json::from_str(answer).ok()?;
        tokens += prompt_tokens.min(line.len() as u64 + TEMPLATE_TOKENS_MAX);
    }
    answers.next().is_none().then_some(tokens)
}
