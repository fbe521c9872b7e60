//! The assignments that were paid or forfeited. An assignment is one worker's place at one task,
//! and is paid at most once.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use pocketmesh_types::{JobId, PeerId, RangeSet, TaskIndex, limits};

/// Ended jobs that are remembered, so that they are not paid again. Each job has a nonce, so an
/// older one cannot be mistaken for a new one.
const CLOSED_MAX: usize = 1 << 14;

/// The assignments taken in all jobs that have not ended, and the jobs that ended recently.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Seats {
    /// By counterparty.
    taken: BTreeMap<PeerId, Jobs>,
    closed: BTreeSet<JobId>,
    closed_in_order: VecDeque<JobId>,
    /// Whether old jobs are forgotten. An audit remembers every job.
    forgets: bool,
}

/// The assignments taken in the jobs shared with one counterparty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Jobs {
    /// By job and worker.
    taken: BTreeMap<(JobId, PeerId), RangeSet>,
    /// Oldest first.
    in_order: VecDeque<(JobId, PeerId)>,
}

/// Why an assignment cannot be paid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Taken {
    #[error(
        "tasks {start} to {end} of job {job} were paid to this worker, or forfeited by it, before",
        job = .job.short()
    )]
    Before {
        job: JobId,
        start: TaskIndex,
        /// The first task after the range.
        end: TaskIndex,
    },
    #[error("job {job} has ended", job = .0.short())]
    Over(JobId),
    #[error("{max} jobs with this peer are in progress already", max = limits::JOBS_PER_PEER_MAX)]
    TooManyJobs,
}

impl Seats {
    /// Assignments that forget the oldest jobs, so that their memory is bounded.
    pub fn forgetful() -> Self {
        Self {
            forgets: true,
            ..Self::default()
        }
    }

    /// Checks that these assignments of `worker`, in a job shared with `other`, are free.
    pub fn check(
        &self,
        other: PeerId,
        job: JobId,
        worker: PeerId,
        tasks: &[(TaskIndex, TaskIndex)],
    ) -> Result<(), Taken> {
        if self.closed.contains(&job) {
            return Err(Taken::Over(job));
        }
        let Some(jobs) = self.taken.get(&other) else {
            return Ok(());
        };
        let Some(taken) = jobs.taken.get(&(job, worker)) else {
            let is_full =
                self.forgets && worker == other && jobs.taken.len() >= limits::JOBS_PER_PEER_MAX;
            return if is_full {
                Err(Taken::TooManyJobs)
            } else {
                Ok(())
            };
        };
        // One taken assignment refuses the whole receipt: it is paid completely or not at all.
        match tasks
            .iter()
            .find(|&&(start, end)| !taken.is_disjoint(start..end))
        {
            Some(&(start, end)) => Err(Taken::Before { job, start, end }),
            None => Ok(()),
        }
    }

    /// Takes assignments that [`check`](Self::check) found free.
    pub fn take(
        &mut self,
        other: PeerId,
        job: JobId,
        worker: PeerId,
        tasks: &[(TaskIndex, TaskIndex)],
    ) {
        let Jobs { taken, in_order } = self.taken.entry(other).or_default();
        // A client does not tell its workers when a job ends. Beyond the limit the oldest job is
        // forgotten; the client's own accounts still keep it from paying twice.
        if !taken.contains_key(&(job, worker)) {
            in_order.push_back((job, worker));
            if self.forgets
                && in_order.len() > limits::JOBS_PER_PEER_MAX
                && let Some(oldest) = in_order.pop_front()
            {
                taken.remove(&oldest);
            }
        }
        let taken = taken.entry((job, worker)).or_default();
        for &(start, end) in tasks {
            taken.insert_range(start..end);
        }
    }

    /// Whether an assignment is known to be paid or forfeited.
    pub fn is_taken(&self, other: &PeerId, job: JobId, worker: PeerId, task: TaskIndex) -> bool {
        let taken = self
            .taken
            .get(other)
            .and_then(|jobs| jobs.taken.get(&(job, worker)));
        self.closed.contains(&job) || taken.is_some_and(|taken| taken.contains(task))
    }

    /// All taken assignments as (counterparty, job, worker, tasks). The jobs of one counterparty
    /// are in the order in which they began.
    pub fn taken(&self) -> impl Iterator<Item = (PeerId, JobId, PeerId, &RangeSet)> {
        self.taken.iter().flat_map(|(other, jobs)| {
            let known = jobs
                .in_order
                .iter()
                .filter_map(|key| Some((key, jobs.taken.get(key)?)));
            known.map(|(&(job, worker), taken)| (*other, job, worker, taken))
        })
    }

    /// Forgets all jobs shared with `other`.
    pub fn forget(&mut self, other: &PeerId) {
        self.taken.remove(other);
    }

    /// Whether a job is known to have ended.
    pub fn is_closed(&self, job: &JobId) -> bool {
        self.closed.contains(job)
    }

    /// Ends a job: none of its assignments is paid any more.
    pub fn close(&mut self, job: JobId) {
        self.taken.retain(|_, jobs| {
            jobs.taken.retain(|(of, _), _| *of != job);
            jobs.in_order.retain(|(of, _)| *of != job);
            !jobs.taken.is_empty()
        });
        if self.closed.insert(job) {
            self.closed_in_order.push_back(job);
        }
        if self.forgets
            && self.closed_in_order.len() > CLOSED_MAX
            && let Some(oldest) = self.closed_in_order.pop_front()
        {
            self.closed.remove(&oldest);
        }
    }
}
