//! A job that can go on does: nobody leaves it alone while idle workers could take its tasks.
//!
//! A worker could take a task if it is honest, connected and idle, and has run the same program for
//! this requester before. So neither price nor limits nor distrust keep it from working.
//! Nor may the prefix of its address.

use super::{Checker, Violations};
use crate::{
    engine::{MS, SECOND},
    scenario::Behaviour,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_protocol::{
    Peer,
    compute::{Event, LeaseEnded},
};
use pocketmesh_types::{BlobId, JobId};
use pocketmesh_wire::message::EndReason;
use std::collections::{BTreeMap, BTreeSet};

/// How long nobody may work on a job, in addition to four times the time limit of its tasks. Offers
/// are half a minute apart, and a worker that delivers nothing is given up after a minute and twice
/// that limit.
const PATIENCE: u64 = 180 * SECOND;
/// With a larger error of its clock, a peer drops the offers of others, and they drop its own.
const SKEW_MAX_MS: u64 = 60_000;
/// With this number of workers beyond those that must agree, some can take any task and any audit.
const SPARE: usize = 2;

/// A job on which nobody works.
#[derive(Debug)]
struct Wait {
    by: u32,
    since: u64,
    /// The workers that could have taken its tasks during all of this time.
    workers: BTreeSet<u32>,
}

/// Which jobs wait, and which workers are idle.
#[derive(Debug, Default)]
pub struct Stalls {
    waits: BTreeMap<JobId, Wait>,
    /// The programs that a worker has run for a requester.
    served: BTreeMap<(u32, u32), BTreeSet<BlobId>>,
    /// When each peer was last seen at work, or with a wrong clock.
    busy: BTreeMap<u32, u64>,
    /// The jobs that each peer has worked on since it was last idle, by number.
    running: BTreeMap<u32, BTreeSet<u32>>,
}

impl Stalls {
    /// A peer has begun or finished a task.
    fn on_execution(&mut self, truth: &Truth, at: u32, job: u32, now: u64) {
        let facts = &truth.jobs[job as usize];
        self.waits.remove(&facts.id);
        self.busy.insert(at, now);
        self.running.entry(at).or_default().insert(job);
        if facts.requester != at {
            let programs = self.served.entry((facts.requester, at)).or_default();
            programs.insert(facts.job.program);
        }
    }

    /// The jobs of this peer begin to wait anew.
    fn forget_waits(&mut self, by: u32) {
        self.waits.retain(|_, wait| wait.by != by);
    }

    /// The workers that could run a program for this requester now.
    fn able(&self, truth: &Truth, at: u32, peer: &Peer, program: &BlobId) -> BTreeSet<u32> {
        let is_able = |worker: &u32| {
            let served = self.served.get(&(at, *worker));
            served.is_some_and(|programs| programs.contains(program))
                && !self.running.contains_key(worker)
                && truth.is_honest(*worker)
                && truth.peers[*worker as usize].behaviour == Behaviour::Honest
        };
        peer.peers().map(index_of).filter(is_able).collect()
    }

    fn inspect_jobs(&mut self, truth: &Truth, at: u32, peer: &Peer, violations: &mut Violations) {
        let now = violations.now;
        for id in peer
            .jobs()
            .iter()
            .filter(|job| job.is_running() && !job.is_paused())
            .map(|job| job.id())
        {
            let Some((facts, number)) = truth.job(&id).zip(truth.number_of(&id)) else {
                continue;
            };
            let able = self.able(truth, at, peer, &facts.job.program);
            let wait = self.waits.entry(id).or_insert_with(|| Wait {
                by: at,
                since: now,
                workers: able.clone(),
            });
            let since = wait.since;
            let was_idle = |worker: &u32| self.busy.get(worker).is_none_or(|&busy| busy < since);
            wait.workers
                .retain(|worker| able.contains(worker) && was_idle(worker));
            let patience = PATIENCE + 4 * facts.job.limits.wall_ms * MS;
            if wait.workers.len() < facts.policy.seats() + SPARE {
                wait.since = now;
                wait.workers = able;
            } else if now - since > patience
                && !self.running.values().any(|jobs| jobs.contains(&number))
            {
                wait.since = now;
                let workers = wait.workers.len();
                let seconds = (now - since) / SECOND;
                violations.add(|| {
                    format!(
                        "nobody has worked on job {number} of peer {at} for {seconds} s, although \
                         {workers} workers were idle"
                    )
                });
            }
        }
    }
}

impl Checker for Stalls {
    fn name(&self) -> &'static str {
        "stalls"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        let now = violations.now;
        match *observation {
            Observation::ExecutionStarted { at, job, .. }
            | Observation::ExecutionFinished { at, job, .. } => {
                self.on_execution(truth, at, job, now);
            }
            Observation::Started { at, .. } => {
                self.running.remove(&at);
                self.busy.insert(at, now);
                self.forget_waits(at);
            }
            // The requester avoids such a worker for a while.
            Observation::Notified {
                at,
                event:
                    Event::LeaseEnded {
                        worker,
                        reason: LeaseEnded::Ended(EndReason::Silent | EndReason::Refuted),
                        ..
                    },
            } => drop(self.served.remove(&(at, index_of(worker)))),
            Observation::Inspected {
                at,
                peer,
                queued,
                running,
                suspended,
                skew_ms,
                ..
            } => {
                if queued + running + suspended == 0 {
                    self.running.remove(&at);
                } else {
                    self.busy.insert(at, now);
                }
                if skew_ms.unsigned_abs() > SKEW_MAX_MS {
                    self.busy.insert(at, now);
                    self.forget_waits(at);
                } else if truth.is_honest(at)
                    && truth.peers[at as usize].behaviour.is_fair_requester()
                {
                    self.inspect_jobs(truth, at, peer, violations);
                }
            }
            _ => {}
        }
    }
}
