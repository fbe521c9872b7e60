//! From decided to final: results go to disk, and their workers are paid.
//! specs/protocol/jobs.md §2, specs/protocol/settlement.md §4.

use super::budget;
use crate::{
    compute::{
        Attempt, Effect, Event, FinalTask, Record,
        dispatch::{
            leases::{lease::Relation, roster::Roster},
            native::{attempts::Attempts, checkpoints::Checkpoints},
            parts::Parts,
            tasks::Tasks,
        },
        status::{Counts, Phase},
        strategy::Strategy,
        verification::{
            audit::{
                batches::{AuditBatch, BatchId},
                pending::{Audits, Delivery, Held},
                sampling::crew,
            },
            outputs::Outputs,
            reliance::Reliance,
            second_runs::{SecondRun, SecondRuns},
            tally::Tally,
            task_state::{Stage, TaskState},
            trust_samples::{Sample, TrustSamples},
        },
    },
    context::Context,
    input::Item,
};
use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};
use pocketmesh_ledger::payment_batches::Row;
use pocketmesh_types::{
    BlobId, Bytes, Checkpoint, ClaimId, Credits, Fuel, JobId, JobSpec, LeaseId, Outcome, Output,
    PeerId, Policy, Price, RangeSet, TaskIndex, limits,
};
use pocketmesh_wire::message::Verdicts;

/// The ranges of tasks in one record, whose length is limited.
const RANGES_PER_RECORD: usize = 4_096;

/// The part of a job that makes results final, borrowed for one step.
///
/// First, the outputs of a decided task must be here. Then its result goes to disk, either as final
/// or, if it may be audited, as part of an audit batch. Once the result is final, we owe a payment
/// to each worker that agrees with it, and tell it so. The task is forgotten when all of its
/// workers have answered and are paid. This part never decides a task, and never ends a lease.
#[derive(Debug)]
pub struct Finals<'a> {
    pub(crate) job: JobId,
    pub(crate) spec: &'a JobSpec,
    pub(crate) phase: Phase,
    pub(crate) is_ending: bool,
    pub(crate) attempts: &'a mut Attempts,
    pub(crate) audits: &'a mut Audits,
    pub(crate) checkpoints: &'a mut Checkpoints,
    pub(crate) reliance: &'a mut Reliance,
    pub(crate) trust_samples: &'a mut TrustSamples,
    pub(crate) counts: &'a mut Counts,
    pub(crate) outputs: &'a mut Outputs,
    pub(crate) parts: &'a mut Parts,
    pub(crate) roster: &'a mut Roster,
    pub(crate) tally: &'a mut Tally,
    pub(crate) tasks: &'a mut Tasks,
    pub(crate) second_runs: &'a mut SecondRuns,
}

impl Finals<'_> {
    /// Settles a decided task whose outputs are here, and fetches the outputs of any other.
    pub fn settle_or_fetch(&mut self, context: &mut Context, task: TaskIndex, outcome: &Outcome) {
        let Some(ballot) = self.tally.get(task) else {
            return;
        };
        let missing = self.outputs.missing(task, ballot, outcome);
        if missing.is_empty() {
            // The next attempt begins with the last checkpoint of this one.
            if self.spec.is_success(outcome.exit) || !self.checkpoints.is_fetching(task) {
                self.settle(context, task, outcome);
            }
            return;
        }
        let files_max = self.spec.files_bytes_max();
        for (item, output) in missing {
            let holders = || ballot.output_sources(outcome, &item, output.len);
            let Some(from) = self.outputs.want(task, item, holders) else {
                continue;
            };
            match item {
                Item::Blob(blob) => context.fetch(blob, output.len, from),
                Item::Tree(_) => context.fetch_tree(output, files_max, from),
            }
        }
    }

    /// These files of a task, or of all that wait for them, show a miss.
    pub fn on_missed(&mut self, files: BlobId, task: Option<TaskIndex>, why: &str) {
        self.outputs.on_missed(files, task, why);
    }

    /// The outputs of a decided task are here. Its result goes to disk with the others that the
    /// current input has decided. Only our own run can change a final result.
    fn settle(&mut self, context: &mut Context, task: TaskIndex, outcome: &Outcome) {
        // When a job has ended, its results are reported and merged. So no result is added then.
        if self.phase != Phase::Running {
            return;
        }
        let Some(ballot) = self.tally.get_mut(task) else {
            return;
        };
        if !ballot.settle(*outcome) {
            return;
        }
        let on_trust = on_trust(self.roster, ballot, task, outcome);
        if let Some(sample) = on_trust.filter(|_| Strategy::of(self.spec).is_repeatable) {
            self.trust_samples.consider(context, sample);
        }
        let inline = |output: &Output| ballot.inline(&output.id).cloned();
        let workers = ballot.agreeing(outcome).into_iter();
        let result = FinalTask {
            task,
            outcome: Some(*outcome),
            stdout: inline(&outcome.stdout),
            stderr: inline(&outcome.stderr),
            workers: workers.map(|(_, worker)| worker).collect(),
            input_len: self.parts.len(task),
            trusted: on_trust
                .map(|sample| sample.worker)
                .or(self.checkpoints.lender_of(task)),
            miss: self.outputs.miss(task, outcome),
        };
        match ballot.delivery(outcome) {
            Some((lease, worker, claim)) if self.spec.policy.target().is_some() => {
                self.audits.deliver(Delivery {
                    lease,
                    worker,
                    claim,
                    result,
                });
            }
            _ if Strategy::of(self.spec).retries_failures => {
                self.end_attempt(context, result, outcome)
            }
            _ => {
                self.audits.retract(task);
                self.tasks.decide(result);
            }
        }
    }

    /// The result of a native task becomes final, unless another attempt is to follow.
    fn end_attempt(&mut self, context: &mut Context, result: FinalTask, outcome: &Outcome) {
        let task = result.task;
        let device = result.workers.first().copied().unwrap_or(context.config.me);
        let seat = self.tally.open(task).assignments().values().next();
        context.emit(Effect::KeepAttempt(Box::new(Attempt {
            job: self.job,
            device,
            took: seat.map(|seat| context.now.since(seat.assigned)),
            result: result.clone(),
        })));
        self.attempts.on_turn(context.now);
        let last = if self.spec.is_success(outcome.exit) {
            self.attempts.on_success(context, task, device);
            Some(result)
        } else if self.is_ending {
            self.attempts.give_up(task);
            Some(result)
        } else {
            self.attempts.on_failure(device, result)
        };
        if let Some(result) = last {
            return self.tasks.decide(result);
        }
        // The worker drops the result then, and can get the same task again.
        let seats = self.tally.open(task).pay().into_iter();
        let rows = seats.map(|(lease, outcome)| (lease, Vec::from([Row::of(task, &outcome, 0)])));
        self.accept(context, rows.collect(), false);
        self.forget(task);
        self.tally.open(task);
        self.tally.rate(task);
    }

    /// No further attempt follows one that has failed, so its result becomes final after all.
    pub fn keep_failure(&mut self, result: FinalTask) {
        if let Some(outcome) = result.outcome {
            let ballot = self.tally.open(result.task);
            ballot.decide(outcome);
            ballot.settle(outcome);
        }
        self.tally.rate(result.task);
        self.tasks.decide(result);
    }

    /// Neither the workers nor we could decide this task. If it already has a final result, that
    /// remains. `stderr` is what is known of our last run.
    pub fn give_up(&mut self, task: TaskIndex, stderr: Option<Bytes>) {
        let ballot = self.tally.get(task);
        let is_settled = ballot.is_some_and(|ballot| ballot.is_settled());
        let was_held = self.audits.withdraw(task);
        self.forget(task);
        if (was_held || !is_settled) && self.phase == Phase::Running {
            let failed = self.attempts.give_up(task);
            self.tasks.decide(failed.unwrap_or(FinalTask {
                task,
                outcome: None,
                stdout: None,
                stderr,
                workers: Vec::new(),
                input_len: 0,
                trusted: None,
                miss: None,
            }));
        }
    }

    /// Our two runs of a task differ, so the first proves nothing, and the task has no outcome.
    /// specs/protocol/verification.md §7.
    ///
    /// Other jobs may hire the workers that the first run has refuted. This one still excludes
    /// them, and replaces their results: they may be wrong all the same.
    pub fn on_contradiction(&mut self, context: &mut Context, task: TaskIndex, second: SecondRun) {
        let job = self.job;
        for worker in second.refuted {
            self.counts.contradictions += 1;
            context.reputation.acquitted(worker);
            context.store(Record::Acquitted { job, task, worker });
        }
        context.notify(Event::NotDeterministic { job, task });
        // The first run of a check may have confirmed a result.
        let task = self.spec.checked_by(task).unwrap_or(task);
        // With its state, the task would keep the outcome that is settled.
        self.forget(task);
        let why = b"two runs on this device had different outcomes: test its hardware\n";
        self.give_up(task, Some(Bytes(why.into())));
    }

    /// Takes over results of an earlier job, whose owner trusts them already. No worker is named in
    /// them, because that job pays for them.
    pub fn adopt(&mut self, results: Vec<FinalTask>) {
        self.tasks.adopt(results);
    }

    /// Takes over what native tasks of an earlier job have saved.
    pub fn adopt_checkpoints(
        &mut self,
        context: &mut Context,
        saved: Vec<(TaskIndex, Checkpoint)>,
    ) {
        for (task, checkpoint) in saved {
            self.checkpoints.store(context, task, checkpoint);
        }
    }

    /// The disk has lost the results of these tasks, so they are no longer final.
    pub fn lose(&mut self, tasks: &RangeSet) {
        self.tasks.lose(tasks);
    }

    /// Takes back the final results that only refuted workers have computed. Returns their tasks.
    pub fn reopen_doubted(&mut self, context: &mut Context) -> Vec<TaskIndex> {
        let doubted = self.reliance.doubted().iter().map(|(&worker, tasks)| {
            // A record under way would make its task final again.
            let stored = tasks.iter().filter(|&task| !self.tasks.is_storing(task));
            (worker, stored.collect::<RangeSet>())
        });
        let doubted = Vec::from_iter(doubted.filter(|(_, tasks)| !tasks.is_empty()));
        let job = self.job;
        for &(worker, ref tasks) in &doubted {
            // Nothing waits for these records. Without them, a restart reopens the same tasks.
            for ranges in Vec::from_iter(tasks.ranges()).chunks(RANGES_PER_RECORD) {
                let tasks = ranges.to_vec();
                context.store(Record::Reopened { job, worker, tasks });
            }
            self.reopen(&worker, tasks);
            let tasks = tasks.len();
            context.notify(Event::Reopened { job, worker, tasks });
        }
        doubted.iter().flat_map(|(_, tasks)| tasks.iter()).collect()
    }

    /// These results of a worker are no longer final, now or before the restart.
    pub fn reopen(&mut self, worker: &PeerId, tasks: &RangeSet) {
        self.trust_samples.on_reopened(worker, tasks.len().into());
        self.audits.on_reopened(tasks.len());
        self.tasks.reopen(tasks);
        self.counts.reopened += u64::from(tasks.len());
        for task in tasks.iter() {
            self.reliance.remove(task);
            self.counts.unsuccessful = self.tasks.set_failed(task, false);
        }
    }

    /// Takes the decided tasks, for their record.
    pub fn take_decided(&mut self) -> Vec<FinalTask> {
        let tasks = self.tasks.take_decided();
        for task in &tasks {
            self.count_decided(task);
            if !task.has_succeeded(self.spec) {
                self.checkpoints.keep_for_rerun(task.task);
            }
        }
        tasks
    }

    /// Decided tasks are on disk.
    pub fn on_stored(&mut self, context: &mut Context, tasks: &[TaskIndex]) {
        for &task in tasks {
            self.tasks.on_stored(task);
            self.checkpoints.on_final(context, task);
        }
        self.pay(context, tasks, false);
    }

    /// The record of a final audit batch is on disk. Pays its worker, and the workers that audited
    /// it.
    pub fn on_batch_stored(&mut self, context: &mut Context, id: BatchId, window: &AuditBatch) {
        let owner = window.owner();
        context.settlement.on_final(self.job, owner, id.0);
        let mut accepted: BTreeMap<LeaseId, Vec<Row>> = BTreeMap::new();
        let results = self.make_final(window);
        for (task, held) in &results {
            for lease in held.assignments() {
                accepted.entry(lease).or_default().push(held.row(*task));
            }
        }
        let crew = crew(context, self.roster, self.tasks);
        let weight = self.audits.weight(id, window, &crew);
        context.reputation.batch_ended(owner, false, weight);
        self.accept(context, accepted, false);
        let audited: Vec<TaskIndex> = results
            .iter()
            .map(|(task, _)| *task)
            .filter(|task| self.tally.contains(*task))
            .collect();
        self.pay(context, &audited, false);
        // Under a lease that has ended, no further result will fill a payment batch.
        for lease in self.roster.ended_of(&owner) {
            context.settlement.on_pause(lease);
        }
    }

    fn make_final(&mut self, window: &AuditBatch) -> Vec<(TaskIndex, Held)> {
        self.counts.windows += 1;
        let mut results = Vec::new();
        for task in window.results().iter() {
            let checkers = self.audits.checkers(task).to_vec();
            // Our own run may have corrected the result in the meantime. Then it is no longer held.
            let Some(held) = self.audits.take(task) else {
                continue;
            };
            self.tasks.make_final(task);
            let is_confirmed_here = window.has_drawn(task) && checkers.is_empty();
            if !is_confirmed_here {
                let mut workers = checkers;
                workers.push(window.owner());
                workers.extend(held.beside.map(|(_, worker)| worker));
                self.reliance.add(task, &workers);
            }
            self.count(task, Some(&held.outcome), held.has_missed);
            results.push((task, held));
        }
        results
    }

    /// Counts a result that is final without an audit batch.
    fn count_decided(&mut self, task: &FinalTask) {
        self.counts.unclaimed += u64::from(task.workers.is_empty());
        if let Some(worker) = task.trusted {
            self.trust_samples.count(worker);
        }
        if self.tasks.is_final(task.task) {
            self.reliance.remove(task.task);
        }
        let workers = self.relied_on(task);
        self.reliance.add(task.task, workers);
        self.count(task.task, task.outcome.as_ref(), task.miss.is_some());
    }

    /// The paid workers on whose word alone such a result rests.
    fn relied_on<'t>(&self, task: &'t FinalTask) -> &'t [PeerId] {
        // With fewer workers than replicas, a run of our own has decided the task.
        let has_quorum = |replicas| task.workers.len() >= usize::from(replicas);
        let is_paid = |worker| self.roster.has_worked_for_pay(worker);
        match self.spec.policy {
            // Nobody can refute a native result.
            _ if !Strategy::of(self.spec).is_repeatable => &[],
            Policy::Replicas(replicas)
                if has_quorum(replicas) && task.workers.iter().all(is_paid) =>
            {
                &task.workers
            }
            _ => task.trusted.as_slice(),
        }
    }

    /// Counts a final result. A task is counted again if its result is corrected, and a replayed
    /// journal leads to the same figures.
    fn count(&mut self, task: TaskIndex, outcome: Option<&Outcome>, has_missed: bool) {
        match outcome {
            Some(outcome) => self.tasks.add_fuel(outcome.fuel),
            None => self.counts.unresolved += 1,
        }
        let has_failed = has_missed || outcome.is_some_and(|it| !self.spec.is_success(it.exit));
        self.counts.unsuccessful = self.tasks.set_failed(task, has_failed);
    }

    /// Whether a task is final, or a check has ended. A check has no result that is stored.
    fn is_final(&self, task: TaskIndex) -> bool {
        let check = || self.tally.get(task)?.as_check();
        self.tasks.is_final(task) || check().is_some_and(|check| check.agreed)
    }

    /// Pays every worker whose claim agrees with the final result, unless it was paid before.
    pub fn pay(&mut self, context: &mut Context, tasks: &[TaskIndex], is_late: bool) {
        let mut accepted: BTreeMap<LeaseId, Vec<Row>> = BTreeMap::new();
        for &task in tasks {
            if !self.is_final(task) || self.tasks.is_storing(task) {
                continue;
            }
            let input_len = self.parts.len(task);
            let Some(ballot) = self.tally.get_mut(task) else {
                continue;
            };
            for (lease, outcome) in ballot.pay() {
                if let Some(granted) = self.roster.get(&lease) {
                    self.reliance.confirm(task, granted.worker());
                }
                let row = Row::of(task, &outcome, input_len);
                accepted.entry(lease).or_default().push(row);
            }
            self.forget_if_heard(task);
        }
        self.accept(context, accepted, is_late);
    }

    /// Tells workers which of their results were accepted now, and how much we owe them so far.
    fn accept(
        &mut self,
        context: &mut Context,
        accepted: BTreeMap<LeaseId, Vec<Row>>,
        is_late: bool,
    ) {
        for (lease, rows) in accepted {
            let Some(granted) = self.roster.get_mut(&lease) else {
                continue;
            };
            // The work of a member or a lender costs nothing.
            let price = granted.price();
            let tariff = price
                .map(|price| self.spec.tariff(price))
                .unwrap_or_default();
            for row in &rows {
                context.settlement.on_accepted(&lease, *row);
                granted.add_accepted(tariff.cost(row.work()), is_late);
                context
                    .measures
                    .on_accepted(granted.worker(), row.work().fuel);
                if let Some(lacks) = granted.judge_slots(row.work().fuel) {
                    context.measures.set_lacks_slots(granted.worker(), lacks);
                }
            }
            let worker = granted.worker();
            context
                .reputation
                .accepted(worker, rows.len() as u64, is_late);
            let tasks: Vec<TaskIndex> = rows.into_iter().map(|row| row.task).collect();
            for chunk in tasks.chunks(limits::TASKS_PER_MESSAGE_MAX) {
                let verdicts = Verdicts {
                    job: self.job,
                    lease,
                    accepted: chunk.to_vec(),
                    owed: granted.service().owed,
                };
                context.send(worker, verdicts);
            }
        }
    }

    /// Forgets a final task once all of its workers have answered and are paid.
    pub fn forget_if_heard(&mut self, task: TaskIndex) {
        let ballot = self.tally.get(task);
        if self.is_final(task) && ballot.is_some_and(|ballot| !ballot.is_open()) {
            self.forget(task);
        }
    }

    /// Forgets everything about a task except whether it is final. If it is to run here a second
    /// time, its input is kept.
    pub fn forget(&mut self, task: TaskIndex) {
        let seats = self.tally.forget(task);
        self.roster.leave(task, seats);
        self.outputs.forget(task);
        if !self.second_runs.contains(task) {
            self.parts.forget(task);
        }
    }
}

/// Restores the state from before a restart. Leases do not outlive a restart, but debts do.
impl Finals<'_> {
    /// A lease was granted. The worker's later results in the journal belong to it.
    pub fn restore_lease(
        &mut self,
        context: &mut Context,
        lease: LeaseId,
        worker: PeerId,
        price: Price,
        fee: Credits,
    ) {
        let tariff = self.spec.tariff(price);
        let terms = budget::terms();
        context
            .settlement
            .on_granted(lease, self.job, worker, tariff, fee, terms);
        self.roster.restore(worker, lease);
    }

    /// A task was final.
    pub fn restore_final(&mut self, context: &mut Context, task: &FinalTask) {
        self.restore_owed(context, None, task);
        if task.has_succeeded(self.spec) {
            self.checkpoints.restore(task.task, None);
        }
        self.audits.withdraw(task.task);
        self.forget(task.task);
        self.count_decided(task);
        self.tasks.make_final(task.task);
    }

    /// Our run had refuted a worker before the restart. The journal does not say whether a second
    /// run has confirmed that, so the task runs again.
    pub fn restore_first_run(
        &mut self,
        context: &Context,
        task: TaskIndex,
        first: Outcome,
        worker: PeerId,
    ) {
        // A check has lost its input, and another profile would give another outcome.
        let can_repeat = self.spec.checked_by(task).is_none()
            && context.config.profile.covers(self.spec.profile);
        if self.phase == Phase::Running && can_repeat {
            self.second_runs.request(task, first, worker);
        }
    }

    /// Our two runs of a task had differed before the restart.
    pub fn restore_contradiction(&mut self, task: TaskIndex) {
        self.counts.contradictions += 1;
        self.second_runs.withdraw(task);
    }

    /// A task had saved a checkpoint.
    pub fn restore_checkpoint(&mut self, task: TaskIndex, checkpoint: Checkpoint) {
        self.checkpoints.restore(task, Some(checkpoint));
    }

    /// The results were summed up.
    pub fn restore_compacted(
        &mut self,
        finals: RangeSet,
        mean_fuel: Option<Fuel>,
        unchecked: Vec<(PeerId, u64)>,
    ) {
        self.trust_samples.restore(unchecked);
        self.tasks.compact(finals, mean_fuel);
    }

    /// A result was delivered. The last record about a task counts.
    pub fn restore_delivered(
        &mut self,
        context: &mut Context,
        window: BatchId,
        worker: PeerId,
        claim: ClaimId,
        task: &FinalTask,
    ) {
        let is_excluded = self.roster.is_excluded(&worker);
        let Some(outcome) = task.outcome.filter(|_| !is_excluded) else {
            return;
        };
        self.audits.release(task.task);
        self.forget(task.task);
        let lease = LeaseId::default();
        let other = task.workers.iter().find(|&&other| other != worker);
        let held = Held {
            window,
            lease,
            beside: other.map(|&other| (lease, other)),
            claim,
            outcome,
            input_len: task.input_len,
            has_missed: task.miss.is_some(),
        };
        if self.audits.restore(worker, task.task, held) {
            self.restore_owed(context, Some((window, worker)), task);
        }
    }

    /// Results were delivered or final. We owe a payment for them unless the accounts show that
    /// they are paid.
    fn restore_owed(
        &self,
        context: &mut Context,
        window: Option<(BatchId, PeerId)>,
        task: &FinalTask,
    ) {
        let Some(outcome) = &task.outcome else {
            return;
        };
        let row = Row::of(task.task, outcome, task.input_len);
        for worker in &task.workers {
            let Some(lease) = self.roster.restored(worker) else {
                continue;
            };
            match window {
                Some((window, owner)) if owner == *worker => {
                    context.settlement.on_delivered(lease, window.0, row);
                }
                Some(_) => context.settlement.on_beside(lease, row),
                None => context.settlement.on_accepted(lease, row),
            }
        }
    }

    /// Pays what we owed before the restart.
    pub fn resume(&self, context: &mut Context) {
        for lease in self.roster.all_restored() {
            context.settlement.on_pause(lease);
        }
        if let Phase::Over(_) = self.phase {
            context.settlement.on_job_over(self.job);
        }
    }

    /// An audit batch was final.
    pub fn restore_batch(&mut self, context: &mut Context, id: BatchId) {
        let Some(window) = self.audits.remove(id) else {
            return;
        };
        let owner = window.owner();
        let crew = crew(context, self.roster, self.tasks);
        let weight = self.audits.weight(id, &window, &crew);
        let results = self.make_final(&window).len();
        context.settlement.on_final(self.job, owner, id.0);
        context.reputation.batch_ended(owner, false, weight);
        context.reputation.accepted(owner, results as u64, false);
    }
}

/// The claim of a trusted worker or a lender on which an outcome rests. `None` if this device or
/// its fleet has computed it too, or if it will be audited.
fn on_trust(
    roster: &Roster,
    ballot: &TaskState,
    task: TaskIndex,
    outcome: &Outcome,
) -> Option<Sample> {
    let agreeing = ballot.agreeing(outcome).into_iter();
    let related = agreeing.filter_map(|(lease, _)| Some((roster.get(&lease)?.relation(), lease)));
    let (closest, lease) = related.min().filter(|_| ballot.own().is_none())?;
    let seat = ballot.assignments().get(&lease)?;
    match (closest, &seat.stage) {
        (Relation::Lender | Relation::Trusted, &Stage::Claimed(claim, outcome)) => Some(Sample {
            task,
            worker: seat.worker,
            lease,
            claim,
            outcome,
        }),
        _ => None,
    }
}
