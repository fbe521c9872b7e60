//! Reads weights into registers, with one row of the matrix in each lane.
//!
//! `format.rs` reads the same layouts weight by weight. Everything here is inlined into a kernel
//! for one format, so the compiler removes the other arms.

use crate::Format;
use crate::simd::Simd;
use std::marker::PhantomData;

/// One block of weights for each lane, still encoded.
pub(crate) struct Packed<'a, S> {
    format: Format,
    bytes: &'a [u8],
    stride: usize,
    form: PhantomData<S>,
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
        let bytes = &bytes[..(S::LANES - 1) * stride + step(format)];
        Self {
            format,
            bytes,
            stride,
            form: PhantomData,
        }
    }

    /// Weights that are floats: eight of two bytes, or four of four.
    #[inline(always)]
    pub fn floats(&self) -> [S; 8] {
        let words = self.words(0);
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

    /// The scale of the group with this number in the block, and its offset if it has one.
    #[inline(always)]
    pub fn factors(&self, group: usize) -> [S; 2] {
        let [head, scales, offsets, rest] = self.words(0);
        let scale = high_half(head.shl(16));
        match self.format {
            Format::Q4K | Format::Q5K => [
                scale.mul_float(six_bits(group, scales, rest)),
                high_half(head)
                    .times(-1.0)
                    .mul_float(six_bits(group, offsets, rest.shr(4))),
            ],
            Format::Q6K => [high_half(self.words(194)[3]); 2],
            _ => [scale, high_half(head)],
        }
    }

    /// The factors of the two halves of a group in Q6_K.
    #[inline(always)]
    pub fn halves(&self, group: usize) -> [S; 2] {
        let word = self.words(190 + 2 * group - 12)[3];
        [word.shl(8).shr(24), word.shr(24)]
    }

    /// A group's integers, one in each byte, as [`Simd::add_dot`] takes them.
    #[inline(always)]
    pub fn integers(&self, group: usize) -> [S; 8] {
        let [a, b, c, d] = self.half(group, 0);
        let [e, f, g, h] = self.half(group, 1);
        [a, b, c, d, e, f, g, h]
    }

    #[inline(always)]
    fn half(&self, group: usize, half: usize) -> [S; 4] {
        let block = self.format.block_bytes();
        let (at, shift) = match self.format {
            Format::Q8_0 => (2 + 16 * half, 0),
            Format::Q4K | Format::Q5K => (block - 128 + group / 2 * 32 + 16 * half, group % 2 * 4),
            Format::Q6K => (
                group / 4 * 64 + group % 2 * 32 + 16 * half,
                group % 4 / 2 * 4,
            ),
            _ => (block - 16, 4 * half),
        };
        let mut words = self.words(at);
        let high = match self.format {
            Format::Q5_0 | Format::Q5_1 => self.words(block - 20),
            Format::Q5K => self.words(16 + 16 * half),
            Format::Q6K => self.words(128 + group / 4 * 32 + 16 * half),
            _ => words,
        };
        for (at, word) in words.iter_mut().enumerate() {
            let low = word.bits(shift, 0x0f0f_0f0f);
            *word = match self.format {
                Format::Q8_0 if S::IS_SIGNED => *word,
                Format::Q8_0 => word.xor(S::splat(0x8080_8080)),
                Format::Q5_0 | Format::Q5_1 => {
                    // The product moves four neighbouring bits into four bytes.
                    let fifths = high[0]
                        .bits(16 * half + 4 * at, 0xf)
                        .mul(S::splat(0x0204_0810));
                    low.add(fifths.bits(0, 0x1010_1010))
                }
                Format::Q5K => low.add(high[at].bits(group, 0x0101_0101).shl(4)),
                Format::Q6K => low.add(high[at].bits(group % 4 * 2, 0x0303_0303).shl(4)),
                _ => low,
            };
        }
        words
    }

    /// Four words from byte `at` of each lane's block.
    #[inline(always)]
    fn words(&self, at: usize) -> [S; 4] {
        let [a, b] = self.load(0, at).zip(self.load(2, at));
        let [c, d] = self.load(1, at).zip(self.load(3, at));
        let [first, second] = a.zip(c);
        let [third, fourth] = b.zip(d);
        [first, second, third, fourth]
    }

    #[inline(always)]
    fn load(&self, lane: usize, at: usize) -> S {
        S::load(
            #[inline(always)]
            |part| {
                let lane = 4 * part + lane;
                assert!(lane < S::LANES && at <= step(self.format) - 16);
                // SAFETY: `new` has checked that the block of each lane is there.
                unsafe { *self.bytes.as_ptr().add(lane * self.stride + at).cast() }
            },
        )
    }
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
