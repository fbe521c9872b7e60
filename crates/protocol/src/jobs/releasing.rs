//! The outputs of a job need not be kept for ever: its owner fetches them, or removes the job.
//! specs/jobs.md §10.

use super::{Jobs, Storing, reduction::Reduction, view::JobView};
use crate::{
    context::Context,
    effect::{Effect, Event, Reply},
    input::CommandId,
    record::Record,
};
use pocketmesh_types::{JobId, UnixTime};

/// Why the outputs of a job need not be kept any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    /// The wall-clock time of the decision.
    pub at: UnixTime,
    /// Whether the owner has removed the job. Otherwise the owner has fetched its result.
    pub is_removed: bool,
}

impl Jobs {
    /// Why the outputs of a job need not be kept any more. `None` if they must be kept.
    pub fn release_of(&self, job: &JobId) -> Option<Release> {
        self.releases.get(job).copied()
    }

    /// Whether the owner has removed a job. It stays here until it is paid, but is not shown.
    pub fn is_removed(&self, job: &JobId) -> bool {
        self.release_of(job)
            .is_some_and(|release| release.is_removed)
    }

    /// The owner has fetched the result of a job, or removes the job and the levels of its
    /// reduction.
    pub fn release(&mut self, context: &mut Context, command: CommandId, id: JobId, remove: bool) {
        if let Some(reply) = self.reply_at_once(&id, remove) {
            context.emit(Effect::Reply { command, reply });
            return;
        }
        let release = Release {
            at: context.wall(),
            is_removed: remove,
        };
        let levels = self.reduction(&id).map(Reduction::levels);
        let mut released = levels.filter(|_| remove).unwrap_or_default().to_vec();
        // The reply waits for the last record.
        released.push(id);
        for job in released {
            let record = context.store(Record::Released {
                job,
                at: release.at,
                removed: remove,
            });
            let command = (job == id).then_some(command);
            self.storing
                .insert(record, Storing::Release(job, release, command));
        }
    }

    /// Notes that the outputs of a job need not be kept any more.
    pub(super) fn note_release(&mut self, job: JobId, release: Release) {
        // A checkpoint may have dropped the job in the meantime. And if the owner has removed it
        // while its result was fetched, it stays removed.
        if self.jobs.contains_key(&job) && !self.is_removed(&job) {
            self.releases.insert(job, release);
        }
    }

    /// The reply to a release that changes nothing. `None` if it changes something.
    fn reply_at_once(&self, id: &JobId, remove: bool) -> Option<Reply> {
        let job = self.get(id).filter(|_| !self.is_removed(id));
        match job.map(JobView::is_over) {
            None => Some(Reply::UnknownJob),
            Some(is_over) if !is_over || self.is_reducing(id) => Some(Reply::Refused(
                "the job has not ended: stop it first".into(),
            )),
            Some(_) => (!remove && self.releases.contains_key(id)).then_some(Reply::Released),
        }
    }

    /// It is on disk that the outputs of a job need not be kept any more.
    pub(super) fn on_released(
        &mut self,
        context: &mut Context,
        job: JobId,
        release: Release,
        command: Option<CommandId>,
    ) {
        let was_removed = self.is_removed(&job);
        self.note_release(job, release);
        if !was_removed {
            context.notify(Event::Released {
                job,
                removed: release.is_removed,
            });
        }
        if let Some(command) = command {
            let reply = Reply::Released;
            context.emit(Effect::Reply { command, reply });
        }
    }
}
