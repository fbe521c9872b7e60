//! Reads a job's joined output while its results become final. specs/protocol/api.md.
//!
//! A stream that ends without an error has sent a beginning of the job's true output. `run -o`
//! relies on that, and does not hash what it has received.

use crate::{
    compute::{
        followed::Prefix,
        results::{self, ResultFilter, Results},
    },
    control::stream::pieces,
};
use futures::{Stream, StreamExt, TryStreamExt, future, stream};
use parking_lot::Mutex;
use pocketmesh_api::Chunks;
use pocketmesh_blobs::Store;
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::{JobId, RangeSet, TaskIndex};
use std::{io, ops::Range, sync::Arc};

/// What has happened to a followed job.
pub(super) enum Step {
    /// The next tasks are final.
    Finals(Range<TaskIndex>),
    /// The job is over, so no result will be corrected any more. The first task without a final
    /// result is `gap`.
    End { gap: TaskIndex },
}

/// Reads the output of one job for one stream.
#[derive(Clone)]
pub(super) struct Follower {
    pub job: JobId,
    pub results: Results,
    pub store: Store,
    /// What the stream has sent. Its results and its bytes agree only between two steps.
    pub sent: Arc<Mutex<Prefix>>,
    /// Gets a copy of that at those times, for the job's report.
    pub followed: Arc<Mutex<Prefix>>,
}

impl Follower {
    pub fn stream(self, steps: impl Stream<Item = Step> + Send + 'static) -> Chunks {
        let mut end = None;
        let take = move |step| {
            *self.followed.lock() = self.sent.lock().clone();
            match step {
                Some(Step::Finals(tasks)) => self.read(tasks),
                Some(Step::End { gap }) => {
                    end = Some(gap);
                    stream::empty().boxed()
                }
                None => stream::once(self.clone().confirm(end))
                    .try_filter_map(|()| future::ok(None))
                    .boxed(),
            }
        };
        let steps = steps.map(Some).chain(stream::iter([None]));
        steps.flat_map(take).boxed()
    }

    fn read(&self, tasks: Range<TaskIndex>) -> Chunks {
        let tasks = RangeSet::from_ranges(&[(tasks.start, tasks.end)]);
        let results = self.results.filtered(ResultFilter::finals(&tasks));
        let sent = Arc::clone(&self.sent);
        let note = move |result: io::Result<_>| result.inspect(|read| sent.lock().note(read));
        let output = results::join(results.of_job(&self.job).map(note), self.store.clone());
        let sent = Arc::clone(&self.sent);
        // Long pieces are hashed faster than single outputs.
        pieces(Box::new(move || Ok(Box::new(output))))
            .inspect_ok(move |piece| _ = sent.lock().bytes.update(piece))
            .boxed()
    }

    /// Fails unless what was sent is the beginning of the job's output, and will remain so. `end`
    /// is the job's first gap, if it is over.
    async fn confirm(self, end: Option<TaskIndex>) -> io::Result<()> {
        let sent = self.sent.lock().clone();
        if sent.tasks == 0 {
            return Ok(());
        }
        let Some(gap) = end else {
            return Err(io::Error::other("the job cannot be followed to its end"));
        };
        if (gap as usize) < sent.tasks {
            return Err(io::Error::other(
                "a result was taken back after it was sent",
            ));
        }
        let results = self.results.filtered(ResultFilter::all());
        if !spawn_blocking(move || sent.begins(&results, &self.job)).await?? {
            return Err(io::Error::other("a result was corrected after it was sent"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::results::batch::tests::printed;

    /// Follows two results, and stores a further one after both were sent. Returns how the stream
    /// ends.
    async fn end_after(task: TaskIndex, last: Option<Step>) -> Result<(), String> {
        let folder = tempfile::tempdir().expect("a folder");
        let follower = Follower {
            job: JobId::default(),
            results: Results::new(folder.path().join("results")),
            store: Store::open(folder.path().join("blobs"), 1 << 20).expect("a store"),
            sent: Arc::default(),
            followed: Arc::default(),
        };
        let put = |task, stdout| {
            let result = printed(task, stdout);
            follower.results.put(&follower.job, &[result]).expect("put");
        };
        let steps = [Step::Finals(0..1), Step::Finals(1..2)].into_iter();
        let mut chunks = follower.clone().stream(stream::iter(steps.chain(last)));
        for (task, stdout) in [(0, b"one"), (1, b"two")] {
            put(task, stdout);
            let chunk = chunks.try_next().await.expect("read").expect("a chunk");
            assert_eq!(chunk[..], stdout[..]);
        }
        put(task, b"six");
        let end = chunks.try_next().await.map_err(|error| error.to_string())?;
        assert_eq!(end, None);
        let hash = follower.followed.lock().bytes.finalize();
        assert_eq!(hash, blake3::hash(b"onetwo"));
        Ok(())
    }

    #[tokio::test]
    async fn a_stream_ends_well_if_what_it_has_sent_stays_true() {
        assert_eq!(end_after(2, Some(Step::End { gap: 3 })).await, Ok(()));
    }

    #[tokio::test]
    async fn a_stream_fails_if_a_result_that_it_has_sent_is_corrected() {
        let error = end_after(0, Some(Step::End { gap: 2 })).await.unwrap_err();
        assert!(error.contains("corrected"), "{error}");
    }

    #[tokio::test]
    async fn a_stream_fails_if_a_result_that_it_has_sent_ends_without_being_final() {
        let error = end_after(2, Some(Step::End { gap: 1 })).await.unwrap_err();
        assert!(error.contains("taken back"), "{error}");
    }

    #[tokio::test]
    async fn a_stream_fails_if_it_misses_the_end_of_its_job() {
        let error = end_after(2, None).await.unwrap_err();
        assert!(error.contains("to its end"), "{error}");
    }
}
