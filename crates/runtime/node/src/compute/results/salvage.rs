//! Finds the results of a job that can still be trusted when its files are damaged.
//! specs/protocol/housekeeping.md §7.

use super::{FilteredResults, ResultFilter, Results, SUSPECT, batch, output_blobs};
use pocketmesh_blobs::Store;
use pocketmesh_store::batches::Found;
use pocketmesh_types::{JobId, RangeSet, TaskIndex};
use std::io;

/// What the files of a job are worth.
#[derive(Debug, Default)]
pub struct Survey {
    /// The tasks with an intact row that no damaged batch can have corrected.
    pub sound: RangeSet,
    /// The first damage, as in "PATH is damaged".
    pub damage: Option<String>,
}

impl Results {
    /// Reads all files of a job that has ended.
    pub fn survey(&self, job: &JobId) -> io::Result<Survey> {
        let mut survey = Survey::default();
        let Some(mut batches) = self.open(job)? else {
            return Ok(survey);
        };
        batches.scan_past_damage(0..TaskIndex::MAX, |found| {
            match found {
                Found::Intact(_, batch) => {
                    for span in batch::split(batch)?.1 {
                        survey.sound.insert(span.task);
                    }
                }
                Found::Damaged(tasks, error) => {
                    let others = survey.sound.iter().filter(|task| !tasks.contains(task));
                    survey.sound = others.collect();
                    survey.damage.get_or_insert(error.to_string());
                }
            }
            Ok(())
        })?;
        Ok(survey)
    }

    /// Returns the sound ones among the final tasks of a compacted job, and notes the loss of the
    /// others.
    pub fn salvage(&self, job: &JobId, finals: &RangeSet) -> RangeSet {
        let Survey { mut sound, damage } = self.survey(job).unwrap_or_default();
        if self.with_blobs(job).is_some() {
            self.hint(job, SUSPECT, &[]);
        } else {
            // Nothing says what the missing end of a file has corrected.
            sound = RangeSet::default();
        }
        let (kept, lost): (Vec<_>, Vec<_>) = finals.iter().partition(|&task| sound.contains(task));
        if !lost.is_empty() {
            let folder = self.folder_of(job);
            let unnamed = format!("files in {} are damaged or missing", folder.display());
            self.losses.add(*job, lost, damage.unwrap_or(unnamed));
        }
        kept.into_iter().collect()
    }

    /// The results of a job that is set aside, as far as they and their outputs are intact. Notes
    /// the loss of any others.
    pub fn salvage_unknown(&self, job: &JobId, store: &Store) -> io::Result<FilteredResults> {
        let Survey {
            mut sound,
            mut damage,
        } = self.survey(job)?;
        for result in self.filtered(ResultFilter::finals(&sound)).of_job(job) {
            let result = result?;
            let mut blobs = output_blobs(&result, store).into_iter();
            if let Some(blob) = blobs.find(|&blob| store.open_file(blob).is_err()) {
                sound.remove(result.task);
                damage.get_or_insert(store.fate_of(blob));
            }
        }
        if let Some(cause) = damage {
            self.losses.add_unknown(*job, cause);
        }
        Ok(self.filtered(ResultFilter::finals(&sound)))
    }

    /// Whether a reader has found damage in the files of a job. A start does not look otherwise.
    pub fn is_suspect(&self, job: &JobId) -> bool {
        self.folder_of(job).join(SUSPECT).exists()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::results::batch::tests::printed;
    use std::fs;

    #[test]
    fn a_damaged_batch_costs_its_rows_and_those_that_it_may_have_corrected() {
        let folder = tempfile::tempdir().expect("a folder");
        let results = Results::new(folder.path().into());
        let job = JobId::default();
        let finals = RangeSet::from_iter(0..4);
        let [a, b, c, d] = [0, 1, 2, 3].map(|task| printed(task, b"right"));
        let batches = [
            vec![a.clone(), printed(1, b"wrong")],
            vec![b, printed(3, b"flipped")],
            vec![c.clone()],
            vec![d.clone()],
        ];
        for batch in batches {
            results.put(&job, &batch).expect("put");
        }
        results.sync(&job, &finals).expect("synced");
        let path = results.folder_of(&job).join("batches");
        let mut bytes = fs::read(&path).expect("read");
        let at = bytes.windows(7).position(|it| it == b"flipped");
        bytes[at.expect("a row")] ^= 1;
        fs::write(&path, bytes).expect("written");

        let finals_of = |tasks| results.filtered(ResultFilter::finals(tasks));
        assert!(finals_of(&finals).get(&job, 1).is_err());
        let sound = results.salvage(&job, &finals);
        let read: io::Result<Vec<_>> = finals_of(&sound).of_job(&job).collect();
        assert_eq!(read.expect("read"), [a, c, d]);
    }
}
