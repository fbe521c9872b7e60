//! What the owner of a job must learn even if it ends well: dear workers, and results that were
//! taken back.

use super::wallet::levels_of;
use crate::compute::results::Results;
use pocketmesh_api::{Finding, Retracted, reason};
use pocketmesh_protocol::{Peer, compute::jobs::view::JobView};
use pocketmesh_types::{RangeSet, text::count};

/// The most retracted tasks that are listed.
const LISTED_MAX: usize = 1000;

/// The warnings about a job and its reduction.
pub fn of_job(peer: &Peer, view: JobView<'_>) -> Vec<Finding> {
    let mut warnings = Vec::new();
    if view.checkpoints().has_lagged() {
        warnings.push(reason::trust::CHECKPOINTS_LAG.finding());
    }
    if view.trust().assumes_independent {
        warnings.push(reason::job::ASSUMES_INDEPENDENT.finding());
    }
    let reopened = reopened(peer, view);
    if reopened > 0 {
        warnings.push(reason::job::RUNS_AGAIN.saying(format!(
            "tasks run again for {} that only a refuted worker had computed",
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
