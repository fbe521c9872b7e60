//! How slow our line is, and the timeouts that follow from that. specs/protocol/network.md §2.

use futures::{FutureExt, future::BoxFuture};
use libp2p::{
    Multiaddr, Transport, TransportError,
    core::transport::{Boxed, DialOpts, ListenerId, TransportEvent},
};
use parking_lot::Mutex;
use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::time::timeout;

/// Peers that answer late on purpose stretch no timeout further. Guess: two full queues of DSL.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(3);

/// A timeout that grows with the round trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    base: Duration,
    round_trips: u32,
}

impl Window {
    /// `base` on a line without delay, and this many round trips more on any other.
    pub const fn new(base: Duration, round_trips: u32) -> Self {
        Self { base, round_trips }
    }

    pub(crate) fn at(self, round_trip: Duration) -> Duration {
        self.base + round_trip.min(ROUND_TRIP_MAX) * self.round_trips
    }
}

/// The median round trip to our neighbours on the internet.
#[derive(Debug, Clone, Default)]
pub(crate) struct Line(Arc<Mutex<Duration>>);

impl Line {
    /// Without neighbours the last measurement stays: we need it to dial them again.
    pub(crate) fn measure(&self, mut round_trips: Vec<Duration>) {
        round_trips.sort_unstable();
        if let Some(median) = round_trips.get(round_trips.len() / 2) {
            *self.0.lock() = *median;
        }
    }

    pub(crate) fn time(&self, window: Window) -> Duration {
        window.at(*self.0.lock())
    }
}

/// A transport whose connections must be set up within a window.
pub(crate) struct Timed<T> {
    pub(crate) inner: Boxed<T>,
    pub(crate) window: Window,
    pub(crate) line: Line,
}

type Handshake<T> = BoxFuture<'static, io::Result<T>>;

impl<T: 'static> Timed<T> {
    fn limit(&self, handshake: Handshake<T>) -> Handshake<T> {
        let time = self.line.time(self.window);
        async move { timeout(time, handshake).await? }.boxed()
    }
}

impl<T: 'static> Transport for Timed<T> {
    type Output = T;
    type Error = io::Error;
    type ListenerUpgrade = Handshake<T>;
    type Dial = Handshake<T>;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        self.inner.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        opts: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        let handshake = self.inner.dial(address, opts)?;
        Ok(self.limit(handshake))
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        let polled = Pin::new(&mut self.inner).poll(cx);
        polled.map(|event| event.map_upgrade(|handshake| self.limit(handshake)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_follows_the_median_up_to_a_bound() {
        let line = Line::default();
        let seconds_at = |round_trips: &[u64]| {
            line.measure(
                round_trips
                    .iter()
                    .copied()
                    .map(Duration::from_millis)
                    .collect(),
            );
            line.time(Window::new(Duration::from_secs(1), 10)).as_secs()
        };
        assert_eq!(seconds_at(&[]), 1);
        assert_eq!(seconds_at(&[60_000, 5, 1_200]), 13);
        assert_eq!(seconds_at(&[]), 13);
        assert_eq!(seconds_at(&[60_000]), 31);
    }
}
