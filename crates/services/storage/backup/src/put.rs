//! One run of `storage put` or `storage backup`: it sends those files of a tree that the keepers do
//! not have as they are. specs/protocol/backups.md §1 and §2.

mod again;
mod databases;
mod file_systems;
mod item;
mod links;
mod logs;
mod options;
mod plan;
mod reader;
mod record;
mod removals;
mod rest;
mod seen;
mod send;
mod sqlite;
mod tree;
mod walk;
mod writers;

pub(crate) use item::Root;
pub use options::{Folders, Mode, Options};
pub use rest::REST;

use crate::{
    Keep, Report, Result, Settings, Store, Usage,
    listing::{Cursor, View},
    paths::{self, is_file},
    series,
};
use item::{Item, State};
use plan::Plan;
use pocketmesh_api::ClientError;
use pocketmesh_inputs::patterns::Patterns;
use pocketmesh_io::blocking;
use pocketmesh_storage_api::{
    snapshot::{RecordSnapshot, Snapshot, SnapshotSource, SnapshotView},
    storage::RESUMABLE_BYTES,
};
use pocketmesh_types::text::count;
use seen::Seen;
use send::Sender;
use std::{
    collections::{BTreeSet, HashSet},
    fs,
    path::PathBuf,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};
use tree::Tree;
use walk::Walker;

/// So many of the longest paths fit into a request, even with escapes.
const REMOVALS_AT_ONCE: usize = 150;
const DELETE_SKIPPED: &str = "--delete is skipped, because some files are left out";

/// A run that has changed nothing yet.
pub struct Run {
    plan: Plan,
    settings: Settings,
    utc_offset: i32,
    source: SnapshotSource,
    /// The last snapshot of the series that it continues.
    previous: Option<Snapshot>,
    held_file: PathBuf,
    /// Unlike doubts, they are no reason to ask.
    warnings: Vec<String>,
    /// What is lost although no file is unread.
    losses: Vec<String>,
    rest: Duration,
    scratch: PathBuf,
    /// The databases whose new contents are valid.
    valid: Vec<String>,
}

impl Run {
    /// Compares the source with the storage.
    #[tracing::instrument(skip_all, fields(source = %options.source.display()))]
    pub async fn prepare(store: &dyn Store, options: &Options, folders: Folders) -> Result<Self> {
        let Options { mode, settings, .. } = options.clone();
        let root = options.root(store, &folders).await?;
        let source = SnapshotSource {
            source: paths::stored(options.source.as_os_str()),
            path: root.top.clone(),
        };
        let (previous, namesake) = match mode {
            Mode::Put => (None, None),
            _ => predecessors(store, &source).await?,
        };
        let seen = Seen::load(&folders.seen, &root.place, settings.checksum);
        let held_file = folders.held_file(&root.top);
        let scratch = folders.seen.clone();
        let walker = Walker {
            patterns: Patterns::new(&settings.exclude_from, &settings.exclude, &root.place)
                .map_err(Usage::Pattern)?,
            root,
            folders,
            settings: settings.clone(),
            reads_attributes: mode != Mode::Put,
        };
        let mut losses = walker.patterns.losses.clone();
        let mut tree = Tree::walk(walker).await;
        tracing::debug!(paths = tree.items.len(), "listed the source");
        if mode == Mode::Backup {
            tree.check_source()?;
        }
        let (omitted, tree) = blocking(move || (note_omissions(&mut tree), tree)).await;
        losses.extend(omitted);
        let mut warnings = Vec::new();
        if mode != Mode::Put && !tree.items.iter().any(|it| is_file(&it.path)) {
            let source = tree.root.place.display();
            warnings.push(format!(
                "{source} has no files, or the patterns exclude all"
            ));
        }
        let mut run = Self {
            plan: Plan::new(store, tree, seen, mode, previous.as_ref()).await?,
            settings,
            utc_offset: options.utc_offset,
            source,
            previous,
            held_file,
            warnings,
            losses,
            rest: options.rest,
            scratch,
            valid: Vec::new(),
        };
        if let Some(other) = namesake.filter(|_| mode == Mode::Backup) {
            let SnapshotSource { source, path } = &run.source;
            run.plan.doubts.push(format!(
                "{path} was stored from {other}, and {source} is another source; --as gives it another name"
            ));
        }
        run.choose_removals()?;
        tracing::debug!(
            unsent = run.plan.tree.unsent().count(),
            "compared it with the storage"
        );
        Ok(run)
    }

    fn choose_removals(&mut self) -> Result<()> {
        let delete = self.settings.delete;
        let Plan {
            tree,
            mode,
            removals,
            doubts,
            ..
        } = &mut self.plan;
        let empty = removals::unmounted(&tree.root.place).filter(|_| !removals.gone.is_empty());
        // An empty snapshot would be what `get` gives from now on.
        let had_files = *mode == Mode::Backup
            && (removals.gone.iter()).any(|it| it.is_own && is_file(&it.path));
        if (delete || had_files) && empty.is_some() {
            return Err(Usage::EmptySource.into());
        }
        doubts.extend(empty);
        // Snapshots have what a backup no longer shows, and one is held if that is much.
        if *mode == Mode::Backup {
            removals.gone.retain(|it| delete && it.is_own);
            return Ok(());
        }
        if !delete {
            self.warnings.extend(removals.emptied(tree));
            removals.gone.retain(|it| it.is_displaced);
        }
        doubts.extend(removals.emptied(tree));
        doubts.extend(removals.large(tree));
        if *mode == Mode::Unattended && (!doubts.is_empty() || self.held_file.exists()) {
            removals.gone.iter_mut().for_each(|it| it.is_own = false);
        }
        let spared = removals
            .gone
            .iter()
            .filter(|it| !it.is_own && is_file(&it.path));
        self.warnings
            .extend(paths::some(spared.map(|it| &*it.path)).map(|files| {
                format!(
                    "only the storage has {files}, of which nothing is removed; take them with \
                 `storage get PATH`, or remove them with `storage put SOURCE --delete`"
                )
            }));
        self.spare_renamed();
        Ok(())
    }

    /// A file that was left out may be the new name of a stored one, which no snapshot has.
    fn spare_renamed(&mut self) {
        let gone = &mut self.plan.removals.gone;
        if self.plan.mode != Mode::Backup
            && gone.iter().any(|it| !it.is_displaced)
            && self.plan.tree.problems().next().is_some()
        {
            gone.retain(|it| it.is_displaced);
            self.warnings.push(DELETE_SKIPPED.into());
        }
    }

    /// The series that it continues.
    pub fn series(&self) -> Option<&str> {
        self.previous.as_ref().map(|it| &*it.series)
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
        match self.plan.mode {
            Mode::Backup => self.settings.keep.or(before).unwrap_or_default(),
            Mode::Put | Mode::Unattended => before.unwrap_or(Keep::Retention),
        }
    }

    fn removals(&self) -> impl Iterator<Item = &String> {
        self.plan.removals.paths(&self.plan.tree)
    }

    /// What the run would do with each file.
    pub fn planned(&self) -> impl Iterator<Item = (&str, &'static str)> {
        let sent = self.plan.tree.unsent().map(|item| match item.state {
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
            links: tree.unsent().filter(|it| it.is_link()).count() as u64,
            bytes: tree.unsent().map(|it| it.stat.len).sum(),
            unchanged: files()
                .filter(|it| matches!(it.state, State::Stored(_)))
                .count() as u64,
            problems: tree.problems().chain(self.losses.clone()).collect(),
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
    #[tracing::instrument(skip_all, fields(source = self.source.source))]
    pub async fn execute(mut self, store: &dyn Store, progress: Arc<AtomicU64>) -> Result<Report> {
        let mut report = self.send(store, progress).await?;
        tracing::debug!(report.files, report.bytes, "handed the files to the daemon");
        self.spare_renamed();
        let done = self.forecast();
        report.removed = done.removed;
        report.problems = done.problems;
        report.warnings = done.warnings;
        let removals = self.stored_removals();
        let request = self.request(store).await?;
        let items = self.plan.tree.items;
        self.plan
            .seen
            .finish(items.iter().filter_map(|item| match &item.state {
                State::Stored(etag) if is_file(&item.path) => Some((&item.stat, &**etag)),
                _ => None,
            }));
        if let Some(request) = request {
            let snapshot = record::send(store, request, &self.valid, items).await?;
            tracing::debug!(snapshot.id, "recorded the snapshot");
            // No snapshot has the files that it names, so later runs spare them anyway.
            let _ = fs::remove_file(self.held_file);
            let unread = report.problems.len() - self.losses.len();
            if let lost @ 1.. = snapshot.unread.saturating_sub(unread as u64) {
                let files = count(lost, "file");
                report.problems.push(format!(
                    "another command has taken {files} back during the run"
                ));
            }
            report.snapshot = Some(snapshot);
        }
        // Removals come last, so that moved files find their bytes still in use.
        remove(store, &removals).await?;
        Ok(report)
    }

    /// Sends what is unsent, and counts it.
    async fn send(&mut self, store: &dyn Store, progress: Arc<AtomicU64>) -> Result<Report> {
        let tree = &self.plan.tree;
        // If the walk has found all as it was, nothing has changed under its hands.
        let is_in_use = tree.has_lost_track || tree.unsent().next().is_some();
        let mut report = Report::default();
        let mut sender = Sender {
            store,
            plan: &mut self.plan,
            report: &mut report,
            progress,
            databases: BTreeSet::new(),
            settled: BTreeSet::new(),
            torn: BTreeSet::new(),
            valid: &mut self.valid,
            rule: rest::Rule::new(self.rest),
            scratch: &self.scratch,
        };
        databases::send_all(&mut sender).await?;
        if sender.plan.mode == Mode::Backup && is_in_use {
            again::catch_up(&mut sender).await?;
            // A file that is its own source is reported as unread.
            if !self.plan.tree.root.is_file() || self.plan.tree.problems().next().is_none() {
                self.plan.tree.check_source()?;
            }
        }
        for item in self.plan.tree.items.iter().filter(|it| it.is_stored_file()) {
            report.files += u64::from(item.is_sent);
            report.links += u64::from(item.is_sent && item.is_link());
            report.unchanged += u64::from(!item.is_sent);
        }
        Ok(report)
    }

    /// The snapshot of a backup takes care of those that only snapshots have.
    fn stored_removals(&self) -> Vec<String> {
        let gone = self.plan.removals.gone.iter();
        let hidden = gone.filter(|it| self.plan.mode == Mode::Backup && it.is_only_backed_up);
        let hidden = HashSet::<_>::from_iter(hidden.map(|it| &it.path));
        self.removals()
            .filter(|it| !hidden.contains(it))
            .cloned()
            .collect()
    }

    /// The first line of the snapshot, if the run records one.
    async fn request(&mut self, store: &dyn Store) -> Result<Option<RecordSnapshot>> {
        let view = match self.plan.mode {
            Mode::Put => return Ok(None),
            Mode::Unattended => SnapshotView::Stored,
            Mode::Backup => SnapshotView::Replacing,
        };
        // Another run may have chosen what to keep meanwhile.
        self.previous = predecessors(store, &self.source).await?.0;
        Ok(Some(RecordSnapshot {
            of: self.source.clone(),
            keep: self.keep().to_string(),
            utc_offset: self.utc_offset,
            rows: 0,
            databases: 0,
            series: self.series().map(String::from),
            view,
        }))
    }
}

/// The last snapshot of the series that a run continues. If it begins one, the source of another
/// series with the same path, if there is one.
async fn predecessors(
    store: &dyn Store,
    run: &SnapshotSource,
) -> Result<(Option<Snapshot>, Option<String>)> {
    let device = store.baseline(run.clone()).await?.writer;
    let device = device.ok_or_else(|| ClientError::Foreign("it names no writer".into()))?;
    let all = store.snapshots().await?;
    let previous = series::continued(&all, device, run).cloned();
    let namesake = all
        .iter()
        .rfind(|it| it.path == run.path && previous.is_none());
    Ok((previous, namesake.map(|it| it.source.clone())))
}

/// Notes the links whose files a run does not store, and returns what a person would miss. It blocks.
fn note_omissions(tree: &mut Tree) -> Vec<String> {
    let links = links::to_other_folders(tree);
    let mut losses = Vec::new();
    if !links.is_empty() && links::are_all(tree) {
        let source = tree.root.place.display();
        losses.push(format!(
            "{source} has only links, and none of their files is stored"
        ));
    }
    tree.notes.extend(links);
    let lacking = tree.items.iter().filter(|it| it.lacks_attributes);
    if let Some(files) = paths::some(lacking.map(|it| &*it.path)) {
        losses.push(format!(
            "some extended attributes of {files}: a file has room for 4 KiB of them"
        ));
    }
    losses
}

/// Removes any number of stored paths.
pub async fn remove(store: &dyn Store, paths: &[String]) -> Result<()> {
    for some in paths.chunks(REMOVALS_AT_ONCE) {
        store.remove(some.to_vec()).await?;
    }
    Ok(())
}
