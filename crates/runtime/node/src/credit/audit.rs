//! `ledger audit`: verifies all accounts again, from the journal alone.
//! specs/protocol/ledger.md §6.

use super::{ReadError, open_sealed, owner};
use crate::journal::{Entry, checkpoint::Content, condense::recompute, replay};
use pocketmesh_home::Home;
use pocketmesh_ledger::{
    Audit, Record,
    accounts::Standing,
    audit::{BadRecord, Reason},
    record,
};
use pocketmesh_store::journal::{self, BoxError, OpenError, Segment, Visitor};
use pocketmesh_types::{Hash, PeerId};
use std::fs;

/// The result of an audit that found no fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The owner of the journal.
    pub peer: PeerId,
    /// The number of the first record that the journal still has. A checkpoint sums up the ones
    /// before it.
    pub begins: u64,
    /// Records of every kind. The hash of each was checked.
    pub records: u64,
    /// Credit records among them.
    pub credit: u64,
    /// Signatures that were checked.
    pub signatures: u64,
    /// The chain value after the last record. Equal values mean equal histories.
    pub chain: Hash,
    /// Bytes after the last complete record. A crash tore them, or a daemon is writing them right
    /// now.
    pub torn_bytes: u64,
    /// The balance with every counterparty.
    pub standings: Vec<(PeerId, Standing)>,
}

/// Why a journal fails the audit.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// The first bad record.
    #[error(transparent)]
    Bad(#[from] BadRecord),
    /// The journal or the identity cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// Audits all records that the journal of a data folder still has. A folder without a journal
/// passes.
pub fn audit(home: &Home) -> Result<Report, AuditError> {
    let peer = owner(home).map_err(ReadError::from)?;

    let mut report = Report {
        peer,
        begins: 0,
        records: 0,
        credit: 0,
        signatures: 0,
        chain: Hash::default(),
        torn_bytes: 0,
        standings: Vec::new(),
    };
    if matches!(fs::exists(home.journal()), Ok(false)) {
        return Ok(report);
    }
    let context = pocketmesh_home::journal_context(home.first_network(), &peer);
    let mut segments = journal::segments(home.dir(), context).map_err(ReadError::from)?;
    report.begins = segments.first().map_or(0, |first| first.first_sequence);
    let mut before = None;
    let mut segments = segments.iter_mut().peekable();
    while let Some(segment) = segments.next() {
        audit_segment(&mut report, segment, context, before.take())?;
        if let Some(next) = segments.peek_mut() {
            let mut records = |look: &mut Visitor<'_>| -> Result<(), BoxError> {
                Ok(segment.scan(context, look).map(drop)?)
            };
            let mut next = |look: &mut Visitor<'_>| -> Result<(), BoxError> {
                Ok(next.scan(context, look).map(drop)?)
            };
            // The audit above has found any record that cannot be condensed.
            let condensed = recompute(peer, &mut records, &mut next);
            let content =
                condensed.map_err(|error| malformed(segment.first_sequence, error.to_string()))?;
            before = Some((report.chain, content));
        }
    }
    Ok(report)
}

/// Audits one segment. If the previous segment still exists, this one's checkpoint must be the one
/// that follows from it.
fn audit_segment(
    report: &mut Report,
    segment: &mut Segment,
    context: Hash,
    before: Option<(Hash, Content)>,
) -> Result<(), AuditError> {
    let peer = report.peer;
    let mut audit = Audit::new(peer);
    let mut signatures = 0;
    let mut checkpoint = (segment.first_sequence > 0).then(Content::default);
    let scanned = replay::segment(segment, context, |sequence, payload| {
        // Records of other kinds must be readable as well, because they are part of the same chain.
        match Entry::decode(payload).map_err(|error| malformed(sequence, error.to_string()))? {
            Entry::Credit { record, .. } => {
                audit.take(sequence, &record, &open_sealed)?;
                signatures += count_statements(&record);
            }
            Entry::Checkpoint(end) => {
                signatures += 1;
                let content = checkpoint.take().unwrap_or_default();
                let follows = before.is_none_or(|before| before == (end.follows, content));
                if !end.is_of(&peer, content) {
                    return Err(malformed(
                        sequence,
                        "the checkpoint is not signed by this peer".into(),
                    )
                    .into());
                }
                if !follows {
                    return Err(malformed(
                        sequence,
                        "the checkpoint does not follow from the records before it".into(),
                    )
                    .into());
                }
            }
            _ => {}
        }
        if let Some(content) = &mut checkpoint {
            content.add(payload);
        }
        Ok(())
    });
    let scanned = scanned.map_err(bad_record_of)?;
    if checkpoint.is_some() {
        return Err(malformed(segment.first_sequence, "the checkpoint has no end".into()).into());
    }
    let found = audit.finish();
    report.records += scanned.records;
    report.credit += found.records;
    report.signatures += signatures;
    report.standings = found.standings;
    report.chain = scanned.chain;
    report.torn_bytes = scanned.torn_bytes;
    Ok(())
}

fn malformed(sequence: u64, reason: String) -> BadRecord {
    BadRecord {
        sequence,
        reason: Reason::Form(reason),
    }
}

/// Finds the bad record behind an error, if a record was rejected.
fn bad_record_of(error: OpenError) -> AuditError {
    match error {
        OpenError::Rejected {
            path,
            sequence,
            source,
        } => match source.downcast::<BadRecord>() {
            Ok(bad) => AuditError::Bad(*bad),
            Err(source) => ReadError::Journal(OpenError::Rejected {
                path,
                sequence,
                source,
            })
            .into(),
        },
        other => ReadError::Journal(other).into(),
    }
}

fn count_statements(record: &Record) -> u64 {
    match &record.content {
        record::Content::Paid(payment)
        | record::Content::Received(payment)
        | record::Content::CaughtUp(payment) => payment.receipts.len() as u64 + 1,
        record::Content::Acknowledged(_) => 1,
        // One signature covers a whole checkpoint. It is counted there.
        _ => 0,
    }
}
