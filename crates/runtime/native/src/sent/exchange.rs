//! What two devices say to each other about sent files. specs/protocol/sent.md §3.
//!
//! The asker sends a [`Hello`]. Then it asks for blobs, or puts one [`Question`], which gets an
//! [`Answer`].

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, future::BoxFuture};
use pocketmesh_blobs::Uplink;
use pocketmesh_types::{BlobId, Hash, PeerId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    time::Duration,
};
use tokio::runtime;

/// The name and version of the protocol.
pub const PROTOCOL: &str = "folders";
/// The bytes of a file that one question asks for.
pub const READ_BYTES_MAX: usize = 4 << 20;
pub const HELLO_BYTES_MAX: u32 = 1 << 10;
pub const QUESTION_BYTES_MAX: u32 = 8 << 20;
/// Enough for a folder with 200,000 entries.
pub const ANSWER_BYTES_MAX: u32 = 64 << 20;

/// A stream to another device.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

/// The way to other devices.
pub trait Peers: Send + Sync {
    /// Opens a stream with [`PROTOCOL`].
    fn connect(&self, peer: PeerId) -> BoxFuture<'_, io::Result<Box<dyn Connection>>>;
    /// The limits on what this device sends.
    fn uplink(&self) -> Uplink;
    /// Where transfers run, while the threads of tasks wait for them.
    fn runtime(&self) -> &runtime::Handle;
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Hello {
    /// The requester whose files these are.
    pub owner: PeerId,
    pub list: BlobId,
    /// Whether a [`Question`] follows. Then `list` is the id of a job's grant.
    pub has_question: bool,
}

/// What a running task needs to know of its owner's files. A place is an absolute path without the
/// first `/`.
#[derive(Clone, Serialize, Deserialize)]
pub enum Question {
    List(String),
    Read {
        place: String,
        version: Hash,
        offset: u64,
        len: usize,
    },
    /// Does the owner have any of these?
    Misses(Vec<Sought>),
}

/// What a task has looked for outside of the sent folders.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sought {
    pub place: String,
    /// If it has listed a folder: the names that it has seen.
    pub seen: Option<BTreeSet<String>>,
}

#[derive(Serialize, Deserialize)]
pub enum Answer {
    Entries(BTreeMap<String, Found>),
    /// They follow the message, and are as many as were asked for.
    Bytes(#[serde(skip)] Vec<u8>),
    /// The position of the first thing sought that the owner has.
    Miss(Option<usize>),
    /// The same, if no job may send that.
    PrivateMiss(usize),
    /// The file or folder is no longer the listed one.
    Changed,
    Refused,
}

/// An entry of a folder.
#[derive(Clone, Serialize, Deserialize)]
pub struct Found {
    pub kind: Kind,
    pub len: u64,
    pub mode: u32,
    pub modified: Duration,
}

/// A file or a link has `None` if its content is withheld.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    Folder,
    File(Option<Version>),
    Link(Option<String>),
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub id: Hash,
    /// A file that was just written could change again and keep its id.
    pub is_settled: bool,
}

/// JSON behind its length.
pub fn encode(message: &impl Serialize) -> io::Result<Vec<u8>> {
    let text = serde_json::to_vec(message)?;
    Ok([&(text.len() as u32).to_le_bytes()[..], &text].concat())
}

pub async fn send(to: &mut impl Connection, message: &impl Serialize) -> io::Result<()> {
    to.write_all(&encode(message)?).await?;
    to.flush().await
}

pub async fn receive<T: DeserializeOwned>(
    from: &mut impl Connection,
    bytes_max: u32,
) -> io::Result<T> {
    let mut len = [0; 4];
    from.read_exact(&mut len).await?;
    let len = u32::from_le_bytes(len).min(bytes_max);
    let mut text = Vec::new();
    from.take(len.into()).read_to_end(&mut text).await?;
    Ok(serde_json::from_slice(&text)?)
}
