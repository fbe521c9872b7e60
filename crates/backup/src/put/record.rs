//! Tells the daemon what a run has seen, for its snapshot.

use super::tree::{Item, State};
use crate::{Keep, Result, Store, store::push_line};
use futures::{StreamExt, stream};
use pocketmesh_api::{
    snapshot::{RecordSnapshot, Snapshot, SnapshotSource},
    storage::{ROWS_MAX, StoredFile},
};

pub async fn send(
    store: &dyn Store,
    of: SnapshotSource,
    keep: Keep,
    mut items: Vec<Item>,
) -> Result<Snapshot> {
    items.retain(|item| !matches!(item.state, State::Gone));
    let request = RecordSnapshot {
        of,
        keep: keep.to_string(),
        utc_offset: jiff::ZonedDateTime::now().offset().seconds(),
        rows: items.len(),
    };
    let mut first = Vec::new();
    push_line(&mut first, &request);
    let rest = stream::iter(items).map(row).chunks(ROWS_MAX).map(|rows| {
        let mut lines = Vec::new();
        rows.iter().for_each(|row| push_line(&mut lines, row));
        lines
    });
    let body = stream::iter([first]).chain(rest).map(|it| Ok(it.into()));
    Ok(store.record(body.boxed()).await?)
}

fn row(item: Item) -> StoredFile {
    match item.state {
        State::Stored(etag) => StoredFile {
            path: item.path.into(),
            len: item.stat.len,
            etag: etag.into(),
            mode: Some(item.stat.mode),
            modified: Some(item.stat.modified()),
            ..StoredFile::default()
        },
        _ => StoredFile {
            problem: Some(item.problem().unwrap_or("it was not sent").into()),
            path: item.path.into(),
            ..StoredFile::default()
        },
    }
}
