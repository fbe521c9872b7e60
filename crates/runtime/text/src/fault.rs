//! Why bytes are not a text that can be read without a guess, and what their owner can do.

use std::{fmt, io};

use crate::Format;

/// The reason for a refusal. Its message follows the name of the file and a colon, and holds no
/// byte of the file. Lines count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    NotUtf8 { line: u64 },
    BrokenUtf16 { line: u64 },
    Nul { line: u64 },
    Packed(Format),
}

impl Fault {
    /// The fault for which a [`Reader`](crate::Reader) failed, unless its source did.
    pub fn within(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().copied()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotUtf8 { line } => write!(
                f,
                "line {line} is not UTF-8, and its encoding would be a guess: save the file as \
                 UTF-8, or convert it, for example with `iconv -f WINDOWS-1252 -t UTF-8`"
            ),
            Self::BrokenUtf16 { line } => write!(
                f,
                "line {line} is not UTF-16 as the start of the file is, so the file is cut off or \
                 mixes encodings: save it again, as UTF-8"
            ),
            Self::Nul { line } => write!(
                f,
                "line {line} has a NUL byte, so this is binary data, UTF-32, or UTF-16 without a \
                 byte order mark: save the text as UTF-8"
            ),
            Self::Packed(Format { name, remedy }) => write!(f, "it is {name}: {remedy}"),
        }
    }
}

impl std::error::Error for Fault {}

impl From<Fault> for io::Error {
    fn from(fault: Fault) -> Self {
        Self::new(io::ErrorKind::InvalidData, fault)
    }
}
