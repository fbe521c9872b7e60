//! What the owner of a job must learn even if it ends well: dear workers, and results that were
//! taken back.

use super::wallet::levels_of;
use crate::compute::{
    attempts::Attempts,
    names::{device_name, set_aside},
    results::Results,
};
use pocketmesh_api::{Finding, Retracted, reason};
use pocketmesh_protocol::{Peer, compute::job::view::JobView};
use pocketmesh_types::{
    RangeSet,
    text::{count, quoted},
};
use std::collections::BTreeSet;

/// The most retracted tasks that are listed.
const LISTED_MAX: usize = 1000;
/// The most warnings about running tasks.
const TASK_WARNINGS_MAX: usize = 3;

/// The warnings about a job and its reduction.
pub fn of_job(peer: &Peer, attempts: &Attempts, view: JobView<'_>) -> Vec<Finding> {
    let mut warnings = of_attempts(peer, attempts, view);
    if view.checkpoints().has_lagged() {
        warnings.push(reason::trust::CHECKPOINTS_LAG.finding());
    }
    if view.trust().assumes_independent {
        warnings.push(reason::job::ASSUMES_INDEPENDENT.finding());
    }
    let reopened = reopened(peer, view);
    if reopened > 0 {
        warnings.push(reason::job::RUNS_AGAIN.saying(format!(
            "tasks run again for {} that only refuted workers had computed",
            count(reopened, "final result")
        )));
    }
    let dear_price = |view: JobView<'_>| view.summary(peer.reputation()).dear_price;
    let dearest = levels_of(peer, view).filter_map(dear_price).max();
    if let Some(price) = dearest.max(dear_price(view)) {
        warnings.push(reason::job::DEAR_WORKER.saying(format!(
            "nobody else took the job, so a worker was hired for {} nano-credits per gigafuel, \
             more than other prices justify",
            price.0
        )));
    }
    warnings
}

/// The devices that fail a native job's tasks, and what devices say about those that run.
fn of_attempts(peer: &Peer, attempts: &Attempts, view: JobView<'_>) -> Vec<Finding> {
    let id = view.id();
    let mut warnings = Vec::from_iter(view.attempts().set_aside().map(|device| Finding {
        remedy: format!(
            "`pocketmesh job attempts {}` shows why, and `--exclude {}` keeps other jobs off it",
            id.short(),
            quoted(&device_name(peer, &device))
        ),
        ..reason::job::DEVICE_SET_ASIDE.saying(set_aside(peer, &device))
    }));
    // Most tasks of a job would say the same.
    let mut said = BTreeSet::new();
    for attempt in attempts.outlines(&id) {
        let last = attempt.notes.last();
        if let Some(text) = last.and_then(|note| note.strip_prefix("warning: "))
            && said.len() < TASK_WARNINGS_MAX
            && said.insert(text)
        {
            let (problem, remedy) = text.split_once("; ").unwrap_or((text, ""));
            let problem = format!(
                "task {} on {}: {problem}",
                attempt.index, attempt.device_name
            );
            let mut finding = reason::job::TASK_WARNS.saying(problem);
            if !remedy.is_empty() {
                finding.remedy = remedy.into();
            }
            warnings.push(finding);
        }
    }
    warnings
}

/// The final results that had to run again, in a job and in its reduction.
pub fn reopened(peer: &Peer, view: JobView<'_>) -> u64 {
    let of_levels = levels_of(peer, view).map(|level| level.counts().reopened);
    view.counts().reopened + of_levels.sum::<u64>()
}

/// The final results of a job that have proved wrong. `None` if there are none.
pub fn retracted(results: &Results, view: JobView<'_>) -> Option<Retracted> {
    let retractions = results.retractions();
    let found = retractions.of(&view.id(), view.finals(), view.is_over());
    let listed = |tasks: &RangeSet| {
        let first = tasks.iter().take(LISTED_MAX);
        first.map(|task| view.spec().index_of(task)).collect()
    };
    (!found.tasks.is_empty()).then(|| Retracted {
        results: found.tasks.len(),
        tasks: listed(&found.tasks),
        handed_out: found.handed_out.len(),
        handed_out_tasks: listed(&found.handed_out),
    })
}
