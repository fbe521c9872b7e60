//! The primitives in NEON, with or without its instruction for dot products.

use super::{Simd, Work};
use bytemuck::{Pod, Zeroable, cast};
use std::arch::aarch64::{self as arch, int8x16_t, int32x4_t};
use std::arch::asm;

#[derive(Clone, Copy)]
#[repr(transparent)]
pub(super) struct Neon<const HAS_DOT: bool>(int32x4_t);

// SAFETY: any bits are a valid register.
unsafe impl<const HAS_DOT: bool> Zeroable for Neon<HAS_DOT> {}
unsafe impl<const HAS_DOT: bool> Pod for Neon<HAS_DOT> {}

#[target_feature(enable = "dotprod")]
pub(super) fn run_with_dot(work: &impl Work, piece: usize) {
    work.piece::<Neon<true>>(piece);
}

/// Rust's own function for this instruction is not stable.
#[inline]
#[target_feature(enable = "dotprod")]
fn dot(mut sum: int32x4_t, a: int8x16_t, b: int8x16_t) -> int32x4_t {
    // SAFETY: it touches only these registers.
    unsafe {
        asm!(
            "sdot {:v}.4s, {:v}.16b, {:v}.16b",
            inout(vreg) sum, in(vreg) a, in(vreg) b,
            options(pure, nomem, nostack, preserves_flags),
        );
    }
    sum
}

macro_rules! binary {
    ($($name:ident = $instruction:ident),*) => {$(
        #[inline(always)]
        fn $name(self, other: Self) -> Self {
            unsafe { cast(arch::$instruction(cast(self), cast(other))) }
        }
    )*};
}

// SAFETY: every ARM64 processor has NEON, and only `run_with_dot` sets `HAS_DOT`.
impl<const HAS_DOT: bool> Simd for Neon<HAS_DOT> {
    const IS_SIGNED: bool = true;

    binary! {
        and = vandq_s32, xor = veorq_s32, add = vaddq_s32, mul = vmulq_s32, max = vmaxq_s32,
        add_float = vaddq_f32, mul_float = vmulq_f32
    }

    #[inline(always)]
    fn splat(bits: u32) -> Self {
        unsafe { cast(arch::vdupq_n_u32(bits)) }
    }
    #[inline(always)]
    fn load(part: impl Fn(usize) -> [u8; 16]) -> Self {
        cast(part(0))
    }
    #[inline(always)]
    fn zip(self, other: Self) -> [Self; 2] {
        unsafe {
            [
                arch::vzip1q_s32(self.0, other.0),
                arch::vzip2q_s32(self.0, other.0),
            ]
            .map(Self)
        }
    }
    #[inline(always)]
    fn shl(self, bits: usize) -> Self {
        unsafe { Self(arch::vshlq_s32(self.0, arch::vdupq_n_s32(bits as i32))) }
    }
    #[inline(always)]
    fn shr(self, bits: usize) -> Self {
        unsafe { Self(arch::vshlq_s32(self.0, arch::vdupq_n_s32(-(bits as i32)))) }
    }
    #[inline(always)]
    fn add_products(mut self, weights: Self, inputs: Self) -> Self {
        let [a, b] = [cast(weights), cast(inputs)];
        self.0 = unsafe {
            if HAS_DOT {
                dot(self.0, a, b)
            } else {
                // Two products fit 16 bits, because no input is −128.
                let low = arch::vmull_s8(arch::vget_low_s8(a), arch::vget_low_s8(b));
                arch::vpadalq_s16(self.0, arch::vpaddq_s16(low, arch::vmull_high_s8(a, b)))
            }
        };
        self
    }
    #[inline(always)]
    fn to_float(self) -> Self {
        unsafe { cast(arch::vcvtq_f32_s32(self.0)) }
    }
    #[inline(always)]
    fn max_float(self, other: Self) -> Self {
        unsafe {
            Self(arch::vbslq_s32(
                arch::vcgtq_f32(cast(self), cast(other)),
                self.0,
                other.0,
            ))
        }
    }
    #[inline(always)]
    fn prefetch(at: *const u8) {
        unsafe {
            asm!("prfm pldl1keep, [{}]", in(reg) at, options(readonly, nostack, preserves_flags))
        }
    }
}
