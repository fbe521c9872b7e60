//! Connections of the socket that stay open for further requests. specs/protocol/api.md §1.

use std::sync::Arc;
use tokio::sync::watch;

/// Idle connections must leave most places on the socket to other callers.
const KEPT_MAX: usize = crate::server::places::CALLERS_MAX / 4;
/// `Connection: keep-alive` would not do: released clients send it, and rely on our closing.
const HEADER: &[u8] = b"\r\npocketmesh-keep-alive:";

/// Counts the kept connections, and tells them when the daemon stops.
#[derive(Clone, Default)]
pub(super) struct KeptConnections {
    is_stopping: Arc<watch::Sender<bool>>,
}

impl KeptConnections {
    /// Keeps a connection if its first bytes ask for that, and if there is room.
    pub(super) fn admit(&self, first: &[u8]) -> Option<Kept> {
        let mut windows = first.windows(HEADER.len());
        let asks = windows.any(|window| window.eq_ignore_ascii_case(HEADER));
        let kept = asks.then(|| Kept(self.is_stopping.subscribe()))?;
        (self.is_stopping.receiver_count() <= KEPT_MAX).then_some(kept)
    }

    pub(super) fn stop(&self) {
        self.is_stopping.send_replace(true);
    }
}

/// The right of one connection to stay open.
pub(super) struct Kept(watch::Receiver<bool>);

impl Kept {
    /// Completes when the daemon stops.
    pub(super) async fn ended(mut self) {
        let _ = self.0.wait_for(|is_stopping| *is_stopping).await;
    }
}
