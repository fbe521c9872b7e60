//! Bytes that never change, and that tasks and processes share instead of copying them.

#[cfg(unix)]
pub(crate) mod file;

use std::io::{self, Write};
use std::ops::{Deref, Range};
use std::sync::Arc;

/// Writes the same bytes at each call.
pub(crate) type Fill<'a> = &'a dyn Fn(&mut dyn Write) -> io::Result<()>;

/// Immutable bytes. Clones and slices share them.
#[derive(Clone, Default)]
pub struct SharedBytes {
    storage: Storage,
    range: Range<usize>,
}

#[derive(Clone, Default)]
enum Storage {
    #[default]
    Empty,
    Heap(Arc<Vec<u8>>),
    #[cfg(unix)]
    File(Arc<file::MappedFile>),
}

impl SharedBytes {
    /// The `len` bytes that `fill` writes: in a file if the system provides one, or on the heap.
    pub(crate) fn new(len: usize, fill: Fill<'_>) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        if (1..=file::RUNNER_FILE_BYTES_MAX).contains(&(len as u64))
            && let Ok(bytes) = file::immutable(fill).and_then(|file| Self::of_file(file, len))
        {
            return Ok(bytes);
        }
        Self::on_heap(len, fill)
    }

    pub(crate) fn on_heap(len: usize, fill: Fill<'_>) -> io::Result<Self> {
        let mut bytes = Vec::new();
        bytes.try_reserve_exact(len)?;
        fill(&mut bytes)?;
        Ok(bytes.into())
    }

    /// The `len` bytes of a file that [`file::immutable`] made, in this process or in the daemon.
    #[cfg(unix)]
    pub(crate) fn of_file(file: std::fs::File, len: usize) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        file::prefer_huge_pages(&file, len);
        Self::map(file, len)
    }

    /// The `len` bytes of a file that never changes. If it is on a disk and that fails, reading
    /// them ends the process, so only runners map such files.
    #[cfg(unix)]
    pub(crate) fn map(file: std::fs::File, len: usize) -> io::Result<Self> {
        Ok(Self {
            storage: Storage::File(Arc::new(file::MappedFile::new(file, len)?)),
            range: 0..len,
        })
    }

    pub(crate) fn slice(&self, start: usize, len: usize) -> Self {
        assert!(start + len <= self.len(), "a slice lies within its bytes");
        let start = self.range.start + start;
        Self {
            storage: self.storage.clone(),
            range: start..start + len,
        }
    }

    /// Where a slice begins in the bytes from which it was first taken.
    pub(crate) fn offset(&self) -> usize {
        self.range.start
    }

    /// The file that has these bytes at their [`offset`](Self::offset).
    pub(crate) fn file(&self) -> Option<&std::fs::File> {
        match &self.storage {
            Storage::Empty | Storage::Heap(_) => None,
            #[cfg(unix)]
            Storage::File(mapped) => Some(mapped.file()),
        }
    }
}

impl From<Vec<u8>> for SharedBytes {
    fn from(bytes: Vec<u8>) -> Self {
        Self {
            range: 0..bytes.len(),
            storage: Storage::Heap(Arc::new(bytes)),
        }
    }
}

impl PartialEq for SharedBytes {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for SharedBytes {}

impl Deref for SharedBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.storage {
            Storage::Empty => &[],
            Storage::Heap(bytes) => &bytes[self.range.clone()],
            #[cfg(unix)]
            Storage::File(mapped) => &mapped.bytes()[self.range.clone()],
        }
    }
}

impl std::fmt::Debug for SharedBytes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes", self.len())
    }
}
