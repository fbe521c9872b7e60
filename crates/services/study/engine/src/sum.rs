//! The private sum: each unit's vector is clipped and rounded, and the integers get noise.
//! specs/protocol/studies.md §2.

use crate::{accountant, noise::Csprng};
use pocketmesh_types::study::Rho;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// No unit moves the integers further than this.
pub const SENSITIVITY: f64 = (1 << 20) as f64;
/// Of that length, these are the parts of its vector, and of the integer that counts units.
/// Their squares leave room for the rounding of floats.
const VECTOR: f64 = 0.99 * SENSITIVITY;
const COUNT: i64 = 1 << 17;
/// If cells are counted, the vector's part is divided into these two.
const VECTOR_BESIDE_CELLS: f64 = 0.95 * SENSITIVITY;
const CELLS: f64 = 0.28 * SENSITIVITY;
/// The unclipped sums of all holders together must not wrap.
const EXACT_MAX: f64 = (1_u64 << 56) as f64;
/// The standard deviations on each side of a 95 % interval.
pub const Z_95: f64 = 1.96;

/// The sizes of one study's sums.
#[derive(Debug, Clone, Copy)]
pub struct Mechanism {
    /// The length of a unit's vector.
    pub len: usize,
    /// The counts of cells that follow it in a sum, before the count of units.
    pub cells: usize,
    pub clip: f64,
    /// The loss of privacy in one round.
    pub cost: Rho,
}

/// The sum of one holder, or of several: the vector, the counts of cells, the count of units, and
/// the count of holders that have not finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sum(pub Vec<i64>);

/// A sum in the units of the vectors.
#[derive(Clone, Default, Serialize, Deserialize)]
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
        Z_95 * self.noise + self.rounding
    }
}

/// The totals of rounds that have asked the same. Their mean has less noise than each.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Average {
    sum: Total,
    rounds: u32,
}

impl Average {
    pub fn add(&mut self, total: &Total) {
        let sum = &mut self.sum;
        sum.values.resize(total.values.len(), 0.0);
        for (sum, value) in sum.values.iter_mut().zip(&total.values) {
            *sum += value;
        }
        sum.units += total.units;
        sum.noise = sum.noise.hypot(total.noise);
        sum.units_noise = sum.units_noise.hypot(total.units_noise);
        sum.rounding += total.rounding;
        self.rounds += 1;
    }

    pub fn mean(&self) -> Total {
        let rounds = f64::from(self.rounds.max(1));
        Total {
            values: self.sum.values.iter().map(|sum| sum / rounds).collect(),
            units: self.sum.units / rounds,
            noise: self.sum.noise / rounds,
            units_noise: self.sum.units_noise / rounds,
            rounding: self.sum.rounding / rounds,
        }
    }
}

/// Bounds a number that is stored in 32 bits. JSON has no infinity, and a poisoned sum must not
/// make a study unreadable.
pub(crate) fn finite(value: f64) -> f64 {
    if value.is_nan() {
        0.0
    } else {
        value.clamp(-1e30, 1e30)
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

/// Adds `scale` times a vector, after clipping it. Returns whether it was longer than `clip`, by
/// more than the rounding of its floats.
fn add_clipped(sums: &mut [i64], vector: &[f32], clip: f64, scale: f64) -> bool {
    let norm = norm(vector);
    if vector.len() == sums.len() && norm.is_finite() {
        let scale = scale * clip / norm.max(clip);
        for (sum, &value) in sums.iter_mut().zip(vector) {
            *sum = sum.wrapping_add(towards_zero(f64::from(value) * scale));
        }
    }
    norm > 1.000_01 * clip
}

impl Mechanism {
    pub fn zeros(&self) -> Sum {
        Sum(vec![0; self.sum_len()])
    }

    /// The integers of a [`Sum`].
    pub fn sum_len(&self) -> usize {
        self.unfinished_at() + 1
    }

    /// What a holder sends in place of a sum that it has not finished.
    pub fn unfinished(&self) -> Sum {
        let mut sum = self.zeros();
        sum.0[self.unfinished_at()] = 1;
        sum
    }

    /// Whether a sum has the rows of all its holders.
    pub fn is_finished(&self, sum: &Sum) -> bool {
        sum.0[self.unfinished_at()] == 0
    }

    fn unfinished_at(&self) -> usize {
        self.units_at() + 1
    }

    fn units_at(&self) -> usize {
        self.len + self.cells
    }

    /// The integer that stands for 1 in a vector.
    fn scale(&self) -> f64 {
        let length = if self.cells == 0 {
            VECTOR
        } else {
            VECTOR_BESIDE_CELLS
        };
        length / self.clip
    }

    /// A cell is in at most one of its column's two counts.
    fn cells_clip(&self) -> f64 {
        (self.cells as f64 / 2.0).max(1.0).sqrt()
    }

    /// Adds this many units with the same vector. One of another length, or with anything but
    /// numbers, counts as zeros. Rounding is towards zero, so it never lengthens a vector.
    /// Returns whether it was clipped.
    pub fn add(&self, sum: &mut Sum, vector: &[f32], units: u32) -> bool {
        sum.0[self.units_at()] += COUNT * i64::from(units);
        let scale = f64::from(units) * self.scale();
        add_clipped(&mut sum.0[..self.len], vector, self.clip, scale)
    }

    /// Adds the counts of one unit's cells, in the same way.
    pub fn add_cells(&self, sum: &mut Sum, shares: &[f32]) {
        let clip = self.cells_clip();
        add_clipped(
            &mut sum.0[self.len..self.units_at()],
            shares,
            clip,
            CELLS / clip,
        );
    }

    /// The sum of vectors that were added without clipping or rounding.
    pub fn exact(&self, values: &[f64], units: usize) -> Sum {
        assert_eq!(
            self.cost,
            Rho::UNLIMITED,
            "noise hides only clipped vectors"
        );
        let mut sum = self.zeros();
        for (sum, value) in sum.0.iter_mut().zip(values) {
            *sum = (value * self.scale()).clamp(-EXACT_MAX, EXACT_MAX).round() as i64;
        }
        sum.0[self.units_at()] = COUNT * units as i64;
        sum
    }

    fn sigma(&self) -> u64 {
        (accountant::multiplier(self.cost) * SENSITIVITY).ceil() as u64
    }

    /// The discrete Gaussian noise for one holder's answer. Zeros in a study without noise.
    pub fn noise(&self, rng: &mut Csprng) -> Sum {
        let mut noise = self.zeros();
        if let sigma @ 1.. = self.sigma() {
            // The last count is of holders, and noise would hide a single one.
            noise.0[..self.unfinished_at()].fill_with(|| rng.gaussian(sigma));
        }
        noise
    }

    /// Scales a sum back. Each of the `holders` has added all of the noise.
    pub fn total(&self, sum: &Sum, holders: usize) -> Total {
        self.part(sum, holders, 0..self.len, self.scale().recip())
    }

    /// The same for the counts of cells.
    pub fn cells_total(&self, sum: &Sum, holders: usize) -> Total {
        self.part(
            sum,
            holders,
            self.len..self.units_at(),
            self.cells_clip() / CELLS,
        )
    }

    fn part(&self, sum: &Sum, holders: usize, places: Range<usize>, scale: f64) -> Total {
        let sigma = self.sigma() as f64 * (holders as f64).sqrt();
        Total {
            values: sum.0[places]
                .iter()
                .map(|&value| value as f64 * scale)
                .collect(),
            units: sum.0[self.units_at()] as f64 / COUNT as f64,
            noise: sigma * scale,
            rounding: scale * (sum.0[self.units_at()] / COUNT).max(0) as f64,
            units_noise: sigma / COUNT as f64,
        }
    }
}
