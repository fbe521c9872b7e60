//! Which requesters are there: heartbeats, and what becomes of a lease while its requester is
//! disconnected, has left our fleet, or is denied. specs/leases.md §3.

use super::{Execution, earning, lease::WorkerLease};
use crate::{compute::Timer, context::Context, effect::Effect};
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_types::{LeaseId, PeerId, limits};
use pocketmesh_wire::message::{DeclineReason, Heartbeat};

/// The longest time to wait for a disconnected requester, whatever heartbeat it has set.
const GONE_MAX: Duration = Duration::from_secs(60);

impl Execution {
    /// A requester has disconnected. We keep its leases for a while, and try to reconnect.
    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        self.reconnect(context, peer);
        for (&id, lease) in self
            .leases
            .iter()
            .filter(|(_, lease)| lease.terms().requester() == peer)
        {
            let wait = (lease.terms().heartbeat() * limits::HEARTBEATS_MISSED_MAX).min(GONE_MAX);
            context
                .timers
                .set(Timer::RequesterGone(id), context.now + wait);
        }
    }

    /// Tries to connect to a requester whose lease we hold.
    fn reconnect(&self, context: &mut Context, requester: PeerId) {
        if let Some(lease) = self
            .leases
            .values()
            .find(|lease| lease.terms().requester() == requester)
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
        let Some(leases) = self.leases.reports(self.sharing.slots()).remove(&peer) else {
            return;
        };
        let ids: Vec<LeaseId> = leases.iter().map(|report| report.lease).collect();
        context.send(peer, Heartbeat { leases });
        for id in ids {
            context.timers.cancel(Timer::RequesterGone(id));
            if let Some(lease) = self.leases.get_mut(&id) {
                lease.claim_again();
            }
            self.flush(context, id);
        }
    }

    /// A requester did not come back in time.
    pub fn on_requester_gone(&mut self, context: &mut Context, id: LeaseId) {
        self.drop_lease(context, id);
        self.start_runs(context);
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
    /// fleet.
    pub fn on_admission_changed(&mut self, context: &mut Context) {
        let is_denied = |lease: &WorkerLease| {
            let terms = lease.terms();
            let job = terms.job();
            !terms.is_for_member() && !context.admission.admits_job(&terms.requester(), job)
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
        for (requester, leases) in self.leases.reports(self.sharing.slots()) {
            if context.mesh.is_connected(&requester) {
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
