//! A GGUF file of which only the header is in memory.

use crate::Error;
use crate::gguf::Gguf;
use crate::matrix::Place;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

/// *Guess*: twice that of Gemma 3, which has the largest vocabulary.
const HEADER_BYTES_MAX: u64 = 32 << 20;
/// In the sandbox, a read into a buffer so aligned maps the file. specs/protocol/memory.md §2.
const PAGE: usize = 64 << 10;

/// It is opened when it is needed, and must not change.
#[derive(Debug)]
pub struct ModelFile {
    path: PathBuf,
    open: Mutex<Option<File>>,
}

impl ModelFile {
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            path: path.into(),
            open: Mutex::default(),
        }
    }

    /// Whether it can be read, and begins like a GGUF file.
    pub fn is_gguf(&self) -> bool {
        self.beginning(4).is_ok_and(|magic| magic == b"GGUF")
    }

    /// Reads the header, whose memory is never freed.
    pub fn parse(&self) -> Result<Gguf<'_>, Error> {
        let len = self.with(|file| file.metadata())?.len();
        let parse = |header: u64| {
            Gguf::parse_header(
                self.beginning(header.min(len) as usize)?,
                Place::File(self, 0),
                len,
            )
        };
        // A header does not state its length, and each task pays for the bytes that are read here.
        parse((len / 16).min(HEADER_BYTES_MAX / 2)).or_else(|_| parse(HEADER_BYTES_MAX))
    }

    /// All bytes, whose memory is never freed.
    pub fn whole(&self) -> Result<&'static [u8], Error> {
        let len =
            self.with(|file| isize::try_from(file.metadata()?.len()).map_err(io::Error::other))?;
        self.beginning(len.unsigned_abs())
    }

    /// A guest must call this before a snapshot, which keeps no descriptors.
    pub fn close(&self) {
        *self.open.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    fn beginning(&self, len: usize) -> Result<&'static [u8], Error> {
        let buffer = vec![0; len + PAGE].leak();
        let start = buffer.as_ptr().align_offset(PAGE);
        let aligned = &mut buffer[start..][..len];
        self.read(0, aligned)?;
        Ok(aligned)
    }

    pub(crate) fn read(&self, at: u64, into: &mut [u8]) -> Result<(), Error> {
        self.with(|file| {
            file.seek(SeekFrom::Start(at))?;
            file.read_exact(into)
        })
    }

    pub(crate) fn with<T>(
        &self,
        access: impl FnOnce(&mut File) -> io::Result<T>,
    ) -> Result<T, Error> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let file = open.take().map_or_else(|| File::open(&self.path), Ok);
        file.and_then(|file| access(open.insert(file)))
            .map_err(|error| Error::new(format!("{}: {error}", self.path.display())))
    }
}
