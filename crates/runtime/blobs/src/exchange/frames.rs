//! The frames of the exchange: requests and answer headers. specs/protocol/blobs.md §4. Integers
//! are little-endian.

use crate::{store::response::Selection, tree::PART_GROUPS};
use pocketmesh_types::{BlobId, Hash};

/// Length of a request.
pub const REQUEST_BYTES: usize = 53;
/// Length of an answer's header.
pub const ANSWER_BYTES: usize = 9;
/// Name and version of the protocol.
const MAGIC: [u8; 4] = *b"pmb2";

const PARTS: u8 = 0;
const GROUPS: u8 = 1;
const LAST: u8 = 2;

const GIVEN: u8 = 0;
const NOT_HERE: u8 = 1;
const TOO_LONG: u8 = 2;
const HELD: u8 = 3;
const ELSEWHERE: u8 = 4;

/// The mode is the highest byte of `max`. A server that knows no modes reads a very large bound,
/// and answers as to a plain request.
const MODE_SHIFT: u32 = 56;
const MAX_MASK: u64 = (1 << MODE_SHIFT) - 1;

/// Whether the fetcher shares the blob with others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Plain = 0,
    /// It passes on what it gets, and accepts a referral to a peer that does the same.
    Referable = 1,
    /// It passes on what it gets, but wants it from this server, and will wait for it.
    Direct = 2,
}

/// Requests a part of a blob, unless the blob is longer than `max_bytes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request {
    pub id: BlobId,
    pub max_bytes: u64,
    pub selection: Selection,
    pub mode: Mode,
}

/// The header of an answer. The number is the length of the blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// The requested groups follow with their hashes. Their size follows from the length and the
    /// request.
    Given(u64),
    /// The blob is not here, or not available to this peer. No body.
    NotHere,
    /// The blob is longer than requested. No body.
    TooLong(u64),
    /// One bit per part that is here follows: not all requested groups are here, or none were
    /// requested.
    Held(u64),
    /// The id of a peer follows, to which the server has handed this part.
    Elsewhere(u64),
}

impl Request {
    pub fn encode(&self) -> [u8; REQUEST_BYTES] {
        let (kind, first, count) = match self.selection {
            Selection::Parts => (PARTS, 0, 0),
            Selection::Groups { first, count } => (GROUPS, first, count),
            Selection::Last => (LAST, 0, 0),
        };
        let max = ((self.mode as u64) << MODE_SHIFT) | self.max_bytes.min(MAX_MASK);
        let mut bytes = [0; REQUEST_BYTES];
        bytes[..4].copy_from_slice(&MAGIC);
        bytes[4] = kind;
        bytes[5..37].copy_from_slice(self.id.as_bytes());
        bytes[37..45].copy_from_slice(&max.to_le_bytes());
        bytes[45..49].copy_from_slice(&first.to_le_bytes());
        bytes[49..].copy_from_slice(&count.to_le_bytes());
        bytes
    }

    pub fn decode(bytes: &[u8; REQUEST_BYTES]) -> Option<Self> {
        let (magic, rest) = bytes.split_first_chunk::<4>()?;
        let (&kind, rest) = rest.split_first()?;
        let (id, rest) = rest.split_first_chunk::<32>()?;
        let (max_bytes, rest) = rest.split_first_chunk()?;
        let (first, count) = rest.split_first_chunk()?;
        let selection = match (
            kind,
            u32::from_le_bytes(*first),
            u32::from_le_bytes(*count.first_chunk()?),
        ) {
            (PARTS, 0, 0) => Selection::Parts,
            (GROUPS, first, count @ 1..=PART_GROUPS) => Selection::Groups { first, count },
            (LAST, 0, 0) => Selection::Last,
            _ => return None,
        };
        let max = u64::from_le_bytes(*max_bytes);
        let mode = match max >> MODE_SHIFT {
            1 => Mode::Referable,
            2 => Mode::Direct,
            _ => Mode::Plain,
        };
        let request = Self {
            id: BlobId(Hash(*id)),
            max_bytes: max & MAX_MASK,
            selection,
            mode,
        };
        (*magic == MAGIC).then_some(request)
    }
}

impl Answer {
    pub fn encode(&self) -> [u8; ANSWER_BYTES] {
        let (status, len) = match *self {
            Self::Given(len) => (GIVEN, len),
            Self::NotHere => (NOT_HERE, 0),
            Self::TooLong(len) => (TOO_LONG, len),
            Self::Held(len) => (HELD, len),
            Self::Elsewhere(len) => (ELSEWHERE, len),
        };
        let mut bytes = [status; ANSWER_BYTES];
        bytes[1..].copy_from_slice(&len.to_le_bytes());
        bytes
    }

    pub fn decode(bytes: &[u8; ANSWER_BYTES]) -> Option<Self> {
        let (status, len) = bytes.split_first()?;
        let len = u64::from_le_bytes(*len.first_chunk()?);
        match *status {
            GIVEN => Some(Self::Given(len)),
            NOT_HERE if len == 0 => Some(Self::NotHere),
            TOO_LONG => Some(Self::TooLong(len)),
            HELD => Some(Self::Held(len)),
            ELSEWHERE => Some(Self::Elsewhere(len)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The frames in specs/vectors/blobs.txt: kind, meaning, bytes.
    fn vectors() -> impl Iterator<Item = (&'static str, &'static str, Vec<u8>)> {
        include_str!("../../../../../specs/vectors/blobs.txt")
            .lines()
            .filter(|line| !line.starts_with('#'))
            .map(|line| {
                let mut words = line.split(' ');
                let mut word = || words.next().expect("three words a line");
                let kind = word();
                let meaning = word();
                let hex = word();
                let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex digits");
                (kind, meaning, (0..hex.len()).step_by(2).map(byte).collect())
            })
    }

    fn id() -> BlobId {
        BlobId(Hash(std::array::from_fn(|at| at as u8)))
    }

    fn request_of(meaning: &str) -> Request {
        let selection = match meaning {
            "parts" => Selection::Parts,
            "groups-258-16" | "referable" | "direct" => Selection::Groups {
                first: 258,
                count: 16,
            },
            "last" => Selection::Last,
            other => panic!("no such request: {other}"),
        };
        Request {
            id: id(),
            max_bytes: 0x0102_0304,
            selection,
            mode: match meaning {
                "referable" => Mode::Referable,
                "direct" => Mode::Direct,
                _ => Mode::Plain,
            },
        }
    }

    fn answer_of(meaning: &str) -> Answer {
        match meaning {
            "given-66051" => Answer::Given(66_051),
            "not-here" => Answer::NotHere,
            "too-long-66051" => Answer::TooLong(66_051),
            "held-66051" => Answer::Held(66_051),
            "elsewhere-66051" => Answer::Elsewhere(66_051),
            other => panic!("no such answer: {other}"),
        }
    }

    #[test]
    fn frames_match_the_test_vectors() {
        let mut seen = 0;
        for (kind, meaning, bytes) in vectors() {
            seen += 1;
            match kind {
                "request" => {
                    let bytes: [u8; REQUEST_BYTES] = bytes.try_into().unwrap();
                    assert_eq!(request_of(meaning).encode(), bytes, "{meaning}");
                    assert_eq!(Request::decode(&bytes), Some(request_of(meaning)));
                }
                "answer" => {
                    let bytes: [u8; ANSWER_BYTES] = bytes.try_into().unwrap();
                    assert_eq!(answer_of(meaning).encode(), bytes, "{meaning}");
                    assert_eq!(Answer::decode(&bytes), Some(answer_of(meaning)));
                }
                "no-request" => assert_eq!(
                    Request::decode(&bytes.try_into().unwrap()),
                    None,
                    "{meaning}"
                ),
                "no-answer" => assert_eq!(
                    Answer::decode(&bytes.try_into().unwrap()),
                    None,
                    "{meaning}"
                ),
                other => panic!("no such kind: {other}"),
            }
        }
        assert_eq!(seen, 17);
    }
}
