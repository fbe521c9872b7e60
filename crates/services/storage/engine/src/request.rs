//! What a client asks of a keeper, over a stream. specs/protocol/storage.md §3.

use crate::{
    contacts::Contacts,
    format::{
        keys::{Secret, StreamKey},
        papers::{Papers, Pass},
    },
};
use pocketmesh_io::{Framing, STALL_TIMEOUT, Width};
use pocketmesh_types::{
    Hash, LockerId, PeerId, UnixTime,
    rental::{Head, Quote, Refusal},
};
use pocketmesh_wire::Signed;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The most groups in one read: 1 MiB.
pub const GROUPS_MAX: u32 = 64;
/// The requests that a client has under way at one keeper.
pub const CALLS_MAX: usize = 8;
/// The most displaced heads that a keeper holds for one locker.
pub const BRANCHES_MAX: usize = 8;
/// The most blocks that a client names in one request.
pub const BLOCKS_MAX: usize = 1024;
/// A keeper writes a block in steps of 8 groups. A broken upload resumes after the last whole one.
pub const UPLOAD_STEP_BYTES: usize = 128 << 10;
/// The framing of requests and answers. The longest roster has 52 KiB.
pub const FRAMING: Framing = Framing {
    width: Width::U32,
    bytes_max: 64 << 10,
    timeout: Some(STALL_TIMEOUT),
};

/// A client's message. A stream carries any number of them, each after the last answer.
#[derive(Serialize, Deserialize)]
pub struct Request {
    pub locker: LockerId,
    pub ask: Ask,
}

/// The operation that a client requests.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// Returns the keeper's quote and papers. With `at`, it returns the papers of that time.
    Look { at: Option<UnixTime> },
    /// Offers newer papers. The keeper adopts their head only if it has all its commits.
    Show(Box<Papers>),
    /// Lists the shards that the keeper lacks. The custodian also gets a bill.
    Lacks { pass: Option<Signed<Pass>> },
    /// Like [`Ask::Upload`], but always from the start. Our client never sends it. A keeper answers
    /// it, because the requests of `storage/1` are fixed.
    Put { block: Hash, len: u64, spare: u64 },
    /// Reads groups of a block. Any peer but the writer and the custodian needs a pass or a loan.
    Read {
        block: Hash,
        groups: Range<u32>,
        pass: Option<Signed<Pass>>,
    },
    /// Like [`Ask::Inspect`]. A client sends it right before the replacement.
    Verify { block: Hash },
    /// Makes a member of the fleet the custodian.
    Appoint { papers: Box<Papers>, mask: Secret },
    /// Stores a block, if `spare` bytes of room are left afterwards. It continues a broken upload.
    /// A *draft* is for the next head.
    Upload {
        block: Hash,
        len: u64,
        spare: u64,
        is_draft: bool,
    },
    /// Deletes those of these blocks that have come as drafts since the keeper's last head.
    Discard { blocks: Vec<Hash> },
    /// Has a block count as lacking if it is damaged. It stays readable until it is replaced.
    Inspect { block: Hash },
    /// Asks which of these blocks the keeper lacks, whether or not the head names them.
    Find {
        blocks: Vec<Hash>,
        pass: Option<Signed<Pass>>,
    },
    /// Returns all heads that the keeper holds. The writer may release some with `merges`.
    Heads { merges: Option<Merges> },
    /// Like [`Ask::Heads`], but the branches are the last ones before a time, merged since or not.
    Displaced { until: UnixTime },
    /// Returns the addresses of the locker's keepers, and saves the `known` ones.
    Contacts {
        pass: Option<Signed<Pass>>,
        known: Contacts,
    },
    /// Has the keeper connect to these other keepers, because blocks will pass between them.
    Meet { keepers: Vec<PeerId> },
    /// Lets another keeper read a block once.
    Lend { block: Hash, to: PeerId },
    /// Like [`Ask::Upload`], but the bytes come from other keepers.
    Gather(Gather),
}

/// A block that a keeper is to store, and the lent blocks from which it follows.
#[derive(Clone, Serialize, Deserialize)]
pub struct Gather {
    pub block: Hash,
    pub len: u64,
    pub spare: u64,
    pub is_draft: bool,
    pub sources: Vec<Source>,
    /// `None` if the block is a copy of its only source.
    pub code: Option<Code>,
}

/// A block at another keeper.
#[derive(Clone, Serialize, Deserialize)]
pub struct Source {
    pub keeper: PeerId,
    pub block: Hash,
}

/// How a shard follows from others of its pack.
#[derive(Clone, Serialize, Deserialize)]
pub struct Code {
    /// Gives the masks of this one pack.
    pub key: StreamKey,
    /// The place of each source.
    pub from: Vec<usize>,
    pub place: usize,
}

/// A keeper's message. Where it has `bulk`, that number of raw bytes follows.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The keeper then closes the stream.
    Refused(Refusal),
    Done,
    /// Answers [`Ask::Put`]. The keeper awaits the raw bytes, and answers again when it has them.
    Send,
    /// The same after [`Ask::Upload`]. The keeper has the bytes before `offset`.
    SendFrom {
        offset: u64,
    },
    /// A sign of life between [`Answer::SendFrom`] and the last answer, at most one for each step.
    Receiving,
    /// Answers [`Ask::Find`].
    Absent(Vec<Hash>),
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
    Heads(Heads),
    Contacts(Contacts),
    /// Comes before the last answer to [`Ask::Gather`]: about this much of the block has arrived.
    Gathering {
        bytes: u64,
    },
}

/// The writer's word that `head` contains `branches`. It counts only at a keeper with that head.
#[derive(Clone, Serialize, Deserialize)]
pub struct Merges {
    pub head: Head,
    pub branches: Vec<Head>,
}

/// All that a keeper knows of a locker's history.
#[derive(Default, Serialize, Deserialize)]
pub struct Heads {
    pub papers: Option<Box<Papers>>,
    /// Heads that the one in `papers` may not contain.
    pub branches: Vec<Signed<Head>>,
    /// Each place that it has ever had.
    pub places: Vec<usize>,
    /// Its wall clock.
    pub time: Option<UnixTime>,
}
