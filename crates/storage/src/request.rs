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

/// The groups of one read: 1 MiB.
pub const GROUPS_MAX: u32 = 64;
/// The requests that a client has under way at one keeper.
pub const CALLS_MAX: usize = 8;
/// The framing of requests and answers. The longest roster has 52 KiB.
pub const FRAMING: Framing = Framing {
    width: Width::U32,
    bytes_max: 64 << 10,
    timeout: Some(Duration::from_secs(30)),
};

#[derive(Serialize, Deserialize)]
pub struct Request {
    pub locker: LockerId,
    pub ask: Ask,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// Its papers, perhaps those of an earlier time, and its quote.
    Look { at: Option<UnixTime> },
    /// Takes what is newer in these papers; the head only if it has all its commits.
    Show(Box<Papers>),
    /// The shards that it lacks. The custodian also gets a bill.
    Lacks { pass: Option<Signed<Pass>> },
    /// Stores a block, if `spare` bytes of room are left afterwards.
    Put { block: Hash, len: u64, spare: u64 },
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

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    Refused(Refusal),
    Done,
    /// The block is to follow, and gets a second answer.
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
