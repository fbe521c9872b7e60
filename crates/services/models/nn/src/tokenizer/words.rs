//! Splits text into the words within which bytes merge, with the splitters of `tokenizers`.

pub use bitcannon::regexes::CL100K as LLAMA_WORDS;

use crate::Error;
use bitcannon::Span;
use unicode_normalization::UnicodeNormalization;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    Gpt2,
    /// Like GPT-2's, but each digit stands alone.
    SmolLm,
    Llama,
    Qwen,
}

impl Rule {
    /// Takes GGUF's name.
    pub fn named(name: &str) -> Result<Self, Error> {
        match name {
            "gpt-2" | "roberta-bpe" => Ok(Self::Gpt2),
            "smollm" => Ok(Self::SmolLm),
            "llama-bpe" | "llama3" | "llama-v3" => Ok(Self::Llama),
            "qwen2" | "deepseek-r1-qwen" => Ok(Self::Qwen),
            _ => Err(Error::new(format!(
                "the tokenizer's rules `{name}` are not supported"
            ))),
        }
    }

    pub fn split(self, text: &str, mut on_word: impl FnMut(&[u8])) {
        match self {
            Self::Gpt2 | Self::Llama => self.split_part(text, &mut on_word),
            Self::Qwen => self.split_part(&String::from_iter(text.nfc()), &mut on_word),
            Self::SmolLm => {
                for part in text.split_inclusive(char::is_numeric) {
                    let before = part.trim_end_matches(char::is_numeric);
                    self.split_part(before, &mut on_word);
                    on_word(&part.as_bytes()[before.len()..]);
                }
            }
        }
    }

    fn split_part(self, text: &str, on_word: &mut impl FnMut(&[u8])) {
        let split = match self {
            Self::Gpt2 | Self::SmolLm => bitcannon::bitcannon_byte_level,
            Self::Llama => bitcannon::bitcannon_cl100k,
            Self::Qwen => bitcannon::bitcannon_qwen,
        };
        let text = text.as_bytes();
        let mut classes = vec![0; text.len()];
        bitcannon::classify::classify(text, &mut classes);
        let scratch = || vec![0; text.len().div_ceil(64)];
        let mut words = vec![Span { start: 0, end: 0 }; text.len()];
        let count = split(text, &classes, &mut scratch(), &mut scratch(), &mut words);
        for word in &words[..count] {
            on_word(&text[word.start as usize..word.end as usize]);
        }
    }
}

/// The character for a byte in a vocabulary. Invisible bytes count up from U+0100.
pub fn spell(byte: u8) -> char {
    let invisible = match byte {
        0..=32 => byte,
        127..=160 => byte - 127 + 33,
        173 => 67,
        _ => return char::from(byte),
    };
    char::from_u32(0x100 + u32::from(invisible)).expect("these are Latin letters")
}

pub(super) fn unspell(c: char) -> Option<u8> {
    let mut likeliest_first = [c as u8].into_iter().chain(0..=u8::MAX);
    likeliest_first.find(|&byte| spell(byte) == c)
}
