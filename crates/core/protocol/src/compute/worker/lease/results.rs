//! The results of a lease on their way to the requester: committed to, claimed, acknowledged and
//! accepted. specs/protocol/leases.md §3.

use super::terms::LeaseTerms;
use crate::{compute::Executed, context::Context};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::mem;
use pocketmesh_types::{
    BlobId, Bytes, ClaimId, Hash, JobId, LeaseId, Outcome, TaskIndex, TaskInput, limits,
};
use pocketmesh_wire::{
    Message, envelope,
    message::{Claim, Claimed, Commit, Committed, verdict::commitment},
};

/// The most results under one signature. Measured: beyond 64, a signature's share of a task's cost
/// no longer matters.
const BATCH_TASKS_MAX: usize = 256;
/// Claimed results remembered, to defend them against an invalidation: an audit batch, and what
/// arrives while it is audited.
const CLAIMED_RESULTS_MAX: usize = 2 * limits::WINDOW_RESULTS_MAX as usize;
/// Claims remembered until they are acknowledged: as many tiny ones as fit into a round trip.
const CLAIMS_KEPT_MAX: usize = 1024;

/// A finished task.
#[derive(Debug)]
struct Done {
    executed: Executed,
    /// The input that it ran on.
    input: InputRef,
    /// Whether to claim it without attaching its outputs.
    digest_only: bool,
}

impl Done {
    fn claimed_result(&self) -> ClaimedResult {
        ClaimedResult {
            outcome: self.executed.outcome,
            input: self.input,
            accepted: false,
        }
    }
}

/// What we keep of an input. Claims state its name, and receipts count its length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InputRef {
    /// The hash of its bytes. `None` if the task has no input.
    pub id: Option<BlobId>,
    /// In bytes.
    pub len: u64,
}

/// What we have claimed for a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClaimedResult {
    pub outcome: Outcome,
    /// The input that the task ran on.
    pub input: InputRef,
    accepted: bool,
}

/// The results of a lease.
///
/// A result is kept with its outputs until the requester has acknowledged its claim. After that,
/// only the [`ClaimedResult`] remains, as a defence against a wrong invalidation.
#[derive(Debug, Default)]
pub struct Results {
    /// Results that the requester may not have yet. Boxed, because a tree moves its values.
    undelivered: BTreeMap<TaskIndex, Box<Done>>,
    to_commit: BTreeSet<TaskIndex>,
    to_claim: BTreeSet<TaskIndex>,
    /// Claims without an acknowledgement.
    claims: BTreeMap<ClaimId, Vec<TaskIndex>>,
    /// The latest results that the requester has.
    delivered: BTreeMap<TaskIndex, Box<ClaimedResult>>,
    /// Their tasks, the oldest first. The number of a task says nothing about its age.
    by_age: VecDeque<TaskIndex>,
}

impl Results {
    /// The number of results that the requester may not have yet.
    pub fn undelivered(&self) -> usize {
        self.undelivered.len()
    }

    /// The bytes of their outputs.
    pub fn bytes(&self) -> u64 {
        let outcomes = self.undelivered.values().map(|it| &it.executed.outcome);
        outcomes
            .map(|it| it.stdout.len + it.stderr.len + it.files_bytes)
            .sum()
    }

    /// Whether the requester may not have the result of this task yet.
    pub fn is_undelivered(&self, task: TaskIndex) -> bool {
        self.undelivered.contains_key(&task)
    }

    /// What we have claimed for a task, if we still know it.
    pub fn claimed(&self, task: TaskIndex) -> Option<ClaimedResult> {
        match self.undelivered.get(&task) {
            Some(done) => Some(done.claimed_result()),
            None => self.delivered.get(&task).map(|claimed| **claimed),
        }
    }

    /// Whether this many results wait to be sent, or as many as a batch holds.
    pub fn has_unsent(&self, wanted: usize) -> bool {
        self.to_commit.len() + self.to_claim.len() >= wanted.min(BATCH_TASKS_MAX)
    }

    /// Adds the result of a task that ran on `input`, and marks it to be sent.
    pub fn add(
        &mut self,
        terms: &LeaseTerms,
        task: TaskIndex,
        input: &TaskInput,
        executed: Executed,
    ) {
        let input = InputRef {
            id: input.id(),
            len: input.len(),
        };
        let done = Done {
            executed,
            input,
            digest_only: false,
        };
        self.undelivered.insert(task, Box::new(done));
        self.announce(terms, task);
    }

    /// Marks a result to be sent: as a commitment if the lease wants that first, otherwise as a
    /// claim.
    pub fn announce(&mut self, terms: &LeaseTerms, task: TaskIndex) {
        if terms.commit_first() {
            self.to_commit.insert(task);
        } else {
            self.to_claim.insert(task);
        }
    }

    /// The requester asks for these tasks, which we have committed to: with small outputs attached,
    /// or without.
    pub fn reveal(&mut self, tasks: &[TaskIndex], digest_only: bool) {
        for task in tasks {
            if let Some(done) = self.undelivered.get_mut(task) {
                done.digest_only = digest_only;
                self.to_claim.insert(*task);
            }
        }
    }

    /// The requester has received this claim. Returns its tasks.
    pub fn on_ack(&mut self, claim: &ClaimId) -> Vec<TaskIndex> {
        self.claims.remove(claim).unwrap_or_default()
    }

    /// The tasks whose outputs are still kept.
    pub fn undelivered_tasks(&self) -> impl Iterator<Item = TaskIndex> {
        self.undelivered.keys().copied()
    }

    /// The requester has reconnected and may have missed claims. Marks the unacknowledged ones to
    /// be sent again.
    pub fn claim_again(&mut self) {
        self.to_claim
            .extend(mem::take(&mut self.claims).into_values().flatten());
    }

    /// The requester has accepted these tasks. Returns the outcomes that it had not accepted
    /// before.
    pub fn settle(&mut self, tasks: &[TaskIndex]) -> Vec<Outcome> {
        let mut settled = Vec::new();
        for &task in tasks {
            self.drop_output(task);
            if let Some(claimed) = self
                .delivered
                .get_mut(&task)
                .filter(|claimed| !claimed.accepted)
            {
                claimed.accepted = true;
                settled.push(claimed.outcome);
            }
        }
        settled
    }

    /// Forgets the outputs of a result that the requester has, and keeps only what was claimed.
    pub fn drop_output(&mut self, task: TaskIndex) {
        let Some(done) = self.undelivered.remove(&task) else {
            return;
        };
        let claimed = Box::new(done.claimed_result());
        if self.delivered.insert(task, claimed).is_some() {
            self.by_age.retain(|&other| other != task);
        }
        self.by_age.push_back(task);
        if self.by_age.len() > CLAIMED_RESULTS_MAX
            && let Some(oldest) = self.by_age.pop_front()
        {
            self.delivered.remove(&oldest);
        }
    }

    /// The next batch of commitments, if there are any.
    pub fn next_commit(
        &mut self,
        terms: &LeaseTerms,
        id: LeaseId,
        context: &Context,
    ) -> Option<Commit> {
        let mut commits = Vec::new();
        while commits.len() < BATCH_TASKS_MAX
            && let Some(task) = self.to_commit.pop_first()
        {
            if let Some(done) = self.undelivered.get(&task) {
                let salt = salt(context, &terms.job_id(), &id, task);
                let commitment = commitment(
                    &salt,
                    &terms.job_id(),
                    &context.config.me,
                    task,
                    &done.executed.outcome,
                );
                commits.push(Committed { task, commitment });
            }
        }
        (!commits.is_empty()).then(|| Commit {
            job: terms.job_id(),
            lease: id,
            commits,
        })
    }

    /// The next claim, if one is due. It has at most one batch, and at most as many bytes as a
    /// message may carry.
    pub fn next_claim(
        &mut self,
        terms: &LeaseTerms,
        id: LeaseId,
        context: &Context,
    ) -> Option<(Message, Vec<Bytes>)> {
        let mut results = Vec::new();
        let mut attached = Vec::new();
        let mut bytes = 0;
        while results.len() < BATCH_TASKS_MAX
            && bytes < limits::MESSAGE_BYTES_TARGET
            && let Some(task) = self.to_claim.pop_first()
        {
            if let Some(done) = self.undelivered.get(&task) {
                let salt = terms
                    .commit_first()
                    .then(|| salt(context, &terms.job_id(), &id, task));
                results.push(Claimed {
                    task,
                    input: done.input.id,
                    outcome: done.executed.outcome,
                    salt,
                });
                let inline = done.executed.inline.iter().filter(|_| !done.digest_only);
                bytes += inline.clone().map(|blob| blob.len()).sum::<usize>();
                attached.extend(inline.cloned());
            }
        }
        if results.is_empty() {
            return None;
        }
        let tasks = results.iter().map(|row| row.task).collect();
        let claim = Claim {
            job: terms.job_id(),
            lease: id,
            profile: terms.job().profile,
            results,
        }
        .into();
        if self.claims.len() < CLAIMS_KEPT_MAX {
            self.claims.insert(ClaimId(envelope::id(&claim)), tasks);
        }
        Some((claim, attached))
    }
}

/// The salt of a commitment. It is derived from a secret instead of drawn, so a restarted worker
/// makes the same commitment.
fn salt(context: &Context, job: &JobId, lease: &LeaseId, task: TaskIndex) -> Hash {
    let parts: [&[u8]; 4] = [
        &context.config.salt_key,
        job.as_bytes(),
        lease.as_bytes(),
        &task.to_le_bytes(),
    ];
    Hash::of_parts("pocketmesh commitment salt 1", &parts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::time::Duration;
    use pocketmesh_types::{Exit, Fuel, Output};

    fn deliver(results: &mut Results, task: TaskIndex) {
        let outcome = Outcome {
            exit: Exit::Code(0),
            stdout: Output::of(b"out"),
            stderr: Output::of(b""),
            files: Output::of(b""),
            files_bytes: 0,
            fuel: Fuel(1),
        };
        let done = Done {
            executed: Executed {
                outcome,
                inline: Vec::new(),
                took: Duration::ZERO,
            },
            input: InputRef { id: None, len: 0 },
            digest_only: false,
        };
        results.undelivered.insert(task, Box::new(done));
        results.drop_output(task);
    }

    #[test]
    fn the_oldest_result_is_forgotten_whatever_its_number() {
        let mut results = Results::default();
        let highest = CLAIMED_RESULTS_MAX as TaskIndex;
        for task in (1..=highest).rev().chain([highest, 0]) {
            deliver(&mut results, task);
        }
        assert_eq!(results.settle(&[0, highest]).len(), 2);
        assert_eq!(results.claimed(highest - 1), None);
        assert_eq!(results.delivered.len(), CLAIMED_RESULTS_MAX);
    }

    #[test]
    fn a_result_that_was_delivered_again_is_forgotten_only_once() {
        let mut results = Results::default();
        let most = CLAIMED_RESULTS_MAX as TaskIndex;
        for task in [0, 0].into_iter().chain(1..most) {
            deliver(&mut results, task);
        }
        assert!(results.claimed(0).is_some());
        deliver(&mut results, most);
        assert_eq!(results.claimed(0), None);
    }
}
