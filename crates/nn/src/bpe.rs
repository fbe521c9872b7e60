//! Byte-pair encoding over bytes, as in GPT-2 (Radford et al., 2019). specs/inference.md §4.

mod words;

use crate::gguf::{Gguf, invalid};
use crate::{Error, Vocabulary};
use alloc::collections::{BTreeSet, BinaryHeap};
use alloc::{format, string::String, vec::Vec};
use core::cmp::Reverse;

/// GGUF's type of tokens that have no text, such as the end of a turn.
const CONTROL: i64 = 3;
/// GGUF's type of tokens that were added after training. Their text is not [`spell`]ed.
const ADDED: i64 = 4;
/// Guess: the longest tokens are runs of 128 spaces, which take two bytes each.
const TOKEN_BYTES_MAX: usize = 1024;

/// Turns text into tokens, and tokens into bytes.
pub struct Tokenizer<'a> {
    tokens: Vocabulary<'a>,
    types: Vec<i64>,
    /// Two symbols with a space between them. The pair with the lowest number merges first.
    merges: Vocabulary<'a>,
    /// The first byte and the length of each control token and each added token.
    special: BTreeSet<(u8, usize)>,
    splits_digits: bool,
}

impl<'a> Tokenizer<'a> {
    /// Fails for tokenizers that split words by other rules than those of GPT-2 and SmolLM.
    pub fn load(file: &Gguf<'a>) -> Result<Self, Error> {
        let model = file.text("tokenizer.ggml.model")?;
        let rules = file.text("tokenizer.ggml.pre").unwrap_or("gpt-2");
        if model != "gpt2" || !matches!(rules, "gpt-2" | "smollm") {
            return Err(Error::new(format!(
                "the tokenizer `{model}` with the rules `{rules}` is not supported: use a model \
                 with the tokenizer of GPT-2 or SmolLM"
            )));
        }
        let tokens = file.texts("tokenizer.ggml.tokens")?;
        let types = file.integers("tokenizer.ggml.token_type")?;
        let have_text = tokens
            .iter()
            .all(|token| (1..=TOKEN_BYTES_MAX).contains(&token.len()));
        if !have_text || types.len() != tokens.len() {
            return Err(invalid("tokenizer.ggml.tokens"));
        }
        let special = tokens
            .iter()
            .zip(&types)
            .filter(|(_, kind)| matches!(**kind, CONTROL | ADDED));
        Ok(Self {
            special: special
                .map(|(token, _)| (token.as_bytes()[0], token.len()))
                .collect(),
            tokens: Vocabulary::new(tokens),
            types,
            merges: Vocabulary::new(file.texts("tokenizer.ggml.merges")?),
            splits_digits: rules == "smollm",
        })
    }

    /// The number of different tokens.
    pub fn count(&self) -> usize {
        self.types.len()
    }

    /// The number of tokens and merges, on which the cost of loading depends.
    pub(crate) fn entries(&self) -> usize {
        self.count() + self.merges.texts().len()
    }

    /// The control token or added token with this name.
    pub fn special(&self, name: &str) -> Option<u32> {
        self.tokens
            .id(name)
            .filter(|&id| matches!(self.types[id as usize], CONTROL | ADDED))
    }

    /// The tokens of a text. Names such as `<|endoftext|>` become their special tokens.
    pub fn encode(&self, mut text: &str) -> Vec<u32> {
        let mut tokens = Vec::new();
        while let Some((before, token, after)) = self.split_at_special(text) {
            self.encode_plain(before, &mut tokens);
            tokens.push(token);
            text = after;
        }
        self.encode_plain(text, &mut tokens);
        tokens
    }

    /// The first special token that a text spells out, between the text before and after it.
    pub fn split_at_special<'t>(&self, text: &'t str) -> Option<(&'t str, u32, &'t str)> {
        text.bytes().enumerate().find_map(|(at, byte)| {
            let mut longest_first = self.special.range((byte, 0)..(byte, usize::MAX)).rev();
            longest_first.find_map(|(_, len)| {
                let token = self.special(text.get(at..at + len)?)?;
                Some((&text[..at], token, &text[at + len..]))
            })
        })
    }

    /// How the vocabulary spells a token.
    pub fn name(&self, token: usize) -> Option<&'a str> {
        self.tokens.texts().get(token).copied()
    }

    /// Appends the tokens of a text in which nothing is special.
    pub fn encode_plain(&self, mut text: &str, tokens: &mut Vec<u32>) {
        while !text.is_empty() {
            let (word, rest) = text.split_at(words::first_len(text, self.splits_digits));
            self.encode_word(&word.bytes().map(spell).collect::<String>(), tokens);
            text = rest;
        }
    }

    fn encode_word(&self, word: &str, tokens: &mut Vec<u32>) {
        // Symbols lie between cuts. A merge removes one. The queue keeps long words fast.
        let starts = word.char_indices().map(|(at, _)| at);
        let mut cuts: BTreeSet<usize> = starts.chain([word.len()]).collect();
        let merges = cuts
            .iter()
            .filter_map(|&cut| self.merge_at(word, &cuts, cut));
        let mut queue: BinaryHeap<_> = merges.collect();
        while let Some(Reverse((_, [start, cut, end]))) = queue.pop() {
            if cuts.contains(&start) && cuts.contains(&end) && cuts.remove(&cut) {
                queue.extend(self.merge_at(word, &cuts, start));
                queue.extend(self.merge_at(word, &cuts, end));
            }
        }
        // SmolLM has no tokens for some control characters. Its own tokenizer drops them too.
        let symbols = cuts.iter().zip(cuts.iter().skip(1));
        tokens.extend(symbols.filter_map(|(&start, &end)| self.tokens.id(&word[start..end])));
    }

    /// The rank of the merge of the two symbols beside `cut`, and their bounds.
    fn merge_at(
        &self,
        word: &str,
        cuts: &BTreeSet<usize>,
        cut: usize,
    ) -> Option<Reverse<(u32, [usize; 3])>> {
        let start = *cuts.range(..cut).next_back()?;
        let end = *cuts.range(cut + 1..).next()?;
        let rank = self
            .merges
            .id(&[&word[start..cut], &word[cut..end]].join(" "))?;
        Some(Reverse((rank, [start, cut, end])))
    }

    /// The bytes of a token, which must exist. They may begin or end within a character.
    pub fn decode(&self, token: u32) -> Vec<u8> {
        let text = self.tokens.texts()[token as usize];
        match self.types[token as usize] {
            CONTROL => Vec::new(),
            ADDED => text.into(),
            _ => text.chars().filter_map(unspell).collect(),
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

fn unspell(c: char) -> Option<u8> {
    let mut likeliest_first = [c as u8].into_iter().chain(0..=u8::MAX);
    likeliest_first.find(|&byte| spell(byte) == c)
}
