//! Statistics as sums. Each gives a row a vector no longer than 1, and they stand side by side.

use crate::{
    sum::Total,
    terms::{Column, Kind, Statistic},
};
use pocketmesh_types::study::Figure;
use std::f64::consts::FRAC_1_SQRT_2;

const QUANTILE_BINS: usize = 50;
const QUANTILES: [u8; 5] = [10, 25, 50, 75, 90];

impl Kind {
    /// Maps a number from its bounds to the range from 0 to 1.
    pub(crate) fn scaled(&self, cell: f32) -> f64 {
        let Self::Number { min, max } = self else {
            return cell.into();
        };
        ((f64::from(cell) - min) / (max - min)).clamp(0.0, 1.0)
    }

    pub(crate) fn unscaled(&self, share: f64) -> f64 {
        let Self::Number { min, max } = self else {
            return share;
        };
        min + share.clamp(0.0, 1.0) * (max - min)
    }

    fn bins(&self, bins: usize) -> usize {
        if let Self::Category(all) = self {
            all.len()
        } else {
            bins
        }
    }

    /// A number on a border belongs to the upper bin, although it was rounded to 32 bits.
    fn bin(&self, cell: f32, bins: usize) -> Option<usize> {
        let place = if let Self::Category(_) = self {
            cell.into()
        } else {
            self.scaled(cell.next_up()) * bins as f64
        };
        (!cell.is_nan()).then_some((place as usize).min(self.bins(bins) - 1))
    }

    fn label(&self, bin: usize, bins: usize) -> String {
        let border = |at: usize| self.unscaled(at as f64 / bins as f64) as f32;
        if let Self::Category(all) = self {
            all[bin].clone()
        } else {
            format!("{} to {}", border(bin), border(bin + 1))
        }
    }
}

/// The numbers that a statistic takes in the vector.
pub fn len(columns: &[Column], statistic: Statistic) -> usize {
    match statistic {
        Statistic::Count => 1,
        Statistic::Mean(_) => 2,
        Statistic::Histogram { column, bins } => columns[column].kind.bins(bins),
        Statistic::Quantiles(_) => QUANTILE_BINS,
        Statistic::Cross {
            columns: both,
            bins,
        } => both.map(|at| columns[at].kind.bins(bins)).iter().product(),
    }
}

/// Adds a row with this weight. An empty cell adds nothing.
pub fn add(
    columns: &[Column],
    all: &[Statistic],
    row: &[f32],
    weight: f32,
    mut vector: &mut [f32],
) {
    let bin = |at: usize, bins| columns[at].kind.bin(row[at], bins);
    for &statistic in all {
        let (part, rest) = vector.split_at_mut(len(columns, statistic));
        vector = rest;
        let place = match statistic {
            Statistic::Count => Some(0),
            Statistic::Mean(at) if row[at].is_nan() => None,
            Statistic::Mean(at) => {
                part[0] += weight * FRAC_1_SQRT_2 as f32;
                part[1] += weight
                    * (FRAC_1_SQRT_2 * (2.0 * columns[at].kind.scaled(row[at]) - 1.0)) as f32;
                None
            }
            Statistic::Histogram { column, bins } => bin(column, bins),
            Statistic::Quantiles(at) => bin(at, QUANTILE_BINS),
            Statistic::Cross {
                columns: [a, b],
                bins,
            } => bin(a, bins)
                .zip(bin(b, bins))
                .map(|(down, across)| down * columns[b].kind.bins(bins) + across),
        };
        if let Some(place) = place {
            part[place] += weight;
        }
    }
}

impl Statistic {
    pub fn title(self, columns: &[Column]) -> String {
        match self {
            Self::Count => "count".into(),
            Self::Mean(at) => format!("mean of {}", columns[at].name),
            Self::Histogram { column, .. } => format!("histogram of {}", columns[column].name),
            Self::Quantiles(at) => format!("quantiles of {}", columns[at].name),
            Self::Cross {
                columns: [a, b], ..
            } => format!("table of {} by {}", columns[a].name, columns[b].name),
        }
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

/// The rows of the researcher's table, each with its 95 % interval.
pub fn figures(columns: &[Column], all: &[Statistic], total: &Total) -> Vec<Figure> {
    let counted = |count: f64| {
        [count, count - total.error(), count + total.error()].map(|value| value.max(0.0).round())
    };
    let mut values = &total.values[..];
    let mut figures = Vec::new();
    for &statistic in all {
        let (part, rest) = values.split_at(len(columns, statistic));
        values = rest;
        let mut push = |of: String, [value, low, high]: [f64; 3]| {
            figures.push(Figure {
                statistic: statistic.title(columns),
                of,
                value,
                low,
                high,
            })
        };
        match statistic {
            Statistic::Count => push(String::new(), counted(part[0])),
            Statistic::Mean(at) => push(
                String::new(),
                mean(part[0], part[1], total.error()).map(|share| columns[at].kind.unscaled(share)),
            ),
            Statistic::Histogram { column, bins } => {
                part.iter().enumerate().for_each(|(bin, &count)| {
                    push(columns[column].kind.label(bin, bins), counted(count))
                });
            }
            Statistic::Quantiles(at) => {
                for percent in QUANTILES {
                    push(
                        format!("{percent} %"),
                        quantile(part, f64::from(percent) / 100.0, total.error())
                            .map(|share| columns[at].kind.unscaled(share)),
                    );
                }
            }
            Statistic::Cross {
                columns: both,
                bins,
            } => {
                let [down, across] = both.map(|at| &columns[at].kind);
                for (at, &count) in part.iter().enumerate() {
                    push(
                        format!(
                            "{}, {}",
                            down.label(at / across.bins(bins), bins),
                            across.label(at % across.bins(bins), bins)
                        ),
                        counted(count),
                    );
                }
            }
        }
    }
    figures
}
