//! The reader: takes a journal in pieces of any size, and reports how it ends.

use super::{
    Chain, Header, HeaderError,
    frame::{CHAIN_BYTES, HEAD_BYTES, Head, chain_value},
    header::{HEADER_BYTES, array},
    scan::{Proof, Scan},
};
use alloc::vec::Vec;
use core::fmt;
use pocketmesh_types::Hash;

/// Reads a journal.
///
/// 1. Pass bytes of the file to [`feed`](Reader::feed).
/// 2. Call [`next`](Reader::next) until it returns `None`, then feed more.
/// 3. At the end of the file call [`finish`](Reader::finish).
///
/// The reader holds at most one frame and one piece in memory.
#[derive(Debug)]
pub struct Reader {
    context: Hash,
    chain: Option<Chain>,
    first_sequence: u64,
    records: u64,
    checkpoint: Option<Extent>,
    buffer: Vec<u8>,
    /// The number of bytes of `buffer` that were consumed.
    taken: usize,
    /// The position of `buffer[taken]` in the file. After an unreadable frame: the position where
    /// that frame starts.
    offset: u64,
    unreadable: Option<(Fault, Scan)>,
}

/// One record of a journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub sequence: u64,
    pub payload: Vec<u8>,
}

enum Frame {
    Seal,
    Data(Record),
}

/// A number of records, and the bytes that they take in the file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Extent {
    pub records: u64,
    pub bytes: u64,
}

/// The end of a journal that is whole, or that a crash may have torn.
#[derive(Debug)]
pub struct End {
    /// To append with. Everything that was read counts as synced, so sync the file before relying
    /// on a record.
    pub chain: Chain,
    /// The position after the last whole frame. Cut the file here.
    pub good_bytes: u64,
    /// The number of bytes behind that position. None of them was ever acknowledged. Zero after a
    /// clean end.
    pub torn_bytes: u64,
    /// The number of the first record. Zero, unless the journal begins with a checkpoint.
    pub first_sequence: u64,
    /// The checkpoint at the beginning, up to the first seal. Empty if there is none.
    pub checkpoint: Extent,
}

/// Why a frame cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// No frame of this journal begins here.
    NoHead,
    /// A frame of this journal, out of order.
    Sequence(u64),
    /// The bytes differ from those that were written, or follow other records.
    Chain,
    /// The file ends within the frame.
    CutShort,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoHead => f.write_str("no record begins there"),
            Self::Sequence(found) => write!(f, "record {found} is there instead"),
            Self::Chain => f.write_str("its hash does not match"),
            Self::CutShort => f.write_str("it is cut short"),
        }
    }
}

/// A stored record that cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "journal record {sequence} at byte {offset} is damaged ({fault}), and the {bytes_behind} bytes \
     behind it show that it had been stored; restore the journal from a backup"
)]
pub struct Damage {
    pub sequence: u64,
    /// The position in the file where the record starts.
    pub offset: u64,
    pub fault: Fault,
    /// The distance from there to the proof that the record had been stored.
    pub bytes_behind: u64,
}

/// Why a journal cannot be relied upon.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Header(#[from] HeaderError),
    #[error(transparent)]
    Damage(#[from] Damage),
}

impl Reader {
    /// A reader for a journal with this `context`.
    pub fn new(context: Hash) -> Self {
        Self {
            context,
            chain: None,
            first_sequence: 0,
            records: 0,
            checkpoint: None,
            buffer: Vec::new(),
            taken: 0,
            offset: 0,
            unreadable: None,
        }
    }

    /// Takes the next bytes of the file.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.buffer.drain(..self.taken);
        self.taken = 0;
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next record, or `None` if more bytes are needed.
    ///
    /// Records are returned before the end of the file is known. If an error follows, discard
    /// everything that was built from them. After an unreadable frame this returns only `None`,
    /// until the bytes behind that frame prove damage.
    #[expect(
        clippy::should_implement_trait,
        reason = "None is not the end here: more bytes may be fed"
    )]
    pub fn next(&mut self) -> Result<Option<Record>, ReadError> {
        if self.chain.is_none() && !self.read_header()? {
            return Ok(None);
        }
        loop {
            if self.unreadable.is_some() {
                self.scan()?;
                return Ok(None);
            }
            match self.read_frame() {
                Ok(None) => return Ok(None),
                Ok(Some(Frame::Seal)) if self.first_sequence > 0 => {
                    self.checkpoint.get_or_insert(Extent {
                        records: self.records,
                        bytes: self.offset,
                    });
                }
                Ok(Some(Frame::Seal)) => {}
                Ok(Some(Frame::Data(record))) => {
                    self.records += 1;
                    return Ok(Some(record));
                }
                Err(fault) => self.give_up(fault),
            }
        }
    }

    /// Ends the journal. Call this after [`next`](Reader::next) has returned `None` for the last
    /// bytes.
    pub fn finish(mut self) -> Result<End, ReadError> {
        if self.chain.is_none() {
            return Err(HeaderError::NotAJournal.into());
        }
        if self.unreadable.is_none() && self.taken < self.buffer.len() {
            self.give_up(Fault::CutShort);
        }
        self.scan()?;
        let torn_bytes = self.unreadable.as_ref().map_or(0, |(_, scan)| scan.bytes);
        let mut chain = self.chain.expect("checked above");
        chain.mark_synced();
        Ok(End {
            chain,
            good_bytes: self.offset,
            torn_bytes,
            first_sequence: self.first_sequence,
            checkpoint: self.checkpoint.unwrap_or_default(),
        })
    }

    fn read_header(&mut self) -> Result<bool, HeaderError> {
        let Some(bytes) = self.buffer[self.taken..].first_chunk::<HEADER_BYTES>() else {
            return Ok(false);
        };
        let header = Header::decode(bytes, self.context)?;
        self.first_sequence = header.first_sequence;
        self.chain = Some(Chain::new(&header));
        self.advance(HEADER_BYTES);
        Ok(true)
    }

    fn read_frame(&mut self) -> Result<Option<Frame>, Fault> {
        let chain = self
            .chain
            .as_mut()
            .expect("the header is read before any frame");
        let rest = &self.buffer[self.taken..];
        let Some(head_bytes) = rest.first_chunk::<HEAD_BYTES>() else {
            return Ok(None);
        };
        let head = Head::decode(head_bytes, &chain.key).ok_or(Fault::NoHead)?;
        if head.sequence != chain.next {
            return Err(Fault::Sequence(head.sequence));
        }
        let Some(frame) = rest.get(..head.frame_bytes()) else {
            return Ok(None);
        };
        let payload = &frame[HEAD_BYTES..frame.len() - CHAIN_BYTES];
        let value = chain_value(&chain.value, head_bytes, payload);
        if value != array(frame, frame.len() - CHAIN_BYTES) {
            return Err(Fault::Chain);
        }
        chain.value = value;
        chain.next += 1;
        let frame = if head.seal {
            Frame::Seal
        } else {
            Frame::Data(Record {
                sequence: head.sequence,
                payload: payload.to_vec(),
            })
        };
        self.advance(head.frame_bytes());
        Ok(Some(frame))
    }

    fn advance(&mut self, bytes: usize) {
        self.taken += bytes;
        self.offset += bytes as u64;
    }

    fn give_up(&mut self, fault: Fault) {
        let sequence = self
            .chain
            .as_ref()
            .expect("the header is read before any frame")
            .next;
        self.unreadable = Some((fault, Scan::new(sequence)));
    }

    fn scan(&mut self) -> Result<(), Damage> {
        let (Some((fault, scan)), Some(chain)) = (&mut self.unreadable, &self.chain) else {
            return Ok(());
        };
        let proof = scan.feed(&self.buffer[self.taken..], &chain.key);
        self.taken = self.buffer.len();
        let bytes_behind = match proof {
            None => return Ok(()),
            Some(Proof::LaterHead(distance)) => distance,
            Some(Proof::TooLong) => scan.bytes,
        };
        Err(Damage {
            sequence: chain.next,
            offset: self.offset,
            fault: *fault,
            bytes_behind,
        })
    }
}
