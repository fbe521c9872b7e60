//! The primitives in SSE4.1, AVX2 and AVX-512 VNNI, and the detection of these.

use super::{Form, Simd};
use crate::{Batch, Matrix, kernel};
#[cfg_attr(
    not(test),
    expect(
        clippy::wildcard_imports,
        reason = "the forms below list the instructions"
    )
)]
use core::arch::x86_64::*;
use core::array::from_fn;
use core::mem::transmute;
use core::sync::atomic::{AtomicU8, Ordering};

/// The three forms have the same instructions in different widths, except for the dot product.
macro_rules! form {
    (
        $form:ident($register:ty), $name:literal, $feature:literal, $level:expr,
        $splat:ident, $zip_low:ident, $zip_high:ident, $and:ident,
        $add:ident, $shl:ident, $shr:ident, $shr_pairs:ident, $mul_pairs:ident,
        $to_float:ident, $add_float:ident, $mul_float:ident, $floats:ident, $bits:ident,
        |$sum:ident, $a:ident, $b:ident| $add_dot:expr
    ) => {
        #[derive(Clone, Copy)]
        #[repr(transparent)]
        pub(super) struct $form($register);

        impl $form {
            pub(super) const FORM: Form = Form {
                name: $name,
                is_available: || level() >= $level as u8,
                multiply: Self::multiply,
            };

            #[target_feature(enable = $feature)]
            fn multiply(matrix: &Matrix, batch: &Batch, products: &mut [f32]) {
                kernel::multiply::<Self>(matrix, batch, products);
            }
        }

        // SAFETY: only `multiply` uses this type, so the processor has the instructions. Any bits
        // are valid in the types that are transmuted.
        impl Simd for $form {
            #[inline(always)]
            fn splat(bits: u32) -> Self {
                unsafe { Self($splat(bits.cast_signed())) }
            }
            #[inline(always)]
            fn load<'a>(part: impl Fn(usize) -> &'a [u8; 16]) -> Self {
                unsafe { transmute::<[[u8; 16]; Self::LANES / 4], Self>(from_fn(|i| *part(i))) }
            }
            #[inline(always)]
            fn floats(self) -> impl AsRef<[f32]> {
                unsafe { transmute::<Self, [f32; Self::LANES]>(self) }
            }
            #[inline(always)]
            fn zip(self, other: Self) -> [Self; 2] {
                unsafe { [$zip_low(self.0, other.0), $zip_high(self.0, other.0)].map(Self) }
            }
            #[inline(always)]
            fn and(self, other: Self) -> Self {
                unsafe { Self($and(self.0, other.0)) }
            }
            #[inline(always)]
            fn add(self, other: Self) -> Self {
                unsafe { Self($add(self.0, other.0)) }
            }
            #[inline(always)]
            fn shl(self, bits: usize) -> Self {
                unsafe { Self($shl(self.0, _mm_cvtsi32_si128(bits as i32))) }
            }
            #[inline(always)]
            fn shr(self, bits: usize) -> Self {
                unsafe { Self($shr(self.0, _mm_cvtsi32_si128(bits as i32))) }
            }
            #[inline(always)]
            fn high_bytes(self) -> Self {
                unsafe { Self($shr_pairs::<8>(self.0)) }
            }
            #[inline(always)]
            fn mul_pairs(self, other: Self) -> Self {
                unsafe { Self($mul_pairs(self.0, other.0)) }
            }
            #[inline(always)]
            fn add_dot(self, Self($a): Self, Self($b): Self) -> Self {
                let $sum = self.0;
                unsafe { Self($add_dot) }
            }
            #[inline(always)]
            fn to_float(self) -> Self {
                unsafe { Self($bits($to_float(self.0))) }
            }
            #[inline(always)]
            fn add_float(self, other: Self) -> Self {
                unsafe { Self($bits($add_float($floats(self.0), $floats(other.0)))) }
            }
            #[inline(always)]
            fn mul_float(self, other: Self) -> Self {
                unsafe { Self($bits($mul_float($floats(self.0), $floats(other.0)))) }
            }
        }
    };
}

form! {
    Sse(__m128i), "SSE4.1", "sse4.1", Level::Sse,
    _mm_set1_epi32, _mm_unpacklo_epi32, _mm_unpackhi_epi32, _mm_and_si128,
    _mm_add_epi32, _mm_sll_epi32, _mm_sra_epi32, _mm_srai_epi16, _mm_mullo_epi16,
    _mm_cvtepi32_ps, _mm_add_ps, _mm_mul_ps, _mm_castsi128_ps, _mm_castps_si128,
    |sum, a, b| _mm_add_epi32(sum, _mm_madd_epi16(a, b))
}

form! {
    Avx2(__m256i), "AVX2", "avx2", Level::Avx2,
    _mm256_set1_epi32, _mm256_unpacklo_epi32, _mm256_unpackhi_epi32, _mm256_and_si256,
    _mm256_add_epi32, _mm256_sll_epi32, _mm256_sra_epi32, _mm256_srai_epi16, _mm256_mullo_epi16,
    _mm256_cvtepi32_ps, _mm256_add_ps, _mm256_mul_ps, _mm256_castsi256_ps, _mm256_castps_si256,
    |sum, a, b| _mm256_add_epi32(sum, _mm256_madd_epi16(a, b))
}

form! {
    Vnni(__m512i), "AVX-512 VNNI", "avx512vnni,avx512bw", Level::Vnni,
    _mm512_set1_epi32, _mm512_unpacklo_epi32, _mm512_unpackhi_epi32, _mm512_and_si512,
    _mm512_add_epi32, _mm512_sll_epi32, _mm512_sra_epi32, _mm512_srai_epi16, _mm512_mullo_epi16,
    _mm512_cvtepi32_ps, _mm512_add_ps, _mm512_mul_ps, _mm512_castsi512_ps, _mm512_castps_si512,
    |sum, a, b| _mm512_dpwssd_epi32(sum, a, b)
}

/// Each level includes those before it.
enum Level {
    Unknown,
    Baseline,
    Sse,
    Avx2,
    Vnni,
}

/// Asks the processor only once, because that is slow in a virtual machine.
fn level() -> u8 {
    static LEVEL: AtomicU8 = AtomicU8::new(Level::Unknown as u8);
    if LEVEL.load(Ordering::Relaxed) == Level::Unknown as u8 {
        LEVEL.store(detect() as u8, Ordering::Relaxed);
    }
    LEVEL.load(Ordering::Relaxed)
}

/// `is_x86_feature_detected!` needs `std`.
fn detect() -> Level {
    const SSE41: u32 = 1 << 19;
    const XSAVE_AND_AVX: u32 = 0b111 << 26;
    const AVX2: u32 = 1 << 5;
    const AVX512_F_AND_BW: u32 = 1 << 16 | 1 << 30;
    const VNNI: u32 = 1 << 11;
    const YMM: u32 = 0x06;
    const ZMM: u32 = 0xe0;

    // An interpreter such as Miri has no `cpuid`.
    if cfg!(all(
        target_feature = "avx512vnni",
        target_feature = "avx512bw"
    )) {
        return Level::Vnni;
    }
    let basic = __cpuid(1).ecx;
    if !has(basic, SSE41) {
        return Level::Baseline;
    }
    if !has(basic, XSAVE_AND_AVX) || __cpuid(0).eax < 7 {
        return Level::Sse;
    }
    // SAFETY: XSAVE is enabled. The answer names the registers that the system preserves.
    let preserved = unsafe { _xgetbv(0) } as u32;
    let extended = __cpuid_count(7, 0);
    if !has(preserved, YMM) || !has(extended.ebx, AVX2) {
        Level::Sse
    } else if has(preserved, ZMM) && has(extended.ebx, AVX512_F_AND_BW) && has(extended.ecx, VNNI) {
        Level::Vnni
    } else {
        Level::Avx2
    }
}

fn has(register: u32, bits: u32) -> bool {
    register & bits == bits
}
