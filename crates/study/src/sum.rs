//! The private sum: each unit's vector is clipped and rounded, and the integers get noise.
//! specs/studies.md §2.

use crate::{accountant, noise::Csprng};
use pocketmesh_types::study::Rho;

/// No unit moves the integers further than this.
pub const SENSITIVITY: f64 = (1 << 20) as f64;
/// Of that length, these are the parts of its vector, and of the last integer, which counts units.
/// Their squares leave room for the rounding of floats.
const VECTOR: f64 = 0.99 * SENSITIVITY;
const COUNT: i64 = 1 << 17;

/// The sizes of one study's sums.
#[derive(Debug, Clone, Copy)]
pub struct Mechanism {
    /// The length of a unit's vector. A sum has one more integer.
    pub len: usize,
    pub clip: f64,
    /// The loss of privacy in one round.
    pub cost: Rho,
}

/// The sum of one holder, or of several.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sum(pub Vec<i64>);

/// A sum in the units of the vectors.
pub struct Total {
    pub values: Vec<f64>,
    pub units: f64,
    /// The standard deviation of the noise in each value, and in `units`.
    pub noise: f64,
    pub units_noise: f64,
    /// The most that rounding has taken from each value.
    pub rounding: f64,
}

impl Total {
    /// Each value is off by less than this, 95 times in 100.
    pub fn error(&self) -> f64 {
        1.96 * self.noise + self.rounding
    }
}

impl Sum {
    /// Modulo 2⁶⁴, as masks are.
    pub fn add(&mut self, other: &Self) {
        self.0
            .iter_mut()
            .zip(&other.0)
            .for_each(|(sum, value)| *sum = sum.wrapping_add(*value));
    }

    /// Eight little-endian bytes for each integer.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0
            .iter()
            .map(|value| value.to_le_bytes())
            .collect::<Vec<_>>()
            .into_flattened()
    }

    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self(
            bytes
                .as_chunks()
                .0
                .iter()
                .map(|&chunk| i64::from_le_bytes(chunk))
                .collect(),
        )
    }
}

fn norm(vector: &[f32]) -> f64 {
    // Separate sums, which the processor adds at once.
    let mut lanes = [0.0; 8];
    let (whole, rest) = vector.as_chunks::<8>();
    for chunk in whole {
        lanes
            .iter_mut()
            .zip(chunk)
            .for_each(|(sum, &value)| *sum += f64::from(value).powi(2));
    }
    lanes
        .into_iter()
        .chain(rest.iter().map(|&value| f64::from(value).powi(2)))
        .sum::<f64>()
        .sqrt()
}

/// For numbers below 2⁵¹; a whole one may lose 1. Unlike `as`, this is done for several at once.
fn towards_zero(number: f64) -> i64 {
    // The last bit of a float of this size is worth 1.
    const WHOLE: f64 = (3_u64 << 51) as f64;
    (number - 0.5_f64.copysign(number) + WHOLE)
        .to_bits()
        .wrapping_sub(WHOLE.to_bits()) as i64
}

impl Mechanism {
    pub fn zeros(&self) -> Sum {
        Sum(vec![0; self.len + 1])
    }

    /// Adds this many units with the same vector. One of another length, or with anything but
    /// numbers, counts as zeros. Rounding is towards zero, so it never lengthens a vector.
    /// Returns whether it was clipped.
    pub fn add(&self, sum: &mut Sum, vector: &[f32], units: u32) -> bool {
        sum.0[self.len] += COUNT * i64::from(units);
        let norm = norm(vector);
        if vector.len() == self.len && norm.is_finite() {
            let scale = f64::from(units) * VECTOR / norm.max(self.clip);
            sum.0.iter_mut().zip(vector).for_each(|(sum, &value)| {
                *sum = sum.wrapping_add(towards_zero(f64::from(value) * scale))
            });
        }
        norm > self.clip
    }

    fn sigma(&self) -> u64 {
        (accountant::multiplier(self.cost) * SENSITIVITY).ceil() as u64
    }

    /// The discrete Gaussian noise for one holder's answer. Zeros in a study without noise.
    pub fn noise(&self, rng: &mut Csprng) -> Sum {
        match self.sigma() {
            0 => self.zeros(),
            sigma => Sum((0..=self.len).map(|_| rng.gaussian(sigma)).collect()),
        }
    }

    /// Scales a sum back. Each of the `holders` has added all of the noise.
    pub fn total(&self, sum: &Sum, holders: usize) -> Total {
        let sigma = self.sigma() as f64 * (holders as f64).sqrt();
        let scale = self.clip / VECTOR;
        Total {
            values: sum.0[..self.len]
                .iter()
                .map(|&value| value as f64 * scale)
                .collect(),
            units: sum.0[self.len] as f64 / COUNT as f64,
            noise: sigma * scale,
            rounding: scale * (sum.0[self.len] / COUNT).max(0) as f64,
            units_noise: sigma / COUNT as f64,
        }
    }
}
