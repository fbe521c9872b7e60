//! Checks a whole journal from its records alone: every signature, every sum and every assignment.
//! specs/protocol/ledger.md §6.
//!
//! An audit does not use the balances that the daemon keeps. It reports the first bad record and
//! the reason.

use crate::{
    accounts::{Accounts, Applied, Standing, Wrong},
    record::{Open, Record, Unreadable},
};
use alloc::{string::String, vec::Vec};
use pocketmesh_types::PeerId;

/// An audit in progress.
///
/// Pass every record of the accounts to [`take`](Self::take) in order, then call
/// [`finish`](Self::finish) for the balances. The first error ends the audit.
#[derive(Debug)]
pub struct Audit {
    accounts: Accounts,
    records: u64,
}

/// The first bad record of a journal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("record {sequence} of the journal is bad: {reason}")]
pub struct BadRecord {
    /// Its number in the journal.
    pub sequence: u64,
    pub reason: Reason,
}

/// Why a record is bad.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    #[error("{0}")]
    Form(String),
    /// A statement of the record cannot be opened.
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    #[error(transparent)]
    Wrong(#[from] Wrong),
    #[error("it repeats an earlier one")]
    Repeated,
    #[error("debits and credits differ after it")]
    Unbalanced,
}

/// The result of an audit that found no bad record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The number of records checked.
    pub records: u64,
    /// The final standing with every counterparty.
    pub standings: Vec<(PeerId, Standing)>,
}

impl Audit {
    /// Starts an audit of the journal of `me`.
    pub fn new(me: PeerId) -> Self {
        Self {
            accounts: Accounts::for_audit(me),
            records: 0,
        }
    }

    /// Checks the next record. Do not call this again after an error.
    pub fn take(
        &mut self,
        sequence: u64,
        record: &Record,
        open: &impl Open,
    ) -> Result<(), BadRecord> {
        self.check(record, open)
            .map_err(|reason| BadRecord { sequence, reason })?;
        self.records += 1;
        Ok(())
    }

    fn check(&mut self, record: &Record, open: &impl Open) -> Result<(), Reason> {
        let entry = record.open(open)?;
        if self.accounts.apply(&entry)? == Applied::Before {
            return Err(Reason::Repeated);
        }
        if self.accounts.books().are_balanced() {
            Ok(())
        } else {
            Err(Reason::Unbalanced)
        }
    }

    /// Ends the audit after the last record.
    pub fn finish(self) -> Report {
        let standings = self
            .accounts
            .books()
            .peers()
            .map(|peer| (*peer, self.accounts.standing(peer)))
            .collect();
        Report {
            records: self.records,
            standings,
        }
    }
}
