//! One run of `storage put` or `storage backup`: it sends those files of a tree that the keepers do
//! not have as they are. specs/protocol/backups.md §1 and §2.

mod databases;
mod file_systems;
mod options;
mod ownership;
mod patterns;
mod plan;
mod reader;
mod record;
mod removals;
mod seen;
mod send;
mod tree;

pub use options::{Folders, Mode, Options};
pub(crate) use tree::Root;

use crate::{
    Error, Keep, Report, Result, Store,
    listing::{Cursor, View},
    paths::{self, is_file},
};
use ownership::Ownership;
use patterns::Patterns;
use plan::Plan;
use pocketmesh_api::{
    snapshot::{Snapshot, SnapshotSource},
    storage::RESUMABLE_BYTES,
};
use pocketmesh_io::blocking;
use pocketmesh_types::text::count;
use seen::Seen;
use send::Sender;
use std::{
    collections::HashSet,
    fs,
    path::PathBuf,
    sync::{Arc, atomic::AtomicU64},
};
use tree::{Item, State, Tree};

/// So many of the longest paths fit into a request, even with escapes.
const REMOVALS_AT_ONCE: usize = 150;
const DELETE_SKIPPED: &str = "--delete is skipped, because some files are left out";

/// A run that has changed nothing yet.
pub struct Run {
    plan: Plan,
    mode: Mode,
    source: SnapshotSource,
    previous: Option<Snapshot>,
    held_file: PathBuf,
    /// Unlike doubts, they are no reason to ask.
    warnings: Vec<String>,
}

impl Run {
    /// Compares the source with the storage.
    pub async fn prepare(store: &dyn Store, options: &Options, folders: Folders) -> Result<Self> {
        let root = options.root(store, &folders).await?;
        let source = SnapshotSource {
            source: paths::stored(options.source.as_os_str()),
            path: root.top.clone(),
        };
        let baseline = match options.mode {
            Mode::Put => None,
            _ => Some(store.baseline(source.clone()).await?),
        };
        let patterns = Patterns::new(&options.exclude_from, &options.exclude, &root.place)?;
        let seen = Seen::load(&folders.seen, &root.place, options.checksum);
        let held_file = folders.held_file(&root.top);
        let tree = blocking(move || Tree::walk(root, patterns, |it| folders.is_of_peer(it))).await;
        if let Some(why) = tree.get(&source.path).and_then(Item::problem)
            && matches!(options.mode, Mode::Backup(_))
        {
            return Err(Error::File(format!("cannot read {}: {why}", source.source)));
        }
        let ownership = baseline.as_ref().map(|it| Ownership::new(store, it));
        let mut run = Self {
            plan: Plan::new(store, tree, seen, ownership).await?,
            mode: options.mode,
            source,
            previous: baseline.and_then(|it| it.previous),
            held_file,
            warnings: Vec::new(),
        };
        run.choose_removals(options.delete)?;
        run.warn_of_conflicts();
        Ok(run)
    }

    fn choose_removals(&mut self, delete: bool) -> Result<()> {
        let Plan {
            tree,
            removals,
            doubts,
            ..
        } = &mut self.plan;
        let empty = removals::unmounted(&tree.root.place).filter(|_| !removals.gone.is_empty());
        if delete && empty.is_some() {
            return Err(Error::Usage(
                "the folder is empty: mount its disk, or use `storage rm -r`".into(),
            ));
        }
        doubts.extend(empty);
        // A snapshot has what the run removes, and is held if that is much.
        let is_covered = self.previous.is_some() && self.mode != Mode::Unattended;
        if !delete {
            if !is_covered {
                self.warnings.extend(removals.emptied(tree));
            }
            removals.gone.retain(|it| it.is_displaced);
        }
        if !is_covered {
            doubts.extend(removals.emptied(tree));
            doubts.extend(removals.large(tree));
        }
        if self.mode != Mode::Put && (!doubts.is_empty() || self.held_file.exists()) {
            removals.gone.iter_mut().for_each(|it| it.is_own = false);
        }
        self.spare_renamed();
        Ok(())
    }

    /// A file that was left out may be the new name of a stored one, which no snapshot has.
    fn spare_renamed(&mut self) {
        let gone = &mut self.plan.removals.gone;
        if !matches!(self.mode, Mode::Backup(_))
            && gone.iter().any(|it| !it.is_displaced)
            && self.plan.tree.problems().next().is_some()
        {
            gone.retain(|it| it.is_displaced);
            self.warnings.push(DELETE_SKIPPED.into());
        }
    }

    fn warn_of_conflicts(&mut self) {
        let Plan { tree, removals, .. } = &self.plan;
        let aside = tree.items.iter().filter(|it| it.is_aside);
        self.warnings
            .extend(paths::some(aside.map(|it| &*it.path)).map(|files| {
            format!(
                "conflict: the storage has a newer or another device's version of {files}, which \
                 stays; fetch it with `storage get PATH TARGET --force`, replace it with `storage \
                 put SOURCE`, or give this backup another path"
            )
        }));
        let spared = removals
            .gone
            .iter()
            .filter(|it| !it.is_own)
            .map(|it| &*it.path);
        self.warnings
            .extend(paths::some(spared.filter(|it| is_file(it))).map(|files| {
                format!(
                    "only the storage has {files}, of which nothing is removed; take them with \
                 `storage get PATH`, or remove them with `storage put SOURCE --delete`"
                )
            }));
        if self.mode != Mode::Put && !tree.items.iter().any(|it| is_file(&it.path)) {
            let source = &self.source.source;
            self.warnings.push(format!(
                "{source} has no files, or the patterns exclude all"
            ));
        }
    }

    /// The stored path of the source.
    pub fn top(&self) -> &str {
        &self.source.path
    }

    /// What is left out by design, and patterns without an effect.
    pub fn notes(&self) -> &[String] {
        &self.plan.tree.notes
    }

    /// Whether a person should be asked first.
    pub fn has_doubts(&self) -> bool {
        !self.plan.doubts.is_empty()
    }

    /// The number of files in the source, and their bytes.
    pub fn size(&self) -> (u64, u64) {
        let files = self.plan.tree.items.iter().filter(|it| is_file(&it.path));
        (
            files.clone().count() as u64,
            files.map(|it| it.stat.len).sum(),
        )
    }

    /// Which snapshots will stay.
    pub fn keep(&self) -> Keep {
        let before = self.previous.as_ref().and_then(|it| it.keep.parse().ok());
        match self.mode {
            Mode::Backup(chosen) => chosen.or(before).unwrap_or_default(),
            Mode::Put | Mode::Unattended => before.unwrap_or(Keep::Retention),
        }
    }

    fn removals(&self) -> impl Iterator<Item = &String> {
        self.plan.removals.paths(&self.plan.tree)
    }

    /// What the run would do with each file.
    pub fn planned(&self) -> impl Iterator<Item = (&str, &'static str)> {
        let sent = self.plan.tree.unsent().map(|item| match item.state {
            _ if item.is_aside => (&*item.path, "spare"),
            State::New => (&*item.path, "add"),
            _ => (&*item.path, "replace"),
        });
        let removed = self.removals().map(|path| (&**path, "remove"));
        sent.chain(removed).filter(|(path, _)| is_file(path))
    }

    /// The report, if all goes as planned.
    pub fn forecast(&self) -> Report {
        let tree = &self.plan.tree;
        let files = || tree.items.iter().filter(|it| is_file(&it.path));
        let planned = |verb| self.planned().filter(|it| it.1 == verb).count() as u64;
        Report {
            files: files().filter(|it| it.is_unsent()).count() as u64,
            bytes: tree.unsent().map(|it| it.stat.len).sum(),
            unchanged: files()
                .filter(|it| matches!(it.state, State::Stored(_)))
                .count() as u64,
            problems: tree.problems().collect(),
            replaced: planned("replace"),
            removed: planned("remove"),
            warnings: [&self.plan.doubts[..], &self.warnings].concat(),
            ..Report::default()
        }
    }

    /// An estimate of the room that it needs. Holes, moved and linked files, the parts of a broken
    /// upload and the earlier length of a changed file take none.
    pub async fn new_bytes(&self, store: &dyn Store) -> Result<u64> {
        // The files may have moved here from any other stored folder.
        let mut stored = Cursor::under(store, "", &View::default());
        let mut known = HashSet::new();
        while let Some(file) = stored.next().await? {
            known.extend((!file.is_lost).then_some((file.len, file.modified)));
        }
        let mut inodes = HashSet::new();
        let mut bytes = 0;
        for (at, Item { stat, state, .. }) in self.plan.tree.items.iter().enumerate() {
            let had = match *state {
                State::New => 0,
                State::Changed(len) => len,
                _ => continue,
            };
            if !known.contains(&stat.likeness()) && inodes.insert((stat.inode, stat.changed())) {
                let parts = send::parts(store, &send::request(&self.plan, at)).await?;
                bytes += stat
                    .filled
                    .saturating_sub(had + parts.len() as u64 * RESUMABLE_BYTES);
            }
        }
        Ok(bytes)
    }

    /// Hands everything to the daemon, which then sends it to the keepers. `progress` counts the
    /// bytes that were read.
    pub async fn execute(mut self, store: &dyn Store, progress: Arc<AtomicU64>) -> Result<Report> {
        let mut report = Report {
            unchanged: self.forecast().unchanged,
            ..Report::default()
        };
        let sender = Sender {
            store,
            databases: databases::with_logs(&self.plan.tree).collect(),
            plan: &mut self.plan,
            report: &mut report,
            progress,
        };
        sender.send_all().await?;
        self.spare_renamed();
        // Removals come last, so that moved files find their bytes still in use.
        remove(store, &Vec::from_iter(self.removals().cloned())).await?;
        let done = self.forecast();
        report.removed = done.removed;
        report.problems = done.problems;
        report.warnings = done.warnings;

        if self.mode != Mode::Put {
            // Another run may have chosen what to keep meanwhile.
            self.previous = store.baseline(self.source.clone()).await?.previous;
        }
        let keep = self.keep();
        let items = self.plan.tree.items;
        self.plan
            .seen
            .finish(items.iter().filter_map(|item| match &item.state {
                State::Stored(etag) if is_file(&item.path) => Some((&item.stat, &**etag)),
                _ => None,
            }));
        if self.mode == Mode::Put {
            return Ok(report);
        }
        let snapshot = record::send(store, self.source, keep, items).await?;
        // No snapshot has the files that it names, so later runs spare them anyway.
        let _ = fs::remove_file(self.held_file);
        if let lost @ 1.. = snapshot.unread.saturating_sub(report.problems.len() as u64) {
            let files = count(lost, "file");
            report.problems.push(format!(
                "another command has taken {files} back during the run"
            ));
        }
        report.snapshot = Some(snapshot);
        Ok(report)
    }
}

/// Removes any number of stored paths.
pub async fn remove(store: &dyn Store, paths: &[String]) -> Result<()> {
    for some in paths.chunks(REMOVALS_AT_ONCE) {
        store.remove(some.to_vec()).await?;
    }
    Ok(())
}
