//! Decides who runs which task, and how many at a time. specs/protocol/jobs.md §4-5, §8.
//!
//! Workers pull tasks by finishing others. Which task a worker gets is drawn at random among those
//! that want an assignment, so that two colluding workers cannot arrange to get the same task. For
//! an audit, the requester draws the worker, and waits for it.

use super::{
    leases::{absence::Absence, lease::GrantedLease, roster::Roster},
    native::{attempts::Attempts, checkpoints::Checkpoints},
    own_runs::OwnRuns,
    parts::Parts,
    tasks::Tasks,
};
use crate::{
    compute::{
        Course, Effect,
        market::{sources::Sources, standing},
        pay::budget::{self, Budget},
        strategy::Strategy,
        verification::{
            audit::{
                pending::{Audits, Held},
                supply::candidates,
            },
            cross_checks::candidates::Candidates,
            second_runs::SecondRuns,
            tally::{OWN_FAILURES_MAX, Tally},
            task_state::{Assignment, Stage, TaskState},
        },
    },
    context::Context,
};
use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};
use core::{cmp::Reverse, time::Duration};
use pocketmesh_types::{Instant, JobId, JobSpec, LeaseId, TaskIndex, TaskInput, limits};
use pocketmesh_wire::message::{Assign, Assigned, Reveal};

/// The number of half-assigned tasks for each lease from which on they are preferred to new ones.
/// They are the pool for the draw.
const POOL_PER_LEASE: usize = 4;
/// Tasks that take longer wait in no device's queue, because another core may be free sooner. A
/// round trip between them costs little. *Guess*.
pub(super) const QUEUED_TASK_MAX: Duration = Duration::from_secs(10);

/// The part of a job that gives out tasks, to workers and to this device. It is borrowed for one
/// step.
///
/// It can read and change only its fields. It never decides a task, and never ends a lease.
#[derive(Debug)]
pub struct Assigning<'a> {
    pub(crate) job: JobId,
    pub(crate) spec: &'a JobSpec,
    /// `None` if the job has ended.
    pub(crate) course: Option<Course>,
    pub(crate) absence: &'a Absence,
    pub(crate) attempts: &'a Attempts,
    pub(crate) audits: &'a Audits,
    pub(crate) budget: &'a Budget,
    pub(crate) checkpoints: &'a mut Checkpoints,
    pub(crate) sources: &'a Sources,
    /// Until then, no task is given out.
    pub(crate) waits_until: Instant,
    pub(crate) own_runs: &'a mut OwnRuns,
    pub(crate) parts: &'a mut Parts,
    pub(crate) roster: &'a mut Roster,
    pub(crate) tally: &'a mut Tally,
    pub(crate) tasks: &'a mut Tasks,
    pub(crate) second_runs: &'a mut SecondRuns,
}

impl Assigning<'_> {
    /// Gives every worker the tasks that it has room for.
    pub fn fill_all(&mut self, context: &mut Context) {
        self.draw_auditors(context);
        let mut leases = self.roster.live_ids();
        if standing::has_files_for_few(self.spec) {
            leases.sort_by_cached_key(|lease| {
                let worker = self.roster.get(lease)?.worker();
                let lacks_files = !self.sources.contains(context, self.spec, &worker);
                Some((
                    lacks_files,
                    context.reputation.deliveries().rank(worker, self.spec),
                ))
            });
        }
        leases
            .sort_by_key(|lease| Reverse(self.roster.get(lease).map(GrantedLease::believed_speed)));
        for lease in leases {
            self.fill(context, lease);
        }
    }

    /// Gives one worker the tasks that it has room for. Native ones wait for their queue.
    pub fn fill(&mut self, context: &mut Context, lease: LeaseId) {
        if Strategy::of(self.spec).uses_queue {
            return;
        }
        let mut tasks = Vec::new();
        let unreserved = self.unreserved_room(context, &lease);
        if unreserved == 0 {
            // The worker can continue once it is paid what is due.
            context.settlement.on_pause(&lease);
        }
        // Each sweep asks about every idle worker, and its room takes a sum over all leases.
        let has_audit = self.tally.auditors().next_of(&lease).is_some();
        if !has_audit && self.tasks.untouched() == 0 && self.tally.wanting().is_empty() {
            return;
        }
        let mut searched = None;
        let room = self.room(context, &lease);
        for _ in 0..self.left_by_faster(context, &lease, room) {
            let Some(task) = self.pick(context, &lease, tasks.len() < unreserved, &mut searched)
            else {
                break;
            };
            assign(self.roster, self.tally, context.now, task, lease);
            tasks.push(task);
        }
        self.give(context, lease, &tasks);
    }

    /// How many of the tasks for which a worker has `room` would end no sooner on faster devices.
    fn left_by_faster(&self, context: &Context, lease: &LeaseId, room: usize) -> usize {
        let speed = self
            .roster
            .get(lease)
            .map_or(0, GrantedLease::believed_speed);
        if speed == 0 || room == 0 || self.tally.auditors().next_of(lease).is_some() {
            return room;
        }
        // Only busy slots count, because an idle one may be unable to take a task.
        let workers = self.roster.employed().map(|(_, granted)| granted);
        let workers = workers.map(|it| {
            (
                it.believed_speed(),
                it.running().len().min(it.slots().into()),
            )
        });
        let here = self.own_runs.running().min(self.own_runs.slots().into());
        // A slot that is n times as fast ends its task and n - 1 more during one task there.
        let sooner = workers
            .chain([(context.capacity.equipment().speed, here)])
            .map(|(other, busy)| busy.saturating_mul((other / speed).saturating_sub(1) as usize))
            .fold(0, usize::saturating_add);
        room.min(
            self.tally
                .assignments_left(self.tasks.untouched())
                .saturating_sub(sooner),
        )
    }

    /// Draws the workers that audits lack. An audit that stays open runs on this device.
    pub fn draw_auditors(&mut self, context: &mut Context) {
        let open = self.tally.auditors().open();
        if open.is_empty() {
            return;
        }
        let mut able = candidates(context, self.roster, self.audits);
        able.retain(|it| self.affordable(context, &it.lease) > 0);
        for task in open {
            let audit = self.tally.get(task).and_then(TaskState::audit);
            if audit.is_some_and(|audit| audit.is_delegated) {
                self.draw_stand_in(context, task);
            } else {
                self.draw_for(context, task, able.clone());
            }
        }
    }

    /// Nobody is drawn in the place of a worker that has left, because each further draw would be
    /// another chance for a liar's friends.
    fn draw_for(&mut self, context: &mut Context, task: TaskIndex, mut able: Candidates) {
        let Some(ballot) = self.tally.get(task).filter(|it| it.draws_left() > 0) else {
            return;
        };
        let group_of = |lease: &LeaseId| self.roster.get(lease).map(GrantedLease::group);
        let drawn = Vec::from_iter(ballot.drawn().filter_map(group_of));
        able.retain(|it| self.may_assign(task, &it.lease) && !drawn.contains(&it.group));

        // A draw matters only if the result's worker and all earlier checkers are saboteurs.
        let held = self.audits.get(self.spec.checked_by(task).unwrap_or(task));
        let involved = ballot.drawn().chain(held.map(|held| &held.lease));
        let elsewhere = involved.filter(|it| self.roster.counts(it)).count();
        // Since the checks were planned, groups may have dropped out.
        let planned = ballot.audit().map(|audit| audit.saboteurs);
        if Some(able.saboteurs(None, elsewhere)) > planned {
            return;
        }
        for _ in 0..ballot.draws_left() {
            if let Some(lease) = able.draw(|bound| context.below(bound)) {
                self.tally.draw(task, lease);
            }
        }
    }

    /// This device cannot run the task, so any worker has to do. The report says so.
    fn draw_stand_in(&mut self, context: &mut Context, task: TaskIndex) {
        while self.tally.auditors().is_open(task) {
            let drawn = self.tally.auditors().of(task);
            let may_check = |lease: &LeaseId| {
                self.affordable(context, lease) > 0
                    && self.may_assign(task, lease)
                    && drawn.iter().all(|it| self.roster.are_apart(lease, it))
            };
            let able = self.roster.stand_ins().map(|(&lease, _)| lease);
            let able = Vec::from_iter(able.filter(may_check));
            if able.is_empty() {
                return;
            }
            self.tally.draw(task, able[context.below(able.len())]);
        }
    }

    /// A worker has acknowledged a payment. With short tasks, it gets more at once. With others it
    /// waits for its next result or the next sweep. *Measured*: fewer jobs of `instant-names` are
    /// slow that way. It is no defence against a clique, since a repeated claim also refills.
    pub fn fill_paid(&mut self, context: &mut Context, lease: LeaseId) {
        let terms = budget::terms();
        if terms.slice(context.settlement.costliest(&lease)) > terms.slice(None) {
            self.fill(context, lease);
        }
    }

    /// Whether tasks may be begun.
    pub(super) fn is_onward(&self) -> bool {
        self.course == Some(Course::Onward)
    }

    /// The time after which a task gets a second assignment. A native task never does: it may have
    /// side effects, and two runs may differ.
    pub(crate) fn slow(&self) -> Option<Duration> {
        let may_hedge = Strategy::of(self.spec).is_repeatable;
        self.roster.slow().filter(|_| may_hedge)
    }

    /// Hedges against slow workers: gives tasks that run longer than most to a second worker that
    /// has room. specs/protocol/jobs.md §5.
    pub fn hedge(&mut self, context: &mut Context) {
        let slow = self.slow().filter(|_| self.is_onward());
        let Some(slow) = slow else {
            return;
        };
        // The task may be done, and its result only waits for a batch.
        let mut overdue = self.tally.overdue(context.now, slow + limits::BATCH_WAIT);
        overdue.retain(|&task| !self.waits_for_our_line(context, task));
        for lease in self.roster.live_ids() {
            if overdue.is_empty() {
                return;
            }
            let mut tasks = Vec::new();
            let mut room = self
                .room(context, &lease)
                .min(self.unreserved_room(context, &lease));
            if room == 0 {
                continue;
            }
            overdue.retain(|&task| {
                let is_taken = room > 0 && self.may_assign(task, &lease);
                if is_taken {
                    room -= 1;
                    tasks.push(task);
                }
                !is_taken
            });
            for &task in &tasks {
                assign(self.roster, self.tally, context.now, task, lease);
            }
            self.give(context, lease, &tasks);
        }
    }

    /// Whether a task is slow because of our own line. A second copy of its input would only
    /// delay the first.
    fn waits_for_our_line(&self, context: &Context, task: TaskIndex) -> bool {
        let leases = self
            .tally
            .get(task)
            .into_iter()
            .flat_map(|ballot| ballot.assignments().keys());
        self.parts.len(task) > limits::INLINE_BYTES_MAX as u64
            && leases
                .filter_map(|lease| self.roster.get(lease))
                .any(|granted| {
                    context
                        .mesh
                        .waits_for_our_line(context.now, &granted.worker())
                })
    }

    /// Resends the tasks that a worker should hold, in case they were lost, and gives it more.
    pub fn assign_again(&mut self, context: &mut Context, lease: LeaseId) {
        let Some(granted) = self.roster.get(&lease) else {
            return;
        };
        let tasks: Vec<TaskIndex> = granted.running().iter().copied().collect();
        self.give(context, lease, &tasks);
        self.fill(context, lease);
    }

    /// Whether everything that can be given out was given out.
    pub fn is_handed_out(&mut self, context: &mut Context) -> bool {
        (self.tally.wanting().is_empty() && self.peek(context).is_none()) || self.is_broke(context)
    }

    /// Whether the budget allows no worker another task.
    pub fn is_broke(&self, context: &Context) -> bool {
        let is_wanted = self.tally.wanted() > 0;
        let is_out = |(lease, _): (&LeaseId, &GrantedLease)| {
            if is_wanted {
                self.affordable(context, lease) == 0
            } else {
                !self.affords_new(context, lease)
            }
        };
        self.budget.is_limited() && !self.roster.is_empty() && self.roster.live().all(is_out)
    }

    /// Gives tasks to a worker. A task with an input is sent as soon as the driver has read the
    /// input.
    pub fn give(&mut self, context: &mut Context, lease: LeaseId, tasks: &[TaskIndex]) {
        if let Some(granted) = self.roster.get_mut(&lease) {
            granted.give(tasks);
            if !tasks.is_empty() && standing::has_files_for_few(self.spec) {
                // Other jobs do not prefer this worker while it is busy, or after it has failed.
                context
                    .reputation
                    .deliveries()
                    .forget(granted.worker(), self.spec);
            }
        }
        let (with_input, without): (Vec<_>, Vec<_>) =
            tasks.iter().partition(|&&task| self.parts.has_input(task));
        let unread = self.parts.request(&with_input, lease);
        self.read(context, unread);
        let tasks = without.into_iter().map(|task| (task, TaskInput::None));
        self.send(context, lease, tasks);
    }

    /// Asks a worker for claims, with or without the outputs that it could attach.
    pub fn ask(
        &self,
        context: &mut Context,
        lease: LeaseId,
        digest_only: bool,
        tasks: &[TaskIndex],
    ) {
        let Some(worker) = self.roster.get(&lease).map(GrantedLease::worker) else {
            return;
        };
        for chunk in tasks.chunks(limits::TASKS_PER_MESSAGE_MAX) {
            let reveal = Reveal {
                lease,
                tasks: chunk.to_vec(),
                digest_only,
            };
            context.send(worker, reveal);
        }
    }

    /// Asks a worker that has reconnected for the claims that it still owes.
    pub fn ask_again(&self, context: &mut Context, lease: LeaseId) {
        let Some(granted) = self.roster.get(&lease) else {
            return;
        };
        for digest_only in [false, true] {
            let is_asked = |task: &&TaskIndex| {
                self.tally.assignment(**task, &lease).is_some_and(|seat| {
                    matches!(seat.stage, Stage::Asked(..)) && seat.digest_only == digest_only
                })
            };
            let tasks: Vec<TaskIndex> = granted
                .assignments()
                .iter()
                .filter(is_asked)
                .copied()
                .collect();
            self.ask(context, lease, digest_only, &tasks);
        }
    }

    /// Records that a worker has finished tasks, and how long they took. Returns their number.
    pub fn finish(&mut self, context: &mut Context, lease: LeaseId, tasks: &[TaskIndex]) -> usize {
        let Some(granted) = self.roster.get_mut(&lease) else {
            return 0;
        };
        let worker = granted.worker();
        // Our absence says nothing about the worker's speed.
        let usual = granted.usual();
        let took_since = |assigned| {
            let most = usual.filter(|_| self.absence.has_delayed(assigned));
            context
                .now
                .since(assigned)
                .min(most.unwrap_or(Duration::MAX))
        };
        // If a worker has committed to a result first, it finished the task at that time, not when
        // it claims the result.
        let took: Vec<Option<Duration>> = tasks
            .iter()
            .filter(|task| granted.finish(**task))
            .map(|&task| Some(took_since(self.tally.assignment(task, &lease)?.assigned)))
            .collect();
        if !took.is_empty() {
            for &took in took.iter().flatten() {
                context.reputation.claimed(worker, took);
            }
            if let Some(&longest) = took.iter().flatten().max() {
                context.measures.on_claimed(worker, longest);
            }
            self.roster.finish(context.now, &lease, &took);
        }
        took.len()
    }

    /// The driver has read inputs. Sends them to the workers that wait for them. If an input is
    /// lost, returns the tasks that nobody can run any more.
    pub fn on_parts_read(
        &mut self,
        context: &mut Context,
        parts: Vec<(TaskIndex, Option<TaskInput>)>,
    ) -> Option<Vec<TaskIndex>> {
        let mut by_lease: BTreeMap<LeaseId, Vec<(TaskIndex, TaskInput)>> = BTreeMap::new();
        let mut hopeless = Vec::new();
        let mut is_any_gone = false;
        for (task, input) in parts {
            let Some(request) = self.parts.take_request(task) else {
                continue;
            };
            let mut leases = request.leases;
            leases.retain(|lease| self.awaits(task, lease));
            if let Some(input) = input {
                for lease in leases {
                    let tasks = by_lease.entry(lease).or_default();
                    tasks.push((task, input.clone()));
                }
                let is_under_way = self.tally.contains(task) || self.second_runs.contains(task);
                if request.is_own && !is_under_way {
                    // Its run was queued for a result that is invalidated by now. Without its
                    // input, it would never leave the queue.
                    self.own_runs.withdraw(task);
                }
                self.parts.keep(task, input, request.is_own, is_under_way);
            } else {
                is_any_gone = true;
                for lease in leases {
                    self.roster.leave(task, [lease]);
                    self.tally.leave(task, &lease);
                }
                if !self.can_do_without(task, request.is_own) {
                    hopeless.push(task);
                }
            }
        }
        for (lease, tasks) in by_lease {
            self.send(context, lease, tasks.into_iter());
        }
        is_any_gone.then_some(hopeless)
    }

    /// Whether a worker still waits for the task of one of its assignments.
    fn awaits(&self, task: TaskIndex, lease: &LeaseId) -> bool {
        let seat = self.tally.assignment(task, lease);
        seat.is_some_and(|seat| seat.stage == Stage::Running)
    }

    /// The input of a task is lost. Returns whether the workers that already have it can still
    /// decide the task. There must be enough of them, and the rule must not need a run of ours.
    fn can_do_without(&mut self, task: TaskIndex, is_own: bool) -> bool {
        if is_own {
            self.own_runs.withdraw(task);
            self.second_runs.withdraw(task);
        }
        let seats = self.tally.replicas();
        let Some(ballot) = self.tally.get_mut(task) else {
            return true;
        };
        ballot.cancel_own_run();
        let needed = if ballot.audit().is_some() { 1 } else { seats };
        if is_own || ballot.assignments().len() < needed {
            return false;
        }
        self.tally.rate(task);
        true
    }

    /// Asks the driver to read the inputs of the tasks that run here next.
    pub fn read_ahead(&mut self, context: &mut Context) {
        let next = self.second_runs.waiting().chain(self.own_runs.next());
        let unread = self.parts.request_here(next);
        self.read(context, unread);
    }

    /// Tells the driver which inputs are no longer needed.
    pub fn release_parts(&mut self, context: &mut Context) {
        let blobs = self.parts.take_released();
        if !blobs.is_empty() {
            let job = self.job;
            context.emit(Effect::ReleaseParts { job, blobs });
        }
    }

    /// Asks the driver to read the inputs of these tasks.
    fn read(&self, context: &mut Context, mut tasks: Vec<TaskIndex>) {
        let job = self.job;
        let table = self.spec.inputs;
        let numbers = tasks.extract_if(.., |task| self.spec.checked_by(*task).is_some());
        let checks: Vec<_> = numbers
            .filter_map(|number| self.parts.check(number))
            .collect();
        if !checks.is_empty() {
            context.emit(Effect::ReadChecks { job, table, checks });
        }
        if !tasks.is_empty() {
            context.emit(Effect::ReadParts { job, table, tasks });
        }
    }

    /// Sends tasks to a worker, in as many messages as their inputs need.
    fn send(
        &self,
        context: &mut Context,
        lease: LeaseId,
        tasks: impl Iterator<Item = (TaskIndex, TaskInput)>,
    ) {
        let Some(worker) = self.roster.get(&lease).map(GrantedLease::worker) else {
            return;
        };
        // Its lease may be about to end, or the driver was still reading an input when it did.
        if context.denied.contains(&worker) {
            return;
        }
        let mut message = Vec::new();
        let mut bytes = 0;
        for (task, input) in tasks {
            if let TaskInput::Inline(inline) = &input {
                bytes += inline.len();
            }
            let checkpoint = self.checkpoints.of(task).map(Box::new);
            message.push(Assigned {
                task,
                input,
                checkpoint,
            });
            if bytes >= limits::MESSAGE_BYTES_TARGET
                || message.len() == limits::TASKS_PER_MESSAGE_MAX
            {
                let tasks = core::mem::take(&mut message);
                context.send(worker, Assign { lease, tasks });
                bytes = 0;
            }
        }
        if !message.is_empty() {
            let tasks = message;
            context.send(worker, Assign { lease, tasks });
        }
    }

    /// How many more tasks a worker may be given now.
    fn room(&self, context: &Context, lease: &LeaseId) -> usize {
        let granted = self.roster.get(lease);
        let Some(granted) = granted.filter(|granted| !granted.has_ended()) else {
            return 0;
        };
        let may_work = self.course.is_some()
            && context.now >= self.waits_until
            && !context.capacity.is_disk_full();
        if !may_work || granted.is_gone() || self.roster.is_excluded(&granted.worker()) {
            return 0;
        }
        // Each sweep asks about every lease, and most are full. The sum below would make that
        // quadratic.
        if granted.running().len() >= granted.quota() {
            return 0;
        }
        // Near the end of the job, no worker may hold more than its share of the remaining tasks.
        let held: usize = self
            .roster
            .live()
            .map(|(_, other)| other.running().len())
            .sum();
        let share = (self.tally.assignments_left(self.tasks.untouched()) + held)
            .div_ceil(self.roster.len().max(1));
        let may_queue = self.may_queue(granted);
        // False slots would bring a stranger more than its share of scarce tasks.
        let is_measured = || context.measures.relative_speed(&granted.worker()).is_some();
        let slots =
            if usize::from(granted.slots()) > share && !granted.is_believed() && is_measured() {
                self.roster.believed_slots(&context.measures, granted)
            } else {
                granted.slots()
            };
        let room = granted
            .quota_of(if may_queue { share } else { 0 }, slots)
            .saturating_sub(granted.running().len());
        if room < granted.refill_min() {
            return 0;
        }
        let open = granted
            .open_max()
            .saturating_sub(granted.assignments().len());
        room.min(open)
            .min(self.payable_room(context, lease))
            .min(self.affordable(context, lease))
    }

    /// Whether a worker may hold more tasks than it has slots.
    fn may_queue(&self, granted: &GrantedLease) -> bool {
        let are_short = granted.usual().map(|usual| usual < QUEUED_TASK_MAX);
        // A worker fetches the next inputs while it computes.
        let fetches = self.parts.mean_bytes(self.spec.tasks) > limits::INLINE_BYTES_MAX as u64;
        // This device begins before its workers do, so it knows first if tasks are short.
        fetches || are_short.unwrap_or_else(|| !self.own_runs.takes_part() || self.are_short_here())
    }

    /// How many more tasks a worker could begin before it has to wait for a payment. The last
    /// `hold_back_tasks` of these are for audits. An unpaid worker waits for none.
    fn payable_room(&self, context: &Context, lease: &LeaseId) -> usize {
        let paid = self.roster.get(lease).filter(|granted| granted.is_paid());
        let Some(granted) = paid else {
            return usize::MAX;
        };
        let bound = budget::terms().exposure_tasks(context.settlement.costliest(lease));
        bound.saturating_sub(granted.assignments().len() + context.settlement.unpaid(lease))
    }

    /// How many more tasks a worker may be given that are not audits. The rest is reserved for
    /// audits. Otherwise all workers might wait to be paid, nobody could audit, and so nobody would
    /// be paid.
    fn unreserved_room(&self, context: &Context, lease: &LeaseId) -> usize {
        self.payable_room(context, lease)
            .saturating_sub(budget::terms().hold_back_tasks as usize)
    }

    /// How many more tasks a worker may be given within the budget.
    pub(super) fn affordable(&self, context: &Context, lease: &LeaseId) -> usize {
        if !self.budget.is_limited() {
            return usize::MAX;
        }
        let leases = self.roster.leases().values();
        self.budget.affords(
            self.roster.get(lease).and_then(GrantedLease::price),
            context.settlement.cost_of(&self.job),
            leases.filter_map(|granted| Some((granted.price()?, granted.assignments().len()))),
        )
    }

    /// Whether the budget covers all assignments of a new task, in addition to the assignments that
    /// other tasks still want.
    fn affords_new(&self, context: &Context, lease: &LeaseId) -> bool {
        let wanted = (self.tally.wanting().len() + 1).saturating_mul(self.tally.replicas());
        !self.budget.is_limited() || self.affordable(context, lease) >= wanted
    }

    /// The next task for a worker: the first of these that exists.
    ///
    /// 1. An audit that it was drawn for.
    /// 2. A new task, while few tasks want another assignment.
    /// 3. A task that wants another assignment, drawn at random.
    /// 4. A new task.
    fn pick(
        &mut self,
        context: &mut Context,
        lease: &LeaseId,
        may_take_others: bool,
        searched: &mut Option<TaskIndex>,
    ) -> Option<TaskIndex> {
        while let Some(task) = self.tally.auditors().next_of(lease) {
            if self.may_assign(task, lease) {
                return Some(task);
            }
            self.tally.auditors_mut().unassign(task, lease);
        }
        let granted = self.roster.get(lease)?;
        if !may_take_others
            || self.roster.is_too_slow(granted)
            || self.audits.is_too_far_ahead(&granted.worker())
            || matches!(self.course, Some(Course::Ending(_)))
        {
            return None;
        }
        if self.tally.wanting().len() < POOL_PER_LEASE * self.roster.len()
            && let Some(task) = self.take_new(context, lease)
        {
            return Some(task);
        }
        self.draw(context, lease, searched)
            .or_else(|| self.take_new(context, lease))
    }

    fn take_new(&mut self, context: &mut Context, lease: &LeaseId) -> Option<TaskIndex> {
        if !self.is_onward() || !self.affords_new(context, lease) {
            return None;
        }
        let task = self.peek(context)?;
        self.tasks.begin();
        Some(task)
    }

    /// The next task that no worker has been given yet. The tasks of an audited job are shuffled,
    /// so that a worker cannot recognise an audit by its number.
    pub(super) fn peek(&mut self, context: &mut Context) -> Option<TaskIndex> {
        let is_known =
            |task: TaskIndex| self.tally.contains(task) || self.audits.get(task).is_some();
        if self.spec.policy.target().is_none() {
            self.tasks.peek(is_known)
        } else {
            self.tasks
                .peek_shuffled(is_known, |bound| context.below(bound))
        }
    }

    /// Draws a task that wants another assignment.
    ///
    /// A draw considers only some tasks. Once one has failed, all are searched in order, and
    /// `searched` says how far. A worker that took new tasks instead could use up its open
    /// assignments, and so could its partners: all would wait for each other.
    fn draw(
        &self,
        context: &mut Context,
        lease: &LeaseId,
        searched: &mut Option<TaskIndex>,
    ) -> Option<TaskIndex> {
        let wanting = self.tally.wanting();
        if searched.is_none() && !wanting.is_empty() {
            let from = u32::try_from(context.below(self.spec.tasks as usize)).unwrap_or(0);
            if let Some(task) = self.tally.pick(from, |task| self.may_assign(task, lease)) {
                return Some(task);
            }
        }
        let mut rest = wanting.range(searched.unwrap_or(0)..).copied();
        let found = rest.find(|&task| self.may_assign(task, lease));
        *searched = Some(found.unwrap_or(TaskIndex::MAX));
        found
    }

    /// Whether a worker may have an assignment in a task. A task has at most one for each peer and
    /// each public prefix, and nobody audits itself. An audit counts the assignments that it
    /// audits.
    pub(super) fn may_assign(&self, task: TaskIndex, lease: &LeaseId) -> bool {
        let (Some(ballot), Some(granted)) = (self.tally.get(task), self.roster.get(lease)) else {
            return false;
        };
        let is_begun = ballot.audit().is_some() || !ballot.assignments().is_empty();
        let may_check = ballot.audit().is_none_or(|audit| {
            !granted.is_debtor() && (audit.is_delegated || !granted.is_unverified())
        });
        if (!is_begun && !self.is_onward()) || !may_check {
            return false;
        }
        let worker = granted.worker();
        let held = self.audits.get(self.spec.checked_by(task).unwrap_or(task));
        let audits_itself = ballot.audit().is_some_and(|audit| audit.owner == worker)
            || held
                .and_then(|held| held.beside)
                .is_some_and(|(_, other)| other == worker);
        let is_independent =
            self.is_last_resort(ballot) || !self.shares_prefix(ballot, held, granted);
        !audits_itself && !ballot.has(&worker) && is_independent
    }

    /// Whether a group may confirm itself, because neither this device nor another group can run
    /// the task. The report then states the bound for a clique, as it always does for replicas.
    fn is_last_resort(&self, ballot: &TaskState) -> bool {
        let census = self.audits.plan().census();
        if ballot.audit().is_some() {
            ballot.own_failures() >= OWN_FAILURES_MAX && census.groups == 1
        } else {
            let has_given_up = ballot.own_failures() > 0 && !ballot.is_checking();
            has_given_up && census.lacks_groups(self.tally.replicas())
        }
    }

    fn shares_prefix(
        &self,
        ballot: &TaskState,
        held: Option<&Held>,
        granted: &GrantedLease,
    ) -> bool {
        let prefix = granted.lessee().prefix;
        let prefix_of = |lease: LeaseId| self.roster.get(&lease)?.lessee().prefix;
        let audited = held
            .filter(|_| ballot.audit().is_some())
            .into_iter()
            .flat_map(Held::assignments);
        let mut seats = ballot.assignments().keys().copied().chain(audited);
        prefix.is_some() && seats.any(|lease| prefix_of(lease) == prefix)
    }
}

/// Gives a worker an assignment in a task. Its lease and the task's state must agree on that.
pub fn assign(
    roster: &mut Roster,
    tally: &mut Tally,
    now: Instant,
    task: TaskIndex,
    lease: LeaseId,
) {
    if let Some(granted) = roster.get_mut(&lease) {
        granted.assign(task);
        tally.assign(now, task, lease, granted.lessee());
    }
}

/// Removes that assignment from both.
pub fn unassign(
    roster: &mut Roster,
    tally: &mut Tally,
    task: TaskIndex,
    lease: &LeaseId,
) -> Option<Assignment> {
    roster.leave(task, [*lease]);
    tally.leave(task, lease)
}
