//! What each worker of a job has done and earned, before the daemon's last start and since.

use crate::{
    compute::story::{Part, Story, Work},
    credit::sum,
};
use pocketmesh_api::{WorkerRow, WorkerState};
use pocketmesh_protocol::{
    Peer,
    compute::{job::view::JobView, status::WorkerView},
};
use pocketmesh_types::{Credits, PeerId};
use std::collections::BTreeMap;

/// Converts a count, which the API limits to 32 bits.
pub fn count(number: impl TryInto<u32>) -> u32 {
    number.try_into().unwrap_or(u32::MAX)
}

/// The row of each worker, in the order of their ids.
pub fn rows(peer: &Peer, job: JobView<'_>, story: &Story) -> Vec<WorkerRow> {
    let mut rows = BTreeMap::new();
    for (&worker, part) in story.peers() {
        if let Some(work) = part.work {
            rows.insert(worker, row_of(worker, work, None, Some(part)));
        }
    }
    let is_settled = peer.settlement().is_settled(&job.id());
    let fees = fees_earned(job);
    for live in job.workers() {
        let part = story.peers().get(&live.worker);
        let mut row = row_of(live.worker, work_of(job, &live, part), Some(&live), part);
        // Receipts lag behind the results until the job is paid. From then on they are the truth.
        if !is_settled || part.is_none() {
            let for_tasks = without_fees(&row).max(live.owed);
            row.fees = (row.fees).max(fees.get(&live.worker).copied().unwrap_or_default());
            row.owed = sum([for_tasks, row.fees].into_iter());
        }
        rows.insert(live.worker, row);
    }
    rows.into_values().collect()
}

/// What a worker has earned with its tasks alone.
pub fn without_fees(row: &WorkerRow) -> Credits {
    row.owed.checked_sub(row.fees).unwrap_or_default()
}

/// Whether the story lacks something about the workers, as those of earlier releases do.
pub fn are_incomplete(peer: &Peer, job: JobView<'_>, story: &Story) -> bool {
    let workers = || story.peers().values().filter(|part| part.work.is_some());
    job.is_restored()
        && (workers().any(|part| part.bid.is_none())
            || (workers().count() as u64) < job.summary(peer.reputation()).workers
            || sum(workers().map(|part| part.paid)) < peer.settlement().paid_for(&job.id()))
}

/// The figures of a worker that has had a lease since the start of the daemon.
pub fn work_of(job: JobView<'_>, live: &WorkerView, part: Option<&Part>) -> Work {
    // The leases count exactly, but only the story knows what came before a restart.
    let told = part.and_then(|part| part.work);
    let told = told.filter(|_| job.is_restored()).unwrap_or_default();
    Work {
        price: live.price,
        done: live.done.max(told.done),
        accepted: live.accepted.max(told.accepted),
        late: live.late.max(told.late),
        voided: live.voided.max(told.voided),
        is_excluded: live.excluded,
    }
}

/// The fees of each worker's leases since the start. A lease without results earns none.
fn fees_earned(job: JobView<'_>) -> BTreeMap<PeerId, Credits> {
    let mut fees: BTreeMap<PeerId, Credits> = BTreeMap::new();
    for lease in job.leases().values() {
        if let Some(price) = lease.price().filter(|_| lease.service().accepted > 0) {
            let earned = fees.entry(lease.worker()).or_default();
            *earned = sum([*earned, price.fee(job.spec().programs_len())].into_iter());
        }
    }
    fees
}

fn row_of(peer: PeerId, work: Work, live: Option<&WorkerView>, part: Option<&Part>) -> WorkerRow {
    let state = match (work.voided > 0, live.is_some_and(|live| live.leased)) {
        (true, _) => WorkerState::Caught,
        (false, true) => WorkerState::Active,
        (false, false) if work.is_excluded || (work.accepted == 0 && work.done > 0) => {
            WorkerState::Gone
        }
        (false, false) => WorkerState::Finished,
    };
    let note = match state {
        WorkerState::Caught => Some("returned wrong results, which our own execution refuted"),
        WorkerState::Gone if work.accepted > 0 => Some("gets no more tasks of this job"),
        WorkerState::Gone => Some("left before it delivered a result"),
        WorkerState::Active | WorkerState::Finished => None,
    };
    WorkerRow {
        peer,
        price: work.price,
        done: count(work.done),
        accepted: count(work.accepted),
        voided: count(work.voided),
        running: count(live.map_or(0, |live| live.running)),
        late: count(work.late),
        owed: part.map(|part| part.paid).unwrap_or_default(),
        fees: part.map(|part| part.fees).unwrap_or_default(),
        state,
        note: note.map(str::to_owned),
    }
}
