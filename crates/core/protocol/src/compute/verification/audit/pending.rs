//! The results that wait for their audits. specs/protocol/verification.md §4.
//!
//! A result that one worker has delivered is on disk, but not final: it is *held*, in a batch with
//! others of the same worker. Some results of each batch are drawn and run once more. The batch
//! is final when all of these audits have agreed, and invalidated when one has not.

use super::{
    ages::{Ages, Outlook},
    batches::{AuditBatch, AuditBatches, BatchId, Stage},
    pace::Paces,
    pools::{self, Pools, Round},
    sizing::Ppm,
};
use crate::{
    compute::{
        FinalTask,
        status::Sample,
        verification::{
            cross_checks::tolerance::{CrossChecks, Level, Odds, Rate},
            plan::{AuditPlan, Owner, aim},
            task_state::Audit,
        },
    },
    reputation::BatchCounts as Seen,
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_ledger::payment_batches::Row;
use pocketmesh_types::{ClaimId, Instant, LeaseId, Outcome, PeerId, TaskIndex, limits};

/// New results of a worker of which at least one is audited: a quarter of what it may have unpaid.
const PART_MIN: u32 = limits::SLICE_TASKS_DEFAULT / 4;
/// Each part gets this many audits until as many have agreed with its worker. With one, a clique
/// would confirm every fifth newcomer that computes nothing, and new names are free. With three, it
/// confirms one in 125.
const FIRST_AUDITS: u32 = 3;
/// Until then, a worker gets no new tasks while this many of its results wait for cross-checks. A
/// liar computes nothing, and would otherwise take all tasks of a job before it is found. *Guess*.
const NEWCOMER_RESULTS_MAX: u32 = 16;

/// A result on its way into a batch.
#[derive(Debug)]
pub struct Delivery {
    pub(crate) lease: LeaseId,
    pub(crate) worker: PeerId,
    /// The claim that states it.
    pub(crate) claim: ClaimId,
    pub(crate) result: FinalTask,
}

/// Results that were delivered since the last call of `Job::take_delivered`.
#[derive(Debug, Default)]
pub struct Delivered {
    /// The results that are held now, one batch for each record.
    pub(crate) batches: Vec<ClaimResults>,
    /// Whether tasks were reopened, because their workers were excluded meanwhile.
    pub(crate) has_reopened: bool,
}

/// Results of one batch that one claim has delivered.
#[derive(Debug)]
pub struct ClaimResults {
    pub(crate) window: BatchId,
    pub(crate) worker: PeerId,
    pub(crate) claim: ClaimId,
    pub(crate) tasks: Vec<FinalTask>,
}

/// A result in a batch.
#[derive(Debug, Clone, Copy)]
pub struct Held {
    pub(crate) window: BatchId,
    /// The lease under which it was delivered. The default if that was before a restart.
    pub(crate) lease: LeaseId,
    /// The worker of a second assignment that agreed with it, and its lease.
    pub(crate) beside: Option<(LeaseId, PeerId)>,
    /// The claim that states it.
    pub(crate) claim: ClaimId,
    pub(crate) outcome: Outcome,
    /// The length of the task's input, in bytes.
    pub(crate) input_len: u64,
    /// Whether the task has missed a file of its owner.
    pub(crate) has_missed: bool,
}

impl Held {
    /// Whether it was delivered before a restart.
    fn is_restored(&self) -> bool {
        self.lease == LeaseId::default()
    }

    /// The leases under which it was stated.
    pub fn assignments(&self) -> impl Iterator<Item = LeaseId> + use<> {
        [Some(self.lease), self.beside.map(|(lease, _)| lease)]
            .into_iter()
            .flatten()
    }

    /// What each of them is owed for.
    pub fn row(&self, task: TaskIndex) -> Row {
        Row::of(task, &self.outcome, self.input_len)
    }
}

/// What the audits of a job have to know about its workers, at one moment.
#[derive(Debug)]
pub struct Crew {
    /// The workers with a live lease, without members of our fleet.
    pub(crate) workers: Vec<PeerId>,
    /// How the batches of all jobs have ended so far.
    pub(super) seen: Seen,
    /// The number of tasks that no worker was given.
    pub(super) untouched: u32,
}

/// Results that were drawn from a batch. Their tasks run once more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Draw {
    pub(crate) window: BatchId,
    pub(crate) tasks: Vec<TaskIndex>,
    /// Whether the requester runs them itself.
    pub(crate) is_own: bool,
    /// Whether the batch takes no more results.
    pub(crate) is_last: bool,
    /// Set if it has closed as part of a pool.
    pub(crate) round: Option<Round>,
    /// Set if it is cross-checked.
    pub(crate) level: Option<Level>,
}

/// Audits of one batch with which the same workers have agreed.
#[derive(Debug)]
pub struct Agreement {
    pub(crate) window: BatchId,
    /// Empty if the requester has run the audits.
    pub(crate) checkers: Vec<PeerId>,
    pub(crate) tasks: Vec<TaskIndex>,
}

/// The batches of a job, and the results that they hold.
///
/// A result passes through these steps:
///
/// 1. [`deliver`](Self::deliver), when a claim has decided its task.
/// 2. [`hold`](Self::hold), which puts it into its worker's batch.
/// 3. For some results, [`draw`](Self::draw), and [`agree`](Self::agree) when the audit confirms
///    it.
/// 4. [`take_passed`](Self::take_passed), when all audits of the batch have agreed, or
///    [`invalidate`](Self::invalidate), when a claim of the worker was refuted.
///
/// An audit is a task like any other, so that its worker cannot tell it from other work.
#[derive(Debug)]
pub struct Audits {
    plan: AuditPlan,
    windows: AuditBatches,
    /// Boxed, because a tree moves its values, and results come in random order.
    held: BTreeMap<TaskIndex, Box<Held>>,
    /// The workers that have confirmed held results which the requester has not run itself.
    checkers: BTreeMap<TaskIndex, Vec<PeerId>>,
    delivered: Vec<Delivery>,
    paces: Paces,
    ages: Ages,
    pools: Pools,
    cross_checks: CrossChecks,
    /// The newest batch that was filling when another closed alone. The bound of that one has
    /// counted on the results of these batches, so they may not count in a pool again.
    unpoolable: Option<BatchId>,
    /// Batches that still fill, and of which workers have audited a part.
    by_others: BTreeSet<BatchId>,
    /// The share of saboteurs among its auditors that each batch's draws have planned for.
    planned: BTreeMap<BatchId, Ppm>,
    /// Audits that have agreed, for the journal.
    agreed: BTreeMap<BatchId, Vec<TaskIndex>>,
    /// Batches with draws that are being written, and how many.
    storing: BTreeMap<BatchId, u32>,
    /// Batches that were drawn from before the restart.
    restored: BTreeSet<BatchId>,
}

impl Audits {
    /// The batches of a job without results.
    pub fn new(plan: AuditPlan) -> Self {
        Self {
            plan,
            windows: AuditBatches::default(),
            held: BTreeMap::new(),
            checkers: BTreeMap::new(),
            delivered: Vec::new(),
            paces: Paces::default(),
            ages: Ages::default(),
            pools: Pools::default(),
            cross_checks: CrossChecks::default(),
            unpoolable: None,
            by_others: BTreeSet::new(),
            planned: BTreeMap::new(),
            agreed: BTreeMap::new(),
            storing: BTreeMap::new(),
            restored: BTreeSet::new(),
        }
    }

    /// How the job is audited.
    pub fn plan(&self) -> &AuditPlan {
        &self.plan
    }

    /// How the job is audited.
    pub fn plan_mut(&mut self) -> &mut AuditPlan {
        &mut self.plan
    }

    /// The results in batches.
    pub fn held(&self) -> &BTreeMap<TaskIndex, Box<Held>> {
        &self.held
    }

    /// The held result of a task.
    pub fn get(&self, task: TaskIndex) -> Option<&Held> {
        self.held.get(&task).map(Box::as_ref)
    }

    /// The workers that have confirmed a held result. Empty if the requester has, or nobody.
    pub fn checkers(&self, task: TaskIndex) -> &[PeerId] {
        self.checkers.get(&task).map_or(&[], Vec::as_slice)
    }

    /// Whether no result is held, or on its way into a batch.
    pub fn is_empty(&self) -> bool {
        self.held.is_empty() && self.delivered.is_empty()
    }

    /// A claim delivers a result, which goes into a batch with the others of this input.
    pub fn deliver(&mut self, delivery: Delivery) {
        self.delivered.push(delivery);
    }

    /// A result was decided in another way than by the claim that has just delivered it.
    pub fn retract(&mut self, task: TaskIndex) {
        self.delivered
            .retain(|delivery| delivery.result.task != task);
    }

    /// Takes the results that are on their way into a batch.
    pub fn take_delivered(&mut self) -> Vec<Delivery> {
        core::mem::take(&mut self.delivered)
    }

    /// Holds a result in its worker's batch. `beside` names another assignment that agrees with it.
    /// `None` if the result is held already.
    pub fn hold(
        &mut self,
        delivery: &Delivery,
        outcome: Outcome,
        beside: Option<(LeaseId, PeerId)>,
    ) -> Option<Held> {
        let task = delivery.result.task;
        let window = self.windows.of(delivery.worker);
        if !self.windows.deliver(window, task..task + 1) {
            return None;
        }
        self.paces.on_delivered(delivery.worker, window);
        let held = Held {
            window,
            lease: delivery.lease,
            beside,
            claim: delivery.claim,
            outcome,
            input_len: delivery.result.input_len,
            has_missed: delivery.result.miss.is_some(),
        };
        self.held.insert(task, Box::new(held));
        Some(held)
    }

    /// The batch that a worker's next results go into.
    pub fn batch_of(&mut self, worker: PeerId) -> BatchId {
        self.windows.of(worker)
    }

    /// The owner of a batch that is neither final nor invalidated.
    pub fn owner(&self, window: BatchId) -> Option<PeerId> {
        self.windows.get(window).map(AuditBatch::owner)
    }

    /// Whether a worker has a batch that is neither final nor invalidated.
    pub fn has_batch(&self, worker: &PeerId) -> bool {
        self.windows
            .iter()
            .any(|(_, window)| window.owner() == *worker)
    }

    /// Removes a result from its batch, because its task is decided in another way, or not at all.
    pub fn release(&mut self, task: TaskIndex) {
        if let Some(held) = self.take(task) {
            self.windows.take_out(held.window, task);
        }
    }

    /// The same for a result whose worker is not refuted. Returns whether it was held.
    pub fn withdraw(&mut self, task: TaskIndex) -> bool {
        let Some(window) = self.get(task).map(|held| held.window) else {
            return false;
        };
        self.cross_checks.on_dropped(window);
        self.release(task);
        true
    }

    /// Takes the result of a task whose batch has ended. `None` if our own run has corrected it
    /// meanwhile.
    pub fn take(&mut self, task: TaskIndex) -> Option<Held> {
        self.checkers.remove(&task);
        self.held.remove(&task).map(|held| *held)
    }

    /// Whether all audits so far of the batches that still fill have agreed.
    ///
    /// If a claim is refuted, other workers repeat the tasks of its worker. If the batches of these
    /// workers are still open then, the new results go into them, and not into new batches that are
    /// too small for cheap audits.
    pub fn are_filling_right(&self) -> bool {
        self.windows
            .filling()
            .all(|(_, window)| window.open_audits().next().is_none())
    }

    /// Whether a closed batch waits for its audits.
    pub fn is_behind(&self) -> bool {
        let mut windows = self.windows.iter();
        windows.any(|(_, window)| window.stage() == Stage::Drawn && !window.has_passed())
    }

    /// Notes which batches are old enough to close.
    pub fn review_ages(&mut self, now: Instant, crew: &Crew) {
        let Some(target) = self.plan.target() else {
            return;
        };
        let filling = self
            .begun()
            .map(|(id, window)| (id, window.results().len()))
            .collect();
        let seen = self.seen(crew);
        let outlook = Outlook {
            is_behind: self.is_behind(),
            is_new_pool: self.is_pooled() && self.held.values().all(|held| !held.is_restored()),
            ends_soon: !crew.workers.is_empty() && (crew.untouched as usize) < self.held.len(),
        };
        let sample = |results| self.plan.sample(seen, crew.workers.len(), results, target);
        self.ages.review(now, &filling, outlook, sample);
    }

    /// The batches to draw from, and whether each closes with this draw.
    ///
    /// A batch closes when it has `full` results, when it is old, or when `is_done` says that its
    /// worker delivers no more. Before that, it is drawn from whenever it has another part.
    /// `part_of` returns the length of a worker's part, which depends on how many results of the
    /// worker may be unpaid. The first results of a worker are a part, however few there are. So a
    /// worker that computes nothing is found before it has delivered thousands of results.
    pub fn due(
        &self,
        full: u32,
        is_done: impl Fn(&PeerId) -> bool,
        part_of: impl Fn(&PeerId) -> u32,
    ) -> Vec<(BatchId, bool)> {
        let is_full = |window: &AuditBatch| {
            let len = window.results().len();
            len >= full || (len > 0 && is_done(&window.owner()))
        };
        let is_first = |window: &AuditBatch| {
            window.fresh() > 0 && window.audits() == 0 && self.paces.agreed(&window.owner()) == 0
        };
        let has_part = |window: &AuditBatch| {
            let is_long = || window.fresh() >= part_of(&window.owner());
            is_first(window) || (window.fresh() >= PART_MIN && is_long())
        };
        self.windows
            .filling()
            .map(|(id, window)| {
                (
                    id,
                    is_full(window) || self.ages.is_due(id),
                    has_part(window),
                )
            })
            .filter(|&(_, is_full, has_part)| is_full || has_part)
            .map(|(id, is_full, _)| (id, is_full))
            .collect()
    }

    /// Whether the batches that fill will close as one pool.
    pub fn is_pooled(&self) -> bool {
        self.plan.is_pooled() && self.begun().all(|(id, _)| Some(id) > self.unpoolable)
    }

    /// Whether a batch has closed in a pool that is not through its audits.
    pub fn is_in_pool(&self, window: BatchId) -> bool {
        self.pools.holds_back(&self.windows, window)
    }

    /// The batches that fill, and have results.
    pub fn begun(&self) -> impl Iterator<Item = (BatchId, &AuditBatch)> {
        let filling = self.windows.filling();
        filling.filter(|(_, window)| !window.results().is_empty())
    }

    fn early_rate(&self) -> Option<f64> {
        let error = aim(Seen::default(), self.plan.target()?).error;
        self.pools.early_rate(self.plan.tasks(), error)
    }

    /// Draws a part of the sample of the pool that fills, if fewer than `at_once` audits are open.
    /// A longer queue would delay payments.
    pub fn draw_early(
        &mut self,
        at_once: usize,
        below: impl FnMut(usize) -> usize,
    ) -> Option<Draw> {
        let rate = self.is_pooled().then(|| self.early_rate())??;
        let open = self.windows.iter().flat_map(|(_, it)| it.open_audits());
        if open.take(at_once).count() == at_once {
            return None;
        }
        // A newcomer that computes nothing is found without the lots, and so does not spoil them.
        let (window, _) = self
            .begun()
            .filter(|(_, it)| self.paces.agreed(&it.owner()) > 0)
            .filter(|(_, it)| f64::from(it.fresh()) * rate >= 1.0)
            .max_by_key(|(_, it)| it.fresh())?;
        let tasks = self
            .pools
            .draw_early(&mut self.windows, window, rate, narrow(below));
        Some(self.issue(Draw {
            window,
            tasks,
            is_own: true,
            is_last: false,
            round: None,
            level: None,
        }))
    }

    /// Closes all batches as one pool. `below(m)` is a random number below m.
    pub fn draw_pool(&mut self, crew: &Crew, below: impl FnMut(usize) -> usize) -> Vec<Draw> {
        let aim = aim(self.seen(crew), self.plan.target().unwrap_or_default());
        // Workers may have audited parts before the crowd came. A share f of these batches are a
        // saboteur's, and in each at most f ÷ (1 − f) lies were confirmed on average.
        let f = f64::from(aim.saboteurs.0.min(999_999)) / 1e6;
        let hidden = self.by_others.len() as f64 * f * f / (1.0 - f);
        let members: Vec<BatchId> = self.begun().map(|(id, _)| id).collect();
        let draws = self.pools.close(
            &mut self.windows,
            &members,
            aim.error,
            hidden,
            narrow(below),
        );
        self.issue_round(draws)
    }

    /// Draws the next round of a pool in which a batch was invalidated.
    pub fn draw_next_round(&mut self, below: impl FnMut(usize) -> usize) -> Vec<Draw> {
        let error = aim(Seen::default(), self.plan.target().unwrap_or_default()).error;
        let draws = self.pools.repeat(&mut self.windows, error, narrow(below));
        self.issue_round(draws)
    }

    fn issue_round(&mut self, draws: Vec<pools::Draw>) -> Vec<Draw> {
        let issue = |draw: pools::Draw| {
            self.issue(Draw {
                window: draw.window,
                tasks: draw.tasks,
                is_own: true,
                is_last: true,
                round: Some(draw.round),
                level: None,
            })
        };
        draws.into_iter().map(issue).collect()
    }

    /// The batches that wait for cross-checks.
    pub fn cross_checks(&self) -> &CrossChecks {
        &self.cross_checks
    }

    /// The same as [`CrossChecks::rerun_all_of`].
    pub fn rerun_all_of(&mut self, worker: PeerId) {
        self.cross_checks.rerun_all_of(worker);
    }

    /// Whether few audits have agreed with a worker so far.
    pub fn is_new(&self, worker: &PeerId) -> bool {
        self.paces.agreed(worker) < FIRST_AUDITS
    }

    /// Whether a worker has to wait for the checks of its first results.
    pub fn is_too_far_ahead(&self, worker: &PeerId) -> bool {
        let closed = self.cross_checks.of(worker);
        let results = closed.filter_map(|id| Some(self.windows.get(id)?.results().len()));
        self.is_new(worker) && results.sum::<u32>() >= NEWCOMER_RESULTS_MAX
    }

    /// The level of the next cross-checks, if `left` tasks are not final.
    pub fn level(&self, left: u32) -> Level {
        self.cross_checks.level().unwrap_or_else(|| {
            // The bounds of other batches have counted on all held results but these.
            let free = self.begun().filter(|&(id, _)| Some(id) > self.unpoolable);
            let free: u32 = free.map(|(_, window)| window.results().len()).sum();
            let held = u32::try_from(self.held.len()).unwrap_or(u32::MAX);
            Level::first(left.saturating_sub(held) + free)
        })
    }

    /// The cross-checks to expect at that level.
    pub fn rate(&self, seen: Seen, left: u32) -> Rate {
        self.plan.rate(seen, self.level(left), self.plan.census())
    }

    /// Draws the cross-checks of a batch. `below(m)` is a random number below m.
    pub fn draw_cross_checks(
        &mut self,
        id: BatchId,
        level: Level,
        odds: Odds,
        below: impl FnMut(usize) -> usize,
    ) -> Draw {
        // The journal knows neither a worker's group, nor who has checked it already.
        let is_own = self.held_in(id).any(Held::is_restored);
        let odds = if is_own { Odds::default() } else { odds };
        let odds = self.plan.allowed(odds);
        if odds.groups > 0 {
            // The workers for a draw that is still being stored will be drawn with these.
            let earlier = self.storing.get(&id).and(self.planned.get(&id));
            let planned = earlier.map_or(odds.saboteurs, |&it| it.min(odds.saboteurs));
            self.planned.insert(id, planned);
        }
        let aim = (level, self.plan.tolerance());
        let tasks = self
            .cross_checks
            .draw(&mut self.windows, id, aim, odds, narrow(below));
        // These would follow the draw in the journal, and pass for its checks.
        if let Some(agreed) = self.agreed.get_mut(&id) {
            agreed.retain(|task| !tasks.contains(task));
        }
        self.issue(Draw {
            window: id,
            tasks,
            is_own,
            is_last: true,
            round: None,
            level: Some(level),
        })
    }

    /// The share of saboteurs among the auditors of a batch that was planned for.
    pub fn planned(&self, window: BatchId) -> Ppm {
        self.planned.get(&window).copied().unwrap_or_default()
    }

    /// One result of a batch.
    pub fn first_in(&self, window: BatchId) -> Option<&Held> {
        self.held_in(window).next()
    }

    fn held_in(&self, window: BatchId) -> impl Iterator<Item = &Held> {
        let window = self.windows.get(window).into_iter();
        let tasks = window.flat_map(|window| window.results().iter());
        tasks.filter_map(|task| self.get(task))
    }

    /// A draw is on its way to the disk.
    fn issue(&mut self, draw: Draw) -> Draw {
        *self.storing.entry(draw.window).or_default() += 1;
        self.note(&draw);
        draw
    }

    /// Draws results of a batch, which closes if this draw `is_last`. An auditor is one of its
    /// owner's `friends` with this chance at most. `below(m)` is a random number below m.
    pub fn draw(
        &mut self,
        id: BatchId,
        is_last: bool,
        (crew, friends): (&Crew, Ppm),
        mut below: impl FnMut(usize) -> usize,
    ) -> Option<Draw> {
        let target = self.plan.target()?;
        let workers = crew.workers.len();
        let usual = self
            .plan
            .batch_size(u32::try_from(workers).unwrap_or(u32::MAX))
            .usual;
        let window = self.windows.get(id)?;
        let owner = window.owner();
        let len = window.results().len();
        let fresh = window.fresh();
        // A worker can foresee that its first results are audited. So these audits say nothing
        // about the others, and do not count.
        let drawn = window.audits().saturating_sub(FIRST_AUDITS);
        let expected = if is_last { len.max(1) } else { len.max(usual) };
        let is_new = !is_last && self.is_new(&owner);
        // A few audits expose a newcomer that computes nothing. With more, the members of a clique
        // would be paid for confirming it.
        let pace = if is_new {
            1.0
        } else {
            self.pace_of(id, &owner, crew)
        };
        // Earlier audits count towards the sample, so it is sized for the worst of all draws.
        let friends = friends.max(self.planned(id));
        let owner = Owner { pace, friends };
        let seen = self.seen(crew);
        let mut sample = if !is_last && self.is_pooled() {
            // A pool draws its sample by its lots. This part is audited only to be paid.
            Sample {
                count: 0,
                is_own: true,
            }
        } else {
            self.plan.sample_at(seen, workers, expected, target, owner)
        };
        if sample.is_own && is_last && self.plan.may_be_short(seen, workers, len, target, owner) {
            sample = Sample {
                count: len,
                is_own: false,
            };
        }
        if !sample.is_own {
            self.planned.insert(id, friends);
        }
        // Each result is drawn with the same chance, whenever it was delivered. So the part's share
        // is rounded at random.
        let share = u64::from(sample.count) * u64::from(fresh) + below(expected as usize) as u64;
        let share = u32::try_from(share / u64::from(expected)).expect("no more than the count");
        // Audits by others are worth less than our own. So we audit as many results as if the
        // others had audited none.
        let is_anew = is_last && sample.is_own && self.by_others.contains(&id);
        let share = if is_anew { 0 } else { share };
        let before = if is_anew { 0 } else { drawn + share };
        let least = match (is_last, is_new) {
            (true, _) => 0,
            (false, true) => FIRST_AUDITS,
            (false, false) => 1,
        };
        let mut below = narrow(below);
        let mut tasks = self.windows.draw_fresh(id, share.max(least), &mut below);
        if is_last {
            let rest = sample.count.saturating_sub(before);
            tasks.extend(self.windows.draw(id, rest, &mut below));
        }
        Some(self.issue(Draw {
            window: id,
            tasks,
            is_own: sample.is_own,
            is_last,
            round: None,
            level: None,
        }))
    }

    /// Remembers what later draws have to know about this one.
    fn note(&mut self, draw: &Draw) {
        if draw.is_last {
            self.paces.on_closed(draw.window);
            self.by_others.remove(&draw.window);
        } else if !draw.is_own {
            self.by_others.insert(draw.window);
        }
        if draw.is_last && draw.round.is_none() && draw.level.is_none() {
            self.unpoolable = self.begun().map(|(id, _)| id).max();
        }
    }

    /// A draw is on disk.
    pub fn on_draw_stored(&mut self, window: BatchId) {
        match self.storing.get_mut(&window) {
            Some(draws) if *draws > 1 => *draws -= 1,
            _ => drop(self.storing.remove(&window)),
        }
    }

    /// The drawn results of a batch whose audits have not agreed.
    pub fn open_audits(&self, window: BatchId) -> Vec<TaskIndex> {
        self.windows
            .get(window)
            .map(|window| window.open_audits().collect())
            .unwrap_or_default()
    }

    /// These `checkers` have agreed with the result, or the requester if there are none. That is
    /// too little if an invalidation has raised its checks.
    pub fn agree(&mut self, audit: &Audit, task: TaskIndex, checkers: Vec<PeerId>) {
        if audit.checkers < self.cross_checks.checkers(audit.window, task) {
            return;
        }
        self.windows.agree(audit.window, task);
        self.set_checkers(audit.window, task, checkers);
        self.paces.on_agreed(audit.owner);
        self.agreed.entry(audit.window).or_default().push(task);
    }

    fn set_checkers(&mut self, window: BatchId, task: TaskIndex, checkers: Vec<PeerId>) {
        if self.get(task).is_some_and(|held| held.window == window) {
            self.checkers.insert(task, checkers);
        }
    }

    /// Takes the audits that have agreed since the last call.
    pub fn take_agreed(&mut self) -> Vec<Agreement> {
        let mut alike: BTreeMap<_, Vec<TaskIndex>> = BTreeMap::new();
        for (window, tasks) in core::mem::take(&mut self.agreed) {
            for task in tasks {
                let key = (window, self.checkers(task));
                alike.entry(key).or_default().push(task);
            }
        }
        let agreements = alike.into_iter();
        agreements
            .map(|((window, checkers), tasks)| Agreement {
                window,
                checkers: checkers.to_vec(),
                tasks,
            })
            .collect()
    }

    /// Takes the batches whose audits have all agreed.
    pub fn take_passed(&mut self) -> Vec<(BatchId, AuditBatch)> {
        let has_passed =
            |id, window: &AuditBatch| window.has_passed() && !self.storing.contains_key(&id);
        let mut passed: Vec<BatchId> = self
            .windows
            .iter()
            .filter(|&(id, window)| has_passed(id, window) && !self.cross_checks.contains(id))
            .map(|(id, _)| id)
            .collect();
        self.pools.retain_released(&self.windows, &mut passed);
        let is_checked = |id| self.windows.get(id).is_some_and(|it| has_passed(id, it));
        passed.extend(self.cross_checks.released(is_checked));
        passed
            .into_iter()
            .filter_map(|id| Some((id, self.remove(id)?)))
            .collect()
    }

    /// Takes a batch that is final, now or before the restart.
    pub fn remove(&mut self, id: BatchId) -> Option<AuditBatch> {
        let window = self.windows.remove(id)?;
        self.planned.remove(&id);
        self.pools.remove(id);
        self.cross_checks.remove(id, &window.owner());
        Some(window)
    }

    /// Takes all batches of a worker whose claim was refuted.
    pub fn invalidate(&mut self, worker: &PeerId) -> Vec<(BatchId, AuditBatch)> {
        self.cross_checks.on_invalidated(worker);
        // The journal does not say which draws were early, so this assumes the worst.
        let is_drawn = |(_, it): (_, &AuditBatch)| it.owner() == *worker && it.audits() > 0;
        if self.paces.agreed(worker) > 0
            && self.windows.filling().any(is_drawn)
            && self.early_rate().is_some()
        {
            self.pools.on_early_invalidation();
        }
        let void = self.windows.invalidate(worker);
        for (id, window) in &void {
            self.pools.on_invalidated(*id, window);
        }
        void
    }

    /// Forgets the pace and the audits of an invalidated batch.
    pub fn on_invalidated(&mut self, window: BatchId) {
        self.paces.on_closed(window);
        self.by_others.remove(&window);
        self.agreed.remove(&window);
        self.planned.remove(&window);
    }

    /// So many final results run again.
    pub fn on_reopened(&mut self, results: u32) {
        self.pools.on_reopened(results);
    }

    /// How much a batch that has ended counts among all batches. A batch of a fast worker counts
    /// for less, because this worker fills many batches while others fill one.
    pub fn weight(&self, id: BatchId, window: &AuditBatch, crew: &Crew) -> u64 {
        let pace = self.pace_of(id, &window.owner(), crew);
        let full = self.plan.full_batch(crew.workers.len(), crew.untouched);
        (Seen::weight(window.results().len(), full) as f64 / pace) as u64
    }

    /// How many times as fast as the average of the others a worker has filled a batch.
    fn pace_of(&self, window: BatchId, owner: &PeerId, crew: &Crew) -> f64 {
        let target = self.plan.target().unwrap_or_default();
        let saboteurs = self.plan.census().among_workers(Ppm(target.saboteurs_ppm));
        self.paces.of(owner, window, &crew.workers, saboteurs)
    }

    /// How batches have ended so far. Batches that still fill count in part, by how full they are.
    /// Otherwise the batches of saboteurs would be overrepresented, because they end first.
    fn seen(&self, crew: &Crew) -> Seen {
        let full = self.plan.full_batch(crew.workers.len(), crew.untouched);
        let filling = self
            .windows
            .iter()
            .map(|(_, window)| Seen::weight(window.results().len(), full));
        let mut seen = crew.seen;
        seen.ended += filling.sum::<u64>();
        seen
    }

    /// A result was delivered before the restart. Returns whether it is held now.
    pub fn restore(&mut self, worker: PeerId, task: TaskIndex, held: Held) -> bool {
        self.windows.restore(held.window, worker);
        let is_held = self.windows.deliver(held.window, task..task + 1);
        if is_held {
            self.held.insert(task, Box::new(held));
        }
        is_held
    }

    /// Results were drawn before the restart.
    pub fn restore_drawn(&mut self, draw: &Draw) {
        self.windows
            .restore_drawn(draw.window, &draw.tasks, draw.is_last);
        if let Some(round) = draw.round {
            self.pools.on_drawn(&self.windows, draw.window, round);
        }
        if let Some((level, owner)) = draw.level.zip(self.owner(draw.window)) {
            self.cross_checks.restore(draw.window, owner, level);
            self.plan.restore_middle();
        } else if draw.is_last && draw.is_own && self.relies_on_pairs(draw.window) {
            self.plan.restore_paired();
        }
        self.note(draw);
        self.restored.insert(draw.window);
    }

    /// Whether all results of a batch had a second assignment, and not all were audited.
    fn relies_on_pairs(&self, id: BatchId) -> bool {
        let window = self.windows.get(id);
        window.is_some_and(|window| window.audits() < window.results().len())
            && self.held_in(id).all(|held| held.beside.is_some())
    }

    /// An audit has agreed before the restart.
    pub fn restore_agreed(&mut self, window: BatchId, task: TaskIndex, checkers: &[PeerId]) {
        self.windows.agree(window, task);
        self.set_checkers(window, task, checkers.to_vec());
        if let Some(owner) = self.owner(window) {
            self.paces.on_agreed(owner);
        }
    }

    /// Takes the batches that were drawn from before the restart.
    pub fn take_restored(&mut self) -> BTreeSet<BatchId> {
        core::mem::take(&mut self.restored)
    }

    /// Forgets every result: the job has ended.
    pub fn clear(&mut self) {
        self.windows = AuditBatches::default();
        self.paces = Paces::default();
        self.pools = Pools::default();
        self.cross_checks = CrossChecks::default();
        self.planned.clear();
        self.held.clear();
        self.checkers.clear();
    }
}

/// The same random numbers, in the type of a task's index.
fn narrow(mut below: impl FnMut(usize) -> usize) -> impl FnMut(u32) -> u32 {
    move |bound| u32::try_from(below(bound as usize)).expect("below a u32")
}
