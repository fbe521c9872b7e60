//! Streams a job's provisional output, and then compares it with the final one.
//! specs/protocol/leases.md §6.

use super::{
    live,
    server::{ControlServer, ask},
};
use crate::{
    compute::results::{FilteredResults, ResultFilter, stdout_of},
    control::stream::pieces,
    driver::Driver,
};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::{Answer, Chunks, Code, Failure};
use pocketmesh_blobs::Store;
use pocketmesh_host::answers::stopping;
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::JobId;
use std::io::{self, Read};

/// Answers [`FOLLOW_PROVISIONAL`](pocketmesh_api::result::FOLLOW_PROVISIONAL).
pub(super) async fn stdout(server: &ControlServer, id: JobId) -> Answer<Chunks> {
    let open = move |driver: &Driver| {
        let job = driver
            .peer()
            .jobs()
            .shown(&id)
            .ok_or_else(|| Failure::no_job(&id))?;
        if !job.spec().stream {
            let message = format!("job {} was submitted without `stream`", id.short());
            return Err(Failure::new(Code::NotFound, message));
        }
        let transcript = driver.compute().transcript(job);
        Ok(transcript.unwrap_or_default().reader())
    };
    let reader = server.with_driver(open).await??;
    let state = Some((
        reader,
        server.requests.clone(),
        server.store.clone(),
        live::permit(server)?,
    ));
    let parts = stream::try_unfold(state, move |state| async move {
        let Some((mut reader, requests, store, permit)) = state else {
            return Ok(None);
        };
        if let Some(piece) = reader.next().await {
            let item = stream::iter([Ok(piece.into())]);
            return Ok(Some((
                item.boxed(),
                Some((reader, requests, store, permit)),
            )));
        }
        let finals = ask(&requests, move |driver| finals_of(driver, &id)).await;
        let finals = finals.ok_or_else(stopping)??;
        let rest = spawn_blocking(move || rest(&finals, &store, &id, &reader.into_read()));
        Answer::Ok(Some((rest.await.map_err(Failure::internal)??, None)))
    });
    Ok(parts.map_err(io::Error::other).try_flatten().boxed())
}

fn finals_of(driver: &Driver, id: &JobId) -> Answer<FilteredResults> {
    let job = driver
        .peer()
        .jobs()
        .get(id)
        .ok_or_else(|| Failure::no_job(id))?;
    let finals = ResultFilter::finals(job.finals());
    Ok(driver.compute().results().filtered(finals))
}

/// What a reader that got the bytes `shown` still lacks of the final output. Blocks on the disk.
fn rest(finals: &FilteredResults, store: &Store, id: &JobId, shown: &[u8]) -> Answer<Chunks> {
    let result = finals.get(id, 0).map_err(Failure::internal)?;
    let Some(result) = result.filter(|result| result.outcome.is_some()) else {
        let message = format!("job {} ended without a result", id.short());
        return Err(Failure::new(Code::NoResult, message));
    };
    let mut stdout = stdout_of(&result, store).map_err(Failure::internal)?;
    let mut start = Vec::new();
    (&mut stdout)
        .take(shown.len() as u64)
        .read_to_end(&mut start)
        .map_err(Failure::internal)?;
    // Bytes cannot be taken back, so the download breaks off.
    if start != shown {
        return Err(Failure::new(Code::Retracted, "the output so far was wrong"));
    }
    Ok(pieces(Box::new(move || Ok(stdout))))
}
