//! The primitives in SSE4.1, AVX2, and AVX-512 with or without VNNI.

use super::{Simd, Work};
use bytemuck::{Pod, Zeroable, cast};
use std::arch::x86_64 as arch;

/// The forms have the same instructions in different widths, except for the dot product.
macro_rules! form {
    (
        $form:ident($register:ident), $features:literal,
        $splat:ident, $zip_low:ident, $zip_high:ident,
        $count:ident, $shl:ident, $shr:ident, $to_float:ident,
        $($name:ident = $instruction:ident),*
    ) => {
        #[derive(Clone, Copy)]
        #[repr(transparent)]
        pub(super) struct $form(arch::$register);

        // SAFETY: any bits are a valid register.
        unsafe impl Zeroable for $form {}
        unsafe impl Pod for $form {}

        impl $form {
            #[target_feature(enable = $features)]
            pub(super) fn run(work: &impl Work, piece: usize) {
                work.piece::<Self>(piece);
            }
        }

        // SAFETY: only `run` uses this type, so the processor has the instructions.
        impl Simd for $form {
            const IS_SIGNED: bool = false;

            #[inline(always)]
            fn splat(bits: u32) -> Self {
                unsafe { Self(arch::$splat(bits.cast_signed())) }
            }
            #[inline(always)]
            fn load(part: impl Fn(usize) -> [u8; 16]) -> Self {
                Self::join(#[inline(always)] |at| cast(part(at)))
            }
            #[inline(always)]
            fn zip(self, Self(other): Self) -> [Self; 2] {
                let low = unsafe { arch::$zip_low(self.0, other) };
                let high = unsafe { arch::$zip_high(self.0, other) };
                [Self(low), Self(high)]
            }
            #[inline(always)]
            fn shl(self, bits: usize) -> Self {
                unsafe { Self(arch::$shl(self.0, arch::$count(bits as i32))) }
            }
            #[inline(always)]
            fn shr(self, bits: usize) -> Self {
                unsafe { Self(arch::$shr(self.0, arch::$count(bits as i32))) }
            }
            #[inline(always)]
            fn add_dot(self, weights: &[Self], bits: usize, inputs: &[u32]) -> Self {
                self.dot(weights, bits, inputs)
            }
            #[inline(always)]
            fn to_float(self) -> Self {
                unsafe { cast(arch::$to_float(self.0)) }
            }
            #[inline(always)]
            fn to_bytes(integers: [i32; 32]) -> [u32; 8] {
                let [low, high] = cast(integers);
                cast([narrow(low), narrow(high)])
            }
            #[inline(always)]
            fn prefetch(at: *const u8) {
                unsafe { arch::_mm_prefetch::<{ arch::_MM_HINT_T0 }>(at.cast()) }
            }
            $(
                #[inline(always)]
                fn $name(self, other: Self) -> Self {
                    unsafe { cast(arch::$instruction(cast(self), cast(other))) }
                }
            )*
        }
    };
}

form! {
    Sse(__m128i), "sse4.1",
    _mm_set1_epi32, _mm_unpacklo_epi32, _mm_unpackhi_epi32,
    _mm_cvtsi32_si128, _mm_sll_epi32, _mm_sra_epi32, _mm_cvtepi32_ps,
    and = _mm_and_si128, xor = _mm_xor_si128, add = _mm_add_epi32, mul = _mm_mullo_epi32,
    add_float = _mm_add_ps, mul_float = _mm_mul_ps, max_float = _mm_max_ps
}

form! {
    Avx2(__m256i), "avx2",
    _mm256_set1_epi32, _mm256_unpacklo_epi32, _mm256_unpackhi_epi32,
    _mm_cvtsi32_si128, _mm256_sll_epi32, _mm256_sra_epi32, _mm256_cvtepi32_ps,
    and = _mm256_and_si256, xor = _mm256_xor_si256, add = _mm256_add_epi32,
    mul = _mm256_mullo_epi32,
    add_float = _mm256_add_ps, mul_float = _mm256_mul_ps, max_float = _mm256_max_ps
}

form! {
    Avx512(__m512i), "avx512bw",
    _mm512_set1_epi32, _mm512_unpacklo_epi32, _mm512_unpackhi_epi32,
    _mm512_set1_epi32, _mm512_sllv_epi32, _mm512_srav_epi32, _mm512_cvtepi32_ps,
    and = _mm512_and_si512, xor = _mm512_xor_si512, add = _mm512_add_epi32,
    mul = _mm512_mullo_epi32,
    add_float = _mm512_add_ps, mul_float = _mm512_mul_ps, max_float = _mm512_max_ps
}

form! {
    Vnni(__m512i), "avx512vnni,avx512bw",
    _mm512_set1_epi32, _mm512_unpacklo_epi32, _mm512_unpackhi_epi32,
    _mm512_set1_epi32, _mm512_sllv_epi32, _mm512_srav_epi32, _mm512_cvtepi32_ps,
    and = _mm512_and_si512, xor = _mm512_xor_si512, add = _mm512_add_epi32,
    mul = _mm512_mullo_epi32,
    add_float = _mm512_add_ps, mul_float = _mm512_mul_ps
}

#[inline(always)]
fn narrow([a, b, c, d]: [arch::__m128i; 4]) -> arch::__m128i {
    // SAFETY: every x86-64 has SSE2.
    unsafe { arch::_mm_packs_epi16(arch::_mm_packs_epi32(a, b), arch::_mm_packs_epi32(c, d)) }
}

/// Without VNNI, products of bytes are first added in 16 bits.
macro_rules! narrow_dot {
    ($multiply:ident, $add:ident, $widen:ident) => {
        #[inline(always)]
        fn dot(mut self, weights: &[Self], bits: usize, inputs: &[u32]) -> Self {
            // So many words cannot overflow. Of whole bytes one could, so they go by nibbles.
            let (run, shifts, mask) = match bits {
                8 => (8, &[0, 4][..], 0x0f0f_0f0f),
                _ => (128 >> bits, &[0][..], u32::MAX),
            };
            for &shift in shifts {
                let factor = Self::splat(0x0001_0001 << shift).0;
                for first in (0..weights.len() / run).map(|at| at * run) {
                    let mut pairs = Self::splat(0).0;
                    for at in first..first + run {
                        let weights = weights[at].bits(shift, mask).0;
                        let inputs = Self::splat(inputs[at]).0;
                        pairs = unsafe { arch::$add(pairs, arch::$multiply(weights, inputs)) };
                    }
                    self = self.add(Self(unsafe { arch::$widen(pairs, factor) }));
                }
            }
            self
        }
    };
}

// SAFETY: as above, for all four.
impl Sse {
    narrow_dot!(_mm_maddubs_epi16, _mm_add_epi16, _mm_madd_epi16);

    #[inline(always)]
    fn join(part: impl Fn(usize) -> arch::__m128i) -> Self {
        Self(part(0))
    }
}

impl Avx2 {
    narrow_dot!(_mm256_maddubs_epi16, _mm256_add_epi16, _mm256_madd_epi16);

    #[inline(always)]
    fn join(part: impl Fn(usize) -> arch::__m128i) -> Self {
        unsafe { Self(arch::_mm256_set_m128i(part(1), part(0))) }
    }
}

impl Vnni {
    #[inline(always)]
    fn dot(mut self, weights: &[Self], _: usize, inputs: &[u32]) -> Self {
        for (weights, &inputs) in weights.iter().zip(inputs) {
            self.0 = unsafe { arch::_mm512_dpbusd_epi32(self.0, weights.0, Self::splat(inputs).0) };
        }
        self
    }

    #[inline(always)]
    fn join(part: impl Fn(usize) -> arch::__m128i) -> Self {
        Self(Avx512::join(part).0)
    }
}

impl Avx512 {
    narrow_dot!(_mm512_maddubs_epi16, _mm512_add_epi16, _mm512_madd_epi16);

    #[inline(always)]
    fn join(part: impl Fn(usize) -> arch::__m128i) -> Self {
        let low = unsafe { arch::_mm256_set_m128i(part(1), part(0)) };
        let high = unsafe { arch::_mm256_set_m128i(part(3), part(2)) };
        unsafe {
            Self(arch::_mm512_inserti64x4::<1>(
                arch::_mm512_castsi256_si512(low),
                high,
            ))
        }
    }
}
