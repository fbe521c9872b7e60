//! The primitives in plain Rust, for any processor.

use super::Simd;
use bytemuck::cast;
use std::array::from_fn;

pub(super) type Portable = [i32; 4];

macro_rules! binary {
    ($($name:ident = $lane:expr,)*) => {$(
        #[inline(always)]
        fn $name(self, other: Self) -> Self {
            let lane = $lane;
            from_fn(|i| cast(lane(cast(self[i]), cast(other[i]))))
        }
    )*};
}

impl Simd for Portable {
    const IS_SIGNED: bool = true;

    binary! {
        and = |a: i32, b: i32| a & b,
        xor = |a: i32, b: i32| a ^ b,
        add = i32::wrapping_add,
        mul = i32::wrapping_mul,
        max = <i32 as Ord>::max,
        add_float = |a: f32, b: f32| a + b,
        mul_float = |a: f32, b: f32| a * b,
    }

    #[inline(always)]
    fn splat(bits: u32) -> Self {
        [bits.cast_signed(); 4]
    }
    #[inline(always)]
    fn load(part: impl Fn(usize) -> [u8; 16]) -> Self {
        cast(part(0))
    }
    #[inline(always)]
    fn zip(self, other: Self) -> [Self; 2] {
        [0, 2].map(|i| [self[i], other[i], self[i + 1], other[i + 1]])
    }
    #[inline(always)]
    fn shl(self, bits: usize) -> Self {
        self.map(|lane| lane << bits)
    }
    #[inline(always)]
    fn shr(self, bits: usize) -> Self {
        self.map(|lane| lane >> bits)
    }
    #[inline]
    fn add_products(mut self, weights: Self, inputs: Self) -> Self {
        for shift in [0, 8, 16, 24] {
            self = self.add(weights.shl(shift).shr(24).mul(inputs.shl(shift).shr(24)));
        }
        self
    }
    #[inline(always)]
    fn to_float(self) -> Self {
        cast(self.map(|lane| lane as f32))
    }
}
