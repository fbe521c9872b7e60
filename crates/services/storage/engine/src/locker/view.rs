//! The files that people and programs see. specs/protocol/backups.md §2.
//!
//! A path may be stored, wait for a snapshot, and be in snapshots. Of a backup, only the last
//! snapshot shows. It needs no second copy in the index, so bytes go with their last snapshot.

mod gaps;
mod last;
mod paths;

pub use gaps::Gap;

use super::{
    index::{File, HIDDEN, Index, Listed, Query, SOURCE},
    retention::Retention,
    snapshots::{
        ASIDE, GONE, Item, LOG_SUFFIXES, Record, catalog,
        layer::{Decoder, Layer},
        staging,
    },
};
use crate::{Entry, Extent, format::page};
use paths::Paths;
use pocketmesh_types::UnixTime;
use std::{cell::RefCell, cmp::Reverse, collections::HashMap, iter, ptr};

/// The files below some prefix, now or at an earlier time.
pub struct View<'a> {
    index: &'a Index,
    at: Option<UnixTime>,
    /// The newest first.
    layers: Vec<Layer<'a>>,
    /// The positions of the layers that may have newer files than the last of their folder.
    rivals: Vec<usize>,
    /// Whether each path shows its latest version in any snapshot or unfinished backup.
    has_former: bool,
    /// The folders whose backups have files waiting.
    staged: Vec<&'a str>,
    decoder: Decoder<'a>,
    /// For some names of folders, when a backup has last found a file there.
    folder_rivals: RefCell<HashMap<String, Option<UnixTime>>>,
}

/// What one source has for a path.
struct Candidate {
    /// The greatest shows.
    order: UnixTime,
    file: File,
}

impl<'a> View<'a> {
    /// It answers for the paths that begin with `prefix`.
    pub fn new(index: &'a Index, prefix: &str, at: Option<UnixTime>) -> Self {
        let mut view = Self::stored(index, at);
        if prefix.starts_with(HIDDEN) {
            return view;
        }
        let overlaps = |top: &str| top.starts_with(prefix) || prefix.starts_with(top);
        let is_meant = |it: &Record| it.is_in_view() && overlaps(&it.source.path);
        let known = catalog::known(index, Retention::complete_since(index), is_meant);
        view.layers = known.map(Layer::new).collect();
        view.layers.sort_by_key(|it| Reverse(it.record.order));
        view.staged = index.staged_folders().filter(|it| overlaps(it)).collect();
        if at.is_none() {
            view.rivals = last::rivals(index, &view.layers);
        }
        view
    }

    /// Adds the files that only earlier snapshots or an unfinished backup have. Its folders are
    /// mixtures of several times.
    #[must_use]
    pub fn with_former(mut self) -> Self {
        self.has_former = true;
        self
    }

    /// It leaves out what only backups have.
    pub fn stored(index: &'a Index, at: Option<UnixTime>) -> Self {
        Self {
            index,
            at,
            layers: Vec::new(),
            rivals: Vec::new(),
            has_former: false,
            staged: Vec::new(),
            decoder: Decoder::new(&index.pages),
            folder_rivals: RefCell::default(),
        }
    }

    pub fn get(&self, path: &str) -> Option<File> {
        let stored = self.index.stored_at(path, self.at);
        let stored = stored.map(|(order, file)| Candidate { order, file });
        let shown = match (stored, self.backed_up(path, UnixTime(0))) {
            (Some(stored), Some(mut later)) if later.order > stored.order => {
                if is_alike(&stored.file.entry, &later.file.entry) {
                    later.file = File {
                        attributes: later.file.attributes,
                        ..stored.file
                    };
                } else if !self.has_former && last::is_newer(&stored.file, &later.file) {
                    later.file = stored.file;
                }
                later
            }
            (stored, backed_up) => stored.or(backed_up)?,
        };
        (!self.is_displaced(&shown)).then_some(shown.file)
    }

    /// Lists files and common prefixes, sorted by the bytes of their names. The view's time counts,
    /// not that of the query.
    pub fn list(self, query: Query<'a>) -> impl Iterator<Item = Listed> {
        let Query {
            prefix,
            after,
            delimiter,
            ..
        } = query;
        let mut paths = Paths::starting_at(prefix.max(after));
        iter::from_fn(move || {
            loop {
                let path = paths.next(&self)?;
                let rest = path.strip_prefix(prefix)?;
                let end = delimiter.and_then(|it| Some(prefix.len() + rest.find(it)? + it.len()));
                let name = &path[..end.unwrap_or(path.len())];
                let Some(file) = (name > after).then(|| self.get(&path)).flatten() else {
                    continue;
                };
                if end.is_none() {
                    return Some(Listed::File(file));
                }
                paths.skip_all_with(name);
                return Some(Listed::Prefix(name.into()));
            }
        })
    }

    /// For each later path with this prefix, the versions that can be read, the newest first. A
    /// version that a removal has ended comes with the date of that.
    pub fn versions(
        self,
        prefix: &'a str,
        after: &'a str,
    ) -> impl Iterator<Item = Vec<(File, Option<UnixTime>)>> {
        let mut paths = Paths::starting_at(prefix.max(after));
        iter::from_fn(move || {
            let path = iter::from_fn(|| paths.next(&self)).find(|it| it != after)?;
            path.starts_with(prefix).then(|| self.versions_of(&path))
        })
    }

    fn versions_of(&self, path: &str) -> Vec<(File, Option<UnixTime>)> {
        let mut all = Vec::from_iter(self.index.stored_versions(path));
        let waiting = self.waiting(path).map(|it| it.file);
        for file in waiting.chain(self.rows(path).map(|(layer, it)| file_of(layer, it))) {
            let is_known =
                |(it, _): &(File, _)| it.stored == file.stored && it.entry.etag == file.entry.etag;
            if !all.iter().any(is_known) {
                all.push((file, None));
            }
        }
        all.sort_by_key(|(file, _)| Reverse(file.stored));
        if let Some((_, removed @ None)) = all.first_mut()
            && self.get(path).is_none()
            && self.waiting(path).next().is_none()
        {
            *removed = self.removal_date(path);
        }
        all
    }

    /// The date of a command that has removed a path, or else of the first run that lacked it.
    fn removal_date(&self, path: &str) -> Option<UnixTime> {
        let marker = self.index.get_stored(&format!("{GONE}{path}"), None);
        let covering = self
            .layers
            .iter()
            .filter(|it| path.starts_with(&it.record.source.path));
        let lacking = covering.take_while(|it| it.item(&self.decoder, path).is_none());
        let first_run = lacking.last().map(|it| it.record.time);
        marker.map(|it| it.stored).or(first_run)
    }

    /// All that a path is known to have held, also what no longer shows. What was sent last comes
    /// first.
    pub fn entries_of(&self, path: &str) -> impl Iterator<Item = Entry> {
        let staged = self
            .staged
            .iter()
            .filter_map(|top| staging::path_in(top, path));
        let hidden = staged.chain([format!("{ASIDE}{path}")]);
        let waiting = hidden.flat_map(|it| self.index.entries_of(&it));
        let rows = self.rows(path).map(|(layer, it)| file_of(layer, it).entry);
        waiting.chain(self.index.entries_of(path)).chain(rows)
    }

    /// The readable rows of a path, the newest first.
    fn rows(&self, path: &str) -> impl Iterator<Item = (&Layer<'a>, Item)> {
        let layers = self.layers.iter();
        layers.filter_map(move |layer| Some((layer, self.row(layer, path)?)))
    }

    fn row(&self, layer: &Layer<'_>, path: &str) -> Option<Item> {
        let item = layer.item(&self.decoder, path);
        item.filter(|it| it.row.problem.is_none())
    }

    fn waiting(&self, path: &str) -> impl Iterator<Item = Candidate> {
        self.staged.iter().filter_map(move |top| {
            let hidden = staging::path_in(top, path)?;
            let (order, file) = self.index.stored_at(&hidden, self.at)?;
            let file = File {
                path: path.into(),
                is_only_backed_up: true,
                ..file
            };
            Some(Candidate { order, file })
        })
    }

    /// The latest that a backup has found at a path, if that was after `since`.
    fn backed_up(&self, path: &str, since: UnixTime) -> Option<Candidate> {
        let later = self.layers.iter();
        let mut later = later.take_while(|it| it.record.order > since);
        let recorded = if self.has_former {
            let mut shown = later.filter(|it| !it.is_pruned || self.at.is_some());
            shown.find_map(|layer| self.candidate(layer, path))
        } else {
            later.next().and_then(|_| self.last_version(path))
        };
        let waiting = self.waiting(path).filter(|_| self.shows_waiting(path));
        let all = waiting.chain(recorded);
        let latest = all
            .filter(|it| it.order > since)
            .max_by_key(|it| it.order)?;
        (!self.is_removed(path, latest.order)).then_some(latest)
    }

    /// Whether a command has removed a path after a backup has found it.
    fn is_removed(&self, path: &str, found: UnixTime) -> bool {
        self.index.marked(&format!("{GONE}{path}"), self.at) >= Some(found)
    }

    /// The files of an unfinished backup do not mix with those of a snapshot.
    fn shows_waiting(&self, path: &str) -> bool {
        self.has_former || self.covering(path).next().is_none()
    }

    fn candidate(&self, layer: &Layer<'_>, path: &str) -> Option<Candidate> {
        let file = file_of(layer, self.row(layer, path)?);
        let record = layer.record;
        // A run that was under way at the view's time had stored some of its files by then.
        if self.at.is_some_and(|at| record.time > at) {
            let is_new = self
                .newest_of(record)
                .is_none_or(|it| it.record.time < file.stored);
            let order = file.stored;
            return (is_new && Some(order) <= self.at).then_some(Candidate { order, file });
        }
        let order = record.order;
        Some(Candidate { order, file })
    }

    /// The last snapshot of a series at the view's time.
    fn newest_of(&self, member: &Record) -> Option<&Layer<'a>> {
        let mut layers = self.layers.iter();
        layers.find(|it| self.was_made(it) && it.record.series == member.series)
    }

    /// Whether a snapshot counts at the view's time.
    fn was_made(&self, layer: &Layer<'_>) -> bool {
        self.at
            .map_or(!layer.is_pruned, |at| layer.record.time <= at)
    }

    /// Whether something later cannot be beside it: a file in the place of one of its folders, a
    /// folder in its own place, or its database without this log. Two stored files are left to those
    /// who have stored them, as S3 allows `a` beside `a/b`.
    fn is_displaced(&self, Candidate { order, file }: &Candidate) -> bool {
        if self.layers.is_empty() && self.staged.is_empty() {
            return false;
        }
        let is_stored_later = |rival: &str| {
            file.is_only_backed_up && self.index.present_since(rival, self.at) > Some(*order)
        };
        let is_latest = self
            .layers
            .first()
            .is_none_or(|it| it.record.order <= *order);
        let has_later_backups = !is_latest || !self.staged.is_empty();
        let has_later = |rival: &str| {
            is_stored_later(rival) || (has_later_backups && self.backed_up(rival, *order).is_some())
        };
        let is_file_later = |name: &str| {
            is_stored_later(name) || (has_later_backups && self.file_found_at(name) > Some(*order))
        };
        let path = &file.path;
        let as_folder = format!("{path}/");
        let mut databases = LOG_SUFFIXES.iter().filter_map(|it| path.strip_suffix(it));
        let mut folders = path.match_indices('/').map(|(end, _)| &path[..end]);
        databases.any(has_later)
            || folders.any(is_file_later)
            || has_later(&as_folder)
            || self.waiting_in(&as_folder) > Some(*order)
    }

    /// When the first file in a folder was sent. The folder itself does not wait for a snapshot.
    fn waiting_in(&self, folder: &str) -> Option<UnixTime> {
        let firsts = self.staged.iter().filter_map(|top| {
            let prefix = staging::path_in(top, folder)?;
            let mut files = self.index.under(&prefix);
            self.index.present_since(&files.next()?.path, self.at)
        });
        firsts.max().filter(|_| self.shows_waiting(folder))
    }

    fn file_found_at(&self, name: &str) -> Option<UnixTime> {
        let mut known = self.folder_rivals.borrow_mut();
        let look = || self.backed_up(name, UnixTime(0)).map(|it| it.order);
        *known.entry(name.into()).or_insert_with(look)
    }

    /// Whether the snapshot with this record has a path.
    pub(super) fn has_row(&self, record: &Record, path: &str) -> bool {
        let mut layers = self
            .layers
            .iter()
            .filter(|it| it.record.order == record.order);
        layers.any(|it| self.row(it, path).is_some())
    }

    /// The paths that the last snapshot of a series has on pages with bytes of some packs.
    pub(super) fn latest_paths(&self, is_meant: impl Fn(&Extent) -> bool) -> Vec<String> {
        let is_newest = |layer: &&Layer<'_>| {
            self.newest_of(layer.record)
                .is_some_and(|it| ptr::eq(it, *layer))
        };
        let ids = self.layers.iter().filter(is_newest).flat_map(Layer::pages);
        let pages = ids.filter_map(|&id| self.index.pages.known(id));
        let touched = pages.filter(|page| page.extents.iter().any(&is_meant));
        touched
            .flat_map(|it| page::items(it))
            .map(|it| it.row.path)
            .collect()
    }

    /// Whether a removal of this path must hide a version of a backup.
    pub(super) fn is_backed_up(&self, path: &str) -> bool {
        self.backed_up(path, UnixTime(0)).is_some()
    }
}

/// Bytes that were sent again are in another pack.
fn is_alike(stored: &Entry, row: &Entry) -> bool {
    let facts = |it: &Entry| (it.mode, it.modified, it.extents.first().map(|it| it.0));
    stored.etag == row.etag && facts(stored) == facts(row)
}

fn file_of(layer: &Layer<'_>, Item { row, extents }: Item) -> File {
    let source = &layer.record.source;
    let mut entry = Entry {
        extents,
        etag: row.etag,
        mode: row.mode,
        modified: row.modified,
        ..Entry::default()
    };
    if row.path == source.path && row.path.ends_with('/') {
        entry.headers.insert(SOURCE.into(), source.place.clone());
    }
    File {
        path: row.path,
        stored: row.stored.unwrap_or(layer.record.time),
        entry,
        attributes: row.attributes,
        is_only_backed_up: true,
    }
}
