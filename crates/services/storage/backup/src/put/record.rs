//! Tells the daemon what a run has seen, for its snapshot.

use super::item::{Item, State};
use crate::{Result, Store, store::push_line};
use futures::{StreamExt, stream};
use pocketmesh_storage_api::{
    snapshot::{RecordSnapshot, Snapshot},
    storage::{FileAttributes, ROWS_MAX, StoredFile},
};
use std::collections::HashMap;

/// It counts the lines of `request` itself.
pub async fn send(
    store: &dyn Store,
    mut request: RecordSnapshot,
    valid_databases: &[String],
    mut items: Vec<Item>,
) -> Result<Snapshot> {
    items.retain(|item| !matches!(item.state, State::Gone));
    request.rows = items.len();
    request.databases = valid_databases.len();
    let links = HardLinks::of(&items);
    let mut first = Vec::new();
    push_line(&mut first, &request);
    for path in valid_databases {
        push_line(&mut first, path);
    }
    let rest = stream::iter(items)
        .map(move |it| row(it, &links))
        .chunks(ROWS_MAX)
        .map(|rows| {
            let mut lines = Vec::new();
            rows.iter().for_each(|row| push_line(&mut lines, row));
            lines
        });
    let body = stream::iter([first]).chain(rest).map(|it| Ok(it.into()));
    Ok(store.record(body.boxed()).await?)
}

/// For each inode with several names in the source, its first path and the number of the others.
struct HardLinks(HashMap<(u32, u64), (String, usize)>);

impl HardLinks {
    fn key(item: &Item) -> Option<(u32, u64)> {
        (item.stat.is_linked && item.is_stored_file())
            .then_some((item.stat.device, item.stat.inode))
    }

    fn of(items: &[Item]) -> Self {
        let mut all = HashMap::new();
        for item in items {
            if let Some(key) = Self::key(item) {
                all.entry(key)
                    .and_modify(|(_, others)| *others += 1)
                    .or_insert_with(|| (item.path.to_string(), 0));
            }
        }
        all.retain(|_, (_, others)| *others > 0);
        Self(all)
    }

    fn first_path(&self, item: &Item) -> Option<String> {
        Some(self.0.get(&Self::key(item)?)?.0.clone())
    }
}

fn row(item: Item, links: &HardLinks) -> StoredFile {
    let link = links.first_path(&item);
    match item.state {
        State::Stored(etag) => StoredFile {
            path: item.path.into(),
            len: item.stat.len,
            etag: etag.into(),
            mode: Some(item.stat.mode),
            modified: Some(item.stat.modified()),
            attributes: Some(Box::new(FileAttributes {
                owner: item.stat.owner,
                link,
                extended: item.extended.map(|it| *it).unwrap_or_default(),
            })),
            ..StoredFile::default()
        },
        _ => StoredFile {
            problem: Some(item.problem().unwrap_or("it was not sent").into()),
            path: item.path.into(),
            ..StoredFile::default()
        },
    }
}
