//! The table of a job's inputs: which bytes of which blobs each task reads.
//! specs/protocol/jobs.md §8.
//!
//! The table is a blob like any other, named by its hash in the [`JobSpec`](crate::JobSpec). All
//! rows have the same size, so the row of a task is found by its index, and nobody has to hold the
//! whole table.
//!
//! Integers are little-endian:
//!
//! | bytes | content |
//! | --- | --- |
//! | 8 | `pmparts1` |
//! | 8 | the number of source blobs |
//! | 40 for each source blob | its hash and its length |
//! | 48 for each task | the hash of its input, its start in all source blobs joined, its length |

use crate::{BlobId, Hash, Output, TaskIndex, limits};
use alloc::vec::Vec;

/// The first bytes of a table.
const MAGIC: [u8; 8] = *b"pmparts1";
/// The length of the part before the list of source blobs.
pub const HEAD_BYTES: u64 = 16;
/// The length of one source blob's entry.
pub const SOURCE_BYTES: u64 = 40;
/// The length of one task's row.
pub const ROW_BYTES: u64 = 48;

/// The input of one task: a range of one source blob, and the hash of its bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Part {
    pub id: BlobId,
    /// The position in all source blobs joined.
    pub start: u64,
    pub len: u64,
}

/// The source blobs of a job's inputs, in order: everything before the rows of the table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sources {
    blobs: Vec<Output>,
    /// The start of each blob in all of them joined.
    starts: Vec<u64>,
    bytes: u64,
}

/// The bytes are not a valid table of inputs, or there are too many source blobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the table of inputs is invalid")]
pub struct InvalidTable;

impl Part {
    /// Encodes the row.
    pub fn to_bytes(&self) -> [u8; ROW_BYTES as usize] {
        let mut bytes = [0; ROW_BYTES as usize];
        bytes[..32].copy_from_slice(self.id.as_bytes());
        bytes[32..40].copy_from_slice(&self.start.to_le_bytes());
        bytes[40..].copy_from_slice(&self.len.to_le_bytes());
        bytes
    }

    /// Decodes a row.
    pub fn from_bytes(bytes: &[u8; ROW_BYTES as usize]) -> Self {
        Self {
            id: id_of(&bytes[..32]),
            start: u64_of(&bytes[32..40]),
            len: u64_of(&bytes[40..]),
        }
    }
}

impl Sources {
    /// Fails if there are too many blobs, or if their total length overflows.
    pub fn new(blobs: Vec<Output>) -> Result<Self, InvalidTable> {
        if blobs.len() > limits::SOURCES_PER_JOB_MAX {
            return Err(InvalidTable);
        }
        let mut starts = Vec::with_capacity(blobs.len());
        let mut bytes = 0u64;
        for blob in &blobs {
            starts.push(bytes);
            bytes = bytes.checked_add(blob.len).ok_or(InvalidTable)?;
        }
        Ok(Self {
            blobs,
            starts,
            bytes,
        })
    }

    /// The source blobs, in order.
    pub fn blobs(&self) -> &[Output] {
        &self.blobs
    }

    /// The total length of all source blobs.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Encodes everything before the rows.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.encoded_len());
        bytes.extend(MAGIC);
        bytes.extend((self.blobs.len() as u64).to_le_bytes());
        for blob in &self.blobs {
            bytes.extend(blob.id.as_bytes());
            bytes.extend(blob.len.to_le_bytes());
        }
        bytes
    }

    fn encoded_len(&self) -> usize {
        HEAD_BYTES as usize + self.blobs.len() * SOURCE_BYTES as usize
    }

    /// Decodes the number of source blobs from the first [`HEAD_BYTES`] bytes.
    pub fn count(head: &[u8; HEAD_BYTES as usize]) -> Result<usize, InvalidTable> {
        let count = usize::try_from(u64_of(&head[8..])).map_err(|_| InvalidTable)?;
        if head[..8] == MAGIC && count <= limits::SOURCES_PER_JOB_MAX {
            Ok(count)
        } else {
            Err(InvalidTable)
        }
    }

    /// Decodes the list of source blobs, which follows the head.
    pub fn from_list(list: &[u8]) -> Result<Self, InvalidTable> {
        let (rows, rest) = list.as_chunks::<{ SOURCE_BYTES as usize }>();
        if !rest.is_empty() {
            return Err(InvalidTable);
        }
        Self::new(
            rows.iter()
                .map(|row| Output {
                    id: id_of(&row[..32]),
                    len: u64_of(&row[32..]),
                })
                .collect(),
        )
    }

    /// The length of a table with this many tasks, in bytes.
    pub fn table_len(&self, tasks: TaskIndex) -> u64 {
        self.row_at(tasks)
    }

    /// The position in the table where the row of `task` starts.
    pub fn row_at(&self, task: TaskIndex) -> u64 {
        self.encoded_len() as u64 + u64::from(task) * ROW_BYTES
    }

    /// The source blob that contains `part`, and where the part starts in it. `None` if the part
    /// does not lie within one blob.
    pub fn find(&self, part: &Part) -> Option<(Output, u64)> {
        let place = self
            .starts
            .partition_point(|&start| start <= part.start)
            .checked_sub(1)?;
        let blob = self.blobs.get(place)?;
        let inside = part.start - self.starts.get(place)?;
        (inside < blob.len && part.len <= blob.len - inside).then_some((*blob, inside))
    }
}

/// Whether a table for `tasks` tasks can have this length.
pub fn is_table_len(len: u64, tasks: TaskIndex) -> bool {
    let sources = len.checked_sub(HEAD_BYTES + u64::from(tasks) * ROW_BYTES);
    sources.is_some_and(|bytes| {
        bytes.is_multiple_of(SOURCE_BYTES)
            && bytes / SOURCE_BYTES <= limits::SOURCES_PER_JOB_MAX as u64
    })
}

fn id_of(bytes: &[u8]) -> BlobId {
    let mut id = [0; 32];
    id.copy_from_slice(bytes);
    BlobId(Hash(id))
}

fn u64_of(bytes: &[u8]) -> u64 {
    let mut number = [0; 8];
    number.copy_from_slice(bytes);
    u64::from_le_bytes(number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn blob(len: u64) -> Output {
        Output {
            id: BlobId::of(&len.to_le_bytes()),
            len,
        }
    }

    #[test]
    fn a_table_round_trips() {
        let sources = Sources::new(vec![blob(10), blob(0), blob(7)]).expect("few");
        let bytes = sources.to_bytes();
        let head = bytes.first_chunk().expect("a head");
        assert_eq!(Sources::count(head), Ok(3));
        assert_eq!(
            Sources::from_list(&bytes[HEAD_BYTES as usize..]),
            Ok(sources.clone())
        );
        assert_eq!(bytes.len() as u64, sources.row_at(0));
        assert!(is_table_len(sources.table_len(9), 9));
        assert!(!is_table_len(sources.table_len(9) + 1, 9));
        assert!(!is_table_len(3, 9));
        let part = Part {
            id: BlobId::of(b"x"),
            start: 3,
            len: 1 << 40,
        };
        assert_eq!(Part::from_bytes(&part.to_bytes()), part);
    }

    #[test]
    fn a_part_lies_within_one_blob() {
        let sources = Sources::new(vec![blob(10), blob(0), blob(7)]).expect("few");
        let find = |start, len| {
            sources.find(&Part {
                id: BlobId::default(),
                start,
                len,
            })
        };
        assert_eq!(find(0, 10), Some((blob(10), 0)));
        assert_eq!(find(4, 6), Some((blob(10), 4)));
        assert_eq!(find(4, 7), None);
        assert_eq!(find(10, 7), Some((blob(7), 0)));
        assert_eq!(find(16, 1), Some((blob(7), 6)));
        assert_eq!(find(17, 0), None);
        assert_eq!(find(5, u64::MAX), None);
    }

    #[test]
    fn invalid_tables_are_refused() {
        let many = vec![blob(1); limits::SOURCES_PER_JOB_MAX + 1];
        assert_eq!(Sources::new(many), Err(InvalidTable));
        assert_eq!(
            Sources::new(vec![blob(u64::MAX), blob(1)]),
            Err(InvalidTable)
        );
        assert_eq!(
            Sources::count(b"pmparts0\0\0\0\0\0\0\0\0"),
            Err(InvalidTable)
        );
        assert_eq!(
            Sources::count(b"pmparts1\xff\xff\xff\xff\xff\xff\xff\xff"),
            Err(InvalidTable)
        );
        assert_eq!(Sources::from_list(&[0; 41]), Err(InvalidTable));
    }
}
