//! Reads the quantised formats into registers, with one row of the matrix in each lane.
//!
//! `format.rs` reads the same layouts weight by weight. Everything here is inlined into a kernel
//! for one format, so the compiler removes the other arms.

use crate::Format;
use crate::math::HALF_BIAS;
use crate::simd::{LANES_MAX, Simd};

/// One group of weights for each lane, still encoded.
pub(crate) struct Packed<'a> {
    pub format: Format,
    pub blocks: [&'a [u8]; LANES_MAX],
    /// The number of the group within its block.
    pub index: usize,
}

impl Packed<'_> {
    /// The scale and the offset.
    #[inline(always)]
    pub fn factors<S: Simd>(&self) -> [S; 2] {
        let [head, scales, offsets, rest] = self.words::<S>(0);
        let scale = high_half(head.shl(16));
        match self.format {
            Format::F32 | Format::F16 => unreachable!("floats have no groups"),
            Format::Q4_0 => [scale, times(scale, -8.0)],
            Format::Q4_1 => [scale, high_half(head)],
            Format::Q5_0 => [scale, times(scale, -16.0)],
            Format::Q8_0 => [scale, S::splat(0)],
            Format::Q4K => [
                scale.mul_float(self.six_bits(scales, rest)),
                times(high_half(head), -1.0).mul_float(self.six_bits(offsets, rest.shr(4))),
            ],
            Format::Q6K => [high_half(self.words::<S>(194)[3]), S::splat(0)],
        }
    }

    /// The words that hold the first (0) or the last (1) 16 integers, one in each byte.
    #[inline(always)]
    fn half<S: Simd>(&self, half: usize) -> [S; 4] {
        let index = self.index;
        let (at, shift) = match self.format {
            Format::F32 | Format::F16 => unreachable!("floats have no groups"),
            Format::Q4_0 => (2, 4 * half),
            Format::Q4_1 => (4, 4 * half),
            Format::Q5_0 => (6, 4 * half),
            Format::Q8_0 => (2 + 16 * half, 0),
            Format::Q4K => (16 + index / 2 * 32 + 16 * half, index % 2 * 4),
            Format::Q6K => (
                index / 4 * 64 + index % 2 * 32 + 16 * half,
                index % 4 / 2 * 4,
            ),
        };
        let [a, b, c, d] = self.words::<S>(at);
        [a.shr(shift), b.shr(shift), c.shr(shift), d.shr(shift)]
    }

    /// The first (0) or the last (1) 16 integers, paired like the inputs.
    #[inline(always)]
    pub fn pairs<S: Simd>(&self, half: usize) -> [S; 8] {
        let words = self.half::<S>(half);
        let mut pairs = [S::splat(0); 8];
        for (at, pair) in pairs.iter_mut().enumerate() {
            let shift = at % 2 * 8;
            *pair = match self.format {
                Format::Q8_0 => words[at / 2].shl(8 - shift).high_bytes(),
                _ => bits(words[at / 2], shift, 0x000f_000f),
            };
        }
        match self.format {
            Format::Q5_0 => self.complete_q5(half, &mut pairs),
            Format::Q6K => self.complete_q6(half, &mut pairs),
            _ => {}
        }
        pairs
    }

    /// Adds the fifth bit.
    #[inline(always)]
    fn complete_q5<S: Simd>(&self, half: usize, pairs: &mut [S; 8]) {
        let fifths = bits(self.words::<S>(2)[0], 16 * half, 0xffff);
        // The two integers of a pair are two bits apart.
        let fifths = fifths.add(fifths.shr(2).shl(16));
        for (at, pair) in pairs.iter_mut().enumerate() {
            *pair = pair.add(bits(fifths, at / 2 * 4 + at % 2, 0x0001_0001).shl(4));
        }
    }

    /// Adds two more bits, subtracts 32, and multiplies by the half's own factor.
    #[inline(always)]
    fn complete_q6<S: Simd>(&self, half: usize, pairs: &mut [S; 8]) {
        let words = self.words::<S>(128 + self.index / 4 * 32 + 16 * half);
        // Only the last of these 16 bytes matters.
        let factor = self.words::<S>(192 + 2 * self.index + half - 15)[3];
        let factor = bits(factor, 16, 0xff00);
        let factor = factor.add(factor.shl(16)).high_bytes();
        for (at, pair) in pairs.iter_mut().enumerate() {
            let high = bits(words[at / 2], self.index % 4 * 2 + at % 2 * 8, 0x0003_0003);
            let bytes = pair.add(high.shl(4)).add(S::splat(0x00e0_00e0));
            *pair = bytes.shl(8).high_bytes().mul_pairs(factor);
        }
    }

    /// A factor of Q4_K, as a float.
    #[inline(always)]
    fn six_bits<S: Simd>(&self, first: S, rest: S) -> S {
        let shift = self.index % 4 * 8;
        match self.index {
            0..4 => bits(first, shift, 0x3f).to_float(),
            _ => bits(rest, shift, 0x0f)
                .add(bits(first, shift + 2, 0x30))
                .to_float(),
        }
    }

    /// Four words from byte `at` of each lane's block.
    #[inline(always)]
    fn words<S: Simd>(&self, at: usize) -> [S; 4] {
        let [a, b] = self.load::<S>(0, at).zip(self.load(2, at));
        let [c, d] = self.load::<S>(1, at).zip(self.load(3, at));
        let [first, second] = a.zip(c);
        let [third, fourth] = b.zip(d);
        [first, second, third, fourth]
    }

    #[inline(always)]
    fn load<S: Simd>(&self, lane: usize, at: usize) -> S {
        S::load(|part| {
            let bytes = self.blocks[4 * part + lane][at..].first_chunk();
            bytes.expect("a layout stays within its block")
        })
    }
}

#[inline(always)]
fn bits<S: Simd>(word: S, first: usize, mask: u32) -> S {
    word.shr(first).and(S::splat(mask))
}

#[inline(always)]
fn times<S: Simd>(floats: S, factor: f32) -> S {
    floats.mul_float(S::splat(factor.to_bits()))
}

/// [`crate::math::half`] of the upper 16 bits.
#[inline(always)]
fn high_half<S: Simd>(word: S) -> S {
    times(bits(word, 3, 0x8fff_e000), HALF_BIAS)
}
