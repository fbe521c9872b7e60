//! Bytes that are read piece by piece, so that a large blob is never in memory as a whole.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};

/// A program or a file that is read once, front to back.
///
/// The reader may hold more than `len` bytes; only the first `len` count.
pub struct Blob {
    len: u64,
    from: Source,
}

enum Source {
    File(File),
    Other(Box<dyn Read + Send>),
}

impl Read for Source {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::File(file) => file.read(into),
            Self::Other(other) => other.read(into),
        }
    }
}

impl Blob {
    /// A blob of the next `len` bytes of `from`.
    pub fn new(len: u64, from: impl Read + Send + 'static) -> Self {
        Self {
            len,
            from: Source::Other(Box::new(from)),
        }
    }

    /// A blob that is a whole file of `len` bytes, which never changes. It must be open at its
    /// start and for reading only: a runner may get the descriptor.
    pub fn of_file(len: u64, file: File) -> Self {
        Self {
            len,
            from: Source::File(file),
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    pub(crate) fn into_vec(self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.from.take(self.len).read_to_end(&mut bytes)?;
        if bytes.len() as u64 == self.len {
            Ok(bytes)
        } else {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }
}

#[cfg(unix)]
impl Blob {
    /// The file of a blob that was made [from one](Self::of_file), unless it is empty and so cannot
    /// be mapped. Otherwise the blob again.
    pub(crate) fn into_file(self) -> Result<File, Self> {
        match self.from {
            Source::File(file) if self.len > 0 => Ok(file),
            _ => Err(self),
        }
    }

    /// A reader of the same bytes that checks their hash.
    pub(crate) fn checked(self, hasher: blake3::Hasher, expected: [u8; 32]) -> Checked<impl Read> {
        Checked::new(self.len, self.from, hasher, expected)
    }
}

impl From<Vec<u8>> for Blob {
    fn from(bytes: Vec<u8>) -> Self {
        Self::new(bytes.len() as u64, io::Cursor::new(bytes))
    }
}

impl Read for Blob {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.from.read(into)
    }
}

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Blob({} bytes)", self.len)
    }
}

/// Reads bytes of a known length and checks their hash on the way.
///
/// The last bytes are returned only if the hash is right. A caller that passes the bytes on has
/// therefore never passed on a complete blob that is wrong.
pub(crate) struct Checked<R> {
    from: R,
    left: u64,
    hasher: blake3::Hasher,
    expected: [u8; 32],
}

impl<R: Read> Checked<R> {
    /// `hasher` has already been fed everything that the hash covers before these bytes.
    pub(crate) fn new(len: u64, from: R, hasher: blake3::Hasher, expected: [u8; 32]) -> Self {
        Self {
            from,
            left: len,
            hasher,
            expected,
        }
    }
}

impl<R: Read> Read for Checked<R> {
    /// Fails with *invalid data* if there are too few bytes or their hash is wrong.
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let most = into
            .len()
            .min(usize::try_from(self.left).unwrap_or(usize::MAX));
        let read = self.from.read(&mut into[..most])?;
        self.hasher.update(&into[..read]);
        self.left -= read as u64;
        let is_right = match self.left {
            0 => *self.hasher.finalize().as_bytes() == self.expected,
            _ => read > 0 || most == 0,
        };
        if !is_right {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(bytes: &[u8], len: u64) -> io::Result<Vec<u8>> {
        let expected = *blake3::hash(b"0123456789").as_bytes();
        let mut checked = Checked::new(len, bytes, blake3::Hasher::new(), expected);
        let mut read = Vec::new();
        let mut piece = [0; 3];
        loop {
            match checked.read(&mut piece) {
                Ok(0) => return Ok(read),
                Ok(count) => read.extend_from_slice(&piece[..count]),
                Err(error) => {
                    assert!(read.len() < 10, "not the whole of it");
                    return Err(error);
                }
            }
        }
    }

    #[test]
    fn wrong_bytes_are_never_read_to_the_end() {
        assert_eq!(
            checked(b"0123456789", 10).expect("the right bytes"),
            b"0123456789"
        );
        assert_eq!(
            checked(b"0123456789abc", 10).expect("the right bytes, and others behind them"),
            b"0123456789"
        );
        for (bytes, len) in [
            (&b"x123456789"[..], 10),
            (b"012345678x", 10),
            (b"012345678", 10),
            (b"0123456789", 9),
            (b"", 0),
        ] {
            assert_eq!(
                checked(bytes, len).expect_err("other bytes").kind(),
                io::ErrorKind::InvalidData
            );
        }
    }
}
