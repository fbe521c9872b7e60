//! BERT's tokenizer: cuts words into the longest pieces that the vocabulary has.

use super::{Tokenizer, WORD_START};
use crate::Error;
use crate::gguf::{Gguf, invalid};
use crate::vocabulary::Vocabulary;
use unicode_categories::UnicodeCategories;
use unicode_normalization::UnicodeNormalization;
use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

/// A longer word is unknown.
pub const WORD_CHARACTERS_MAX: usize = 100;
/// Words are in lower case, unless this key is false.
pub const LOWER_CASE_KEY: &str = "tokenizer.ggml.normalizer.lowercase";
/// Without this key, words in lower case lose their accents.
pub const STRIP_ACCENTS_KEY: &str = "tokenizer.ggml.normalizer.strip_accents";
/// Not every file marks them as special.
pub const SPECIAL: [&str; 5] = ["[CLS]", "[SEP]", "[UNK]", "[PAD]", "[MASK]"];

pub(super) struct WordPiece {
    unknown: u32,
    is_lower_case: bool,
    strips_accents: bool,
}

impl WordPiece {
    pub fn load(file: &Gguf, tokens: &Vocabulary) -> Result<Self, Error> {
        let is_lower_case = file.flag(LOWER_CASE_KEY, true);
        Ok(Self {
            unknown: tokens.id("[UNK]").ok_or_else(|| invalid("[UNK]"))?,
            is_lower_case,
            strips_accents: file.flag(STRIP_ACCENTS_KEY, is_lower_case),
        })
    }

    pub fn encode(&self, tokenizer: &Tokenizer, text: &str, tokens: &mut Vec<u32>) {
        let visible = text.chars().filter(|&c| {
            matches!(c, '\t' | '\n' | '\r' | ' '..='~')
                || !c.is_other() && c != char::REPLACEMENT_CHARACTER
        });
        let mut characters: Box<dyn Iterator<Item = char>> = Box::new(visible);
        if self.strips_accents && !text.is_ascii() {
            characters = Box::new(characters.nfd().filter(|c| !c.is_mark_nonspacing()));
        }
        if self.is_lower_case {
            characters = Box::new(characters.flat_map(char::to_lowercase));
        }
        let mut word = String::new();
        for c in characters.chain([' ']) {
            let is_boundary = c.is_whitespace() || stands_alone(c) || word.ends_with(stands_alone);
            if is_boundary && !word.is_empty() {
                tokens.extend(pieces(tokenizer, &word).unwrap_or_else(|| vec![self.unknown]));
                word.clear();
            }
            if !c.is_whitespace() {
                word.push(c);
            }
        }
    }
}

/// `None` if they cannot spell all of the word.
fn pieces(tokenizer: &Tokenizer, word: &str) -> Option<Vec<u32>> {
    if word.chars().count() > WORD_CHARACTERS_MAX || word.contains(WORD_START) {
        return None;
    }
    let marked = [WORD_START, word].concat();
    let mut rest = marked.as_str();
    let mut pieces = Vec::new();
    while !rest.is_empty() {
        let mut cuts = (1..=rest.len())
            .rev()
            .filter_map(|at| rest.split_at_checked(at));
        let (id, after) = cuts.find_map(|(piece, after)| Some((tokenizer.piece(piece)?, after)))?;
        pieces.push(id);
        rest = after;
    }
    Some(pieces)
}

/// Each punctuation mark and each Chinese character is a word.
fn stands_alone(c: char) -> bool {
    match u32::from(c) {
        0..0x80 => c.is_ascii_punctuation(),
        0x3400..0x4dc0 | 0x4e00..0xa000 | 0xf900..0xfb00 => true,
        0x20000..0x2a6e0 | 0x2a700..0x2b820 | 0x2b920..0x2ceb0 | 0x2f800..0x2fa20 => true,
        _ => c.general_category_group() == GeneralCategoryGroup::Punctuation,
    }
}
