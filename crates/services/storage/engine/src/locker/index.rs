//! The paths of a locker, each with what it has held lately.

pub(crate) mod lineage;
pub(crate) mod packed;
pub(crate) mod version;

use super::{
    chunks::Chunks,
    retention::Retention,
    snapshots::{
        self, Attributes, GONE,
        catalog::{self, Catalog},
        pages::{self, Pages, Slot},
        staging::{self, STAGED},
    },
    view::View,
};
use crate::{
    client::clock::Clock,
    format::{
        commit::{Change, Entry, Extent},
        pack::PackId,
        page::PageId,
    },
};
use lineage::Lineage;
use packed::Packed;
use pocketmesh_types::UnixTime;
use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque, btree_map},
    iter,
    ops::Bound,
    sync::Arc,
    time::Duration,
};
use version::{DATE_PREFIX, Version, dated};

/// Paths that begin with this hold snapshots, unfinished uploads and the like. No file's path can.
pub const HIDDEN: char = '\0';
/// The header of a folder's entry that has its place on the writer. The colon keeps it out of S3.
pub const SOURCE: &str = ":source";
/// A version may be this far ahead of the clock before its date counts as wrong.
const DATE_SLACK: Duration = Duration::from_secs(1);

/// The commits and the changes that wait for one, in memory.
#[derive(Debug, Default)]
pub struct Index {
    /// The versions of each path, the oldest first.
    paths: BTreeMap<String, Vec<Version>>,
    /// The bytes of each pack that present entries, snapshots and drafts use.
    live: HashMap<PackId, u64>,
    /// The packs that the last head has kept for earlier versions.
    pub(super) retained: HashSet<PackId>,
    pub(crate) pages: Pages,
    pub(super) catalog: Catalog,
    /// Changes that are not safe yet, in their order.
    pub(crate) pending: VecDeque<Change>,
    pub(super) chunks: Chunks,
    /// The commits whose changes this index has taken. It outlasts a new chain.
    pub(crate) lineage: Lineage,
    pub(crate) clock: Clock,
}

/// An entry with its path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct File {
    pub path: String,
    /// The date for people. [`Index::get`] finds this version by it.
    pub stored: UnixTime,
    pub entry: Entry,
    /// What a snapshot has besides the entry.
    pub attributes: Option<Box<Attributes>>,
    /// Whether it goes with its last snapshot.
    pub is_only_backed_up: bool,
}

/// Which paths to list.
#[derive(Debug, Clone, Copy, Default)]
pub struct Query<'a> {
    pub prefix: &'a str,
    /// Only later names are listed.
    pub after: &'a str,
    /// Paths that have this after the prefix are listed once, up to it.
    pub delimiter: Option<&'a str>,
    /// The default is the present.
    pub at: Option<UnixTime>,
}

/// A row of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listed {
    File(File),
    Prefix(String),
}

impl Listed {
    pub fn name(&self) -> &str {
        match self {
            Self::File(file) => &file.path,
            Self::Prefix(prefix) => prefix,
        }
    }
}

fn file_of(path: &str, (stored, version): (UnixTime, &Version)) -> Option<File> {
    Some(File {
        entry: version.entry()?,
        path: path.into(),
        stored,
        attributes: None,
        is_only_backed_up: false,
    })
}

fn present(versions: &[Version]) -> Option<&Packed> {
    versions.last()?.packed.as_ref()
}

fn hold(live: &mut HashMap<PackId, u64>, extents: &[Extent]) {
    for &Extent(pack, _, len) in extents {
        *live.entry(pack).or_default() += u64::from(len);
    }
}

fn release(live: &mut HashMap<PackId, u64>, extents: &[Extent]) {
    for &Extent(pack, _, len) in extents {
        let left = live.remove(&pack).unwrap_or(0) - u64::from(len);
        live.extend((left > 0).then_some((pack, left)));
    }
}

fn extents(versions: &[Version]) -> &[Extent] {
    present(versions).map_or(&[], Packed::extents)
}

impl Index {
    /// The file at `path`, now or at an earlier time. It may be of a backup.
    pub fn get(&self, path: &str, at: Option<UnixTime>) -> Option<File> {
        View::new(self, path, at).get(path)
    }

    /// The same without the files of backups.
    pub fn get_stored(&self, path: &str, at: Option<UnixTime>) -> Option<File> {
        self.stored_at(path, at).map(|(_, file)| file)
    }

    fn version_at(&self, path: &str, at: Option<UnixTime>) -> Option<(UnixTime, &Version)> {
        dated(self.paths.get(path)?).find(|&(date, _)| at.is_none_or(|at| date <= at))
    }

    /// A stored file, with the `at` of its change.
    pub(super) fn stored_at(&self, path: &str, at: Option<UnixTime>) -> Option<(UnixTime, File)> {
        let found @ (_, version) = self.version_at(path, at)?;
        Some((version.at, file_of(path, found)?))
    }

    /// Only the `at`.
    pub(super) fn present_since(&self, path: &str, at: Option<UnixTime>) -> Option<UnixTime> {
        let (_, version) = self.version_at(path, at)?;
        version.packed.as_ref().map(|_| version.at)
    }

    /// The change that marks a hidden path with its time. `cancel` may repeat the entry much later.
    pub(super) fn mark(&self, path: String) -> Change {
        let change = self.change(path, None);
        let entry = Entry {
            etag: change.at.0.to_string(),
            ..Entry::default()
        };
        Change {
            entry: Some(entry),
            ..change
        }
    }

    /// That time.
    pub(super) fn marked(&self, path: &str, at: Option<UnixTime>) -> Option<UnixTime> {
        let entry = self.version_at(path, at)?.1.packed.as_ref()?.as_entry()?;
        entry.etag.parse().ok().map(UnixTime)
    }

    /// The last entry of a hidden path, and whether it is still present.
    pub(super) fn last_entry(&self, path: &str) -> Option<(&Entry, bool)> {
        let versions = self.paths.get(path)?;
        let last = versions.iter().rev().find_map(|it| it.packed.as_ref())?;
        Some((last.as_entry()?, present(versions).is_some()))
    }

    fn paths_from(&self, start: &str) -> btree_map::Range<'_, String, Vec<Version>> {
        self.paths
            .range::<str, _>((Bound::Included(start), Bound::Unbounded))
    }

    /// It may have been removed.
    pub(super) fn first_path_from(&self, start: &str) -> Option<&str> {
        self.paths_from(start).next().map(|(path, _)| &**path)
    }

    /// The folders whose backups have files waiting for a snapshot.
    pub(super) fn staged_folders(&self) -> impl Iterator<Item = &str> {
        let folder_from = |start: &str| Some(staging::split(self.first_path_from(start)?)?.0);
        iter::successors(folder_from(STAGED), move |top| {
            folder_from(&format!("{STAGED}{top}\u{1}"))
        })
    }

    /// The stored paths of the backups that have sent files, and no snapshot of them.
    pub fn awaiting_snapshot(&self) -> Vec<String> {
        let has_files = |top: &&str| {
            let prefix = staging::prefix(top);
            self.paths_from(&prefix)
                .take_while(|(path, _)| path.starts_with(&prefix))
                .any(|(_, versions)| present(versions).is_some())
        };
        let folders = self.staged_folders().filter(has_files);
        folders.map(String::from).collect()
    }

    /// Lists files and common prefixes, sorted by the bytes of their names.
    pub fn list<'a>(&'a self, query: Query<'a>) -> impl Iterator<Item = Listed> {
        View::new(self, query.prefix, query.at).list(query)
    }

    /// The entries of a path within the retention, the newest first. An entry that a removal has
    /// ended comes with the date of that.
    pub(super) fn stored_versions(
        &self,
        path: &str,
    ) -> impl Iterator<Item = (File, Option<UnixTime>)> {
        let horizon = Retention::complete_since(self);
        let versions = self.paths.get(path).map_or(&[][..], Vec::as_slice);
        let oldest = versions.iter().rposition(|it| it.at < horizon).unwrap_or(0);
        let mut removed = None;
        dated(&versions[oldest..]).filter_map(move |(date, version)| {
            if version.packed.is_none() {
                removed = Some(date);
            }
            Some((file_of(path, (date, version))?, removed.take()))
        })
    }

    /// All present entries whose paths begin with `prefix`.
    pub fn under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = File> {
        self.list(Query {
            prefix,
            ..Query::default()
        })
        .filter_map(|listed| match listed {
            Listed::File(file) => Some(file),
            Listed::Prefix(_) => None,
        })
    }

    /// The path and the length of each file and link that is stored, or waits for a snapshot.
    pub(super) fn sizes(&self) -> impl Iterator<Item = (&str, u64)> {
        let is_file = |path: &str| {
            !path.ends_with('/') && (!path.starts_with(HIDDEN) || path.starts_with(STAGED))
        };
        let files = self.paths.iter().filter(move |(path, _)| is_file(path));
        let size = |it: &Packed| it.extents().iter().map(|it| u64::from(it.2)).sum();
        files.filter_map(move |(path, versions)| Some((&**path, size(present(versions)?))))
    }

    /// The date of the latest change. Dates in the future count only if there is no other.
    pub fn changed(&self) -> Option<UnixTime> {
        let now = self.clock.now();
        let visible = self
            .paths
            .iter()
            .filter(|(path, _)| !path.starts_with(HIDDEN) || path.starts_with(STAGED));
        let dates = visible.flat_map(|(_, versions)| dated(versions).map(|(date, _)| date));
        let runs = catalog::known(self, UnixTime(u64::MAX), |_| true).map(|it| it.record.time);
        let latest = dates
            .chain(runs)
            .max_by_key(|&date| (date <= now + DATE_SLACK, date))?;
        Some(latest.min(now))
    }

    /// The change that gives a path this entry from now on, even if the clock was set back.
    pub fn change(&self, path: String, entry: Option<Entry>) -> Change {
        let last = self.paths.get(&path).and_then(|versions| versions.last());
        let mut at = self
            .clock
            .latest()
            .max(UnixTime(last.map_or(0, |last| last.at.0 + 1)));
        let is_in_view = || match path.starts_with(HIDDEN) {
            true => path.starts_with(STAGED) || path.starts_with(GONE),
            false => self.catalog.covers(&path),
        };
        if self.catalog.latest() >= at && is_in_view() {
            at = UnixTime(self.catalog.latest().0 + 1);
        }
        Change { path, at, entry }
    }

    /// The changes that remove these paths, as far as they exist. Snapshots keep their copies.
    pub fn removals(&self, paths: impl IntoIterator<Item = String>) -> Vec<Change> {
        let view = View::new(self, "", None).with_former();
        let folders = Vec::from_iter(self.staged_folders());
        let mut changes = Vec::new();
        for path in paths {
            if view.is_backed_up(&path) {
                changes.push(self.mark(format!("{GONE}{path}")));
            }
            let staged = folders
                .iter()
                .filter_map(|top| staging::path_in(top, &path));
            let mut entries = Vec::from_iter(staged);
            entries.push(path);
            entries.retain(|it| self.present_since(it, None).is_some());
            changes.extend(entries.into_iter().map(|it| self.change(it, None)));
        }
        changes
    }

    /// A time after all that a view of this folder has, whatever the clock did.
    pub(super) fn next_order(&self, top: &str) -> UnixTime {
        let prefixes = [top.to_owned(), staging::prefix(top), format!("{GONE}{top}")];
        let changes = prefixes.iter().flat_map(|prefix| {
            let first = if prefix.is_empty() { "\u{1}" } else { prefix };
            let paths = self
                .paths_from(first)
                .take_while(move |it| it.0.starts_with(prefix));
            paths.filter_map(|(_, versions)| Some(versions.last()?.at))
        });
        let last = changes.fold(self.catalog.latest(), UnixTime::max);
        self.clock.latest().max(UnixTime(last.0 + 1))
    }

    /// Returns `changes`, and the date of each new version that is ahead of the clock.
    pub(super) fn with_dates(&self, changes: &[Change]) -> Vec<Change> {
        let now = self.clock.now();
        let ahead = changes
            .iter()
            .filter(|it| it.at > now + DATE_SLACK && self.version(&it.path, it.at).is_none());
        let dates = ahead.map(|it| version::date_record(&it.path, it.at, now));
        changes.iter().cloned().chain(dates).collect()
    }

    pub(crate) fn version(&self, path: &str, at: UnixTime) -> Option<&Version> {
        let versions = self.paths.get(path)?;
        versions.get(versions.binary_search_by_key(&at, |it| it.at).ok()?)
    }

    /// All that a path is known to have held, the newest first.
    pub(super) fn entries_of<'a>(&'a self, path: &str) -> impl Iterator<Item = Entry> + use<'a> {
        let versions = self.paths.get(path).into_iter().flatten();
        versions.rev().filter_map(Version::entry)
    }

    /// The last change of a path, which may be its removal.
    pub(crate) fn last_change(&self, path: &str) -> Option<Change> {
        let last = self.paths.get(path)?.last()?;
        Some(Change {
            path: path.into(),
            at: last.at,
            entry: last.entry(),
        })
    }

    /// Postpones each change that would replace another writer's version with the same `at`.
    /// The changes of a path keep their order.
    pub(crate) fn make_way<'a>(&self, changes: impl IntoIterator<Item = &'a mut Change>) {
        let mut postponed = HashMap::<String, UnixTime>::new();
        for change in changes {
            let earliest = postponed.get(&change.path).map_or(0, |at| at.0 + 1);
            let mut at = change.at.max(UnixTime(earliest));
            while let Some(taken) = self.version(&change.path, at)
                && !version::is_same(taken.entry().as_ref(), change.entry.as_ref())
            {
                at.0 += 1;
            }
            if at != change.at {
                change.at = at;
                postponed.insert(change.path.clone(), at);
            }
        }
    }

    pub(crate) fn apply(&mut self, Change { path, at, entry }: Change) {
        if self.chunks.learn(&path, entry.as_ref()) {
            return;
        }
        if path == lineage::PATH {
            return self.lineage.read(&entry.unwrap_or_default());
        }
        if let Some(path) = path.strip_prefix(DATE_PREFIX) {
            let mut versions = self.paths.get_mut(path).into_iter().flatten();
            if let Some(version) = versions.rfind(|version| version.at == at) {
                version.clock = entry.and_then(|entry| entry.etag.parse().ok().map(UnixTime));
            }
            return;
        }
        if let Some(id) = pages::id_of(&path) {
            return self.update_page(id, |slot| slot.page = entry.map(Arc::new));
        }
        if !snapshots::is_record(&path) {
            return self.add_version(path, at, entry);
        }
        let record = entry.as_ref().and_then(|it| self.catalog.learn(&path, it));
        if let Some(record) = record.filter(|it| it.is_in_view()) {
            let (prefix, order) = (staging::prefix(&record.source.path), record.order);
            self.drop_staged(prefix, order);
        }
        let before = self.pages_at(&path);
        self.add_version(path.clone(), at, entry);
        for id in self.pages_at(&path) {
            self.update_page(id, |slot| slot.users += 1);
        }
        for id in before {
            self.update_page(id, |slot| slot.users -= 1);
        }
    }

    /// Forgets the files that have waited for a snapshot with this order.
    fn drop_staged(&mut self, prefix: String, order: UnixTime) {
        let end = format!("{}\u{1}", &prefix[..prefix.len() - 1]);
        let is_earlier =
            |_: &String, versions: &mut Vec<Version>| versions.iter().all(|it| it.at < order);
        for (_, versions) in self.paths.extract_if(prefix..end, is_earlier) {
            release(&mut self.live, extents(&versions));
        }
    }

    /// The pages of the snapshot that a path holds, if it holds one.
    pub(crate) fn pages_at(&self, path: &str) -> Vec<PageId> {
        let entry = self.paths.get(path).and_then(|it| present(it));
        entry
            .map(Packed::unpack)
            .iter()
            .flat_map(pages::named_by)
            .collect()
    }

    fn update_page(&mut self, id: PageId, update: impl FnOnce(&mut Slot)) {
        let slot = self.pages.slot(id);
        release(&mut self.live, slot.extents());
        update(slot);
        hold(&mut self.live, slot.extents());
    }

    fn add_version(&mut self, path: String, at: UnixTime, entry: Option<Entry>) {
        let packed = entry.map(Packed::new);
        let versions = self
            .paths
            .entry(path)
            .or_insert_with(|| Vec::with_capacity(1));
        release(&mut self.live, extents(versions));
        match versions.binary_search_by_key(&at, |version| version.at) {
            Ok(same) => versions[same].packed = packed,
            Err(next) => versions.insert(
                next,
                Version {
                    at,
                    clock: None,
                    packed,
                },
            ),
        }
        hold(&mut self.live, extents(versions));
    }

    pub(crate) fn apply_pending(&mut self) {
        let mut pending = std::mem::take(&mut self.pending);
        self.make_way(&mut pending);
        pending.iter().for_each(|change| self.apply(change.clone()));
        self.pending = pending;
    }

    /// Forgets all paths, before a new chain is applied.
    pub(crate) fn clear(&mut self) {
        self.chunks = Chunks::default();
        self.catalog = Catalog::default();
        for (_, _, page) in std::mem::take(&mut self.pages).used() {
            release(&mut self.live, &page.extents);
        }
        for versions in std::mem::take(&mut self.paths).values() {
            release(&mut self.live, extents(versions));
        }
    }

    pub(super) fn live(&self, pack: PackId) -> u64 {
        self.live.get(&pack).copied().unwrap_or(0)
    }

    /// Whether a pack is live, or retained for earlier versions.
    pub(super) fn is_used(&self, pack: PackId) -> bool {
        self.live(pack) > 0 || self.retained.contains(&pack)
    }

    /// Keeps the packs of a draft from being dropped.
    pub(super) fn hold(&mut self, extents: &[Extent]) {
        hold(&mut self.live, extents);
    }

    pub(super) fn release(&mut self, extents: &[Extent]) {
        release(&mut self.live, extents);
    }

    /// The bytes of the present entries, also hidden ones, and of the versions and snapshots that
    /// ended after `since`. Each comes with its path and the `at` of its change.
    pub(super) fn extents_since(
        &self,
        since: UnixTime,
    ) -> impl Iterator<Item = (&str, UnixTime, &[Extent])> {
        let versions = self.paths.iter().flat_map(move |(path, versions)| {
            let is_old = |version: &Version| version.at <= since || path.starts_with(HIDDEN);
            let kept = versions[versions.iter().rposition(is_old).unwrap_or(0)..].iter();
            kept.filter_map(move |it| Some((path.as_str(), it.at, it.packed.as_ref()?.extents())))
        });
        let pages = self.pages_since(since);
        versions.chain(pages.map(|(path, at, page)| (path, at, &page.extents[..])))
    }

    fn pages_since(&self, since: UnixTime) -> impl Iterator<Item = (&str, UnixTime, &Entry)> {
        self.pages.used().chain(catalog::pruned_pages(self, since))
    }

    /// The entry of one of these.
    pub(super) fn entry_at(&self, path: &str, at: UnixTime) -> Option<Entry> {
        match pages::id_of(path) {
            Some(id) => self.pages.known(id).map(|page| Entry::clone(page)),
            None => self.version(path, at)?.entry(),
        }
    }

    /// All that was present at any time of the retention.
    fn recent(&self, now: UnixTime) -> impl Iterator<Item = (&String, &Version)> {
        let horizon = Retention::at_least(self).horizon(now);
        self.paths.iter().flat_map(move |(path, versions)| {
            let has_past = !path.starts_with(HIDDEN) || path.starts_with(GONE);
            let is_pruned = catalog::is_pruned(self, path, horizon);
            let is_old = |it: &Version| !is_pruned && (it.at < horizon || !has_past);
            let kept = versions[versions.iter().rposition(is_old).unwrap_or(0)..].iter();
            kept.skip_while(|version| version.packed.is_none())
                .map(move |version| (path, version))
        })
    }

    /// The changes with which a new chain begins: all versions within the retention.
    pub(super) fn lasting(&self, now: UnixTime) -> Vec<Change> {
        let mut changes = Vec::from_iter(self.lineage.record(&Lineage::default()));
        for (path, it) in self.recent(now) {
            changes.push(Change {
                path: path.clone(),
                at: it.at,
                entry: it.entry(),
            });
            changes.extend(
                it.clock
                    .map(|clock| version::date_record(path, it.at, clock)),
            );
        }
        let horizon = Retention::at_least(self).horizon(now);
        changes.extend(self.pages_since(horizon).map(|(path, at, page)| Change {
            path: path.into(),
            at,
            entry: Some(page.clone()),
        }));
        changes.extend(self.chunks.lists(|pack| self.is_used(pack)));
        changes
    }

    /// Estimates the encoded length of [`lasting`](Self::lasting).
    pub(super) fn lasting_bytes(&self, now: UnixTime) -> usize {
        self.recent(now)
            .map(|(path, it)| 30 + path.len() + it.packed.as_ref().map_or(0, Packed::encoded_bytes))
            .sum::<usize>()
            + self
                .pages_since(Retention::at_least(self).horizon(now))
                .map(|(.., page)| packed::encoded_bytes(page))
                .sum::<usize>()
            + self.chunks.listed_bytes(|pack| self.is_used(pack))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;

    fn index(changes: &[(&str, u64, Option<PackId>)]) -> Index {
        let mut index = Index::default();
        // A restart applies changes a second time.
        for &(path, day, pack) in changes.iter().chain(changes) {
            let entry = pack.map(|pack| Entry {
                extents: vec![Extent(pack, 0, 5)],
                ..Entry::default()
            });
            index.apply(Change {
                path: path.into(),
                at: UnixTime(day * DAY),
                entry,
            });
        }
        index
    }

    #[test]
    fn pages_of_one_row_list_each_name_once() {
        let paths = [
            "\0hidden",
            "a",
            "a-b",
            "a/",
            "a/1",
            "a/\u{10ffff}x",
            "b/c/d",
            "c/gone",
            "d",
        ];
        let index = index(&paths.map(|path| (path, 1, (path != "c/gone").then_some(1))));
        let mut names = vec![String::new()];
        let next = |after: &str| {
            index
                .list(Query {
                    after,
                    delimiter: Some("/"),
                    ..Query::default()
                })
                .next()
        };
        while let Some(listed) = next(&names[names.len() - 1]) {
            names.push(listed.name().into());
        }
        assert_eq!(names[1..], ["a", "a-b", "a/", "b/", "d"]);
    }

    #[test]
    fn a_version_lasts_for_a_week_after_its_end() {
        let index = index(&[
            ("a", 1, Some(1)),
            ("a", 20, Some(2)),
            ("b", 1, Some(1)),
            ("b", 30, None),
        ]);
        assert_eq!([index.live(1), index.live(2)], [0, 5]);
        assert!(
            index.get("b", None).is_none() && index.get("b", Some(UnixTime(29 * DAY))).is_some()
        );
        assert_eq!(
            [27, 28, 37, 38].map(|day| index.lasting(UnixTime(day * DAY)).len()),
            [4, 3, 3, 1]
        );
    }
}
