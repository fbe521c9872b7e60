//! Compares our figures with those of another system.
//!
//! The speed of a machine drifts. So a ratio is only ever taken within a pair of runs that followed
//! each other, and a pair is void if other processes disturbed either run.

use crate::measure::finish;
use crate::{Policy, Sizes, Work, median};
use anyhow::{Context, Result, ensure};
use serde::Serialize;
use serde_json::Value;
use std::path::Path;
use tokio::process::Command;

/// The policies under which a comparison measures `work`.
pub fn policies(work: Work) -> &'static [Policy] {
    const TWICE: Policy = Policy::Replicas(2);
    match work {
        Work::Noop => &[TWICE, Policy::Audits],
        Work::Latency => &[Policy::Audits, Policy::Local],
        Work::Primes => &[TWICE, Policy::Audits, Policy::Local],
        Work::Mandel | Work::MandelScalar | Work::Data | Work::Failure | Work::Stall => &[TWICE],
        Work::PrimesFine | Work::Liar | Work::Growth | Work::Auction | Work::Idle => {
            &[Policy::Audits]
        }
    }
}

/// The figures that a comparison shows.
fn figures(work: Work) -> &'static [&'static str] {
    match work {
        Work::Noop => &["tasks_per_s", "cpu_us_per_task"],
        Work::Latency => &["p50_ms", "ended_p50_ms", "folder_p50_ms"],
        Work::Primes => &["efficiency", "s"],
        Work::PrimesFine => &["s", "executions_per_task"],
        Work::Mandel | Work::MandelScalar => &["efficiency"],
        Work::Data => &["MB_per_s"],
        Work::Failure | Work::Stall => &["ratio", "job_ratio"],
        Work::Liar => &["wrong", "executions_per_task"],
        Work::Growth => &["rss_MiB", "disk_MB", "write_ratio", "rate_ratio"],
        Work::Auction => &["heard_ms", "lease_ms", "standing_ms"],
        Work::Idle => &["rss_MiB", "cpu_percent", "wake_ups_per_s", "MB_per_h"],
    }
}

/// Runs a script of `peers/` and returns its figures, or null if its system lacks the work.
pub async fn run_script(
    python: &Path,
    script: &Path,
    work: Work,
    workers: u16,
    sizes: Sizes,
) -> Result<Value> {
    let name = match work {
        Work::Stall | Work::Liar | Work::Growth | Work::Auction | Work::Idle => {
            return Ok(Value::Null);
        }
        Work::MandelScalar => Work::Mandel.to_string(),
        _ => work.to_string(),
    };
    let mut command = Command::new(python);
    command.arg(script).args([
        format!("--works={name}"),
        format!("--workers={}", work.workers(workers)),
        format!("--tasks={}", sizes.noop),
        format!("--cpu-tasks={}", sizes.cpu),
        format!("--data-tasks={}", sizes.data),
    ]);
    let stdout = String::from_utf8(finish(command).await?)?;
    let line = stdout.lines().last().unwrap_or_default();
    let all: Value = serde_json::from_str(line).context("the script's last line is not JSON")?;
    Ok(all[name].clone())
}

/// The pairs of runs of one work under one policy.
#[derive(Debug)]
pub struct Series {
    pub work: Work,
    pub policy: Policy,
    pairs: Vec<[Value; 2]>,
}

/// One figure of a [`Series`], over the pairs that are not void.
#[derive(Debug, Serialize)]
pub struct Row {
    pub work: Work,
    pub policy: String,
    pub figure: &'static str,
    pub ours: Option<Spread>,
    pub theirs: Option<Spread>,
    /// Ours divided by theirs, pair by pair.
    pub ratio: Option<Spread>,
    /// The number of pairs that do not count.
    pub void: usize,
}

/// How a figure varied between rounds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Spread {
    pub min: f64,
    pub median: f64,
    pub max: f64,
}

impl Spread {
    fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        Some(Self {
            min: *values.first()?,
            median: median(&values)?,
            max: *values.last()?,
        })
    }
}

impl Series {
    /// A series without runs.
    pub fn new(work: Work, policy: Policy) -> Self {
        Self {
            work,
            policy,
            pairs: Vec::new(),
        }
    }

    /// Adds a pair; `theirs` may be null. Fails if an output is wrong, or if the two differ.
    pub fn add(&mut self, ours: Value, theirs: Value) -> Result<()> {
        ensure!(
            ours["right"] == true,
            "our output is wrong; please report this bug"
        );
        ensure!(
            theirs.is_null() || (theirs["right"] == true && theirs["sha256"] == ours["sha256"]),
            "the other system's output differs from ours; use the script of this release"
        );
        self.pairs.push([ours, theirs]);
        Ok(())
    }

    /// The summary. A pair is void if others kept more than `others_max` cores busy in either run.
    pub fn rows(&self, others_max: f64) -> Vec<Row> {
        figures(self.work)
            .iter()
            .map(|figure| self.row(figure, others_max))
            .collect()
    }

    fn row(&self, figure: &'static str, others_max: f64) -> Row {
        // The other systems start no command and write no result folder, so they have only one
        // latency.
        let their_figure = figure
            .trim_start_matches("folder_")
            .trim_start_matches("ended_");
        let counted: Vec<_> = self
            .pairs
            .iter()
            .filter(|pair| {
                pair.iter()
                    .all(|run| run["others_cores"].as_f64() <= Some(others_max))
            })
            .filter_map(|[ours, theirs]| {
                Some((ours[figure].as_f64()?, theirs[their_figure].as_f64()))
            })
            .collect();
        let ratios = counted
            .iter()
            .filter_map(|&(ours, theirs)| Some(ours / theirs?));
        Row {
            work: self.work,
            policy: self.policy.to_string(),
            figure,
            ours: Spread::of(counted.iter().map(|&(ours, _)| ours).collect()),
            theirs: Spread::of(counted.iter().filter_map(|&(_, theirs)| theirs).collect()),
            ratio: Spread::of(ratios.collect()),
            void: self.pairs.len() - counted.len(),
        }
    }
}
