//! The trials of workers whose claims were refuted. specs/protocol/verification.md §7.

use crate::{
    compute::{
        Event, Record,
        jobs::{
            audits::{Audits, Held},
            lease::GrantedLease,
            roster::Roster,
            tally::Tally,
            trials::{Charge, Conviction, Party, SecondRun, Testimony, Trials},
        },
        status::Counts,
        verification::Ballot,
    },
    context::Context,
};
use alloc::vec::Vec;
use pocketmesh_types::{ClaimId, Instant, JobId, LeaseId, Outcome, PeerId, TaskIndex, TaskInput};
use pocketmesh_wire::message::Void;

/// A claim that our own run refutes.
#[derive(Debug, Clone, Copy)]
pub struct Refutation {
    pub(super) worker: PeerId,
    /// The last known lease of the worker.
    pub(super) lease: LeaseId,
    pub(super) claim: ClaimId,
    pub(super) claimed: Outcome,
    /// The outcome of our own run.
    pub(super) outcome: Outcome,
}

/// The part of a job that tries workers, borrowed for one step.
///
/// It finds witnesses among the workers, and stores a conviction when its proof is complete. It
/// changes neither leases nor results.
#[derive(Debug)]
pub struct Hearing<'a> {
    pub(super) job: JobId,
    pub(super) audits: &'a Audits,
    pub(super) counts: &'a mut Counts,
    pub(super) roster: &'a Roster,
    pub(super) tally: &'a Tally,
    pub(super) trials: &'a mut Trials,
}

impl Hearing<'_> {
    /// Stores the evidence against a claim, and sends it to its worker.
    pub fn accuse(
        &mut self,
        context: &mut Context,
        task: TaskIndex,
        input: TaskInput,
        refutation: &Refutation,
    ) {
        let &Refutation {
            worker,
            lease,
            claim,
            claimed,
            outcome,
        } = refutation;
        let job = self.job;
        self.counts.refuted += 1;
        context.reputation.refuted(worker);
        self.open(context, task, refutation);
        // Nothing waits for this record. It is only evidence, and the worker is told the verdict in
        // any case.
        context.store(Record::Refuted {
            job,
            task,
            worker,
            claim,
            claimed,
            outcome,
        });
        context.notify(Event::Refuted { job, task, worker });
        let void = Void {
            job,
            lease,
            task,
            claim,
            input,
            outcome,
        };
        context.send(worker, void);
    }

    /// Tries a worker whose claim was refuted, if it is the worker's first.
    fn open(&mut self, context: &Context, task: TaskIndex, refutation: &Refutation) {
        let worker = refutation.worker;
        if self.trials.is_tried(&worker, task) || context.reputation.is_convicted(&worker) {
            return;
        }
        let accused = self.roster.get(&refutation.lease).map(party);
        let charge = Charge {
            accused: Party {
                worker,
                arch: accused.map(|party| party.arch).unwrap_or_default(),
                prefix: accused.and_then(|party| party.prefix),
            },
            claim: refutation.claim,
            outcome: refutation.outcome,
        };
        let ballot = self.tally.get(task).into_iter();
        let seats = ballot.flat_map(|ballot| ballot.seats().values());
        // A worker whose result is held has no seat any more.
        let held = self.audits.get(task).into_iter().flat_map(Held::seats);
        let holders = held.filter_map(|lease| self.roster.get(&lease));
        let sat = seats
            .map(|seat| seat.worker)
            .chain(holders.map(GrantedLease::worker))
            .collect();
        self.trials.open(context.now, task, charge, sat);
        if let Some(witness) = self.witness_among_seats(task) {
            // Our second run is still to come, so this proves nothing yet.
            self.trials.confirm(task, witness);
        }
    }

    /// A worker that had a seat in the task, agrees with our own run, and may be a witness.
    fn witness_among_seats(&self, task: TaskIndex) -> Option<PeerId> {
        let outcome = self.trials.unconfirmed(task)?;
        let ballot = self.tally.get(task)?;
        let seated = ballot.agreeing(&outcome).into_iter();
        let delivered = ballot.delivered().filter(|(_, said)| *said == outcome);
        seated
            .map(|(lease, _)| lease)
            .chain(delivered.map(|(lease, _)| lease))
            .filter_map(|lease| self.roster.get(&lease).and_then(stranger))
            .find(|party| self.trials.accepts(task, party))
            .map(|party| party.worker)
    }

    /// Late claims may make their workers witnesses.
    pub fn hear_late(&mut self, context: &mut Context, tasks: &[TaskIndex]) {
        for &task in tasks {
            if let Some(witness) = self.witness_among_seats(task) {
                let conviction = self.trials.confirm(task, witness);
                self.convict(context, task, conviction);
            }
        }
    }

    /// Summons witnesses for the trials that need one, if there are suitable workers. Returns the
    /// task of each.
    pub fn summon(&mut self) -> Vec<(LeaseId, TaskIndex)> {
        let mut summoned = Vec::new();
        for (task, last) in self.trials.without_witness() {
            if last.is_some_and(|lease| self.roster.is_live(&lease)) {
                continue;
            }
            let may_summon = |granted: &GrantedLease| {
                !granted.is_gone()
                    && !granted.is_leaving()
                    && !self.roster.is_excluded(&granted.worker())
                    && stranger(granted).is_some_and(|party| self.trials.may_summon(task, &party))
            };
            let found = self.roster.live().find(|(_, granted)| may_summon(granted));
            if let Some((&lease, granted)) = found {
                self.trials.summon(task, lease, granted.worker());
                summoned.push((lease, task));
            }
        }
        summoned
    }

    /// A summoned witness has claimed an outcome. Returns whether it agrees with us. If it does
    /// not, nobody is convicted, and the witness is not blamed.
    pub fn hear(
        &mut self,
        context: &mut Context,
        lease: LeaseId,
        task: TaskIndex,
        said: &Outcome,
    ) -> bool {
        let Some(witness) = self.roster.get(&lease).map(GrantedLease::worker) else {
            return false;
        };
        match self.trials.hear(task, witness, said) {
            Some(Testimony::Agrees(conviction)) => {
                self.convict(context, task, conviction);
                true
            }
            Some(Testimony::Differs(worker)) => {
                let job = self.job;
                context.notify(Event::NotConvicted { job, task, worker });
                false
            }
            None => false,
        }
    }

    /// Our second run of a task has ended.
    pub fn on_second_run(&mut self, context: &mut Context, task: TaskIndex, second: SecondRun) {
        match second {
            SecondRun::Agrees(conviction) => self.convict(context, task, conviction),
            SecondRun::Contradicts(worker) => {
                self.counts.contradictions += 1;
                context.reputation.acquitted(worker);
                context.notify(Event::NotDeterministic {
                    job: self.job,
                    task,
                });
            }
            SecondRun::Failed => {}
        }
    }

    /// Whether a job that has ended still needs the worker of a lease: for one of its seats, or as
    /// a witness.
    pub fn needs(&self, now: Instant, lease: &LeaseId) -> bool {
        let Some(granted) = self.roster.get(lease) else {
            return false;
        };
        let seats = granted.seats().iter();
        let mut ballots = seats.filter_map(|&task| self.tally.get(task));
        let may_testify = !self.roster.is_excluded(&granted.worker())
            && stranger(granted).is_some_and(|party| self.trials.waits_for(now, &party));
        if !self.roster.is_too_late(now) {
            return may_testify || ballots.any(Ballot::is_open);
        }
        // specs/protocol/jobs.md §5: only the end of its lease stops a worker. One that is idle may
        // stay until we know who was right.
        let is_judged = |ballot: &Ballot| ballot.is_checking() && ballot.is_disputed();
        granted.running().is_empty() && (may_testify || ballots.any(is_judged))
    }

    /// Stores a conviction, if the proof is complete.
    fn convict(&mut self, context: &mut Context, task: TaskIndex, conviction: Option<Conviction>) {
        let Some(conviction) = conviction else {
            return;
        };
        let Conviction {
            worker,
            claim,
            witness,
        } = conviction;
        let job = self.job;
        self.counts.convicted += 1;
        context.reputation.convicted(worker);
        context.store(Record::Convicted {
            job,
            task,
            worker,
            claim,
            witness,
        });
        context.notify(Event::Convicted { job, task, worker });
    }
}

/// What a trial has to know about a worker.
fn party(granted: &GrantedLease) -> Party {
    let holder = granted.holder();
    Party {
        worker: holder.worker,
        arch: holder.arch,
        prefix: holder.prefix,
    }
}

/// The same for a possible witness. A believed worker cannot be one: witnesses must be
/// unrelated to us. Nor can a debtor, which has chosen us.
fn stranger(granted: &GrantedLease) -> Option<Party> {
    granted.is_drawn().then(|| party(granted))
}
