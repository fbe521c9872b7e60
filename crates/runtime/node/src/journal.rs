//! The daemon's journal: the protocol's records, those about credit, the stories of jobs, and the
//! ends of checkpoints, in one hash chain.

pub mod checkpoint;
pub mod condense;
mod dump;
pub mod replay;
pub mod schedule;
mod version_1;

pub use dump::{ReadError, read};

use crate::compute::{
    results::batch,
    story::{Note, Stories, Story},
};
use checkpoint::Checkpoint;
use pocketmesh_ledger as ledger;
use pocketmesh_protocol::services::PASSING_PREFIX;
use pocketmesh_protocol::{FinalTask, Record, RecordId, compute, settlement::StoreId};
use pocketmesh_store::{
    Journal,
    index::{Tree, UseError},
    journal::{AppendError, BehindMark, Failure, Mark, Recovered},
};
use pocketmesh_types::{JobId, UnixTime};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The longest entry that is decoded. The journal itself limits the length of a record.
const ENTRY_BYTES_MAX: usize = usize::MAX;
/// Set in the tokens of credit records, whose ids are counted separately.
const CREDIT: u64 = 1 << 63;
/// The token of every note. Nothing waits for one.
const NOTE: u64 = u64::MAX;
/// The first bytes of a credit entry: a map with one pair, and its key.
const CREDIT_PREFIX: &[u8] = b"\xa1\x66Credit";

/// The same for [`compute::Record::Compacted`].
const COMPACTED_PREFIX: &[u8] = b"\xa1\x68Protocol\xa1\x69Compacted";

/// The same for [`compute::Record::Released`].
const RELEASED_PREFIX: &[u8] = b"\xa1\x68Protocol\xa1\x68Released";

/// The same for any record of the protocol.
const PROTOCOL_PREFIX: &[u8] = b"\xa1\x68Protocol";

/// The first byte of a [`WithResults`]. No CBOR begins with it.
const RESULTS_PREFIX: u8 = 0xff;

/// One entry of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    /// A record of the protocol.
    Protocol(Box<Record>),
    Credit {
        /// The wall-clock time, which is only for people.
        at: UnixTime,
        record: Box<ledger::Record>,
    },
    /// What no other entry says about a job's story.
    Noted { job: JobId, note: Box<Note> },
    /// Written by a checkpoint: a job's story so far. It replaces what follows from earlier entries.
    Story { job: JobId, story: Box<Story> },
    /// The end of a checkpoint. The entries before it in this segment restate everything that is
    /// still needed of earlier segments.
    Checkpoint(Checkpoint),
}

impl Entry {
    /// Encodes an entry as CBOR, except for the results in it.
    pub fn encode(mut self) -> Vec<u8> {
        let Some(results) = self.results_mut().map(std::mem::take) else {
            return cbor::encode(&self);
        };
        let parts = WithResults {
            entry: &cbor::encode(&self),
            batch: &batch::encode(&results),
        };
        let mut bytes = vec![RESULTS_PREFIX];
        postcard::to_extend(&parts, &mut bytes).expect("a Vec takes any bytes");
        bytes
    }

    /// Decodes an entry.
    pub fn decode(bytes: &[u8]) -> Result<Self, cbor::DecodeError> {
        let mut entry = Self::decode_without_batch(bytes)?;
        if let Some(parts) = WithResults::of(bytes) {
            let results = entry.results_mut().ok_or(cbor::DecodeError::Type)?;
            *results = batch::decode(parts.batch).map_err(|_| cbor::DecodeError::Type)?;
        }
        Ok(entry)
    }

    /// The same for a reader that needs no results.
    fn decode_without_batch(bytes: &[u8]) -> Result<Self, cbor::DecodeError> {
        let entry = WithResults::of(bytes).map_or(bytes, |parts| parts.entry);
        cbor::decode(entry, ENTRY_BYTES_MAX)
    }

    fn results_mut(&mut self) -> Option<&mut Vec<FinalTask>> {
        if let Self::Protocol(record) = self
            && let Record::Compute(record) = &mut **record
            && let compute::Record::Final { tasks, .. } | compute::Record::Delivered { tasks, .. } =
                record
        {
            return Some(tasks);
        }
        None
    }

    /// Replays what this entry adds to the stories of jobs.
    pub fn add_to(&self, stories: &mut Stories) {
        match self {
            Self::Protocol(record) => {
                if let Some(record) = record.as_compute() {
                    stories.on_record(record);
                }
            }
            Self::Credit { record, .. } => {
                if let ledger::record::Content::Paid(payment) = &record.content {
                    stories.on_paid(payment);
                }
            }
            Self::Noted { job, note } => stories.restore_note(job, note),
            Self::Story { job, story } => stories.restore(*job, Story::clone(story)),
            Self::Checkpoint(_) => {}
        }
    }

    /// Whether these are the bytes of a credit entry. Only the first bytes are read.
    pub fn is_credit(bytes: &[u8]) -> bool {
        bytes.starts_with(CREDIT_PREFIX)
    }

    /// Whether a later entry will make this one needless. Only the first bytes are read.
    pub fn is_passing(bytes: &[u8]) -> bool {
        let record = bytes.strip_prefix(PROTOCOL_PREFIX).unwrap_or_default();
        Self::is_credit(bytes) || record.starts_with(PASSING_PREFIX)
    }

    /// The size of the results that this entry sums up, if it does. Other entries are not decoded.
    pub fn compacted_bytes(entry: &[u8]) -> Option<u64> {
        if entry.starts_with(COMPACTED_PREFIX)
            && let Ok(Self::Protocol(record)) = Self::decode(entry)
            && let Record::Compute(compute::Record::Compacted { bytes, .. }) = *record
        {
            return Some(bytes);
        }
        None
    }

    /// The job that this entry removes, if it does. Other entries are not decoded.
    pub fn removed_job(entry: &[u8]) -> Option<JobId> {
        if entry.starts_with(RELEASED_PREFIX)
            && let Ok(Self::Protocol(record)) = Self::decode(entry)
            && let Record::Compute(compute::Record::Released { job, removed, .. }) = *record
        {
            return removed.then_some(job);
        }
        None
    }
}

/// The encoding of an entry that lists results.
#[derive(Serialize, Deserialize)]
struct WithResults<'a> {
    /// The entry as CBOR, with an empty list.
    entry: &'a [u8],
    batch: &'a [u8],
}

impl<'a> WithResults<'a> {
    fn of(bytes: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(&[RESULTS_PREFIX])?).ok()
    }
}

/// An entry that is now on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stored {
    Record(RecordId),
    Credit(StoreId),
}

/// Appends entries to the journal.
///
/// Entries wait here, in order, for [`push_waiting`](Self::push_waiting). So all that follow from
/// one input share a sync. They wait longer while the journal's queue is full.
/// After a failure, the appender drops every entry and acknowledges nothing more.
#[derive(Debug)]
pub struct Appender {
    journal: Option<Journal>,
    waiting: VecDeque<(Vec<u8>, u64)>,
    /// Why the journal failed, until [`take_failure`](Self::take_failure) returns it.
    failure: Option<Failure>,
}

impl Appender {
    /// Creates an appender for a sound journal.
    pub fn new(journal: Journal) -> Self {
        Self {
            journal: Some(journal),
            waiting: VecDeque::new(),
            failure: None,
        }
    }

    /// Creates an appender that accepts nothing, for a damaged journal.
    pub fn broken() -> Self {
        Self {
            journal: None,
            waiting: VecDeque::new(),
            failure: None,
        }
    }

    /// Whether the journal is damaged or has failed.
    pub fn is_broken(&self) -> bool {
        self.journal.is_none()
    }

    /// Why the journal failed. Returned only once.
    pub fn take_failure(&mut self) -> Option<Failure> {
        self.failure.take()
    }

    /// Notes a failure of the journal, and drops all waiting entries.
    pub fn fail(&mut self, failure: Failure) {
        if self.journal.take().is_some() {
            self.waiting.clear();
            self.failure = Some(failure);
        }
    }

    /// Appends a record of the protocol. [`stored`](Self::stored) returns its id once it is on
    /// disk.
    pub fn append_record(&mut self, id: RecordId, record: Record) {
        self.append(Entry::Protocol(Box::new(record)), id.0);
    }

    /// Appends a credit record. [`stored`](Self::stored) returns its id once it is on disk.
    pub fn append_credit(&mut self, id: StoreId, at: UnixTime, content: ledger::record::Content) {
        let record = Box::new(ledger::Record::new(content));
        self.append(Entry::Credit { at, record }, CREDIT | id.0);
    }

    pub fn append_note(&mut self, job: JobId, note: Note) {
        let note = Box::new(note);
        self.append(Entry::Noted { job, note }, NOTE);
    }

    fn append(&mut self, entry: Entry, token: u64) {
        if self.journal.is_some() {
            self.waiting.push_back((entry.encode(), token));
        }
    }

    /// Passes waiting entries to the journal, as many as it accepts.
    pub fn push_waiting(&mut self) {
        if let Err(failure) = self.try_push_waiting() {
            self.fail(failure);
        }
    }

    fn try_push_waiting(&mut self) -> Result<(), Failure> {
        let Some(journal) = self.journal.as_ref().filter(|_| !self.waiting.is_empty()) else {
            return Ok(());
        };
        let _together = journal.together();
        while let Some((payload, token)) = self.waiting.pop_front() {
            match journal.append(payload, token) {
                Ok(()) => {}
                Err(AppendError::Full { payload }) => {
                    self.waiting.push_front((payload, token));
                    break;
                }
                Err(AppendError::TooLong(bytes)) => {
                    let reason =
                        format!("a record of {bytes} bytes is longer than the journal takes");
                    return Err(Failure {
                        step: "written",
                        reason,
                        disk_full: false,
                    });
                }
                Err(AppendError::Failed(failure)) => return Err(failure),
            }
        }
        Ok(())
    }

    /// The entries behind these tokens, without the notes.
    pub fn stored(tokens: &[u64]) -> impl Iterator<Item = Stored> + '_ {
        let awaited = tokens.iter().filter(|&&token| token != NOTE);
        awaited.map(|&token| match token & CREDIT {
            0 => Stored::Record(RecordId(token)),
            _ => Stored::Credit(StoreId(token & !CREDIT)),
        })
    }
}

/// Keeps the journal's last known position in the index. At the next start, a journal that was
/// truncated, or replaced by an older copy, is found to be behind it.
#[derive(Debug)]
pub struct HighWaterMark {
    tree: Tree,
    /// `None` if the journal is behind the saved position. The position then stays as it is, so
    /// that the next start notices again.
    next_sequence: Option<u64>,
}

impl HighWaterMark {
    /// The name of the tree in the index.
    pub const TREE: &str = "journal";
    const KEY: &[u8] = b"mark";

    /// Compares the journal with the position that the last run saved. Returns the difference if
    /// the journal is behind.
    pub fn check(
        tree: Tree,
        recovered: &Recovered,
    ) -> Result<(Self, Option<BehindMark>), UseError> {
        let mark = match tree.get(Self::KEY) {
            Err(UseError::Absent) => return Ok((Self::disabled(tree), None)),
            found => found?.and_then(|bytes| Mark::decode(&bytes)),
        };
        let behind = mark.and_then(|mark| mark.check(recovered).err());
        let next_sequence = behind.is_none().then_some(recovered.next_sequence);
        if let Some(next_sequence) = next_sequence {
            tree.put(
                Self::KEY,
                &Mark {
                    next_sequence,
                    chain: Some(recovered.chain),
                }
                .encode(),
            )?;
        }
        Ok((
            Self {
                tree,
                next_sequence,
            },
            behind,
        ))
    }

    /// Creates a mark that never changes, for a journal that cannot be compared.
    pub fn disabled(tree: Tree) -> Self {
        Self {
            tree,
            next_sequence: None,
        }
    }

    /// This many more records are on disk.
    pub fn advance(&mut self, records: usize) {
        if let Some(next) = &mut self.next_sequence {
            *next += records as u64;
        }
    }

    /// A checkpoint was written, and the next record will have this number.
    pub fn jump_to(&mut self, next_sequence: u64) {
        if let Some(next) = &mut self.next_sequence {
            *next = next_sequence;
            self.save();
        }
    }

    /// Saves the position. If that fails, the next start may overlook some missing records, but
    /// nothing else is lost.
    pub fn save(&self) {
        let Some(next_sequence) = self.next_sequence else {
            return;
        };
        if let Err(error) = self.tree.put(
            Self::KEY,
            &Mark {
                next_sequence,
                chain: None,
            }
            .encode(),
        ) {
            tracing::warn!(%error, "failed to save the journal's position");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::PeerId;

    #[test]
    fn credit_entries_are_recognised_by_their_first_bytes_and_tokens() {
        let record = Box::new(ledger::Record::new(ledger::record::Content::Closed(
            JobId::default(),
        )));
        let credit = Entry::Credit {
            at: UnixTime(7),
            record,
        };
        let bytes = cbor::encode(&credit);
        assert!(Entry::is_credit(&bytes));
        assert_eq!(Entry::decode(&bytes), Ok(credit));
        let record = Entry::Protocol(Box::new(Record::Compute(compute::Record::BrokeOff {
            job: JobId::default(),
            worker: PeerId([1; 32]),
        })));
        assert!(!Entry::is_credit(&cbor::encode(&record)));
        let stored: Vec<_> = Appender::stored(&[3, NOTE, CREDIT | 3]).collect();
        assert_eq!(
            stored,
            [Stored::Record(RecordId(3)), Stored::Credit(StoreId(3))]
        );
    }
}
