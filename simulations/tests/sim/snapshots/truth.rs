//! What a run was given, and so what its snapshot must hold.

use super::{
    Tally,
    copy::PlainCopy,
    programs::{self, DATABASE, REPOSITORY, Sqlite, Verb, is_of_database},
};
use std::{
    collections::BTreeSet,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

pub struct Truth {
    pub source: PathBuf,
    /// The source at the start of the run.
    pub copy: PlainCopy,
    /// The same after each change during the run.
    pub later: Vec<PlainCopy>,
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

    pub fn is_exact(&self) -> bool {
        !self.is_disturbed && self.writes() == 0 && self.later.is_empty()
    }

    pub fn note_change(&mut self) {
        self.later.push(PlainCopy::of(&self.source));
    }

    fn states(&self) -> impl Iterator<Item = &PlainCopy> {
        [&self.copy].into_iter().chain(&self.later)
    }

    /// Judges a restored folder, and the paths that `get` has named as unread.
    pub fn check_files(&self, restored: &Path, unread: &BTreeSet<PathBuf>) {
        let restored = PlainCopy::of(restored);
        // SQLite judges the database. A log that comes or goes changes the time of its folder.
        let is_written =
            |path: &Path| is_of_database(path) || (self.writes() > 0 && path.is_empty());
        let is_exempt = |path: &Path| unread.contains(path) || is_written(path);
        if !self.later.is_empty() {
            return self.check_mixture(&restored, unread, is_exempt);
        }
        assert!(
            unread.is_superset(&self.copy.unread),
            "it names only {unread:?}"
        );
        for path in unread.difference(&self.copy.unread) {
            assert!(self.is_disturbed, "{path:?} was readable");
        }
        self.copy.assert_equals(&restored, is_exempt);
    }

    /// Each file is a version that existed, and nothing is missing that always existed.
    fn check_mixture(
        &self,
        restored: &PlainCopy,
        unread: &BTreeSet<PathBuf>,
        is_exempt: impl Fn(&Path) -> bool,
    ) {
        for path in unread {
            let was_locked = self
                .states()
                .any(|it| it.unread.iter().any(|it| path.starts_with(it)));
            let has_moved = self.states().any(|it| !it.nodes.contains_key(path));
            let is_busy = (path.starts_with(REPOSITORY) || has_moved) && self.later.len() >= 5;
            assert!(
                self.is_disturbed || was_locked || is_busy,
                "{path:?} was readable"
            );
        }
        for (path, node) in restored.nodes.iter().filter(|it| !is_exempt(it.0)) {
            let mut versions = self.states().filter_map(|it| it.nodes.get(path));
            assert!(
                versions.any(|it| it.is_version_like(node)),
                "{path:?} was never like this"
            );
        }
        let is_named = |path: &Path| unread.iter().any(|it| path.starts_with(it));
        for (path, bytes) in self
            .copy
            .files()
            .filter(|it| !is_named(it.0) && !is_exempt(it.0))
        {
            if self.states().all(|it| it.file(path).is_some()) {
                assert!(restored.file(path).is_some(), "{path:?} is missing");
            }
            let has_them = |copy: &PlainCopy| copy.files().any(|it| it.1 == bytes);
            let has_moved =
                bytes.len() > 100 && bytes.iter().any(|&it| it > 3) && self.states().all(has_them);
            if has_moved && unread.is_empty() {
                assert!(has_them(restored), "{path:?} is under none of its names");
            }
        }
    }

    fn check_database(&self, restored: &Path, sqlite: &Sqlite) {
        if self.copy.nodes.contains_key(Path::new(DATABASE)) {
            let rows = sqlite.tell(Verb::Check, restored);
            assert!(self.rows.contains(&rows), "{rows} rows of {:?}", self.rows);
        }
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
            self.check_database(restored, sqlite);
            tally.note("checked database", true);
            tally.note("database changed in a run", self.writes() > 0);
        }
        if has(REPOSITORY) {
            programs::check_repository(restored);
            tally.note("checked repository", true);
        }
    }
}
