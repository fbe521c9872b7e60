//! What a statistic measures in each of its groups: the numbers of a row, and their meaning in a total.

use crate::{report::counted, terms::Column};
use serde::{Deserialize, Serialize};

const QUANTILE_BINS: usize = 50;
const QUANTILES: [u8; 5] = [10, 25, 50, 75, 90];

/// Columns are named by their place in the terms.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    Count,
    Sum(usize),
    Mean(usize),
    Variance(usize),
    Quantiles(usize),
}

impl Measure {
    pub(super) fn column(self) -> Option<usize> {
        match self {
            Self::Count => None,
            Self::Sum(at) | Self::Mean(at) | Self::Variance(at) | Self::Quantiles(at) => Some(at),
        }
    }

    pub(super) fn is_sum(self) -> bool {
        matches!(self, Self::Sum(_))
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Count => "count",
            Self::Sum(_) => "sum",
            Self::Mean(_) => "mean",
            Self::Variance(_) => "variance",
            Self::Quantiles(_) => "quantiles",
        }
    }

    /// The numbers that one group takes in the vector.
    pub(super) fn len(self) -> usize {
        match self {
            Self::Count | Self::Sum(_) => 1,
            Self::Mean(_) => 2,
            Self::Variance(_) => 3,
            Self::Quantiles(_) => QUANTILE_BINS,
        }
    }

    /// Adds a vector no longer than `weight` to the numbers of a row's group.
    pub(super) fn add(self, columns: &[Column], row: &[f64], weight: f64, group: &mut [f64]) {
        match self {
            Self::Count => group[0] += weight,
            Self::Sum(at) => group[0] += weight * row[at] / columns[at].kind.magnitude(),
            Self::Mean(at) | Self::Variance(at) => {
                // Chebyshev's polynomials, which each use the whole range from −1 to 1.
                let centred = 2.0 * columns[at].kind.scaled(row[at]) - 1.0;
                let moments = [1.0, centred, 2.0 * centred * centred - 1.0];
                for (sum, moment) in group.iter_mut().zip(moments) {
                    *sum += weight * moment / (self.len() as f64).sqrt();
                }
            }
            Self::Quantiles(at) => {
                // A number on a border belongs to the upper bin.
                let kind = &columns[at].kind;
                let place = kind.scaled(row[at] + kind.rounding()) * QUANTILE_BINS as f64;
                group[(place as usize).min(QUANTILE_BINS - 1)] += weight;
            }
        }
    }

    /// The values of a group with their ranges, and their labels if there are several.
    /// Each number of `group` is off by up to `margin`.
    pub(super) fn values(
        self,
        columns: &[Column],
        group: &[f64],
        margin: f64,
    ) -> Vec<(Option<String>, [f64; 3])> {
        let range = match self {
            Self::Count => counted(group[0], margin),
            Self::Sum(at) => [0.0, -margin, margin]
                .map(|error| (group[0] + error) * columns[at].kind.magnitude()),
            Self::Mean(at) => {
                mean(group[0], group[1], margin).map(|share| columns[at].kind.unscaled(share))
            }
            Self::Variance(at) => {
                variance(group, margin).map(|share| share * columns[at].kind.span().powi(2))
            }
            Self::Quantiles(at) => {
                return Vec::from(QUANTILES.map(|percent| {
                    let shares = quantile(group, f64::from(percent) / 100.0, margin);
                    (
                        Some(format!("{percent} %")),
                        shares.map(|share| columns[at].kind.unscaled(share)),
                    )
                }));
            }
        };
        vec![(None, range)]
    }
}

/// Where the counts reach `rank`, from 0 to 1.
fn position(counts: &[f64], rank: f64) -> f64 {
    let mut below = 0.0;
    for (at, &count) in counts.iter().enumerate() {
        if count > 0.0 && below + count >= rank {
            return if rank > 0.0 {
                (at as f64 + (rank - below) / count) / counts.len() as f64
            } else {
                0.0
            };
        }
        below += count;
    }
    1.0
}

/// The value and its bounds, from 0 to 1. These include the width of a bin.
fn quantile(counts: &[f64], share: f64, margin: f64) -> [f64; 3] {
    let bins = counts.len() as f64;
    let rank = share * counts.iter().sum::<f64>();
    let at = position(counts, rank);
    let error =
        0.01 + margin * (bins * (at * (1.0 - share).powi(2) + (1.0 - at) * share.powi(2))).sqrt();
    [
        at,
        (position(counts, rank - error) * bins).floor() / bins,
        (position(counts, rank + error) * bins).ceil() / bins,
    ]
}

/// The same for a mean, by the first order of a quotient's error.
fn mean(count: f64, sum: f64, margin: f64) -> [f64; 3] {
    if count <= margin {
        return [0.5, 0.0, 1.0];
    }
    let centred = (sum / count).clamp(-1.0, 1.0);
    let error = margin * centred.hypot(1.0) / count;
    [centred, centred - error, centred + error].map(|value| (value + 1.0) / 2.0)
}

/// The same for the variance of a sample, which is divided by one less than the count.
fn variance(moments: &[f64], margin: f64) -> [f64; 3] {
    let count = moments[0] * 3_f64.sqrt();
    if moments[0] <= margin || count < 1.5 {
        return [0.25, 0.0, 0.5];
    }
    let [first, second] = [moments[1], moments[2]].map(|sum| (sum / moments[0]).clamp(-1.0, 1.0));
    let value = (second + 1.0) / 2.0 - first * first;
    let slope = (2.0 * first * first - second / 2.0)
        .hypot(2.0 * first)
        .hypot(0.5);
    let relative = margin / moments[0];
    let error = relative * (slope + relative);
    [value, value - error, value.max(0.0) + error]
        .map(|value| value.clamp(0.0, 1.0) / 4.0 * count / (count - 1.0))
}
