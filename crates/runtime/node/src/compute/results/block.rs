//! Finds the latest results of consecutive tasks, which were written in any order.

use super::batch::{self, Head};
use pocketmesh_protocol::FinalTask;
use pocketmesh_store::batches::Batches;
use pocketmesh_types::TaskIndex;
use std::{io, ops::Range, sync::Arc};

/// The number of tasks whose rows are located at once, in 2 MiB. As many are shuffled together
/// when they are assigned, so most batches are scanned only once.
pub const BLOCK_TASKS: TaskIndex = 1 << 16;
/// This many bytes of a block's batches stay in memory: all of them if outputs are short. Other
/// rows are read again one by one, which costs little beside their length.
const CACHED_BYTES_MAX: usize = 4 << 20;

/// The latest rows of consecutive tasks.
#[derive(Debug, Default)]
pub struct Block {
    pub tasks: Range<TaskIndex>,
    pub batches: Option<Batches>,
    /// One for each task, up to the last that has a row.
    places: Vec<Option<Place>>,
    cached: Vec<u8>,
    /// Why rows are missing, if a batch is damaged.
    pub damage: Option<io::Error>,
}

#[derive(Debug, Clone)]
struct Place {
    head: Arc<Head>,
    /// Whether `offset` is in the block's cached bytes. Otherwise it is in the file.
    is_cached: bool,
    offset: u64,
    len: usize,
}

impl Block {
    pub fn new(tasks: Range<TaskIndex>) -> Self {
        Self {
            tasks,
            ..Self::default()
        }
    }

    /// Notes the rows of a batch. They replace those of earlier batches. One that is not in the
    /// file has no `offset`.
    pub fn add(&mut self, offset: Option<u64>, batch: &[u8]) -> io::Result<()> {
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
    pub fn void(&mut self, tasks: &Range<TaskIndex>, damage: io::Error) {
        for (place, task) in self.places.iter_mut().zip(self.tasks.clone()) {
            place.take_if(|_| tasks.contains(&task));
        }
        self.damage.get_or_insert(damage);
    }

    pub fn read(&self, task: TaskIndex) -> io::Result<Option<FinalTask>> {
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
    use crate::compute::results::{ResultFilter, Results, batch::tests::printed};
    use pocketmesh_types::JobId;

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
