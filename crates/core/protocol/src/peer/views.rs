//! What a driver may read of a peer. Nothing here changes the peer.

use super::Peer;
use crate::{
    admission::Admission,
    capacity::Capacity,
    compute::{
        RunId,
        dispatch::native::devices::Device,
        jobs::Jobs,
        lifecycle::estimate::Figures,
        market::bidding,
        status::{Wait, WaitReason},
        worker,
    },
    consent::Consent,
    fleet::Fleet,
    input::Item,
    measures::Measures,
    membership::Membership,
    reputation::Reputation,
    services::{Services, own::may_receive},
    settlement,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{
    Instant, JobId, LeaseId, LockerId, NoBidReason, PeerId, Prefix, TaskIndex,
    rental::{Quote, Refusal},
    site::{EdgePrices, SiteName},
};
use pocketmesh_wire::message::Sighting;

impl Peer {
    /// The jobs that this peer submitted.
    pub fn jobs(&self) -> &Jobs {
        self.compute.jobs()
    }

    /// How much work this device can take on.
    pub fn capacity(&self) -> &Capacity {
        &self.context.capacity
    }

    /// The devices of this peer's owner.
    pub fn fleet(&self) -> &Fleet {
        &self.fleet
    }

    /// `None` in an open mesh.
    pub fn membership(&self) -> Option<&Membership> {
        self.membership.as_ref()
    }

    /// When each member of a closed mesh was last seen.
    pub fn sightings(&self) -> Vec<Sighting> {
        self.membership()
            .map(|membership| membership.sightings(&self.context))
            .unwrap_or_default()
    }

    /// The members that a neighbour has just said to be connected to it, and that are not to us.
    pub fn members_online_elsewhere(&self) -> Vec<PeerId> {
        self.membership()
            .map(|membership| membership.online_elsewhere(&self.context))
            .unwrap_or_default()
    }

    /// How many milliseconds the clock of a connected member is ahead of ours, if it is far off. For
    /// display only.
    pub fn member_clock_ahead_ms(&self, member: &PeerId) -> Option<i64> {
        self.membership()?.clock_ahead_ms(member)
    }

    /// Whose native tasks this device runs, and who runs ours.
    pub fn consent(&self) -> &Consent {
        &self.context.consent
    }

    /// How many of our native tasks a member would run at once now.
    pub fn native_slots_of(&self, member: &PeerId) -> u16 {
        let slots = self.context.mesh.members().get(member).copied();
        slots
            .filter(|_| self.consent().is_given_by(member))
            .unwrap_or(0)
    }

    /// The services that are sold by the unit.
    pub fn services(&self) -> &Services {
        &self.services
    }

    /// What this device offers `client` for keeping a locker.
    pub fn quote_rental(&self, locker: LockerId, client: PeerId) -> Result<Quote, Refusal> {
        let keeper = self.services.storage.keeper();
        keeper.quote(&self.context, &self.fleet, locker, client)
    }

    /// What this device asks of `publisher` for serving a site.
    pub fn quote_site(&self, name: SiteName, publisher: PeerId) -> EdgePrices {
        self.services
            .sites
            .quote(&self.context, &self.fleet, name, publisher)
    }

    /// What this peer has measured of others.
    pub fn measures(&self) -> &Measures {
        &self.context.measures
    }

    /// The owner's lists, as they are in force.
    pub fn admission(&self) -> &Admission {
        &self.context.admission
    }

    /// Whether the owner's lists let a peer be served.
    pub fn admits_client(&self, peer: &PeerId) -> bool {
        self.context.admission.admits_client(peer)
    }

    /// Whether a peer may get the owner's data without being named for it.
    pub fn may_receive(&self, peer: PeerId) -> bool {
        may_receive(&self.context, &self.fleet, peer)
    }

    /// Whether strangers may see one of our jobs.
    pub fn admits_strangers_to(&self, job: &JobId) -> bool {
        let job = self.jobs().get(job);
        job.is_some_and(|job| job.admits_strangers(&self.context))
    }

    /// The peers that this device neither serves nor hires: those of the deny list outside its
    /// fleet, and those that were removed from its closed mesh. Any input can change them.
    pub fn denied(&self) -> &BTreeSet<PeerId> {
        &self.context.denied
    }

    /// Whether an execution is for a peer outside the fleet.
    pub fn is_for_stranger(&self, run: RunId) -> bool {
        self.compute.execution().run(run).is_some() && !self.is_for_member(run)
    }

    /// The leases under which this device works.
    pub fn taken_leases(&self) -> impl Iterator<Item = (&LeaseId, &worker::lease::WorkerLease)> {
        self.compute.execution().leases().iter()
    }

    /// The prefix of a connected peer's address, if that is public.
    pub fn prefix_of(&self, peer: &PeerId) -> Option<Prefix> {
        self.context.mesh.prefix_of(peer)
    }

    /// The prefix by which jobs group a connected peer.
    pub fn group_of(&self, peer: &PeerId) -> Option<Prefix> {
        self.context.mesh.group_of(peer)
    }

    /// What this peer has observed of others.
    pub fn reputation(&self) -> &Reputation {
        &self.context.reputation
    }

    /// What this peer owes, and what others owe it.
    pub fn settlement(&self) -> &settlement::State {
        &self.context.settlement
    }

    /// How many milliseconds our wall clock is ahead of other peers' clocks, if it is far off.
    /// Negative if it is behind. For display only.
    pub fn clock_ahead_ms(&self) -> Option<i64> {
        self.clocks.ahead_ms(&self.context)
    }

    /// Whether another device seems to use the identity of this one.
    pub fn has_duplicate_identity(&self) -> bool {
        self.duplicate_identity.is_near(self.context.now)
    }

    /// What one of our jobs waits for. `None` if somebody works on it, or if it has ended.
    pub fn wait_of(&self, job: &JobId) -> Option<Wait> {
        let wait = self.jobs().get(job)?.wait(&self.context)?;
        let is_silent = matches!(wait.reason, WaitReason::NoAnswer { .. });
        if is_silent && self.has_duplicate_identity() {
            let reason = WaitReason::IdentityElsewhere;
            return Some(Wait { reason, ..wait });
        }
        Some(wait)
    }

    /// Why no peer helps with one of our jobs, unless that will pass by itself.
    pub fn refusal_of(&self, job: &JobId) -> Option<WaitReason> {
        self.jobs().get(job)?.refusal(&self.context)
    }

    /// What the time of one of our jobs follows from. `cores` are those for own jobs.
    pub fn figures_of(&self, job: &JobId, cores: u16) -> Option<Figures> {
        self.jobs().get(job)?.figures(&self.context, cores)
    }

    /// What this peer has done as a bidder since it started.
    pub fn bidding(&self) -> bidding::Counters {
        self.compute.bidding().counters()
    }

    /// The number of offers that this peer has not bid for since it started, by reason.
    pub fn not_bid(&self) -> &BTreeMap<NoBidReason, u64> {
        self.compute.bidding().not_bid()
    }

    /// What this peer has done as a worker since it started.
    pub fn execution(&self) -> worker::execution::Counters {
        self.compute.execution().counters()
    }

    /// Until when a stop waits at most for tasks that are nearly done. `None` if it waits for none.
    pub fn stop_deadline(&self) -> Option<Instant> {
        self.compute.execution().stop_deadline(&self.context)
    }

    /// The number of leases that this peer holds as a worker, and the number of its running
    /// executions.
    pub fn load(&self) -> (usize, usize) {
        (
            self.compute.execution().leases().count(),
            self.compute.execution().running(),
        )
    }

    /// Everything that this peer has requested and still needs. The driver may abort any other
    /// fetch.
    pub fn awaited(&self) -> BTreeSet<Item> {
        self.compute
            .execution()
            .awaited()
            .chain(self.jobs().awaited())
            .collect()
    }

    /// Whether a native task waits for this list, so that it may be that of a folder.
    pub fn awaits_folder(&self, item: &Item) -> bool {
        let mut leases = self.compute.execution().leases().values();
        self.jobs().awaits_folder(item)
            || leases.any(|lease| lease.backlog().awaits_checkpoint(item))
    }

    /// The requester that wants the news of a native run, with its lease and its task.
    pub fn follower_of(&self, run: RunId) -> Option<(PeerId, LeaseId, TaskIndex)> {
        let run = self.compute.execution().run(run)?;
        Some((run.requester, run.lease, run.task))
    }

    /// The connected members and lenders that run our native tasks.
    pub fn native_devices(&self) -> Vec<Device> {
        Device::others(&self.context)
    }

    /// The requester for whom `run` executes a task. `None` if the run belongs to a job of our own.
    pub fn client_of(&self, run: RunId) -> Option<PeerId> {
        self.compute.execution().run(run).map(|run| run.requester)
    }

    /// The lease under which `run` executes a task for another peer.
    pub fn lease_of(&self, run: RunId) -> Option<LeaseId> {
        self.compute.execution().run(run).map(|run| run.lease)
    }

    /// The same with the task.
    pub fn assignment_of(&self, run: RunId) -> Option<(LeaseId, TaskIndex)> {
        let run = self.compute.execution().run(run)?;
        Some((run.lease, run.task))
    }

    /// Whether a peer belongs to our fleet.
    pub fn is_member(&self, peer: &PeerId) -> bool {
        self.fleet.is_member(&self.context, peer)
    }

    /// Whether this peer holds a lease of another member of its fleet.
    pub fn serves_members(&self) -> bool {
        self.compute.execution().leases().members().next().is_some()
    }

    /// Whether `run` executes a task for another member of our fleet.
    pub fn is_for_member(&self, run: RunId) -> bool {
        self.compute
            .execution()
            .run(run)
            .is_some_and(|run| run.is_for_member)
    }

    /// The name of this peer.
    pub fn me(&self) -> PeerId {
        self.context.config.me
    }

    /// Whether `author` is connected, or is the author of a statement that we passed on recently.
    pub fn has_heard(&self, author: &PeerId) -> bool {
        self.context.mesh.is_connected(author) || self.compute.gate().has_heard(author)
    }

    /// The number of tasks that `peer` has executed for us, plus the number that we have executed
    /// under its current leases.
    pub fn done_with(&self, peer: &PeerId) -> u64 {
        let done_for_it = self
            .compute
            .execution()
            .leases()
            .done()
            .filter(|(requester, _)| requester == peer)
            .map(|(_, tasks)| tasks);
        self.context.reputation.of(peer).claimed + done_for_it.sum::<u64>()
    }

    /// Peers that hold a lease from us, or have granted us one.
    pub fn partners(&self) -> BTreeSet<PeerId> {
        self.jobs()
            .workers()
            .copied()
            .chain(
                self.compute
                    .execution()
                    .leases()
                    .done()
                    .map(|(requester, _)| requester),
            )
            .collect()
    }

    /// Connected peers.
    pub fn peers(&self) -> impl Iterator<Item = &PeerId> {
        self.context.mesh.connected()
    }

    /// The connected peers with our protocol number. Only these can share jobs with us.
    pub fn compatible_peers(&self) -> impl Iterator<Item = &PeerId> {
        self.context.mesh.compatible()
    }

    /// Whether a peer is connected, and has another protocol number.
    pub fn has_other_release(&self, peer: &PeerId) -> bool {
        self.context.mesh.is_connected(peer) && !self.context.mesh.is_compatible(peer)
    }
}
