//! Scaled dot-product attention (Vaswani et al., 2017). specs/protocol/kernels.md §3.
//!
//! A prompt has [`many`] queries, and the next token of an answer a [`single`] one. The two fill
//! their registers in different ways, but take the terms of each sum in the same order.

mod many;
mod single;

use crate::{CALL_FUEL, Interrupted, Processor, padded};
use std::ops::Range;

const TOKENS_MAX: usize = 1 << 17;
const HEADS_MAX: usize = 256;
const HEAD_MAX: usize = 512;
const HEAD_STEP: usize = 8;

/// The shape of an attention.
#[derive(Clone, Copy, Debug)]
pub struct Attention {
    /// The queries belong to the last of the tokens that have keys.
    pub queries: usize,
    pub keys: usize,
    pub heads: usize,
    /// Neighbouring heads share their keys and values if there are fewer of these.
    pub key_heads: usize,
    /// The floats of a head.
    pub head: usize,
    /// A query sees so many keys, up to its own. With 0 it sees all, also later ones.
    pub window: usize,
    pub scale: f32,
}

impl Attention {
    /// The floats of queries and outputs, of keys and values, and of the bias. `None` if the shape
    /// is invalid.
    pub fn lens(&self) -> Option<[u64; 3]> {
        let Self {
            queries,
            keys,
            heads,
            key_heads,
            head,
            window,
            ..
        } = *self;
        let is_valid = (1..=keys).contains(&queries)
            && keys.max(window) <= TOKENS_MAX
            && (1..=HEADS_MAX).contains(&heads)
            && heads.is_multiple_of(key_heads)
            && (1..=HEAD_MAX).contains(&head)
            && head.is_multiple_of(HEAD_STEP);
        is_valid.then(|| {
            let floats = |heads: usize| heads as u64 * head as u64;
            [
                floats(queries * heads),
                floats(keys * key_heads),
                (heads * (queries + keys - 1)) as u64,
            ]
        })
    }

    /// The cost of a valid shape.
    pub fn fuel(&self) -> u64 {
        let seen = self.seen(self.queries - 1).len();
        let lanes = padded(self.lanes()) * self.key_heads as u64;
        CALL_FUEL + lanes * ((seen + 32) * (self.head + 32) / 4) as u64
    }

    /// Takes queries, keys, values and bias. They must have their [lengths](Self::lens), but the
    /// bias may be empty.
    pub fn run(
        &self,
        on: &Processor,
        inputs: [&[f32]; 4],
        outputs: &mut [f32],
    ) -> Result<(), Interrupted> {
        match inputs {
            [query, keys, values, []] if single::suits(self) => {
                single::run(self, on, [query, keys, values], outputs)
            }
            _ => many::run(self, on, inputs, outputs),
        }
    }

    /// The heads that share a head of keys.
    fn sharing(&self) -> usize {
        self.heads / self.key_heads
    }

    /// The floats of a token's keys, and of its values.
    fn key_width(&self) -> usize {
        self.key_heads * self.head
    }

    /// The lanes for each head of keys.
    fn lanes(&self) -> usize {
        self.queries * self.sharing()
    }

    fn seen(&self, query: usize) -> Range<usize> {
        let end = self.keys - self.queries + query + 1;
        match self.window {
            0 => 0..self.keys,
            window => end.saturating_sub(window)..end,
        }
    }
}
