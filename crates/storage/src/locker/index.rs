//! The paths of a locker, each with what it has held lately.

use crate::format::{
    commit::{Change, Entry, Extent},
    pack::PackId,
};
use pocketmesh_types::{UnixTime, rental::RETENTION};
use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    ops::Bound,
};

/// Paths that begin with this hold unfinished uploads. No file's path can.
pub const HIDDEN: char = '\0';

/// The commits and the changes that wait for one, in memory.
#[derive(Debug, Default)]
pub struct Index {
    /// The versions of each path, the oldest first.
    paths: BTreeMap<String, Vec<Version>>,
    /// The bytes of each pack that present entries and drafts use.
    live: HashMap<PackId, u64>,
    /// Changes that are not safe yet, in their order.
    pub(super) pending: VecDeque<Change>,
}

#[derive(Debug)]
struct Version {
    at: UnixTime,
    entry: Option<Entry>,
}

/// An entry with its path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct File {
    pub path: String,
    pub stored: UnixTime,
    pub entry: Entry,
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

fn file(path: &str, versions: &[Version], at: Option<UnixTime>) -> Option<File> {
    let version = versions
        .iter()
        .rfind(|version| at.is_none_or(|at| version.at <= at))?;
    Some(File {
        entry: version.entry.clone()?,
        path: path.into(),
        stored: version.at,
    })
}

fn present(versions: &[Version]) -> Option<&Entry> {
    versions.last()?.entry.as_ref()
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
    present(versions).map_or(&[], |entry| &entry.extents)
}

impl Index {
    /// The file at `path`, now or at an earlier time.
    pub fn get(&self, path: &str, at: Option<UnixTime>) -> Option<File> {
        file(path, self.paths.get(path)?, at)
    }

    /// Lists files and common prefixes, sorted by the bytes of their names.
    pub fn list<'a>(&'a self, query: Query<'a>) -> impl Iterator<Item = Listed> {
        let Query {
            prefix,
            after,
            delimiter,
            at,
        } = query;
        let from = |start: &str| {
            self.paths
                .range::<str, _>((Bound::Included(start), Bound::Unbounded))
        };
        let first = if prefix.is_empty() { "\u{1}" } else { prefix };
        let mut paths = from(first.max(after));
        let mut last = after;
        std::iter::from_fn(move || {
            loop {
                let (path, versions) = paths.next()?;
                let rest = path.strip_prefix(prefix)?;
                let end = delimiter.and_then(|it| Some(prefix.len() + rest.find(it)? + it.len()));
                let name = &path[..end.unwrap_or(path.len())];
                let Some(file) = (name > last).then(|| file(path, versions, at)).flatten() else {
                    continue;
                };
                last = name;
                if end.is_none() {
                    return Some(Listed::File(file));
                }
                paths = from(&format!("{name}{}", char::MAX));
                return Some(Listed::Prefix(name.into()));
            }
        })
    }

    /// For each later path with this prefix, its entries of the time of retention, the newest first.
    pub fn versions<'a>(
        &'a self,
        prefix: &'a str,
        after: &'a str,
    ) -> impl Iterator<Item = impl Iterator<Item = File>> {
        let now = crate::now();
        let paths = self
            .paths
            .range::<str, _>((Bound::Included(prefix.max(after)), Bound::Unbounded));
        let paths = paths.take_while(move |(path, _)| path.starts_with(prefix));
        paths
            .filter(move |(path, _)| *path != after && !path.starts_with(HIDDEN))
            .map(move |(path, versions)| {
                let oldest = versions
                    .iter()
                    .rposition(|it| it.at + RETENTION < now)
                    .unwrap_or(0);
                versions[oldest..]
                    .rchunks(1)
                    .filter_map(|one| file(path, one, None))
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

    /// The length of each file and link.
    pub fn sizes(&self) -> impl Iterator<Item = u64> {
        let files = self
            .paths
            .iter()
            .filter(|(path, _)| !path.starts_with(HIDDEN) && !path.ends_with('/'));
        files.filter_map(|(_, versions)| present(versions).map(Entry::size))
    }

    /// The time of the latest change.
    pub fn changed(&self) -> Option<UnixTime> {
        self.paths
            .values()
            .filter_map(|versions| Some(versions.last()?.at))
            .max()
    }

    /// The change that gives a path this entry from now on, even if the clock was set back.
    pub fn change(&self, path: String, entry: Option<Entry>) -> Change {
        let last = self.paths.get(&path).and_then(|versions| versions.last());
        let at = crate::now().max(UnixTime(last.map_or(0, |last| last.at.0 + 1)));
        Change { path, at, entry }
    }

    pub(crate) fn apply(&mut self, Change { path, at, entry }: Change) {
        let versions = self
            .paths
            .entry(path)
            .or_insert_with(|| Vec::with_capacity(1));
        release(&mut self.live, extents(versions));
        match versions.binary_search_by_key(&at, |version| version.at) {
            Ok(same) => versions[same].entry = entry,
            Err(next) => versions.insert(next, Version { at, entry }),
        }
        hold(&mut self.live, extents(versions));
    }

    pub(crate) fn apply_pending(&mut self) {
        for at in 0..self.pending.len() {
            self.apply(self.pending[at].clone());
        }
    }

    /// Forgets all paths, before a new chain is applied.
    pub(crate) fn clear(&mut self) {
        for versions in std::mem::take(&mut self.paths).values() {
            release(&mut self.live, extents(versions));
        }
    }

    pub(super) fn live(&self, pack: PackId) -> u64 {
        self.live.get(&pack).copied().unwrap_or(0)
    }

    /// Keeps the packs of a draft from being dropped.
    pub(super) fn hold(&mut self, extents: &[Extent]) {
        hold(&mut self.live, extents);
    }

    pub(super) fn release(&mut self, extents: &[Extent]) {
        release(&mut self.live, extents);
    }

    /// The present entries with any such extent, also hidden ones.
    pub(super) fn using(&self, is_meant: impl Fn(&Extent) -> bool) -> Vec<File> {
        let users = self
            .paths
            .iter()
            .filter(|(_, versions)| extents(versions).iter().any(&is_meant));
        users
            .filter_map(|(path, versions)| file(path, versions, None))
            .collect()
    }

    /// All that was present at any time of the retention.
    fn recent(&self, now: UnixTime) -> impl Iterator<Item = (&String, &Version)> {
        self.paths.iter().flat_map(move |(path, versions)| {
            let is_old =
                |version: &Version| version.at + RETENTION < now || path.starts_with(HIDDEN);
            let kept = versions[versions.iter().rposition(is_old).unwrap_or(0)..].iter();
            kept.skip_while(|version| version.entry.is_none())
                .map(move |version| (path, version))
        })
    }

    /// The changes with which a new chain begins: all versions within the retention.
    pub(super) fn lasting(&self, now: UnixTime) -> Vec<Change> {
        let recent = self.recent(now);
        recent
            .map(|(path, it)| Change {
                path: path.clone(),
                at: it.at,
                entry: it.entry.clone(),
            })
            .collect()
    }

    /// Estimates the encoded length of [`lasting`](Self::lasting).
    pub(super) fn lasting_bytes(&self, now: UnixTime) -> usize {
        let of_entry = |entry: &Entry| {
            let headers = entry
                .headers
                .iter()
                .map(|(name, value)| 4 + name.len() + value.len());
            80 + 20 * entry.extents.len() + headers.sum::<usize>()
        };
        self.recent(now)
            .map(|(path, it)| 30 + path.len() + it.entry.as_ref().map_or(0, of_entry))
            .sum()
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
