//! Answers the kernel's requests for the daemon's layer. The overlay never writes there.
//!
//! Cached files may lie below it. "No such file" lets the overlay go on to one of those, and a
//! whiteout hides one.

use super::{
    Server,
    tree::{NodeId, Tree},
};
use crate::{
    sent::Kind,
    task::{Fault, Flags},
};
use fuser::{
    Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    LockOwner, OpenFlags, ReplyAttr, ReplyData, ReplyDirectory, ReplyEntry, ReplyOpen, Request,
    Session, SessionACL,
};
use std::{
    ffi::OsStr,
    io,
    os::fd::OwnedFd,
    sync::atomic::Ordering::Relaxed,
    thread,
    time::{Duration, UNIX_EPOCH},
};

/// Nothing changes while a task runs, so the kernel never has to ask twice.
const FOREVER: Duration = Duration::from_secs(u32::MAX as u64);
/// A whiteout is a character device with the number 0. All share one inode, which no node has.
const WHITEOUT: INodeNo = INodeNo(u64::MAX - 1);

pub fn serve(server: Server, device: OwnedFd) -> io::Result<()> {
    // The kernel admits only this user, whose id differs in the cell.
    let session = Session::from_fd(server, device, SessionACL::All, Config::default())?;
    thread::Builder::new().name("mount".into()).spawn(move || {
        if let Err(error) = session.run() {
            tracing::debug!(%error, "the mount of a task has ended early");
        }
    })?;
    Ok(())
}

impl Server {
    /// Runs one request for a node. A fault makes the whole run void.
    fn with<T>(
        &self,
        inode: INodeNo,
        request: impl FnOnce(&mut Tree, NodeId, &Flags) -> Result<T, Fault>,
    ) -> Result<T, Errno> {
        let mut tree = self.tree.lock();
        let node = (inode.0 as NodeId).wrapping_sub(1);
        tree.node(node).ok_or(Errno::ENOENT)?;
        request(&mut tree, node, &self.flags).map_err(|fault| {
            // After the end, a fault only says that the task has ended.
            if !self.flags.is_stopped.swap(true, Relaxed) {
                tree.fail(fault);
            }
            Errno::EIO
        })
    }

    /// Whether the layer below has this very file.
    fn is_cached(&self, tree: &Tree, node: NodeId) -> bool {
        let both = self.cached.as_ref().zip(tree.node(node));
        both.is_some_and(|(cached, node)| cached.shows(&node.place, &node.found))
    }

    /// The names that the layer below has in a folder.
    fn cached_in<'a>(&'a self, tree: &'a Tree, folder: NodeId) -> impl Iterator<Item = &'a str> {
        let both = self.cached.as_ref().zip(tree.node(folder)).into_iter();
        both.flat_map(|(cached, folder)| cached.names_in(&folder.place))
    }
}

impl Filesystem for Server {
    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let found = self.with(parent, |tree, folder, flags| {
            let name = name.to_string_lossy();
            Ok(match tree.look_up(folder, &name, flags)? {
                Some(child) if self.is_cached(tree, child) => None,
                Some(child) => attributes(tree, child, request),
                None if self.cached_in(tree, folder).any(|other| other == name) => {
                    whiteout(tree, folder, request)
                }
                None => None,
            })
        });
        match found.and_then(|found| found.ok_or(Errno::ENOENT)) {
            Ok(attributes) => reply.entry(&FOREVER, &attributes, Generation(0)),
            Err(error) => reply.error(error),
        }
    }

    fn getattr(&self, request: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.with(inode, |tree, node, _| Ok(attributes(tree, node, request))) {
            Ok(Some(attributes)) => reply.attr(&FOREVER, &attributes),
            _ => reply.error(Errno::ENOENT),
        }
    }

    fn readlink(&self, _: &Request, inode: INodeNo, reply: ReplyData) {
        match self.with(inode, Tree::read_link) {
            Ok(target) => reply.data(target.as_bytes()),
            Err(error) => reply.error(error),
        }
    }

    /// Fetches nothing: the overlay also opens a file that the task overwrites.
    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.opened(
            FileHandle(0),
            FopenFlags::FOPEN_KEEP_CACHE | FopenFlags::FOPEN_NOFLUSH,
        );
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        len: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.with(inode, |tree, file, flags| {
            tree.read(file, offset, len as usize, flags)
        }) {
            Ok(bytes) => reply.data(&bytes),
            Err(error) => reply.error(error),
        }
    }

    fn readdir(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let listed = self.with(inode, |tree, folder, flags| {
            let children = match offset {
                0 => tree.list(folder, flags)?,
                _ => tree.children(folder, flags)?,
            };
            let dots = [(".", folder), ("..", folder)].into_iter();
            let entries = dots.chain(children.iter().map(|(name, child)| (&**name, *child)));
            for (position, (name, child)) in entries.enumerate().skip(offset as usize) {
                if let Some(node) = tree
                    .node(child)
                    .filter(|it| it.is_listed || child == folder)
                    && reply.add(
                        inode_of(child),
                        position as u64 + 1,
                        type_of(&node.found.kind),
                        name,
                    )
                {
                    return Ok(());
                }
            }
            let is_gone = |name: &&str| children.iter().all(|(other, _)| other != name);
            let gone =
                (children.len() as u64 + 3..).zip(self.cached_in(tree, folder).filter(is_gone));
            for (next, name) in gone.filter(|(next, _)| *next > offset) {
                if reply.add(WHITEOUT, next, FileType::CharDevice, name) {
                    break;
                }
            }
            Ok(())
        });
        match listed {
            Ok(()) => reply.ok(),
            Err(error) => reply.error(error),
        }
    }
}

fn inode_of(node: NodeId) -> INodeNo {
    INodeNo(node as u64 + 1)
}

fn type_of(kind: &Kind) -> FileType {
    match kind {
        Kind::Folder => FileType::Directory,
        Kind::File(_) => FileType::RegularFile,
        Kind::Link(_) => FileType::Symlink,
    }
}

fn whiteout(tree: &Tree, folder: NodeId, request: &Request) -> Option<FileAttr> {
    Some(FileAttr {
        ino: WHITEOUT,
        kind: FileType::CharDevice,
        ..attributes(tree, folder, request)?
    })
}

fn attributes(tree: &Tree, node: NodeId, request: &Request) -> Option<FileAttr> {
    let found = &tree.node(node)?.found;
    let time = UNIX_EPOCH + found.modified.min(FOREVER);
    Some(FileAttr {
        ino: inode_of(node),
        size: found.len,
        blocks: found.len.div_ceil(512),
        atime: time,
        mtime: time,
        ctime: time,
        crtime: time,
        kind: type_of(&found.kind),
        perm: (found.mode & 0o777) as u16,
        // With 1, `find` does not count on knowing the number of subfolders.
        nlink: 1,
        uid: request.uid()?,
        gid: request.gid()?,
        rdev: 0,
        blksize: 128 << 10,
        flags: 0,
    })
}
