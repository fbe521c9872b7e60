//! Chooses the files of a `get` that names no snapshot. specs/protocol/backups.md §6.
//!
//! A backed-up folder is its last snapshot. Whatever else the storage shows in it is of another
//! time, so `get` reports that as a problem, and neither mixes it in nor hides it.

use crate::{
    Error, Result, Store,
    listing::{self, Cursor, Found, View, covers},
    paths,
};
use pocketmesh_storage_api::{snapshot::Snapshot, storage::StoredFile};
use pocketmesh_types::UnixTime;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashSet},
};

pub struct Latest {
    pub found: Found,
    /// Whether the path is no longer in its folder, and comes from an earlier or unfinished backup.
    pub is_former: bool,
    /// Why the files are not all that the storage has of the path.
    pub problems: Vec<String>,
}

/// What a person means by a path, now or at an earlier time.
pub async fn find(store: &dyn Store, path: &str, at: Option<UnixTime>) -> Result<Latest> {
    let view = View {
        at,
        ..View::default()
    };
    let present = listing::find(store, path, true, view).await;
    let is_absent = matches!(present, Err(Error::Usage(_)));
    // `ls --versions` has times for the files of unfinished backups too.
    let is_version = at.is_some() && present.as_ref().is_ok_and(|it| it.folder.is_none());
    if (is_absent || is_version)
        && let Some(found) = former(store, path, at).await?
    {
        let mut problems = Vec::new();
        if is_absent {
            problems.extend(unread_version(store, path, &found, at).await?);
        }
        return Ok(Latest {
            found,
            is_former: is_absent,
            problems,
        });
    }
    let mut found = present?;
    let mut problems = Vec::new();
    if let Some(folder) = &found.folder {
        problems = take_snapshots(store, folder, at, &mut found.files).await?;
    }
    Ok(Latest {
        found,
        is_former: false,
        problems,
    })
}

/// The snapshots that count now, or at an earlier time. The oldest comes first.
async fn snapshots_until(store: &dyn Store, at: Option<UnixTime>) -> Result<Vec<Snapshot>> {
    let mut all = match at {
        Some(_) => store.readable_snapshots().await?,
        None => store.snapshots().await?,
    };
    all.retain(|snapshot| at.is_none_or(|at| snapshot.time <= at));
    all.sort_by_key(|snapshot| snapshot.order);
    Ok(all)
}

/// A problem if the last snapshot lacks a path only because its run could not read it. Then the
/// owner has not deleted it, and the `former` version may be out of date.
async fn unread_version(
    store: &dyn Store,
    path: &str,
    former: &Found,
    at: Option<UnixTime>,
) -> Result<Option<String>> {
    let path = paths::typed(path);
    let all = snapshots_until(store, at).await?;
    let last = all.iter().rfind(|snapshot| covers(snapshot, path));
    let is_later = |last: &Snapshot| former.files.iter().any(|it| it.stored > Some(last.time));
    let Some(last) = last.filter(|last| last.unread > 0 && !is_later(last)) else {
        return Ok(None);
    };
    let rows = match listing::find(store, path, false, View::of(last)).await {
        Err(Error::Usage(_)) => return Ok(None),
        found => found?.files,
    };
    let why = rows.into_iter().next().and_then(|row| row.problem);
    Ok(why.map(|why| {
        format!(
            "the last version of {path}, which the backup could not read ({why}); --snapshot \
             names an earlier one"
        )
    }))
}

/// The last version of a file in any backup, or a folder as the last snapshot with it has it.
async fn former(store: &dyn Store, path: &str, at: Option<UnixTime>) -> Result<Option<Found>> {
    let view = View {
        at,
        snapshot: None,
        with_former: true,
    };
    let found = match listing::find(store, path, false, view).await {
        Err(Error::Usage(_)) => return Ok(None),
        found => found?,
    };
    let Some(folder) = found.folder else {
        return Ok(Some(found));
    };
    if at.is_some() {
        return Ok(None);
    }
    let mut all = store.snapshots().await?;
    all.sort_by_key(|it| Reverse(it.order));
    for snapshot in all.iter().filter(|it| covers(it, &folder)) {
        let view = View::of(snapshot);
        if listing::has(store, &folder, &view).await? {
            return listing::find(store, &folder, true, view).await.map(Some);
        }
    }
    Ok(None)
}

/// Replaces what the storage shows of each backed-up folder with its last snapshot.
async fn take_snapshots(
    store: &dyn Store,
    folder: &str,
    at: Option<UnixTime>,
    files: &mut Vec<StoredFile>,
) -> Result<Vec<String>> {
    let all = snapshots_until(store, at).await?;
    let lasts = BTreeMap::from_iter(all.iter().map(|it| (&*it.path, it)));
    let lasts = Vec::from_iter(lasts.into_values());
    let mut problems = Vec::new();
    let mut taken = Vec::new();
    // The inner ones take their files first.
    for snapshot in sources(store, folder, &lasts).await?.into_iter().rev() {
        let prefix = folder.max(&snapshot.path);
        let mut rows = Cursor::under(store, prefix, &View::of(snapshot))
            .all()
            .await?;
        if rows.is_empty() {
            continue;
        }
        let shown = Vec::from_iter(files.extract_if(.., |it| covers(snapshot, &it.path)));
        let apart = Vec::from_iter(shown.iter().filter(|it| is_apart(it, &rows)));
        if is_stored_folder(&shown, &apart, snapshot) {
            taken.extend(shown);
            continue;
        }
        if let Some(files) = paths::some(apart.iter().map(|it| &*it.path)) {
            problems.push(format!(
                "{files} that the last snapshot, {}, lacks in that version; fetch them by their \
                 names, and remove those that you do not need with `storage rm`",
                snapshot.id
            ));
        }
        // A later backup of an inner folder hides files too, but only the owner removes any.
        let later = Vec::from_iter(lasts.iter().filter(|it| it.order > snapshot.order));
        let paths = HashSet::<_>::from_iter(shown.iter().map(|it| &it.path));
        rows.retain(|row| {
            row.problem.is_some()
                || paths.contains(&row.path)
                || later.iter().any(|it| covers(it, &row.path))
        });
        for row in &mut rows {
            row.is_only_backed_up = true;
        }
        taken.append(&mut rows);
    }
    let is_waiting = |it: &&StoredFile| it.is_only_backed_up && it.attributes.is_none();
    if let Some(waiting) = paths::some(files.iter().filter(is_waiting).map(|it| &*it.path)) {
        problems.push(format!(
            "the rest of a backup that has not finished, and has stored only {waiting}"
        ));
    }
    files.extend(taken);
    files.sort_by(|one, other| one.path.cmp(&other.path));
    Ok(problems)
}

/// The snapshots that make up a folder, the outer ones first. `lasts` is sorted by path.
async fn sources<'a>(
    store: &dyn Store,
    folder: &str,
    lasts: &[&'a Snapshot],
) -> Result<Vec<&'a Snapshot>> {
    let mut around = Vec::from_iter(lasts.iter().copied().filter(|it| covers(it, folder)));
    around.sort_by_key(|it| Reverse(it.order));
    let mut sources = Vec::from_iter(around.first().copied());
    for earlier in around {
        // A snapshot that has left a folder out does not replace that folder's own backup.
        if earlier.path.len() > sources[0].path.len()
            && !listing::has_inside(store, sources[0], &earlier.path).await?
        {
            sources[0] = earlier;
        }
    }
    let is_below = |it: &&Snapshot| it.path.starts_with(folder) && it.path != folder;
    for inner in lasts.iter().copied().filter(is_below) {
        let is_in_outer = match sources.iter().rfind(|it| covers(it, &inner.path)) {
            Some(outer) => {
                let mut rows = Cursor::under(store, &inner.path, &View::of(outer));
                rows.next().await?.is_some_and(|it| covers(inner, &it.path))
            }
            None => false,
        };
        if !is_in_outer {
            sources.push(inner);
        }
    }
    Ok(sources)
}

/// Whether a file is not among the sorted rows of a snapshot, or has other contents there.
fn is_apart(file: &StoredFile, rows: &[StoredFile]) -> bool {
    let at = rows.binary_search_by_key(&&file.path, |row| &row.path);
    paths::is_file(&file.path) && !at.is_ok_and(|at| rows[at].etag == file.etag)
}

/// Whether `put` has stored the whole folder, during or after the run of a snapshot.
fn is_stored_folder(shown: &[StoredFile], apart: &[&StoredFile], snapshot: &Snapshot) -> bool {
    let is_later = |it: &&StoredFile| it.stored > Some(snapshot.time);
    let is_replaced = !apart.is_empty() && apart.iter().all(is_later);
    // Only the files of snapshots have attributes.
    let has_no_rows = shown.iter().all(|it| it.attributes.is_none());
    shown.iter().all(|it| !it.is_only_backed_up) && (is_replaced || has_no_rows)
}
