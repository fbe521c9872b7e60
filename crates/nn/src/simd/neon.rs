//! The primitives in NEON.

use super::Simd;
use core::arch::aarch64::{
    self as arch, vreinterpretq_f32_s32 as floats, vreinterpretq_s16_s32 as pairs,
    vreinterpretq_s32_f32 as from_floats, vreinterpretq_s32_s16 as from_pairs,
};

pub(super) type Neon = arch::int32x4_t;

// SAFETY: every ARM64 processor has NEON. The only access to memory reads a reference's 16 bytes.
impl Simd for Neon {
    #[inline(always)]
    fn splat(bits: u32) -> Self {
        unsafe { arch::vdupq_n_s32(bits.cast_signed()) }
    }
    #[inline(always)]
    fn load<'a>(part: impl Fn(usize) -> &'a [u8; 16]) -> Self {
        unsafe { arch::vreinterpretq_s32_u8(arch::vld1q_u8(part(0).as_ptr())) }
    }
    #[inline(always)]
    fn floats(self) -> impl AsRef<[f32]> {
        unsafe { core::mem::transmute::<Self, [f32; 4]>(self) }
    }
    #[inline(always)]
    fn zip(self, other: Self) -> [Self; 2] {
        unsafe { [arch::vzip1q_s32(self, other), arch::vzip2q_s32(self, other)] }
    }
    #[inline(always)]
    fn and(self, other: Self) -> Self {
        unsafe { arch::vandq_s32(self, other) }
    }
    #[inline(always)]
    fn add(self, other: Self) -> Self {
        unsafe { arch::vaddq_s32(self, other) }
    }
    #[inline(always)]
    fn shl(self, bits: usize) -> Self {
        unsafe { arch::vshlq_s32(self, arch::vdupq_n_s32(bits as i32)) }
    }
    #[inline(always)]
    fn shr(self, bits: usize) -> Self {
        unsafe { arch::vshlq_s32(self, arch::vdupq_n_s32(-(bits as i32))) }
    }
    #[inline(always)]
    fn high_bytes(self) -> Self {
        unsafe { from_pairs(arch::vshrq_n_s16::<8>(pairs(self))) }
    }
    #[inline(always)]
    fn mul_pairs(self, other: Self) -> Self {
        unsafe { from_pairs(arch::vmulq_s16(pairs(self), pairs(other))) }
    }
    #[inline(always)]
    fn add_dot(self, a: Self, b: Self) -> Self {
        unsafe {
            let low = arch::vmull_s16(arch::vget_low_s16(pairs(a)), arch::vget_low_s16(pairs(b)));
            let high = arch::vmull_high_s16(pairs(a), pairs(b));
            self.add(arch::vpaddq_s32(low, high))
        }
    }
    #[inline(always)]
    fn to_float(self) -> Self {
        unsafe { from_floats(arch::vcvtq_f32_s32(self)) }
    }
    #[inline(always)]
    fn add_float(self, other: Self) -> Self {
        unsafe { from_floats(arch::vaddq_f32(floats(self), floats(other))) }
    }
    #[inline(always)]
    fn mul_float(self, other: Self) -> Self {
        unsafe { from_floats(arch::vmulq_f32(floats(self), floats(other))) }
    }
}
