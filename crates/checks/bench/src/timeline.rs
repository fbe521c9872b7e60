//! The steps from an offer to a lease, read from the logs of daemons that share one clock.

use crate::median;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

/// The `RUST_LOG` with which a daemon logs these steps. Without the level, each `log::trace!` in a
/// library would consult the filter.
pub const LOG_FILTER: &str = "timeline=debug";

/// The Unix times between which a job had the mesh to itself.
pub type Span = Range<Duration>;

/// The names and Unix times of the steps of all daemons, the earliest first.
pub struct Timeline(Vec<(String, Duration)>);

impl Timeline {
    /// Reads the logs in the data folders that `mesh` contains.
    pub fn read(mesh: &Path) -> Result<Self> {
        let mut steps = Vec::new();
        for entry in fs::read_dir(mesh)? {
            // Not every entry is a data folder.
            let log = fs::read_to_string(entry?.path().join("daemon.log")).unwrap_or_default();
            for line in log.lines() {
                steps.push(parse(line).with_context(|| format!("a daemon logged: {line}"))?);
            }
        }
        steps.sort_by_key(|&(_, time)| time);
        Ok(Self(steps))
    }

    /// The figures of jobs that needed `auctions`, and of `repeats` that could do without.
    pub fn figures(&self, workers: usize, auctions: &[Span], repeats: &[Span]) -> Value {
        let since_offer = |step, count| {
            median_of(
                auctions
                    .iter()
                    .map(|job| self.delay_ms(job, "offered", step, count)),
            )
        };
        let standing_ms: Vec<_> = repeats
            .iter()
            .filter(|job| self.times(job, "offered").next().is_none())
            .map(|job| self.delay_ms(job, "granted", "taken", 1))
            .collect();
        let bids = auctions
            .iter()
            .map(|job| self.times(job, "bid").count() as f64);
        json!({
            "bids": median_of(bids),
            "heard_ms": since_offer("heard", (workers * 99).div_ceil(100)),
            "lease_ms": since_offer("granted", 1),
            "taken_ms": since_offer("taken", 1),
            "standing_jobs": standing_ms.len(),
            "standing_ms": median_of(standing_ms),
        })
    }

    /// The time from the first step `from` until `to` has happened `count` times. It is infinite if
    /// that never happens, so that such a job counts as the slowest.
    fn delay_ms(&self, job: &Span, from: &str, to: &str, count: usize) -> f64 {
        let start = self.times(job, from).next();
        let end = self.times(job, to).nth(count - 1);
        let delay = start
            .zip(end)
            .and_then(|(start, end)| end.checked_sub(start));
        delay.map_or(f64::INFINITY, |delay| delay.as_micros() as f64 / 1e3)
    }

    fn times(&self, job: &Span, step: &str) -> impl Iterator<Item = Duration> {
        self.0
            .iter()
            .filter(move |(name, time)| name == step && job.contains(time))
            .map(|&(_, time)| time)
    }
}

fn median_of(values: impl IntoIterator<Item = f64>) -> Option<f64> {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    median(&values)
}

fn parse(line: &str) -> Option<(String, Duration)> {
    let mut words = line.rsplit(' ');
    let time = Duration::from_micros(words.next()?.parse().ok()?);
    Some((words.next()?.into(), time))
}
