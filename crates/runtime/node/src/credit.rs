//! Credit in a data folder: audits the accounts in its journal, lists their history, and exports
//! receipts.
//!
//! The public modules only read the journal. They need no daemon, take no lock and change nothing.
//! A daemon seals its payments in `payments`. `pocketmesh-protocol` decides what is owed and who is
//! to be paid.

pub mod audit;
pub(crate) mod earnings;
pub mod history;
pub(crate) mod payments;
pub mod receipts;
pub mod recent;
#[cfg(test)]
mod rig;
pub mod sellers;
#[cfg(test)]
mod tests;
pub(crate) mod warnings;

use crate::journal::{Entry, replay};
pub use crate::statements::{open_sealed, open_unchecked};
use pocketmesh_home::{Home, KeyError};
use pocketmesh_types::{Credits, PeerId, Unit, UnixTime, Usage};

use pocketmesh_ledger::Record;
use pocketmesh_store::journal::{self, BoxError, OpenError};
use std::fs;

/// Why the accounts of a data folder cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Journal(#[from] OpenError),
}

/// The accounts guarantee that no sum over all of them overflows.
pub(crate) fn sum(amounts: impl Iterator<Item = Credits>) -> Credits {
    amounts.fold(Credits::default(), |sum, amount| {
        Credits(sum.0.saturating_add(amount.0))
    })
}

/// The units of a receipt, if its service counts bytes.
fn bytes_of(usage: &Usage) -> Option<u64> {
    (usage.service.unit() == Unit::Bytes).then_some(usage.count())
}

/// The peer that owns the journal.
fn owner(home: &Home) -> Result<PeerId, KeyError> {
    Ok(home.seed()?.peer())
}

/// A credit record in the journal.
struct CreditRecord<'a> {
    /// The number of the first record in its segment. A segment begins with a checkpoint that sums
    /// up everything before it.
    segment: u64,
    sequence: u64,
    /// The wall-clock time at which it was written.
    at: UnixTime,
    record: &'a Record,
}

/// Calls `look` with every credit record that the journal still has, in order. Returns the number
/// of the first record of any kind: the ones before it were dropped. If the folder has no journal
/// yet, there are no records.
fn scan(
    home: &Home,
    look: impl FnMut(CreditRecord<'_>) -> Result<(), BoxError>,
) -> Result<u64, ReadError> {
    scan_last(home, usize::MAX, look)
}

/// The same for the newest `count` segments.
fn scan_last(
    home: &Home,
    count: usize,
    mut look: impl FnMut(CreditRecord<'_>) -> Result<(), BoxError>,
) -> Result<u64, ReadError> {
    if matches!(fs::exists(home.journal()), Ok(false)) {
        return Ok(0);
    }
    let context = pocketmesh_home::journal_context(home.first_network(), &owner(home)?);
    let mut segments = journal::segments(home.dir(), context)?;
    segments.drain(..segments.len().saturating_sub(count));
    for found in &mut segments {
        let segment = found.first_sequence;
        replay::segment(found, context, |sequence, payload| {
            if !Entry::is_credit(payload) {
                return Ok(());
            }
            match Entry::decode(payload)? {
                Entry::Credit { at, record } => look(CreditRecord {
                    segment,
                    sequence,
                    at,
                    record: &record,
                }),
                _ => Ok(()),
            }
        })?;
    }
    Ok(segments.first().map_or(0, |first| first.first_sequence))
}

/// A note for people that records before this one are no longer listed, or `None` if there are
/// none.
pub fn retention_notice(first_sequence: u64) -> Option<String> {
    (first_sequence > 0).then(|| {
        format!(
            "records before number {first_sequence} are no longer kept: all balances include \
             them, but their rows are not listed"
        )
    })
}
