//! From a refuted claim to a conviction. specs/protocol/verification.md §7.
//!
//! A requester that refutes a claim by its own run no longer trusts the worker. That alone does not
//! prove the worker wrong: the requester's host may be faulty, or the engine on its architecture.
//! So a conviction takes three agreeing runs: two of ours, and one of an unrelated peer that has
//! the accused worker's own architecture.

use crate::compute::{Executed, NoOutcome};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{Arch, ClaimId, Instant, LeaseId, Outcome, PeerId, Prefix, TaskIndex};

/// How long a closed job waits for a witness.
const WITNESS_WAIT: Duration = Duration::from_secs(30);

/// What a trial has to know about a worker.
#[derive(Debug, Clone, Copy)]
pub struct Party {
    pub(super) worker: PeerId,
    pub(super) arch: Arch,
    pub(super) prefix: Option<Prefix>,
}

/// What a worker is accused of.
#[derive(Debug, Clone, Copy)]
pub struct Charge {
    pub(super) accused: Party,
    /// The refuted claim.
    pub(super) claim: ClaimId,
    /// The outcome of our own run.
    pub(super) outcome: Outcome,
}

/// A proved charge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Conviction {
    pub(super) worker: PeerId,
    pub(super) claim: ClaimId,
    pub(super) witness: PeerId,
}

/// How our second run of a task has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecondRun {
    /// It agrees with the first one, which may complete the proof.
    Agrees(Option<Conviction>),
    /// The same host produced two outcomes, so it proves nothing against this worker.
    Contradicts(PeerId),
    /// It has no outcome, and the trial ends.
    Failed,
}

/// The answer of a witness.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Testimony {
    /// The same as our own run, which may complete the proof.
    Agrees(Option<Conviction>),
    /// Something else: this worker is not convicted.
    Differs(PeerId),
}

/// The trials of a job, at most one for each task and each accused worker.
///
/// Each trial waits for two things, in any order: our second run, and a witness. A worker that
/// already had a seat in the task, and agrees with us, is a witness without being asked. Otherwise
/// the requester [summons](Self::summon) one, whose execution looks like any other to it. No method
/// sends anything: it returns the conviction when a proof is complete.
#[derive(Debug, Default)]
pub struct Trials {
    open: BTreeMap<TaskIndex, Trial>,
    /// Who was summoned for which task. A second trial about the task summons somebody else.
    summoned: BTreeSet<(TaskIndex, PeerId)>,
}

#[derive(Debug)]
struct Trial {
    charge: Charge,
    second: Second,
    witness: Option<PeerId>,
    /// Workers that had a seat in the task. Each is paid once for it, so none is summoned.
    sat: BTreeSet<PeerId>,
    /// The lease of the worker that was summoned last.
    seat: Option<LeaseId>,
    since: Instant,
}

/// Our second run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Second {
    Wanted,
    Running,
    Agreed,
}

impl Trial {
    /// A witness is unrelated to the accused, and has the same architecture.
    fn accepts(&self, party: &Party) -> bool {
        let accused = &self.charge.accused;
        let is_unrelated = party.worker != accused.worker
            && (party.prefix.is_none() || party.prefix != accused.prefix);
        is_unrelated && party.arch == accused.arch
    }
}

impl Trials {
    /// Whether the worker is accused already, or the task is under trial.
    pub fn is_tried(&self, worker: &PeerId, task: TaskIndex) -> bool {
        self.open.contains_key(&task)
            || self
                .open
                .values()
                .any(|trial| trial.charge.accused.worker == *worker)
    }

    /// Opens a trial about a task. The workers in `sat` had a seat in it.
    pub fn open(&mut self, now: Instant, task: TaskIndex, charge: Charge, sat: BTreeSet<PeerId>) {
        let trial = Trial {
            charge,
            second: Second::Wanted,
            witness: None,
            sat,
            seat: None,
            since: now,
        };
        self.open.insert(task, trial);
    }

    /// Whether a task is under trial.
    pub fn contains(&self, task: TaskIndex) -> bool {
        self.open.contains_key(&task)
    }

    /// Ends the trial about a task without a verdict.
    pub fn dismiss(&mut self, task: TaskIndex) {
        self.open.remove(&task);
    }

    /// Drops everything.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// The outcome that a witness of this task has to confirm, if the trial still needs one.
    pub fn unconfirmed(&self, task: TaskIndex) -> Option<Outcome> {
        let trial = self.open.get(&task)?;
        trial.witness.is_none().then_some(trial.charge.outcome)
    }

    /// Whether this worker may be a witness in the trial about a task.
    pub fn accepts(&self, task: TaskIndex, party: &Party) -> bool {
        self.open
            .get(&task)
            .is_some_and(|trial| trial.accepts(party))
    }

    /// A worker that had a seat in the task agrees with our own run.
    pub fn confirm(&mut self, task: TaskIndex, witness: PeerId) -> Option<Conviction> {
        self.open.get_mut(&task)?.witness = Some(witness);
        self.conclude(task)
    }

    /// The tasks that are to be run here a second time.
    pub fn second_runs(&self) -> impl Iterator<Item = TaskIndex> + '_ {
        self.open
            .iter()
            .filter(|(_, trial)| trial.second == Second::Wanted)
            .map(|(&task, _)| task)
    }

    /// Takes the first of these tasks that is ready to run.
    pub fn take_second_run(&mut self, is_ready: impl Fn(TaskIndex) -> bool) -> Option<TaskIndex> {
        let task = self.second_runs().find(|&task| is_ready(task))?;
        self.open.get_mut(&task)?.second = Second::Running;
        Some(task)
    }

    /// A run of ours has ended. `None` if it was no second run.
    pub fn on_second_run(
        &mut self,
        task: TaskIndex,
        result: &Result<Executed, NoOutcome>,
    ) -> Option<SecondRun> {
        let trial = self.open.get_mut(&task)?;
        if trial.second != Second::Running {
            return None;
        }
        let accused = trial.charge.accused.worker;
        Some(match result {
            Ok(executed) if executed.outcome == trial.charge.outcome => {
                trial.second = Second::Agreed;
                SecondRun::Agrees(self.conclude(task))
            }
            Ok(_) => {
                self.open.remove(&task);
                SecondRun::Contradicts(accused)
            }
            Err(_) => {
                self.open.remove(&task);
                SecondRun::Failed
            }
        })
    }

    /// The tasks whose trials need a witness, with the lease of the one that was summoned last.
    pub fn without_witness(&self) -> Vec<(TaskIndex, Option<LeaseId>)> {
        self.open
            .iter()
            .filter(|(_, trial)| trial.witness.is_none())
            .map(|(&task, trial)| (task, trial.seat))
            .collect()
    }

    /// Whether this worker may be summoned: it may be a witness, and has not run the task before.
    pub fn may_summon(&self, task: TaskIndex, party: &Party) -> bool {
        self.open
            .get(&task)
            .is_some_and(|trial| trial.accepts(party) && !trial.sat.contains(&party.worker))
            && !self.summoned.contains(&(task, party.worker))
    }

    /// Summons a worker as the witness of a task.
    pub fn summon(&mut self, task: TaskIndex, lease: LeaseId, worker: PeerId) {
        if let Some(trial) = self.open.get_mut(&task) {
            trial.seat = Some(lease);
        }
        self.summoned.insert((task, worker));
    }

    /// Whether the holder of this lease was summoned for the task, and has not answered yet.
    pub fn is_summoned(&self, task: TaskIndex, lease: &LeaseId) -> bool {
        self.open
            .get(&task)
            .is_some_and(|trial| trial.seat == Some(*lease) && trial.witness.is_none())
    }

    /// The witness that was summoned for a task has claimed an outcome.
    pub fn hear(&mut self, task: TaskIndex, witness: PeerId, said: &Outcome) -> Option<Testimony> {
        let charge = self.open.get(&task)?.charge;
        if *said != charge.outcome {
            // The witness disagrees with us, so there is no proof against anybody.
            self.open.remove(&task);
            return Some(Testimony::Differs(charge.accused.worker));
        }
        Some(Testimony::Agrees(self.confirm(task, witness)))
    }

    /// Whether a closed job still waits for this worker's answer as a witness.
    pub fn waits_for(&self, now: Instant, party: &Party) -> bool {
        self.open.values().any(|trial| {
            trial.witness.is_none() && now.since(trial.since) < WITNESS_WAIT && trial.accepts(party)
        })
    }

    /// Whether a second run of ours has yet to end.
    pub fn wait_for_runs(&self) -> bool {
        self.open
            .values()
            .any(|trial| trial.second != Second::Agreed)
    }

    /// Ends a trial whose proof is complete.
    fn conclude(&mut self, task: TaskIndex) -> Option<Conviction> {
        let trial = self.open.get(&task)?;
        let witness = trial.witness.filter(|_| trial.second == Second::Agreed)?;
        let Charge { accused, claim, .. } = trial.charge;
        self.open.remove(&task);
        Some(Conviction {
            worker: accused.worker,
            claim,
            witness,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::{Exit, Fuel, Output};

    const TASK: TaskIndex = 7;

    fn party(name: u8, arch: Arch) -> Party {
        Party {
            worker: PeerId([name; 32]),
            arch,
            prefix: Some(Prefix::V6([name; 6])),
        }
    }

    fn outcome(code: i32) -> Outcome {
        Outcome {
            exit: Exit::Code(code),
            fuel: Fuel(1),
            stdout: Output::default(),
            stderr: Output::default(),
            files: Output::default(),
            files_bytes: 0,
        }
    }

    fn executed(code: i32) -> Result<Executed, NoOutcome> {
        Ok(Executed {
            outcome: outcome(code),
            inline: Vec::new(),
            took: Duration::ZERO,
        })
    }

    /// A trial of worker 1, which claimed something else than 0.
    fn trials() -> Trials {
        let mut trials = Trials::default();
        let charge = Charge {
            accused: party(1, Arch::X86_64),
            claim: ClaimId::default(),
            outcome: outcome(0),
        };
        trials.open(Instant::default(), TASK, charge, BTreeSet::new());
        trials
    }

    #[test]
    fn a_conviction_takes_a_second_run_and_a_witness_in_any_order() {
        let witness = PeerId([2; 32]);
        let conviction = Conviction {
            worker: PeerId([1; 32]),
            claim: ClaimId::default(),
            witness,
        };
        let mut first = trials();
        assert_eq!(first.take_second_run(|_| true), Some(TASK));
        let second = first.on_second_run(TASK, &executed(0));
        assert_eq!(second, Some(SecondRun::Agrees(None)));
        assert_eq!(first.confirm(TASK, witness), Some(conviction));

        let mut first = trials();
        assert_eq!(first.confirm(TASK, witness), None);
        first.take_second_run(|_| true);
        let second = first.on_second_run(TASK, &executed(0));
        assert_eq!(second, Some(SecondRun::Agrees(Some(conviction))));
        assert!(!first.contains(TASK));
    }

    #[test]
    fn a_witness_is_unrelated_and_has_the_same_architecture() {
        let trials = trials();
        assert!(trials.accepts(TASK, &party(2, Arch::X86_64)));
        assert!(!trials.accepts(TASK, &party(2, Arch::Aarch64)));
        assert!(!trials.accepts(TASK, &party(1, Arch::X86_64)));
        let neighbour = Party {
            prefix: Some(Prefix::V6([1; 6])),
            ..party(2, Arch::X86_64)
        };
        assert!(!trials.accepts(TASK, &neighbour));
    }

    #[test]
    fn a_host_that_contradicts_itself_convicts_nobody() {
        let mut trials = trials();
        trials.take_second_run(|_| true);
        let second = trials.on_second_run(TASK, &executed(1));
        assert_eq!(second, Some(SecondRun::Contradicts(PeerId([1; 32]))));
        assert!(!trials.contains(TASK));
    }
}
