//! The primitives in WebAssembly's SIMD. This is the form that workers run.

use super::{Simd, Words};
use core::arch::wasm32::{self as arch, v128};

impl Simd for v128 {
    #[inline(always)]
    fn splat(bits: u32) -> Self {
        arch::u32x4_splat(bits)
    }
    #[inline(always)]
    fn load<'a>(part: impl Fn(usize) -> &'a [u8; 16]) -> Self {
        // SAFETY: the reference covers 16 bytes, and the load needs no alignment.
        unsafe { arch::v128_load(part(0).as_ptr().cast()) }
    }
    #[inline(always)]
    fn floats(self) -> impl AsRef<[f32]> {
        super::from_quad(self)
    }
    #[inline(always)]
    fn zip(self, other: Self) -> [Self; 2] {
        [
            arch::i32x4_shuffle::<0, 4, 1, 5>(self, other),
            arch::i32x4_shuffle::<2, 6, 3, 7>(self, other),
        ]
    }
    #[inline(always)]
    fn and(self, other: Self) -> Self {
        arch::v128_and(self, other)
    }
    #[inline(always)]
    fn add(self, other: Self) -> Self {
        arch::i32x4_add(self, other)
    }
    #[inline(always)]
    fn shl(self, bits: usize) -> Self {
        arch::i32x4_shl(self, bits as u32)
    }
    #[inline(always)]
    fn shr(self, bits: usize) -> Self {
        arch::i32x4_shr(self, bits as u32)
    }
    #[inline(always)]
    fn high_bytes(self) -> Self {
        arch::i16x8_shr(self, 8)
    }
    #[inline(always)]
    fn mul_pairs(self, other: Self) -> Self {
        arch::i16x8_mul(self, other)
    }
    #[inline(always)]
    fn add_dot(self, a: Self, b: Self) -> Self {
        self.add(arch::i32x4_dot_i16x8(a, b))
    }
    #[inline(always)]
    fn to_float(self) -> Self {
        arch::f32x4_convert_i32x4(self)
    }
    #[inline(always)]
    fn add_float(self, other: Self) -> Self {
        arch::f32x4_add(self, other)
    }
    #[inline(always)]
    fn mul_float(self, other: Self) -> Self {
        arch::f32x4_mul(self, other)
    }

    // Cranelift would move each word through an integer register.
    #[inline(always)]
    fn splat_each(words: &Words) -> [Self; 4] {
        // SAFETY: `Words` has the size and the alignment of a register.
        let all = unsafe { core::ptr::from_ref(words).cast::<Self>().read_volatile() };
        [
            arch::i32x4_shuffle::<0, 0, 0, 0>(all, all),
            arch::i32x4_shuffle::<1, 1, 1, 1>(all, all),
            arch::i32x4_shuffle::<2, 2, 2, 2>(all, all),
            arch::i32x4_shuffle::<3, 3, 3, 3>(all, all),
        ]
    }

    // Cranelift leaves loads in their place, but delays arithmetic until a store needs it. Without
    // these stores, it would load all operands of a tile first, and run out of registers.
    #[inline(always)]
    fn save(self, place: &mut Self) {
        // SAFETY: the pointer comes from a reference.
        unsafe { core::ptr::write_volatile(place, self) }
    }
    #[inline(always)]
    fn restore(place: &Self) -> Self {
        // SAFETY: the pointer comes from a reference.
        unsafe { core::ptr::read_volatile(place) }
    }
}
