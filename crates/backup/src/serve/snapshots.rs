//! Records, lists, compares and deletes snapshots.

use super::{
    body::Body,
    failure,
    files::{LostPacks, with_extents},
};
use pocketmesh_api::{
    Answer, Chunks, Failure,
    snapshot::{
        self as api, Baseline, CompareSnapshots, RecordSnapshot, SnapshotChange,
        SnapshotDifference, SnapshotSource,
    },
    storage::{ListStored, ROWS_MAX, StoredFile},
};
use pocketmesh_io::blocking;
use pocketmesh_storage::{
    Locker,
    snapshots::{self, Contents, Difference, Item, Recording, Row, Snapshot, Source},
};
use pocketmesh_types::{UnixTime, limits, text::excerpt};
use std::sync::Arc;

const PROBLEM_CHARS_MAX: usize = 200;
/// The path of a problem may be too long to be stored.
const ROW_BYTES_MAX: usize = 4 * limits::STORED_PATH_BYTES_MAX;

fn shown(snapshot: Snapshot, is_damaged: bool) -> api::Snapshot {
    let record = snapshot.record;
    api::Snapshot {
        id: snapshot.id,
        time: record.time,
        device: record.source.device,
        source: record.source.place,
        path: record.source.path,
        files: record.files,
        bytes: record.bytes,
        unread: record.unread,
        added: record.changes.added,
        replaced: record.changes.replaced,
        vanished: record.changes.vanished,
        keep: record.keep.to_string(),
        hold: snapshot.hold,
        is_pending: snapshot.is_pending,
        is_damaged,
    }
}

/// It blocks.
pub fn all(locker: &Locker) -> Answer<Vec<api::Snapshot>> {
    let all = locker.view(Snapshot::all).map_err(failure)?;
    let damaged = snapshots::damaged(locker);
    let show = |it: Snapshot| {
        let is_damaged = damaged.contains(&it.id);
        shown(it, is_damaged)
    };
    Ok(all.into_iter().map(show).collect())
}

pub async fn list(locker: Arc<Locker>, (): ()) -> Answer<Vec<api::Snapshot>> {
    blocking(move || all(&locker)).await
}

fn source_of(locker: &Locker, SnapshotSource { source, path }: SnapshotSource) -> Answer<Source> {
    locker.check_writer().map_err(failure)?;
    Ok(Source {
        device: locker.tenancy().outline().writer,
        place: source,
        path,
    })
}

pub async fn baseline(locker: Arc<Locker>, source: SnapshotSource) -> Answer<Baseline> {
    let source = source_of(&locker, source)?;
    let previous = locker.view(|index| Snapshot::previous(index, &source));
    Ok(Baseline {
        previous: previous.map_err(failure)?.map(|(it, _)| shown(it, false)),
        // A deed's term is its time.
        writer_since: UnixTime(locker.tenancy().outline().term),
    })
}

pub async fn record(locker: Arc<Locker>, lines: Chunks) -> Answer<api::Snapshot> {
    let mut body = Body::new(lines);
    let request: RecordSnapshot = body.required_line().await?;
    let keep = request.keep.parse();
    let keep = keep.map_err(|why| Failure::malformed("keep", why))?;
    let source = source_of(&locker, request.of)?;
    let mut recording = Recording::new(&locker, source, keep, request.utc_offset);
    for done in (0..request.rows).step_by(ROWS_MAX) {
        let mut rows = Vec::new();
        for _ in 0..ROWS_MAX.min(request.rows - done) {
            rows.push(row_of(body.required_line().await?)?);
        }
        let push = move || {
            rows.into_iter().try_for_each(|row| recording.push(row))?;
            Ok(recording)
        };
        recording = blocking(push).await.map_err(failure)?;
    }
    let id = recording.finish().await.map_err(failure)?;
    let made = list(locker, ()).await?.into_iter().find(|it| it.id == id);
    made.ok_or_else(|| Failure::internal("another command has deleted the new snapshot"))
}

fn row_of(file: StoredFile) -> Answer<Row> {
    if file.path.len() + file.etag.len() > ROW_BYTES_MAX || file.path.contains('\0') {
        return Err(Failure::malformed("path", "it is too long, or has a zero"));
    }
    Ok(Row {
        path: file.path,
        len: file.len,
        etag: file.etag,
        mode: file.mode,
        modified: file.modified,
        problem: file.problem.map(|why| excerpt(&why, PROBLEM_CHARS_MAX)),
    })
}

fn file_of(Item { row, extents }: Item, lost: &LostPacks) -> StoredFile {
    StoredFile {
        path: row.path,
        len: row.len,
        etag: row.etag,
        mode: row.mode,
        modified: row.modified,
        problem: row.problem,
        ..with_extents(&extents, lost)
    }
}

pub(super) fn contents(locker: &Locker, id: &str) -> Answer<Contents> {
    let found = locker.view(|index| Contents::of(index, id));
    found.flatten().map_err(failure)
}

/// One page of a listing. It blocks.
pub(super) fn files(
    contents: &Contents,
    request: &ListStored,
    lost: &LostPacks,
) -> Vec<StoredFile> {
    let ListStored { prefix, after, .. } = request;
    let mut items = contents.starting_at(prefix.max(after).clone());
    let mut rows = Vec::new();
    while rows.len() < ROWS_MAX
        && let Some(item) = items.next().filter(|it| it.row.path.starts_with(prefix))
    {
        let mut row = file_of(item, lost);
        let slash = row.path[prefix.len()..].find('/');
        if let Some(slash) = slash.filter(|_| !request.recursive) {
            let path = row.path[..=prefix.len() + slash].to_owned();
            // `0` is the character after `/`.
            items = contents.starting_at(format!("{}0", &path[..path.len() - 1]));
            if path != row.path {
                row = StoredFile {
                    path,
                    ..StoredFile::default()
                };
            }
        }
        rows.extend((row.path > *after).then_some(row));
    }
    rows
}

pub async fn compare(
    locker: Arc<Locker>,
    request: CompareSnapshots,
) -> Answer<Vec<SnapshotDifference>> {
    let from = contents(&locker, &request.from)?;
    let to = contents(&locker, &request.to)?;
    let lost = locker.tenancy().lost_packs();
    let compare = move || {
        let differences = from.compare(&to, &request.after);
        let rows = differences.filter_map(|it| difference(it, &lost));
        rows.take(ROWS_MAX).collect()
    };
    Ok(blocking(compare).await)
}

fn difference(found: Difference, lost: &LostPacks) -> Option<SnapshotDifference> {
    let before = found.before.map(|item| file_of(item, lost));
    let after = found.after.map(|item| file_of(item, lost));
    let change = match (&before, &after) {
        (_, None) => SnapshotChange::Removed,
        (_, Some(new)) if new.problem.is_some() => SnapshotChange::Unread,
        (None, _) => SnapshotChange::Added,
        (Some(old), _) if old.problem.is_some() => SnapshotChange::Added,
        (Some(old), Some(new)) if old.etag != new.etag => SnapshotChange::Changed,
        (Some(old), Some(new)) if old.mode == new.mode && new.path.ends_with('/') => return None,
        _ => SnapshotChange::Metadata,
    };
    Some(SnapshotDifference {
        path: before.as_ref().or(after.as_ref())?.path.clone(),
        change,
        before,
        after,
    })
}

pub async fn accept(locker: Arc<Locker>, ids: Vec<String>) -> Answer<()> {
    snapshots::release(&locker, ids).await.map_err(failure)
}

pub async fn forget(locker: Arc<Locker>, ids: Vec<String>) -> Answer<()> {
    snapshots::forget(&locker, ids).await.map_err(failure)
}
