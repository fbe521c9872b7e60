//! Makes a snapshot of files whose bytes the locker has, and thins out the earlier ones.

use super::{
    ASIDE, Changes, Contents, Item, Keep, RECORDS, Record, Row, Snapshot, Source,
    holds::{Baselines, Verdict},
    pages, pruning, staging,
};
use crate::{
    Change, Draft, Entry, Error, Extent, Index, Locker, Result, Upload, View, client::State,
    format::page,
};
use pocketmesh_io::blocking;
use pocketmesh_types::{UnixTime, rental::RETENTION};
use std::{collections::HashSet, sync::Arc};

const GONE: &str = "another command has replaced or removed its stored copy during the run";

/// What a client says of its run, besides the rows.
pub struct Run {
    pub source: Source,
    /// The series that it continues. The default is that of the last run of this source.
    pub series: Option<String>,
    pub keep: Keep,
    pub utc_offset: i32,
    /// The paths of the databases that have changed, and are not damaged.
    pub valid_databases: HashSet<String>,
    /// False if the run has stored its files too.
    pub is_in_view: bool,
}

/// A snapshot under way. Nothing is changed before [`finish`](Self::finish).
pub struct Recording {
    locker: Arc<Locker>,
    /// Keeps the packs of the rows from being dropped.
    draft: Draft,
    writer: page::Writer,
    record: Record,
    is_in_view: bool,
    valid_databases: HashSet<String>,
    last_path: String,
    lost: HashSet<u64>,
}

impl Recording {
    pub fn new(locker: &Arc<Locker>, run: Run) -> Result<Self> {
        let source = run.source;
        let (series, time) = locker.view(|index| {
            let series = run
                .series
                .unwrap_or_else(|| Snapshot::series_of(index, &source));
            let members = Snapshot::series(index, &series);
            if members
                .iter()
                .any(|it| it.record.source.path != source.path)
            {
                return Err(Error::Invalid(
                    "that series has another path: name none".into(),
                ));
            }
            Ok((series, index.clock.now()))
        })??;
        Ok(Self {
            locker: Arc::clone(locker),
            draft: Draft::new(locker),
            writer: page::Writer::default(),
            record: Record {
                source,
                series,
                number: 0,
                time,
                utc_offset: run.utc_offset,
                keep: run.keep,
                former: Vec::new(),
                files: 0,
                bytes: 0,
                unread: 0,
                changes: Changes::default(),
                is_suspicious: false,
                order: time,
                has_order: true,
                view_from: None,
            },
            is_in_view: run.is_in_view,
            valid_databases: run.valid_databases,
            last_path: String::new(),
            lost: locker.tenancy.lost_packs(),
        })
    }

    /// Adds the next rows in the order of paths. The bytes of each are those of a version of its
    /// path with the same ETag. It blocks.
    pub fn push(&mut self, rows: Vec<Row>) -> Result<()> {
        for row in &rows {
            if row.path <= self.last_path || !row.path.starts_with(&self.record.source.path) {
                return Err(Error::Invalid(
                    "the paths of a snapshot must rise, and begin with its own: sort them".into(),
                ));
            }
            self.last_path.clone_from(&row.path);
        }
        let mut state = self.locker.tenancy.state();
        let view = View::new(&state.index, &self.record.source.path, None).with_former();
        let items = Vec::from_iter(rows.into_iter().map(|row| self.item(&state, &view, row)));
        drop(view);
        for item in &items {
            self.draft.hold(&mut state.index, &item.extents);
        }
        drop(state);
        for item in items {
            self.record.files += u64::from(item.row.is_file());
            self.record.bytes += item.row.len;
            self.record.unread += u64::from(item.row.problem.is_some());
            self.writer.push(item)?;
        }
        Ok(())
    }

    /// Another run may have replaced the version meanwhile, and its packs may be dropped since.
    fn item(&self, state: &State, view: &View<'_>, mut row: Row) -> Item {
        let shown = view.get(&row.path);
        if row.problem.is_none() {
            let is_same = |it: &Entry| {
                (&it.etag, it.mode, it.modified) == (&row.etag, row.mode, row.modified)
            };
            let same = shown.as_ref().filter(|it| is_same(&it.entry));
            row.stored = Some(same.map_or(self.record.time, |it| it.stored));
        }
        if row.len == 0 {
            let extents = Vec::new();
            return Item { row, extents };
        }
        let fits = |it: &Entry| {
            it.etag == row.etag
                && it.size() == row.len
                && it.extents.iter().all(|it| is_kept(state, it))
        };
        let is_whole = |it: &Entry| !is_lost(&self.lost, &it.extents);
        let versions = || view.entries_of(&row.path).filter(fits);
        let shown = shown
            .map(|it| it.entry)
            .filter(|it| fits(it) && is_whole(it));
        let found = shown
            .or_else(|| versions().find(is_whole))
            .or_else(|| versions().next());
        match found {
            Some(Entry { extents, .. }) => Item { row, extents },
            None => Item {
                row: Row::unread(row.path, GONE),
                extents: Vec::new(),
            },
        }
    }

    /// Returns the id of the snapshot. It is added in the same change that holds and prunes earlier
    /// ones, so the keepers get all of that or nothing.
    pub async fn finish(self) -> Result<String> {
        let Self {
            locker,
            draft,
            writer,
            mut record,
            is_in_view,
            valid_databases,
            lost,
            ..
        } = self;
        let contents = Contents(writer.finish()?);
        let baselines = locker.view(|index| Baselines::of(index, &record.series))?;
        let judged = record.clone();
        let judge = move || {
            let verdict = baselines.map(|it| it.judge(&judged, &contents, &valid_databases));
            (verdict, contents)
        };
        let (verdict, contents) = blocking(judge).await;
        let this = Arc::clone(&locker);
        let decide = move |index: &Index| {
            let mut series = Snapshot::series(index, &record.series);
            follow(&mut record, &series, index, is_in_view);
            let mut changes = Vec::new();
            record.changes.added = record.files;
            if let Some(verdict) = verdict {
                note_changes(&mut record, &verdict);
                changes.extend(verdict.holds(index, &mut series));
            }
            changes.extend(pruning::sweep(index, &record.source.path));
            changes.extend(pruning::thin_out(index, &this.pins, &series, &record));
            // The run has ended, so what it has left unfinished is a failed attempt.
            let failed = Upload::all(index, &staging::prefix(&record.source.path));
            changes.extend(failed.iter().flat_map(|(upload, _)| upload.abort(index)));
            changes.extend(repairs(index, &contents, &lost));
            changes.extend(additions(index, &record, &contents));
            Ok::<_, Error>(changes)
        };
        let changes = locker.change(Some(draft), decide).await?;
        let added = changes.last().expect("the snapshot is the last change");
        let id = &added.path[RECORDS.len()..];
        tracing::info!(id, "a backup has recorded its snapshot");
        Ok(id.into())
    }
}

fn is_kept(state: &State, &Extent(id, ..): &Extent) -> bool {
    let is_recent = |dropped: UnixTime| dropped + RETENTION / 2 > state.index.clock.latest();
    let pack = state.packs.get(&id);
    state.index.live(id) > 0 || pack.is_some_and(|it| it.dropped.is_none_or(is_recent))
}

fn is_lost(lost: &HashSet<u64>, extents: &[Extent]) -> bool {
    extents.iter().any(|Extent(pack, ..)| lost.contains(pack))
}

/// Makes `record` the next of its series. A replaced choice of what to keep applies for another
/// week, so that the owner can take a slip back.
fn follow(record: &mut Record, series: &[Snapshot], index: &Index, is_in_view: bool) {
    record.number = series
        .iter()
        .map(|it| it.record.number + 1)
        .max()
        .unwrap_or(0);
    record.order = index.next_order(&record.source.path);
    record.view_from = is_in_view.then_some(record.order);
    let last = series
        .iter()
        .rfind(|it| it.is_listed())
        .map(|it| &it.record);
    let Some(last) = last else {
        return;
    };
    let replaced = (last.keep, index.clock.latest() + RETENTION);
    let choices = last.former.iter().copied().chain([replaced]);
    record.former = choices
        .filter(|&(keep, until)| keep != record.keep && until > index.clock.confirmed())
        .collect();
}

/// A run that raises an alarm ends a streak of suspicious ones: the owner hears of it.
fn note_changes(record: &mut Record, verdict: &Verdict) {
    record.changes = verdict.comparison.changes;
    record.is_suspicious = verdict.comparison.is_suspicious && !verdict.has_alarm();
}

/// Gives the lost files of earlier snapshots the bytes that a run has sent again.
fn repairs(index: &Index, new: &Contents, lost: &HashSet<u64>) -> Vec<Change> {
    let mut changes = Vec::new();
    for (path, at, page) in index.pages.used().filter(|it| is_lost(lost, &it.2.extents)) {
        let items = page::items(page);
        let paths = Vec::from_iter(items.iter().map(|it| &*it.row.path));
        let mut mended = Entry {
            extents: Vec::new(),
            ..page.clone()
        };
        for (old, new) in items.iter().zip(new.find(&paths)) {
            let is_same = |it: &Item| (&it.row.etag, it.row.len) == (&old.row.etag, old.row.len);
            let again = new.filter(|it| is_lost(lost, &old.extents) && is_same(it));
            for &extent in &again.as_ref().unwrap_or(old).extents {
                mended.push(extent);
            }
        }
        // A page in an unknown format has no rows.
        if mended.extents != page.extents && mended.size() == page.size() {
            changes.push(Change {
                path: path.into(),
                at,
                entry: Some(mended),
            });
        }
    }
    changes
}

/// A known page is repeated if its bytes are elsewhere now.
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
