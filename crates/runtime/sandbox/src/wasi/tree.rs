//! The task's files and directories, all in memory: `/in`, which is read-only, and `/out` and
//! `/tmp`, which are empty at first.
//!
//! Programs start in `/`, and many write to relative paths. Therefore they may create files there
//! too, which become part of the result like those in `/out`. If the task has a working folder, the
//! job's files are there from the start.
//!
//! One map holds all nodes by inode number, so deep nesting never causes deep recursion. Everything
//! counts towards the task's memory limit, and is counted before it is allocated.
//!
//! There are no links, no devices, and no files of the host.

mod chunks;
mod collect;
mod folder;
mod hidden;
mod inputs;
mod node;
mod rename;
mod resolve;

pub(super) use chunks::Chunks;
pub(crate) use folder::Flaw;
pub(super) use inputs::Inputs;
pub use inputs::input_bytes;
pub(super) use node::{Content, Directory, Ino, Kind, Node};
pub(super) use resolve::Place;

use super::errno::Errno;
use crate::limiter::Limiter;
use pocketmesh_types::{limits, tree};
use std::collections::BTreeMap;

/// How much of the memory limit a file or directory takes, besides its name and bytes. This is more
/// than it really uses.
pub(super) const NODE_BYTES: u64 = 512;
/// How many files and directories made by the program may exist at a time.
pub(super) const NODES_MAX: usize = 1 << 16;

/// The inode number of `/`. The next ones are `/in`, `/out` and `/tmp`, then the files of `/in` in
/// the tree's order, then those that the program makes.
pub(super) const ROOT: Ino = 1;
const IN: Ino = 2;
const OUT: Ino = 3;
const TMP: Ino = 4;

/// All files and directories of a task, by inode number.
#[derive(Debug)]
pub(super) struct Nodes {
    nodes: BTreeMap<Ino, Node>,
    /// The next inode number. None is used twice.
    next: Ino,
    /// The number of nodes when the program started.
    given: usize,
    /// Whether `/` is a working folder.
    has_folder: bool,
    /// The job's files in that folder, by the paths that they had at the start.
    placed: BTreeMap<String, Ino>,
    /// The empty nodes that stand for hidden entries, with the lengths that these have.
    withheld: BTreeMap<Ino, u64>,
}

impl Nodes {
    /// The files that a task starts with.
    pub(super) fn new(inputs: &Inputs) -> Self {
        let mut nodes = Self {
            nodes: BTreeMap::new(),
            next: ROOT,
            given: 0,
            has_folder: false,
            placed: BTreeMap::new(),
            withheld: BTreeMap::new(),
        };
        nodes.insert(Directory::new(ROOT, true), 0);
        // The program starts with a descriptor for it.
        nodes.open(ROOT);
        for (name, may_write) in [("in", false), ("out", true), ("tmp", true)] {
            let ino = nodes.insert(Directory::new(ROOT, may_write), 0);
            nodes.attach(ROOT, name, ino);
        }
        inputs.build(&mut nodes);
        nodes.given = nodes.nodes.len();
        nodes
    }

    /// The node with this number. A name or a descriptor must refer to it.
    pub(super) fn node(&self, ino: Ino) -> &Node {
        self.nodes
            .get(&ino)
            .expect("a node stays while a name or a descriptor refers to it")
    }

    pub(super) fn node_mut(&mut self, ino: Ino) -> &mut Node {
        self.nodes
            .get_mut(&ino)
            .expect("a node stays while a name or a descriptor refers to it")
    }

    pub(super) fn directory(&self, ino: Ino) -> Result<&Directory, Errno> {
        match &self.node(ino).kind {
            Kind::Directory(directory) => Ok(directory),
            Kind::File(_) => Err(Errno::Notdir),
        }
    }

    fn directory_mut(&mut self, ino: Ino) -> &mut Directory {
        match &mut self.node_mut(ino).kind {
            Kind::Directory(directory) => directory,
            Kind::File(_) => unreachable!("a name's parent is a directory"),
        }
    }

    /// The content of a file.
    pub(super) fn content(&self, ino: Ino) -> Result<&Content, Errno> {
        match &self.node(ino).kind {
            Kind::File(content) => Ok(content),
            Kind::Directory(_) => Err(Errno::Isdir),
        }
    }

    /// Creates a file or directory, if its name is allowed and there is room.
    pub(super) fn create(
        &mut self,
        directory: Ino,
        name: &str,
        kind: fn(parent: Ino, path_len: usize) -> Kind,
        memory: &mut Limiter,
    ) -> Result<Ino, Errno> {
        let path_len = self.check_new(directory, name)?;
        let charged = NODE_BYTES + name.len() as u64;
        if self.nodes.len().saturating_sub(self.given) >= NODES_MAX || !memory.take(charged) {
            return Err(Errno::Nospc);
        }
        let ino = self.insert(kind(directory, path_len), charged);
        self.attach(directory, name, ino);
        Ok(ino)
    }

    /// Checks that `name` can be created in `directory`, and returns the length of its path.
    fn check_new(&self, directory: Ino, name: &str) -> Result<usize, Errno> {
        let node = self.node(directory);
        let parent = self.directory(directory)?;
        if !parent.may_write {
            return Err(Errno::Rofs);
        }
        // The directory was removed, and some descriptor still refers to it.
        if !node.linked {
            return Err(Errno::Noent);
        }
        let path_len = parent.path_len_of(name);
        if name.len() > limits::NAME_BYTES_MAX || path_len > limits::PATH_BYTES_MAX {
            return Err(Errno::Nametoolong);
        }
        if tree::is_name(name) {
            Ok(path_len)
        } else {
            Err(Errno::Inval)
        }
    }

    /// Removes a name. The node is freed once no descriptor refers to it.
    fn remove(&mut self, directory: Ino, name: &str, memory: &mut Limiter) {
        if let Some(ino) = self.directory_mut(directory).children.remove(name) {
            let node = self.node_mut(ino);
            node.linked = false;
            if let Kind::Directory(gone) = &mut node.kind {
                gone.parent = ino;
            }
            self.free_if_unused(ino, memory);
        }
    }

    /// Removes a file.
    pub(super) fn unlink(&mut self, place: &Place<'_>, memory: &mut Limiter) -> Result<(), Errno> {
        let name = place.name.ok_or(Errno::Isdir)?;
        self.check_entry(place.directory, name)?;
        let ino = self.child(place.directory, name)?.ok_or(Errno::Noent)?;
        match self.content(ino) {
            Ok(_) if place.slash => Err(Errno::Notdir),
            Ok(_) => {
                self.remove(place.directory, name, memory);
                Ok(())
            }
            Err(errno) => Err(errno),
        }
    }

    /// Removes an empty directory.
    pub(super) fn remove_directory(
        &mut self,
        place: &Place<'_>,
        memory: &mut Limiter,
    ) -> Result<(), Errno> {
        let name = place.name.ok_or(Errno::Inval)?;
        self.check_entry(place.directory, name)?;
        let ino = self.child(place.directory, name)?.ok_or(Errno::Noent)?;
        if !self.directory(ino)?.children.is_empty() {
            return Err(Errno::Notempty);
        }
        self.remove(place.directory, name, memory);
        Ok(())
    }

    /// Fails unless the entry `name` may be removed or replaced, whether it exists or not.
    fn check_entry(&self, directory: Ino, name: &str) -> Result<(), Errno> {
        let directory = self.directory(directory)?;
        let is_given = matches!(directory.children.get(name), Some(&(IN | OUT | TMP)));
        if directory.may_write && !is_given {
            Ok(())
        } else {
            Err(Errno::Rofs)
        }
    }

    /// Counts one more descriptor.
    pub(super) fn open(&mut self, ino: Ino) {
        self.node_mut(ino).opened += 1;
    }

    /// Counts one descriptor less, and frees the node if nothing refers to it.
    pub(super) fn close(&mut self, ino: Ino, memory: &mut Limiter) {
        self.node_mut(ino).opened -= 1;
        self.free_if_unused(ino, memory);
    }

    fn free_if_unused(&mut self, ino: Ino, memory: &mut Limiter) {
        let node = self.node(ino);
        if !node.linked && node.opened == 0 {
            memory.release(node.charged + node.kind.written_len());
            self.nodes.remove(&ino);
        }
    }

    fn insert(&mut self, kind: impl Into<Kind>, charged: u64) -> Ino {
        let ino = self.next;
        self.next += 1;
        self.nodes.insert(
            ino,
            Node {
                kind: kind.into(),
                opened: 0,
                linked: true,
                charged,
            },
        );
        ino
    }

    fn attach(&mut self, directory: Ino, name: &str, ino: Ino) {
        self.directory_mut(directory)
            .children
            .insert(name.into(), ino);
    }
}
