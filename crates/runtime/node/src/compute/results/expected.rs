//! Finds out which results of a finished job the disk has lost. specs/protocol/housekeeping.md §7.

use super::{ResultFilter, Results, output_blobs};
use pocketmesh_blobs::{Store, store::GetError};
use pocketmesh_protocol::compute::jobs::{Jobs, reduction::Reduction};
use pocketmesh_types::{BlobId, JobId, RangeSet};
use std::io;

/// What the disk should have of a finished job.
pub struct Expected {
    job: JobId,
    finals: RangeSet,
    /// The output of its reduce program.
    pub merged: Option<BlobId>,
    /// Whether nothing pins its outputs, so that a missing one is no loss.
    pub is_evictable: bool,
    is_compacted: bool,
}

impl Expected {
    /// `None` unless the job has finished.
    pub fn of(jobs: &Jobs, id: JobId) -> Option<Self> {
        let job = jobs.shown(&id);
        let job = job.filter(|job| job.is_over() && !jobs.is_reducing(&id))?;
        let merged = match jobs.reduction(&id).and_then(Reduction::outcome) {
            Some(Ok(outcome)) if outcome.stdout.len > 0 => Some(outcome.stdout.id),
            _ => None,
        };
        Some(Self {
            job: id,
            finals: job.finals().clone(),
            merged,
            is_evictable: jobs.releases().get(&id).is_some() || jobs.parent_of(&id).is_some(),
            is_compacted: job.is_compacted(),
        })
    }

    /// Reads the results, opens their outputs, and notes what is lost. With `rehashes`, it does not
    /// rely on an earlier check of a blob. Blocks on the disk.
    pub fn check(&self, results: &Results, store: &Store, rehashes: bool) -> io::Result<()> {
        let is_lost = |blob: &BlobId| {
            let read = if rehashes {
                store.verify(*blob)
            } else {
                store.open_file(*blob).map(drop)
            };
            matches!(read, Err(GetError::Missing(_)))
                && (!self.is_evictable || store.is_damaged(*blob))
        };
        let losses = results.losses();
        if let Some(blob) = self.merged.filter(is_lost) {
            losses.add_merged(self.job, store.fate_of(blob));
        }
        let check_outputs = |tasks: &RangeSet| -> io::Result<()> {
            let finals = results.filtered(ResultFilter::finals(tasks));
            for result in finals.of_job(&self.job) {
                let result = result?;
                if let Some(blob) = output_blobs(&result, store).into_iter().find(is_lost) {
                    losses.add(self.job, [result.task], store.fate_of(blob));
                }
            }
            Ok(())
        };
        match check_outputs(&self.finals) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                if self.is_compacted {
                    return check_outputs(&results.salvage(&self.job, &self.finals));
                }
                // No task is lost, because the journal has all results.
                losses.add(self.job, [], error.to_string());
                Ok(())
            }
            checked => checked,
        }
    }
}
