//! What each snapshot must hold, and which ones must be listed.

use super::{
    Tally,
    copy::PlainCopy,
    programs::{self, DATABASE, REPOSITORY, Sqlite, Verb, is_of_database},
    rules::{self, DEFAULT_KEEP, WEEK},
};
use pocketmesh_api::snapshot::Snapshot;
use pocketmesh_types::UnixTime;
use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

pub type Ids = BTreeSet<String>;
/// The ids of one device's snapshots, each with whether it is held.
type Listing = BTreeMap<String, bool>;

/// What a run was given.
pub struct Truth {
    pub copy: PlainCopy,
    pub keep: Option<&'static str>,
    /// The rows of the database, from the start of the run to its end.
    pub rows: RangeInclusive<u64>,
    /// Whether another command has taken stored files away meanwhile. They may be unread then.
    pub is_disturbed: bool,
}

impl Truth {
    pub fn writes(&self) -> u64 {
        self.rows.end() - self.rows.start()
    }

    fn is_exact(&self) -> bool {
        !self.is_disturbed && self.writes() == 0
    }

    /// Judges a restored folder, and the paths that `get` has named as unread.
    pub fn check_files(&self, restored: &Path, unread: &BTreeSet<PathBuf>) {
        assert!(
            unread.is_superset(&self.copy.unread),
            "it names only {unread:?}"
        );
        for path in unread.difference(&self.copy.unread) {
            let is_busy = self.writes() >= 3 && is_of_database(path);
            assert!(self.is_disturbed || is_busy, "{path:?} was readable");
        }
        self.copy.assert_equals(&PlainCopy::of(restored), |path| {
            unread.contains(path) || (self.writes() > 0 && is_of_database(path))
        });
    }

    pub fn check_programs(
        &self,
        restored: &Path,
        unread: &BTreeSet<PathBuf>,
        sqlite: &Sqlite,
        tally: &mut Tally,
    ) {
        let has = |name: &str| {
            self.copy.nodes.contains_key(Path::new(name))
                && !unread
                    .iter()
                    .any(|it| it.to_string_lossy().starts_with(name))
        };
        if has(DATABASE) {
            let rows = sqlite.tell(Verb::Check, restored);
            assert!(self.rows.contains(&rows), "{rows} rows of {:?}", self.rows);
            tally.note("checked database", true);
            tally.note("database changed in a run", self.writes() > 0);
        }
        if has(REPOSITORY) {
            programs::check_repository(restored);
            tally.note("checked repository", true);
        }
    }
}

struct Taken {
    snapshot: Snapshot,
    truth: Truth,
    /// Earlier choices of `--keep` that still apply, each with its end.
    former: Vec<(String, UnixTime)>,
}

#[derive(Default)]
pub struct Model {
    /// All snapshots ever, the oldest first.
    taken: Vec<Taken>,
    /// How many of them are of lost devices.
    inherited: usize,
    present: Listing,
    /// The earlier listings since the last confirmed one. The keepers may have any of them.
    unconfirmed: Vec<Listing>,
    /// The same for each lost device.
    lost: Vec<Vec<Listing>>,
}

impl Model {
    pub fn truth(&self, id: &str) -> Option<&Truth> {
        Some(&self.taken.iter().find(|it| it.snapshot.id == id)?.truth)
    }

    pub fn is_own(&self, id: &str) -> bool {
        !self.taken[..self.inherited]
            .iter()
            .any(|it| it.snapshot.id == id)
    }

    fn own(&self, listed: &[Snapshot]) -> Listing {
        let own = listed.iter().filter(|it| self.is_own(&it.id));
        own.map(|it| (it.id.clone(), it.hold.is_some())).collect()
    }

    /// The listing, for a change that the keepers do not have yet.
    pub fn change(&mut self) -> &mut Listing {
        self.unconfirmed.push(self.present.clone());
        &mut self.present
    }

    /// Adds the snapshot of a run, and applies the rules. `listed` decides only what they leave open.
    pub fn add(
        &mut self,
        snapshot: Snapshot,
        truth: Truth,
        listed: &[Snapshot],
        tally: &mut Tally,
    ) {
        let listed = self.own(listed);
        let earlier = Vec::from_iter(self.taken.iter().filter(|it| {
            it.snapshot.has_source_of(&snapshot) && self.present.contains_key(&it.snapshot.id)
        }));
        let keep_before = earlier.last().map_or(DEFAULT_KEEP, |it| &it.snapshot.keep);
        assert_eq!(snapshot.keep, truth.keep.unwrap_or(keep_before));
        if truth.is_exact() {
            assert_eq!(snapshot.files, truth.copy.files().count() as u64);
            assert_eq!(snapshot.unread, truth.copy.unread.len() as u64);
        }
        let mut next = self.present.clone();
        let mut former = Vec::new();
        if let Some(previous) = earlier.last() {
            former.clone_from(&previous.former);
            former.push((keep_before.into(), snapshot.time + WEEK));
            former.retain(|(keep, end)| *keep != snapshot.keep && *end > snapshot.time);
            let id = &previous.snapshot.id;
            let holds = rules::holds(&previous.truth.copy, &truth.copy)
                .filter(|_| previous.truth.is_exact() && truth.is_exact());
            tally.note("hold", holds == Some(true));
            *next.get_mut(id).unwrap() |= holds.unwrap_or(listed.get(id) == Some(&true));
        }

        let series = Vec::from_iter(earlier.iter().map(|it| &it.snapshot).chain([&snapshot]));
        let chosen = rules::promised(&snapshot.keep, &series);
        let spared = Ids::from_iter(former.iter().flat_map(|it| rules::promised(&it.0, &series)));
        tally.note("kept by a former choice", !spared.is_subset(&chosen));
        for Snapshot { id, .. } in series {
            let may_wait = self.unconfirmed.iter().any(|it| !it.contains_key(id));
            let waits = may_wait && listed.contains_key(id);
            if !(chosen.contains(id) || spared.contains(id) || next[id] || waits) {
                next.remove(id);
                tally.note("thinning", true);
            }
        }
        next.insert(snapshot.id.clone(), false);
        *self.change() = next;
        self.taken.push(Taken {
            snapshot,
            truth,
            former,
        });
    }

    pub fn on_confirmed(&mut self) {
        self.unconfirmed.clear();
    }

    /// `cancel` may go back to any listing since the last confirmed one.
    pub fn on_cancelled(&mut self, listed: &[Snapshot], tally: &mut Tally) {
        let listed = self.own(listed);
        if self.unconfirmed.contains(&listed) {
            let is_gone = self.present.keys().any(|id| !listed.contains_key(id));
            tally.note("cancelled snapshot", is_gone);
            *self.change() = listed;
        }
    }

    pub fn on_device_lost(&mut self) {
        self.change().clear();
        self.lost.push(mem::take(&mut self.unconfirmed));
        self.inherited = self.taken.len();
    }

    /// The present device has exactly the snapshots and holds that the rules give.
    pub fn check_own(&self, listed: &[Snapshot]) {
        assert_eq!(self.own(listed), self.present, "listed, and promised");
    }

    /// The snapshots and holds of lost devices stay. A merge may bring back deleted ones.
    pub fn check_inherited(&self, listed: &[Snapshot]) {
        let is_listed = |(id, &is_held): (&String, &bool)| {
            listed
                .iter()
                .any(|it| it.id == *id && (it.hold.is_some() || !is_held))
        };
        for listings in &self.lost {
            let is_whole = listings.iter().any(|it| it.iter().all(is_listed));
            assert!(is_whole, "none of {listings:?} is in {listed:?}");
        }
    }
}
