//! Payments on their way to the disk, and the warnings about payments that the owner gets to see.

use crate::credit::receipts::Tail;
use pocketmesh_ledger::record::Payment;
use pocketmesh_protocol::settlement::StoreId;
use pocketmesh_types::{PeerId, UnixTime};
use std::collections::{BTreeMap, VecDeque};
use tokio::sync::watch;

/// The most warnings that are kept.
const WARNINGS_MAX: usize = 64;
/// After a warning about a peer, further ones about it are dropped for this long, in milliseconds.
/// So a peer that keeps sending garbage fills neither the log nor the list.
const QUIET_MS: u64 = 60_000;

/// The daemon's own state on payments, beside the protocol's.
#[derive(Debug, Default)]
pub struct PaymentLog {
    /// Sealed payments that are on their way to the disk. The protocol has at most one per payee.
    pub sealed: BTreeMap<StoreId, Payment>,
    /// Changes whenever one of them is on disk.
    pub stored: watch::Sender<()>,
    /// Our latest payments, for the receipts of their jobs.
    pub tail: Tail,
    /// Warnings for the owner, oldest first.
    pub warnings: VecDeque<PaymentWarning>,
}

/// A warning about payments, for the owner.
#[derive(Debug)]
pub struct PaymentWarning {
    pub time: UnixTime,
    /// The peer that caused it, if it is another one.
    about: Option<PeerId>,
    pub text: String,
}

impl PaymentLog {
    /// Adds a warning and logs it, unless the same peer caused one a moment ago.
    pub fn warn(&mut self, time: UnixTime, about: Option<PeerId>, text: String) {
        let is_recent = |other: &PaymentWarning| {
            other.about == about && time.0.saturating_sub(other.time.0) < QUIET_MS
        };
        if about.is_some() && self.warnings.iter().any(is_recent) {
            return;
        }
        tracing::warn!("{text}");
        if self.warnings.len() == WARNINGS_MAX {
            self.warnings.pop_front();
        }
        self.warnings
            .push_back(PaymentWarning { time, about, text });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_sends_garbage_does_not_hide_warnings_about_others() {
        let liar = PeerId([1; 32]);
        let other = PeerId([2; 32]);
        let mut payment_log = PaymentLog::default();
        payment_log.warn(UnixTime(0), Some(other), "something".into());
        for time in 0..2 * QUIET_MS {
            payment_log.warn(UnixTime(time), Some(liar), format!("garbage {time}"));
        }
        payment_log.warn(UnixTime(QUIET_MS), Some(other), "something else".into());
        let texts: Vec<&str> = payment_log
            .warnings
            .iter()
            .map(|warning| warning.text.as_str())
            .collect();
        assert_eq!(
            texts,
            ["something", "garbage 0", "garbage 60000", "something else"]
        );
        (0..2 * WARNINGS_MAX).for_each(|_| payment_log.warn(UnixTime(0), None, "ours".into()));
        assert_eq!(payment_log.warnings.len(), WARNINGS_MAX);
    }
}
