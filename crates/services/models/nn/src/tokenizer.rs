//! Turns text into tokens, and tokens into bytes. specs/protocol/inference.md §4.

mod characters;
mod pairs;
mod unigram;
pub mod wordpiece;
mod words;

pub use words::{LLAMA_WORDS, spell};

use crate::Error;
use crate::gguf::{Gguf, invalid};
use crate::vocabulary::Vocabulary;
use pairs::Ranks;
use std::collections::BTreeSet;
use unigram::Unigram;
use wordpiece::WordPiece;
use words::Rule;

/// GGUF's types of tokens.
pub mod kind {
    pub const NORMAL: i32 = 1;
    pub const UNKNOWN: i32 = 2;
    /// It has no text, like the end of a turn.
    pub const CONTROL: i32 = 3;
    /// It was added after training, and its text is not [`spell`](super::spell)ed.
    pub const ADDED: i32 = 4;
    pub const UNUSED: i32 = 5;
}

/// Stands for the space before a word.
pub const WORD_START: &str = "▁";
/// Guess: the longest tokens are runs of 128 spaces, which take two bytes each.
const TOKEN_BYTES_MAX: usize = 1024;

/// The vocabulary of a model, and its way to cut a text.
pub struct Tokenizer<'a> {
    tokens: Vocabulary<'a>,
    kinds: Vec<i32>,
    /// The first byte and the length of each special token.
    special: BTreeSet<(u8, usize)>,
    method: Method<'a>,
}

enum Method<'a> {
    /// Merges the bytes within words, as GPT-2 does (Radford et al., 2019).
    Bytes(Rule, Ranks<'a>),
    /// Merges characters after a prefix, as SentencePiece does (Kudo and Richardson, 2018).
    Characters(&'static str, Ranks<'a>),
    WordPiece(WordPiece),
    Unigram(Unigram<'a>),
}

impl<'a> Tokenizer<'a> {
    pub fn load(file: &Gguf<'a>) -> Result<Self, Error> {
        let tokens = Vocabulary::new(file.texts("tokenizer.ggml.tokens")?);
        let texts = tokens.texts();
        let method = Method::load(file, &tokens)?;
        let kinds = file.integers("tokenizer.ggml.token_type");
        let is_wordpiece = matches!(method, Method::WordPiece(_));
        let mut kinds = match kinds {
            Err(_) if is_wordpiece => vec![kind::NORMAL; texts.len()],
            kinds => Vec::from_iter(kinds?.into_iter().map(|kind| kind as i32)),
        };
        if kinds.len() != texts.len() || texts.iter().any(|text| text.len() > TOKEN_BYTES_MAX) {
            return Err(invalid("tokenizer.ggml.tokens"));
        }
        if is_wordpiece {
            let special = wordpiece::SPECIAL.iter().filter_map(|name| tokens.id(name));
            special.for_each(|id| kinds[id as usize] = kind::CONTROL);
        }
        let special = texts
            .iter()
            .zip(&kinds)
            .filter(|(_, kind)| is_special(**kind));
        let special = special
            .filter_map(|(text, _)| Some((text.bytes().next()?, text.len())))
            .collect();
        Ok(Self {
            tokens,
            kinds,
            special,
            method,
        })
    }

    /// The number of different tokens.
    pub fn count(&self) -> usize {
        self.kinds.len()
    }

    /// The number of tokens and merges, on which the cost of loading depends.
    pub(crate) fn entries(&self) -> usize {
        match &self.method {
            Method::Bytes(_, Ranks::Merges(merges))
            | Method::Characters(_, Ranks::Merges(merges)) => self.count() + merges.texts().len(),
            _ => self.count(),
        }
    }

    /// Whether a prompt begins with a special token, if the file does not say. As in llama.cpp.
    pub(crate) fn marks_beginning(&self) -> bool {
        matches!(
            self.method,
            Method::Bytes(Rule::Llama, _) | Method::Characters(..)
        )
    }

    /// The control token or added token with this name.
    pub fn special(&self, name: &str) -> Option<u32> {
        self.tokens
            .id(name)
            .filter(|&id| is_special(self.kinds[id as usize]))
    }

    /// A token that plain text may become.
    fn piece(&self, text: &str) -> Option<u32> {
        self.tokens
            .id(text)
            .filter(|&id| !matches!(self.kinds[id as usize], kind::CONTROL | kind::UNUSED))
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
    pub fn encode_plain(&self, text: &str, tokens: &mut Vec<u32>) {
        match &self.method {
            _ if text.is_empty() => {}
            Method::Bytes(rule, ranks) => rule.split(text, |word| {
                let word = String::from_iter(word.iter().copied().map(spell));
                match (*rule == Rule::Llama).then(|| self.piece(&word)) {
                    Some(Some(whole)) => tokens.push(whole),
                    // SmolLM has no tokens for some control characters, and drops them.
                    _ => tokens.extend(
                        ranks
                            .merge(self, &word)
                            .iter()
                            .filter_map(|it| self.piece(it)),
                    ),
                }
            }),
            Method::Characters(prefix, ranks) => {
                for symbol in ranks.merge(self, &[prefix, text].concat().replace(' ', WORD_START)) {
                    match self.piece(symbol) {
                        Some(token) => tokens.push(token),
                        None => tokens.extend(
                            symbol
                                .bytes()
                                .filter_map(|byte| self.piece(&format!("<0x{byte:02X}>"))),
                        ),
                    }
                }
            }
            Method::WordPiece(method) => method.encode(self, text, tokens),
            Method::Unigram(method) => method.encode(self, text, tokens),
        }
    }

    /// The bytes of a token, which must exist. They may begin or end within a character.
    pub fn decode(&self, token: u32) -> Vec<u8> {
        let text = self.tokens.texts()[token as usize];
        let byte = || u8::from_str_radix(text.strip_prefix("<0x")?.strip_suffix('>')?, 16).ok();
        match (self.kinds[token as usize], &self.method) {
            (kind::UNKNOWN | kind::CONTROL | kind::UNUSED, _) => Vec::new(),
            (kind::ADDED, Method::Bytes(..)) => text.into(),
            (_, Method::Bytes(..)) => text.chars().filter_map(words::unspell).collect(),
            _ => byte().map_or_else(|| text.replace(WORD_START, " ").into(), |byte| vec![byte]),
        }
    }
}

impl<'a> Method<'a> {
    fn load(file: &Gguf<'a>, tokens: &Vocabulary) -> Result<Self, Error> {
        let merges = || {
            Ok(Ranks::Merges(Vocabulary::new(
                file.texts("tokenizer.ggml.merges")?,
            )))
        };
        let scores = || {
            let scores = file.floats("tokenizer.ggml.scores").ok();
            scores
                .filter(|scores| scores.len() == tokens.texts().len())
                .ok_or_else(|| invalid("tokenizer.ggml.scores"))
        };
        Ok(match file.text("tokenizer.ggml.model")? {
            "gpt2" => Self::Bytes(
                Rule::named(file.text("tokenizer.ggml.pre").unwrap_or("gpt-2"))?,
                merges()?,
            ),
            "llama" => {
                let prefix = if file.flag("tokenizer.ggml.add_space_prefix", true) {
                    " "
                } else {
                    ""
                };
                Self::Characters(prefix, scores().map(Ranks::Scores).or_else(|_| merges())?)
            }
            "bert" => Self::WordPiece(WordPiece::load(file, tokens)?),
            "t5" => Self::Unigram(Unigram::load(file, tokens, scores()?)?),
            other => {
                return Err(Error::new(format!(
                    "the tokenizer `{other}` is not supported"
                )));
            }
        })
    }
}

fn is_special(kind: i32) -> bool {
    matches!(kind, kind::UNKNOWN | kind::CONTROL | kind::ADDED)
}
