//! The events of the contracts in all final blocks. Everything that we believe about payments
//! follows from them.

use crate::chain::{Chain, ChainError};
use crate::contracts::{Contracts, PaymentVault};
use crate::rpc::{Header, Log};
use alloy_primitives::Address;
use alloy_sol_types::SolEvent;
use serde::{Deserialize, Serialize};

/// The most blocks in one request. Public endpoints refuse more.
const BLOCKS_PER_REQUEST: u64 = 5_000;
/// The most requests in one call of [`Events::advance`], after which its caller can save.
const REQUESTS_MAX: usize = 20;

/// The events so far, oldest first. They can be saved, but also read again from the chain.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Events {
    /// The last block that was read.
    last: Option<Header>,
    logs: Vec<Log>,
}

impl Events {
    /// Reads further final blocks. Returns whether it has reached the newest of them.
    pub fn advance(&mut self, chain: &Chain, contracts: &Contracts) -> Result<bool, ChainError> {
        let newest = chain.last_final()?;
        if self.last == Some(newest.header) {
            return Ok(true);
        }
        let end: u64 = newest.header.number.to();
        if let Some(last) = self.last {
            // The head of a devnet goes back when it restarts. That of a public chain only seems
            // to, when an endpoint lags.
            let is_ahead = last.number > newest.header.number;
            if is_ahead && chain.id() != crate::chain::DEVNET {
                return Ok(true);
            }
            if is_ahead || chain.block(last.number.to())?.header != last {
                tracing::warn!("a final block was replaced: reading all events again");
                *self = Self::default();
            }
        }
        let first = match self.last {
            Some(last) => last.number.to::<u64>() + 1,
            None => newest
                .call(contracts.vault, PaymentVault::firstBlockCall)?
                .saturating_to(),
        };
        let Contracts {
            token,
            vault,
            packages,
            registry,
            auction,
            ..
        } = *contracts;
        let starts = (first..=end).step_by(BLOCKS_PER_REQUEST as usize);
        for start in starts.take(REQUESTS_MAX) {
            let last = chain.block(end.min(start + BLOCKS_PER_REQUEST - 1))?.header;
            let sources = [token, vault, packages, registry, auction];
            self.logs
                .extend(chain.logs(&sources, start, last.number.to())?);
            self.last = Some(last);
        }
        Ok(first > end || self.last == Some(newest.header))
    }

    /// The last block that was read.
    pub fn last(&self) -> Option<Header> {
        self.last
    }

    /// All events, oldest first.
    pub fn logs(&self) -> &[Log] {
        &self.logs
    }

    /// The events of one kind from one contract, oldest first.
    pub fn of<E: SolEvent>(&self, contract: Address) -> impl Iterator<Item = E> {
        let logs = self.logs.iter().filter(move |log| log.address == contract);
        logs.filter_map(decode)
    }
}

/// `None` if the event is of another kind.
pub fn decode<E: SolEvent>(log: &Log) -> Option<E> {
    let is_this_kind = log.topics.first() == Some(&E::SIGNATURE_HASH);
    is_this_kind.then(|| E::decode_raw_log(&log.topics, &log.data).ok())?
}
