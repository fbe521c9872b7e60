//! Everything that a peer holds is bounded. specs/protocol/leases.md §3, specs/protocol/jobs.md §4,
//! `types::limits`.

use super::{Checker, Violations};
use crate::{seen::Observation, truth::Truth};
use pocketmesh_protocol::{Peer, compute::job::view::JobView};
use pocketmesh_types::limits;

/// How many runs of its own a requester may have for one job, as when it confirms all results.
const CHECKS_PER_JOB: usize = 16;
/// How many rejected results a worker re-runs at once.
const DEFENCES: usize = 4;
/// The open seats of one lease: four windows of half a message each.
const OPEN_PER_LEASE: usize = 4 * limits::TASKS_PER_MESSAGE_MAX / 2;
/// How many ended leases a job remembers.
const LEASES_KEPT: usize = 1024;

/// The largest numbers observed.
#[derive(Debug, Default)]
pub struct Queues {
    sandbox: usize,
    suspended: usize,
    leases: usize,
    ballots: usize,
}

impl Queues {
    fn job(&mut self, at: u32, job: JobView<'_>, violations: &mut Violations) {
        self.ballots = self.ballots.max(job.task_states().len());
        let granted = job.leases().len();
        if granted > LEASES_KEPT + limits::LEASES_PER_JOB_MAX
            || job.live().count() > limits::LEASES_PER_JOB_MAX
        {
            violations.add(|| format!("peer {at}: a job with {granted} leases"));
        }
        // Audit batches bound the audits. A pool's sample needs no lease, and outlasts a restart.
        let tasks = job.task_states().keys();
        let open = tasks
            .filter(|&&task| job.held_in(task..task + 1).next().is_none())
            .count();
        if open > (granted + 1) * OPEN_PER_LEASE {
            violations.add(|| format!("peer {at}: a job with {open} open tasks"));
        }
    }
}

impl Checker for Queues {
    fn name(&self) -> &'static str {
        "queues"
    }

    fn observe(
        &mut self,
        _truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        let &Observation::Inspected {
            at,
            peer,
            slots,
            queued,
            running,
            suspended,
            ..
        } = observation
        else {
            return;
        };
        let peer: &Peer = peer;
        let (leases, runs) = peer.load();
        let jobs = peer.jobs().iter().count();
        let work = 2 * usize::from(slots) + CHECKS_PER_JOB * jobs + DEFENCES;
        self.sandbox = self.sandbox.max(queued + running);
        self.suspended = self.suspended.max(suspended);
        self.leases = self.leases.max(leases);
        if runs > 3 * usize::from(slots) + DEFENCES || queued + running > work {
            violations.add(|| {
                format!("peer {at}: {queued} tasks wait and {running} run, with {slots} slots")
            });
        }
        // A defence may occupy the slot in which a suspended run was to resume.
        if suspended > usize::from(slots) + DEFENCES {
            violations
                .add(|| format!("peer {at}: {suspended} tasks are suspended, with {slots} slots"));
        }
        if leases > limits::LEASES_PER_WORKER_MAX {
            violations.add(|| format!("peer {at} holds {leases} leases"));
        }
        peer.jobs()
            .iter()
            .for_each(|job| self.job(at, job, violations));
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("most_in_sandbox", self.sandbox as f64),
            ("most_suspended", self.suspended as f64),
            ("most_leases_held", self.leases as f64),
            ("most_open_tasks", self.ballots as f64),
        ]
    }
}
