//! Lists, reads and removes stored files.

use super::{
    extents::{LostPacks, with_extents},
    failure, path_of, snapshots,
};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::{Answer, Chunks, Failure};
use pocketmesh_io::blocking;
use pocketmesh_storage::{
    Entry, Error, Extent, File, Index, Listed, Locker, Query, SOURCE, View, check_path,
};
use pocketmesh_storage_api::storage::{GetStored, ListStored, ROWS_MAX, ReadStored, StoredFile};
use std::{io, sync::Arc};

fn row(
    File {
        path,
        stored,
        entry,
        attributes,
        is_only_backed_up,
    }: File,
    lost: &LostPacks,
) -> StoredFile {
    StoredFile {
        path,
        len: entry.size(),
        stored: Some(stored),
        source: entry.headers.get(SOURCE).cloned(),
        etag: entry.etag,
        mode: entry.mode,
        modified: entry.modified,
        is_only_backed_up,
        attributes: attributes.map(|it| snapshots::shown_attributes(*it)),
        ..with_extents(&entry.extents, lost)
    }
}

pub async fn list(locker: Arc<Locker>, request: ListStored) -> Answer<Vec<StoredFile>> {
    let lost = locker.tenancy().lost_packs();
    let Some(id) = &request.snapshot else {
        if request.prefix.contains('\0') {
            return Ok(Vec::new());
        }
        let list = if request.versions { versions } else { files };
        let look = move || locker.view(|index| list(index, &request, &lost));
        return blocking(look).await.map_err(failure);
    };
    if request.versions || request.at.is_some() {
        return Err(Failure::malformed(
            "snapshot",
            "it has neither versions nor times",
        ));
    }
    let contents = snapshots::contents(&locker, id)?;
    Ok(blocking(move || snapshots::files(&contents, &request, &lost)).await)
}

fn view_of<'a>(index: &'a Index, request: &ListStored) -> View<'a> {
    let at = request.at.filter(|_| !request.versions);
    if request.stored_only {
        View::stored(index, at)
    } else if request.with_former {
        View::new(index, &request.prefix, at).with_former()
    } else {
        View::new(index, &request.prefix, at)
    }
}

fn files(index: &Index, request: &ListStored, lost: &LostPacks) -> Vec<StoredFile> {
    let query = Query {
        prefix: &request.prefix,
        after: &request.after,
        delimiter: (!request.recursive).then_some("/"),
        at: request.at,
    };
    let rows = view_of(index, request)
        .list(query)
        .map(|listed| match listed {
            Listed::File(file) => row(file, lost),
            Listed::Prefix(path) => StoredFile {
                path,
                ..StoredFile::default()
            },
        });
    rows.take(ROWS_MAX).collect()
}

fn versions(index: &Index, request: &ListStored, lost: &LostPacks) -> Vec<StoredFile> {
    let mut rows = Vec::new();
    let mut paths = view_of(index, request).versions(&request.prefix, &request.after);
    while rows.len() < ROWS_MAX
        && let Some(files) = paths.next()
    {
        rows.extend(
            files
                .into_iter()
                .take(ROWS_MAX)
                .map(|(file, removed)| StoredFile {
                    removed,
                    ..row(file, lost)
                }),
        );
    }
    rows
}

pub async fn read_one(locker: Arc<Locker>, request: GetStored) -> Answer<Chunks> {
    let files = vec![request];
    read(locker, ReadStored { files, offset: 0 }).await
}

pub async fn read(locker: Arc<Locker>, request: ReadStored) -> Answer<Chunks> {
    let this = Arc::clone(&locker);
    let joined = blocking(move || join(&this, &request.files)).await?;
    let mut bytes = locker.read(joined.slice(request.offset..u64::MAX));
    // Once the answer has begun, a failure can only cut it.
    let first = bytes.try_next().await.map_err(failure)?;
    Ok(stream::iter(first.map(Ok))
        .chain(bytes)
        .map_err(io::Error::other)
        .boxed())
}

/// An entry with the bytes of all these files. It blocks.
fn join(locker: &Locker, files: &[GetStored]) -> Answer<Entry> {
    let mut joined = Entry::default();
    for some in files.chunk_by(|one, next| one.snapshot == next.snapshot) {
        for (file, extents) in some.iter().zip(find(locker, some)?) {
            let absent = || failure(Error::NotFound(file.path[1..].escape_debug().to_string()));
            let entry = Entry {
                extents: extents.ok_or_else(absent)?,
                ..Entry::default()
            };
            for extent in entry.slice(file.offset..u64::MAX) {
                joined.push(extent);
            }
        }
    }
    Ok(joined)
}

/// The extents of files that are all of one snapshot, or of none.
fn find(locker: &Locker, files: &[GetStored]) -> Answer<Vec<Option<Vec<Extent>>>> {
    let paths: Vec<_> = files
        .iter()
        .map(|it| path_of(&it.path))
        .collect::<Answer<_>>()?;
    if let Some(id) = &files[0].snapshot {
        let items = snapshots::contents(locker, id)?.find(&paths).into_iter();
        let read = items.map(|item| item.filter(|it| it.row.problem.is_none()));
        return Ok(read.map(|item| Some(item?.extents)).collect());
    }
    let look = |index: &Index| {
        let present = View::new(index, "", None);
        // In this order, each page of a snapshot is decoded once.
        let mut sorted = Vec::from_iter(paths.iter().zip(files).enumerate());
        sorted.sort_by_key(|(_, (path, _))| **path);
        let mut found = vec![None; files.len()];
        for (place, (path, file)) in sorted {
            let entry = match &file.etag {
                Some(etag) => with_etag(&present, path, etag),
                None => index.get(path, file.at).map(|it| it.entry),
            };
            found[place] = entry.map(|it| it.extents);
        }
        found
    };
    locker.view(look).map_err(failure)
}

fn with_etag(view: &View<'_>, path: &str, etag: &str) -> Option<Entry> {
    let shown = view.get(path).map(|it| it.entry);
    shown
        .into_iter()
        .chain(view.entries_of(path))
        .find(|it| it.etag == etag)
}

pub async fn remove(locker: Arc<Locker>, paths: Vec<String>) -> Answer<()> {
    let remove = |index: &Index| {
        paths.iter().try_for_each(|path| check_path(path))?;
        Ok(index.removals(paths))
    };
    locker.change(None, remove).await.map(drop).map_err(failure)
}
