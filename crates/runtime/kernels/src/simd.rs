//! The forms of the kernels. A form only supplies the primitives of [`Simd`].
//!
//! Everything that uses them is inlined, because only a form's entry point may use its instructions.

#[cfg(target_arch = "aarch64")]
mod neon;
mod portable;
#[cfg(target_arch = "x86_64")]
mod x86;

use bytemuck::Pod;

/// The lanes of the widest form.
pub(crate) const LANES_MAX: usize = 16;
pub(crate) const CACHE_LINE: usize = 64;

/// A register with lanes of 32 bits. A lane holds an `i32`, an `f32`, or four bytes. Four lanes are
/// a *part*. Integers wrap.
pub(crate) trait Simd: Pod {
    const LANES: usize = size_of::<Self>() / 4;
    /// Whether [`Self::add_products`] takes weights of 8 bits as signed.
    const IS_SIGNED: bool;
    /// Whether it keeps two sums of 16 bits in a lane, each for two of the bytes.
    const IS_NARROW: bool = false;

    fn splat(bits: u32) -> Self;
    /// Fills each part with the bytes for its number.
    fn load(part: impl Fn(usize) -> [u8; 16]) -> Self;
    /// The same for two registers.
    #[inline(always)]
    fn load_two(part: impl Fn(usize) -> [[u8; 16]; 2]) -> [Self; 2] {
        [
            Self::load(
                #[inline(always)]
                |at| part(at)[0],
            ),
            Self::load(
                #[inline(always)]
                |at| part(at)[1],
            ),
        ]
    }
    /// In each part, turns `abcd` and `ABCD` into `aAbB` and `cCdD`.
    fn zip(self, other: Self) -> [Self; 2];
    fn and(self, other: Self) -> Self;
    fn xor(self, other: Self) -> Self;
    fn add(self, other: Self) -> Self;
    fn mul(self, other: Self) -> Self;
    fn max(self, other: Self) -> Self;
    fn shl(self, bits: usize) -> Self;
    /// Keeps the sign.
    fn shr(self, bits: usize) -> Self;
    /// Adds the products of four bytes to a [run](crate::weights). Inputs are within ±127. In a
    /// narrow form, weights are below 128.
    fn add_products(self, weights: Self, inputs: Self) -> Self;
    /// The sum of a run, times a factor that fits 16 bits.
    #[inline(always)]
    fn end_run(self, factor: Self) -> Self {
        self.mul(factor)
    }
    fn to_float(self) -> Self;
    fn add_float(self, other: Self) -> Self;
    fn mul_float(self, other: Self) -> Self;
    /// `self` if it is greater, and otherwise `other`.
    #[inline(always)]
    fn max_float(mut self, mut other: Self) -> Self {
        for (a, b) in self.lanes::<f32>().iter_mut().zip(other.lanes()) {
            *a = crate::functions::max(*b, *a);
        }
        self
    }

    /// Asks for the line of the cache with this address, which need not be valid.
    #[inline(always)]
    fn prefetch(_: *const u8) {}

    /// Asks for the lines of the cache with `len` floats from `at` on, which need not exist.
    #[inline(always)]
    fn prefetch_floats(floats: &[f32], at: usize, len: usize) {
        for line in 0..len.div_ceil(CACHE_LINE / 4) {
            Self::prefetch(
                floats
                    .as_ptr()
                    .wrapping_add(at + line * (CACHE_LINE / 4))
                    .cast(),
            );
        }
    }

    #[inline(always)]
    fn times(self, factor: f32) -> Self {
        self.mul_float(Self::splat(factor.to_bits()))
    }

    #[inline(always)]
    fn bits(self, first: usize, mask: u32) -> Self {
        self.shr(first).and(Self::splat(mask))
    }

    #[inline(always)]
    fn lanes<T: Pod>(&mut self) -> &mut [T] {
        bytemuck::cast_slice_mut(std::slice::from_mut(self))
    }
}

/// A call that consists of independent pieces.
pub(crate) trait Work: Sync {
    fn piece<S: Simd>(&self, index: usize);
}

/// An implementation of the kernels that this processor can run. The default is the fastest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Form(Kind);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    #[cfg(target_arch = "x86_64")]
    Avx512Vnni,
    #[cfg(target_arch = "x86_64")]
    Avx512,
    #[cfg(target_arch = "x86_64")]
    Avx2,
    #[cfg(target_arch = "x86_64")]
    Sse41,
    #[cfg(target_arch = "aarch64")]
    NeonDot,
    #[cfg(target_arch = "aarch64")]
    Neon,
    Portable,
}

impl Form {
    /// All of them, beginning with the fastest.
    pub fn available() -> impl Iterator<Item = Self> {
        let forms = [
            #[cfg(target_arch = "x86_64")]
            (
                Kind::Avx512Vnni,
                is_x86_feature_detected!("avx512vnni") && is_x86_feature_detected!("avx512bw"),
            ),
            #[cfg(target_arch = "x86_64")]
            (Kind::Avx512, is_x86_feature_detected!("avx512bw")),
            #[cfg(target_arch = "x86_64")]
            (Kind::Avx2, is_x86_feature_detected!("avx2")),
            #[cfg(target_arch = "x86_64")]
            (Kind::Sse41, is_x86_feature_detected!("sse4.1")),
            #[cfg(target_arch = "aarch64")]
            (
                Kind::NeonDot,
                std::arch::is_aarch64_feature_detected!("dotprod"),
            ),
            #[cfg(target_arch = "aarch64")]
            (Kind::Neon, true),
            (Kind::Portable, true),
        ];
        forms
            .into_iter()
            .filter_map(|(kind, is_there)| is_there.then_some(Self(kind)))
    }

    pub(crate) fn run(self, work: &impl Work, piece: usize) {
        // SAFETY: only forms whose instructions the processor has leave this module.
        match self.0 {
            #[cfg(target_arch = "x86_64")]
            Kind::Avx512Vnni => unsafe { x86::Vnni::run(work, piece) },
            #[cfg(target_arch = "x86_64")]
            Kind::Avx512 => unsafe { x86::Avx512::run(work, piece) },
            #[cfg(target_arch = "x86_64")]
            Kind::Avx2 => unsafe { x86::Avx2::run(work, piece) },
            #[cfg(target_arch = "x86_64")]
            Kind::Sse41 => unsafe { x86::Sse::run(work, piece) },
            #[cfg(target_arch = "aarch64")]
            Kind::NeonDot => unsafe { neon::run_with_dot(work, piece) },
            #[cfg(target_arch = "aarch64")]
            Kind::Neon => work.piece::<neon::Neon<false>>(piece),
            Kind::Portable => work.piece::<portable::Portable>(piece),
        }
    }
}

impl Default for Form {
    fn default() -> Self {
        Self::available().next().unwrap_or(Self(Kind::Portable))
    }
}
