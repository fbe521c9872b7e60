//! Takes the files that a command sends.

use super::{body::Body, extents::with_extents, failure, path_of};
use pocketmesh_api::{Answer, Chunks, Failure};
use pocketmesh_storage::{
    Bulk, Entry, Layout, Locker, PART_BYTES, SOURCE, Upload,
    snapshots::{ASIDE, staging},
};
use pocketmesh_storage_api::storage::{BATCH_BYTES_MAX, PutStored, RESUMABLE_BYTES, ROWS_MAX};
use pocketmesh_types::limits;
use std::sync::Arc;

const _: () = assert!(RESUMABLE_BYTES == PART_BYTES);

fn destination(request: &PutStored) -> Answer<String> {
    let path = path_of(&request.path)?;
    match &request.backup {
        Some(top) => staging::path_in(top, path)
            .ok_or_else(|| Failure::malformed("backup", "the path must begin with it")),
        None if request.aside => Ok([ASIDE, path].concat()),
        None => Ok(path.into()),
    }
}

fn entry_of(request: &PutStored) -> Answer<Entry> {
    let parse = |text: &String| {
        let (seconds, nanos) = text.split_once(':')?;
        Some((
            seconds.parse().ok()?,
            nanos.parse().ok().filter(|&nanos| nanos < 1_000_000_000)?,
        ))
    };
    let modified = request
        .modified
        .as_ref()
        .map(|text| parse(text).ok_or("write SECONDS:NANOSECONDS"));
    let modified = modified
        .transpose()
        .map_err(|why| Failure::malformed("time", why))?;
    let source = request.source.as_ref();
    if source.is_some_and(|it| it.len() > limits::STORED_PATH_BYTES_MAX) {
        return Err(Failure::malformed("source", "it is too long for a path"));
    }
    let header = source.map(|source| (SOURCE.to_owned(), source.clone()));
    Ok(Entry {
        mode: request.mode,
        modified,
        headers: header.into_iter().collect(),
        ..Entry::default()
    })
}

pub async fn one(locker: Arc<Locker>, (request, body): (PutStored, Chunks)) -> Answer<()> {
    stream(&locker, &request, body).await.map(drop)
}

async fn stream(locker: &Arc<Locker>, request: &PutStored, body: Chunks) -> Answer<String> {
    let digits = request.holes.iter().flat_map(|it| it.bytes());
    let layout = Layout {
        offset: request.offset,
        len: request.len,
        holes: digits.map(|digit| digit == b'1').collect(),
    };
    let put = locker.put(destination(request)?, entry_of(request)?, layout, body);
    put.await.map_err(failure)
}

pub async fn many(locker: Arc<Locker>, files: Chunks) -> Answer<Vec<String>> {
    let mut body = Body::new(files);
    let mut bulk = Bulk::default();
    let mut room = BATCH_BYTES_MAX;
    let mut count = 0;
    while let Some(request) = body.line::<PutStored>().await? {
        if count == 0 && request.len > room {
            return Ok(vec![stream(&locker, &request, body.rest()).await?]);
        }
        if count == ROWS_MAX || request.len > room || request.offset > 0 {
            return Err(Failure::malformed(
                "body",
                "it takes 2,000 whole files with 8 MiB in all",
            ));
        }
        count += 1;
        room -= request.len;
        let bytes = body.bytes(request.len).await?;
        bulk.add(destination(&request)?, entry_of(&request)?, bytes)
            .map_err(failure)?;
    }
    bulk.store(&locker).await.map_err(failure)
}

pub async fn offset(locker: Arc<Locker>, request: PutStored) -> Answer<u64> {
    Ok(parts(locker, request).await?.len() as u64 * PART_BYTES)
}

/// The list ends before the first part that is missing or lost.
pub async fn parts(locker: Arc<Locker>, request: PutStored) -> Answer<Vec<String>> {
    let upload = Upload::of_file(&destination(&request)?, request.len, &entry_of(&request)?);
    let lost_packs = locker.tenancy().lost_packs();
    let mut parts = locker.view(|index| upload.parts(index)).map_err(failure)?;
    Ok((0..)
        .map_while(|number| parts.remove(&number))
        .take_while(|part| !with_extents(&part.entry.extents, &lost_packs).is_lost)
        .map(|part| part.entry.etag)
        .collect())
}
