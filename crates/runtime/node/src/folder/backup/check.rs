//! Finds what a backup lacks, or has copied in a damaged state. specs/protocol/housekeeping.md §5.

use crate::{
    compute::results::{ResultFilter, Results, stream_blobs},
    folder::backup::error::{BackupError, at},
    journal::{Entry, replay},
};
use pocketmesh_blobs::store::Inspection;
use pocketmesh_home::{Home, layout};
use pocketmesh_protocol::{FinalTask, compute::Record};
use pocketmesh_store::journal;
use pocketmesh_types::{BlobId, Hash, JobId, Output, TaskIndex, tree::Tree};
use pocketmesh_wire::envelope;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    ops::ControlFlow,
    path::Path,
};

/// The first version of the data folder whose results are batches.
const BATCHES_SINCE: u32 = 4;

/// What a journal says that the folder has.
#[derive(Default)]
pub struct Promised {
    pub ended: BTreeSet<JobId>,
    /// The jobs that the owner can ask for, which leaves out removed ones and levels.
    jobs: BTreeMap<JobId, Job>,
}

#[derive(Default)]
struct Job {
    /// The outputs of each task that has any in blobs.
    outputs: BTreeMap<TaskIndex, Outputs>,
    merged: Option<Output>,
    /// The size of its results, once it is compacted.
    bytes: Option<u64>,
    is_fetched: bool,
}

struct Outputs {
    streams: Vec<BlobId>,
    /// The list of files.
    files: Option<BlobId>,
}

impl Promised {
    /// Reads the journal in `dir`. Fails if it is damaged.
    pub fn by_journal(dir: &Path, context: Hash) -> Result<Self, journal::OpenError> {
        let mut promised = Self::default();
        replay::entries(dir, context, |entry| {
            if let Entry::Protocol(record) = entry
                && let Some(record) = record.as_compute()
            {
                promised.take(record);
            }
        })?;
        Ok(promised)
    }

    fn take(&mut self, record: &Record) {
        match record {
            Record::Submitted {
                job,
                level_of: None,
                ..
            } => {
                let id = JobId(envelope::id(&job.clone().into()));
                self.jobs.insert(id, Job::default());
            }
            Record::Final { job, tasks } | Record::Delivered { job, tasks, .. } => {
                self.change(job, |job| tasks.iter().for_each(|task| job.note(task)));
            }
            Record::Closed { job, .. } => _ = self.ended.insert(*job),
            Record::Reduced {
                job,
                outcome: Ok(outcome),
            } => {
                self.change(job, |job| job.merged = Some(outcome.stdout));
            }
            Record::Compacted { job, bytes, .. } => {
                self.change(job, |job| job.bytes = Some(*bytes))
            }
            Record::Released {
                job, removed: true, ..
            } => _ = self.jobs.remove(job),
            Record::Released { job, .. } => self.change(job, |job| job.is_fetched = true),
            _ => {}
        }
    }

    fn change(&mut self, job: &JobId, change: impl FnOnce(&mut Job)) {
        if let Some(job) = self.jobs.get_mut(job) {
            change(job);
        }
    }

    /// Reads the blobs and the results of the copy at `dir`. Names each fault by its path in `home`.
    pub fn faults(
        self,
        home: &Home,
        dir: &Path,
        mut go_on: impl FnMut() -> ControlFlow<()>,
    ) -> Result<Vec<String>, BackupError> {
        let blobs = Inspection::of(&layout::BLOBS.path(dir));
        let results = Results::new(layout::RESULTS.path(dir));
        let mut faults = Vec::new();
        // A folder that no daemon has used has neither.
        let mut needed = BTreeSet::from_iter(blobs.kept().unwrap_or_default());
        for id in blobs.stored().unwrap_or_default() {
            if go_on().is_break() {
                return Err(BackupError::Stopped);
            }
            if !blobs.is_intact(id).map_err(at(&blobs.path(id)))? {
                faults.push(format!("{} is damaged", blobs.path(id).display()));
            }
        }
        for (id, mut job) in self.jobs {
            if self.ended.contains(&id) && home.layout() >= BATCHES_SINCE {
                faults.extend(job.read(&results, &id));
                if !job.is_fetched && !results.is_released(&id) {
                    needed.extend(job.blobs(&blobs));
                }
            }
        }
        let paths = needed.into_iter().map(|id| blobs.path(id));
        let missing = paths.filter(|path| !path.exists());
        faults.extend(missing.map(|path| format!("{} is missing", path.display())));
        let [copy, original] = [dir, home.dir()].map(|dir| dir.join("").display().to_string());
        let named = faults.iter().map(|it| it.replacen(&copy, &original, 1));
        Ok(named.collect())
    }
}

impl Job {
    fn note(&mut self, result: &FinalTask) {
        let streams: Vec<BlobId> = stream_blobs(result).collect();
        let files = result.outcome.map(|outcome| outcome.files);
        let files = files.filter(|list| list.len > 0).map(|list| list.id);
        if streams.is_empty() && files.is_none() {
            self.outputs.remove(&result.task);
        } else {
            self.outputs.insert(result.task, Outputs { streams, files });
        }
    }

    /// Notes the results in the job's files, and returns their fault if they have one.
    fn read(&mut self, results: &Results, id: &JobId) -> Option<String> {
        let is_synced = results.with_blobs(id).is_some();
        // Files that are not synced yet may be torn, and a start writes them again.
        if !is_synced && self.bytes.is_none() {
            return None;
        }
        if !is_synced && self.bytes != results.bytes(id) {
            let folder = results.folder_of(id);
            return Some(format!(
                "files in {} are damaged or missing",
                folder.display()
            ));
        }
        for result in results.filtered(ResultFilter::all()).of_job(id) {
            match result {
                Ok(result) => self.note(&result),
                Err(error) => return Some(error.to_string()),
            }
        }
        None
    }

    /// All its outputs that are blobs.
    fn blobs(self, blobs: &Inspection) -> Vec<BlobId> {
        let merged = self.merged.filter(|output| output.len > 0);
        let mut all = Vec::from_iter(merged.map(|output| output.id));
        for Outputs { streams, files } in self.outputs.into_values() {
            let text = files.and_then(|list| fs::read_to_string(blobs.path(list)).ok());
            let tree = text.and_then(|text| Tree::from_text(&text).ok());
            all.extend(tree.iter().flat_map(Tree::files).map(|it| it.content.id));
            all.extend(streams.into_iter().chain(files));
        }
        all
    }
}
