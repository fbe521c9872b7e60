//! What public endpoints of BNB Smart Chain refuse, and in which words. Paths are those of the
//! node's source, github.com/bnb-chain/bsc.

use crate::rpc::{LIMIT_EXCEEDED, RpcError};

/// The code of `PrunedHistoryError` in core/history/historymode.go.
const PRUNED: i64 = 4444;

/// What a devnet refuses. By default, that is nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    /// Only this many of the newest blocks are served, with their events and receipts.
    pub history: Option<u64>,
    /// How far the last block of `eth_getLogs` may be from the first.
    pub range: Option<u64>,
    /// The most requests in a second. The node has no such limit, but its operators do.
    pub rate: Option<u32>,
    /// Whether `eth_getLogs` is refused altogether.
    pub no_logs: bool,
}

impl Limits {
    /// Whether a block is dropped. The node then answers `null` for it (eth/api_backend.go).
    pub(super) fn drops(&self, block: u64, newest: u64) -> bool {
        self.history
            .is_some_and(|kept| block.saturating_add(kept) <= newest)
    }

    /// Whether the events of these blocks are served.
    pub(super) fn check_logs(&self, first: u64, last: u64, newest: u64) -> Result<(), RpcError> {
        // The answer of BNB Chain's own endpoints, even for a single block.
        if self.no_logs {
            return Err(RpcError::with_code(LIMIT_EXCEEDED, "limit exceeded"));
        }
        // `GetLogs` in eth/filters/api.go.
        if self.drops(first, newest) {
            return Err(RpcError::with_code(PRUNED, "pruned history unavailable"));
        }
        // `Logs` in eth/filters/filter.go, where the limit is 5,000.
        match self.range {
            Some(most) if last.saturating_sub(first) > most => {
                Err(RpcError::new(format!("exceed maximum block range: {most}")))
            }
            _ => Ok(()),
        }
    }
}

/// Counts the requests of the current second.
#[derive(Debug, Default)]
pub(super) struct Requests {
    second: u64,
    count: u32,
}

impl Requests {
    /// Counts one at `now`, and refuses it if it exceeds the rate.
    pub(super) fn admit(&mut self, limits: Limits, now: u64) -> Result<(), RpcError> {
        if self.second != now {
            self.second = now;
            self.count = 0;
        }
        self.count += 1;
        if limits.rate.is_some_and(|most| self.count > most) {
            return Err(RpcError::too_many_requests());
        }
        Ok(())
    }
}
