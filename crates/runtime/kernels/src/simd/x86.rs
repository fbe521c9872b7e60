//! The primitives in SSE4.1, AVX2, and AVX-512 with or without VNNI.

use super::{Simd, Work};
use bytemuck::{Pod, Zeroable, cast};
use std::arch::x86_64 as arch;

/// The forms have the same instructions in different widths, except for the items in braces.
macro_rules! form {
    (
        $form:ident($register:ident), $features:literal,
        $splat:ident, $zip_low:ident, $zip_high:ident,
        $count:ident, $shl:ident, $shr:ident, $to_float:ident,
        $($name:ident = $instruction:ident),*,
        { $($own:tt)* }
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

            $($own)*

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
            fn to_float(self) -> Self {
                unsafe { cast(arch::$to_float(self.0)) }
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

/// Without VNNI, products of bytes are first added in 16 bits.
macro_rules! narrow {
    ($multiply:ident, $add:ident, $widen:ident) => {
        const IS_NARROW: bool = true;

        #[inline(always)]
        fn add_products(self, weights: Self, inputs: Self) -> Self {
            unsafe { Self(arch::$add(self.0, arch::$multiply(weights.0, inputs.0))) }
        }
        #[inline(always)]
        fn end_run(self, factor: Self) -> Self {
            let for_both = factor.bits(0, 0xffff).add(factor.shl(16));
            unsafe { Self(arch::$widen(self.0, for_both.0)) }
        }
    };
}

form! {
    Sse(__m128i), "sse4.1",
    _mm_set1_epi32, _mm_unpacklo_epi32, _mm_unpackhi_epi32,
    _mm_cvtsi32_si128, _mm_sll_epi32, _mm_sra_epi32, _mm_cvtepi32_ps,
    and = _mm_and_si128, xor = _mm_xor_si128, add = _mm_add_epi32, mul = _mm_mullo_epi32,
    max = _mm_max_epi32,
    add_float = _mm_add_ps, mul_float = _mm_mul_ps, max_float = _mm_max_ps,
    { narrow!(_mm_maddubs_epi16, _mm_add_epi16, _mm_madd_epi16); }
}

form! {
    Avx2(__m256i), "avx2",
    _mm256_set1_epi32, _mm256_unpacklo_epi32, _mm256_unpackhi_epi32,
    _mm_cvtsi32_si128, _mm256_sll_epi32, _mm256_sra_epi32, _mm256_cvtepi32_ps,
    and = _mm256_and_si256, xor = _mm256_xor_si256, add = _mm256_add_epi32,
    mul = _mm256_mullo_epi32, max = _mm256_max_epi32,
    add_float = _mm256_add_ps, mul_float = _mm256_mul_ps, max_float = _mm256_max_ps,
    { narrow!(_mm256_maddubs_epi16, _mm256_add_epi16, _mm256_madd_epi16); }
}

form! {
    Avx512(__m512i), "avx512bw",
    _mm512_set1_epi32, _mm512_unpacklo_epi32, _mm512_unpackhi_epi32,
    _mm512_set1_epi32, _mm512_sllv_epi32, _mm512_srav_epi32, _mm512_cvtepi32_ps,
    and = _mm512_and_si512, xor = _mm512_xor_si512, add = _mm512_add_epi32,
    mul = _mm512_mullo_epi32, max = _mm512_max_epi32,
    add_float = _mm512_add_ps, mul_float = _mm512_mul_ps, max_float = _mm512_max_ps,
    {
        narrow!(_mm512_maddubs_epi16, _mm512_add_epi16, _mm512_madd_epi16);

        #[inline(always)]
        fn load_two(part: impl Fn(usize) -> [[u8; 16]; 2]) -> [Self; 2] {
            let front = Self::join_halves(cast(part(0)), cast(part(1))).0;
            let back = Self::join_halves(cast(part(2)), cast(part(3))).0;
            let even = unsafe { arch::_mm512_shuffle_i32x4::<0b10_00_10_00>(front, back) };
            let odd = unsafe { arch::_mm512_shuffle_i32x4::<0b11_01_11_01>(front, back) };
            [Self(even), Self(odd)]
        }
    }
}

form! {
    Vnni(__m512i), "avx512vnni,avx512bw",
    _mm512_set1_epi32, _mm512_unpacklo_epi32, _mm512_unpackhi_epi32,
    _mm512_set1_epi32, _mm512_sllv_epi32, _mm512_srav_epi32, _mm512_cvtepi32_ps,
    and = _mm512_and_si512, xor = _mm512_xor_si512, add = _mm512_add_epi32,
    mul = _mm512_mullo_epi32, max = _mm512_max_epi32,
    add_float = _mm512_add_ps, mul_float = _mm512_mul_ps,
    {
        #[inline(always)]
        fn add_products(self, weights: Self, inputs: Self) -> Self {
            unsafe { Self(arch::_mm512_dpbusd_epi32(self.0, weights.0, inputs.0)) }
        }
        #[inline(always)]
        fn load_two(part: impl Fn(usize) -> [[u8; 16]; 2]) -> [Self; 2] {
            cast(Avx512::load_two(part))
        }
    }
}

// SAFETY: as above, for all four.
impl Sse {
    #[inline(always)]
    fn join(part: impl Fn(usize) -> arch::__m128i) -> Self {
        Self(part(0))
    }
}

impl Avx2 {
    #[inline(always)]
    fn join(part: impl Fn(usize) -> arch::__m128i) -> Self {
        unsafe { Self(arch::_mm256_set_m128i(part(1), part(0))) }
    }
}

impl Vnni {
    #[inline(always)]
    fn join(part: impl Fn(usize) -> arch::__m128i) -> Self {
        Self(Avx512::join(part).0)
    }
}

impl Avx512 {
    #[inline(always)]
    fn join(part: impl Fn(usize) -> arch::__m128i) -> Self {
        let low = unsafe { arch::_mm256_set_m128i(part(1), part(0)) };
        let high = unsafe { arch::_mm256_set_m128i(part(3), part(2)) };
        Self::join_halves(low, high)
    }

    #[inline(always)]
    fn join_halves(low: arch::__m256i, high: arch::__m256i) -> Self {
        unsafe {
            Self(arch::_mm512_inserti64x4::<1>(
                arch::_mm512_castsi256_si512(low),
                high,
            ))
        }
    }
}
