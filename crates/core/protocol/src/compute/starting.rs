//! Chooses the effect that starts a task: in the sandbox, or as a native process.

use super::{
    effect::{Effect, NativeRun, Run, Start},
    worker::memory,
};
use crate::context::Context;
use alloc::boxed::Box;
use pocketmesh_types::{JobId, JobSpec, PeerId};

impl Effect {
    /// Runs a task of a job in the way that the job says. Whatever else runs here goes to the
    /// sandbox.
    pub(super) fn of_task(
        context: &Context,
        run: Run,
        job: &JobSpec,
        id: JobId,
        requester: PeerId,
        start: Start,
    ) -> Self {
        let Some(native) = job.native.as_deref().cloned() else {
            return Self::Execute(run);
        };
        let checkpoint = start.checkpoint.unwrap_or_default();
        // Only a cell can show a folder read-only, and at the path that it has on another device.
        let needs_mounts = !native.sent.is_empty();
        Self::ExecuteNative(Box::new(NativeRun {
            run,
            memory: memory::limit_of(context, &requester, &native),
            native,
            job: id,
            index: job.index_of(start.task),
            requester,
            is_confined: !context.consent.allows(&requester)
                || checkpoint.lender.is_some()
                || needs_mounts,
            has_lenders_files: checkpoint.lender.is_some(),
            checkpoint: checkpoint.files,
            folder_bytes_max: job.files_bytes_max(),
        }))
    }
}
