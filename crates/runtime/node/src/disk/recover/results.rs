//! Makes the files of results, and the pins of their outputs, agree with the journal.
//! specs/protocol/housekeeping.md §1, §2.

use crate::{
    compute::{
        pins,
        results::{
            ResultFilter, Results, expected::Expected, has_blobs, has_outputs, output_blobs,
            pin_outputs,
        },
    },
    disk::{set_aside, upgrade},
};
use pocketmesh_blobs::Store;
use pocketmesh_protocol::{
    FinalTask,
    compute::{Record, job::view::JobView, jobs::Jobs},
};
use pocketmesh_types::{JobId, Outcome, RangeSet, TaskIndex};
use std::{
    collections::BTreeSet,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// Receives the records about results while the journal is replayed.
pub struct Restorer<'a> {
    results: &'a Results,
    store: &'a Store,
    /// The jobs whose results the journal lists.
    listed: BTreeSet<JobId>,
    /// Those of them whose files are written again.
    rewritten: BTreeSet<JobId>,
    /// The jobs that a later record removes. Their results would be written and synced in vain.
    removed: BTreeSet<JobId>,
    /// The jobs that had a folder before the replay; small ones have none. `None` if that is unknown.
    with_folders: Option<BTreeSet<JobId>>,
    is_only_copy: Arc<AtomicBool>,
}

impl<'a> Restorer<'a> {
    /// A restorer that has seen no record yet.
    pub fn new(results: &'a Results, store: &'a Store) -> Self {
        Self {
            results,
            store,
            listed: BTreeSet::new(),
            rewritten: BTreeSet::new(),
            removed: BTreeSet::new(),
            with_folders: results.all_jobs().ok(),
            is_only_copy: Arc::default(),
        }
    }

    /// The journal removes this job. Call this before its first record.
    pub fn expect_removal(&mut self, job: JobId) {
        self.removed.insert(job);
    }

    /// Whether the journal removes this job, so that it needs neither files nor pins.
    pub fn is_removed(&self, job: &JobId) -> bool {
        self.removed.contains(job)
    }

    /// False only if it is certain that there is nothing to look for on the disk.
    fn may_have_folder(&self, job: &JobId) -> bool {
        self.with_folders.as_ref().is_none_or(|it| it.contains(job))
    }

    /// Remembers the final results that a record takes back. Files that were synced have only the
    /// last results, but they list their retractions.
    pub fn doubt(&self, record: &Record, jobs: &Jobs) {
        if let Record::Reopened { job, .. } | Record::Final { job, .. } = record
            && self.rewritten.contains(job)
        {
            let finals = |job: &JobId| jobs.get(job).map(JobView::finals);
            self.results.doubt(record, finals);
        }
    }

    /// Restores the results of a record. Removes those from it whose outputs are lost.
    pub fn on_results(&mut self, job: &JobId, tasks: &mut Vec<FinalTask>) -> io::Result<()> {
        // Its workers may still be owed, so the results stay in the record.
        if self.is_removed(job) {
            return Ok(());
        }
        let written = self.write(job, tasks);
        // The outputs of a released job may be gone. Its results count all the same.
        if tasks.iter().any(has_blobs) && !self.results.is_released(job) {
            // A power cut may have lost blobs that were not synced. Then the result must not
            // count as final. Its other outputs stay, in case the owner restores that file.
            pin_outputs(self.store, job, tasks);
            tasks.retain(|task| self.is_whole(job, task));
        }
        written
    }

    /// Whether all outputs of a task are here. If not, notes the loss.
    fn is_whole(&self, job: &JobId, result: &FinalTask) -> bool {
        if has_outputs(result, self.store) {
            return true;
        }
        let mut blobs = output_blobs(result, self.store).into_iter();
        if let Some(blob) = blobs.find(|&blob| self.store.open_file(blob).is_err()) {
            let cause = self.store.fate_of(blob);
            self.results.losses().add(*job, [result.task], cause);
        }
        false
    }

    /// The reduction of a job has succeeded.
    pub fn on_merged(&self, job: &JobId, outcome: &Outcome) {
        if !self.is_removed(job) {
            pins::pin_outcome(self.store, outcome, job);
            self.results.note_merged(job, outcome);
        }
    }

    fn write(&mut self, job: &JobId, tasks: &[FinalTask]) -> io::Result<()> {
        // Files that were not synced may be torn, or ahead of the journal.
        if self.listed.insert(*job) && !self.has_synced_files(job) {
            self.rewritten.insert(*job);
            if self.may_have_folder(job) {
                self.results.clear(job)?;
            }
        }
        if self.rewritten.contains(job) {
            self.results.put(job, tasks)?;
        }
        Ok(())
    }

    fn has_synced_files(&self, job: &JobId) -> bool {
        self.may_have_folder(job)
            && !upgrade::has_old_rows(&self.results.folder_of(job))
            && self.results.is_intact(job)
    }

    /// The owner has fetched a job's result, or has removed the job.
    pub fn on_released(&self, job: &JobId, is_removed: bool) -> io::Result<()> {
        self.store.unpin_all(job.0);
        if !self.is_removed(job) {
            self.results.release_blobs(job)?;
        }
        if is_removed {
            self.store.forget_in_memory(job.0);
        }
        // The daemon may have stopped before it had removed the files.
        if is_removed && self.may_have_folder(job) {
            self.results.clear(job)?;
        }
        Ok(())
    }

    /// A job was compacted, so the next checkpoint drops its results. Syncs its files if this start
    /// has written them.
    pub fn on_compacted(&self, job: &JobId, finals: &RangeSet) -> io::Result<()> {
        if self.rewritten.contains(job) {
            let synced = self.results.sync(job, finals);
            synced.inspect_err(|_| self.is_only_copy.store(true, Ordering::Relaxed))?;
        }
        Ok(())
    }

    /// Becomes true if that fails.
    pub fn is_only_copy(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_only_copy)
    }

    /// Pins the outputs of a compacted job, whose results took `bytes`. Returns those of its final
    /// tasks that the disk still has.
    pub fn surviving(&self, job: &JobId, finals: &RangeSet, bytes: u64) -> RangeSet {
        if self.is_removed(job) {
            return finals.clone();
        }
        let with_blobs = self.results.with_blobs(job).or_else(|| {
            // If the other files are whole, the manifest follows from them.
            self.results.bytes(job).filter(|&found| found == bytes)?;
            self.results.sync(job, finals).ok()?;
            self.results.with_blobs(job)
        });
        let Some(with_blobs) = with_blobs else {
            if !self.results.is_released(job) {
                self.results.pin_readable(self.store, job);
            }
            return self.results.salvage(job, finals);
        };
        if !self.results.is_suspect(job)
            && let Ok(whole) = self.with_outputs(job, finals.clone(), &with_blobs)
        {
            return whole;
        }
        let sound = self.results.salvage(job, finals);
        // If the disk fails to read them now, a fetch says so.
        let whole = self.with_outputs(job, sound.clone(), &with_blobs);
        whole.unwrap_or(sound)
    }

    /// Pins the outputs of those `finals` that have blobs, and leaves out the tasks that lack one.
    fn with_outputs(
        &self,
        job: &JobId,
        mut finals: RangeSet,
        with_blobs: &[TaskIndex],
    ) -> io::Result<RangeSet> {
        if with_blobs.is_empty() || self.results.is_released(job) {
            return Ok(finals);
        }
        let doubtful = with_blobs.iter().copied();
        let doubtful = ResultFilter::finals(&doubtful.filter(|&it| finals.remove(it)).collect());
        for result in self.results.filtered(doubtful).of_job(job) {
            let result = result?;
            if self.is_whole(job, &result) {
                finals.insert(result.task);
            }
            pin_outputs(self.store, job, &[result]);
        }
        Ok(finals)
    }

    /// Pins the inputs that running jobs need, and those for a rerun of lost results. Call this
    /// before any blob is stored.
    pub fn pin_inputs(&self, jobs: &Jobs) {
        let lost = BTreeSet::from_iter(self.results.losses().all().keys().copied());
        for job in jobs.iter().filter(|job| !self.is_removed(&job.id())) {
            if !job.is_over() || lost.contains(&job.id()) {
                pins::pin_inputs(self.store, job.spec(), &job.id());
            }
        }
    }

    /// Sets aside the results of jobs that the journal does not know. Call this before any blob is
    /// stored, which could evict their outputs.
    pub fn hold_unknown(&self, jobs: &Jobs) {
        let is_unknown = |id: &JobId| jobs.get(id).is_none() && self.results.has_files(id);
        let unknown: Vec<JobId> = self.results.jobs().filter(is_unknown).collect();
        set_aside::hold_results(self.store, self.results, &unknown);
    }

    /// Removes the files and pins that the restored jobs do not need. Unless the journal
    /// `is_sound`, all files stay: a newer copy of it may know them.
    pub fn finish(self, jobs: &Jobs, is_sound: bool) {
        for id in self.results.jobs().filter(|_| is_sound) {
            let removed = match jobs.get(&id) {
                None if self.results.has_files(&id) => Ok(()),
                // A checkpoint dropped a removed job just before the daemon stopped.
                None => self.results.forget(&id),
                // The daemon stopped before the job's first results were in the journal. If they
                // were synced, the journal is an old copy.
                Some(job)
                    if job.is_running()
                        && !self.listed.contains(&id)
                        && self.results.with_blobs(&id).is_none() =>
                {
                    self.results.clear(&id)
                }
                Some(_) => upgrade::remove_old_rows(&self.results.folder_of(&id)),
            };
            if let Err(error) = removed {
                tracing::warn!(%error, "failed to remove left-over results");
            }
        }
        // The replay may have added folders.
        let with_folders = self.results.all_jobs().ok();
        for job in jobs.iter().filter(|job| !self.is_removed(&job.id())) {
            pins::release(self.store, jobs, &job.id());
            if with_folders
                .as_ref()
                .is_none_or(|it| it.contains(&job.id()))
            {
                self.results.retractions().restore(&job.id(), job.is_over());
                self.results.inheritances().restore(&job.id());
            }
        }
        self.settle_losses(jobs);
        for id in self.results.losses().all().keys() {
            pins::pin_for_rerun(self.store, jobs, id);
        }
    }

    /// Leaves the losses of results that somebody can still ask for, and adds merged outputs.
    fn settle_losses(&self, jobs: &Jobs) {
        let losses = self.results.losses();
        // A running job computes its tasks again, and a level's outputs are not kept.
        losses.all().retain(|id, loss| {
            jobs.shown(id).is_some_and(|job| {
                job.is_over()
                    && jobs.parent_of(id).is_none()
                    && loss.tasks.iter().any(|task| !job.finals().contains(task))
            })
        });
        let ids = jobs.iter().map(|job| job.id());
        for id in ids.filter(|id| jobs.reduction(id).is_some()) {
            if let Some(expected) = Expected::of(jobs, id).filter(|it| !it.is_evictable)
                && let Some(blob) = expected.merged.filter(|&blob| !self.store.contains(blob))
            {
                losses.add_merged(id, self.store.fate_of(blob));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::results::batch::tests::printed;
    use std::fs;

    #[test]
    fn the_journal_keeps_results_that_a_start_cannot_write() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 20).expect("a store");
        let results = Results::new("/dev/null".into());
        let job = JobId::default();
        let mut restorer = Restorer::new(&results, &store);
        assert!(
            restorer
                .on_results(&job, &mut vec![printed(0, b"")])
                .is_err()
        );
        assert!(
            restorer
                .on_compacted(&job, &RangeSet::from_iter([0]))
                .is_err()
        );
        assert!(restorer.is_only_copy().load(Ordering::Relaxed));
    }

    #[test]
    fn files_that_differ_from_the_journal_are_never_read() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path().join("blobs"), 1 << 20).expect("a store");
        let results = Results::new(folder.path().into());
        let job = JobId::default();
        let finals = RangeSet::from_iter([0]);
        let ranges = folder.path().join(job.to_string()).join("ranges");
        // Short results would stay in memory.
        let stray = Vec::from_iter((1..500).map(|task| printed(task, b"not in the journal")));
        results.put(&job, &stray).expect("put");
        assert!(ranges.exists());

        let mut restorer = Restorer::new(&results, &store);
        for stdout in [b"wrong", b"right"] {
            restorer
                .on_results(&job, &mut vec![printed(0, stdout)])
                .expect("restored");
        }
        restorer.on_compacted(&job, &finals).expect("synced");
        let bytes = results.bytes(&job).expect("files");
        assert_eq!(restorer.surviving(&job, &finals, bytes), finals);
        let all = results.filtered(ResultFilter::all()).of_job(&job);
        assert_eq!(all.flatten().collect::<Vec<_>>(), [printed(0, b"right")]);

        // The journal has dropped the results, and the disk loses the correction.
        let both = fs::read(&ranges).expect("read");
        fs::write(&ranges, &both[..both.len() / 2]).expect("truncated");
        assert!(
            Restorer::new(&results, &store)
                .surviving(&job, &finals, bytes)
                .is_empty()
        );
    }
}
