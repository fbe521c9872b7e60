//! What the daemon, the simulator and people can see of a job.

use super::Job;
use crate::{
    compute::{
        Course, TrustOptions,
        dispatch::{
            leases::{lease::GrantedLease, roster::Roster},
            native::{attempts::Attempts, checkpoints::Checkpoints, devices::Device},
            own_runs::OwnRuns,
        },
        lifecycle::{estimate::Figures, summary::Summing, waiting::Waiting},
        pay::late_costs::Late,
        status::{Auctioned, Counts, Phase, Progress, Summary, Wait, WaitReason, WorkerView},
        strategy::Strategy,
        verification::{
            cross_checks::tolerance::Level, outputs::Outputs, plan::AuditPlan,
            task_state::TaskState,
        },
    },
    context::Context,
    reputation::Reputation,
    settlement,
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::ops::Range;
use pocketmesh_types::{
    ClaimId, Credits, Fuel, Instant, JobId, JobSpec, LeaseId, OfferId, PeerId, RangeSet, TaskIndex,
    UnixTime, factors::Requirements, limits,
};
use pocketmesh_wire::message::Needs;

/// A read-only view of a job.
///
/// Other code can read a job only through it. It is as cheap to copy as a reference.
#[derive(Debug, Clone, Copy)]
pub struct JobView<'a>(&'a Job);

impl<'a> JobView<'a> {
    /// The view of a job.
    pub fn of(job: &'a Job) -> Self {
        Self(job)
    }

    /// The job's name.
    pub fn id(self) -> JobId {
        self.0.id
    }

    /// What was submitted.
    pub fn spec(self) -> &'a JobSpec {
        &self.0.spec
    }

    /// How the job is placed and checked.
    pub fn strategy(self) -> Strategy {
        self.0.strategy
    }

    /// Whether the job has tasks left, and has reached its owner's limit on failures.
    pub fn has_failed_too_often(self) -> bool {
        let failed = self.0.counts.unsuccessful + self.0.counts.unresolved;
        let limit = self.0.attempts.placement().max_failures;
        limit.is_some_and(|limit| failed >= limit.get()) && !self.0.tasks.is_complete()
    }

    /// When the job was submitted.
    pub fn submitted_at(self) -> UnixTime {
        self.0.life.submitted_at()
    }

    /// When the job was closed. `None` before that.
    pub fn closed_at(self) -> Option<UnixTime> {
        self.0.life.closed_at()
    }

    /// How far the job is.
    pub fn phase(self) -> Phase {
        self.0.life.phase()
    }

    /// Whether the job has not ended.
    pub fn is_running(self) -> bool {
        self.0.life.is_running()
    }

    /// Whether the job has ended, and the record of that is on disk.
    pub fn is_over(self) -> bool {
        self.0.life.is_over()
    }

    /// Whether its owner has paused the job. Tasks and audits may still be under way.
    pub fn is_paused(self) -> bool {
        self.0.life.course() == Some(Course::Paused)
    }

    /// Whether the job only audits what was delivered, and then ends.
    pub fn is_ending(self) -> bool {
        self.0.is_ending()
    }

    /// The most that the job may cost. The owner may have changed that since its submission.
    pub fn budget_limit(self) -> Option<Credits> {
        self.0.budget.limit()
    }

    /// Whether its results are kept outside the journal.
    pub fn is_compacted(self) -> bool {
        self.0.tasks.is_compacted()
    }

    /// What the job waits for. `None` if somebody works on it, or if it has ended.
    pub fn wait(self, context: &Context) -> Option<Wait> {
        self.waiting().wait(context)
    }

    /// Why no peer helps, unless that will pass by itself. The owner's devices may be at work.
    pub fn refusal(self, context: &Context) -> Option<WaitReason> {
        self.waiting().refusal(context)
    }

    /// What the job's time follows from, once a task has ended. If this device takes no part, it
    /// counts with so many `cores`.
    pub fn figures(self, context: &Context, cores: u16) -> Option<Figures> {
        self.0.estimating().figures(context, cores)
    }

    /// The order in which this device would run the current block of tasks alone.
    pub fn own_order(self) -> impl Iterator<Item = TaskIndex> + 'a {
        self.0.tasks.own_order()
    }

    /// What the job waited for when its deadline passed, if nobody worked on it.
    pub fn waited_for(self) -> Option<WaitReason> {
        self.0.life.waited_for()
    }

    /// The same in the driver's words, which outlast a restart.
    pub fn why_expired(self) -> Option<&'a str> {
        self.0.life.why_expired()
    }

    /// The most that late results can add to the job's cost, unless one of them contradicts a final
    /// result. `None` until the job has ended.
    pub fn may_follow(self, settlement: &settlement::State) -> Option<Credits> {
        let late = Late {
            spec: &self.0.spec,
            budget: &self.0.budget,
            parts: &self.0.parts,
            roster: &self.0.roster,
            tally: &self.0.tally,
        };
        self.is_over().then(|| late.may_follow(settlement))
    }

    /// What the job has counted.
    pub fn counts(self) -> Counts {
        self.0.counts
    }

    /// How the job was checked, and what that took. After its end, this outlasts a restart.
    pub fn summary(self, reputation: &Reputation) -> Summary {
        self.summing().summary(reputation)
    }

    /// The milliseconds that this device would have taken alone, once all tasks have a result.
    pub fn alone_ms(self) -> Option<u64> {
        self.summing().alone_ms()
    }

    /// Whether the job was submitted before the last start. Its earlier leases and auctions are
    /// not kept.
    pub fn is_restored(self) -> bool {
        self.0.life.is_restored()
    }

    /// The tasks whose results are final.
    pub fn finals(self) -> &'a RangeSet {
        self.0.tasks.finals()
    }

    /// The number of results that are held until their audits agree.
    pub fn held(self) -> usize {
        self.0.audits.held().len()
    }

    /// The tasks in this range whose results are held, in ascending order.
    pub fn held_in(self, range: Range<TaskIndex>) -> impl Iterator<Item = TaskIndex> + 'a {
        self.0.audits.held().range(range).map(|(&task, _)| task)
    }

    /// What an offer of the job at this time would ask of a worker.
    pub fn needs(self, wall: UnixTime) -> Needs {
        let spec = self.spec();
        Needs {
            job: self.id(),
            program: spec.program,
            profile: spec.profile,
            limits: spec.limits,
            ceiling: spec.max_price,
            per_gib: spec.per_gib,
            expires: wall + limits::OFFER_LIFE,
        }
    }

    /// How the job is audited.
    pub fn plan(self) -> &'a AuditPlan {
        self.0.audits.plan()
    }

    /// What its next cross-checks are sized for. Before the first and after the job's end, that is
    /// the whole job without invalidations.
    pub fn level(self) -> Level {
        self.0.estimating().level()
    }

    /// The number of workers that must agree on each task.
    pub fn replicas(self) -> usize {
        self.0.tally.replicas()
    }

    /// The number of its tasks that this device itself runs at once. With 0, it runs only what it
    /// checks.
    pub fn own_slots(self) -> u16 {
        self.0.own_runs.slots()
    }

    /// Whether only this device and its fleet may run its tasks.
    pub fn is_fleet_only(self) -> bool {
        self.0.hiring.is_fleet_only()
    }

    /// Whether peers outside the fleet that the owner does not trust may see it.
    pub fn admits_strangers(self, context: &Context) -> bool {
        self.0.hiring.admits_strangers(context)
    }

    pub fn trust(self) -> TrustOptions {
        self.0.hiring.trust()
    }

    /// The number of final results that rest on the word of each trusted worker or lender.
    pub fn unchecked(self) -> &'a BTreeMap<PeerId, u64> {
        self.0.trust_samples.unchecked()
    }

    /// Whether a worker owes an answer to this inquiry.
    pub fn awaits_answer(self, worker: &PeerId, inquiry: OfferId) -> bool {
        self.0.hiring.awaits_answer(worker, inquiry)
    }

    /// When a trusted worker is next due to be asked, or looked for.
    pub fn next_inquiry(self, now: Instant) -> Option<Instant> {
        self.0.hiring.next_inquiry(now)
    }

    pub fn checkpoints(self) -> &'a Checkpoints {
        &self.0.checkpoints
    }

    pub fn attempts(self) -> &'a Attempts {
        &self.0.attempts
    }

    /// The number of tasks that wait for a device, or a few more. 0 unless the job goes on.
    pub fn waiting_tasks(self) -> usize {
        self.waiting().tasks()
    }

    /// Whether native tasks may run on a device, or else on this one, now or when it has room.
    pub fn may_use(self, context: &Context, device: Option<&Device>) -> bool {
        self.waiting().may_use(context, device)
    }

    /// What a stranger must meet to work for it.
    pub fn requirements(self) -> Requirements {
        *self.0.hiring.requirements()
    }

    /// Whether this device runs tasks of the job of its own accord.
    pub fn takes_part(self) -> bool {
        self.0.own_runs.takes_part()
    }

    /// What this device has run of the job, and how long that took.
    pub fn own_runs(self) -> &'a OwnRuns {
        &self.0.own_runs
    }

    /// The average fuel of the final tasks. `None` before there is one.
    pub fn expected_fuel(self) -> Option<Fuel> {
        self.0.tasks.expected_fuel()
    }

    /// The length of all inputs together, in bytes.
    pub fn input_bytes(self) -> u64 {
        self.0.parts.total_bytes()
    }

    /// Whether the job waits for bytes: inputs that are read, or outputs that are fetched.
    pub fn awaits_data(self) -> bool {
        self.0.parts.is_reading() || self.0.outputs.awaited().next().is_some()
    }

    /// Whether the job has a live lease, a run on this device or a fetch, or checks results after
    /// its end. Most inputs concern only such jobs.
    pub fn is_engaged(self) -> bool {
        !self.0.roster.is_empty()
            || !self.0.own_runs.is_idle()
            || self.0.trust_samples.outlast_job()
            || self.0.outputs.awaited().next().is_some()
            || self.0.checkpoints.awaited().next().is_some()
    }

    /// Whether an auction is open.
    pub fn is_offered(self) -> bool {
        self.0.hiring.market().is_open()
    }

    /// Whether this is our open offer, or a recent one.
    pub fn is_offering(self, offer: &OfferId) -> bool {
        self.0.hiring.market().is_offering(offer)
    }

    /// The outputs that the job waits for.
    pub fn outputs(self) -> &'a Outputs {
        &self.0.outputs
    }

    /// Who works on the job, and who may not.
    pub fn roster(self) -> &'a Roster {
        &self.0.roster
    }

    /// The auctions so far, the oldest first.
    pub fn auctioned(self) -> &'a [Auctioned] {
        self.0.hiring.market().history()
    }

    /// What is known about the tasks under way.
    pub fn task_states(self) -> &'a BTreeMap<TaskIndex, Box<TaskState>> {
        self.0.tally.task_states()
    }

    /// The number of tasks under way that want another worker, without audits.
    pub fn wanting(self) -> usize {
        self.0.tally.wanting().len()
    }

    /// The leases so far.
    pub fn leases(self) -> &'a BTreeMap<LeaseId, Box<GrantedLease>> {
        self.0.roster.leases()
    }

    /// The leases that have not ended.
    pub fn live(self) -> impl Iterator<Item = (&'a LeaseId, &'a GrantedLease)> {
        self.0.roster.live()
    }

    /// The number of these that members of our fleet, lenders and trusted workers hold.
    pub fn believed(self) -> usize {
        self.0.roster.believed()
    }

    /// The number of strangers that have ever worked for the job, also before a restart.
    pub fn hired(self) -> usize {
        self.0.roster.hired()
    }

    /// Whether results of a worker wait for their audits.
    pub fn has_batch(self, worker: &PeerId) -> bool {
        self.0.audits.has_batch(worker)
    }

    /// Whether a worker gets no more tasks of this job.
    pub fn is_excluded(self, worker: &PeerId) -> bool {
        self.0.roster.is_excluded(worker)
    }

    /// The results that are not final, with the workers that delivered them. Those of excluded
    /// workers are left out.
    pub fn delivered(self) -> BTreeMap<TaskIndex, Vec<PeerId>> {
        let held = self.0.audits.held().iter().flat_map(|(&task, held)| {
            let beside = held.beside.map(|(_, worker)| worker);
            let owner = self.0.audits.owner(held.window);
            owner
                .into_iter()
                .chain(beside)
                .map(move |worker| (task, worker))
        });
        let claimed = self.task_states().iter().flat_map(|(&task, ballot)| {
            let claims = ballot.claims();
            claims.map(move |(worker, ..)| (task, worker))
        });
        let is_open = |&(task, worker): &(TaskIndex, PeerId)| {
            task < self.spec().tasks && !self.finals().contains(task) && !self.is_excluded(&worker)
        };
        let mut delivered: BTreeMap<TaskIndex, Vec<PeerId>> = BTreeMap::new();
        for (task, worker) in held.chain(claimed).filter(is_open) {
            delivered.entry(task).or_default().push(worker);
        }
        delivered
    }

    /// A job's progress.
    pub fn progress(self) -> Progress {
        // After the end, only late assignments still run.
        let is_running = |ballot: &TaskState| match self.phase() {
            Phase::Over(_) => ballot.running_since().is_some(),
            _ if self.is_paused() || self.strategy().uses_queue => {
                ballot.running_since().is_some() || ballot.is_checking()
            }
            _ => ballot.decided().is_none(),
        };
        let ballots = self.task_states().values();
        // Short native tasks may wait at their workers.
        let native = self.live().filter(|_| self.strategy().uses_queue);
        let queued = native.map(|(_, it)| it.running().len().saturating_sub(it.slots().into()));
        let running = ballots.filter(|ballot| is_running(ballot)).count();
        Progress {
            phase: self.phase(),
            tasks: self.spec().tasks,
            done: self.finals().len(),
            held: TaskIndex::try_from(self.held()).unwrap_or(TaskIndex::MAX),
            running: running.saturating_sub(queued.sum()),
            workers: self.0.roster.employed().count(),
            counts: self.counts(),
        }
    }

    /// The claims that may still be refuted.
    pub fn claims_open(self) -> BTreeSet<ClaimId> {
        let held = self.0.audits.held().values();
        held.map(|held| held.claim)
            .chain(self.0.tally.claims())
            .chain(self.0.trust_samples.claims())
            .collect()
    }

    /// What each worker did, under all of its leases together.
    pub fn workers(self) -> Vec<WorkerView> {
        self.summing().workers()
    }

    fn summing(self) -> Summing<'a> {
        Summing {
            spec: &self.0.spec,
            stored: self.0.summary.as_deref(),
            audits: &self.0.audits,
            counts: &self.0.counts,
            life: &self.0.life,
            market: self.0.hiring.market(),
            own_runs: &self.0.own_runs,
            parts: &self.0.parts,
            roster: &self.0.roster,
            reliance: &self.0.reliance,
            tally: &self.0.tally,
            tasks: &self.0.tasks,
        }
    }

    fn waiting(self) -> Waiting<'a> {
        Waiting {
            spec: &self.0.spec,
            attempts: &self.0.attempts,
            tasks: &self.0.tasks,
            audits: &self.0.audits,
            hiring: &self.0.hiring,
            life: &self.0.life,
            own_runs: &self.0.own_runs,
            roster: &self.0.roster,
            tally: &self.0.tally,
        }
    }
}
