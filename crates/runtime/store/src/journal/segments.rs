//! The files of a journal: the current segment, and earlier ones, which are kept for a while.
//! specs/protocol/journal.md §6.
//!
//! Each segment but the first begins with a checkpoint of the one before. A start reads only the
//! newest.

use super::{
    BoxError, FILE_NAME, OpenError, Scanned,
    replay::{ReplayError, read_records},
};
use pocketmesh_io::files::{Files, System};
use pocketmesh_ledger::journal::{End, HEADER_BYTES, Header, HeaderError, ReadError};
use pocketmesh_types::Hash;
use std::{
    ffi::{OsStr, OsString},
    fs::File,
    io::{self, Read, Seek},
    path::{Path, PathBuf},
};

/// The number of digits of the largest sequence number.
const DIGITS: usize = 20;

/// The name of an archived segment, which contains the number of its first record.
pub(super) fn archived_name(first_sequence: u64) -> String {
    format!("{FILE_NAME}.{first_sequence:0DIGITS$}")
}

fn first_sequence_of(name: &OsStr) -> Option<u64> {
    let digits = name.to_str()?.strip_prefix(FILE_NAME)?.strip_prefix('.')?;
    (digits.len() == DIGITS).then(|| digits.parse().ok())?
}

/// The archived segments of a folder, oldest first: first record, name, length.
fn archived(folder: &Path) -> io::Result<Vec<(u64, OsString, u64)>> {
    let all = System.list(folder)?.into_iter();
    let mut found: Vec<_> = all
        .filter_map(|(name, len)| Some((first_sequence_of(&name)?, name, len)))
        .collect();
    found.sort_unstable();
    Ok(found)
}

/// The files of all archived segments, oldest first, with their lengths.
pub fn archive(folder: &Path) -> io::Result<Vec<(PathBuf, u64)>> {
    let all = archived(folder)?.into_iter();
    Ok(all.map(|(_, name, len)| (folder.join(name), len)).collect())
}

/// The number of the first record, from the header of a journal.
pub(super) fn first_sequence(
    mut read: impl FnMut(&mut [u8]) -> io::Result<usize>,
    context: Hash,
) -> Result<u64, ReplayError> {
    let mut header = [0; HEADER_BYTES];
    let mut len = 0;
    while len < HEADER_BYTES {
        match read(&mut header[len..])? {
            0 => return Err(ReadError::from(HeaderError::NotAJournal).into()),
            count => len += count,
        }
    }
    Ok(Header::decode(&header, context)
        .map_err(ReadError::from)?
        .first_sequence)
}

/// One file of a journal, open for reading. It stays readable if it is removed from the archive.
#[derive(Debug)]
pub struct Segment {
    path: PathBuf,
    file: File,
    /// The number of its first record.
    pub first_sequence: u64,
}

/// All existing segments of a folder's journal, oldest first. The last one is the current journal.
pub fn segments(folder: &Path, context: Hash) -> Result<Vec<Segment>, OpenError> {
    // Open the journal before listing the archive. If a checkpoint is taken in between, this file
    // is still the right one to end with.
    let journal = Segment::open(folder.join(FILE_NAME), context)?;
    let archived = archived(folder).map_err(|source| OpenError::Io {
        path: folder.to_owned(),
        source,
    })?;
    // After a crash, the current journal may also have its archive name.
    let before = archived
        .into_iter()
        .filter(|(first, ..)| *first < journal.first_sequence);
    let mut segments = Vec::new();
    for (_, name, _) in before {
        match Segment::open(folder.join(name), context) {
            // It has just been removed from the archive.
            Err(OpenError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {}
            opened => segments.push(opened?),
        }
    }
    segments.push(journal);
    Ok(segments)
}

impl Segment {
    /// Opens one segment for reading, and checks that its header belongs to `context`.
    pub fn open(path: PathBuf, context: Hash) -> Result<Self, OpenError> {
        let read = || -> Result<(File, u64), ReplayError> {
            let mut file = File::open(&path)?;
            let first_sequence = first_sequence(|bytes| file.read(bytes), context)?;
            Ok((file, first_sequence))
        };
        let (file, first_sequence) = read().map_err(|error| error.at(&path))?;
        Ok(Self {
            path,
            file,
            first_sequence,
        })
    }

    /// Its path, and the file at its beginning. Even while the journal is written, every prefix of
    /// the file is what a crash could leave.
    pub fn into_file(mut self) -> io::Result<(PathBuf, File)> {
        self.file.rewind()?;
        Ok((self.path, self.file))
    }

    /// Passes every record to `visit`, in order, with its number. Can be called again.
    pub fn scan(
        &mut self,
        context: Hash,
        visit: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
    ) -> Result<Scanned, OpenError> {
        let Self { file, path, .. } = self;
        let read = || -> Result<(u64, End), ReplayError> {
            file.rewind()?;
            read_records(|piece| file.read(piece), context, visit)
        };
        let (
            records,
            End {
                chain, torn_bytes, ..
            },
        ) = read().map_err(|error| error.at(path))?;
        Ok(Scanned {
            records,
            torn_bytes,
            next_sequence: chain.next_sequence(),
            chain: chain.value(),
        })
    }
}
