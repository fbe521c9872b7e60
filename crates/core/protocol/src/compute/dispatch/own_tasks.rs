//! What this device runs itself: tasks that it takes as other workers do, disputed ones, and
//! audits. specs/protocol/jobs.md §5, specs/protocol/verification.md §1.

use super::{
    assigning::{Assigning, QUEUED_TASK_MAX},
    leases::lease::GrantedLease,
    own_runs::Fitness,
};
use crate::{
    compute::{
        Effect, Event, Run, RunId,
        effect::Start,
        pay::budget::Spending,
        strategy::Strategy,
        verification::task_state::{Assignment, Stage, TaskState},
        worker::queue_depth::QUEUED_MAX,
    },
    context::Context,
};
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_types::{Instant, LeaseId, TaskIndex, limits};

/// The number of disputed tasks that run here at once. It is small, because refuting one claim
/// drops the worker's other claims, and with them most disputes.
const DISPUTES_AT_ONCE: usize = 2;
/// The same for jobs that wait for many runs here in any case: enough to keep an executor's
/// batches full.
const CONFIRMATIONS_AT_ONCE: usize = 16;
/// Workers that have no task for this long wait for more than a payment or the disk. *Guess*.
const DEADLOCK_AFTER: Duration = Duration::from_secs(5);

impl Assigning<'_> {
    /// Whether tasks may be given out now.
    pub(crate) fn may_place(&self, context: &Context) -> bool {
        self.is_onward() && context.now >= self.waits_until && !context.capacity.is_disk_full()
    }

    /// This device takes tasks, as many as it has room for. Native ones wait for their queue.
    pub fn take_here(&mut self, context: &mut Context) {
        if Strategy::of(self.spec).uses_queue || !self.may_place(context) {
            return;
        }
        self.stand_in(context);
        self.make_up_for_margin(context);
        let room = if self.are_short_here() {
            self.own_runs.room()
        } else {
            self.own_runs.room_without_queue()
        };
        for _ in 0..room {
            let Some(task) = self.pick_here(context) else {
                return;
            };
            if self.tally.race_here(task) {
                self.own_runs.request(task);
            }
        }
    }

    /// Takes the assignments that workers cannot fill because they are in too few groups: those of
    /// replicas, and at the end of the job those of hedges.
    fn stand_in(&mut self, context: &Context) {
        let census = self.audits.plan().census();
        let seats = self.tally.replicas();
        if !census.has_crowd() || self.own_runs.waiting() > 0 {
            return;
        }
        let is_last = self.tasks.untouched() == 0 && self.own_runs.is_idle();
        let tasks = match self.slow() {
            _ if census.lacks_groups(seats) => self.tally.half_done(),
            Some(slow) if is_last && census.lacks_groups(seats + 1) => {
                self.tally.overdue(context.now, 2 * slow)
            }
            _ => return,
        };
        self.take_some(tasks);
    }

    /// Runs the tasks that a spent budget would have covered at the prices that workers asked. So
    /// an auction's margin leaves no job unfinished. specs/protocol/jobs.md §4.
    pub fn make_up_for_margin(&mut self, context: &mut Context) {
        let is_stuck = self.budget.is_limited()
            && self.is_onward()
            && self.own_runs.only_checks()
            && self.audits.is_empty()
            && !self.roster.is_working()
            && self.is_broke(context);
        let Some(ask) = self.roster.lowest_ask().filter(|_| is_stuck) else {
            return;
        };
        let spending = Spending {
            spent: context.settlement.cost_of(&self.job),
            margins: self.roster.margins(),
            results: (self.tasks.to_run() - self.tasks.left().min(self.tasks.to_run()))
                .saturating_sub(self.own_runs.made_up()),
            mean_fuel: self.tasks.expected_fuel(),
        };
        let covered = self.budget.covers_at(ask, self.tally.replicas(), spending);
        while self.own_runs.made_up() < covered
            && self.own_runs.running() + self.own_runs.waiting() < CONFIRMATIONS_AT_ONCE
        {
            let mut wanting = self.tally.wanting().iter().copied();
            let begun = wanting.find(|&task| self.may_take_here(task));
            let Some(task) = begun.or_else(|| self.take_new_here(context)) else {
                return;
            };
            self.tally.take_here(task);
            self.own_runs.make_up(task);
        }
    }

    /// Frees workers that wait for each other, by running some of their tasks here.
    ///
    /// If the partners of several workers leave, each of them may have too many open assignments to
    /// take one beside another.
    pub fn break_deadlock(&mut self, now: Instant) {
        let workers = || self.roster.employed().map(|(_, granted)| granted);
        let waits = |granted: &GrantedLease| {
            granted.running().is_empty() && now.since(granted.last_done()) >= DEADLOCK_AFTER
        };
        let is_deadlocked = workers().all(waits)
            && workers().any(GrantedLease::is_far_ahead)
            && workers().count() >= self.tally.replicas();
        if is_deadlocked && self.is_onward() && self.own_runs.is_idle() {
            self.take_some(self.tally.half_done());
        }
    }

    fn take_some(&mut self, mut tasks: Vec<TaskIndex>) {
        tasks.retain(|&task| self.tally.may_take_here(task));
        for task in tasks.into_iter().take(CONFIRMATIONS_AT_ONCE) {
            self.tally.take_here(task);
            self.own_runs.request(task);
        }
    }

    /// Gives up the tasks that this device has taken and not begun. Returns them.
    pub fn put_back(&mut self) -> Vec<TaskIndex> {
        let tasks = self
            .own_runs
            .withdraw_where(|task| self.tally.release_here(task));
        for &task in &tasks {
            self.tally.open(task).cancel_own_run();
        }
        tasks
    }

    /// Whether this device takes part in the job, and its owner allows that.
    pub fn may_run_here(&self, context: &Context) -> bool {
        self.own_runs.could_do_some()
            && context.consent.covers(&context.config.me, self.spec)
            && self.attempts.admits(&context.config.me)
    }

    /// Whether this task suits this device. One with a lender's checkpoint needs confinement.
    pub fn may_take_here(&self, task: TaskIndex) -> bool {
        let can_confine = self.own_runs.fitness() == Fitness::All;
        self.tally.may_take_here(task)
            && (can_confine || self.checkpoints.lender_of(task).is_none())
    }

    /// This device lacks something that a native task needs, so the task waits for another.
    pub fn on_unfit(&mut self, task: TaskIndex) {
        self.own_runs
            .limit_fitness(match self.checkpoints.lender_of(task) {
                Some(_) => Fitness::Unconfined,
                None => Fitness::None,
            });
        self.leave(task);
    }

    /// A task that this device had taken waits for any device again.
    pub fn leave(&mut self, task: TaskIndex) {
        if let Some(ballot) = self.tally.get_mut(task) {
            ballot.cancel_own_run();
            ballot.release_here();
        }
        self.tally.rate(task);
    }

    /// Leaves to workers the tasks that wait here, and those whose runs were `cancelled`.
    pub fn leave_all(&mut self, context: &mut Context, mut cancelled: Vec<TaskIndex>) {
        for _ in &cancelled {
            self.own_runs.finish(context.now);
        }
        cancelled.extend(core::iter::from_fn(|| self.own_runs.take(|_| true)));
        for task in cancelled {
            self.leave(task);
        }
        self.fill_all(context);
    }

    /// Whether the runs on this device have shown that tasks may wait in a queue.
    pub(super) fn are_short_here(&self) -> bool {
        self.own_runs
            .each()
            .is_some_and(|each| each < QUEUED_TASK_MAX)
    }

    /// The next task for this device: a new one, or else the next in its order that workers have
    /// not finished, one that lacks a worker, a slow one, or one that would end sooner here.
    fn pick_here(&mut self, context: &mut Context) -> Option<TaskIndex> {
        if self.peek(context).is_some() {
            return self.take_new_here(context);
        }
        // Others may end these tasks before a queued run begins.
        if self.own_runs.room_without_queue() == 0 {
            return None;
        }
        // Nobody knows how long a task will take. In any other order than alone, a long one could
        // begin too late.
        if self.own_runs.can_take_over()
            && let Some(task) = self.tasks.take_own(|task| self.tally.awaits_workers(task))
        {
            return Some(task);
        }
        let may_take = |task: &TaskIndex| self.may_take_here(*task);
        let mut open = self.tally.wanting().iter().copied();
        open.find(may_take)
            .or_else(|| {
                let slow = self.tally.overdue(context.now, self.slow()?);
                slow.into_iter().find(may_take)
            })
            .or_else(|| self.sooner_here(context.now))
    }

    fn take_new_here(&mut self, context: &mut Context) -> Option<TaskIndex> {
        let task = self.peek(context)?;
        if self.spec.policy.target().is_none() {
            self.tasks.begin();
            return Some(task);
        }
        let is_new = |task| !self.tally.contains(task) && self.audits.get(task).is_none();
        self.tasks.take_own(is_new)
    }

    /// The task that workers will finish last, if an idle slot of this device would be sooner.
    fn sooner_here(&self, now: Instant) -> Option<TaskIndex> {
        if !self.own_runs.can_take_over() {
            return None;
        }
        let here = self.own_runs.each()?;
        let waits = self
            .tally
            .task_states()
            .iter()
            .filter_map(|(&task, ballot)| {
                // Outputs that are slow on the line delay the job as a slow run does.
                let is_awaited =
                    |seat: &Assignment| seat.stage == Stage::Running || ballot.decided().is_some();
                let seats = ballot.assignments().iter();
                let left = seats
                    .filter(|(_, seat)| ballot.awaits_result() && is_awaited(seat))
                    .map(|(lease, seat)| self.time_left(now, lease, seat, here))
                    .chain(self.time_of_checks(now, task, here))
                    .max()?;
                self.tally.may_take_here(task).then_some((left, task))
            });
        let (left, task) = waits.max()?;
        // The task may be done, and its result only waits for a batch.
        (left > here + limits::BATCH_WAIT).then_some(task)
    }

    /// The expected time until workers have cross-checked a result, if it waits for that.
    fn time_of_checks(&self, now: Instant, task: TaskIndex, here: Duration) -> Option<Duration> {
        self.tally.open_cross_check(task)?;
        let usual = |lease| {
            self.roster
                .get(lease)
                .and_then(GrantedLease::usual)
                .unwrap_or(here)
        };
        let running = self
            .tally
            .get(task)?
            .auditors()
            .filter(|(_, seat)| seat.stage == Stage::Running)
            .map(|(lease, seat)| usual(lease).abs_diff(now.since(seat.assigned)));
        let auditors = self.tally.auditors();
        let queued = auditors.of(task).iter().filter_map(|lease| {
            let ahead = auditors.queue_of(lease).position(|other| other == task)?;
            let turns = (ahead + 1) as f64 / f64::from(self.roster.get(lease)?.slots());
            Some(usual(lease).mul_f64(1.0 + turns))
        });
        running.chain(queued).max()
    }

    /// The expected time until an assignment's result is final, if a task takes `here` on this
    /// device.
    fn time_left(
        &self,
        now: Instant,
        lease: &LeaseId,
        seat: &Assignment,
        here: Duration,
    ) -> Duration {
        let usual = self.roster.get(lease).and_then(GrantedLease::usual);
        if seat.is_believed && usual.is_none() {
            // It may still be fetching or compiling. If it is first after all, its claim decides.
            return Duration::MAX;
        }
        let usual = usual.unwrap_or(here);
        // A worker that is late is expected to be late by as much again.
        let running = usual.abs_diff(now.since(seat.assigned));
        let plan = self.audits.plan();
        let audit = match plan.target().filter(|_| !seat.is_believed) {
            None => Duration::ZERO,
            Some(target) if plan.is_by_others(plan.census().workers, target) => usual,
            Some(_) => here,
        };
        running + audit
    }

    /// A task had no outcome here. If this device had taken it, others get it, because they may
    /// have more memory or time. Returns whether it had.
    pub fn release_here(&mut self, task: TaskIndex) -> bool {
        let was_taken = self.tally.release_here(task);
        if was_taken {
            self.own_runs.leave_to_others();
        }
        was_taken
    }

    /// Starts the next run of our own, if one may be started. All jobs together have `runs`.
    pub fn start_run(&mut self, context: &mut Context, runs: usize) -> Option<(RunId, TaskIndex)> {
        let me = context.config.me;
        if !context.consent.covers(&me, self.spec) {
            return None;
        }
        let task = self.next_run(runs)?;
        self.own_runs.start(context.now);
        let run = RunId(context.next_number());
        let job = self.job;
        if self.tally.get(task).is_some_and(TaskState::is_disputed) {
            context.notify(Event::Disputed { job, task });
        }
        let input = self.parts.input(task);
        let execution = Run::of_task(run, self.spec, &job, task, input);
        if Strategy::of(self.spec).is_resumable {
            self.checkpoints.begin_here(context.now, task);
        }
        let start = Start {
            task,
            checkpoint: self.checkpoints.of(task),
        };
        context.emit(Effect::of_task(
            context, execution, self.spec, job, me, start,
        ));
        Some((run, task))
    }

    fn next_run(&mut self, runs: usize) -> Option<TaskIndex> {
        let second = self.second_runs.start(|task| self.parts.is_here(task));
        if second.is_some() {
            return second;
        }
        let plan = self.audits.plan();
        let confirms = self.tally.rule().confirms || plan.checks_all() || plan.audits_crowd();
        let at_once = match self.own_runs.slots() {
            0 if confirms || !self.is_onward() => CONFIRMATIONS_AT_ONCE,
            0 => DISPUTES_AT_ONCE,
            slots if runs >= QUEUED_MAX as usize => slots.into(),
            _ => self.own_runs.at_once(),
        };
        while self.own_runs.running() < at_once {
            let task = self.own_runs.take(|task| self.parts.is_here(task))?;
            if self.tally.still_wants_check(task) {
                return Some(task);
            }
        }
        None
    }
}
