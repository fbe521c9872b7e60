//! Streams the events and the standard output of a job while it runs. specs/api.md.

use super::{
    pieces,
    server::{ControlServer, ask},
};
use crate::{detail, driver::Driver, followed::Follower, results::ResultFilter};
use futures::{Stream, StreamExt, TryStreamExt, future, stream};
use pocketmesh_api::{Answer, Chunks, Code, Failure, Update, Updates};
use pocketmesh_types::{JobId, RangeSet};
use std::{io, sync::Arc, time::Duration};
use tokio::{sync::OwnedSemaphorePermit, task::spawn_blocking};

/// The most streams of output. Each keeps one of the few connections of the API until its job ends.
/// *Guess*.
pub const LIVE_STREAMS_MAX: usize = 8;
/// The shortest time between two looks at a job. The end of a job is sent at once.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// What one look at a job has found since the one before.
struct News<T> {
    items: Vec<T>,
    is_last: bool,
}

/// Streams the events of a job, and snapshots of its progress.
pub(super) fn updates(server: &ControlServer, id: JobId) -> Updates {
    let mut seen = 0;
    let look = move |driver: &Driver| {
        let summary = detail::summary(driver, &id)?;
        let is_last = summary.state.is_final();
        let mut items = Vec::new();
        if let Some(notes) = driver.job_notes.of(&id) {
            let fresh = notes
                .events
                .iter()
                .skip(usize::saturating_sub(seen, notes.dropped));
            items.extend(fresh.cloned().map(Update::Event));
            seen = notes.dropped + notes.events.len();
        }
        // The snapshot comes last, so that a final one ends the stream.
        items.push(Update::Progress(summary));
        Some(News { items, is_last })
    };
    watch(server, look).boxed()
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
pub(super) fn stdout(server: &ControlServer, id: JobId) -> Answer<Chunks> {
    let permit = permit(server)?;
    let mut next = 0;
    let look = move |driver: &Driver| {
        let jobs = driver.peer.jobs();
        let job = jobs.get(&id).filter(|_| jobs.reduction(&id).is_none())?;
        let first = std::mem::replace(&mut next, job.finals().first_gap(0));
        let fresh = (first < next).then(|| RangeSet::from_ranges(&[(first, next)]));
        Some(News {
            items: Vec::from_iter(fresh),
            is_last: job.is_over(),
        })
    };
    let follower = Follower::default();
    let end = confirm(server, id, follower.clone());
    let results = server.results.clone();
    let store = server.store.clone();
    let followed = Arc::clone(&server.followed);
    let read = move |tasks| {
        // The stream owns this closure, and so holds the permit until it is dropped.
        let _held = &permit;
        *followed.lock() = follower.prefix();
        let results = results.filtered(ResultFilter::finals(&tasks));
        let output = follower.read(&results, &id, store.clone());
        let follower = follower.clone();
        pieces(Box::new(move || Ok(Box::new(output)))).inspect_ok(move |piece| follower.hash(piece))
    };
    let failure = stream::once(end).filter_map(|end| future::ready(end.err().map(Err)));
    Ok(watch(server, look).flat_map(read).chain(failure).boxed())
}

/// Fails unless what was sent is the beginning of the job's output, and will remain so.
fn confirm(
    server: &ControlServer,
    id: JobId,
    follower: Follower,
) -> impl Future<Output = io::Result<()>> + use<> {
    let requests = server.requests.clone();
    let results = server.results.filtered(ResultFilter::all());
    async move {
        let sent = follower.prefix();
        if sent.tasks == 0 {
            return Ok(());
        }
        let is_over = move |driver: &Driver| driver.peer.jobs().get(&id).map(|job| job.is_over());
        if ask(&requests, is_over).await != Some(Some(true)) {
            return Err(io::Error::other("the job cannot be followed to its end"));
        }
        if !spawn_blocking(move || sent.begins(&results, &id)).await?? {
            return Err(io::Error::other("a result was corrected after it was sent"));
        }
        Ok(())
    }
}

/// Calls `look` in the event loop again and again, and streams what it finds. The stream ends after
/// the last news, or when `look` returns `None`.
fn watch<T, L>(server: &ControlServer, look: L) -> impl Stream<Item = T> + use<T, L>
where
    T: Send + 'static,
    L: FnMut(&Driver) -> Option<News<T>> + Send + 'static,
{
    let mut ends = server.ends.clone();
    // The first look does not wait.
    ends.mark_changed();
    let state = Some((server.requests.clone(), ends, look));
    let found = stream::unfold(state, |state| async move {
        let (requests, mut ends, mut look) = state?;
        // A job has ended, or the time is up. Both mean to look again.
        let _ = tokio::time::timeout(LOOK_EVERY, ends.changed()).await;
        let (news, look) = ask(&requests, move |driver| (look(driver), look)).await?;
        let News { items, is_last } = news?;
        Some((items, (!is_last).then_some((requests, ends, look))))
    });
    found.flat_map(stream::iter)
}
