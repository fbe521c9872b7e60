//! When a requester gives up on a worker. specs/protocol/leases.md §2.

use super::{heartbeats::MISSED_AFTER, lease::GrantedLease};
use crate::{
    compute::{
        dispatch::upload::Upload,
        verification::task_state::{Assignment, Stage},
    },
    context::Context,
};
use core::time::Duration;
use pocketmesh_types::Instant;

/// The time allowed for transport, in addition to twice a task's time limit: one task runs, and one
/// waits behind it.
const TRANSPORT: Duration = Duration::from_secs(60);
/// A worker that reports progress may take this many times as long. By the clock, a sandbox allows
/// a task this many times its limit (specs/protocol/execution.md §6). False reports stop there too.
const BUSY_MAX: u32 = 20;
/// A worker has this long to reveal what it committed to, besides the leeway for its line. After
/// that its commitment is invalidated, and nobody waits for it. specs/protocol/verification.md §2.
const REVEAL_WITHIN: Duration = Duration::from_secs(5);
/// The same during a transfer, behind which the request or the answer may wait. Guess.
const REVEAL_BESIDE_TRANSFER: Duration = Duration::from_secs(60);
/// How long a worker on the internet may take to come back during an upload. It keeps the lease as
/// long, and another worker would need the data again.
const GRACE_DURING_UPLOAD: Duration = Duration::from_secs(15);

/// Why a lease ends before its job does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The worker disconnected, and did not return in time.
    Gone,
    /// It sends no heartbeats, or no results.
    Silent,
    /// Its tasks receive no processor time.
    Stalled,
    /// It does not reveal what it has committed to.
    Withholds,
    /// The same, but the line has failed meanwhile.
    CutOff,
    /// It takes no more tasks, and keeps the lease all the same.
    Lingers,
}

/// What is wrong with a lease, if anything is. The worker has these `seats`. `limit` is the time
/// limit of a task.
pub fn fault_of<'a>(
    context: &Context,
    granted: &GrantedLease,
    seats: impl Iterator<Item = &'a Assignment>,
    limit: Duration,
    upload: &Upload,
) -> Option<Fault> {
    let now = context.now;
    let is_transferring = context.mesh.is_transferring(now, &granted.worker());
    let may_return = granted.gone_since().is_some_and(|gone| {
        let was_uploading = !upload.time().is_zero() && gone < upload.moved() + GRACE_DURING_UPLOAD;
        was_uploading && now < gone + GRACE_DURING_UPLOAD
    });
    if may_return && granted.lessee().prefix.is_some() {
        return None;
    }
    if granted.is_lost(now) {
        return Some(Fault::Gone);
    }
    if granted.is_silent(now) && !is_transferring {
        return Some(Fault::Silent);
    }
    if granted.lingers(now) {
        return Some(Fault::Lingers);
    }
    let heartbeats = granted.heartbeats();
    let patience = 2 * limit + TRANSPORT;
    // Hedges cover the tasks of a worker that still gets the files from another one.
    let may_be_fetching = upload.are_files_spreading() && granted.has_only_begun();
    let progressed = heartbeats.progressed().max(upload.moved());
    let is_overdue = |assigned: Instant| {
        (now.since(assigned.max(progressed)) > patience && !may_be_fetching)
            || now.since(assigned) > patience * BUSY_MAX + upload.time()
    };
    let reveal_within = if is_transferring {
        REVEAL_BESIDE_TRANSFER
    } else {
        REVEAL_WITHIN
    };
    let leeway = context.mesh.leeway(&granted.worker());
    let fault = |seat: &Assignment| match seat.stage {
        Stage::Running if heartbeats.stand_still() => Some(Fault::Stalled),
        Stage::Running => is_overdue(seat.assigned).then_some(Fault::Silent),
        Stage::Asked(_, since) if now.since(since) <= reveal_within + leeway => None,
        Stage::Asked(_, since) if granted.was_reachable_since(since) => Some(Fault::Withholds),
        // By then, the job knows whether all of its workers have vanished.
        Stage::Asked(_, since) if now.since(since) <= MISSED_AFTER + leeway => None,
        Stage::Asked(..) => Some(Fault::CutOff),
        Stage::Committed(_) | Stage::Claimed(..) => None,
    };
    seats.filter_map(fault).max()
}
