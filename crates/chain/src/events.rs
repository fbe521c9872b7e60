//! The events of the contracts in all final blocks. Everything that we believe about payments
//! follows from them.

use crate::chain::{Chain, ChainError, DEVNET};
use crate::contracts::{Contracts, PaymentVault};
use crate::rpc::{Header, Log};
use alloy_primitives::Address;
use alloy_sol_types::SolEvent;
use serde::{Deserialize, Serialize};

/// The most blocks in one request. Public endpoints refuse more.
const SPAN_MAX: u64 = 5_000;

/// A place in the chain, up to which events were read.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Cursor {
    /// The last block that was read.
    pub last: Option<Header>,
    /// The blocks in the next request, if an endpoint has refused more.
    #[serde(skip)]
    span: Option<u64>,
}

/// What one step of a [`Cursor`] has found.
#[derive(Debug, Default)]
pub struct News {
    /// Whether all earlier events are void, and the cursor has begun again.
    pub is_restart: bool,
    pub logs: Vec<Log>,
    /// Whether the cursor has reached the newest final block.
    pub is_current: bool,
}

impl Cursor {
    /// Reads the next events of `sources`, with one request. None is older than `vault`.
    pub fn step(
        &mut self,
        chain: &Chain,
        vault: Address,
        sources: &[Address],
    ) -> Result<News, ChainError> {
        let newest = chain.last_final()?;
        let end: u64 = newest.header.number.to();
        let first = match self.last {
            None => newest
                .call(vault, PaymentVault::firstBlockCall)?
                .saturating_to(),
            // A public chain seems to go back when an endpoint lags.
            Some(last)
                if last == newest.header
                    || (last.number.to::<u64>() > end && chain.id() != DEVNET) =>
            {
                return Ok(News {
                    is_current: true,
                    ..News::default()
                });
            }
            Some(last)
                if last.number.to::<u64>() < end
                    && chain.block(last.number.to())?.header == last =>
            {
                last.number.to::<u64>() + 1
            }
            Some(_) => {
                tracing::warn!("a final block was replaced: reading all events again");
                *self = Self::default();
                return Ok(News {
                    is_restart: true,
                    ..News::default()
                });
            }
        };
        let span = self.span.unwrap_or(SPAN_MAX);
        let last = end.min(first.saturating_add(span - 1));
        let header = chain.block(last)?.header;
        match chain.logs(sources, first.min(last), last) {
            Ok(logs) => {
                self.last = Some(header);
                self.span = Some(SPAN_MAX.min(2 * span));
                Ok(News {
                    logs,
                    is_current: last == end,
                    is_restart: false,
                })
            }
            // Anybody can fill blocks with events, until an answer is too long.
            Err(ChainError::Endpoint(..)) if last > first => {
                self.span = Some((last - first).div_ceil(4));
                Ok(News::default())
            }
            Err(error) => Err(error),
        }
    }

    /// The number of the last block that was read, or 0.
    pub fn block(&self) -> u64 {
        self.last.map_or(0, |header| header.number.to())
    }
}

/// The events of all contracts so far. They can be saved, but also read again from the chain.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Events {
    pub cursor: Cursor,
    logs: Vec<Log>,
}

impl Events {
    /// Reads further final blocks. Returns whether it has reached the newest of them.
    pub fn advance(&mut self, chain: &Chain, at: &Contracts) -> Result<bool, ChainError> {
        let sources = [
            at.token,
            at.vault,
            at.splitter,
            at.packages,
            at.registry,
            at.auction,
        ];
        let news = self.cursor.step(chain, at.vault, &sources)?;
        if news.is_restart {
            self.logs.clear();
        }
        self.logs.extend(news.logs);
        Ok(news.is_current)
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
