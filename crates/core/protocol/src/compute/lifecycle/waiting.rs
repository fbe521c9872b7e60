//! What a job waits for while nobody works on it. specs/protocol/jobs.md §11.
//!
//! This only reads the job, and tells its owner the true cause. Nothing is decided here.

use super::life::Life;
use crate::{
    compute::{
        Course, LeaseEnded,
        dispatch::{
            leases::{heartbeats::MISSED_AFTER, lease::Relation, roster::Roster},
            native::{attempts::Attempts, devices::Device},
            own_runs::{Fitness, OwnRuns},
            tasks::Tasks,
        },
        market::hiring::{self, unpaid_workers},
        pay::budget,
        status::{Wait, WaitReason},
        strategy::Strategy,
        verification::{audit::pending::Audits, tally::Tally},
    },
    context::Context,
};
use core::{iter, time::Duration};
use pocketmesh_types::{JobSpec, PeerId};
use pocketmesh_wire::message::DeclineReason;

/// Payments, audits and the last results take seconds. After this time, something is amiss. Guess.
const STALLED_AFTER: Duration = Duration::from_secs(30);

/// The part of a job that says what it waits for.
#[derive(Debug)]
pub struct Waiting<'a> {
    pub(crate) spec: &'a JobSpec,
    pub(crate) attempts: &'a Attempts,
    pub(crate) tasks: &'a Tasks,
    pub(crate) audits: &'a Audits,
    pub(crate) hiring: &'a hiring::State,
    pub(crate) life: &'a Life,
    pub(crate) own_runs: &'a OwnRuns,
    pub(crate) roster: &'a Roster,
    pub(crate) tally: &'a Tally,
}

impl Waiting<'_> {
    /// What a job waits for. `None` if somebody works on it, or if it has ended.
    pub fn wait(&self, context: &Context) -> Option<Wait> {
        let is_transferring = self.roster.is_transferring(context);
        let Some(since) = self.life.idle_since() else {
            let wait = self.silence(context).or_else(|| self.standstill(context));
            return wait.filter(|_| !is_transferring);
        };
        let lasts = context.now.since(since);
        let reason = match self.reason(context) {
            WaitReason::Payments { .. }
            | WaitReason::Audits { .. }
            | WaitReason::Results { .. }
                if lasts >= STALLED_AFTER && !is_transferring =>
            {
                let workers = self.roster.employed().count();
                WaitReason::Stalled { workers }
            }
            reason => reason,
        };
        Some(Wait { reason, lasts })
    }

    /// The number of tasks that wait for a device.
    pub fn tasks(&self) -> usize {
        match self.life.course() {
            Some(Course::Onward) => self.tally.assignments_left(self.tasks.untouched()),
            Some(Course::Paused | Course::Ending(_)) | None => 0,
        }
    }

    /// Whether native tasks may run on a device, or else on this one, now or when it has room.
    pub fn may_use(&self, context: &Context, device: Option<&Device>) -> bool {
        let Some((device, native)) = device.zip(self.spec.native.as_ref()) else {
            let me = &context.config.me;
            return self.own_runs.could_do_some()
                && context.consent.covers(me, self.spec)
                && self.attempts.admits(me);
        };
        let peer = &device.peer;
        let is_hirable = device.relation == Relation::Member
            || (!self.hiring.is_fleet_only() && context.meets(peer, self.hiring.requirements()));
        let lease = self.roster.lease_of(peer);
        let granted = lease.and_then(|lease| self.roster.get(&lease));
        is_hirable
            && device.slots_for(native) > 0
            && self.attempts.admits(peer)
            && self.roster.accepts(context.now, peer)
            && context.may_hire(peer)
            && granted.is_none_or(|it| it.quota() > 0 && !it.is_gone())
    }

    /// Whether the tasks of a native job only wait for room.
    fn is_queued(&self, context: &Context) -> bool {
        let others = Device::others(context);
        let mut devices = others.iter().map(Some).chain([None]);
        self.tasks() > 0
            && context.now >= self.life.waits_until()
            && devices.any(|device| self.may_use(context, device))
    }

    /// Why no peer helps with a job that has asked for help, unless that will pass by itself.
    pub fn refusal(&self, context: &Context) -> Option<WaitReason> {
        if self.hiring.awaits_mesh(context) {
            return self
                .could_use_neighbours(context)
                .then_some(WaitReason::NoMesh);
        }
        let is_alone = self.life.course() == Some(Course::Onward)
            && self
                .roster
                .employed()
                .all(|(_, it)| it.relation() == Relation::Member);
        if let Some(bottleneck) = self.hiring.bottleneck().filter(|_| is_alone) {
            return Some(WaitReason::NoGain(bottleneck));
        }
        match is_alone.then(|| self.reason_of_market(context))? {
            reason @ WaitReason::Refused { refused, .. } if refused.reason.is_lasting() => {
                Some(reason)
            }
            _ => None,
        }
    }

    /// Whether the job is long for this device, and a stranger is connected.
    fn could_use_neighbours(&self, context: &Context) -> bool {
        let is_stranger = |peer: &PeerId| {
            !context.mesh.members().contains_key(peer) && !context.consent.trusts(peer)
        };
        self.life.course() == Some(Course::Onward)
            && !self
                .own_runs
                .suffice(context.now, self.tasks.left(), iter::empty())
            && context.mesh.compatible().any(is_stranger)
    }

    /// Workers have tasks and answer, but compute nothing, and this device runs none.
    fn standstill(&self, context: &Context) -> Option<Wait> {
        let leases = self.roster.live();
        let lasts = leases
            .map(|(_, granted)| granted.standstill(context.now))
            .min()?;
        let is_stalled =
            self.life.is_running() && self.own_runs.running() == 0 && lasts >= STALLED_AFTER;
        let workers = self.roster.len();
        is_stalled.then_some(Wait {
            reason: WaitReason::Stalled { workers },
            lasts,
        })
    }

    /// Workers have tasks, but all of them have missed a heartbeat, and this device runs none.
    fn silence(&self, context: &Context) -> Option<Wait> {
        let silences = || {
            self.roster
                .live()
                .map(|(_, granted)| granted.silence(context.now))
        };
        let lasts = silences().min()?;
        let is_silent =
            self.life.is_running() && self.own_runs.running() == 0 && lasts > MISSED_AFTER;
        let workers = silences().count();
        is_silent.then_some(Wait {
            reason: WaitReason::Silent { workers },
            lasts,
        })
    }

    /// The first of these causes that applies. Each one hides those after it.
    fn reason(&self, context: &Context) -> WaitReason {
        let mesh = &context.mesh;
        let workers = self.roster.employed().count();
        // An audit that this device cannot run needs a second worker.
        let seats = self
            .tally
            .replicas()
            .max(1 + usize::from(self.audits.plan().has_delegated()));
        // specs/protocol/fleet.md §5: the result of one believed worker suffices.
        let mut employed = self.roster.employed();
        let has_believed = employed.any(|(_, granted)| granted.is_believed());
        if self.life.course() == Some(Course::Paused) {
            WaitReason::Paused
        } else if context.capacity.is_disk_full() {
            WaitReason::DiskFull
        } else if workers == 0 && self.hiring.sources().are_awaited(context.now) {
            WaitReason::NextOffer
        } else if Strategy::of(self.spec).uses_queue && self.is_queued(context) {
            WaitReason::Queued
        } else if Strategy::of(self.spec).depends_on_device
            && (!has_believed || self.attempts.set_aside().count() > 0)
        {
            self.reason_of_native(context)
        } else if self.hiring.is_fleet_only() && !has_believed {
            WaitReason::NoMember
        } else if self.hiring.awaits_mesh(context) && workers == 0 {
            WaitReason::NoMesh
        } else if self.hiring.trust().only && workers == 0 {
            let refused = self.hiring.market().refusals().main();
            WaitReason::NoTrusted { refused }
        } else if mesh.compatible().next().is_none() {
            // The estimate of the mesh's size outlasts the last connection, so it does not count.
            WaitReason::NoPeers
        } else if has_believed || workers >= seats {
            self.reason_of_workers(context, workers)
        } else if let Some(denial) = self.denial(context) {
            denial
        } else if let Some(left) = self.hiring.market().until_turn(context.now) {
            WaitReason::Turn { left }
        } else if workers > 0 {
            WaitReason::FewWorkers {
                workers,
                seats,
                refused: self.hiring.market().refusals().main(),
            }
        } else {
            self.reason_of_market(context)
        }
    }

    /// Why no other device has a lease of a native job.
    fn reason_of_native(&self, context: &Context) -> WaitReason {
        let willing = unpaid_workers(context, self.spec, self.hiring.is_fleet_only());
        let is_unfit = self.own_runs.fitness() < Fitness::All
            || willing
                .iter()
                .any(|it| it.slots == 0 || !self.attempts.admits(&it.worker))
            || !self.attempts.admits(&context.config.me);
        match self.roster.last_end() {
            _ if context.now < self.life.waits_until() => WaitReason::NextOffer,
            Some(LeaseEnded::Declined(DeclineReason::ProgramRefused)) => WaitReason::NeedsUnmet,
            _ if is_unfit => WaitReason::NeedsUnmet,
            _ => WaitReason::NoConsent,
        }
    }

    /// Only denied peers could take the missing assignments.
    fn denial(&self, context: &Context) -> Option<WaitReason> {
        let is_free = |peer: &&PeerId| {
            self.roster.accepts(context.now, peer)
                && context.may_hire(peer)
                && self.roster.lease_of(peer).is_none()
        };
        let others = context.mesh.compatible().filter(is_free).count() + context.mesh.strangers();
        let refusals = self.hiring.market().refusals();
        let peers = context.denied_neighbours();
        (peers > 0 && refusals.len() >= others).then(|| WaitReason::Denied {
            peers,
            refused: refusals.main().filter(|_| others > 0),
        })
    }

    /// Why nobody has a lease.
    fn reason_of_market(&self, context: &Context) -> WaitReason {
        let mesh = &context.mesh;
        let may_bid =
            |peer: &&PeerId| self.roster.accepts(context.now, peer) && context.may_hire(peer);
        let peers = mesh.compatible().filter(may_bid).count() + mesh.strangers();
        if peers == 0 {
            // A worker that has said why it cannot work is not hired for a while, but is no cheat.
            if let Some(end @ LeaseEnded::Declined(_)) = self.roster.last_end() {
                return WaitReason::Left(end);
            }
            let peers = mesh.compatible().count();
            return WaitReason::Distrusted { peers };
        }
        if mesh.strangers() == 0
            && !mesh
                .compatible()
                .filter(may_bid)
                .any(|it| context.meets(it, self.hiring.requirements()))
        {
            return WaitReason::Unfit { peers };
        }
        let refusals = self.hiring.market().refusals();
        let refused = refusals.main();
        let refused = refused.map(|refused| WaitReason::Refused { refused, peers });
        let history = self.hiring.market().history();
        let was_in_vain = history.last().is_some_and(|last| last.bids == 0);
        match refused {
            Some(refused) if was_in_vain || refusals.len() >= peers => refused,
            None if was_in_vain => WaitReason::NoAnswer {
                offers: history.len(),
            },
            _ if self.hiring.market().is_open() => WaitReason::Bids { peers: mesh.size() },
            _ => {
                let left = self.roster.last_end();
                left.map_or(WaitReason::NextOffer, WaitReason::Left)
            }
        }
    }

    /// Why the workers, of which there are enough, have nothing to do.
    fn reason_of_workers(&self, context: &Context, workers: usize) -> WaitReason {
        let settlement = &context.settlement;
        let mut is_unpaid = true;
        let mut is_resting = true;
        for (lease, granted) in self.roster.employed() {
            let unpaid = granted.assignments().len() + settlement.unpaid(lease);
            let slice = budget::terms().slice(settlement.costliest(lease));
            is_unpaid &= granted.is_paid() && unpaid >= slice;
            is_resting &= granted.quota() == 0;
        }
        let results = self.audits.held().len();
        if is_resting {
            WaitReason::Resting { workers }
        } else if is_unpaid && settlement.accounts().halted().is_some() {
            WaitReason::PaymentsStopped
        } else if is_unpaid {
            WaitReason::Payments { workers }
        } else if results > 0 {
            WaitReason::Audits { results }
        } else {
            WaitReason::Results { workers }
        }
    }
}
