//! Renaming. A file is renamed in constant time, whatever its size. A directory takes everything in
//! it along.

use super::Nodes;
use super::node::{Ino, Kind};
use super::resolve::Place;
use crate::limiter::Limiter;
use crate::wasi::errno::Errno;
use pocketmesh_types::limits;

/// A node to be renamed, and everything that moves with it.
///
/// Finding this out is the expensive part. It is a separate step, so that it can be charged for
/// even if the rename then fails.
pub(in crate::wasi) struct Renamed {
    ino: Ino,
    /// How many nodes were visited: those above the new place, and those that move.
    pub(in crate::wasi) visited: u64,
    /// Whether the new place is inside the node itself.
    into_itself: bool,
    /// If the node is a directory: itself and all directories below it.
    directories: Vec<Ino>,
    /// The length of the longest path below the node, starting with the `/` after its name.
    path_len: usize,
}

impl Nodes {
    /// Collects what a rename from `from` to `to` would move.
    pub(in crate::wasi) fn renamed(
        &self,
        from: &Place<'_>,
        to: &Place<'_>,
    ) -> Result<Renamed, Errno> {
        let (old, new) = from.name.zip(to.name).ok_or(Errno::Inval)?;
        self.check_entry(from.directory, old)?;
        self.check_entry(to.directory, new)?;
        let ino = self.child(from.directory, old)?.ok_or(Errno::Noent)?;
        let mut renamed = Renamed {
            ino,
            visited: 0,
            into_itself: false,
            directories: Vec::new(),
            path_len: 0,
        };
        if self.directory(ino).is_ok() {
            self.look_up(&mut renamed, to.directory)?;
            if !renamed.into_itself {
                self.look_down(&mut renamed);
            }
        }
        Ok(renamed)
    }

    /// Walks up from the new place, to see whether it is inside the node.
    fn look_up(&self, renamed: &mut Renamed, mut directory: Ino) -> Result<(), Errno> {
        loop {
            renamed.visited += 1;
            let parent = self.directory(directory)?.parent;
            renamed.into_itself = directory == renamed.ino;
            if renamed.into_itself || directory == parent {
                return Ok(());
            }
            directory = parent;
        }
    }

    /// Walks through everything below the node.
    fn look_down(&self, renamed: &mut Renamed) {
        let mut waiting = vec![(renamed.ino, 0)];
        while let Some((ino, path_len)) = waiting.pop() {
            renamed.visited += 1;
            renamed.path_len = renamed.path_len.max(path_len);
            if let Kind::Directory(directory) = &self.node(ino).kind {
                renamed.directories.push(ino);
                waiting.extend(
                    directory
                        .children
                        .iter()
                        .map(|(name, &ino)| (ino, path_len + 1 + name.len())),
                );
            }
        }
    }

    /// Renames the node at `from` to `to`, and replaces what exists there.
    pub(in crate::wasi) fn rename(
        &mut self,
        renamed: &Renamed,
        from: &Place<'_>,
        to: &Place<'_>,
        memory: &mut Limiter,
    ) -> Result<(), Errno> {
        let (old, new) = from.name.zip(to.name).ok_or(Errno::Inval)?;
        let replaced = self
            .child(to.directory, new)?
            .filter(|&ino| ino != renamed.ino);
        self.check_types(renamed, replaced, from.slash || to.slash)?;
        if (from.directory, old) == (to.directory, new) {
            return Ok(());
        }
        let path_len = self.check_new(to.directory, new)?;
        if path_len + renamed.path_len > limits::PATH_BYTES_MAX {
            return Err(Errno::Nametoolong);
        }
        self.recharge(renamed.ino, old.len(), new.len(), memory)?;
        self.remove(to.directory, new, memory);
        self.directory_mut(from.directory).children.remove(old);
        self.attach(to.directory, new, renamed.ino);
        self.settle(renamed, to.directory, path_len);
        Ok(())
    }

    /// A directory can replace only an empty directory, and a file only a file. Nothing can move
    /// into itself.
    fn check_types(
        &self,
        renamed: &Renamed,
        replaced: Option<Ino>,
        slash: bool,
    ) -> Result<(), Errno> {
        let replaced = replaced.map(|ino| self.directory(ino));
        if renamed.directories.is_empty() && !renamed.into_itself {
            return match replaced {
                _ if slash => Err(Errno::Notdir),
                Some(Ok(_)) => Err(Errno::Isdir),
                _ => Ok(()),
            };
        }
        match replaced {
            _ if renamed.into_itself => Err(Errno::Inval),
            Some(Ok(directory)) if !directory.children.is_empty() => Err(Errno::Notempty),
            Some(Err(errno)) => Err(errno),
            _ => Ok(()),
        }
    }

    /// Adjusts the memory limit to the new length of the name.
    fn recharge(
        &mut self,
        ino: Ino,
        old: usize,
        new: usize,
        memory: &mut Limiter,
    ) -> Result<(), Errno> {
        let old = old as u64;
        let new = new as u64;
        if !memory.take(new.saturating_sub(old)) {
            return Err(Errno::Nospc);
        }
        memory.release(old.saturating_sub(new));
        let node = self.node_mut(ino);
        node.charged = node.charged + new - old;
        Ok(())
    }

    /// Updates the parent of a renamed directory, and the path lengths of all directories below it.
    fn settle(&mut self, renamed: &Renamed, parent: Ino, path_len: usize) {
        let Kind::Directory(directory) = &mut self.node_mut(renamed.ino).kind else {
            return;
        };
        directory.parent = parent;
        let before = directory.path_len;
        for &ino in &renamed.directories {
            let directory = self.directory_mut(ino);
            directory.path_len = directory.path_len + path_len - before;
        }
    }
}
