//! Passes the successful results of an old job to a new one, in batches.
//! specs/protocol/jobs.md §10.

use crate::{
    compute::results::{ResultFilter, has_outputs, inherited::Inherited, pin_outputs},
    control::{ControlServer, prepared::PreparedJob, steering::steer, submit},
};
use pocketmesh_api::{Answer, Code, Failure, JobState, Submitted};
use pocketmesh_host::answers::on_disk;
use pocketmesh_protocol::{FinalTask, compute::Command};
use pocketmesh_types::{JobId, JobSpec};
use std::{io, iter::Peekable};

/// The results that pass through the event loop together, with up to 8 KiB of output each.
const BATCH_LEN: usize = 2048;

/// The results that are still to be taken over. Reading them blocks.
pub struct Successes {
    unread: Unread,
    inherited: Inherited,
}

type Unread = Peekable<Box<dyn Iterator<Item = io::Result<FinalTask>> + Send>>;

impl Successes {
    /// Fails if they would leave the new job nothing to do: no task, and no outputs to merge.
    pub async fn open(
        server: &ControlServer,
        id: JobId,
        spec: &JobSpec,
        finals: ResultFilter,
        inherited: Inherited,
    ) -> Answer<Self> {
        let all = Self::read(server, id, spec.clone(), finals.clone());
        if server.summary(id).await?.state == JobState::Complete
            && on_disk(move || all.map_while(Result::ok).count()).await? == spec.tasks as usize
        {
            let message = format!(
                "every task of job {} has succeeded: leave out --failed to run all of them again",
                id.short()
            );
            return Err(Failure::new(Code::Invalid, message));
        }
        let unread = Self::read(server, id, spec.clone(), finals);
        Ok(Self { unread, inherited })
    }

    fn read(server: &ControlServer, id: JobId, spec: JobSpec, finals: ResultFilter) -> Unread {
        let store = server.store.clone();
        let results = server.results.filtered(finals).of_job(&id);
        let successes = results.filter(move |read| match read {
            // A task whose output is gone runs again, too.
            Ok(result) => result.has_succeeded(&spec) && has_outputs(result, &store),
            Err(_) => true,
        });
        (Box::new(successes) as Box<dyn Iterator<Item = _> + Send>).peekable()
    }

    /// Submits the new job. It stays paused until it has all results, so that it repeats no task.
    pub async fn hand_over(
        self,
        server: &ControlServer,
        mut prepared: PreparedJob,
    ) -> Answer<Submitted> {
        let inherited = self.inherited;
        let (first, rest) = self.next_batch().await?;
        if !first.is_empty() {
            prepared.inherited = Some(inherited);
        }
        let lacking = prepared.job.tasks as usize - first.len();
        prepared.results = first;
        prepared.options.paused = rest.is_some();
        let submitted = submit::hand_over(server, prepared).await?;
        let job = submitted.id;
        if let Some(rest) = rest
            && let Err(failure) = rest.pass_to(server, job, lacking).await
        {
            // The old job still has all results, so its owner can try again.
            steer(server, job, Command::Abandon(job)).await?;
            return Err(failure);
        }
        Ok(submitted)
    }

    /// Passes the results to a job that is `lacking` so many, and resumes it.
    async fn pass_to(self, server: &ControlServer, job: JobId, mut lacking: usize) -> Answer<()> {
        let mut unread = Some(self);
        while let Some(successes) = unread {
            submit::require_disk(server).await?;
            let (results, rest) = successes.next_batch().await?;
            lacking -= results.len();
            pin_outputs(&server.store, &job, &results);
            steer(server, job, Command::Adopt { job, results }).await?;
            unread = rest;
        }
        // A job ends with its last result, even while it is paused.
        if lacking == 0 {
            return Ok(());
        }
        steer(server, job, Command::Resume { job, budget: None }).await
    }

    /// Returns a batch, and the rest if there is any.
    async fn next_batch(mut self) -> Answer<(Vec<FinalTask>, Option<Self>)> {
        let read = move || {
            let mut batch = Vec::new();
            for result in self.unread.by_ref().take(BATCH_LEN) {
                // The old job pays its workers. The new one owes them nothing.
                batch.push(FinalTask {
                    workers: Vec::new(),
                    ..result?
                });
            }
            let rest = self.unread.peek().is_some().then_some(self);
            io::Result::Ok((batch, rest))
        };
        on_disk(read).await?.map_err(Failure::internal)
    }
}
