//! Streams the events and the standard output of a job while it runs. specs/protocol/api.md.

use super::{
    follower::{Follower, Step},
    server::{ControlServer, ask},
};
use crate::{
    driver::{Driver, Request},
    views::detail,
};
use futures::{Stream, StreamExt, stream};
use pocketmesh_api::{Answer, Chunks, Code, Failure, Update, endpoint::Items};
use pocketmesh_types::JobId;
use std::{sync::Arc, time::Duration};
use tokio::sync::{OwnedSemaphorePermit, mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout_at};

/// The time between two looks for new output. The end of a job is sent at once.
const OUTPUT_EVERY: Duration = Duration::from_millis(50);
/// The same for progress: each snapshot wakes the daemon and its client. `run --provisional` ends
/// with a snapshot, and so up to this much later than it could.
const PROGRESS_EVERY: Duration = Duration::from_millis(250);
/// So many streams may look as often as they like. *Guess*.
const PROMPT_STREAMS_MAX: usize = 32;
/// What each further stream adds to the pause of all. So together they look at most some 250 times
/// a second, and leave the event loop time for their jobs. *Guess*.
const PAUSE_PER_STREAM: Duration = Duration::from_millis(4);

/// What one look at a job has found since the one before.
struct News<T> {
    items: Vec<T>,
    is_last: bool,
}

/// Decides when one stream looks at its job.
struct Watcher {
    requests: mpsc::Sender<Request>,
    ends: watch::Receiver<u64>,
    streams: Arc<()>,
    looked: Option<Instant>,
}

impl Watcher {
    /// The first look does not wait.
    async fn await_turn(&mut self, pause: Duration) {
        if let Some(looked) = self.looked {
            let crowd = Arc::strong_count(&self.streams).saturating_sub(PROMPT_STREAMS_MAX);
            if crowd > 0 {
                sleep_until(looked + PAUSE_PER_STREAM * crowd as u32).await;
            }
            // A job has ended, or the time is up. Both mean to look again.
            let _ = timeout_at(looked + pause, self.ends.changed()).await;
        }
        self.ends.mark_unchanged();
        self.looked = Some(Instant::now());
    }
}

/// Streams the events of a job, and snapshots of its progress.
pub(super) async fn updates(server: &ControlServer, id: JobId) -> Answer<Items<Update>> {
    server.summary(id).await?;
    let mut seen = 0;
    let look = move |driver: &Driver| {
        let summary = detail::summary(driver.job_facts(), &id)?;
        let is_last = summary.state.is_final();
        let mut items = Vec::new();
        if let Some(story) = driver.compute().story(&id) {
            let fresh = detail::events(story).skip(usize::saturating_sub(seen, story.dropped()));
            items.extend(fresh.map(Update::Event));
            seen = story.dropped() + story.events().len();
        }
        // The snapshot comes last, so that a final one ends the stream.
        items.push(Update::Progress(summary));
        Some(News { items, is_last })
    };
    Ok(watch(server, PROGRESS_EVERY, look).map(Ok).boxed())
}

/// The right to follow one output. Without a limit, readers could take every connection.
pub(super) fn permit(server: &ControlServer) -> Answer<OwnedSemaphorePermit> {
    let message = "too many outputs are followed; fetch this one when its job has ended";
    Arc::clone(&server.live_streams)
        .try_acquire_owned()
        .map_err(|_| Failure::new(Code::Busy, message))
}

/// Streams the output of each task once it and all tasks before it are final. The stream is empty
/// if a reduce program writes the job's output. It ends with an error if it has sent a wrong result.
pub(super) async fn stdout(server: &ControlServer, id: JobId) -> Answer<Chunks> {
    server.summary(id).await?;
    let permit = permit(server)?;
    let mut next = 0;
    let look = move |driver: &Driver| {
        let jobs = driver.peer().jobs();
        let job = jobs.get(&id).filter(|_| jobs.reduction(&id).is_none())?;
        // Results that were sent may have to run again. They must not be sent twice.
        let gap = job.finals().first_gap(0);
        let first = next;
        next = gap.max(first);
        let is_last = job.is_over();
        let fresh = (first < next).then_some(Step::Finals(first..next));
        let items = fresh
            .into_iter()
            .chain(is_last.then_some(Step::End { gap }));
        Some(News {
            items: items.collect(),
            is_last,
        })
    };
    let follower = Follower {
        job: id,
        results: server.results.clone(),
        store: server.store.clone(),
        sent: Arc::default(),
        followed: Arc::clone(&server.followed),
    };
    // The stream owns this closure, and so holds the permit until it is dropped.
    let hold = move |_: &_| {
        let _held = &permit;
    };
    Ok(follower
        .stream(watch(server, OUTPUT_EVERY, look))
        .inspect(hold)
        .boxed())
}

/// Calls `look` in the event loop after each `pause` and each end of a job, and streams what it
/// finds. The stream ends after the last news, or when `look` returns `None`.
fn watch<T, L>(
    server: &ControlServer,
    pause: Duration,
    look: L,
) -> impl Stream<Item = T> + use<T, L>
where
    T: Send + 'static,
    L: FnMut(&Driver) -> Option<News<T>> + Send + 'static,
{
    let watcher = Watcher {
        requests: server.requests.clone(),
        ends: server.ends.clone(),
        streams: Arc::clone(&server.streams),
        looked: None,
    };
    let found = stream::unfold(Some((watcher, look)), move |state| async move {
        let (mut watcher, mut look) = state?;
        watcher.await_turn(pause).await;
        let (news, look) = ask(&watcher.requests, move |driver| (look(driver), look)).await?;
        let News { items, is_last } = news?;
        Some((items, (!is_last).then_some((watcher, look))))
    });
    found.flat_map(stream::iter)
}
