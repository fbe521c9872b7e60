//! What two devices say to each other to move sent files. specs/protocol/sent.md §3.
//!
//! The asker sends a [`Hello`], and gets a [`Welcome`]. Then it sends batches of [`Wish`]es, and
//! gets each file as [`Frame`]s.

use pocketmesh_types::{BlobId, PeerId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::io::{self, Read, Write};

/// The name and version of the protocol.
pub const PROTOCOL: &str = "folders";
/// The bytes of a file in one frame.
pub const PIECE_BYTES: usize = 256 << 10;
/// The wishes in one batch. With the longest paths, they still fit into a message.
pub const WISHES_MAX: usize = 1024;
const MESSAGE_BYTES_MAX: u32 = 8 << 20;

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
    let len = read_number(from)?.min(MESSAGE_BYTES_MAX);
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
