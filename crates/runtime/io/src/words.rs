//! The twelve words, from which an owner gets keys back after losing a device.

use bip39::{Language, Mnemonic};
use pocketmesh_types::Hash;
use serde::{Deserialize, Serialize};
use std::{fmt, io, str::FromStr};

const WORDS: usize = 12;

/// 128 random bits, written with BIP-39's English words. It has no `Debug`, to keep it out of logs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Words(Mnemonic);

impl Words {
    /// Draws new words from the system's randomness.
    pub fn generate() -> io::Result<Self> {
        let mut bits = [0; 16];
        getrandom::fill(&mut bits).map_err(io::Error::other)?;
        Ok(Self(
            Mnemonic::from_entropy(&bits).expect("128 bits are twelve words"),
        ))
    }

    /// Derives a secret. `context` names its purpose, and `label` one of several for that purpose.
    pub fn derive(&self, context: &str, label: &str) -> Hash {
        let (bits, len) = self.0.to_entropy_array();
        let material = [&bits[..len], label.as_bytes()].concat();
        Hash(blake3::derive_key(context, &material))
    }

    /// The seed of the key of a closed mesh.
    pub fn mesh_seed(&self) -> Hash {
        self.derive("pocketmesh mesh 1 signing", "")
    }
}

/// Why a text is not [`Words`]. It quotes none of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WordsError {
    /// The text has this many words.
    #[error("the phrase has {0} words instead of {WORDS}: compare it with your note")]
    Count(usize),
    /// The word at this place, counted from 1, is not in the list.
    #[error("word {0} is misspelt: compare the phrase with your note")]
    Misspelt(usize),
    /// All words are in the list, but their checksum fails.
    #[error("a word is wrong, or two are swapped: compare the phrase with your note")]
    Checksum,
}

impl FromStr for Words {
    type Err = WordsError;

    /// People copy the words from paper, with their numbers and in any case.
    fn from_str(text: &str) -> Result<Self, WordsError> {
        let text = text.to_lowercase();
        let words: Vec<_> = text
            .split(|it: char| !it.is_alphabetic())
            .filter(|it| !it.is_empty())
            .map(completed)
            .collect();
        match Mnemonic::parse_in_normalized(Language::English, &words.join(" ")) {
            _ if words.len() != WORDS => Err(WordsError::Count(words.len())),
            Ok(mnemonic) => Ok(Self(mnemonic)),
            Err(bip39::Error::UnknownWord(at)) => Err(WordsError::Misspelt(at + 1)),
            Err(_) => Err(WordsError::Checksum),
        }
    }
}

/// Four letters identify a word of the list, and metal backups hold only these four.
fn completed(start: &str) -> &str {
    let mut words = Language::English.word_list().iter().copied();
    words
        .find(|word| start.len() >= 4 && word.starts_with(start))
        .unwrap_or(start)
}

impl TryFrom<String> for Words {
    type Error = WordsError;

    fn try_from(text: String) -> Result<Self, WordsError> {
        text.parse()
    }
}

impl From<Words> for String {
    fn from(words: Words) -> Self {
        words.to_string()
    }
}

impl fmt::Display for Words {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_read_as_people_note_them_and_mistakes_are_named() {
        let words = Words::generate().unwrap();
        let text = words.to_string().to_uppercase();
        let lines = (1..)
            .zip(text.split(' '))
            .map(|(at, word)| format!("{at}.\u{a0}{word},\r\n"));
        let starts = text.split(' ').map(|word| format!("{word:.4} "));
        assert!(String::from_iter(starts).parse() == Ok(words.clone()));
        assert!(String::from_iter(lines).parse() == Ok(words));
        for (last, problem) in [("", "11 words"), ("abuot", "word 12"), ("zoo", "is wrong")] {
            let error = ("abandon ".repeat(11) + last)
                .parse::<Words>()
                .err()
                .unwrap();
            assert!(error.to_string().contains(problem), "{error}");
        }
    }
}
