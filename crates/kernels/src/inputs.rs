//! Turns vectors into bytes, for products with quantised weights.

use crate::functions::round;
use crate::processor::Output;
use crate::simd::{Simd, Work};
use crate::{Format, GROUP, Interrupted, Processor};
use bytemuck::cast;

const INPUT_MAX: f32 = 127.0;
/// 2⁻⁶⁰. A smaller group counts as zeros. So no step meets a subnormal number, which would be slow.
const MAGNITUDE_MIN: f32 = f32::from_bits((127 - 60) << 23);
/// About so many groups are worth a thread.
const PIECE_GROUPS: usize = 256;

/// The part of a vector that meets one group of weights.
#[derive(Clone, Copy, Default)]
pub(crate) struct Inputs {
    pub words: [u32; GROUP / 4],
    pub scale: f32,
    /// What the format needs of the sum of the integers:
    ///
    /// - with an offset, that sum times the scale
    /// - otherwise, what a dot product must start with to make up for unsigned weights
    /// - in Q6_K, the same for each half
    pub sums: [u32; 2],
}

/// The first group of every vector, then the second of every vector, and so on.
pub(crate) fn quantise(
    on: &Processor,
    format: Format,
    values: &[f32],
    vectors: usize,
) -> Result<Vec<Inputs>, Interrupted> {
    let (groups, _) = values.as_chunks();
    let mut inputs = vec![Inputs::default(); groups.len()];
    let step = PIECE_GROUPS.div_ceil(vectors);
    let call = Call {
        format,
        groups,
        vectors,
        step,
        output: Output::new(&mut inputs),
    };
    on.run(&call, (groups.len() / vectors).div_ceil(step))?;
    Ok(inputs)
}

struct Call<'a> {
    format: Format,
    groups: &'a [[f32; GROUP]],
    vectors: usize,
    /// A piece has so many groups of every vector.
    step: usize,
    output: Output<'a, Inputs>,
}

impl Work for Call<'_> {
    #[inline(always)]
    fn piece<S: Simd>(&self, index: usize) {
        let zero = if S::IS_SIGNED && self.format == Format::Q8_0 {
            0
        } else {
            self.format.zero()
        };
        for (vector, groups) in self
            .groups
            .chunks(self.groups.len() / self.vectors)
            .enumerate()
        {
            for (at, group) in groups
                .iter()
                .enumerate()
                .skip(index * self.step)
                .take(self.step)
            {
                let inputs = Inputs::new::<S>(group, self.format, zero);
                // SAFETY: other pieces have other groups.
                unsafe { self.output.write(at * self.vectors + vector, &[inputs]) };
            }
        }
    }
}

impl Inputs {
    #[inline(always)]
    fn new<S: Simd>(values: &[f32; GROUP], format: Format, zero: i32) -> Self {
        // Magnitudes are ordered like their bits, and a NaN is the largest.
        let largest = f32::from_bits(
            values
                .iter()
                .fold(0, |top, value| top.max(value.abs().to_bits())),
        );
        if !(MAGNITUDE_MIN..f32::INFINITY).contains(&largest) {
            let scale = if largest.is_finite() { 0.0 } else { f32::NAN };
            return Self {
                scale,
                ..Self::default()
            };
        }
        let scale = largest / INPUT_MAX;
        let factor = INPUT_MAX / largest;
        let mut integers = [0; GROUP];
        for (integer, value) in integers.iter_mut().zip(values) {
            *integer = round(value * factor);
        }
        let sum: i32 = integers.iter().sum();
        let sums = match format {
            Format::Q6K => {
                let first: i32 = integers[..GROUP / 2].iter().sum();
                cast([-zero * first, -zero * (sum - first)])
            }
            _ if format.has_offset() => cast([scale * sum as f32, 0.0]),
            _ => cast([-zero * sum, 0]),
        };
        Self {
            words: S::to_bytes(integers),
            scale,
            sums,
        }
    }
}
