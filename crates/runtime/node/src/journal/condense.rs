//! Writes the checkpoints of the daemon's journal: specs/protocol/journal.md §6.
//!
//! A checkpoint follows from the records before it, and from nothing else. It describes the peer
//! that a restart would restore from them. So anybody who has these records can compute the
//! checkpoint again, and `ledger audit` does. Earlier releases also dropped old jobs that had
//! finished, and stated less about each account. So the audit takes from the checkpoint which of
//! those jobs it has kept, and what it states. It takes the stories too: nothing relies on them, so
//! a later release may count them differently.
//!
//! A checkpoint has five parts, in this order:
//!
//! 1. what is owed, and what was paid;
//! 2. the records of the jobs that are kept, as they were written;
//! 3. the stories of these jobs;
//! 4. the reputation of other peers;
//! 5. the owner's signature.

use super::{
    Entry, WithResults,
    checkpoint::{Checkpoint, Content},
    version_1::translating,
};
use crate::{compute::story::Stories, statements::open_unchecked};
use parking_lot::Mutex;
use pocketmesh_ledger as ledger;
use pocketmesh_protocol::{Config, Peer, compute::Record, settlement::SettlementConfig};
use pocketmesh_store::journal::{BoxError, Condense, Records, Visitor};
use pocketmesh_types::{Hash, JobId, PeerId, PerGib, Price, ProfileId, UnixTime};
use pocketmesh_wire::{Key, Signer, cbor, envelope};
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

/// Results of this size count as one record of credit. So a short journal keeps at most 8 MiB of
/// compacted results, which the smallest quota has room for.
const RESULT_BYTES_PER_RECORD: u64 = 2 << 10;

/// What a checkpoint states beyond those of the first release.
#[derive(Debug, Default)]
struct Details {
    debts: bool,
    favours: bool,
    /// The entries of its stories. `None` if they are to follow from the records.
    stories: Option<Vec<Vec<u8>>>,
}

/// Jobs that a checkpoint has dropped, and that the daemon still has to forget.
#[derive(Debug, Clone, Default)]
pub struct Forgotten(Arc<Mutex<Vec<JobId>>>);

impl Forgotten {
    fn add(&self, jobs: Vec<JobId>) {
        self.0.lock().extend(jobs);
    }

    /// Returns the jobs added since the last call.
    pub fn take(&self) -> Vec<JobId> {
        std::mem::take(&mut self.0.lock())
    }
}

/// Writes checkpoints of a journal.
#[derive(Debug)]
pub struct Condenser {
    /// The journal's owner.
    pub key: Key,
    /// Receives the jobs that a checkpoint drops.
    pub forgotten: Forgotten,
    /// Whether only the journal has the results of a compacted job. Then no checkpoint is taken.
    pub is_only_copy: Arc<AtomicBool>,
}

impl Condense for Condenser {
    fn obsoletes(&self, payload: &[u8]) -> u64 {
        match Entry::compacted_bytes(payload) {
            Some(bytes) => bytes / RESULT_BYTES_PER_RECORD,
            None => Entry::is_passing(payload).into(),
        }
    }

    fn lasting_bytes(&self, payload: &[u8]) -> usize {
        WithResults::of(payload).map_or(0, |parts| parts.batch.len())
    }

    fn condense(
        &mut self,
        follows: Hash,
        records: &mut Records<'_>,
        put: &mut dyn FnMut(&[u8]) -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        if self.is_only_copy.load(Ordering::Relaxed) {
            return Err("it would drop results that could not be written to their files".into());
        }
        let (content, forgotten) = condense(self.key.peer(), records, put)?;
        put(&cbor::encode(&Entry::Checkpoint(Checkpoint::new(
            follows, content, &self.key,
        ))))?;
        self.forgotten.add(forgotten);
        Ok(())
    }
}

/// Calls `put` with all records of a checkpoint except its end. Returns the hash of these records,
/// and the jobs that the checkpoint drops.
pub fn condense(
    me: PeerId,
    records: &mut Records<'_>,
    put: &mut dyn FnMut(&[u8]) -> Result<(), BoxError>,
) -> Result<(Content, Vec<JobId>), BoxError> {
    let all = Details {
        debts: true,
        favours: true,
        stories: None,
    };
    condense_among(me, records, put, |_| true, all)
}

/// The hash that the checkpoint of `records` must have, with which the segment `next` begins.
pub fn recompute(
    me: PeerId,
    records: &mut Records<'_>,
    next: &mut Records<'_>,
) -> Result<Content, BoxError> {
    let mut named = BTreeSet::new();
    let mut details = Details::default();
    let mut stories = Vec::new();
    // The audit of that segment reports any damage in it, with its place.
    let _ = next(&mut |_, payload| {
        if Entry::is_credit(payload) {
            if let Ok(Entry::Credit { record, .. }) = Entry::decode(payload)
                && let ledger::record::Content::Opening(opening) = &record.content
            {
                details.debts |= !opening.debts.is_empty();
                details.favours |= opening.favours.is_some();
            }
            return Ok(());
        }
        match Entry::decode_without_batch(payload) {
            Ok(Entry::Protocol(record)) => {
                if let Some(Record::Submitted { job, .. }) = record.as_compute() {
                    named.insert(JobId(envelope::id(&job.clone().into())));
                }
            }
            Ok(Entry::Story { .. }) => stories.push(payload.to_vec()),
            _ => {}
        }
        Ok(())
    });
    details.stories = Some(stories);
    let stays = |job: &JobId| named.contains(job);
    let (content, _) = condense_among(me, records, &mut |_| Ok(()), stays, details)?;
    Ok(content)
}

fn condense_among(
    me: PeerId,
    records: &mut Records<'_>,
    put: &mut dyn FnMut(&[u8]) -> Result<(), BoxError>,
    stays: impl Fn(&JobId) -> bool,
    details: Details,
) -> Result<(Content, Vec<JobId>), BoxError> {
    let mut records = |look: &mut Visitor<'_>| records(&mut translating(look));
    let mut restored = Restored::new(me);
    records(&mut |_, payload| restored.take(Entry::decode(payload)?))?;
    let jobs = restored
        .peer
        .jobs()
        .kept_among(restored.peer.settlement(), stays);
    let (credit, seen) = restored.peer.checkpoint(&jobs);
    let mut content = Content::default();
    let mut put = |payload: &[u8]| {
        content.add(payload);
        put(payload)
    };
    for mut statement in credit {
        if let ledger::record::Content::Opening(opening) = &mut statement {
            opening.debts.retain(|_| details.debts);
            opening.favours = opening.favours.filter(|_| details.favours);
        }
        put(&cbor::encode(&Entry::Credit {
            at: restored.at,
            record: Box::new(ledger::Record::new(statement)),
        }))?;
    }
    records(&mut |_, payload| match restored.carried(payload, &jobs)? {
        Some(carried) => put(&carried),
        None => Ok(()),
    })?;
    for story in details.stories.unwrap_or_else(|| restored.stories(&jobs)) {
        put(&story)?;
    }
    put(&cbor::encode(&Entry::Protocol(Box::new(seen))))?;
    let forgotten = restored
        .peer
        .jobs()
        .iter()
        .map(|job| job.id())
        .filter(|job| !jobs.contains(job))
        .collect();
    Ok((content, forgotten))
}

/// The state that a restart would restore from the records so far.
struct Restored {
    peer: Peer,
    stories: Stories,
    /// The time of the last credit record.
    at: UnixTime,
}

impl Restored {
    /// Only the peer's id influences what it restores, so the other values do not matter.
    /// Signatures are not checked here: they were checked before the records were written, and
    /// every start checks them again.
    fn new(me: PeerId) -> Self {
        let peer = Peer::new(Config {
            me,
            profile: ProfileId::default(),
            ask: Price(0),
            floor_per_gib: PerGib(0),
            slots: 0,
            suspends: false,
            task_time_max: Duration::ZERO,
            leases_per_job_max: 0,
            memory_max: 0,
            seed: [0; 32],
            salt_key: [0; 32],
            settlement: SettlementConfig::new(open_unchecked),
        });
        Self {
            peer,
            stories: Stories::default(),
            at: UnixTime(0),
        }
    }

    fn take(&mut self, entry: Entry) -> Result<(), BoxError> {
        entry.add_to(&mut self.stories);
        match entry {
            Entry::Protocol(record) => self.peer.restore(*record),
            Entry::Credit { at, record } => {
                self.at = at;
                self.peer.restore_credit(&record)?;
            }
            Entry::Noted { .. } | Entry::Story { .. } | Entry::Checkpoint(_) => {}
        }
        Ok(())
    }

    /// The entries with the stories of these jobs.
    fn stories(&self, jobs: &BTreeSet<JobId>) -> Vec<Vec<u8>> {
        let entries = jobs.iter().filter_map(|&job| {
            let story = Box::new(self.stories.of(&job)?.clone());
            Some(cbor::encode(&Entry::Story { job, story }))
        });
        entries.collect()
    }

    /// What the checkpoint keeps of an entry, if anything.
    fn carried(&self, payload: &[u8], jobs: &BTreeSet<JobId>) -> Result<Option<Vec<u8>>, BoxError> {
        if Entry::is_credit(payload) {
            return Ok(None);
        }
        let Entry::Protocol(record) = Entry::decode_without_batch(payload)? else {
            return Ok(None);
        };
        let carried = self.peer.carried((*record).clone(), jobs);
        // An unchanged record keeps the very bytes in which it was written. Records of results are
        // never changed.
        Ok(carried.map(|carried| {
            if carried == *record {
                payload.to_vec()
            } else {
                cbor::encode(&Entry::Protocol(Box::new(carried)))
            }
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::pins::tests::{self, job};
    use pocketmesh_protocol::End;

    /// The payloads of a job that has ended and is paid, and its id.
    fn ended(number: u8) -> (JobId, Vec<Vec<u8>>) {
        let at = UnixTime(0);
        let (id, records) = tests::ended(job(number), End::Stopped, at);
        let entries = records.map(|it| Entry::Protocol(Box::new(it.into())));
        let record = Box::new(ledger::Record::new(ledger::record::Content::Closed(id)));
        let entries = entries.into_iter().chain([Entry::Credit { at, record }]);
        (id, entries.map(|entry| cbor::encode(&entry)).collect())
    }

    fn replay(payloads: &[Vec<u8>]) -> impl FnMut(&mut Visitor<'_>) -> Result<(), BoxError> {
        |look| payloads.iter().try_for_each(|payload| look(0, payload))
    }

    #[test]
    fn the_audit_accepts_a_checkpoint_of_a_release_that_dropped_old_jobs() {
        let me = PeerId([1; 32]);
        let (old, first) = ended(0);
        let journal = [first, ended(1).1].concat();
        let mut next = Vec::new();
        let mut put = |payload: &[u8]| {
            next.push(payload.to_vec());
            Ok(())
        };
        let condensed = condense_among(
            me,
            &mut replay(&journal),
            &mut put,
            |job| *job != old,
            Details::default(),
        );
        let (content, dropped) = condensed.expect("condensed");
        assert_eq!(dropped, [old]);
        let recomputed = recompute(me, &mut replay(&journal), &mut replay(&next));
        assert_eq!(recomputed.expect("recomputed"), content);
    }
}
