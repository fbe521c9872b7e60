//! What two devices say to each other to move sent files. specs/protocol/sent.md §3.
//!
//! The asker sends a [`Hello`], and gets a [`Welcome`]. Then it sends batches of [`Wish`]es, and
//! gets each file as [`Frame`]s. Or its hello announces one [`Question`], which gets an [`Answer`].

use pocketmesh_types::{BlobId, Hash, PeerId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read, Write},
    time::Duration,
};

/// The name and version of the protocol.
pub const PROTOCOL: &str = "folders";
/// The bytes of a file in one frame.
pub const PIECE_BYTES: usize = 256 << 10;
/// The wishes in one batch. With the longest paths, they still fit into a message.
pub const WISHES_MAX: usize = 1024;
/// The bytes of a file that one question asks for.
pub const READ_BYTES_MAX: usize = 4 << 20;
const MESSAGE_BYTES_MAX: u32 = 8 << 20;
/// Enough for a folder with 200,000 entries.
pub const ANSWER_BYTES_MAX: u32 = 64 << 20;

/// A stream to another device. It fails if that makes no progress for a while.
pub trait Connection: Read + Write + Send {}

impl<T: Read + Write + Send> Connection for T {}

/// Opens streams with [`PROTOCOL`].
pub trait Peers: Send + Sync {
    fn connect(&self, peer: PeerId) -> io::Result<Box<dyn Connection>>;
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Hello {
    /// The requester whose files these are.
    pub owner: PeerId,
    pub list: BlobId,
    /// From the owner's welcome. `None` asks for one.
    pub turn: Option<u64>,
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

#[derive(Default, Serialize, Deserialize)]
pub struct Welcome {
    /// Grows with each asker. Nobody waits for one with a later turn, so no two wait for each other.
    pub turn: u64,
    /// The workers that have asked the owner for the same list, the latest first.
    pub sources: Vec<PeerId>,
}

/// A path in the list, and the position from which its file is wanted. The empty path means the
/// list itself.
pub type Wish = (String, u64);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Frame {
    /// So many bytes follow. With none, the sender still waits for them itself.
    Piece(usize),
    /// The sender has no more of this file.
    End,
}

const END: u32 = u32::MAX;

pub fn send(to: &mut dyn Connection, message: &impl Serialize) -> io::Result<()> {
    let text = serde_json::to_vec(message)?;
    to.write_all(&(text.len() as u32).to_le_bytes())?;
    to.write_all(&text)?;
    to.flush()
}

pub fn receive<T: DeserializeOwned>(from: &mut dyn Connection) -> io::Result<T> {
    receive_up_to(from, MESSAGE_BYTES_MAX)
}

pub fn receive_up_to<T: DeserializeOwned>(from: &mut dyn Connection, most: u32) -> io::Result<T> {
    let len = read_number(from)?.min(most);
    let mut text = Vec::new();
    from.take(len.into()).read_to_end(&mut text)?;
    Ok(serde_json::from_slice(&text)?)
}

impl Frame {
    pub fn send(self, to: &mut dyn Connection) -> io::Result<()> {
        let number = match self {
            Self::Piece(len) => len as u32,
            Self::End => END,
        };
        to.write_all(&number.to_le_bytes())
    }

    pub fn receive(from: &mut dyn Connection) -> io::Result<Self> {
        match read_number(from)? {
            END => Ok(Self::End),
            len if len as usize <= PIECE_BYTES => Ok(Self::Piece(len as usize)),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

fn read_number(from: &mut dyn Connection) -> io::Result<u32> {
    let mut bytes = [0; 4];
    from.read_exact(&mut bytes)?;
    Ok(u32::from_le_bytes(bytes))
}
