//! Files and directories.

use super::chunks::Chunks;
use crate::mappings::Mappings;
use crate::shared_bytes::SharedBytes;
use std::collections::BTreeMap;
use std::ops::Range;

/// An inode number.
pub(in crate::wasi) type Ino = u64;

/// A file or directory, and its reference counts.
#[derive(Debug)]
pub(in crate::wasi) struct Node {
    pub(in crate::wasi) kind: Kind,
    /// How many open descriptors refer to it.
    pub(super) opened: u32,
    /// Whether a name refers to it.
    pub(super) linked: bool,
    /// How much of the memory limit it takes, besides the bytes of a file.
    pub(super) charged: u64,
}

#[derive(Debug)]
pub(in crate::wasi) enum Kind {
    File(Content),
    Directory(Directory),
}

/// The content of a file.
#[derive(Debug)]
pub(in crate::wasi) enum Content {
    /// A file of the task's tree. All running tasks of the job share it.
    Input(SharedBytes),
    /// The same in the working folder. It becomes a written file when the program first changes it.
    Placed(SharedBytes),
    /// The task's input, which standard input shares.
    Stdin(SharedBytes),
    /// A file that the program writes.
    Written(Chunks),
}

#[derive(Debug)]
pub(in crate::wasi) struct Directory {
    /// The parent directory. `/` and removed directories are their own parents.
    pub(in crate::wasi) parent: Ino,
    /// The entries, in the order in which they are listed.
    pub(in crate::wasi) children: BTreeMap<Box<str>, Ino>,
    /// Whether entries can be created, renamed and removed.
    pub(in crate::wasi) may_write: bool,
    /// The length of its path below `/`, `/out` or `/tmp`, or 0.
    pub(super) path_len: usize,
}

impl Kind {
    /// An empty file.
    pub(in crate::wasi) fn new_file(_parent: Ino, _path_len: usize) -> Self {
        Self::File(Content::Written(Chunks::default()))
    }

    /// An empty directory.
    pub(in crate::wasi) fn new_directory(parent: Ino, path_len: usize) -> Self {
        Self::Directory(Directory {
            path_len,
            ..Directory::new(parent, true)
        })
    }

    /// The length of a file; 0 for directories.
    pub(in crate::wasi) fn len(&self) -> u64 {
        match self {
            Self::File(content) => content.len(),
            Self::Directory(_) => 0,
        }
    }

    /// How many bytes count as written by the program.
    pub(super) fn written_len(&self) -> u64 {
        match self {
            Self::File(Content::Written(chunks)) => chunks.len(),
            _ => 0,
        }
    }
}

impl From<Directory> for Kind {
    fn from(directory: Directory) -> Self {
        Self::Directory(directory)
    }
}

impl From<Content> for Kind {
    fn from(content: Content) -> Self {
        Self::File(content)
    }
}

impl Content {
    pub(in crate::wasi) fn len(&self) -> u64 {
        match self {
            Self::Input(bytes) | Self::Placed(bytes) => bytes.len() as u64,
            Self::Stdin(bytes) => bytes.len() as u64,
            Self::Written(chunks) => chunks.len(),
        }
    }

    /// Fills a part of the program's memory with the bytes from `at` on. Unless the part is empty,
    /// they must lie within the file.
    pub(in crate::wasi) fn read(
        &self,
        at: u64,
        memory: &mut [u8],
        part: Range<usize>,
        mappings: &mut Mappings,
    ) {
        let len = part.len();
        match self {
            _ if len == 0 => {}
            Self::Input(bytes) | Self::Placed(bytes) => {
                mappings.put(memory, part.start, &bytes.slice(at as usize, len))
            }
            Self::Stdin(bytes) => memory[part].copy_from_slice(&bytes[at as usize..][..len]),
            Self::Written(chunks) => chunks.read(at, &mut memory[part]),
        }
    }

    /// Whether the program may change the content.
    pub(in crate::wasi) fn may_write(&self) -> bool {
        matches!(self, Self::Written(_) | Self::Placed(_))
    }
}

impl Directory {
    pub(super) fn new(parent: Ino, may_write: bool) -> Self {
        Self {
            parent,
            children: BTreeMap::new(),
            may_write,
            path_len: 0,
        }
    }

    /// The length of the path of an entry called `name`.
    pub(super) fn path_len_of(&self, name: &str) -> usize {
        let directory = if self.path_len == 0 {
            0
        } else {
            self.path_len + 1
        };
        directory + name.len()
    }
}
