//! Compares a tree with the storage: what to send, and what is gone. specs/protocol/backups.md §1.

use super::{
    databases,
    ownership::Ownership,
    removals::{Gone, Removals},
    seen::Seen,
    tree::{State, Tree},
};
use crate::{
    Result, Store, contents,
    listing::{Cursor, View},
    paths,
};
use pocketmesh_api::storage::StoredFile;
use pocketmesh_io::blocking;
use std::collections::HashSet;

pub struct Plan {
    pub tree: Tree,
    pub seen: Seen,
    pub removals: Removals,
    /// The stored folders that remember a place of this machine.
    pub origins: HashSet<String>,
    /// Reasons to ask the owner first.
    pub doubts: Vec<String>,
}

impl Plan {
    /// Without `ownership`, all stored files may be replaced and removed.
    pub async fn new(
        store: &dyn Store,
        tree: Tree,
        seen: Seen,
        mut ownership: Option<Ownership<'_>>,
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
            seen,
            removals: Removals::default(),
            doubts: Vec::new(),
        };
        let mut rows = Cursor::under(store, &root.top, &View::default());
        let is_meant = |row: &StoredFile| !root.is_file() || row.path == root.top;
        while let Some(stored) = rows.next().await?.filter(is_meant) {
            plan.removals.stored_files += usize::from(paths::is_file(&stored.path));
            match plan.tree.search(&stored.path) {
                Ok(at) => plan.compare(at, stored, ownership.as_mut()).await?,
                Err(_) => plan.miss(stored, ownership.as_mut()).await?,
            }
        }
        Ok(plan)
    }

    /// The place that a stored folder will remember.
    pub fn origin(&self, path: &str) -> Option<String> {
        let place = || paths::stored(self.tree.root.place_of(path).as_os_str());
        self.origins.contains(path).then(place)
    }

    async fn compare(
        &mut self,
        at: usize,
        stored: StoredFile,
        ownership: Option<&mut Ownership<'_>>,
    ) -> Result<()> {
        let item = &mut self.tree.items[at];
        if stored.is_lost || !item.is_unsent() {
            return Ok(());
        }
        let stat = item.stat;
        let looks_same =
            (stored.len, stored.modified) == stat.likeness() && stored.mode == Some(stat.mode);
        if !paths::is_file(&stored.path) {
            if self.has_same_origin(&stored) && looks_same {
                self.tree.items[at].state = State::Stored(stored.etag.into());
            }
            return Ok(());
        }
        let has_same_bytes = async || {
            let place = self.tree.root.place_of(&stored.path);
            let etag = stored.etag.clone();
            // If the file cannot be read, sending it reports why.
            let compare = move || contents::has_etag(&place, &etag).unwrap_or(false);
            stored.len == stat.len && blocking(compare).await
        };
        let mut is_same = looks_same && self.seen.knows(item, &stored.etag);
        if looks_same && !is_same && has_same_bytes().await {
            self.seen.note(&stat, &stored.etag);
            is_same = true;
        }
        if is_same {
            item.state = State::Stored(stored.etag.into());
            return Ok(());
        }
        item.state = State::Changed(stored.len);
        if let Some(ownership) = ownership {
            item.is_aside =
                !ownership.may_replace(&stored, &stat).await? && !has_same_bytes().await;
        }
        Ok(())
    }

    fn has_same_origin(&mut self, StoredFile { path, source, .. }: &StoredFile) -> bool {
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

    async fn miss(
        &mut self,
        stored: StoredFile,
        ownership: Option<&mut Ownership<'_>>,
    ) -> Result<()> {
        if self.tree.hides(&stored.path) {
            return Ok(());
        }
        let is_own = match ownership {
            Some(ownership) => ownership.may_remove(&stored).await?,
            None => true,
        };
        if is_own && databases::is_stale_log(&self.tree, &stored.path) {
            self.removals.logs.insert(stored.path);
            return Ok(());
        }
        self.removals.gone.push(Gone {
            is_displaced: self.tree.displaces(&stored.path),
            is_own,
            likeness: (stored.len, stored.modified),
            path: stored.path,
        });
        Ok(())
    }
}
