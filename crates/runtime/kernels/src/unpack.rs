//! Reads weights into registers, with one row of the matrix in each lane.
//!
//! `format.rs` reads the same layouts weight by weight. Everything here is inlined into a kernel
//! for one format, so the compiler removes the other arms.

use crate::Format;
use crate::simd::Simd;
use crate::transpose::Rows;
use crate::weights::{NIBBLES, Weights};

/// One block of weights for each lane, still encoded.
///
/// Moving bytes into lanes costs more than multiplying them with a vector. So it keeps the words
/// that several groups share.
pub(crate) struct Packed<'a, S> {
    format: Format,
    rows: Rows<'a, S>,
    /// The first words of the block. In Q6_K, the factors of all halves of groups.
    head: [S; 4],
    scale: S,
    offset: S,
    /// Each has the lower four bits of two groups. Only Q6_K needs both.
    low: [[S; 8]; 2],
    /// The other bits of four or eight groups.
    high: [S; 8],
}

/// The bytes of a block. Floats are read by the part of a register.
#[inline(always)]
pub(crate) fn step(format: Format) -> usize {
    format.block_bytes().max(16)
}

impl<'a, S: Simd> Packed<'a, S> {
    /// The blocks begin every `stride` bytes.
    #[inline(always)]
    pub fn new(format: Format, bytes: &'a [u8], stride: usize) -> Self {
        let rows = Rows::<S>::new(bytes, step(format), stride);
        let head = rows.four_words(if format == Format::Q6K { 192 } else { 0 });
        let scale = match format {
            Format::Q6K => rows.four_words(194)[3],
            _ => head[0].shl(16),
        };
        Self {
            format,
            rows,
            head,
            scale: high_half(scale),
            offset: high_half(head[0]),
            low: [[S::splat(0); 8]; 2],
            high: [S::splat(0); 8],
        }
    }

    /// Weights that are floats: eight of two bytes, or four of four.
    #[inline(always)]
    pub fn floats(&self) -> [S; 8] {
        let words = self.head;
        let mut floats = [S::splat(0); 8];
        for (at, float) in floats.iter_mut().enumerate() {
            let high = words[at / 2].shl(16 - at % 2 * 16);
            *float = match self.format {
                Format::F16 => high_half(high),
                Format::Bf16 => high.bits(0, 0xffff_0000),
                _ => words[at % 4],
            };
        }
        floats
    }

    /// The group with this number. The caller must ask for all of them, in order.
    #[inline(always)]
    pub fn group(&mut self, group: usize) -> Weights<S> {
        let mut weights = Weights {
            format: self.format,
            integers: match self.format {
                Format::Q8_0 => self.q8_0(),
                Format::Q4K | Format::Q5K => self.q4_k_or_q5_k(group),
                Format::Q6K => self.q6_k(group),
                _ => self.q4_or_q5(),
            },
            scale: self.scale,
            offset: self.offset,
            halves: [S::splat(1); 2],
        };
        match self.format {
            Format::Q4K | Format::Q5K => {
                let [_, scales, offsets, rest] = self.head;
                let offset = six_bits(group, offsets, rest.shr(4));
                weights.scale = self.scale.mul_float(six_bits(group, scales, rest));
                weights.offset = self.offset.times(-1.0).mul_float(offset);
            }
            Format::Q6K => {
                let word = self.head[0].shl(16 - group % 2 * 16);
                weights.halves = [word.shl(8).shr(24), word.shr(24)];
                // An index would move the whole struct from registers to memory.
                if group % 2 == 1 {
                    let [used, b, c, d] = self.head;
                    self.head = [b, c, d, used];
                }
            }
            _ => {}
        }
        weights
    }

    #[inline(always)]
    fn q8_0(&self) -> [S; 8] {
        let mut words = self.rows.eight_words(2);
        if !S::IS_SIGNED {
            for word in &mut words {
                *word = word.xor(S::splat(0x8080_8080));
            }
        }
        words
    }

    #[inline(always)]
    fn q4_or_q5(&self) -> [S; 8] {
        let block = self.format.block_bytes();
        let low = self.rows.four_words(block - 16);
        let [a, b, c, d] = nibbles(low, 0);
        let [e, f, g, h] = nibbles(low, 4);
        let mut words = [a, b, c, d, e, f, g, h];
        if self.format.bits() == 5 {
            let [high, ..] = self.rows.four_words(block - 20);
            for (at, word) in words.iter_mut().enumerate() {
                // The product moves four neighbouring bits into four bytes.
                let fifths = high.bits(4 * at, 0xf).mul(S::splat(0x0204_0810));
                *word = word.add(fifths.bits(0, 0x1010_1010));
            }
        }
        words
    }

    #[inline(always)]
    fn q4_k_or_q5_k(&mut self, group: usize) -> [S; 8] {
        let words = if group.is_multiple_of(2) {
            let at = self.format.block_bytes() - 128 + group * 16;
            self.low[0] = self.rows.eight_words(at);
            nibbles(self.low[0], 0)
        } else {
            nibbles(self.low[0], 4)
        };
        if self.format == Format::Q4K {
            return words;
        }
        if group == 0 {
            self.high = self.rows.eight_words(16);
        }
        self.with_high_bits(words, group, 0x0101_0101)
    }

    #[inline(always)]
    fn q6_k(&mut self, group: usize) -> [S; 8] {
        let words = match group % 4 {
            0 => {
                self.high = self.rows.eight_words(128 + group / 4 * 32);
                self.low[0] = self.rows.eight_words(group / 4 * 64);
                nibbles(self.low[0], 0)
            }
            1 => {
                self.low[1] = self.rows.eight_words(group / 4 * 64 + 32);
                nibbles(self.low[1], 0)
            }
            2 => nibbles(self.low[0], 4),
            _ => nibbles(self.low[1], 4),
        };
        self.with_high_bits(words, group % 4 * 2, 0x0303_0303)
    }

    #[inline(always)]
    fn with_high_bits(&self, mut words: [S; 8], first: usize, mask: u32) -> [S; 8] {
        for (word, high) in words.iter_mut().zip(&self.high) {
            *word = word.add(high.bits(first, mask).shl(4));
        }
        words
    }
}

/// Four bits of each byte, from bit `first` on.
#[inline(always)]
fn nibbles<S: Simd, const N: usize>(mut words: [S; N], first: usize) -> [S; N] {
    for word in &mut words {
        *word = word.bits(first, NIBBLES);
    }
    words
}

/// A factor of Q4_K or Q5_K, as a float.
#[inline(always)]
fn six_bits<S: Simd>(group: usize, first: S, rest: S) -> S {
    let shift = group % 4 * 8;
    match group {
        0..4 => first.bits(shift, 0x3f).to_float(),
        _ => rest
            .bits(shift, 0x0f)
            .add(first.bits(shift + 2, 0x30))
            .to_float(),
    }
}

/// [`crate::functions::half`] of the upper 16 bits, without a subnormal number on the way.
#[inline(always)]
fn high_half<S: Simd>(word: S) -> S {
    const SIGN: u32 = 1 << 31;
    /// 2⁻¹⁴, the least normal `f16`.
    const LEAST: u32 = 113 << 23;
    // Both are negative, and the wrong one has the larger magnitude.
    let magnitude = word.bits(3, 0x0fff_e000);
    let normal = magnitude.add(S::splat(SIGN | 112 << 23));
    let subnormal = magnitude
        .add(S::splat(SIGN | LEAST))
        .add_float(S::splat(LEAST));
    normal
        .max_float(subnormal)
        .xor(word.xor(S::splat(u32::MAX)).bits(0, SIGN))
}
