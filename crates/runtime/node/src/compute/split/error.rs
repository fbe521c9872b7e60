//! Why an input cannot be split, and what its owner can do.

use pocketmesh_blobs::store::{GetError, PutError};
use pocketmesh_inputs::table::{Ambiguity, HEADER_BYTES_MAX};
use pocketmesh_text::Fault;
use pocketmesh_types::{
    BlobId,
    limits::{BLOB_BYTES_MAX, SOURCES_PER_JOB_MAX, TASKS_PER_JOB_MAX},
    parts::InvalidTable,
};
use std::io;

const RAW: &str = "`--split raw-lines=N` cuts at every LF, and changes no byte";

/// Why an input could not be split.
#[derive(Debug, thiserror::Error)]
pub enum SplitError {
    #[error("the input is empty: there is nothing to split into tasks")]
    Empty,
    #[error(
        "the input has more than {max} files: put several into one",
        max = SOURCES_PER_JOB_MAX
    )]
    TooManySources(#[from] InvalidTable),
    #[error(
        "a part of the input has more than {max} bytes: split it more finely",
        max = BLOB_BYTES_MAX
    )]
    TooLarge,
    #[error("the blob {0} has more than 1 GiB, so it cannot be split: name its file instead")]
    LargeBlob(BlobId),
    #[error("the files of the source {0} do not add up to its length: correct their lengths")]
    PackLength(BlobId),
    #[error(transparent)]
    Content(#[from] Problem),
    #[error("cannot split {0}: {1}")]
    File(String, Problem),
    #[error("the blob {0} is not on this peer: upload it first")]
    NoBlob(BlobId),
    #[error("failed to store the tasks' inputs: {0}")]
    Store(#[from] PutError),
    #[error("failed to read the input: {0}")]
    Read(io::Error),
}

impl From<io::Error> for SplitError {
    fn from(error: io::Error) -> Self {
        match Fault::within(&error) {
            Some(fault) => Problem::NotText(fault).into(),
            None => Self::Read(error),
        }
    }
}

impl From<GetError> for SplitError {
    fn from(error: GetError) -> Self {
        match error {
            GetError::Missing(blob) => Self::NoBlob(blob),
            error => Self::Read(io::Error::other(error)),
        }
    }
}

/// The message follows the name of the file and a colon. Lines count from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("{0}; {otherwise}", otherwise = otherwise(.0))]
    NotText(Fault),
    #[error("{0}; {RAW}")]
    Ambiguous(Ambiguity),
    #[error(
        "its header is larger than {} MiB, the limit for one: shorten it, or leave out --header",
        HEADER_BYTES_MAX >> 20
    )]
    LongHeader,
    #[error("it has only a header: name a table with rows, or leave out --header")]
    OnlyHeader,
    #[error(
        "the part from line {line} does not fit into the limit of {} GiB: use smaller parts, or \
         --split bytes=SIZE",
        BLOB_BYTES_MAX >> 30
    )]
    LongPart { line: u64 },
    #[error("the job would have more than {TASKS_PER_JOB_MAX} tasks, the limit: use larger parts")]
    TooMany,
}

fn otherwise(fault: &Fault) -> &'static str {
    match fault {
        Fault::Packed(_) => "without --split, one task gets the whole file",
        _ => RAW,
    }
}
