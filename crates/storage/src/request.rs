//! What a client asks of a keeper, over a stream. specs/storage.md §3.

use crate::format::{
    keys::Secret,
    papers::{Papers, Pass, Signed},
};
use pocketmesh_io::{Framing, Width};
use pocketmesh_types::{
    Hash, LockerId, UnixTime,
    rental::{Quote, Refusal},
};
use serde::{Deserialize, Serialize};
use std::{ops::Range, time::Duration};

/// The most groups in one read: 1 MiB.
pub const GROUPS_MAX: u32 = 64;
/// The requests that a client has under way at one keeper.
pub const CALLS_MAX: usize = 8;
/// The framing of requests and answers. The longest roster has 52 KiB.
pub const FRAMING: Framing = Framing {
    width: Width::U32,
    bytes_max: 64 << 10,
    timeout: Some(Duration::from_secs(30)),
};

/// A client's message. A stream carries any number of them, each after the last answer.
#[derive(Serialize, Deserialize)]
pub struct Request {
    pub locker: LockerId,
    pub ask: Ask,
}

/// The operation that a client requests.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// Returns the keeper's quote and papers. With `at`, it returns the papers of that time.
    Look { at: Option<UnixTime> },
    /// Offers newer papers. The keeper adopts their head only if it has all its commits.
    Show(Box<Papers>),
    /// Lists the shards that the keeper lacks. The custodian also gets a bill.
    Lacks { pass: Option<Signed<Pass>> },
    /// Stores a block, if `spare` bytes of room are left afterwards.
    Put { block: Hash, len: u64, spare: u64 },
    /// Reads groups of a block. Any peer but the writer and the custodian needs a pass.
    Read {
        block: Hash,
        groups: Range<u32>,
        pass: Option<Signed<Pass>>,
    },
    /// Removes a block if it is damaged.
    Verify { block: Hash },
    /// Makes a member of the fleet the custodian.
    Appoint { papers: Box<Papers>, mask: Secret },
}

/// A keeper's message. Where it has `bulk`, that number of raw bytes follows.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The keeper then closes the stream.
    Refused(Refusal),
    Done,
    /// The keeper is ready for the block's raw bytes, and answers again when it has them.
    Send,
    /// After [`Ask::Lacks`], the bulk has the first 8 bytes of the name of each shard.
    Standing {
        papers: Option<Box<Papers>>,
        quote: Quote,
        bulk: usize,
    },
    /// The bulk has the groups, and the list of the block, which has `len` bytes.
    Groups {
        len: u64,
        bulk: usize,
    },
}
