//! BERT's tokenizer: cuts words into the longest pieces that the vocabulary has.
//!
//! Finding the words of a text takes Unicode's tables, so the caller does that.

use crate::gguf::{Gguf, Value};
use crate::{Error, Vocabulary};
use alloc::{format, vec::Vec};

/// Marks a piece that begins a word.
pub const WORD_START: char = '▁';
/// A longer word is unknown.
pub const WORD_CHARACTERS_MAX: usize = 100;
/// The key for [`WordPiece::is_lower_case`], which holds unless the key is false.
pub const LOWER_CASE_KEY: &str = "tokenizer.ggml.normalizer.lowercase";
/// The key for [`WordPiece::strips_accents`], which otherwise follows the case.
pub const STRIP_ACCENTS_KEY: &str = "tokenizer.ggml.normalizer.strip_accents";
/// The key for [`WordPiece::prompt`].
pub const PROMPT_KEY: &str = "pocketmesh.prompt";
const SPECIAL: [&str; 5] = ["[CLS]", "[SEP]", "[UNK]", "[PAD]", "[MASK]"];

/// The vocabulary of a BERT.
pub struct WordPiece<'a> {
    pub(crate) vocabulary: Vocabulary<'a>,
    /// The token before each text.
    pub first: u32,
    /// The token after each text.
    pub last: u32,
    unknown: u32,
    /// Whether words must be in lower case.
    pub is_lower_case: bool,
    pub strips_accents: bool,
    /// What the model wants before each text, such as `query: `.
    pub prompt: &'a str,
}

impl<'a> WordPiece<'a> {
    /// Fails if the file has another tokenizer.
    pub fn load(file: &Gguf<'a>) -> Result<Self, Error> {
        let vocabulary = Vocabulary::new(file.texts("tokenizer.ggml.tokens")?);
        match (
            file.text("tokenizer.ggml.model")?,
            SPECIAL.map(|text| vocabulary.id(text)),
        ) {
            ("bert", [Some(first), Some(last), Some(unknown), ..]) => Ok(Self {
                vocabulary,
                first,
                last,
                unknown,
                is_lower_case: file.get(LOWER_CASE_KEY) != Some(Value::Bool(false)),
                strips_accents: file.get(STRIP_ACCENTS_KEY).or(file.get(LOWER_CASE_KEY))
                    != Some(Value::Bool(false)),
                prompt: file.text(PROMPT_KEY).unwrap_or_default(),
            }),
            _ => Err(Error::new("the model's tokenizer is not WordPiece")),
        }
    }

    /// The first special token that a text spells out, between the text before and after it.
    pub fn split_at_special<'t>(&self, text: &'t str) -> Option<(&'t str, u32, &'t str)> {
        text.match_indices('[').find_map(|(at, _)| {
            let (before, rest) = text.split_at(at);
            let special = SPECIAL.iter().find(|&special| rest.starts_with(special))?;
            Some((before, self.vocabulary.id(special)?, &rest[special.len()..]))
        })
    }

    /// Appends the pieces of a word, or one unknown token if they cannot spell all of it.
    pub fn encode(&self, word: &str, tokens: &mut Vec<u32>) {
        match self.pieces(word) {
            Some(pieces) => tokens.extend(pieces),
            None => tokens.push(self.unknown),
        }
    }

    fn pieces(&self, word: &str) -> Option<Vec<u32>> {
        if word.chars().count() > WORD_CHARACTERS_MAX || word.contains(WORD_START) {
            return None;
        }
        let marked = format!("{WORD_START}{word}");
        let mut rest = marked.as_str();
        let mut pieces = Vec::new();
        while !rest.is_empty() {
            let mut cuts = (1..=rest.len())
                .rev()
                .filter_map(|at| rest.split_at_checked(at));
            let (id, after) =
                cuts.find_map(|(piece, after)| Some((self.vocabulary.id(piece)?, after)))?;
            pieces.push(id);
            rest = after;
        }
        Some(pieces)
    }
}
