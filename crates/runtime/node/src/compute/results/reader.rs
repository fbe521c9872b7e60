//! Reads the results of a job in task order, although they were written in any order.

use super::{
    ResultFilter, Results,
    batch::{self, Head},
};
use pocketmesh_protocol::FinalTask;
use pocketmesh_store::batches::{Batches, Found};
use pocketmesh_types::{JobId, TaskIndex};
use std::{io, ops::Range, sync::Arc};

/// The number of tasks whose rows are located at once, in 2 MiB. As many are shuffled together
/// when they are assigned, so most batches are scanned only once.
const BLOCK_TASKS: TaskIndex = 1 << 16;
/// This many bytes of a block's batches stay in memory: all of them if outputs are short. Other
/// rows are read again one by one, which costs little beside their length.
const CACHED_BYTES_MAX: usize = 4 << 20;

/// Iterates over results, and ends after the first error. It blocks on the disk.
#[derive(Debug)]
pub struct Reader {
    results: Results,
    job: JobId,
    filter: ResultFilter,
    /// The tasks that are still to be read.
    tasks: Range<TaskIndex>,
    block: Block,
}

/// The latest rows of consecutive tasks.
#[derive(Debug, Default)]
struct Block {
    tasks: Range<TaskIndex>,
    batches: Option<Batches>,
    /// One for each task, up to the last that has a row.
    places: Vec<Option<Place>>,
    cached: Vec<u8>,
    /// Why rows are missing, if a batch is damaged.
    damage: Option<io::Error>,
}

#[derive(Debug, Clone)]
struct Place {
    head: Arc<Head>,
    /// Whether `offset` is in the block's cached bytes. Otherwise it is in the file.
    is_cached: bool,
    offset: u64,
    len: usize,
}

impl Reader {
    pub(super) fn new(
        results: Results,
        job: JobId,
        filter: ResultFilter,
        tasks: Range<TaskIndex>,
    ) -> Self {
        Self {
            results,
            job,
            tasks: tasks.start..tasks.end.min(filter.end().unwrap_or(TaskIndex::MAX)),
            filter,
            block: Block::default(),
        }
    }

    fn read(&mut self, task: TaskIndex) -> io::Result<Option<FinalTask>> {
        if !self.filter.has(task) {
            return Ok(None);
        }
        if !self.block.tasks.contains(&task) {
            self.locate(task)?;
        }
        match self.block.read(task)? {
            // An output with a gap must not pass for a whole one.
            None if self.filter.end().is_some() => {
                let folder = self.results.folder_of(&self.job);
                let message = format!("a result is missing in {}", folder.display());
                let missing = io::Error::new(io::ErrorKind::InvalidData, message);
                Err(self.block.damage.take().unwrap_or(missing))
            }
            result => Ok(result),
        }
    }

    /// Finds the rows from `first` to the end of its block.
    fn locate(&mut self, first: TaskIndex) -> io::Result<()> {
        let end = first.saturating_add(BLOCK_TASKS - first % BLOCK_TASKS);
        self.block = Block {
            tasks: first..end.min(self.tasks.end),
            ..Block::default()
        };
        let mut written_end = 0;
        // This may wait, so it comes before the lock.
        let mut files = self.results.open(&self.job)?;
        // Batches in memory replace rows in the files, so they must not move there meanwhile.
        let unwritten = Some(self.results.unwritten.lock());
        let unwritten = unwritten.filter(|all| all.contains_key(&self.job));
        if files.is_none() {
            // Some may have done so just now.
            files = Batches::open(&self.results.folder_of(&self.job))?;
        }
        if let Some(mut batches) = files {
            let tasks = self.block.tasks.clone();
            written_end = batches.scan_past_damage(tasks, |found| match found {
                Found::Intact(offset, batch) => self.block.add(Some(offset), batch),
                // Without a list of tasks, nobody would notice the gap.
                Found::Damaged(_, error) if self.filter.end().is_none() => Err(error),
                Found::Damaged(tasks, error) => {
                    self.block.void(&tasks, error);
                    Ok(())
                }
            })?;
            self.block.batches = Some(batches);
        }
        for batch in unwritten.iter().flat_map(|all| &all[&self.job]) {
            self.block.add(None, &batch.bytes)?;
            written_end = written_end.max(batch.tasks.end);
        }
        self.tasks.end = self.tasks.end.min(self.filter.end().unwrap_or(written_end));
        Ok(())
    }
}

impl Iterator for Reader {
    type Item = io::Result<FinalTask>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let task = self.tasks.next()?;
            let read = self.read(task).inspect_err(|_| self.tasks.end = 0);
            if let Some(result) = read.transpose() {
                return Some(result);
            }
        }
    }
}

impl Block {
    /// Notes the rows of a batch. They replace those of earlier batches. One that is not in the
    /// file has no `offset`.
    fn add(&mut self, offset: Option<u64>, batch: &[u8]) -> io::Result<()> {
        let (head, spans) = batch::split(batch)?;
        let head = Arc::new(head);
        let in_file = offset.filter(|_| self.cached.len() + batch.len() > CACHED_BYTES_MAX);
        let is_cached = in_file.is_none();
        let offset = in_file.unwrap_or(self.cached.len() as u64);
        if is_cached {
            self.cached.extend_from_slice(batch);
        }
        for span in spans.iter().filter(|span| self.tasks.contains(&span.task)) {
            let at = (span.task - self.tasks.start) as usize;
            self.places.resize(self.places.len().max(at + 1), None);
            self.places[at] = Some(Place {
                head: Arc::clone(&head),
                is_cached,
                offset: offset + span.bytes.start as u64,
                len: span.bytes.len(),
            });
        }
        Ok(())
    }

    /// Drops the rows that a damaged batch may have replaced.
    fn void(&mut self, tasks: &Range<TaskIndex>, damage: io::Error) {
        for (place, task) in self.places.iter_mut().zip(self.tasks.clone()) {
            place.take_if(|_| tasks.contains(&task));
        }
        self.damage.get_or_insert(damage);
    }

    fn read(&self, task: TaskIndex) -> io::Result<Option<FinalTask>> {
        let place = self.places.get((task - self.tasks.start) as usize);
        let Some(Some(place)) = place else {
            return Ok(None);
        };
        let row = match &self.batches {
            Some(batches) if !place.is_cached => &batches.read(place.offset, place.len)?,
            _ => &self.cached[place.offset as usize..][..place.len],
        };
        place.head.decode(row).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::results::batch::tests::printed;

    #[test]
    fn the_latest_results_come_in_task_order_across_blocks() {
        let folder = tempfile::tempdir().expect("a folder");
        let results = Results::new(folder.path().into());
        let job = JobId::default();
        let right =
            [0, BLOCK_TASKS - 1, BLOCK_TASKS, 3 * BLOCK_TASKS].map(|task| printed(task, b"right"));
        let [a, b, c, d] = right.clone();
        // Only the second batch is short enough to be cached.
        let wrong = printed(c.task, &vec![0; CACHED_BYTES_MAX]);
        for batch in [vec![d, wrong, a], vec![c, b]] {
            results.put(&job, &batch).expect("put");
        }
        let all = results.filtered(ResultFilter::all());
        let read: io::Result<Vec<_>> = all.of_job(&job).collect();
        assert_eq!(read.expect("read"), right);
        assert_eq!(all.get(&job, 1).expect("read"), None);
    }
}
