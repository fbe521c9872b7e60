//! Numbered rows in two files. specs/housekeeping.md §1.
//!
//! `rows` holds the bytes in the order in which they were written. `slots` has 16 bytes for each
//! number, which say where its latest row is. So reading a row takes two reads, however many there
//! are, and opening takes none.

use crate::atomic_file::sync_folder;
use pocketmesh_types::Hash;
use std::{
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// The longest row. A damaged slot cannot make a reader allocate more.
pub const ROW_BYTES_MAX: usize = 64 << 10;

const SLOT_BYTES: u64 = 16;

/// The rows in one folder. There may be many readers, but only one writer at a time.
///
/// Nothing is durable before [`sync`](Self::sync). After a crash, a row is either intact, missing,
/// an older one with the same number, or reported as damaged.
#[derive(Debug)]
pub struct Rows {
    folder: PathBuf,
    rows: File,
    slots: File,
}

/// Where a row is. A slot of zeros has no row.
struct Slot {
    offset: u64,
    len: u32,
    check: u32,
}

impl Rows {
    /// Opens the rows of a folder for writing, and creates what is missing.
    pub fn create(folder: &Path) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        Self::with(folder, File::options().read(true).write(true).create(true))
    }

    /// Opens the rows of a folder for reading. `None` if there are none.
    pub fn open(folder: &Path) -> io::Result<Option<Self>> {
        match Self::with(folder, File::options().read(true)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            opened => opened.map(Some),
        }
    }

    fn with(folder: &Path, options: &OpenOptions) -> io::Result<Self> {
        Ok(Self {
            folder: folder.into(),
            rows: options.open(folder.join("rows"))?,
            slots: options.open(folder.join("slots"))?,
        })
    }

    /// Adds rows of 1 to [`ROW_BYTES_MAX`] bytes, or replaces them.
    pub fn put(&self, rows: impl IntoIterator<Item = (u32, Vec<u8>)>) -> io::Result<()> {
        let end = self.rows.metadata()?.len();
        let mut bytes = Vec::new();
        let mut slots = Vec::new();
        for (number, row) in rows {
            if !(1..=ROW_BYTES_MAX).contains(&row.len()) {
                return Err(ErrorKind::InvalidInput.into());
            }
            let slot = Slot {
                offset: end + bytes.len() as u64,
                len: row.len() as u32,
                check: checksum(number, &row),
            };
            slots.push((u64::from(number) * SLOT_BYTES, slot.encode()));
            bytes.extend(row);
        }
        // The rows come first, so that a reader never follows a slot to nothing.
        self.rows.write_all_at(&bytes, end)?;
        slots
            .iter()
            .try_for_each(|(at, slot)| self.slots.write_all_at(slot, *at))
    }

    /// The latest row with this number. Fails with [`ErrorKind::InvalidData`] if it is damaged.
    pub fn get(&self, number: u32) -> io::Result<Option<Vec<u8>>> {
        let mut slot = [0; SLOT_BYTES as usize];
        if !fill(&self.slots, &mut slot, u64::from(number) * SLOT_BYTES)? {
            return Ok(None);
        }
        let Some(slot) = Slot::decode(slot) else {
            return Ok(None);
        };
        let mut row = vec![0; ROW_BYTES_MAX.min(slot.len as usize)];
        if fill(&self.rows, &mut row, slot.offset)? && checksum(number, &row) == slot.check {
            return Ok(Some(row));
        }
        let message = format!("row {number} in {} is damaged", self.folder.display());
        Err(io::Error::new(ErrorKind::InvalidData, message))
    }

    /// One more than the highest number.
    pub fn end(&self) -> io::Result<u32> {
        u32::try_from(self.slots.metadata()?.len() / SLOT_BYTES).map_err(io::Error::other)
    }

    /// The length of both files together. Every [`put`](Self::put) increases it.
    pub fn bytes(&self) -> io::Result<u64> {
        Ok(self.rows.metadata()?.len() + self.slots.metadata()?.len())
    }

    /// Returns once the rows, and their names in the folder, survive a power cut.
    pub fn sync(&self) -> io::Result<()> {
        self.rows.sync_all()?;
        self.slots.sync_all()?;
        sync_folder(&self.folder)
    }
}

impl Slot {
    fn encode(&self) -> [u8; 16] {
        let high = u128::from(self.check) << 32 | u128::from(self.len);
        (high << 64 | u128::from(self.offset)).to_le_bytes()
    }

    fn decode(bytes: [u8; 16]) -> Option<Self> {
        let bits = u128::from_le_bytes(bytes);
        (bits != 0).then_some(Self {
            offset: bits as u64,
            len: (bits >> 64) as u32,
            check: (bits >> 96) as u32,
        })
    }
}

/// Fills `bytes` from a file. Returns false if the file ends too early.
fn fill(file: &File, bytes: &mut [u8], offset: u64) -> io::Result<bool> {
    match file.read_exact_at(bytes, offset) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(false),
        read => read.map(|()| true),
    }
}

/// Includes the number, so that a slot in the wrong place is noticed.
fn checksum(number: u32, row: &[u8]) -> u32 {
    let [a, b, c, d, ..] = Hash::of(row).0;
    u32::from_le_bytes([a, b, c, d]) ^ number
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_row_of_each_number_is_read() {
        let folder = tempfile::tempdir().unwrap();
        assert!(Rows::open(folder.path()).unwrap().is_none());
        for batch in [[(5, "old"), (0, "zero")], [(2, "two"), (5, "five")]] {
            let rows = Rows::create(folder.path()).unwrap();
            rows.put(batch.map(|(number, row)| (number, row.into())))
                .unwrap();
        }
        let rows = Rows::open(folder.path()).unwrap().unwrap();
        assert_eq!(rows.end().unwrap(), 6);
        let read: Vec<_> = (0..7)
            .map(|number| rows.get(number).unwrap().unwrap_or(b"-".into()))
            .collect();
        assert_eq!(read.concat(), b"zero-two--five-");
    }

    #[test]
    fn every_flipped_bit_and_every_truncation_is_noticed() {
        let folder = tempfile::tempdir().unwrap();
        let rows = Rows::create(folder.path()).unwrap();
        rows.put([(0, "a row".into())]).unwrap();
        for path in ["rows", "slots"].map(|name| folder.path().join(name)) {
            let intact = fs::read(&path).unwrap();
            for bit in 0..intact.len() * 8 {
                let mut flipped = intact.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                fs::write(&path, flipped).unwrap();
                assert!(rows.get(0).is_err(), "{path:?}, bit {bit}");
                fs::write(&path, &intact[..bit / 8]).unwrap();
                assert!(!matches!(rows.get(0), Ok(Some(_))));
            }
            fs::write(&path, intact).unwrap();
        }
    }
}
