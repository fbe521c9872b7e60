//! The leases of a worker: tasks come in, commitments and claims go out.
//! specs/protocol/leases.md §3.
//!
//! Any message may be lost, and any may arrive twice. So a worker keeps each result until the
//! requester has acknowledged its claim, and sends it again when the requester reconnects or asks
//! again.

mod presence;

use super::{
    defence::Defences,
    earning,
    lease::{WorkerLease, cost::Cost, terms::LeaseTerms},
    leases::Leases,
    programs::Programs,
    scheduler::{Lost, Scheduler},
    slots::SandboxRun,
    spent,
    stopping::{self, Stopping},
};
use crate::{
    compute::{
        Event, Executed, NoOutcome, RunId, Timer,
        market::offers::{HeldOffer, Stage},
        strategy::Strategy,
    },
    consent,
    context::Context,
    effect::Effect,
    input::Item,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{
    BlobId, Instant, JobId, JobSpec, LeaseId, PeerId, Price, TaskIndex, limits,
};
use pocketmesh_wire::message::{
    Assign, ClaimAck, Decline, DeclineReason, Lease, ReturnReason, ReturnTasks, Reveal, Verdicts,
    Void,
};

/// The working side of a peer.
///
/// A lease begins with [`on_lease`](Self::on_lease), which starts fetching its program. Tasks
/// arrive with [`on_assign`](Self::on_assign). [`start_runs`](Self::start_runs) gives them to the
/// sandbox as slots become free, and [`on_finished`](Self::on_finished) takes their results, which
/// [`flush`](Self::flush) sends in batches. The lease ends when the requester ends it, stays away,
/// or stops asking, or when this worker gives it up.
#[derive(Debug, Default)]
pub struct Execution {
    leases: Leases,
    scheduler: Scheduler,
    defences: Defences,
    programs: Programs,
    counters: Counters,
    stopping: Option<Stopping>,
}

/// What the working side has done since the peer started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Tasks with an outcome.
    pub executed: u64,
    /// Tasks whose outcome a requester accepted.
    pub accepted: u64,
    /// Claims that a requester says it refuted.
    pub refuted: u64,
    /// Tasks whose input arrived only after a slot had gone idle.
    pub waited: u64,
}

impl Execution {
    /// What this side has done since the peer started.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// The leases that we hold.
    pub fn leases(&self) -> &Leases {
        &self.leases
    }

    /// What running programs has shown of them.
    pub fn programs(&self) -> &Programs {
        &self.programs
    }

    /// Everything that was requested and is still needed.
    pub fn awaited(&self) -> impl Iterator<Item = Item> {
        self.leases
            .values()
            .flat_map(|lease| lease.backlog().awaited())
            .chain(self.defences.awaited())
    }

    /// For whom `run` executes a task. `None` if it is not a run of this side.
    pub fn run(&self, run: RunId) -> Option<&SandboxRun> {
        self.scheduler.slots().get(run)
    }

    /// The number of executions under way, including suspended ones.
    pub fn running(&self) -> usize {
        self.scheduler.slots().in_line() + self.scheduler.slots().suspended()
    }

    /// Accepts or declines a lease. `held` is the offer that it belongs to, if we have bid for
    /// that. Returns the job if we accept the lease.
    pub fn on_lease(
        &mut self,
        context: &mut Context,
        from: PeerId,
        id: LeaseId,
        lease: Lease,
        held: Option<HeldOffer>,
    ) -> Option<JobId> {
        if self.leases.get(&id).is_some() {
            return None;
        }
        if held.is_some() {
            self.make_room_for_lease(context);
        }
        if let Some(reason) = self.refusal(context, from, &lease, held.as_ref()) {
            context.send(from, Decline { lease: id, reason });
            return None;
        }
        let HeldOffer {
            offer,
            co_fetchers,
            stage: Stage::Bid { slots, .. },
            ..
        } = held?
        else {
            return None;
        };
        context.settlement.on_taken(
            id,
            context.applicant(from),
            lease.tariff(),
            earning::terms_of(&lease),
            lease.job.limits.fuel,
        );
        let owner = context.settlement.owner(context.applicant(from));
        let price = lease.price;
        let sources = [lease.holders(), co_fetchers].concat();
        let terms = LeaseTerms::new(from, owner, offer.contacts, lease);
        // A project gets time and not fuel, so no program of it is too slow for its price.
        let (terms, ask) = match context.admission.support_of(&from) {
            Some(_) => (terms.for_project(), Price(0)),
            None => (terms, context.config.ask),
        };
        let cost = Cost::new(ask, price, offer.expected_fuel);
        let lease = WorkerLease::new(context, terms, cost, slots);
        Some(self.add_lease(context, id, lease, &sources))
    }

    /// Accepts or declines the lease of a member or a borrower. Returns the job if we accept it.
    ///
    /// specs/protocol/fleet.md §5: they grant a lease without an auction, and owe nothing for it.
    /// So the accounts do not know such a lease.
    pub fn on_unpaid_lease(
        &mut self,
        context: &mut Context,
        from: PeerId,
        id: LeaseId,
        lease: Lease,
    ) -> Option<JobId> {
        if self.leases.get(&id).is_some() {
            return None;
        }
        let slots = slots_for(context, &from, &lease);
        let refusal = if context.consent.covers(&from, &lease.job) {
            self.make_room_for_lease(context);
            let unfit = (slots == 0).then_some(DeclineReason::ProgramRefused);
            self.refusal_of(context, &from).or(unfit)
        } else {
            Some(DeclineReason::Denied)
        };
        if let Some(reason) = refusal {
            context.send(from, Decline { lease: id, reason });
            return None;
        }
        let owner = context.settlement.owner(context.applicant(from));
        // With a price of zero, no task is dearer than was agreed.
        let cost = Cost::new(Price(0), Price(0), None);
        let sources = lease.holders();
        let mut terms = LeaseTerms::new(from, owner, Vec::new(), lease);
        if !(terms.strategy().needs_consent && context.consent.lends_to(&from)) {
            terms = terms.for_member();
        }
        let lease = WorkerLease::new(context, terms, cost, slots);
        Some(self.add_lease(context, id, lease, &sources))
    }

    /// Begins a lease that we accept, and returns its job.
    fn add_lease(
        &mut self,
        context: &mut Context,
        id: LeaseId,
        lease: WorkerLease,
        co_fetchers: &[PeerId],
    ) -> JobId {
        let terms = lease.terms();
        let job = terms.job_id();
        let requester = terms.requester();
        fetch_program(context, terms.job(), requester, co_fetchers);
        context
            .timers
            .set_sooner(Timer::Heartbeat, context.now + terms.heartbeat());
        context.notify(Event::LeaseTaken {
            lease: id,
            requester,
        });
        self.leases.insert(id, lease);
        job
    }

    /// Why we decline a lease, as specs/protocol/leases.md §3 says. `None` if we accept it.
    fn refusal(
        &self,
        context: &Context,
        from: PeerId,
        lease: &Lease,
        held: Option<&HeldOffer>,
    ) -> Option<DeclineReason> {
        let is_offered = held.is_some_and(|held| held.is_kept_by(lease, context.config.me));
        if !is_offered || !Strategy::of(&lease.job).buys_work {
            return Some(DeclineReason::NotAsOffered);
        }
        // The owner may have changed the lists since our bid.
        if !context.admission.admits_job(&from, &lease.job) {
            return Some(DeclineReason::Denied);
        }
        self.refusal_of(context, &from)
            .or_else(|| earning::refusal(context, from, lease))
    }

    /// Why we accept no lease of this requester now, whatever it says. `None` if we would.
    fn refusal_of(&self, context: &Context, from: &PeerId) -> Option<DeclineReason> {
        if !context.serves(from) {
            Some(DeclineReason::Unjust)
        } else if !self.programs.are_accepted_from(from, context.now) {
            Some(DeclineReason::ProgramRefused)
        } else if context.capacity.open_slots() == 0 {
            Some(DeclineReason::DevicePaused)
        } else if self.leases.count() >= limits::LEASES_PER_WORKER_MAX {
            Some(DeclineReason::Busy)
        } else {
            None
        }
    }

    /// Accepts more tasks. A task that is already finished is claimed again.
    pub fn on_assign(&mut self, context: &mut Context, from: PeerId, assign: Assign) {
        let Some(lease) = self.lease_for_request(context, from, &assign.lease) else {
            return;
        };
        // The requester did not know yet that we are leaving. Its tasks must not wait for us.
        if let Some(leaving) = lease.leaving() {
            let reason = match leaving {
                DeclineReason::DearerThanOffered => ReturnReason::DearerThanOffered,
                _ => ReturnReason::DevicePaused,
            };
            let tasks = assign.tasks.iter().map(|assigned| assigned.task).collect();
            context.send(
                from,
                ReturnTasks {
                    lease: assign.lease,
                    tasks,
                    reason,
                },
            );
            return;
        }
        let bytes_max = lease.terms().job().files_bytes_max();
        for checkpoint in lease.take_tasks(assign.tasks) {
            context.fetch_tree(checkpoint, bytes_max, alloc::vec![from]);
        }
        context
            .timers
            .set_sooner(Timer::Flush(assign.lease), context.now + limits::BATCH_WAIT);
        self.start_runs(context);
    }

    /// A program, a job's files or an input has arrived, or could not be found.
    pub fn on_fetched(&mut self, context: &mut Context, item: Item, found: bool) {
        for unjust in self.defences.on_fetched(context, item, found) {
            self.stop_serving(context, unjust);
        }
        let ids = self.leases.ids_where(|_| true);
        let mut idle = self.idle_slots(context);
        for id in ids {
            let Some(lease) = self.leases.get_mut(&id) else {
                continue;
            };
            if found {
                let waited = lease.on_arrived(item).min(idle);
                idle -= waited;
                self.counters.waited += waited as u64;
            } else if lease.backlog().all_wait_for(&item) {
                self.give_up(context, id, DeclineReason::ProgramUnavailable);
            } else {
                let lost = lease.on_unavailable(item);
                self.return_tasks(context, id, lost, ReturnReason::InputUnavailable);
            }
        }
        self.start_runs(context);
    }

    /// The files of a tree have this size together.
    pub fn on_files_measured(&mut self, tree: BlobId, bytes: u64) {
        for lease in self.leases.values_mut() {
            lease.on_files_measured(tree, bytes);
        }
    }

    /// We have no room for an item. If a lease cannot begin without it, its requester learns why.
    pub fn on_no_room(&mut self, context: &mut Context, item: Item) {
        let needs_it = |lease: &WorkerLease| lease.backlog().all_wait_for(&item);
        for id in self.leases.ids_where(needs_it) {
            self.give_up(context, id, DeclineReason::NoRoom);
        }
    }

    /// The number of slots that could run something but have nothing to run.
    fn idle_slots(&self, context: &Context) -> usize {
        let mut leases = self.leases.values();
        if leases.any(|lease| lease.backlog().next_ready().is_some()) {
            0
        } else {
            usize::from(context.capacity.slots()).saturating_sub(self.scheduler.slots().in_line())
        }
    }

    /// Gives tasks to the sandbox, and fetches the inputs that it needs next.
    pub fn start_runs(&mut self, context: &mut Context) {
        self.bound_kept(context);
        loop {
            let lost = self.scheduler.start_runs(context, &mut self.leases);
            if lost == Lost::default() {
                break;
            }
            for (id, task) in lost.tasks {
                // A native task that has only yielded must not count as failed: it would be given up.
                let has_yielded = self
                    .leases
                    .get(&id)
                    .is_some_and(|it| !it.terms().strategy().is_preemptible);
                let reason = if has_yielded || context.capacity.slots() == 0 {
                    ReturnReason::DevicePaused
                } else {
                    ReturnReason::NoOutcome
                };
                self.return_tasks(context, id, alloc::vec![task], reason);
                self.leave_if_done(context, id);
            }
            for id in lost.leases {
                self.give_up(context, id, DeclineReason::NoCredit);
            }
        }
        for lease in self.leases.values_mut() {
            for (blob, len) in lease.next_inputs(usize::from(context.capacity.slots())) {
                context.fetch(blob, len, alloc::vec![lease.terms().requester()]);
            }
        }
    }

    /// Running tasks have received processor time. The next heartbeat says so.
    pub fn on_processor_time(&mut self, times: &[(RunId, Duration)]) {
        for &(run, received) in times {
            if let Some((id, more)) = self.scheduler.on_processor_time(run, received)
                && let Some(lease) = self.leases.get_mut(&id)
            {
                lease.add_processor_time(more);
            }
        }
    }

    /// Handles the result of a run. Returns whether the run belonged to this side.
    pub fn on_finished(
        &mut self,
        context: &mut Context,
        run: RunId,
        result: &Result<Executed, NoOutcome>,
    ) -> bool {
        if let Some(unjust) = self.defences.on_finished(context, run, result) {
            unjust
                .into_iter()
                .for_each(|requester| self.stop_serving(context, requester));
            return true;
        }
        let Some(SandboxRun {
            lease: id,
            task,
            strategy,
            ran,
            ..
        }) = self.scheduler.on_ended(context.now, run)
        else {
            return false;
        };
        match result {
            Ok(executed) => {
                self.counters.executed += 1;
                let Some(lease) = self.leases.get_mut(&id) else {
                    return true;
                };
                let input = lease.finish(task, executed.clone());
                lease.set_last_run(ran);
                if let Some(stopping) = &mut self.stopping {
                    stopping.on_outcome(id, &executed.outcome);
                }
                earning::note_executed(context, lease, executed.took);
                // specs/protocol/leases.md §3: if the offer does not pay for this work, the worker
                // finishes what it has begun, and leaves.
                let is_dearer = lease.is_dearer_than_offered(&mut self.programs);
                if is_dearer && lease.leaving().is_none() {
                    lease.leave(DeclineReason::DearerThanOffered);
                    let not_begun = lease.backlog().not_begun();
                    self.return_tasks(context, id, not_begun, ReturnReason::DearerThanOffered);
                }
                let Some(lease) = self.leases.get_mut(&id) else {
                    return true;
                };
                if lease.has_batch() {
                    self.flush(context, id);
                } else {
                    context
                        .timers
                        .set_sooner(Timer::Flush(id), context.now + limits::BATCH_WAIT);
                }
                if let Some(input) = input {
                    spent::discard_input(context, &self.leases, &input);
                }
            }
            Err(NoOutcome::ProgramRefused) if strategy.depends_on_device => {
                self.on_unfit(context, id, task)
            }
            Err(NoOutcome::ProgramRefused) => self.on_program_refused(context, id),
            Err(NoOutcome::HostFailed | NoOutcome::Explained(_)) => {
                self.return_tasks(context, id, alloc::vec![task], ReturnReason::NoOutcome);
            }
        }
        self.start_runs(context);
        true
    }

    /// Sends all finished results: as commitments if the lease wants these first, otherwise as
    /// claims.
    pub fn flush(&mut self, context: &mut Context, id: LeaseId) {
        context.timers.cancel(Timer::Flush(id));
        let Some(lease) = self.leases.get_mut(&id) else {
            return;
        };
        if lease.believable_at() > context.now {
            return context
                .timers
                .set_sooner(Timer::Flush(id), lease.believable_at());
        }
        while let Some(commit) = lease.next_commit(id, context) {
            context.send(lease.terms().requester(), commit);
        }
        earning::send_claims(context, id, lease);
    }

    /// The requester asks for claims that we have committed to.
    pub fn on_reveal(&mut self, context: &mut Context, from: PeerId, reveal: Reveal) {
        let Some(lease) = self.lease_for_request(context, from, &reveal.lease) else {
            return;
        };
        lease.reveal(&reveal.tasks, reveal.digest_only);
        // Commitments wait for their batch. If they left too, each would cause the next request.
        earning::send_claims(context, reveal.lease, lease);
    }

    /// The requester has received a claim.
    pub fn on_ack(&mut self, context: &mut Context, from: PeerId, ack: &ClaimAck) {
        let Some(lease) = self.leases.granted_by(from, &ack.lease) else {
            return;
        };
        lease.on_ack(&ack.claim);
        self.leave_if_done(context, ack.lease);
    }

    /// The requester has accepted results.
    pub fn on_verdicts(&mut self, context: &mut Context, from: PeerId, verdicts: &Verdicts) {
        let Some(lease) = self.leases.granted_by(from, &verdicts.lease) else {
            return;
        };
        for outcome in lease.settle(&verdicts.accepted) {
            self.counters.accepted += 1;
            spent::discard_outputs(context, &self.leases, &outcome);
        }
        self.leave_if_done(context, verdicts.lease);
    }

    /// The requester says that it refuted a claim of ours. If we hold no lease of that job, we
    /// cannot verify that, and ignore it.
    pub fn on_void(&mut self, context: &mut Context, from: PeerId, void: &Void) {
        let Some(lease) = self.leases.of_claim(from, &void.job, void.task) else {
            return;
        };
        // A second run of a command would prove nothing.
        if !lease.terms().strategy().is_repeatable {
            return;
        }
        self.counters.refuted += 1;
        context.notify(Event::Accused {
            requester: from,
            job: void.job,
            task: void.task,
        });
        let claimed = lease.results().claimed(void.task);
        let run = |run| lease.run_of(run, void.task, void.input.clone());
        if self.defences.on_void(context, from, void, claimed, run) {
            self.stop_serving(context, from);
        }
    }

    /// Gives up all leases of a requester that has rejected a correct result.
    fn stop_serving(&mut self, context: &mut Context, requester: PeerId) {
        self.give_up_all(context, requester, DeclineReason::Unjust);
        self.start_runs(context);
    }

    fn give_up_all(&mut self, context: &mut Context, requester: PeerId, reason: DeclineReason) {
        for id in self
            .leases
            .ids_where(|lease| lease.terms().requester() == requester)
        {
            self.give_up(context, id, reason);
        }
    }

    /// A program could not be compiled. Trying that costs processor time that nobody pays for. So
    /// we stop serving a requester for a while after several such programs.
    fn on_program_refused(&mut self, context: &mut Context, id: LeaseId) {
        let Some(requester) = self.leases.get(&id).map(|lease| lease.terms().requester()) else {
            return;
        };
        self.give_up(context, id, DeclineReason::ProgramRefused);
        if !self.programs.on_refused(requester, context.now) {
            self.give_up_all(context, requester, DeclineReason::ProgramRefused);
        }
    }

    /// This device lacks something that a task needs. Tasks that run are finished all the same.
    fn on_unfit(&mut self, context: &mut Context, id: LeaseId, task: TaskIndex) {
        let Some(lease) = self.leases.get_mut(&id) else {
            return;
        };
        lease.leave(DeclineReason::ProgramRefused);
        let mut tasks = lease.backlog().not_begun();
        tasks.push(task);
        self.return_tasks(context, id, tasks, ReturnReason::ProgramRefused);
        self.leave_if_done(context, id);
    }

    /// The requester has ended a lease.
    pub fn on_end(&mut self, context: &mut Context, from: PeerId, id: LeaseId) {
        if self.leases.granted_by(from, &id).is_some() {
            self.drop_lease(context, id);
            self.start_runs(context);
        }
    }

    /// The number of slots may have changed. With none left, we return all unfinished tasks that
    /// are not suspended, and give up each lease when its results are delivered. A device that
    /// finishes keeps the tasks that it has begun.
    pub fn on_device_changed(&mut self, context: &mut Context) {
        if context.capacity.slots() == 0 {
            self.scheduler.pause(context);
        }
        if context.capacity.open_slots() == 0 {
            for id in self.leases.ids_where(|_| true) {
                let Some(lease) = self.leases.get_mut(&id) else {
                    continue;
                };
                lease.leave(DeclineReason::DevicePaused);
                let returned = if context.capacity.slots() == 0 {
                    let mut tasks = lease.backlog().tasks();
                    tasks.retain(|&task| !self.scheduler.slots().is_suspended(id, task));
                    tasks
                } else {
                    let queued = self.scheduler.slots().queued().iter();
                    let queued = queued.filter(|run| run.lease == id).map(|run| run.task);
                    queued.chain(lease.backlog().not_begun()).collect()
                };
                self.return_tasks(context, id, returned, ReturnReason::DevicePaused);
                self.flush(context, id);
                self.leave_if_done(context, id);
            }
        }
        self.start_runs(context);
    }

    /// The daemon is about to stop. We accept no more work, and finish tasks that are nearly done.
    pub fn on_stopping(&mut self, context: &mut Context) {
        self.scheduler.count(context.now);
        let mut awaited = BTreeMap::new();
        // A native task has its checkpoints, and seldom takes as long as the one before it.
        let starts_over = |lease: &WorkerLease| !lease.terms().strategy().is_resumable;
        for id in self.leases.ids_where(starts_over) {
            let Some(lease) = self.leases.get(&id) else {
                continue;
            };
            let (kept, others): (Vec<TaskIndex>, Vec<TaskIndex>) =
                lease.backlog().tasks().into_iter().partition(|&task| {
                    let times = self
                        .scheduler
                        .slots()
                        .time_of(id, task)
                        .zip(lease.last_run());
                    times.is_some_and(|(ran, took)| stopping::is_nearly_done(ran, took))
                });
            if !kept.is_empty() {
                awaited.insert(id, lease.terms().requester());
                self.return_tasks(context, id, others, ReturnReason::DevicePaused);
            }
        }
        if !awaited.is_empty() {
            self.stopping = Some(Stopping::new(context.now, awaited));
            context.capacity.on_stopping();
            self.on_device_changed(context);
        }
    }

    /// Until when a stop has to wait at most. `None` if it need not wait.
    pub fn stop_deadline(&self, context: &Context) -> Option<Instant> {
        let stopping = self.stopping.as_ref()?;
        stopping.deadline(&self.leases, &context.mesh)
    }

    /// Gives up a lease that we want to leave, once all its results are delivered.
    fn leave_if_done(&mut self, context: &mut Context, id: LeaseId) {
        if let Some(lease) = self.leases.get(&id).filter(|lease| lease.is_empty())
            && let Some(reason) = lease.leaving()
        {
            self.give_up(context, id, reason);
        }
    }

    /// Returns tasks to the requester, and cancels their executions.
    fn return_tasks(
        &mut self,
        context: &mut Context,
        id: LeaseId,
        tasks: Vec<u32>,
        reason: ReturnReason,
    ) {
        let Some(lease) = self.leases.get(&id) else {
            return;
        };
        for chunk in tasks.chunks(limits::TASKS_PER_MESSAGE_MAX) {
            context.send(
                lease.terms().requester(),
                ReturnTasks {
                    lease: id,
                    tasks: chunk.to_vec(),
                    reason,
                },
            );
        }
        self.forget_tasks(context, id, &tasks);
    }

    /// Forgets unfinished tasks, and cancels their executions.
    fn forget_tasks(&mut self, context: &mut Context, id: LeaseId, tasks: &[TaskIndex]) {
        let Some(lease) = self.leases.get_mut(&id).filter(|_| !tasks.is_empty()) else {
            return;
        };
        let given: BTreeSet<u32> = tasks.iter().copied().collect();
        lease.forget(&given);
        given
            .iter()
            .for_each(|&task| context.settlement.on_abandoned(&id, task));
        self.scheduler
            .cancel(context, |run| run.lease == id && given.contains(&run.task));
    }

    /// Gives up a lease, and with it all its unfinished tasks.
    fn give_up(&mut self, context: &mut Context, id: LeaseId, reason: DeclineReason) {
        if let Some(lease) = self.leases.get(&id) {
            context.send(lease.terms().requester(), Decline { lease: id, reason });
            self.drop_lease(context, id);
        }
    }

    /// Forgets a lease, and cancels its executions.
    fn drop_lease(&mut self, context: &mut Context, id: LeaseId) {
        self.leases.remove(&id);
        context.settlement.on_lease_over(&id);
        context.timers.cancel(Timer::Flush(id));
        context.timers.cancel(Timer::RequesterGone(id));
        self.scheduler.cancel(context, |run| run.lease == id);
    }

    /// The lease to which a request of `from` belongs. If there is none, tells the requester.
    fn lease_for_request(
        &mut self,
        context: &mut Context,
        from: PeerId,
        id: &LeaseId,
    ) -> Option<&mut WorkerLease> {
        match self.leases.granted_by(from, id) {
            Some(lease) => {
                lease.on_request(context.now);
                Some(lease)
            }
            None => {
                let reason = DeclineReason::Unknown;
                context.send(from, Decline { lease: *id, reason });
                None
            }
        }
    }
}

/// How many tasks of an unpaid lease can run here at once.
fn slots_for(context: &Context, requester: &PeerId, lease: &Lease) -> u16 {
    let config = &context.config;
    let job = &lease.job;
    let slots = context.capacity.slots();
    match &job.native {
        _ if lease.worker != config.me => 0,
        Some(native) => {
            let (resources, labels) = consent::resources_for(context, requester);
            native.needs.slots_in(resources, labels)
        }
        None if config.profile.covers(job.profile) && job.limits.memory <= config.memory_max => {
            slots
        }
        None => 0,
    }
}

/// Fetches the programs and the files of a job. All winners of an auction do that at the same time,
/// so each fetch names the others, and the peers that have the files already.
fn fetch_program(context: &mut Context, job: &JobSpec, from: PeerId, co_fetchers: &[PeerId]) {
    let programs = job
        .programs()
        .map(|program| (Item::Blob(program.id), program.len, 0));
    let files = Item::Tree(job.files.id);
    let needed = programs.chain([(files, job.files.len, job.limits.memory)]);
    for (item, len, files_max) in needed.filter(|&(_, len, _)| len > 0) {
        context.emit(Effect::Fetch {
            item,
            len,
            files_max,
            from: alloc::vec![from],
            co_fetchers: co_fetchers.to_vec(),
            is_of_task: false,
        });
    }
}
