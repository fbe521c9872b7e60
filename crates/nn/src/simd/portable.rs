//! The primitives in plain Rust, for any processor.

use super::Simd;
use core::array::from_fn;

pub(super) type Portable = [i32; 4];

impl Simd for Portable {
    #[inline(always)]
    fn splat(bits: u32) -> Self {
        [bits.cast_signed(); 4]
    }
    #[inline(always)]
    fn load<'a>(part: impl Fn(usize) -> &'a [u8; 16]) -> Self {
        from_fn(|i| i32::from_le_bytes(part(0).as_chunks().0[i]))
    }
    #[inline(always)]
    fn floats(self) -> impl AsRef<[f32]> {
        self.map(float)
    }
    #[inline(always)]
    fn zip(self, other: Self) -> [Self; 2] {
        [0, 2].map(|i| [self[i], other[i], self[i + 1], other[i + 1]])
    }
    #[inline(always)]
    fn and(self, other: Self) -> Self {
        from_fn(|i| self[i] & other[i])
    }
    #[inline(always)]
    fn add(self, other: Self) -> Self {
        from_fn(|i| self[i].wrapping_add(other[i]))
    }
    #[inline(always)]
    fn shl(self, bits: usize) -> Self {
        self.map(|lane| lane << bits)
    }
    #[inline(always)]
    fn shr(self, bits: usize) -> Self {
        self.map(|lane| lane >> bits)
    }
    #[inline(always)]
    fn high_bytes(self) -> Self {
        self.map(|lane| pair(low(lane) >> 8, high(lane) >> 8))
    }
    #[inline(always)]
    fn mul_pairs(self, other: Self) -> Self {
        from_fn(|i| pair(low(self[i]) * low(other[i]), high(self[i]) * high(other[i])))
    }
    #[inline(always)]
    fn add_dot(self, a: Self, b: Self) -> Self {
        self.add(from_fn(|i| low(a[i]) * low(b[i])))
            .add(from_fn(|i| high(a[i]) * high(b[i])))
    }
    #[inline(always)]
    fn to_float(self) -> Self {
        self.map(|lane| bits(lane as f32))
    }
    #[inline(always)]
    fn add_float(self, other: Self) -> Self {
        from_fn(|i| bits(float(self[i]) + float(other[i])))
    }
    #[inline(always)]
    fn mul_float(self, other: Self) -> Self {
        from_fn(|i| bits(float(self[i]) * float(other[i])))
    }
}

fn low(lane: i32) -> i32 {
    lane << 16 >> 16
}

fn high(lane: i32) -> i32 {
    lane >> 16
}

fn pair(low: i32, high: i32) -> i32 {
    low & 0xffff | high << 16
}

fn float(lane: i32) -> f32 {
    f32::from_bits(lane.cast_unsigned())
}

fn bits(value: f32) -> i32 {
    value.to_bits().cast_signed()
}
