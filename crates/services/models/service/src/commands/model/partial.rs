//! A file of a download, which a later command can continue. All calls block.
//!
//! Nothing is synced, so a power cut can leave the file with its length and other bytes. Therefore
//! a second file has a record for each piece that has arrived: its length, and a checksum.

use pocketmesh_io::files::unless_absent;
use pocketmesh_types::Hash;
use sha2::{Digest, Sha256};
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Write};
use std::path::{Path, PathBuf};

/// The most that one call of [`Writer::append`] takes.
pub const PIECE_BYTES_MAX: usize = 1 << 20;
const LEN_BYTES: usize = 4;
const RECORD_BYTES: usize = LEN_BYTES + 8;

/// The bytes that have arrived of one version of a file.
pub struct Partial {
    path: PathBuf,
    /// The hub's `ETag` of that version. Without one, the file cannot be continued.
    tag: String,
    len: u64,
    pieces: u64,
}

impl Partial {
    /// Takes over what an earlier command has left at `path`, up to the first damaged piece.
    pub fn find(path: PathBuf) -> io::Result<Self> {
        let mut partial = Self {
            tag: fs::read_to_string(tag_file(&path)).unwrap_or_default(),
            path,
            len: 0,
            pieces: 0,
        };
        let bytes = unless_absent(File::open(&partial.path))?;
        let records = unless_absent(File::open(records_file(&partial.path)))?;
        if let Some((bytes, records)) = bytes.zip(records) {
            partial.count_intact(&bytes, BufReader::new(records))?;
        }
        Ok(partial)
    }

    pub fn tag(&self) -> &str {
        &self.tag
    }

    pub fn len(&self) -> u64 {
        self.len
    }

    /// Gives up all bytes, for another version.
    pub fn restart(&mut self, tag: &str) {
        self.tag = tag.into();
        self.len = 0;
        self.pieces = 0;
    }

    /// The SHA-256 of the file on disk, in hex.
    pub fn sha256(&self) -> io::Result<String> {
        let mut file = File::open(&self.path)?;
        let mut hasher = Sha256::new();
        let mut buffer = vec![0; PIECE_BYTES_MAX];
        loop {
            match file.read(&mut buffer)? {
                0 => return Ok(hex::encode(hasher.finalize())),
                read => hasher.update(&buffer[..read]),
            }
        }
    }

    /// For a file that is wrong, or that the hub no longer has.
    pub fn remove(&self) -> io::Result<()> {
        unless_absent(fs::remove_file(&self.path)).map(drop)
    }

    /// Cuts off all behind the intact bytes, and continues there.
    pub fn writer(&mut self) -> io::Result<Writer<'_>> {
        fs::create_dir_all(self.path.parent().unwrap_or(&self.path))?;
        fs::write(tag_file(&self.path), &self.tag)?;
        Ok(Writer {
            bytes: open_at(&self.path, self.len)?,
            records: open_at(&records_file(&self.path), self.pieces * RECORD_BYTES as u64)?,
            partial: self,
        })
    }

    fn count_intact(&mut self, bytes: &File, mut records: impl Read) -> io::Result<()> {
        let mut record = [0; RECORD_BYTES];
        let mut piece = Vec::new();
        while records.read_exact(&mut record).is_ok() {
            let [a, b, c, d, ..] = record;
            let len = u64::from(u32::from_le_bytes([a, b, c, d]));
            piece.clear();
            bytes
                .take(len.min(PIECE_BYTES_MAX as u64))
                .read_to_end(&mut piece)?;
            if self.record_of(&piece) != record {
                break;
            }
            self.count(&piece);
        }
        Ok(())
    }

    fn count(&mut self, piece: &[u8]) {
        self.len += piece.len() as u64;
        self.pieces += 1;
    }

    /// The checksum covers the tag, so that no tag ever stands for the bytes of another version.
    fn record_of(&self, piece: &[u8]) -> [u8; RECORD_BYTES] {
        let parts = [self.tag.as_bytes(), &self.len.to_le_bytes(), piece];
        let checksum = Hash::of_parts("pocketmesh download 1", &parts).to_u64();
        let mut record = [0; RECORD_BYTES];
        record[..LEN_BYTES].copy_from_slice(&(piece.len() as u32).to_le_bytes());
        record[LEN_BYTES..].copy_from_slice(&checksum.to_le_bytes());
        record
    }
}

/// Adds the bytes of one answer to a [`Partial`].
pub struct Writer<'a> {
    partial: &'a mut Partial,
    bytes: File,
    records: File,
}

impl Writer<'_> {
    pub fn append(&mut self, piece: &[u8]) -> io::Result<()> {
        self.bytes.write_all(piece)?;
        self.records.write_all(&self.partial.record_of(piece))?;
        self.partial.count(piece);
        Ok(())
    }

    /// The length of the whole file so far.
    pub fn len(&self) -> u64 {
        self.partial.len
    }
}

fn open_at(path: &Path, len: u64) -> io::Result<File> {
    let file = File::options().create(true).append(true).open(path)?;
    file.set_len(len)?;
    Ok(file)
}

fn tag_file(path: &Path) -> PathBuf {
    path.with_added_extension("etag")
}

fn records_file(path: &Path) -> PathBuf {
    path.with_added_extension("pieces")
}
