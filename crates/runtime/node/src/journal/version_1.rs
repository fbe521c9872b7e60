//! Reads the journal entries that only version 1 of the data folder wrote.
//! specs/protocol/housekeeping.md §4.
//!
//! The journal is never rewritten, so no kill and no full disk can harm it, and its hash chain and
//! backups stay valid. This module translates these entries at each reading instead, until a
//! checkpoint has restated them and their segment has left the archive.

use crate::journal::Entry;
use pocketmesh_protocol::{
    Record::Compute,
    compute::{FanIn, Record, ReduceError, ReduceSpec},
};
use pocketmesh_store::journal::BoxError;
use pocketmesh_types::{BlobId, JobId, Outcome};
use pocketmesh_wire::{cbor, envelope};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeMap};

/// The first bytes of an entry about credit, in version 1 and since. The rest is the same.
const MONEY: &[u8] = b"\xa1\x65Money";
const CREDIT: &[u8] = b"\xa1\x66Credit";
/// The first bytes of a [`Record::Submitted`].
const SUBMITTED: &[u8] = b"\xa1\x68Protocol\xa1\x69Submitted";

/// An entry about a reduction. The first two precede the submission that they belong to.
#[derive(Serialize, Deserialize)]
enum Reduction {
    Reduce {
        job: JobId,
        program: BlobId,
        args: Vec<String>,
        /// 0 means all outputs, and `None` as many as their sizes allow.
        fan_in: Option<u32>,
    },
    ReduceLevel {
        job: JobId,
        level: JobId,
    },
    Reduced {
        job: JobId,
        outcome: Result<Outcome, String>,
    },
}

/// What entries have said about jobs whose submission has not been read yet.
#[derive(Default)]
struct Announced {
    reductions: BTreeMap<JobId, ReduceSpec>,
    /// For each level, the job whose outputs it merges.
    parents: BTreeMap<JobId, JobId>,
}

/// Wraps a visitor of a segment's records, so that it sees only current entries.
pub fn translating(
    mut visit: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
) -> impl FnMut(u64, &[u8]) -> Result<(), BoxError> {
    let mut announced = Announced::default();
    move |sequence, payload| match announced.translate(payload)? {
        Some(entry) => visit(sequence, &entry),
        None => Ok(()),
    }
}

impl Announced {
    /// The current form of an entry. `None` if it becomes part of a later one.
    fn translate<'a>(&mut self, payload: &'a [u8]) -> Result<Option<Cow<'a, [u8]>>, BoxError> {
        let is_waiting = !(self.reductions.is_empty() && self.parents.is_empty());
        let entry = if let Some(rest) = payload.strip_prefix(MONEY) {
            return Ok(Some([CREDIT, rest].concat().into()));
        } else if matches!(payload, [0xa1, _, name @ ..] if name.starts_with(b"Reduce")) {
            self.take(cbor::decode(payload, payload.len())?)
        } else if is_waiting && payload.starts_with(SUBMITTED) {
            Some(self.complete(Entry::decode(payload)?))
        } else {
            return Ok(Some(payload.into()));
        };
        Ok(entry.map(|entry| cbor::encode(&entry).into()))
    }

    fn take(&mut self, reduction: Reduction) -> Option<Entry> {
        match reduction {
            Reduction::Reduce {
                job,
                program,
                args,
                fan_in,
            } => {
                let spec = ReduceSpec {
                    program,
                    // Not recorded. Only a new level would need it, and that is refused because of
                    // the job's old profile.
                    program_len: 1,
                    args,
                    fan_in: match fan_in {
                        None => FanIn::Sizes,
                        Some(0) => FanIn::All,
                        Some(count) => FanIn::Count(count),
                    },
                    // Version 1 merged outputs also if tasks had failed.
                    partial: true,
                };
                self.reductions.insert(job, spec);
            }
            Reduction::ReduceLevel { job, level } => _ = self.parents.insert(level, job),
            Reduction::Reduced { job, outcome } => {
                let outcome = outcome.map_err(ReduceError::Failed);
                let record = Compute(Record::Reduced { job, outcome });
                return Some(Entry::Protocol(Box::new(record)));
            }
        }
        None
    }

    /// Adds to a submission what was announced for it.
    fn complete(&mut self, mut entry: Entry) -> Entry {
        if let Entry::Protocol(record) = &mut entry
            && let Compute(Record::Submitted {
                job,
                reduce: reduce @ None,
                level_of: level_of @ None,
                ..
            }) = &mut **record
        {
            let id = JobId(envelope::id(&job.clone().into()));
            *reduce = self.reductions.remove(&id);
            *level_of = self.parents.remove(&id);
        }
        entry
    }
}
