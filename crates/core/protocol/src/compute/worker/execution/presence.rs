//! Which requesters are there: heartbeats, and what becomes of a lease while its requester is
//! disconnected, has left our fleet, or is denied. specs/protocol/leases.md §3.

use super::Execution;
use crate::{
    compute::{
        self, RunId, Timer,
        worker::{absence, earning, lease::WorkerLease},
    },
    context::Context,
    effect::Effect,
};
use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{LeaseId, Output, PeerId, limits};
use pocketmesh_wire::message::{
    DeclineReason, Heartbeat, HeldTask, NativeReport, Recall, ReturnReason,
};

/// The longest time for which a disconnected requester keeps its turn, whatever heartbeat it has set.
const GONE_MAX: Duration = Duration::from_secs(60);
/// The same for native tasks, which may take days. A laptop is rarely closed for longer. *Guess*.
const GONE_NATIVE_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
/// After [`GONE_MAX`], the requester of native tasks is dialled at one of so many heartbeats.
const DIAL_ONE_IN: usize = 12;

impl Execution {
    /// A requester has disconnected. We keep its leases for a while, and try to reconnect.
    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        for (&id, lease) in self
            .leases
            .iter_mut()
            .filter(|(_, lease)| lease.terms().requester() == peer && !lease.is_kept())
        {
            lease.on_disconnected(context.now);
            let wait = if lease.terms().strategy().is_resumable {
                GONE_NATIVE_MAX
            } else {
                (lease.terms().heartbeat() * limits::HEARTBEATS_MISSED_MAX).min(GONE_MAX)
            };
            context
                .timers
                .set(Timer::RequesterGone(id), context.now + wait);
        }
        self.reconnect(context, peer);
    }

    /// Tries to connect to a requester whose lease we hold.
    fn reconnect(&self, context: &mut Context, requester: PeerId) {
        if let Some(lease) = self
            .leases
            .values()
            .filter(|lease| lease.terms().requester() == requester)
            .min_by_key(|lease| !lease.is_kept())
            && (lease.is_kept()
                || lease.absence(context.now) <= GONE_MAX
                || context.below(DIAL_ONE_IN) == 0)
        {
            context.emit(Effect::Connect {
                peer: requester,
                contacts: lease.terms().contacts().to_vec(),
            });
        }
    }

    /// A requester has reconnected. We tell it which leases we hold, and resend the claims that it
    /// may have missed.
    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        let Some(leases) = self.leases.reports(self.scheduler.slots()).remove(&peer) else {
            return;
        };
        let ids: Vec<LeaseId> = leases.iter().map(|report| report.lease).collect();
        self.report_native(context, peer);
        context.send(peer, Heartbeat { leases });
        for id in ids {
            context.timers.cancel(Timer::RequesterGone(id));
            if let Some(lease) = self.leases.get_mut(&id) {
                lease.on_connected(context.now);
            }
            self.flush(context, id);
        }
    }

    /// A requester did not come back in time. The first time, a sandboxed lease is kept for it.
    pub fn on_requester_gone(&mut self, context: &mut Context, id: LeaseId) {
        match self.leases.get_mut(&id) {
            Some(lease) if !lease.is_kept() && !lease.terms().strategy().is_resumable => {
                lease.keep();
                let until = context.now + limits::ABSENCE_MAX;
                context.timers.set(Timer::RequesterGone(id), until);
            }
            _ => self.drop_lease(context, id),
        }
        self.start_runs(context);
    }

    /// Drops a kept lease, if there is no room for a new one.
    pub(super) fn make_room_for_lease(&mut self, context: &mut Context) {
        if let Some(id) = absence::in_the_way(&self.leases) {
            self.drop_lease(context, id);
        }
    }

    /// Holds kept leases within their bytes, and out of the slots that others wait for.
    pub(super) fn bound_kept(&mut self, context: &mut Context) {
        while let Some(id) = absence::too_large(&self.leases) {
            self.drop_lease(context, id);
        }
        while let Some((id, tasks)) = absence::yielding(&self.leases, context.capacity.slots()) {
            // The requester assigns them again when it is back.
            self.forget_tasks(context, id, &tasks);
        }
    }

    /// This requester is no longer a member. We give up what it has granted us as one.
    pub fn on_removed(&mut self, context: &mut Context, requester: PeerId) {
        let is_its = |lease: &WorkerLease| {
            lease.terms().is_for_member() && lease.terms().requester() == requester
        };
        for id in self.leases.ids_where(is_its) {
            self.give_up(context, id, DeclineReason::Unknown);
        }
        self.start_runs(context);
    }

    /// Gives up the leases that the owner no longer admits or gives. The lists do not apply to the
    /// fleet, and loans end with their consent.
    pub fn on_admission_changed(&mut self, context: &mut Context) {
        let is_denied = |lease: &WorkerLease| {
            let terms = lease.terms();
            let job = terms.job();
            terms.is_paid() && !context.admission.admits_job(&terms.requester(), job)
        };
        for id in self.leases.ids_where(is_denied) {
            self.give_up(context, id, DeclineReason::Denied);
        }
        // The price of a gift must not outlast the support. We may bid again, at the usual one.
        let is_outdated = |lease: &WorkerLease| {
            let terms = lease.terms();
            terms.is_gift() && context.admission.support_of(&terms.requester()).is_none()
        };
        for id in self.leases.ids_where(is_outdated) {
            self.give_up(context, id, DeclineReason::Busy);
        }
        self.start_runs(context);
    }

    /// Gives up the native leases that the owner no longer allows.
    pub fn on_consent_changed(&mut self, context: &mut Context) {
        let is_denied = |lease: &WorkerLease| {
            let terms = lease.terms();
            !context.consent.covers(&terms.requester(), terms.job())
        };
        let denied = self.leases.ids_where(is_denied);
        for &id in &denied {
            // After this reason, the requester hires us as soon as we consent again.
            self.give_up(context, id, DeclineReason::Unknown);
        }
        if !denied.is_empty() {
            self.start_runs(context);
        }
    }

    /// Sends heartbeats to all requesters. Gives up leases that have been idle or unpaid for too
    /// long.
    pub fn heartbeat(&mut self, context: &mut Context) {
        // A requester that is fetching outputs can neither pay for them yet, nor assign more.
        for lease in self.leases.values_mut() {
            if context
                .mesh
                .is_transferring(context.now, &lease.terms().requester())
            {
                lease.on_request(context.now);
            }
        }
        for id in self.leases.idle(context.now) {
            self.give_up(context, id, DeclineReason::Busy);
        }
        for id in earning::unpaid_too_long(context, self.leases.iter()) {
            self.give_up(context, id, DeclineReason::NoCredit);
        }
        for (requester, leases) in self.leases.reports(self.scheduler.slots()) {
            if context.mesh.is_compatible(&requester) {
                self.report_native(context, requester);
                context.send(requester, Heartbeat { leases });
            } else {
                self.reconnect(context, requester);
            }
        }
        if let Some(every) = self
            .leases
            .values()
            .map(|lease| lease.terms().heartbeat())
            .min()
        {
            context.timers.set(Timer::Heartbeat, context.now + every);
        }
    }
}

/// Native tasks outlast the absence of their requester. specs/protocol/native.md §5.
impl Execution {
    /// Tells a connected requester which of its native tasks we hold.
    fn report_native(&mut self, context: &mut Context, requester: PeerId) {
        let is_its = |lease: &WorkerLease| {
            lease.terms().requester() == requester && lease.terms().strategy().is_resumable
        };
        for (&id, lease) in self.leases.iter().filter(|(_, lease)| is_its(lease)) {
            self.scheduler.count(context.now);
            let backlog = lease.backlog();
            let under_way = backlog.tasks().into_iter().map(|task| {
                let ran = self.scheduler.slots().time_of(id, task);
                backlog.report(task, ran.unwrap_or(Duration::ZERO))
            });
            let finished = lease.results().undelivered_tasks().map(|task| HeldTask {
                task,
                progress_ms: None,
                checkpoint: backlog.last_saved(task),
            });
            let tasks = under_way.chain(finished);
            let report = NativeReport {
                job: lease.terms().job_id(),
                lease: id,
                slots: lease.slots(),
                tasks: tasks.take(limits::TASKS_PER_MESSAGE_MAX).collect(),
            };
            context.send(requester, report);
        }
    }

    /// A run has saved a checkpoint, which its requester should fetch.
    pub fn on_checkpoint(&mut self, context: &mut Context, run: RunId, files: Output, bytes: u64) {
        self.scheduler.count(context.now);
        if let Some(given) = self.run(run).cloned()
            && let Some(lease) = self.leases.get_mut(&given.lease)
        {
            lease.on_checkpoint(given.task, given.ran, files, bytes);
            if context.mesh.is_compatible(&given.requester) {
                self.report_native(context, given.requester);
            }
        }
    }

    /// The requester stops its job, and wants what the tasks have written so far.
    pub fn on_stop(&mut self, context: &mut Context, from: PeerId, id: LeaseId) {
        let lease = self.leases.granted_by(from, &id);
        let Some(lease) = lease.filter(|lease| lease.terms().strategy().stops_gracefully) else {
            return;
        };
        let not_begun = lease.backlog().not_begun();
        self.return_tasks(context, id, not_begun, ReturnReason::Stopping);
        for run in self.scheduler.slots().of_lease(id) {
            context.emit(compute::Effect::Terminate(run));
        }
    }

    /// The requester no longer wants these tasks from us, finished or not.
    pub fn on_recall(&mut self, context: &mut Context, from: PeerId, recall: Recall) {
        let id = recall.lease;
        let lease = self.leases.granted_by(from, &id);
        // Paid work cannot be taken back just before its end.
        let Some(lease) = lease.filter(|lease| !lease.terms().strategy().buys_work) else {
            return;
        };
        let tasks = BTreeSet::from_iter(recall.tasks);
        lease.recall(&tasks);
        self.scheduler
            .cancel(context, |run| run.lease == id && tasks.contains(&run.task));
        self.leave_if_done(context, id);
        self.start_runs(context);
    }
}
