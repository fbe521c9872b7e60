//! Why the content of a file cannot be split, and what its owner can do.

use pocketmesh_inputs::table::{Ambiguity, HEADER_BYTES_MAX};
use pocketmesh_text::Fault;
use pocketmesh_types::limits::{BLOB_BYTES_MAX, TASKS_PER_JOB_MAX};

const RAW: &str = "`--split raw-lines=N` cuts at every LF, and changes no byte";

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
