//! Compares a tree with the storage: what to send, and what is gone. specs/protocol/backups.md §1.

use super::{
    item::State,
    logs,
    options::Mode,
    removals::{Gone, Removals},
    seen::Seen,
    tree::Tree,
};
use crate::{
    Result, Store, contents,
    listing::{Cursor, View},
    paths,
};
use pocketmesh_io::blocking;
use pocketmesh_storage_api::{snapshot::Snapshot, storage::StoredFile};
use std::{collections::HashSet, iter, mem};

/// Handing each small file to another thread would cost more than reading it.
const READ_AT_ONCE: usize = 256;
/// An interrupted run reads at most this much again, and one more file.
const READ_BYTES_AT_ONCE: u64 = 16 << 20;

pub struct Plan {
    pub tree: Tree,
    pub mode: Mode,
    pub seen: Seen,
    pub removals: Removals,
    /// The stored folders that remember a place of this machine.
    pub origins: HashSet<String>,
    /// Reasons to ask the owner first.
    pub doubts: Vec<String>,
}

impl Plan {
    /// A run with snapshots removes only the stored files that the `previous` one has too.
    pub async fn new(
        store: &dyn Store,
        tree: Tree,
        seen: Seen,
        mode: Mode,
        previous: Option<&Snapshot>,
    ) -> Result<Self> {
        let root = tree.root.clone();
        // The top of the storage has no entry, so the folders in it remember their places too.
        let is_top = |path: &&str| **path == root.top || paths::folders_of(path).count() == 1;
        let folders = tree
            .items
            .iter()
            .map(|it| &*it.path)
            .filter(|it| !paths::is_file(it));
        let mut plan = Self {
            origins: folders.filter(is_top).map(String::from).collect(),
            tree,
            mode,
            seen,
            removals: Removals::default(),
            doubts: Vec::new(),
        };
        let mut previous = previous.map(|it| Cursor::under(store, "", &View::of(it)));
        let mut has_backup = false;
        let mut suspects = Vec::new();
        // A backup need not send again what an interrupted run or an earlier snapshot has.
        let view = View {
            with_former: mode == Mode::Backup,
            ..View::default()
        };
        let mut rows = Cursor::under(store, &root.top, &view);
        let is_meant = |row: &StoredFile| !root.is_file() || row.path == root.top;
        while let Some(stored) = rows.next().await?.filter(is_meant) {
            has_backup |= stored.is_only_backed_up || stored.attributes.is_some();
            plan.removals.stored_files += usize::from(paths::is_file(&stored.path));
            match plan.tree.search(&stored.path) {
                Ok(at) => suspects.extend(plan.compare(at, stored)),
                Err(_) => plan.miss(stored, previous.as_mut()).await?,
            }
            if suspects.len() == READ_AT_ONCE {
                plan.read(mem::take(&mut suspects)).await;
            }
        }
        plan.read(suspects).await;
        if has_backup && mode != Mode::Backup {
            plan.miss_hidden(store).await?;
        }
        Ok(plan)
    }

    /// Stored files that a snapshot hides would show again when it goes, beside the new ones.
    async fn miss_hidden(&mut self, store: &dyn Store) -> Result<()> {
        let gone = self.removals.gone.iter().map(|it| it.path.clone());
        let known = HashSet::<_>::from_iter(gone.chain(self.removals.logs.iter().cloned()));
        let mut rows = Cursor::stored_under(store, &self.tree.root.top);
        while let Some(stored) = rows.next().await?.filter(|_| !self.tree.root.is_file()) {
            if self.tree.get(&stored.path).is_none() && !known.contains(&stored.path) {
                self.miss(stored, None).await?;
            }
        }
        Ok(())
    }

    /// The place that a stored folder will remember.
    pub fn origin(&self, path: &str) -> Option<String> {
        let place = || paths::stored(self.tree.root.place_of(path).as_os_str());
        (self.mode != Mode::Backup && self.origins.contains(path)).then(place)
    }

    /// Returns a file that only its contents can tell from the stored one.
    fn compare(&mut self, at: usize, stored: StoredFile) -> Option<(usize, StoredFile)> {
        let item = &self.tree.items[at];
        if stored.is_lost || !item.is_unsent() {
            return None;
        }
        let stat = item.stat;
        let looks_same =
            (stored.len, stored.modified) == stat.likeness() && stored.mode == Some(stat.mode);
        if !paths::is_file(&stored.path) {
            if self.has_same_origin(&stored) && looks_same {
                self.conclude(at, stored, true);
            }
        } else if looks_same && !self.seen.knows(item, &stored.etag) {
            return Some((at, stored));
        } else {
            self.conclude(at, stored, looks_same);
        }
        None
    }

    /// Compares files by their contents.
    async fn read(&mut self, suspects: Vec<(usize, StoredFile)>) {
        let mut suspects = suspects.into_iter().peekable();
        while suspects.peek().is_some() {
            let mut bytes = 0;
            let batch = Vec::from_iter(iter::from_fn(|| {
                let next = suspects.next_if(|_| bytes < READ_BYTES_AT_ONCE)?;
                bytes += next.1.len;
                Some(next)
            }));
            let root = self.tree.root.clone();
            // If a file cannot be read, sending it reports why.
            let compare = move |(at, stored): (usize, StoredFile)| {
                let is_same = contents::has_etag(&root.place_of(&stored.path), &stored.etag);
                (at, stored, is_same.unwrap_or(false))
            };
            for (at, stored, is_same) in
                blocking(|| Vec::from_iter(batch.into_iter().map(compare))).await
            {
                if is_same {
                    self.seen.note(&self.tree.items[at].stat, &stored.etag);
                }
                self.conclude(at, stored, is_same);
            }
        }
    }

    fn conclude(&mut self, at: usize, stored: StoredFile, is_same: bool) {
        // What `put` stores must outlast the snapshots that have it too.
        let is_lasting = self.mode == Mode::Backup || !stored.is_only_backed_up;
        self.tree.items[at].state = match (is_same, is_lasting) {
            (true, true) => State::Stored(stored.etag.into()),
            (true, false) => State::New,
            (false, _) => State::Changed(stored.len),
        };
    }

    fn has_same_origin(&mut self, StoredFile { path, source, .. }: &StoredFile) -> bool {
        // A snapshot knows its source by itself.
        if self.mode == Mode::Backup {
            return true;
        }
        self.origins.extend(source.as_ref().map(|_| path.clone()));
        let origin = self.origin(path);
        if let Some((former, origin)) = source.as_ref().zip(origin.as_ref())
            && former != origin
        {
            self.doubts.push(format!(
                "{path} was stored from {former}, and {origin} is another source"
            ));
        }
        *source == origin
    }

    async fn miss(&mut self, stored: StoredFile, previous: Option<&mut Cursor<'_>>) -> Result<()> {
        // Even an excluded log would corrupt the next state of its database.
        let is_stale_log =
            self.mode != Mode::Backup && logs::is_stale_log(&self.tree, &stored.path);
        if self.tree.hides(&stored.path) && !is_stale_log {
            return Ok(());
        }
        let is_own = match (self.mode, previous) {
            (Mode::Put, _) | (Mode::Unattended, None) => true,
            (Mode::Backup, None) => false,
            (_, Some(rows)) => rows
                .seek(&stored.path)
                .await?
                .is_some_and(|it| it.etag == stored.etag),
        };
        if is_own && is_stale_log {
            self.removals.logs.insert(stored.path);
            return Ok(());
        }
        self.removals.gone.push(Gone {
            is_displaced: self.tree.displaces(&stored.path),
            is_own,
            is_only_backed_up: stored.is_only_backed_up,
            likeness: (stored.len, stored.modified),
            path: stored.path,
        });
        Ok(())
    }
}
