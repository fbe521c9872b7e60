//! Says what a job will take, as soon as its first tasks show that, and later what has changed.

use crate::{
    run::lines::{ID_DIGITS, row},
    summary::{gain, trust},
};
use pocketmesh_api::{CheckedBy, Estimate, JobSummary, Promise, Spending};
use pocketmesh_cli::format::{
    quantity::{about, count, nano_roughly},
    spending::if_priced,
};
use pocketmesh_types::Regime;
use std::time::Duration;

/// The time of a task has changed if it is this many times what was said, or this part of it.
const CHANGE_MIN: u64 = 2;
/// The same holds for the time of a job, if it also differs by this many milliseconds.
const WHOLE_CHANGE_MS_MIN: u64 = 60_000;
/// A job that takes longer is no small one. Strangers are asked only if it takes a minute. *Guess*.
const BRIEF_FOR: Duration = Duration::from_secs(10);
/// A person may want to close a laptop before a job of this many milliseconds ends. *Guess*.
const LONG_MS: u64 = 10 * 60_000;

/// Names a job that begins.
pub fn opening(id: &str, tasks: u32) -> String {
    let tasks = count(tasks.into(), "task");
    row("job", format!("{}, {tasks}", &id[..ID_DIGITS]))
}

/// What a person was told about a job. Later only changes are told, each in one line.
#[derive(Debug, Default)]
pub struct Forecast {
    /// The price and who can read the data, while the job is too small for these to matter.
    held: Option<String>,
    /// Whether the job is known to stay in the fleet.
    fleet_only: bool,
    /// How results are checked.
    checked_by: Option<CheckedBy>,
    /// The last line about errors, without the reason for a change.
    errors: Option<String>,
    /// The processor time of one task, in microseconds.
    task_us: Option<u64>,
    /// The time of the whole job, in milliseconds.
    whole_ms: Option<u64>,
    /// Whether the standard output was printed while it was written.
    pub has_printed: bool,
    /// Whether the standard error of the only task was shown, if that has failed.
    pub has_errors: bool,
}

impl Forecast {
    /// Tells nothing, not even the `terms`, while the job is short and no stranger works for it.
    pub fn brief(terms: String, fleet_only: bool) -> Self {
        Self {
            held: Some(terms),
            fleet_only,
            ..Self::default()
        }
    }

    /// Whether that still holds.
    pub fn is_brief(&self) -> bool {
        self.held.is_some()
    }

    /// The lines of the terms, once, if that no longer holds after the person has `waited`.
    pub fn due_terms(&mut self, job: &JobSummary, waited: Duration) -> Vec<String> {
        let expected = job.estimate.map_or(0, |estimate| estimate.here_ms);
        let is_short =
            job.state.is_final() || waited.max(Duration::from_millis(expected)) < BRIEF_FOR;
        // The first stranger brings a regime.
        let is_at_home = job.regime == CheckedBy::Audits(Regime::Unknown) && job.owed.0 == 0;
        if is_short && (self.fleet_only || is_at_home) {
            return Vec::new();
        }
        self.release()
    }

    /// The lines of the terms, if they were held back until now.
    pub fn release(&mut self) -> Vec<String> {
        self.held
            .take()
            .unwrap_or_default()
            .lines()
            .map(Into::into)
            .collect()
    }

    /// Whether the person was told that the job is long, and it may leave the fleet.
    pub fn suits_custodian(&self) -> bool {
        !self.fleet_only && self.whole_ms >= Some(LONG_MS)
    }

    /// Whether there is something new to tell.
    pub fn is_outdated(&self, job: &JobSummary) -> bool {
        let has_estimate = job.estimate.is_some_and(|estimate| self.is_new(estimate));
        // The pace of a job that waits says nothing about its tasks.
        let has_estimate = has_estimate && job.waits_for.is_none();
        !self.is_brief() && !job.state.is_final() && (has_estimate || self.has_other_checks(job))
    }

    /// Says what the person has not heard yet.
    pub fn update(
        &mut self,
        job: &JobSummary,
        promise: &Promise,
        spending: &Spending,
    ) -> Vec<String> {
        let mut lines = Vec::new();
        let has_other_checks = self.has_other_checks(job);
        if let Some(estimate) = job.estimate.filter(|&estimate| self.is_new(estimate)) {
            let has_other_tasks = self.has_other_tasks(estimate);
            self.whole_ms = Some(whole_ms(&estimate));
            match self.task_us.replace(estimate.task_us) {
                None => {
                    lines.extend([
                        row("task", format!("about {}", task(&estimate))),
                        row("expect", time(&estimate)),
                        row("", cost(&estimate, spending)),
                    ]);
                    let why = gain::why_little(&estimate, promise);
                    lines.extend(why.iter().map(|line| row("", line)));
                }
                Some(before) if has_other_tasks => {
                    lines.push(row("expect", changed_time(&estimate, before)));
                }
                Some(_) => lines.push(row("expect", format!("now {}", time(&estimate)))),
            }
        }
        if has_other_checks {
            let before = self.checked_by.replace(promise.regime);
            let why = before.map_or("", |before| reason(before, promise.regime));
            let errors = trust::errors(promise);
            let line = row("checks", &errors);
            if !self.has_said(&line) {
                lines.push(row("checks", format!("{why}{errors}")));
                self.errors = Some(line);
            }
        }
        lines
    }

    /// Whether this line would repeat what was last said about errors.
    pub fn has_said(&self, line: &str) -> bool {
        self.errors.as_deref() == Some(line)
    }

    fn is_new(&self, estimate: Estimate) -> bool {
        let now = whole_ms(&estimate);
        let differs =
            |before| has_changed(before, now) && now.abs_diff(before) >= WHOLE_CHANGE_MS_MIN;
        self.has_other_tasks(estimate) || self.whole_ms.is_some_and(differs)
    }

    fn has_other_tasks(&self, estimate: Estimate) -> bool {
        self.task_us
            .is_none_or(|before| has_changed(before, estimate.task_us))
    }

    /// Whether results are not checked as the person was told.
    ///
    /// In the beginning only the owner's devices work. Nothing is said about that before it is
    /// known whether they finish the job alone.
    fn has_other_checks(&self, job: &JobSummary) -> bool {
        let is_known = job.regime != CheckedBy::Audits(Regime::Unknown) || job.estimate.is_some();
        is_known && self.checked_by != Some(job.regime)
    }
}

fn has_changed(before: u64, now: u64) -> bool {
    before.max(now) >= before.min(now).saturating_mul(CHANGE_MIN)
}

fn whole_ms(estimate: &Estimate) -> u64 {
    let shared = estimate.mesh_ms.or(estimate.fleet_ms);
    shared.unwrap_or(estimate.here_ms)
}

/// Why results are checked in another way than before.
fn reason(before: CheckedBy, now: CheckedBy) -> &'static str {
    match (before, now) {
        // Nothing else makes the daemon forget how it checks a job.
        (_, CheckedBy::Audits(Regime::Unknown)) => "after a restart: ",
        (CheckedBy::Audits(Regime::Small), _) => "too long to check: ",
        _ => "others help now: ",
    }
}

/// How long one task takes, and how that is known.
pub fn task(estimate: &Estimate) -> String {
    let each = about(Duration::from_micros(estimate.task_us));
    match estimate.runs {
        0 => format!("{each}, by the pace of other devices"),
        runs => format!("{each}, measured on {} here", count(runs.into(), "run")),
    }
}

/// How long the whole job takes on this device, in its fleet, and on the mesh.
pub fn time(estimate: &Estimate) -> String {
    let span = |millis| about(Duration::from_millis(millis));
    let mut text = format!("{} on this device", span(estimate.here_ms));
    if let Some(millis) = estimate.fleet_ms {
        text += &format!(", {} with your fleet", span(millis));
    }
    if let Some(millis) = estimate.mesh_ms {
        text += &format!(", {} with the mesh", span(millis));
    }
    text
}

fn changed_time(estimate: &Estimate, before: u64) -> String {
    let change = if estimate.task_us > before {
        "longer"
    } else {
        "less"
    };
    let each = about(Duration::from_micros(estimate.task_us));
    let all = about(Duration::from_millis(whole_ms(estimate)));
    format!("now {all} for the job; a task takes {each}, {change} than at first")
}

/// What the job takes from strangers, and what they get for it.
fn cost(estimate: &Estimate, spending: &Spending) -> String {
    if estimate.strangers_ms == 0 {
        return "no cost".into();
    }
    let processor = about(Duration::from_millis(estimate.strangers_ms));
    let mut text = format!("{processor} of others' processor time");
    if let Some(expected) = if_priced(spending.expected) {
        text += &format!(", about {} nano-credits", nano_roughly(expected));
    }
    if let Some(budget) = spending.budget {
        text += &format!(", at most {}", nano_roughly(budget));
    }
    text
}
