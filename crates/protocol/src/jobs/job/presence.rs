//! What follows when workers come and go: strangers, whom an auction finds, and members of our
//! fleet, who are hired at once. specs/jobs.md §3, specs/fleet.md §5.

use super::Job;
use crate::{context::Context, jobs::lease::GRACE, record::Record, timers::Timer};
use alloc::vec::Vec;
use pocketmesh_types::{Instant, LeaseId, PeerId};
use pocketmesh_wire::message::{EndReason, LeaseReport};

impl Job {
    /// Hires the members of our fleet, and strangers if that does not suffice.
    pub fn find_workers(&mut self, context: &mut Context) {
        self.hire_members(context);
        self.hiring().offer(context);
    }

    /// Hires the members of our fleet that are free, and gives them tasks. Returns whether there
    /// were any.
    pub fn hire_members(&mut self, context: &mut Context) -> bool {
        let has_hired = self.hiring().hire_members(context);
        if has_hired {
            self.seating().fill_all(context);
            self.watch(context);
        }
        has_hired
    }

    /// A worker is no member of our fleet any more. It gets no further tasks of this job, and what
    /// it has delivered does not count unless it is final. Returns whether it was hired.
    pub fn on_removed(&mut self, context: &mut Context, worker: PeerId) -> bool {
        let members = self.roster.of_members();
        let leases: Vec<LeaseId> = members
            .filter(|&(_, member)| member == worker)
            .map(|(lease, _)| lease)
            .collect();
        if leases.is_empty() {
            return false;
        }
        let job = self.id;
        // Nothing waits for this record. If it is lost, the device is a stranger for the job after
        // the restart, and its results are audited.
        context.store(Record::BrokeOff { job, worker });
        self.exclude(context, worker);
        for lease in leases {
            // It does not learn why.
            self.end_lease(context, lease, EndReason::Unknown);
            self.vacate_all(context, lease, true);
        }
        true
    }

    /// We have heard from the worker of a lease.
    pub fn on_heard(&mut self, now: Instant, lease: &LeaseId) {
        if let Some(granted) = self.roster.get_mut(lease) {
            granted.hear(now);
        }
    }

    /// A heartbeat says how far the worker of a lease is.
    pub fn on_report(&mut self, now: Instant, report: &LeaseReport) {
        if let Some(granted) = self.roster.get_mut(&report.lease) {
            granted.on_report(now, report);
        }
    }

    /// A peer has connected. If it is a worker that has returned, we resend what it may have
    /// missed.
    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        for lease in self.roster.connect(context.now, &peer) {
            self.seating().assign_again(context, lease);
            self.seating().ask_again(context, lease);
        }
        // In a large mesh most peers are strangers, and there are always some that could bid. So
        // one more connection changes nothing.
        if context.mesh.strangers() == 0 {
            self.hiring().hurry(context);
        }
    }

    /// A peer has disconnected, perhaps only for a moment.
    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        self.market.on_disconnected(&peer);
        if self.roster.disconnect(context.now, &peer) {
            let at = context.now + GRACE;
            context.timers.set_sooner(Timer::Overdue(self.id), at);
        }
    }
}
