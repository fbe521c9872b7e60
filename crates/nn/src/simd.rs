//! The forms of the matrix product. A fast form only supplies the primitives of [`Simd`]; the
//! kernel is the same for all.

#[cfg(target_arch = "aarch64")]
mod neon;
mod portable;
#[cfg(target_feature = "simd128")]
mod wasm;
#[cfg(target_arch = "x86_64")]
mod x86;

use crate::{Batch, Matrix, kernel, matrix};

/// The lanes of the widest form.
pub(crate) const LANES_MAX: usize = 16;

/// Four words that can be read as one register.
#[derive(Clone, Copy, Default)]
#[repr(align(16))]
pub(crate) struct Words(pub [u32; 4]);

/// Four floats, for sums that compilers do not vectorise well by themselves.
#[cfg(target_feature = "simd128")]
pub(crate) type Quad = core::arch::wasm32::v128;
#[cfg(not(target_feature = "simd128"))]
pub(crate) type Quad = portable::Portable;

#[inline(always)]
pub(crate) fn to_quads(floats: &[f32; 16]) -> [Quad; 4] {
    // SAFETY: any bits are valid in both types.
    unsafe { core::mem::transmute(*floats) }
}

#[inline(always)]
pub(crate) fn from_quad(quad: Quad) -> [f32; 4] {
    // SAFETY: any bits are valid in both types.
    unsafe { core::mem::transmute(quad) }
}

/// A register with lanes of 32 bits. A lane holds an `i32`, an `f32`, or a pair of `i16`. Four
/// lanes are a *part*. Integers wrap.
pub(crate) trait Simd: Copy {
    const LANES: usize = size_of::<Self>() / 4;

    fn splat(bits: u32) -> Self;
    /// Fills each part with the bytes for its number.
    fn load<'a>(part: impl Fn(usize) -> &'a [u8; 16]) -> Self;
    /// The lanes as floats.
    fn floats(self) -> impl AsRef<[f32]>;
    /// In each part, turns `abcd` and `ABCD` into `aAbB` and `cCdD`.
    fn zip(self, other: Self) -> [Self; 2];
    fn and(self, other: Self) -> Self;
    fn add(self, other: Self) -> Self;
    fn shl(self, bits: usize) -> Self;
    /// Keeps the sign.
    fn shr(self, bits: usize) -> Self;
    /// Replaces each `i16` with its signed high byte.
    fn high_bytes(self) -> Self;
    /// Multiplies each `i16`.
    fn mul_pairs(self, other: Self) -> Self;
    /// Adds the dot product of the pairs `a` and `b` to each `i32`.
    fn add_dot(self, a: Self, b: Self) -> Self;
    fn to_float(self) -> Self;
    fn add_float(self, other: Self) -> Self;
    fn mul_float(self, other: Self) -> Self;

    #[inline(always)]
    fn splat_each(&Words([a, b, c, d]): &Words) -> [Self; 4] {
        [
            Self::splat(a),
            Self::splat(b),
            Self::splat(c),
            Self::splat(d),
        ]
    }

    /// Writes `self` to `place`. A form may force its compiler to do so at this very point.
    #[inline(always)]
    fn save(self, place: &mut Self) {
        *place = self;
    }

    /// The counterpart of [`Self::save`].
    #[inline(always)]
    fn restore(place: &Self) -> Self {
        *place
    }
}

/// An implementation of the matrix product that this processor can run.
#[derive(Clone, Copy, Debug)]
pub struct Form {
    name: &'static str,
    is_available: fn() -> bool,
    multiply: unsafe fn(&Matrix, &Batch, &mut [f32]),
}

/// The fastest comes first.
const FORMS: &[Form] = &[
    #[cfg(target_arch = "x86_64")]
    x86::Vnni::FORM,
    #[cfg(target_arch = "x86_64")]
    x86::Avx2::FORM,
    #[cfg(target_arch = "x86_64")]
    x86::Sse::FORM,
    #[cfg(target_arch = "aarch64")]
    Form::always("NEON", kernel::multiply::<neon::Neon>),
    #[cfg(target_feature = "simd128")]
    Form::always("simd128", kernel::multiply::<core::arch::wasm32::v128>),
    Form::always("portable", kernel::multiply::<portable::Portable>),
];

impl Form {
    /// The slow form that defines the result.
    pub const REFERENCE: Self = Self::always("reference", matrix::reference);

    const fn always(name: &'static str, multiply: fn(&Matrix, &Batch, &mut [f32])) -> Self {
        Self {
            name,
            is_available: || true,
            multiply,
        }
    }

    /// The fast forms that this processor can run, beginning with the fastest.
    pub fn available() -> impl Iterator<Item = Self> {
        FORMS.iter().copied().filter(|form| (form.is_available)())
    }

    pub(crate) fn fastest() -> Self {
        // Only x86-64 chooses at run time. A constant keeps the other forms out of the guests.
        if cfg!(target_arch = "x86_64") {
            Self::available()
                .next()
                .expect("the portable form runs anywhere")
        } else {
            const { FORMS[0] }
        }
    }

    /// The name of its instruction set.
    pub fn name(self) -> &'static str {
        self.name
    }

    pub(crate) fn multiply(self, matrix: &Matrix, batch: &Batch, products: &mut [f32]) {
        // SAFETY: only forms whose instructions the processor has leave this module.
        unsafe { (self.multiply)(matrix, batch, products) }
    }
}
