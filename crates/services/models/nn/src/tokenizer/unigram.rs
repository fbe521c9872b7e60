//! XLM-R's tokenizer: cuts each word into its likeliest pieces (Kudo, 2018).

use super::characters::Characters;
use super::{Tokenizer, WORD_START};
use crate::Error;
use crate::gguf::{Gguf, Value, invalid};
use crate::vocabulary::Vocabulary;

/// An unknown character scores so much less than the rarest piece.
const UNKNOWN_PENALTY: f64 = 10.0;

pub(super) struct Unigram<'a> {
    characters: Characters<'a>,
    scores: Vec<f32>,
    unknown: (u32, f64),
    /// The bytes of the longest piece.
    longest: usize,
}

/// The last piece of the best way to some place in a word.
#[derive(Clone, Copy)]
struct Step {
    start: usize,
    token: u32,
    total: f64,
}

impl<'a> Unigram<'a> {
    pub fn load(file: &Gguf<'a>, tokens: &Vocabulary, scores: Vec<f32>) -> Result<Self, Error> {
        let key = "tokenizer.ggml.precompiled_charsmap";
        let Some(Value::List { bytes, .. }) = file.get(key) else {
            return Err(invalid(key));
        };
        let least = scores.iter().copied().fold(0.0, f32::min);
        Ok(Self {
            characters: Characters::parse(bytes).ok_or_else(|| invalid(key))?,
            unknown: (
                tokens.id("<unk>").ok_or_else(|| invalid("<unk>"))?,
                f64::from(least) - UNKNOWN_PENALTY,
            ),
            longest: tokens
                .texts()
                .iter()
                .map(|text| text.len())
                .fold(0, usize::max),
            scores,
        })
    }

    pub fn encode(&self, tokenizer: &Tokenizer, text: &str, tokens: &mut Vec<u32>) {
        for word in self.characters.normalise(text).split_whitespace() {
            for part in word
                .strip_prefix(WORD_START)
                .unwrap_or(word)
                .split(WORD_START)
            {
                tokens.extend(self.pieces(tokenizer, &[WORD_START, part].concat()));
            }
        }
    }

    fn pieces(&self, tokenizer: &Tokenizer, word: &str) -> Vec<u32> {
        let mut best: Vec<Option<Step>> = vec![None; word.len() + 1];
        for (start, first) in word.char_indices() {
            let before = best[start].map_or(0.0, |step| step.total);
            for (end, best) in best
                .iter_mut()
                .enumerate()
                .skip(start + 1)
                .take(self.longest)
            {
                let (token, score) = match word.get(start..end).and_then(|it| tokenizer.piece(it)) {
                    Some(token) => (token, self.scores[token as usize].into()),
                    None if end == start + first.len_utf8() => self.unknown,
                    None => continue,
                };
                let total = before + score;
                if best.is_none_or(|step| total > step.total) {
                    *best = Some(Step {
                        start,
                        token,
                        total,
                    });
                }
            }
        }
        let steps = std::iter::successors(best[word.len()], |step| best[step.start]);
        let mut pieces = Vec::from_iter(steps.map(|step| step.token));
        pieces.reverse();
        pieces.dedup_by(|a, b| a == b && *a == self.unknown.0);
        pieces
    }
}
