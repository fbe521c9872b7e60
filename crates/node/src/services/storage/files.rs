//! The requests for stored files.

use super::{
    Host,
    handlers::{failure, locker},
};
use crate::answers::in_pieces;
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::{
    Answer, Api, Chunks, Failure,
    endpoint::Items,
    storage::{self as api, Exported, ExportedBlock, GetStored, ListStored, PutStored, StoredFile},
};
use pocketmesh_storage::{
    Entry, Error, Extent, File, Index, Listed, PART_BYTES, Query, Upload, check_path,
};
use pocketmesh_types::limits;
use std::{collections::HashSet, io, sync::Arc};

/// The header of a folder's entry that has its source. The colon keeps it out of S3.
const SOURCE: &str = ":source";

const _: () = assert!(api::RESUMABLE_BYTES == PART_BYTES);

pub(super) fn register(api: &mut Api, host: &Arc<Host>) {
    api.on(api::LIST_STORED, host, list);
    api.on(api::PUT_STORED, host, put);
    api.on(api::GET_STORED_OFFSET, host, offset);
    api.on(api::GET_STORED_PARTS, host, parts);
    api.on(api::CANCEL_STORED, host, cancel);
    api.on(api::GET_STORED, host, get);
    api.on(api::REMOVE_STORED, host, remove);
    api.on(api::EXPORT_STORAGE, host, export);
    api.on(api::GET_EXPORTED, host, exported);
}

/// Without the slash, a query would take the name `007` for a number.
fn path_of(text: &str) -> Answer<&str> {
    let path = text
        .strip_prefix('/')
        .ok_or_else(|| Failure::malformed("path", "it must begin with /"))?;
    check_path(path).map(|()| path).map_err(failure)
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

fn is_lost(entry: &Entry, lost_packs: &HashSet<u64>) -> bool {
    entry
        .extents
        .iter()
        .any(|Extent(pack, ..)| lost_packs.contains(pack))
}

async fn list(host: &Host, request: ListStored) -> Answer<Vec<StoredFile>> {
    let ListStored {
        prefix,
        after,
        recursive,
        versions,
        at,
    } = &request;
    let query = Query {
        prefix,
        after,
        delimiter: (!recursive).then_some("/"),
        at: *at,
    };
    let locker = locker(host).await?;
    let lost_packs = locker.tenancy().lost_packs();
    let row = |listed| match listed {
        Listed::Prefix(path) => StoredFile {
            path,
            ..StoredFile::default()
        },
        Listed::File(File {
            path,
            stored,
            entry,
        }) => StoredFile {
            path,
            len: entry.size(),
            stored: Some(stored),
            source: entry.headers.get(SOURCE).cloned(),
            is_lost: is_lost(&entry, &lost_packs),
            etag: entry.etag,
            mode: entry.mode,
            modified: entry.modified,
            removed: None,
        },
    };
    locker
        .view(|index| {
            if !versions {
                return index.list(query).take(api::ROWS_MAX).map(row).collect();
            }
            let mut rows = Vec::new();
            let mut paths = index.versions(prefix, after);
            while rows.len() < api::ROWS_MAX
                && let Some(files) = paths.next()
            {
                rows.extend(files.take(api::ROWS_MAX).map(|(file, removed)| StoredFile {
                    removed,
                    ..row(Listed::File(file))
                }));
            }
            rows
        })
        .map_err(failure)
}

async fn put(host: &Host, (request, body): (PutStored, Chunks)) -> Answer<()> {
    let path = path_of(&request.path)?.to_owned();
    locker(host)
        .await?
        .put(path, entry_of(&request)?, request.offset..request.len, body)
        .await
        .map_err(failure)
}

async fn offset(host: &Host, request: PutStored) -> Answer<u64> {
    Ok(parts(host, request).await?.len() as u64 * PART_BYTES)
}

/// The list ends before the first part that is missing or lost.
async fn parts(host: &Host, request: PutStored) -> Answer<Vec<String>> {
    let upload = Upload::of_file(path_of(&request.path)?, request.len, &entry_of(&request)?);
    let locker = locker(host).await?;
    let lost_packs = locker.tenancy().lost_packs();
    let mut parts = locker.view(|index| upload.parts(index)).map_err(failure)?;
    Ok((0..)
        .map_while(|number| parts.remove(&number))
        .take_while(|part| !is_lost(&part.entry, &lost_packs))
        .map(|part| part.entry.etag)
        .collect())
}

async fn cancel(host: &Host, (): ()) -> Answer<u64> {
    let paths = locker(host).await?.cancel().await.map_err(failure)?;
    Ok(paths as u64)
}

async fn get(host: &Host, request: GetStored) -> Answer<Chunks> {
    let locker = locker(host).await?;
    let path = path_of(&request.path)?;
    let file = locker
        .view(|index| index.get(path, request.at))
        .map_err(failure)?;
    let file = file.ok_or_else(|| failure(Error::NotFound(path.escape_debug().to_string())))?;
    let mut bytes = locker.read(file.entry.slice(request.offset..u64::MAX));
    // Once the answer has begun, a failure can only cut it.
    let first = bytes.try_next().await.map_err(failure)?;
    Ok(stream::iter(first.map(Ok))
        .chain(bytes)
        .map_err(io::Error::other)
        .boxed())
}

async fn remove(host: &Host, paths: Vec<String>) -> Answer<()> {
    let remove = |index: &Index| {
        paths.iter().try_for_each(|path| check_path(path))?;
        let present = paths
            .into_iter()
            .filter(|path| index.get(path, None).is_some());
        Ok(present.map(|path| index.change(path, None)).collect())
    };
    locker(host)
        .await?
        .change(None, remove)
        .await
        .map(drop)
        .map_err(failure)
}

async fn export(host: &Host, (): ()) -> Answer<Items<Exported>> {
    let (papers, blocks) = locker(host).await?.tenancy().export().map_err(failure)?;
    let blocks = blocks.into_iter().map(|block| {
        Exported::Block(ExportedBlock {
            hash: block.hash,
            len: block.file_len,
            pack: block.pack,
        })
    });
    Ok(stream::iter(blocks.chain([Exported::Papers(papers)]).map(Ok)).boxed())
}

async fn exported(host: &Host, block: ExportedBlock) -> Answer<Chunks> {
    locker(host)
        .await?
        .tenancy()
        .export_block(block.hash, block.pack)
        .await
        .map(in_pieces)
        .map_err(failure)
}
