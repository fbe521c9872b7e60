//! Records, lists, compares and deletes snapshots.

use super::{
    body::Body,
    extents::{LostPacks, with_extents},
    failure,
};
use pocketmesh_api::{Answer, Chunks, Failure};
use pocketmesh_io::blocking;
use pocketmesh_storage::{
    Index, Locker,
    snapshots::{
        self, Attributes, Contents, Difference, Item, Keep, Recording, Row, Run, Snapshot, Source,
    },
};
use pocketmesh_storage_api::{
    snapshot::{
        self as api, Baseline, CompareSnapshots, PruneSnapshots, RecordSnapshot, SnapshotChange,
        SnapshotDifference, SnapshotSource, SnapshotView,
    },
    storage::{FileAttributes, ListStored, ROWS_MAX, StoredFile},
};
use pocketmesh_types::{UnixTime, limits, text::excerpt};
use std::{collections::HashSet, sync::Arc};

const PROBLEM_CHARS_MAX: usize = 200;
/// The path of a problem may be too long to be stored. A row has a link and attributes too.
const ROW_BYTES_MAX: usize = 6 * limits::STORED_PATH_BYTES_MAX;

fn shown(snapshot: Snapshot, is_damaged: bool) -> api::Snapshot {
    let record = snapshot.record;
    api::Snapshot {
        id: snapshot.id,
        series: record.series.clone(),
        order: record.order.0,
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
        is_kept: snapshot.is_kept,
        pruned: snapshot.pruned,
    }
}

/// It blocks.
pub fn all(locker: &Locker) -> Answer<Vec<api::Snapshot>> {
    show_all(locker, Snapshot::all)
}

fn show_all(locker: &Locker, find: fn(&Index) -> Vec<Snapshot>) -> Answer<Vec<api::Snapshot>> {
    let all = locker.view(find).map_err(failure)?;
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

pub async fn list_readable(locker: Arc<Locker>, (): ()) -> Answer<Vec<api::Snapshot>> {
    blocking(move || show_all(&locker, Snapshot::with_pruned)).await
}

fn keep_of(text: &str) -> Answer<Keep> {
    text.parse().map_err(|why| Failure::malformed("keep", why))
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
    let previous =
        locker.view(|index| Snapshot::previous(index, &Snapshot::series_of(index, &source)));
    Ok(Baseline {
        previous: previous.map_err(failure)?.map(|(it, _)| shown(it, false)),
        // A deed's term is its time.
        writer_since: UnixTime(locker.tenancy().outline().term),
        writer: Some(source.device),
    })
}

pub async fn record(locker: Arc<Locker>, lines: Chunks) -> Answer<api::Snapshot> {
    let mut body = Body::new(lines);
    let request: RecordSnapshot = body.required_line().await?;
    let mut valid_databases = HashSet::<String>::new();
    for _ in 0..request.databases {
        valid_databases.insert(body.required_line().await?);
    }
    let run = Run {
        valid_databases,
        keep: keep_of(&request.keep)?,
        source: source_of(&locker, request.of)?,
        series: request.series,
        utc_offset: request.utc_offset,
        is_in_view: matches!(request.view, SnapshotView::Replacing),
    };
    let mut recording = Recording::new(&locker, run).map_err(failure)?;
    for done in (0..request.rows).step_by(ROWS_MAX) {
        let mut rows = Vec::new();
        for _ in 0..ROWS_MAX.min(request.rows - done) {
            rows.push(row_of(body.required_line().await?)?);
        }
        let push = move || recording.push(rows).map(|()| recording);
        recording = blocking(push).await.map_err(failure)?;
    }
    let id = recording.finish().await.map_err(failure)?;
    let made = list(locker, ()).await?.into_iter().find(|it| it.id == id);
    made.ok_or_else(|| Failure::internal("another command has deleted the new snapshot"))
}

fn row_of(file: StoredFile) -> Answer<Row> {
    let attributes = file.attributes.map(|it| Attributes {
        owner: it.owner,
        link: it.link,
        extended: it.extended,
    });
    let more = attributes.iter().flat_map(|it| {
        let extended = it
            .extended
            .iter()
            .map(|(name, value)| 2 + name.len() + value.len());
        extended.chain(it.link.as_ref().map(String::len))
    });
    if file.path.len() + file.etag.len() + more.sum::<usize>() > ROW_BYTES_MAX
        || file.path.contains('\0')
    {
        return Err(Failure::malformed("path", "it is too long, or has a zero"));
    }
    Ok(Row {
        path: file.path,
        len: file.len,
        etag: file.etag,
        mode: file.mode,
        modified: file.modified,
        problem: file.problem.map(|why| excerpt(&why, PROBLEM_CHARS_MAX)),
        stored: None,
        attributes: attributes.map(Box::new),
    })
}

pub(super) fn shown_attributes(attributes: Attributes) -> Box<FileAttributes> {
    Box::new(FileAttributes {
        owner: attributes.owner,
        link: attributes.link,
        extended: attributes.extended,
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
        attributes: row.attributes.map(|it| shown_attributes(*it)),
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

pub async fn keep(locker: Arc<Locker>, ids: Vec<String>) -> Answer<()> {
    let kept = snapshots::keep_forever(&locker, ids.into_iter().collect());
    kept.await.map_err(failure)
}

pub async fn prune(locker: Arc<Locker>, request: PruneSnapshots) -> Answer<Vec<String>> {
    let pruned = snapshots::prune(&locker, request.series, keep_of(&request.keep)?);
    pruned.await.map_err(failure)
}

pub async fn pin(locker: Arc<Locker>, ids: Vec<String>) -> Answer<()> {
    let pin_all = move || ids.iter().for_each(|id| snapshots::pin(&locker, id));
    blocking(pin_all).await;
    Ok(())
}

pub async fn unpin(locker: Arc<Locker>, ids: Vec<String>) -> Answer<()> {
    ids.iter().for_each(|id| snapshots::unpin(&locker, id));
    Ok(())
}
