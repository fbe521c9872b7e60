//! Keeps the lookup within the owner's daily limit. specs/protocol/nat.md §7.
//!
//! The library sends as fast as answers come, and a round can move a megabyte between two checks of
//! the owner's rules. So a query begins only if the rest of the limit has room for all of it.

use crate::{config::Rules, traffic::Meters};
use futures::future::join_all;
use std::sync::Arc;
use tokio::sync::watch;

/// For reading or publishing one record. *Guess*: a new node asks 200 others, with 600 bytes each.
const QUERY_BYTES_MAX: u64 = 128 << 10;

#[derive(Clone)]
pub(super) struct Allowance {
    pub(super) meters: Arc<Meters>,
    rules: watch::Receiver<Rules>,
}

impl Allowance {
    pub(super) fn new(meters: Arc<Meters>, rules: watch::Receiver<Rules>) -> Self {
        Self { meters, rules }
    }

    pub(super) fn bytes_left(&self) -> u64 {
        let directions = [&self.meters.upload, &self.meters.download];
        let outside = directions.map(|meter| meter.total().saturating_sub(meter.exempt()));
        let most = self.rules.borrow().traffic_max.unwrap_or(u64::MAX);
        most.saturating_sub(outside.iter().sum())
    }

    pub(super) fn queries_left(&self) -> usize {
        usize::try_from(self.bytes_left() / QUERY_BYTES_MAX).unwrap_or(usize::MAX)
    }

    /// Runs as many queries at once as fit, and leaves out the last ones if none does.
    pub(super) async fn run<F: Future>(&self, queries: Vec<F>) -> Vec<F::Output> {
        let mut queries = queries.into_iter();
        let mut outputs = Vec::new();
        loop {
            let some = Vec::from_iter(queries.by_ref().take(self.queries_left()));
            if some.is_empty() {
                return outputs;
            }
            outputs.extend(join_all(some).await);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 24 queries of 100 KiB run, and their bytes.
    async fn run_within(traffic_max: Option<u64>) -> (usize, u64) {
        let rules = Rules {
            traffic_max,
            ..Rules::default()
        };
        let allowance = Allowance::new(Arc::default(), watch::channel(rules).1);
        let meter = &allowance.meters.download;
        let query = |_| async move {
            tokio::task::yield_now().await;
            meter.count(100 << 10, false);
        };
        let ran = allowance.run((0..24).map(query).collect()).await;
        (ran.len(), meter.total())
    }

    #[tokio::test]
    async fn a_round_ends_below_the_daily_limit() {
        assert_eq!(run_within(Some(1 << 20)).await, (9, 900 << 10));
        assert_eq!(run_within(None).await, (24, 2400 << 10));
    }
}
