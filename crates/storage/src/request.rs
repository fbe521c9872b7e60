//! What a client asks of a keeper, over a stream. specs/storage.md §3.

use crate::{
    Pipe,
    format::{
        keys::Secret,
        papers::{Papers, Pass, Signed},
    },
};
use futures::{AsyncReadExt, AsyncWriteExt};
use pocketmesh_types::{
    Hash, LockerId, UnixTime,
    rental::{Quote, Refusal},
};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{io, ops::Range, time::Duration};

/// The groups of one read: 1 MiB.
pub const GROUPS_MAX: u32 = 64;
/// The requests that a client has under way at one keeper.
pub const CALLS_MAX: usize = 8;
/// A request or an answer. The longest roster has 52 KiB.
const FRAME_BYTES_MAX: usize = 64 << 10;
/// The time within which a frame, or each further step of bulk bytes, must pass.
const PATIENCE: Duration = Duration::from_secs(30);
const STEP_BYTES: usize = 64 << 10;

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

/// A stream, with limits on time and length.
pub struct Line(pub Box<dyn Pipe>);

impl Line {
    pub async fn send(&mut self, frame: &impl Serialize) -> io::Result<()> {
        let bytes = cbor::encode(frame);
        self.write(&[&(bytes.len() as u32).to_be_bytes(), &bytes[..]].concat())
            .await
    }

    pub async fn receive<T: Serialize + DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut len = [0; 4];
        within(self.0.read_exact(&mut len)).await?;
        let bytes = self
            .read(u32::from_be_bytes(len) as usize, FRAME_BYTES_MAX)
            .await?;
        cbor::decode(&bytes, FRAME_BYTES_MAX).map_err(io::Error::other)
    }

    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        for step in bytes.chunks(STEP_BYTES) {
            within(self.0.write_all(step)).await?;
        }
        within(self.0.flush()).await
    }

    pub async fn close(mut self) -> io::Result<()> {
        within(self.0.close()).await
    }

    pub async fn read(&mut self, len: usize, max: usize) -> io::Result<Vec<u8>> {
        if len > max {
            return Err(io::Error::other("it sends more than it may"));
        }
        let mut bytes = vec![0; len];
        for step in bytes.chunks_mut(STEP_BYTES) {
            within(self.0.read_exact(step)).await?;
        }
        Ok(bytes)
    }
}

async fn within(step: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    tokio::time::timeout(PATIENCE, step).await?
}
