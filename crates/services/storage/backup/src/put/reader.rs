//! Reads one file, and never gives a mixture of two versions.

use crate::{
    contents::{self, Stat},
    paths::Kind,
};
use futures::{StreamExt, stream};
use pocketmesh_api::Chunks;
use pocketmesh_io::blocking;
use pocketmesh_storage_api::storage::RESUMABLE_BYTES;
use rustix::fs::{Mode, OFlags};
use std::{
    fs::{self, File},
    io::{self, Read, Seek},
    os::unix::fs::FileExt,
    path::Path,
};

const CHUNK_BYTES: u64 = 1 << 20;
static ZEROS: [u8; CHUNK_BYTES as usize] = [0; _];

/// Reads a file up to the length that it had when it was opened.
pub struct Reader {
    pub file: File,
    pub opened: Stat,
    pub offset: u64,
    /// Whether it was seen to grow, and not to change within.
    pub is_log: bool,
    /// Its [`digest`](Self::digest), if a memory map may change its bytes and not its times.
    pub expected: Option<blake3::Hash>,
    /// For each part but the last, whether it is a hole, and is not read.
    holes: Vec<bool>,
    digest: blake3::Hasher,
}

impl Reader {
    pub fn open(place: &Path) -> io::Result<Self> {
        // Since the walk, a link or a pipe may have taken the file's place.
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
        let replaced = || io::Error::new(io::ErrorKind::NotFound, "it is no longer a file");
        let file = match rustix::fs::open(place, flags, Mode::empty()) {
            Err(rustix::io::Errno::LOOP) => return Err(replaced()),
            opened => File::from(opened?),
        };
        let reader = Self::of(file)?;
        if reader.opened.kind() != Some(Kind::File) {
            return Err(replaced());
        }
        Ok(reader)
    }

    fn of(file: File) -> io::Result<Self> {
        Ok(Self {
            opened: Stat::of(&file.metadata()?),
            file,
            offset: 0,
            is_log: false,
            expected: None,
            holes: Vec::new(),
            digest: blake3::Hasher::new(),
        })
    }

    /// Of the bytes that it has now, up to the length that it had.
    pub fn digest(&self) -> io::Result<blake3::Hash> {
        let mut file = &self.file;
        file.rewind()?;
        let mut hasher = blake3::Hasher::new();
        hasher.update_reader(file.take(self.opened.len))?;
        Ok(hasher.finalize())
    }

    /// Reads from a nameless copy in `scratch`, unless that would take half of the free space.
    pub fn detached(mut self, scratch: &Path) -> io::Result<Self> {
        fs::create_dir_all(scratch)?;
        let disk = rustix::fs::statvfs(scratch)?;
        if self.opened.filled > disk.f_bavail.saturating_mul(disk.f_frsize) / 2 {
            return Ok(self);
        }
        let copy = tempfile::tempfile_in(scratch)?;
        copy.set_len(self.opened.len)?;
        self.skip_holes()?;
        while let Some(chunk) = self.read(CHUNK_BYTES)? {
            if chunk != ZEROS[..chunk.len()] {
                copy.write_all_at(&chunk, self.offset - chunk.len() as u64)?;
            }
        }
        Self::of(copy)
    }

    /// Leaves out the parts that are holes, and returns a digit for each part.
    pub fn skip_holes(&mut self) -> io::Result<Option<String>> {
        let whole_parts = self.opened.len.saturating_sub(1) / RESUMABLE_BYTES;
        let holes = (0..whole_parts).map(|number| contents::is_hole(&self.file, number));
        self.holes = holes.collect::<io::Result<_>>()?;
        let digits = self.holes.iter().map(|&it| if it { '1' } else { '0' });
        Ok(self.holes.contains(&true).then(|| digits.collect()))
    }

    fn is_skipped(&self, offset: u64) -> bool {
        self.holes.get((offset / RESUMABLE_BYTES) as usize) == Some(&true)
    }

    pub fn read_all(mut self) -> io::Result<Vec<u8>> {
        self.read(u64::MAX).map(Option::unwrap_or_default)
    }

    pub fn into_chunks(self) -> Chunks {
        let next = |mut reader: Self| {
            blocking(move || {
                Ok(reader
                    .read(CHUNK_BYTES)?
                    .map(|bytes| (bytes.into(), reader)))
            })
        };
        stream::try_unfold(self, next).boxed()
    }

    /// Withholds the last chunk unless the file still begins with all that was read.
    fn read(&mut self, most: u64) -> io::Result<Option<Vec<u8>>> {
        let len = self.opened.len;
        while self.is_skipped(self.offset) {
            self.offset += RESUMABLE_BYTES;
        }
        if self.offset >= len {
            return Ok(None);
        }
        let mut bytes = vec![0; most.min(len - self.offset) as usize];
        let read = self.file.read_exact_at(&mut bytes, self.offset);
        self.digest.update(&bytes);
        self.offset += bytes.len() as u64;
        if self.is_torn()? {
            return Err(io::Error::other(
                "it changed while it was read; run the command again",
            ));
        }
        read.map(|()| Some(bytes))
    }

    fn is_torn(&self) -> io::Result<bool> {
        let now = Stat::of(&self.file.metadata()?);
        let len = self.opened.len;
        if let Some(expected) = self.expected.filter(|_| self.offset >= len) {
            return Ok(self.digest()? != expected);
        }
        let is_written = now.modified() != self.opened.modified();
        if now.len == len && !is_written && now.changed() == self.opened.changed() {
            return Ok(false);
        }
        // A second pass may find the same half of a write. Only a log has an excuse: an append
        // sets the time before the length.
        if now.len < len || (now.len == len && is_written && !self.is_log) {
            return Ok(true);
        }
        if self.offset < len {
            return Ok(false);
        }
        // Only a second pass tells a log that grows from a database that also changes within.
        let mut again = blake3::Hasher::new();
        for start in (0..len).step_by(CHUNK_BYTES as usize) {
            if self.is_skipped(start) {
                if contents::data_from(&self.file, start)? < start + CHUNK_BYTES {
                    return Ok(true);
                }
                continue;
            }
            let mut chunk = vec![0; CHUNK_BYTES.min(len - start) as usize];
            match self.file.read_exact_at(&mut chunk, start) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(true),
                read => read?,
            }
            again.update(&chunk);
        }
        Ok(again.finalize() != self.digest.finalize())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEN: u64 = CHUNK_BYTES + 5;

    /// The length of the second and last chunk, if the file changes after the first.
    fn rest_after(change: impl FnOnce(&File) -> io::Result<()>) -> Option<usize> {
        let (file, place) = tempfile::NamedTempFile::new().unwrap().into_parts();
        file.set_len(LEN).unwrap();
        let mut reader = Reader::open(&place).unwrap();
        reader.read(CHUNK_BYTES).unwrap();
        change(&file).unwrap();
        reader
            .read(CHUNK_BYTES)
            .ok()
            .map(|chunk| chunk.unwrap().len())
    }

    #[test]
    fn a_file_may_grow_while_it_is_read_but_not_change_within() {
        let append = |file: &File| file.write_all_at(b"more", LEN);
        assert_eq!(rest_after(append), Some(5));
        assert_eq!(
            rest_after(|file| append(file).and(file.write_all_at(b"x", 0))),
            None
        );
        assert_eq!(rest_after(|file| file.set_len(LEN - 1)), None);
    }
}
