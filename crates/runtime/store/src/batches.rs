//! Batches of numbered rows in a file that only grows, with an index by ranges.
//! specs/protocol/housekeeping.md §1.
//!
//! `batches` holds the bytes in the order in which they were written. `ranges` has one entry for
//! each batch, which says where it is and between which numbers its rows lie. So adding a batch
//! takes two writes, however many rows it has. Only the caller knows how rows are encoded.

use pocketmesh_io::atomic_file::sync_folder;
use std::{
    fs::{self, File, OpenOptions},
    io::{self, BufReader, ErrorKind, Read, Seek},
    ops::Range,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

const ENTRY_BYTES: usize = 28;

/// The batches in one folder. There may be many readers, but only one writer at a time.
///
/// Nothing is durable before [`sync`](Self::sync). After a crash, the last batches may be missing,
/// and any other is either intact or reported as damaged.
#[derive(Debug)]
pub struct Batches {
    folder: PathBuf,
    batches: File,
    ranges: File,
}

/// What a scan finds of one batch.
#[derive(Debug)]
pub enum Found<'a> {
    /// Its offset and its bytes.
    Intact(u64, &'a [u8]),
    /// The numbers that it may have had, and an error that names the file.
    Damaged(Range<u32>, io::Error),
}

/// What the index says about a batch.
struct Entry {
    offset: u64,
    len: u32,
    numbers: Range<u32>,
    checksum: u32,
}

impl Batches {
    /// Opens the batches of a folder for writing, and creates what is missing.
    pub fn create(folder: &Path) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        Self::with(folder, File::options().read(true).write(true).create(true))
    }

    /// Opens the batches of a folder for reading. `None` if there are none.
    pub fn open(folder: &Path) -> io::Result<Option<Self>> {
        match Self::with(folder, File::options().read(true)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            opened => opened.map(Some),
        }
    }

    fn with(folder: &Path, options: &OpenOptions) -> io::Result<Self> {
        Ok(Self {
            folder: folder.into(),
            batches: options.open(folder.join("batches"))?,
            ranges: options.open(folder.join("ranges"))?,
        })
    }

    /// Adds a batch whose rows lie within `numbers`.
    pub fn append(&mut self, numbers: Range<u32>, batch: &[u8]) -> io::Result<()> {
        let entry = Entry {
            offset: self.batches.metadata()?.len(),
            len: batch.len().try_into().map_err(io::Error::other)?,
            numbers,
            checksum: crc32fast::hash(batch),
        };
        // The batch comes first, so that a reader never follows an entry to nothing.
        self.batches.write_all_at(batch, entry.offset)?;
        let end = self.count()? * ENTRY_BYTES as u64;
        self.ranges.write_all_at(&entry.encode(), end)
    }

    /// Passes each batch that may have rows within `numbers` to `visit`, with its offset, the
    /// oldest first. Returns one more than the highest number in any batch. Fails if the index or
    /// one of these batches is damaged.
    pub fn scan(
        &mut self,
        numbers: Range<u32>,
        mut visit: impl FnMut(u64, &[u8]) -> io::Result<()>,
    ) -> io::Result<u32> {
        self.scan_past_damage(numbers, |found| match found {
            Found::Intact(offset, batch) => visit(offset, batch),
            Found::Damaged(_, error) => Err(error),
        })
    }

    /// The same, but leaves it to `visit` what damage means.
    pub fn scan_past_damage(
        &mut self,
        numbers: Range<u32>,
        mut visit: impl FnMut(Found<'_>) -> io::Result<()>,
    ) -> io::Result<u32> {
        self.ranges.rewind()?;
        let mut ranges = BufReader::new(&self.ranges);
        let mut end = 0;
        for _ in 0..self.count()? {
            let mut entry = [0; ENTRY_BYTES];
            ranges.read_exact(&mut entry)?;
            let Some(entry) = Entry::decode(&entry) else {
                visit(Found::Damaged(0..u32::MAX, self.damaged("ranges")))?;
                continue;
            };
            end = end.max(entry.numbers.end);
            if entry.numbers.start < numbers.end && numbers.start < entry.numbers.end {
                match self.read(entry.offset, entry.len as usize) {
                    Ok(batch) if crc32fast::hash(&batch) == entry.checksum => {
                        visit(Found::Intact(entry.offset, &batch))?;
                    }
                    Err(error) if error.kind() != ErrorKind::InvalidData => return Err(error),
                    _ => visit(Found::Damaged(entry.numbers, self.damaged("batches")))?,
                }
            }
        }
        Ok(end)
    }

    /// Reads a part of a batch again. Only [`scan`](Self::scan) looks for damage.
    pub fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        match self.batches.read_exact_at(&mut bytes, offset) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(self.damaged("batches")),
            read => read.map(|()| bytes),
        }
    }

    /// The length of both files together. Every [`append`](Self::append) increases it.
    pub fn bytes(&self) -> io::Result<u64> {
        Ok(self.batches.metadata()?.len() + self.ranges.metadata()?.len())
    }

    /// Returns once the files, and their names in the folder, survive a power cut.
    pub fn sync(&self) -> io::Result<()> {
        self.batches.sync_all()?;
        self.ranges.sync_all()?;
        sync_folder(&self.folder)
    }

    /// The number of whole entries. A failed write may have left a part of another.
    fn count(&self) -> io::Result<u64> {
        Ok(self.ranges.metadata()?.len() / ENTRY_BYTES as u64)
    }

    fn damaged(&self, name: &str) -> io::Error {
        let message = format!("{} is damaged", self.folder.join(name).display());
        io::Error::new(ErrorKind::InvalidData, message)
    }
}

impl Entry {
    /// The entry has a checksum of its own, because a damaged range would hide its batch.
    fn encode(&self) -> Vec<u8> {
        let Range { start, end } = self.numbers;
        let mut bytes = self.offset.to_le_bytes().to_vec();
        for word in [self.len, start, end, self.checksum] {
            bytes.extend(word.to_le_bytes());
        }
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; ENTRY_BYTES]) -> Option<Self> {
        let (fields, &check) = bytes.split_last_chunk()?;
        let (&offset, words) = fields.split_first_chunk()?;
        let [len, start, end, checksum] =
            words.as_chunks().0.first_chunk()?.map(u32::from_le_bytes);
        (crc32fast::hash(fields) == u32::from_le_bytes(check)).then_some(Self {
            offset: u64::from_le_bytes(offset),
            len,
            numbers: start..end,
            checksum,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn joined(folder: &Path, numbers: Range<u32>) -> io::Result<Vec<u8>> {
        let mut joined = Vec::new();
        Batches::open(folder)?.unwrap().scan(numbers, |_, batch| {
            joined.extend(batch);
            Ok(())
        })?;
        Ok(joined)
    }

    #[test]
    fn only_batches_that_overlap_a_range_are_read() {
        let folder = tempfile::tempdir().unwrap();
        assert!(Batches::open(folder.path()).unwrap().is_none());
        for (numbers, batch) in [(4..6, b"a"), (0..2, b"b"), (1..9, b"c")] {
            let mut batches = Batches::create(folder.path()).unwrap();
            batches.append(numbers, batch).unwrap();
        }
        assert_eq!(joined(folder.path(), 1..5).unwrap(), b"abc");
        assert_eq!(joined(folder.path(), 2..4).unwrap(), b"c");
    }

    #[test]
    fn no_flipped_bit_and_no_truncation_yields_a_batch() {
        let folder = tempfile::tempdir().unwrap();
        let mut batches = Batches::create(folder.path()).unwrap();
        batches.append(0..1, b"a row").unwrap();
        for path in ["batches", "ranges"].map(|name| folder.path().join(name)) {
            let intact = fs::read(&path).unwrap();
            for bit in 0..intact.len() * 8 {
                let mut flipped = intact.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                fs::write(&path, flipped).unwrap();
                assert!(joined(folder.path(), 0..1).is_err(), "{path:?}, bit {bit}");
                fs::write(&path, &intact[..bit / 8]).unwrap();
                assert_eq!(joined(folder.path(), 0..1).unwrap_or_default(), b"");
            }
            fs::write(&path, intact).unwrap();
        }
    }
}
