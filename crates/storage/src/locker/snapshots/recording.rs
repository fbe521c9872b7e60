//! Makes a snapshot of files whose bytes the locker has, and thins out the earlier ones.

use super::{
    ASIDE, Changes, Contents, HOLDS, Item, Keep, RECORDS, Record, Row, Snapshot, Source,
    changes::Comparison, page, pages, removal,
};
use crate::{Change, Draft, Entry, Error, Extent, Index, Locker, Result, Retention, client::State};
use pocketmesh_io::blocking;
use pocketmesh_types::{UnixTime, rental::RETENTION};
use std::{collections::BTreeSet, sync::Arc};

const GONE: &str = "another command has replaced or removed its stored copy during the run";

/// A snapshot under way. Nothing is changed before [`finish`](Self::finish).
pub struct Recording {
    locker: Arc<Locker>,
    /// Keeps the packs of the rows from being dropped.
    draft: Draft,
    writer: page::Writer,
    record: Record,
    last_path: String,
}

impl Recording {
    pub fn new(locker: &Arc<Locker>, source: Source, keep: Keep, utc_offset: i32) -> Self {
        Self {
            locker: Arc::clone(locker),
            draft: Draft::new(locker),
            writer: page::Writer::default(),
            record: Record {
                source,
                number: 0,
                time: UnixTime(0),
                utc_offset,
                keep,
                former: Vec::new(),
                files: 0,
                bytes: 0,
                unread: 0,
                changes: Changes::default(),
            },
            last_path: String::new(),
        }
    }

    /// Adds the next row in the order of paths. Its bytes are those of the version of its path
    /// with the same ETag. It blocks.
    pub fn push(&mut self, row: Row) -> Result<()> {
        if row.path <= self.last_path || !row.path.starts_with(&self.record.source.path) {
            return Err(Error::Invalid(
                "the paths of a snapshot must rise, and begin with its own: sort them".into(),
            ));
        }
        self.last_path.clone_from(&row.path);
        let mut state = self.locker.tenancy.state();
        let item = match extents_of(&state, &row) {
            Some(extents) => Item { row, extents },
            None => Item {
                row: Row::unread(row.path, GONE),
                extents: Vec::new(),
            },
        };
        self.draft.hold(&mut state.index, &item.extents);
        drop(state);
        self.record.files += u64::from(item.row.is_file());
        self.record.bytes += item.row.len;
        self.record.unread += u64::from(item.row.problem.is_some());
        Ok(self.writer.push(item)?)
    }

    /// Returns the id of the snapshot. It is added in the same change that holds and deletes
    /// earlier ones, so the keepers get all of that or nothing.
    pub async fn finish(self) -> Result<String> {
        let Self {
            locker,
            draft,
            writer,
            mut record,
            ..
        } = self;
        let contents = Contents(writer.finish()?);
        let previous = locker.view(|index| Snapshot::previous(index, &record.source))?;
        let compare = move || {
            let compared = previous.map(|(it, old)| (it, Comparison::new(&old, &contents)));
            (contents, compared)
        };
        let (contents, compared) = blocking(compare).await;
        let decide = move |index: &Index| {
            let mut series = Snapshot::series(index, &record.source);
            follow(&mut record, series.last(), index);
            let mut changes = Vec::new();
            record.changes.added = record.files;
            if let Some((previous, comparison)) = compared {
                record.changes = comparison.changes;
                let alarm = comparison.alarm(&previous.record, &series);
                let held = series.iter_mut().find(|it| it.id == previous.id);
                changes.extend(held.zip(alarm).map(|(it, why)| hold(index, it, why)));
            }
            changes.extend(thin_out(index, &series, &record));
            changes.extend(additions(index, &record, &contents));
            Ok::<_, Error>(changes)
        };
        let changes = locker.change(Some(draft), decide).await?;
        let added = changes.last().expect("the snapshot is the last change");
        Ok(added.path[RECORDS.len()..].into())
    }
}

/// Another run may have replaced the version meanwhile, and its packs may be dropped since.
fn extents_of(state: &State, row: &Row) -> Option<Vec<Extent>> {
    if row.len == 0 {
        return Some(Vec::new());
    }
    let index = &state.index;
    let is_recent = |dropped: UnixTime| dropped + RETENTION / 2 > index.clock.latest();
    let is_kept = |&Extent(id, ..): &Extent| {
        let pack = state.packs.get(&id);
        index.live(id) > 0 || pack.is_some_and(|it| it.dropped.is_none_or(is_recent))
    };
    let aside = format!("{ASIDE}{}", row.path);
    let waiting = index.get(&aside, None).map(|file| file.entry);
    let versions = index.entries_of(&row.path).chain(index.entries_of(&aside));
    let mut candidates = waiting.into_iter().chain(versions);
    candidates
        .find(|it| it.etag == row.etag && it.size() == row.len && it.extents.iter().all(is_kept))
        .map(|entry| entry.extents)
}

/// Makes `record` the next of its series. A replaced choice of what to keep applies for another
/// week, so that the owner can take a slip back.
fn follow(record: &mut Record, last: Option<&Snapshot>, index: &Index) {
    record.time = index.clock.now();
    let Some(Snapshot { record: last, .. }) = last else {
        return;
    };
    record.number = last.number + 1;
    let replaced = (last.keep, index.clock.latest() + RETENTION);
    let choices = last.former.iter().copied().chain([replaced]);
    record.former = choices
        .filter(|&(keep, until)| keep != record.keep && until > index.clock.confirmed())
        .collect();
}

fn hold(index: &Index, snapshot: &mut Snapshot, why: String) -> Change {
    snapshot.hold = Some(why.clone());
    let entry = Entry {
        etag: why,
        ..Entry::default()
    };
    index.change(format!("{HOLDS}{}", snapshot.id), Some(entry))
}

fn thin_out(index: &Index, series: &[Snapshot], newest: &Record) -> Vec<Change> {
    let now = index.clock.confirmed();
    let horizon = Retention::of(index).map_or(UnixTime(0), |it| it.horizon(now));
    let records = Vec::from_iter(series.iter().map(|it| &it.record).chain([newest]));
    let choices = newest.former.iter().map(|it| it.0).chain([newest.keep]);
    let kept = BTreeSet::from_iter(choices.flat_map(|keep| keep.select(&records, horizon)));
    // The packs of a pending one must still be sent: a head will name it before its removal.
    let numbered = series.iter().enumerate();
    numbered
        .filter(|(at, it)| !kept.contains(at) && it.hold.is_none() && !it.is_pending)
        .filter_map(|(_, it)| removal(index, RECORDS, &it.id))
        .collect()
}

/// A known page is repeated if its bytes were sent again, which mends earlier snapshots too.
fn additions(index: &Index, record: &Record, Contents(all): &Contents) -> Vec<Change> {
    let aside = format!("{ASIDE}{}", record.source.path);
    let mut changes = Vec::from_iter(index.under(&aside).map(|it| index.change(it.path, None)));
    for (id, page) in all {
        let known = index.pages.get(*id);
        if known.is_none_or(|known| known.extents != page.extents) {
            changes.push(pages::change(*id, page));
        }
    }
    let (id, entry) = record.encode(&Vec::from_iter(all.iter().map(|&(id, _)| id)));
    changes.push(index.change(format!("{RECORDS}{id}"), Some(entry)));
    changes
}
