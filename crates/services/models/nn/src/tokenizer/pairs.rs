//! Byte-pair encoding (Sennrich et al., 2016): merges neighbouring symbols, the best pair first.

use super::Tokenizer;
use crate::vocabulary::Vocabulary;
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

/// Says which pair is the best.
pub(super) enum Ranks<'a> {
    /// Two symbols with a space between them. The pair with the lowest number merges first.
    Merges(Vocabulary<'a>),
    /// The pair that forms the token with the highest score merges first.
    Scores(Vec<f32>),
}

impl Ranks<'_> {
    /// The symbols that remain of a word's characters.
    pub fn merge<'w>(&self, tokenizer: &Tokenizer, word: &'w str) -> Vec<&'w str> {
        // Symbols lie between cuts. A merge removes one. The queue keeps long words fast.
        let starts = word.char_indices().map(|(at, _)| at);
        let mut cuts: BTreeSet<usize> = starts.chain([word.len()]).collect();
        let merge_at = |cuts: &BTreeSet<usize>, cut| {
            let start = *cuts.range(..cut).next_back()?;
            let end = *cuts.range(cut + 1..).next()?;
            Some(Reverse((
                self.rank(tokenizer, &word[start..end], cut - start)?,
                [start, cut, end],
            )))
        };
        let mut queue = BinaryHeap::from_iter(cuts.iter().filter_map(|&cut| merge_at(&cuts, cut)));
        while let Some(Reverse((_, [start, cut, end]))) = queue.pop() {
            if cuts.contains(&start) && cuts.contains(&end) && cuts.remove(&cut) {
                queue.extend(merge_at(&cuts, start));
                queue.extend(merge_at(&cuts, end));
            }
        }
        let symbols = cuts.iter().zip(cuts.iter().skip(1));
        symbols.map(|(&start, &end)| &word[start..end]).collect()
    }

    fn rank(&self, tokenizer: &Tokenizer, pair: &str, cut: usize) -> Option<i64> {
        match self {
            Self::Merges(merges) => merges
                .id(&[&pair[..cut], &pair[cut..]].join(" "))
                .map(i64::from),
            Self::Scores(scores) => {
                let score = scores[tokenizer.piece(pair)? as usize];
                // Magnitudes are ordered like their bits.
                let magnitude = i64::from(score.abs().to_bits());
                Some(if score > 0.0 { -magnitude } else { magnitude })
            }
        }
    }
}
