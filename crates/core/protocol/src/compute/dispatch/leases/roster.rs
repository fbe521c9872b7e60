//! The workers of a job. specs/protocol/leases.md §2.

use super::{
    lease::{GrantedLease, Lessee, Relation},
    speed::Reference,
};
use crate::{
    compute::{
        LeaseEnded,
        dispatch::durations::Durations,
        market::auction::Group,
        verification::{
            audit::sizing::Ppm,
            cross_checks::{
                bans::Bans,
                bidders::{Bidders, Stage},
                candidates::{Candidate, Candidates, highest_after},
            },
            groups::Census,
        },
    },
    context::Context,
    measures::Measures,
    mesh::Mesh,
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{Credits, Instant, LeaseId, PeerId, Prefix, Price, TaskIndex};
use pocketmesh_wire::message::EndReason;

/// How long a worker gets no lease of a job after it withheld what it owed, at first. The time
/// doubles with each repetition. Guess.
const AVOIDED_AT_FIRST: Duration = Duration::from_secs(60);
/// How often that time doubles: up to an hour.
const AVOIDED_DOUBLED_MAX: u32 = 6;
/// A line that fails again within this time is no excuse: a worker can feign that. Guess.
const EXCUSED_EVERY: Duration = Duration::from_secs(30);
/// How long after the end of a job a slower worker may still deliver, and is paid. That covers a
/// result that is on its way, and one that loses a close race. Guess.
const LATE_MAX: Duration = Duration::from_secs(3);
/// A ban applies while the job has this many other groups. With fewer, workers do not check each
/// other, and the job may have nobody else to finish it.
const GROUPS_BESIDE_BAN: usize = 3;
/// The number of leases that are kept for display. Beyond it, those that produced nothing are
/// dropped.
const LEASES_KEPT_MAX: usize = 1024;

/// Who works on a job, and who may not.
///
/// A lease is *live* until it [ends](Self::end), and is kept afterwards for its figures. Two kinds
/// of workers get no new lease: *excluded* ones, whose claims were refuted or who broke the
/// protocol, never do; *avoided* ones, who withheld what they owed, do not for a while.
#[derive(Debug, Default)]
pub struct Roster {
    /// Boxed, because a map reserves room for eleven, and thousands of small jobs may be kept.
    leases: BTreeMap<LeaseId, Box<GrantedLease>>,
    live: BTreeSet<LeaseId>,
    /// The number of live leases that believed workers hold.
    believed: usize,
    bidders: Bidders,
    /// Slower strangers would delay the job's end, and get neither new tasks nor checks.
    speed_needed: f64,
    excluded: BTreeSet<PeerId>,
    bans: Bans,
    avoided: BTreeMap<PeerId, Avoided>,
    /// How long tasks take from assignment to commitment.
    durations: Durations,
    /// How the last lease ended.
    last_end: Option<LeaseEnded>,
    /// The last lease of each worker before the restart, which debts are booked under.
    restored: BTreeMap<PeerId, LeaseId>,
    /// When the time for late results is up. `None` until the job has ended.
    late_until: Option<Instant>,
}

#[derive(Debug, Default)]
struct Avoided {
    times: u32,
    until: Instant,
    /// When a failed line last spared it.
    excused: Option<Instant>,
}

impl Roster {
    /// A lease, live or not.
    pub fn get(&self, lease: &LeaseId) -> Option<&GrantedLease> {
        self.leases.get(lease).map(Box::as_ref)
    }

    /// A lease, live or not.
    pub fn get_mut(&mut self, lease: &LeaseId) -> Option<&mut GrantedLease> {
        self.leases.get_mut(lease).map(Box::as_mut)
    }

    /// All leases that are kept.
    pub fn leases(&self) -> &BTreeMap<LeaseId, Box<GrantedLease>> {
        &self.leases
    }

    /// The live leases.
    pub fn live(&self) -> impl Iterator<Item = (&LeaseId, &GrantedLease)> {
        self.live
            .iter()
            .filter_map(|lease| Some((lease, self.get(lease)?)))
    }

    /// The ids of the live leases.
    pub fn live_ids(&self) -> Vec<LeaseId> {
        self.live.iter().copied().collect()
    }

    /// Whether any worker has a task that it has not finished.
    pub fn is_working(&self) -> bool {
        self.live()
            .any(|(_, granted)| !granted.running().is_empty())
    }

    /// Whether bulk data is moving to or from any worker.
    pub fn is_transferring(&self, context: &Context) -> bool {
        self.live()
            .any(|(_, granted)| context.mesh.is_transferring(context.now, &granted.worker()))
    }

    /// The number of live leases.
    pub fn len(&self) -> usize {
        self.live.len()
    }

    /// The number of live leases that believed workers hold.
    pub fn believed(&self) -> usize {
        self.believed
    }

    /// The number of live leases under which others take tasks.
    pub fn strangers(&self) -> usize {
        let strangers = self
            .employed()
            .filter(|(_, granted)| !granted.is_believed());
        strangers.count()
    }

    /// The number of those that were not invited as debtors.
    pub fn drawn(&self) -> usize {
        self.prefixes().count()
    }

    /// The leases of the rest.
    pub fn debtors(&self) -> impl Iterator<Item = (&LeaseId, &GrantedLease)> {
        self.employed().filter(|(_, granted)| granted.is_debtor())
    }

    /// Whether an invited debtor was refuted, or has broken the protocol.
    pub fn has_excluded_debtor(&self) -> bool {
        let mut leases = self.leases.values();
        !self.excluded.is_empty()
            && leases.any(|it| it.is_debtor() && self.is_excluded(&it.worker()))
    }

    /// The prefix of each stranger that was not invited as a debtor.
    pub fn prefixes(&self) -> impl Iterator<Item = Option<Prefix>> {
        let drawn = self.employed().filter(|(_, granted)| granted.is_drawn());
        drawn.map(|(_, granted)| granted.lessee().prefix)
    }

    /// How these workers divide into groups.
    pub fn census(&self) -> Census {
        Census {
            bidders: self.bidders.count(),
            debtors: self.debtors().count(),
            ..Census::of(self.prefixes())
        }
    }

    /// A group has bid for the job, or has come further.
    pub fn add_bidder(&mut self, group: Group, stage: Stage) {
        // Its keys are counted one by one, and no lot makes one of them a checker.
        if group != Group::Behind(Prefix::UNVERIFIED) {
            self.bidders.add(group, stage);
        }
    }

    /// An auction has closed.
    pub fn on_auction(&mut self) {
        let beyond = self.employed().filter(|(_, it)| it.is_beyond_share());
        let beyond = beyond.map(|(_, granted)| granted.bidder());
        for group in Vec::from_iter(beyond.chain(self.bans.banned().map(Group::Behind))) {
            self.bidders.add(group, Stage::Bid);
        }
        let working = self.working_groups();
        self.bidders.on_auction(&working);
    }

    fn working_groups(&self) -> BTreeSet<Group> {
        let leases = self.live().map(|(_, granted)| granted);
        let checkers = leases.filter(|granted| granted.is_drawn() && !granted.is_unverified());
        checkers.map(GrantedLease::group).collect()
    }

    /// Whether a worker is in one of the groups of which some are assumed to be saboteurs.
    pub fn counts(&self, lease: &LeaseId) -> bool {
        self.get(lease)
            .is_some_and(|it| !it.is_beyond_share() && self.bidders.contains(&it.group()))
    }

    /// The number of these groups.
    fn suspects(&self) -> usize {
        self.bidders.count().max(self.working_groups().len())
    }

    /// The leases whose workers can take an audit that this device cannot run.
    pub fn stand_ins(&self) -> impl Iterator<Item = (&LeaseId, &GrantedLease)> {
        self.live()
            .filter(|(_, granted)| granted.may_audit() && !self.is_excluded(&granted.worker()))
    }

    /// Those of them that can take any audit.
    fn auditors(&self) -> impl Iterator<Item = (&LeaseId, &GrantedLease)> {
        self.stand_ins().filter(|(_, it)| !it.is_unverified())
    }

    /// Those of them that are fast enough, if this share of the bidders are `saboteurs`.
    pub fn candidates(&self, saboteurs: Ppm) -> Candidates {
        let able = self.auditors().filter(|(_, it)| !self.is_too_slow(it));
        let workers = able.map(|(&lease, granted)| Candidate {
            lease,
            group: granted.group(),
            pace: granted.pace(),
        });
        Candidates::of(workers, saboteurs, self.suspects())
    }

    /// Estimates the speed of each worker anew.
    pub(crate) fn review_speeds(&mut self, now: Instant, here: Reference) {
        for lease in &self.live {
            if let Some(granted) = self.leases.get_mut(lease) {
                granted.review_speed(now, here);
            }
        }
    }

    /// Spares the strangers that would need longer for one run than the job has `left`, in runs
    /// of this device. specs/protocol/cross-checks.md §2.
    pub fn spare_slow(&mut self, left: f64, saboteurs: Ppm) {
        let mut speeds: BTreeMap<Group, f64> = BTreeMap::new();
        for (_, granted) in self.auditors().filter(|(_, it)| !it.is_believed()) {
            let fastest = speeds.entry(granted.group()).or_default();
            *fastest = fastest.max(granted.speed());
        }
        // Twice as many groups as there may be saboteurs stay, so that workers can still check.
        let staying = 2 * saboteurs.0 as usize * self.suspects() / 1_000_000;
        let of_slowest_staying = highest_after(speeds.into_values().collect(), staying);
        self.speed_needed = (1.0 / left).min(of_slowest_staying.min(1.0) / 2.0);
    }

    /// Whether a worker is spared so.
    pub fn is_too_slow(&self, granted: &GrantedLease) -> bool {
        !granted.is_believed() && granted.speed() < self.speed_needed
    }

    /// What accepted results have cost beyond the prices that their workers asked.
    pub fn margins(&self) -> Credits {
        let margins = self.leases.values().map(|granted| {
            let &Lessee { ask, price, .. } = granted.lessee();
            let each = granted.service().owed.0.checked_div(price.0.into());
            each.unwrap_or(0) * u128::from(price.0.saturating_sub(ask.0))
        });
        Credits(margins.fold(0, u128::saturating_add))
    }

    /// The lowest price that a paid worker has asked.
    pub fn lowest_ask(&self) -> Option<Price> {
        let paid = self.leases.values().filter(|granted| granted.is_paid());
        paid.map(|granted| granted.lessee().ask).min()
    }

    /// Whether the workers of two leases are in different groups.
    pub fn are_apart(&self, one: &LeaseId, other: &LeaseId) -> bool {
        let holder = |lease| self.get(lease).map(GrantedLease::lessee);
        holder(one).zip(holder(other)).is_some_and(|(one, other)| {
            one.worker != other.worker && (one.prefix.is_none() || one.prefix != other.prefix)
        })
    }

    /// The leases of believed workers that are live, or have left claims that may still count.
    pub fn of_believed(&self) -> impl Iterator<Item = (LeaseId, PeerId, Relation)> {
        let leases = self.leases.iter();
        leases
            .filter(|(_, granted)| granted.is_believed() && !self.is_excluded(&granted.worker()))
            .filter(|(_, granted)| !(granted.has_ended() && granted.assignments().is_empty()))
            .map(|(&lease, granted)| (lease, granted.worker(), granted.relation()))
    }

    /// Whether a worker has ever held a lease of this job for which it is paid.
    pub fn has_worked_for_pay(&self, worker: &PeerId) -> bool {
        let mut paid = self.leases.values().filter(|granted| granted.is_paid());
        self.restored.contains_key(worker) || paid.any(|granted| granted.worker() == *worker)
    }

    /// The number of strangers that have ever held a lease. From before a restart, all paid workers
    /// count.
    pub fn hired(&self) -> usize {
        let paid = self
            .leases
            .values()
            .filter(|granted| !granted.is_believed());
        let workers = paid.map(|granted| granted.worker());
        let workers: BTreeSet<PeerId> = workers.chain(self.restored.keys().copied()).collect();
        workers.len()
    }

    /// Whether no lease is live.
    pub fn is_empty(&self) -> bool {
        self.live.is_empty()
    }

    /// Whether a lease is live.
    pub fn is_live(&self, lease: &LeaseId) -> bool {
        self.live.contains(lease)
    }

    /// The live lease under which a worker takes tasks. `None` if it has none, or leaves the one
    /// that it has.
    pub fn lease_of(&self, worker: &PeerId) -> Option<LeaseId> {
        self.live()
            .find(|(_, granted)| granted.worker() == *worker && !granted.is_leaving())
            .map(|(&lease, _)| lease)
    }

    /// All live leases of a worker. There may be several, because a worker that leaves one may get
    /// another.
    pub fn leases_of(&self, worker: &PeerId) -> Vec<LeaseId> {
        self.live()
            .filter(|(_, granted)| granted.worker() == *worker)
            .map(|(&lease, _)| lease)
            .collect()
    }

    /// The leases of a worker that have ended, also by a restart.
    pub fn ended_of(&self, worker: &PeerId) -> impl Iterator<Item = &LeaseId> {
        let leases = self.leases.iter();
        leases
            .filter(move |(_, granted)| granted.has_ended() && granted.worker() == *worker)
            .map(|(lease, _)| lease)
            .chain(self.restored(worker))
    }

    /// A worker has connected, perhaps again. Returns its live leases.
    pub fn connect(&mut self, now: Instant, worker: &PeerId) -> Vec<LeaseId> {
        let leases = self.leases_of(worker);
        for lease in &leases {
            if let Some(granted) = self.leases.get_mut(lease) {
                granted.connect(now);
            }
        }
        leases
    }

    /// A worker has disconnected. Returns whether it has a live lease.
    pub fn disconnect(&mut self, now: Instant, worker: &PeerId) -> bool {
        let leases = self.leases_of(worker);
        for lease in &leases {
            if let Some(granted) = self.leases.get_mut(lease) {
                granted.disconnect(now);
            }
        }
        !leases.is_empty()
    }

    /// Gives tasks again to workers that have rested for long enough.
    pub fn end_rests(&mut self, now: Instant) {
        for lease in &self.live {
            if let Some(granted) = self.leases.get_mut(lease) {
                granted.end_rest(now);
            }
        }
    }

    /// The live leases under which workers take tasks.
    pub fn employed(&self) -> impl Iterator<Item = (&LeaseId, &GrantedLease)> {
        self.live().filter(|(_, granted)| !granted.is_leaving())
    }

    /// Whether this worker holds this lease, and it is live.
    pub fn holds(&self, lease: &LeaseId, worker: &PeerId) -> bool {
        self.is_live(lease)
            && self
                .leases
                .get(lease)
                .is_some_and(|granted| granted.worker() == *worker)
    }

    /// Adds a lease.
    pub fn add(&mut self, lease: LeaseId, granted: GrantedLease) {
        if self.leases.len() >= LEASES_KEPT_MAX {
            self.leases.retain(|_, old| {
                !old.has_ended() || old.service().done > 0 || (old.was_lost() && !old.is_paid())
            });
        }
        if granted.is_believed() {
            self.believed += 1;
        } else {
            // Such a worker checks nothing, so cheats have a larger share of those that do.
            let stage = if granted.is_beyond_share() {
                Stage::Bid
            } else {
                Stage::Hired
            };
            self.bidders.add(granted.bidder(), stage);
            self.bans
                .on_hired(granted.worker(), granted.lessee().prefix);
        }
        self.leases.insert(lease, Box::new(granted));
        self.live.insert(lease);
    }

    /// Ends a lease. `None` if it was not live.
    pub fn end(&mut self, lease: &LeaseId, why: LeaseEnded) -> Option<&GrantedLease> {
        if !self.live.remove(lease) {
            return None;
        }
        self.last_end = Some(why);
        let granted = self.leases.get_mut(lease)?;
        self.believed -= usize::from(granted.is_believed());
        granted.end(why);
        let group = granted.bidder();
        // Keys are free, so each new one of a cheat would otherwise make all checks dearer.
        // A banned group still counts, because honest devices may have lost their leases with it.
        if why == LeaseEnded::Ended(EndReason::Refuted)
            && !self.working_groups().contains(&group)
            && self
                .bans
                .banned()
                .all(|banned| Group::Behind(banned) != group)
        {
            self.bidders.remove(&group);
        }
        self.get(lease)
    }

    /// Makes a lease live again that [was lost](GrantedLease::was_lost).
    pub fn revive(&mut self, now: Instant, lease: LeaseId) {
        if let Some(granted) = self.leases.get_mut(&lease)
            && self.live.insert(lease)
        {
            granted.revive(now);
            self.believed += usize::from(granted.is_believed());
        }
    }

    /// The job has ended. Its workers have a few seconds to finish their tasks.
    pub fn on_job_over(&mut self, now: Instant) {
        self.late_until = Some(now + LATE_MAX);
    }

    /// Whether these seconds have passed.
    pub fn is_too_late(&self, now: Instant) -> bool {
        self.late_until.is_some_and(|until| now >= until)
    }

    /// How the last lease ended. `None` if none has.
    pub fn last_end(&self) -> Option<LeaseEnded> {
        self.last_end
    }

    /// Gives a worker no more tasks and no more leases.
    pub fn exclude(&mut self, worker: PeerId) {
        self.excluded.insert(worker);
    }

    /// Whether a worker gets no more tasks and no more leases.
    pub fn is_excluded(&self, worker: &PeerId) -> bool {
        self.excluded.contains(worker)
    }

    /// The same as [`Bans::on_refuted`].
    pub fn close_group(&mut self, worker: &PeerId, is_void: bool, mesh: &Mesh) -> Vec<PeerId> {
        self.bans.on_refuted(worker, is_void, mesh)
    }

    /// Whether a stranger may have no lease because of its address, in a job whose tasks have this
    /// many `seats`.
    pub fn is_banned(&self, peer: &PeerId, prefix: Option<Prefix>, seats: usize) -> bool {
        let Some(prefix) = prefix.filter(|&prefix| !self.bans.admits(peer, prefix)) else {
            return false;
        };
        let mut others = self.working_groups();
        others.remove(&Group::Behind(prefix));
        others.len() >= GROUPS_BESIDE_BAN.max(seats)
    }

    /// Gives a worker no lease for a while, longer each time. It withheld what it owed. A bad link
    /// looks the same, so the worker is not excluded.
    pub fn avoid(&mut self, now: Instant, worker: PeerId) {
        let avoided = self.avoided.entry(worker).or_default();
        // A silent worker withholds many results at once. That counts as one fault.
        if avoided.until > now {
            return;
        }
        avoided.until = now + AVOIDED_AT_FIRST * (1 << avoided.times);
        avoided.times = (avoided.times + 1).min(AVOIDED_DOUBLED_MAX);
    }

    /// A worker did not deliver while its line had failed. Returns whether that excuses it.
    pub fn excuse(&mut self, now: Instant, worker: PeerId) -> bool {
        let last = self.avoided.entry(worker).or_default().excused.replace(now);
        last.is_none_or(|last| now.since(last) >= EXCUSED_EVERY)
    }

    /// Whether a worker may have a lease now.
    pub fn accepts(&self, now: Instant, worker: &PeerId) -> bool {
        let is_avoided = self
            .avoided
            .get(worker)
            .is_some_and(|avoided| now < avoided.until);
        !is_avoided && !self.is_excluded(worker)
    }

    /// Records that a worker has finished tasks, with the time since each was assigned. Both the
    /// quota and the time limit for slow tasks follow from these times.
    pub fn finish(&mut self, now: Instant, lease: &LeaseId, took: &[Option<Duration>]) {
        let Some(granted) = self.leases.get_mut(lease) else {
            return;
        };
        for &took in took.iter().flatten() {
            self.durations.add(took);
            granted.add_time(took);
        }
        granted.add_done(now, took.len());
    }

    /// The slots of a worker whose word does not count: those of a usual worker of this job, or
    /// more if its speed bears that out.
    pub fn believed_slots(&self, measures: &Measures, granted: &GrantedLease) -> u16 {
        let credible = self
            .live()
            .filter(|(_, it)| !measures.lacks_slots(&it.worker()));
        let mut slots = Vec::from_iter(credible.map(|(_, it)| u64::from(it.slots())));
        slots.sort_unstable();
        let Some(usual) = slots.get(slots.len().saturating_sub(1) / 2) else {
            return granted.slots();
        };
        let percent = measures.relative_speed(&granted.worker()).unwrap_or(0);
        (usual.saturating_mul(percent.max(100)) / 100).min(granted.slots().into()) as u16
    }

    /// Keeps the worker of a new lease from hoarding tasks, if it was found to lack slots.
    pub fn doubt_slots(&mut self, measures: &Measures, lease: &LeaseId) {
        let doubted = self
            .get(lease)
            .filter(|it| measures.lacks_slots(&it.worker()));
        if let Some(believed) = doubted.map(|it| self.believed_slots(measures, it))
            && let Some(granted) = self.get_mut(lease)
        {
            granted.doubt_slots(believed);
        }
    }

    /// The time after which a task counts as slow. `None` before any has finished.
    pub fn slow(&self) -> Option<Duration> {
        self.durations.slow()
    }

    /// Forgets how long tasks take, and who has bid: the job has ended.
    pub fn on_finished(&mut self) {
        self.bidders.clear();
        self.bans = Bans::default();
        self.durations = Durations::default();
    }

    /// These workers no longer have an assignment in a task.
    pub fn leave(&mut self, task: TaskIndex, leases: impl IntoIterator<Item = LeaseId>) {
        for lease in leases {
            if let Some(granted) = self.leases.get_mut(&lease) {
                granted.leave(task);
            }
        }
    }

    /// A worker held this lease before the restart. Leases do not outlive a restart, but debts do.
    pub fn restore(&mut self, worker: PeerId, lease: LeaseId) {
        self.restored.insert(worker, lease);
    }

    /// The last lease of a worker before the restart.
    pub fn restored(&self, worker: &PeerId) -> Option<&LeaseId> {
        self.restored.get(worker)
    }

    /// The paid workers from before the restart.
    pub fn restored_workers(&self) -> impl Iterator<Item = PeerId> {
        self.restored.keys().copied()
    }

    /// The last leases of all workers before the restart.
    pub fn all_restored(&self) -> impl Iterator<Item = &LeaseId> {
        self.restored.values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Hash;

    const WORKER: PeerId = PeerId([1; 32]);

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    /// Adds a lease of a stranger.
    fn add(roster: &mut Roster) -> LeaseId {
        let lease = LeaseId(Hash([2; 32]));
        let holder = Lessee {
            worker: WORKER,
            relation: Relation::Stranger,
            speed: 0,
            prefix: None,
            slots: 1,
            ask: Price(1),
            price: Price(1),
        };
        roster.add(lease, GrantedLease::new(at(0), holder, true));
        lease
    }

    #[test]
    fn a_lease_that_has_ended_is_kept_for_its_figures() {
        let mut roster = Roster::default();
        let lease = add(&mut roster);
        assert!(roster.holds(&lease, &WORKER));
        assert_eq!((roster.believed(), roster.strangers()), (0, 1));
        assert_eq!(roster.lease_of(&WORKER), Some(lease));
        roster.restore(WORKER, LeaseId(Hash([3; 32])));
        assert_eq!(roster.hired(), 1, "the same worker");
        roster.restore(PeerId([2; 32]), LeaseId(Hash([4; 32])));
        assert_eq!(roster.hired(), 2);
        assert!(roster.end(&lease, LeaseEnded::Disconnected).is_some());
        assert!(roster.end(&lease, LeaseEnded::Disconnected).is_none());
        assert!(roster.is_empty() && roster.get(&lease).is_some());
        assert_eq!(roster.lease_of(&WORKER), None);
    }

    #[test]
    fn a_worker_that_leaves_takes_nobodys_place() {
        let mut roster = Roster::default();
        let lease = add(&mut roster);
        let granted = roster.get_mut(&lease).expect("it was added");
        granted.set_leaving(at(1));
        assert_eq!((roster.len(), roster.strangers()), (1, 0));
        assert_eq!(roster.lease_of(&WORKER), None);
        assert_eq!(roster.leases_of(&WORKER), [lease]);
    }

    #[test]
    fn a_worker_that_withholds_results_is_avoided_longer_each_time() {
        let mut roster = Roster::default();
        roster.avoid(at(0), WORKER);
        roster.avoid(at(1), WORKER);
        assert!(!roster.accepts(at(59), &WORKER) && roster.accepts(at(60), &WORKER));
        roster.avoid(at(60), WORKER);
        assert!(!roster.accepts(at(179), &WORKER) && roster.accepts(at(180), &WORKER));
        roster.exclude(WORKER);
        assert!(!roster.accepts(at(1_000_000), &WORKER));
    }
}
