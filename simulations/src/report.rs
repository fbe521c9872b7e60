//! The report on a run: a table for people, and JSON for `compare`.

use crate::{World, checkers::Violation, scenario::Expected};
use pocketmesh_types::JobId;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt::Write as _};

/// The report on a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Report {
    pub scenario: String,
    pub about: String,
    pub seed: u64,
    pub command: String,
    /// A fingerprint of the order of all events. Equal runs have equal fingerprints.
    pub fingerprint: String,
    /// A fingerprint of the bytes of all direct messages. It also changes when names on the wire
    /// change.
    pub contents: String,
    pub peers: u64,
    /// The length of the run in virtual seconds.
    pub seconds: f64,
    pub figures: BTreeMap<String, f64>,
    /// The samples of each measure.
    pub samples: BTreeMap<String, Vec<f64>>,
    /// Direct messages by kind: count and bytes.
    pub direct: BTreeMap<String, (u64, u64)>,
    /// The first violations that were found.
    pub violations: Vec<String>,
    /// The number of all violations.
    pub violations_in_all: u64,
    pub violations_by_checker: BTreeMap<String, u64>,
    /// The state of some jobs that should have settled.
    pub stuck: Vec<String>,
    /// Expectations of the scenario that are not met.
    pub unmet: Vec<String>,
    /// How long the run took on this machine, in seconds. The seed does not decide this.
    pub took_s: f64,
    /// The peak memory of the process, in MiB.
    pub rss_mib: f64,
}

/// How a run was started, and what it took.
#[derive(Debug, Clone, Default)]
pub struct RunInfo {
    pub scenario: String,
    /// The command that repeats the run.
    pub command: String,
    /// The time on this machine, in seconds.
    pub took_s: f64,
    pub rss_mib: f64,
}

impl Report {
    /// Reports on a world whose run has ended.
    pub fn of(world: &World, how: RunInfo) -> Self {
        let mut figures: BTreeMap<String, f64> = BTreeMap::new();
        let counted = world
            .meter
            .figures(&world.overlay)
            .into_iter()
            .chain(world.checkers.figures());
        figures.extend(counted.map(|(name, value)| (name.to_owned(), value)));
        let samples = owned(&world.meter.samples);
        for (name, values) in &samples {
            for (suffix, share) in [("p50", 0.5), ("p95", 0.95)] {
                figures.insert(format!("{name}_{suffix}"), quantile(values, share));
            }
        }
        let unmet = world
            .plan
            .expect
            .iter()
            .filter_map(|expected| unmet(expected, &figures))
            .collect();
        let violations = &world.checkers.violations;
        let kinds = world.meter.sent.iter();
        Self {
            scenario: how.scenario,
            about: world.plan.about.clone(),
            seed: world.seed,
            command: how.command,
            fingerprint: format!("{:016x}", world.meter.fingerprint),
            contents: format!("{:016x}", world.meter.contents),
            peers: world.nodes.len() as u64,
            seconds: world.core.now as f64 / 1e6,
            figures,
            samples,
            direct: kinds
                .map(|(kind, sent)| (kind.name().to_owned(), *sent))
                .collect(),
            violations: violations.first.iter().map(line_of).collect(),
            violations_in_all: violations.count,
            violations_by_checker: owned(&violations.by_checker),
            stuck: world
                .checkers
                .open()
                .iter()
                .take(STUCK_SHOWN)
                .filter_map(|job| stuck(world, job))
                .collect(),
            unmet,
            took_s: how.took_s,
            rss_mib: how.rss_mib,
        }
    }

    /// Whether there are no violations and all expectations are met.
    pub fn passed(&self) -> bool {
        self.violations_in_all == 0 && self.unmet.is_empty()
    }

    /// A figure by name; 0 if it was not counted.
    pub fn figure(&self, name: &str) -> f64 {
        self.figures.get(name).copied().unwrap_or_default()
    }

    /// The report as a table for people.
    pub fn table(&self) -> String {
        let mut text = format!(
            "{}, seed {}: {}\n{} peers, {:.0} s of virtual time, {:.0} peer-hours\n\n",
            self.scenario,
            self.seed,
            self.about,
            self.peers,
            self.seconds,
            self.figure("peer_hours")
        );
        let width = self
            .figures
            .keys()
            .map(String::len)
            .max()
            .unwrap_or_default();
        for (name, value) in &self.figures {
            line(&mut text, &format!("  {name:width$}  {}", number(*value)));
        }
        let per_second = self.figure("peer_hours") * 3_600.0 / self.took_s.max(1e-9);
        line(
            &mut text,
            &format!(
                "\n  {:16} {:>12} {:>14}",
                "direct messages", "count", "bytes"
            ),
        );
        for (kind, (count, bytes)) in &self.direct {
            line(&mut text, &format!("  {kind:16} {count:>12} {bytes:>14}"));
        }
        line(
            &mut text,
            &format!(
                "\n{:.1} s on this machine: {} peer-seconds per second, {} events per second, \
                 {:.0} MiB",
                self.took_s,
                number(per_second),
                number(self.figure("events") / self.took_s.max(1e-9)),
                self.rss_mib
            ),
        );
        line(&mut text, &format!("fingerprint {}", self.fingerprint));
        self.verdict(&mut text);
        text
    }

    fn verdict(&self, text: &mut String) {
        if self.passed() {
            return line(text, "\nno violations, and all expectations are met");
        }
        line(
            text,
            &format!(
                "\nFAILED: {} violations, {} expectations not met",
                self.violations_in_all,
                self.unmet.len()
            ),
        );
        for found in self.violations.iter().chain(&self.stuck).chain(&self.unmet) {
            line(text, &format!("  {found}"));
        }
        line(text, &format!("\nto repeat this run:\n  {}", self.command));
    }
}

fn owned<T: Clone>(by_name: &BTreeMap<&str, T>) -> BTreeMap<String, T> {
    let entries = by_name.iter();
    entries
        .map(|(&name, value)| (name.to_owned(), value.clone()))
        .collect()
}

fn line(text: &mut String, line: &str) {
    // Writing to a string cannot fail.
    let _ = writeln!(text, "{line}");
}

/// How many unsettled jobs are described.
const STUCK_SHOWN: usize = 3;

fn stuck(world: &World, job: &JobId) -> Option<String> {
    let facts = world.truth.job(job)?;
    let host = world.core.host(facts.requester);
    let view = host.peer.as_ref().and_then(|peer| peer.jobs().get(job));
    let progress = view.map(|view| view.progress());
    let links = host.links.len();
    // The ballot of one open task says more than the number of open tasks.
    let ballot = view.and_then(|view| {
        view.task_states()
            .iter()
            .find(|(task, _)| !view.finals().contains(**task))
    });
    let lives = view.map(|view| {
        view.live()
            .map(|(lease, granted)| (lease, granted.worker(), granted.quota()))
            .collect::<Vec<_>>()
    });
    let by = facts.requester;
    let number = &facts.job.name;
    Some(format!(
        "peer {by} with {links} connections, job {number}: {progress:?} {ballot:?} {lives:?}"
    ))
}

fn line_of(found: &Violation) -> String {
    format!(
        "{} at {:.3} s: {}",
        found.checker,
        found.at as f64 / 1e6,
        found.what
    )
}

fn unmet(expected: &Expected, figures: &BTreeMap<String, f64>) -> Option<String> {
    let Some(&value) = figures.get(&expected.figure) else {
        return Some(format!(
            "there is no figure `{}`: check `expect` in the scenario",
            expected.figure
        ));
    };
    let min = expected.min.unwrap_or(f64::NEG_INFINITY);
    let max = expected.max.unwrap_or(f64::INFINITY);
    let is_met = (min..=max).contains(&value);
    (!is_met).then(|| {
        format!(
            "`{}` is {}, expected {min} to {max}",
            expected.figure,
            number(value)
        )
    })
}

/// The value below which this share of the values lies; 0 if there are none.
pub fn quantile(values: &[f64], share: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let at = ((sorted.len() as f64 * share) as usize).min(sorted.len().saturating_sub(1));
    sorted.get(at).copied().unwrap_or_default()
}

/// Formats a number for people.
pub fn number(value: f64) -> String {
    match value {
        0.0 => "0".into(),
        v if v.abs() >= 1e7 => format!("{v:.3e}"),
        v if v.fract() == 0.0 => format!("{v:.0}"),
        v if v.abs() >= 100.0 => format!("{v:.1}"),
        v if v.abs() >= 0.01 => format!("{v:.4}"),
        v => format!("{v:.2e}"),
    }
}
