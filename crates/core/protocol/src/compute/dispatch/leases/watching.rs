//! Notices that this device has lost its line, and that it is back. specs/protocol/leases.md §2.

use super::{
    absence::{Absence, Contact},
    heartbeats::MISSED_AFTER,
    lease::GrantedLease,
    roster::Roster,
};
use crate::{compute::Event, context::Context};
use alloc::{collections::BTreeSet, vec::Vec};
use pocketmesh_types::{Instant, JobId, LeaseId};
use pocketmesh_wire::message::Heartbeat;

/// The part of a job that decides whether it waits for its own line, borrowed for one step.
#[derive(Debug)]
pub struct Watching<'a> {
    pub(crate) job: JobId,
    /// Native tasks are taken up again by reports, and a job that pauses or ends needs no worker.
    pub(crate) may_wait: bool,
    pub(crate) absence: &'a mut Absence,
    pub(crate) roster: &'a Roster,
}

impl Watching<'_> {
    /// Begins or ends the wait. Returns whether the job waits.
    pub fn review(&mut self, context: &mut Context) -> bool {
        if !self.may_wait || self.roster.is_empty() {
            self.absence.end();
            return false;
        }
        if let Some(since) = self.absence.since() {
            self.absence
                .review(context.now, self.contact(context, since));
        } else if self.have_all_vanished(context) {
            self.absence.begin(context.now);
            context.notify(Event::WorkersVanished { job: self.job });
            // The network tests only the connections that are used, and closes the dead ones.
            for peer in Vec::from_iter(context.mesh.compatible().copied()) {
                context.send(peer, Heartbeat { leases: Vec::new() });
            }
        }
        self.absence.since().is_some() || self.is_unclear(context.now)
    }

    /// Whether the worker of a live lease is away, and may still come back.
    pub fn awaits(&self, lease: &LeaseId) -> bool {
        let granted = self.roster.get(lease).filter(|it| !it.has_ended());
        granted.is_some_and(|granted| match self.absence.since() {
            Some(since) => !granted.is_back_since(since),
            None => granted.is_gone(),
        })
    }

    /// A worker that closes its connection while others stay has left. One that falls silent may
    /// just not reach us.
    fn have_all_vanished(&self, context: &Context) -> bool {
        let has_fallen_silent = |granted: &GrantedLease| {
            granted.silence(granted.gone_since().unwrap_or(context.now)) > MISSED_AFTER
                && !context.mesh.is_transferring(context.now, &granted.worker())
        };
        let leases = || self.roster.live().map(|(_, granted)| granted);
        context.mesh.compatible().next().is_none()
            || (leases().any(has_fallen_silent)
                && leases().all(|it| it.is_gone() || has_fallen_silent(it)))
    }

    /// Whether a worker is lost, and the others have yet to show that our line works.
    fn is_unclear(&self, now: Instant) -> bool {
        let leases = || self.roster.live().map(|(_, granted)| granted);
        let lost = leases().filter(|it| it.is_lost(now));
        let Some(since) = lost.filter_map(GrantedLease::gone_since).min() else {
            return false;
        };
        leases().any(|it| !it.is_gone() && it.silence(now) <= MISSED_AFTER)
            && !leases().any(|it| it.is_back_since(since))
    }

    fn contact(&self, context: &Context, since: Instant) -> Contact {
        let missing = self.roster.live().map(|(_, granted)| granted);
        let missing = missing.filter(|granted| !granted.is_back_since(since));
        let missing = BTreeSet::from_iter(missing.map(GrantedLease::worker));
        if missing.is_empty() {
            Contact::AllWorkers
        } else if context.mesh.compatible().all(|it| missing.contains(it)) {
            Contact::Nobody
        } else {
            Contact::Somebody
        }
    }
}
