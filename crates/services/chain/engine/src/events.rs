//! The events of the contracts in final blocks, as far as the endpoints serve them.
//! specs/protocol/chain.md §8.
//!
//! They tell people what has happened. No payment depends on them, because public endpoints drop
//! old events or serve none.

use crate::chain::{Block, Chain, ChainError, DEVNET};
use crate::contracts::{Contracts, PaymentVault};
use crate::folder::{EVENTS, Folder};
use crate::rpc::{Header, Log};
use alloy_primitives::Address;
use alloy_sol_types::SolEvent;
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

/// The most blocks in one request. Public endpoints refuse more.
const SPAN_MAX: u64 = 5_000;
/// The pause before fewer blocks are asked for.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_millis(250);
/// During a long reading, the events are saved after this many blocks.
const SAVE_AFTER_BLOCKS: u64 = 100_000;

/// The events of all contracts so far.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Events {
    cursor: Cursor,
    logs: Vec<Log>,
    /// Spans all blocks that the endpoints had dropped before we came to read them.
    #[serde(default)]
    dropped: Option<RangeInclusive<u64>>,
    /// Why this reading has not reached the newest final block.
    #[serde(skip)]
    stopped: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Cursor {
    /// The last block that was read.
    last: Option<Header>,
}

impl Events {
    /// Adds the new events to those in the folder, for about as long as `within`. `on_progress`
    /// gets each block that it has reached. [`missing`](Self::missing) tells of any failure.
    pub fn read(
        folder: &Folder,
        chain: &Chain,
        at: &Contracts,
        within: Duration,
        mut on_progress: impl FnMut(u64),
    ) -> Self {
        let began = Instant::now();
        let mut events: Self = folder.cache(EVENTS);
        let known = events.logs.len();
        let dropped = events.dropped.clone();
        let mut saved = events.block();
        let caught_up = events.catch_up(&Source { chain, at }, |events| {
            on_progress(events.block());
            if events.block().abs_diff(saved) >= SAVE_AFTER_BLOCKS {
                folder.save_cache(EVENTS, events);
                saved = events.block();
            }
            began.elapsed() < within
        });
        events.stopped = match caught_up {
            Ok(true) => None,
            Ok(false) => Some("`wallet history --chain` reads them all".into()),
            Err(error) => Some(error.to_string()),
        };
        let is_far_ahead = events.block().abs_diff(saved) >= SPAN_MAX / 5;
        if events.logs.len() != known || events.dropped != dropped || is_far_ahead {
            folder.save_cache(EVENTS, &events);
        }
        events
    }

    /// Reads while `goes_on` says so. Returns whether it has reached the newest final block.
    fn catch_up(
        &mut self,
        source: &Source<'_>,
        mut goes_on: impl FnMut(&Self) -> bool,
    ) -> Result<bool, ChainError> {
        let newest = source.chain.last_final()?;
        let end: u64 = newest.header.number.to();
        // An endpoint that refuses the newest events serves none, and is not asked again.
        source.logs(end, end)?;
        let mut next = self.resume(source, &newest)?;
        if next < end && !source.serves(next) {
            let oldest = source.oldest_served(next, end);
            let first = self.dropped.as_ref().map_or(next, |old| *old.start());
            self.dropped = Some(first..=oldest - 1);
            next = oldest;
        }
        let mut span = SPAN_MAX;
        while next <= end {
            let last = end.min(next.saturating_add(span - 1));
            let header = source.chain.block(last)?.header;
            match source.logs(next, last) {
                Ok(logs) => {
                    self.logs.extend(logs);
                    self.cursor.last = Some(header);
                    next = last.saturating_add(1);
                    // Slowly, or an endpoint with a fixed limit would refuse every other request.
                    span = SPAN_MAX.min(span + span.div_ceil(16));
                }
                // Endpoints limit the range, and anybody can fill blocks until an answer is too
                // long. Each has its own words for that.
                Err(ChainError::Endpoint(..)) if last > next => {
                    span = (last - next).div_ceil(4);
                    #[expect(clippy::disallowed_methods, reason = "the endpoint needs a rest")]
                    std::thread::sleep(PAUSE_AFTER_REFUSAL);
                }
                Err(error) => return Err(error),
            }
            if next <= end && !goes_on(self) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The first block to read. Forgets the events that are read again.
    fn resume(&mut self, source: &Source<'_>, newest: &Block<'_>) -> Result<u64, ChainError> {
        let cursor = self.cursor.last;
        let Some(last) = cursor.filter(|last| !source.has_replaced(last, &newest.header)) else {
            *self = Self::default();
            let first = newest.call(source.at.vault, PaymentVault::firstBlockCall)?;
            return Ok(first.saturating_to());
        };
        // The owner may have found endpoints with a longer history.
        if let Some(first) = self.dropped.as_ref().map(|dropped| *dropped.start())
            && source.serves(first)
            && let Ok(before) = source.chain.block(first.saturating_sub(1))
        {
            self.cursor.last = Some(before.header);
            self.logs.retain(|log| log.block_number.to::<u64>() < first);
            self.dropped = None;
            return Ok(first);
        }
        Ok(last.number.to::<u64>().saturating_add(1))
    }

    /// The number of the last block that was read, or 0.
    fn block(&self) -> u64 {
        self.cursor.last.map_or(0, |header| header.number.to())
    }

    /// One sentence on the events that are missing, if any are.
    pub fn missing(&self) -> Option<String> {
        let what = match (&self.stopped, &self.dropped) {
            (None, None) => return None,
            (Some(why), _) if self.cursor.last.is_none() => format!("no events were read ({why})"),
            (Some(why), _) => format!("events after block {} are missing ({why})", self.block()),
            (None, Some(blocks)) => format!(
                "the endpoints have dropped events of blocks {} to {} (`chain join` with --rpc \
                 sets others)",
                blocks.start(),
                blocks.end()
            ),
        };
        Some(format!("{what}; your tokens do not depend on events"))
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

/// Where the events come from.
struct Source<'a> {
    chain: &'a Chain,
    at: &'a Contracts,
}

impl Source<'_> {
    fn logs(&self, first: u64, last: u64) -> Result<Vec<Log>, ChainError> {
        self.chain.logs(&self.at.all(), first, last)
    }

    /// Whether the endpoints still have the events of a block. Some nodes answer that a block
    /// which they have dropped has no events, so the block itself is asked for too.
    fn serves(&self, block: u64) -> bool {
        self.chain.block(block).is_ok() && self.logs(block, block).is_ok()
    }

    /// A block near the oldest that is served, between one that is not and the newest.
    fn oldest_served(&self, mut dropped: u64, newest: u64) -> u64 {
        let mut served = newest;
        while served - dropped > 1 + (newest - served) / 8 {
            let middle = dropped.midpoint(served);
            if self.serves(middle) {
                served = middle;
            } else {
                dropped = middle;
            }
        }
        // The endpoints go on dropping blocks while we read.
        served + (newest - served) / 64
    }

    /// Whether a block that we took for final is no longer part of the chain.
    fn has_replaced(&self, ours: &Header, newest: &Header) -> bool {
        if ours.number > newest.number {
            // A public chain seems to go back when an endpoint lags.
            return self.chain.id() == DEVNET;
        }
        let theirs = self.chain.block(ours.number.to());
        theirs.is_ok_and(|theirs| theirs.header != *ours)
    }
}

/// `None` if the event is of another kind.
pub fn decode<E: SolEvent>(log: &Log) -> Option<E> {
    let is_this_kind = log.topics.first() == Some(&E::SIGNATURE_HASH);
    is_this_kind.then(|| E::decode_raw_log(&log.topics, &log.data).ok())?
}
