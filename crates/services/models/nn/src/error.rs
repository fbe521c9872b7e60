//! The error for models and their inputs. Callers only show it, so it is a sentence.

use std::fmt;

const CHARACTERS_MAX: usize = 300;

/// Why a model or its input cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(String);

impl Error {
    /// The sentence may quote a hostile file: it is shortened, and loses its control characters.
    pub fn new(sentence: impl Into<String>) -> Self {
        Self(printable(&sentence.into()))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

/// Makes text from a file safe for a terminal.
pub fn printable(text: &str) -> String {
    let visible = text.chars().filter(|c| !c.is_control());
    visible.take(CHARACTERS_MAX).collect()
}
