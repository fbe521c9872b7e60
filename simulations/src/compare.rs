//! Compares the reports of two runs: ratios, with 95 % intervals where there are enough samples.

use crate::{
    report::{Report, number},
    rng::SimRng,
};
use std::fmt::Write as _;

/// The number of bootstrap resamples.
const RESAMPLES: usize = 1_000;
/// The most values drawn per resample. More would hardly narrow the interval.
const DRAWN_MAX: usize = 2_000;

/// The ratio of two means with its 95 % bootstrap interval.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Ratio {
    /// The second mean divided by the first.
    pub ratio: f64,
    /// The 2.5th percentile.
    pub low: f64,
    /// The 97.5th percentile.
    pub high: f64,
}

/// The ratio of the means of `after` and `before`.
pub fn ratio(before: &[f64], after: &[f64], rng: &mut SimRng) -> Option<Ratio> {
    if before.len() < 2 || after.len() < 2 || mean(before) == 0.0 {
        return None;
    }
    let mut drawn = |values: &[f64]| {
        let count = values.len().min(DRAWN_MAX);
        let sum: f64 = (0..count).map(|_| values[rng.index(values.len())]).sum();
        sum / count as f64
    };
    let mut ratios: Vec<f64> = (0..RESAMPLES)
        .map(|_| drawn(after) / drawn(before).max(f64::MIN_POSITIVE))
        .collect();
    ratios.sort_by(f64::total_cmp);
    let at = |share: f64| ratios[((RESAMPLES as f64 * share) as usize).min(RESAMPLES - 1)];
    Some(Ratio {
        ratio: mean(after) / mean(before),
        low: at(0.025),
        high: at(0.975),
    })
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len().max(1) as f64
}

/// Both reports side by side.
pub fn table(before: &Report, after: &Report) -> String {
    let mut rng = SimRng::new(0, "bootstrap");
    let mut text = format!(
        "before: {}, seed {}, {} peers\nafter:  {}, seed {}, {} peers\n\n",
        before.scenario, before.seed, before.peers, after.scenario, after.seed, after.peers
    );
    row(&mut text, &["measure", "before", "after", "ratio", "95 %"]);
    for (name, values) in &before.samples {
        let Some(others) = after.samples.get(name) else {
            continue;
        };
        let Some(found) = ratio(values, others, &mut rng) else {
            continue;
        };
        let interval = format!("{:.3} to {:.3}", found.low, found.high);
        let one = number(mean(values));
        let other = number(mean(others));
        let (name, ratio) = (format!("mean of {name}"), format!("{:.3}", found.ratio));
        row(&mut text, &[&name, &one, &other, &ratio, &interval]);
    }
    for (name, &value) in &before.figures {
        let Some(&other) = after.figures.get(name) else {
            continue;
        };
        let ratio = if value == 0.0 {
            "-".to_owned()
        } else {
            format!("{:.3}", other / value)
        };
        row(
            &mut text,
            &[name, &number(value), &number(other), &ratio, ""],
        );
    }
    text
}

fn row(text: &mut String, cells: &[&str; 5]) {
    let [name, before, after, ratio, interval] = cells;
    // Writing to a string cannot fail.
    let _ = writeln!(
        text,
        "{name:40} {before:>14} {after:>14} {ratio:>9}  {interval}"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_contains_the_ratio_and_narrows_with_more_samples() {
        let mut rng = SimRng::new(5, "test");
        let mut draw = |count: usize, mean: f64| {
            (0..count)
                .map(|_| rng.exponential(mean))
                .collect::<Vec<f64>>()
        };
        let few = draw(50, 1.0);
        let many = draw(2_000, 1.0);
        let twice = draw(2_000, 2.0);
        let mut rng = SimRng::new(6, "test");
        let wide = ratio(&few, &twice, &mut rng).unwrap();
        let narrow = ratio(&many, &twice, &mut rng).unwrap();
        assert!((narrow.low..narrow.high).contains(&2.0), "{narrow:?}");
        assert!(wide.high - wide.low > narrow.high - narrow.low);
    }
}
