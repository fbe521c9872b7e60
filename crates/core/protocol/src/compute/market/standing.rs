//! Standing leases: the winners of an auction serve the requester's next small job with the same
//! program and files, without another auction. specs/protocol/leases.md §5.

use super::{
    demand::Winner,
    offers::{HeldOffer, OfferKey},
};
use crate::{context::Context, reputation::deliveries::Workload};
use alloc::{
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{Instant, JobId, JobSpec, OfferId, PeerId, TaskIndex};
use pocketmesh_wire::{envelope, message::Lease};

/// How long a requester uses the result of an auction. Use does not extend this, so prices and
/// workers keep changing. Guess.
const STANDS_FOR: Duration = Duration::from_secs(30);
/// The same for jobs with files, such as a model. Other workers would have to fetch these, and a
/// person pauses between the turns of a chat. Guess.
const STANDS_WITH_FILES_FOR: Duration = Duration::from_secs(3600);
/// The tasks of a job that may go without an auction. A larger job has use for every peer that has
/// come since, and hardly notices an auction. Guess.
const TASKS_MAX: TaskIndex = 16;
/// The auctions that each side remembers. It forgets the oldest first.
const AUCTIONS_MAX: usize = 64;
/// The jobs that a worker serves for one auction. It remembers each, to refuse a repeated lease.
const JOBS_MAX: usize = 256;
/// No bid has shown that the worker is still there. So it sends its first heartbeat after this
/// time, and the requester waits for no longer than [`ANSWER_WITHIN`]. Guesses.
pub const FIRST_HEARTBEAT: Duration = Duration::from_millis(250);
/// See [`FIRST_HEARTBEAT`].
pub const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Whether a job may go without an auction. One with fixed replicas may not: only the draw of its
/// workers protects it, so it gets a draw of its own.
pub fn suits(job: &JobSpec) -> bool {
    job.tasks <= TASKS_MAX && job.policy.target().is_some()
}

/// Whether a job [suits] standing leases, and has files. Fetching these may cost more than its few
/// tasks do.
pub fn has_files_for_few(job: &JobSpec) -> bool {
    !job.files.is_empty() && suits(job)
}

fn stands_for(workload: Workload) -> Duration {
    if workload.has_files() {
        STANDS_WITH_FILES_FOR
    } else {
        STANDS_FOR
    }
}

/// The result of one of our auctions.
#[derive(Debug, Clone)]
pub struct Award {
    pub offer: OfferId,
    pub closed: Instant,
    /// The number of seats that were offered.
    pub seats: usize,
    /// In the order of the draw, until deliveries were measured.
    pub winners: Vec<Winner>,
}

/// The requester's side: the awards that no job is using, with their workloads.
///
/// A job takes an award, and puts it back if all went well. So jobs that run at the same time do
/// not crowd at the same workers.
#[derive(Debug, Default)]
pub struct Awards(VecDeque<(Workload, Award)>);

impl Awards {
    /// Keeps an award for the next job with this workload.
    pub fn put(&mut self, workload: Workload, award: Award) {
        self.0.push_front((workload, award));
        self.0.truncate(AUCTIONS_MAX);
    }

    /// Takes an award that still stands, and has at least this many seats.
    pub fn take(&mut self, now: Instant, workload: Workload, seats: usize) -> Option<Award> {
        self.0
            .retain(|(of, award)| now.since(award.closed) <= stands_for(*of));
        let place = self
            .0
            .iter()
            .position(|(of, award)| *of == workload && award.seats >= seats)?;
        self.0.remove(place).map(|(_, award)| award)
    }
}

/// The worker's side: the auctions that it has won lately.
#[derive(Debug, Default)]
pub struct Wins(VecDeque<Win>);

#[derive(Debug)]
struct Win {
    key: OfferKey,
    at: Instant,
    /// The offer, as if it had been made for the latest job.
    held: HeldOffer,
    jobs: BTreeSet<JobId>,
}

impl Wins {
    /// The first lease of an auction has arrived.
    pub fn insert(&mut self, now: Instant, key: OfferKey, held: HeldOffer) {
        let jobs = BTreeSet::from([held.offer.job]);
        self.0.push_front(Win {
            key,
            at: now,
            held,
            jobs,
        });
        self.0.truncate(AUCTIONS_MAX);
    }

    /// Returns the offer of a won auction, as if it had been made for another job. The program and
    /// the price stay. `serves` says whether we work for a job: one auction is good for one lease
    /// at a time.
    pub fn renew(
        &mut self,
        context: &Context,
        from: PeerId,
        lease: &Lease,
        serves: impl Fn(&JobId) -> bool,
    ) -> Option<HeldOffer> {
        // Twice the requester's time, so that a lease is not declined for a delay on its way.
        let age_max = 2 * stands_for(Workload::of(&lease.job));
        let win = self
            .0
            .iter_mut()
            .find(|win| win.key == (lease.offer, from))
            .filter(|win| context.now.since(win.at) <= age_max && win.jobs.len() < JOBS_MAX)?;
        let job = JobId(envelope::id(&lease.job.clone().into()));
        if serves(&win.held.offer.job) || serves(&job) || !win.jobs.insert(job) {
            return None;
        }
        let offer = &mut win.held.offer;
        offer.job = job;
        offer.limits = lease.job.limits;
        offer.ceiling = lease.price;
        offer.per_gib = lease.job.per_gib;
        offer.expected_fuel = None;
        offer.expires = context.wall();
        Some(win.held.clone())
    }
}
