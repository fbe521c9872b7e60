//! A TCP socket that takes bytes only when they can leave soon, and without filling the uplink's
//! queue. specs/protocol/transport.md §3.

use super::kernel::{self, Sending};
use crate::uplink::{Distance, Ledbat, PACKET_BYTES, Uplink};
use futures::{AsyncRead, AsyncWrite, FutureExt};
use libp2p::tcp::tokio::TcpStream;
use std::{
    collections::VecDeque,
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};
use tokio::time::{Sleep, sleep};

/// The kernel may hold what it sends in this part of a second.
const UNSENT_PER_SECOND: u64 = 50;
/// No event tells of an acknowledgement, so a waiting writer asks the kernel at intervals.
const POLL_MIN: Duration = Duration::from_millis(1);
const POLL_MAX: Duration = Duration::from_millis(8);
/// The interval grows to this while nothing is acknowledged.
const POLL_STALLED: Duration = Duration::from_millis(250);
/// Writes whose time is kept until they are acknowledged.
const TIMED_WRITES_MAX: usize = 256;

pub(crate) struct Socket {
    inner: TcpStream,
    /// `None` unless the connection crosses the uplink.
    flight: Option<Flight>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Socket {
    pub(crate) fn new(inner: TcpStream, uplink: Arc<Uplink>) -> Self {
        let peer = inner.0.peer_addr();
        let distance = peer.map_or(Distance::Internet, |peer| Distance::to(peer.ip()));
        let crosses_internet = distance == Distance::Internet;
        if distance != Distance::Loopback {
            kernel::tune(&inner.0, crosses_internet);
        }
        Self {
            inner,
            flight: crosses_internet.then(|| Flight::new(uplink, Instant::now())),
            pause: None,
        }
    }

    fn poll_room(&mut self, cx: &mut Context<'_>, wanted: usize) -> Poll<()> {
        loop {
            if let Some(pause) = &mut self.pause {
                ready!(pause.poll_unpin(cx));
                self.pause = None;
            }
            if let Some(flight) = &mut self.flight
                && let Some(sending) = kernel::sending(&self.inner.0)
                && let Some(pause) = flight.pause(Instant::now(), &sending, wanted as u64)
            {
                self.pause = Some(Box::pin(sleep(pause)));
            } else {
                return Poll::Ready(());
            }
        }
    }
}

/// The bytes between our writes and their acknowledgement.
struct Flight {
    controller: Ledbat,
    written: u64,
    delivered: u64,
    resent: u32,
    /// Where recent writes end, and when they were made.
    writes: VecDeque<(u64, Instant)>,
    written_at: Instant,
    polled_at: Instant,
}

impl Flight {
    fn new(uplink: Arc<Uplink>, now: Instant) -> Self {
        Self {
            controller: Ledbat::new(uplink, now),
            written: 0,
            delivered: 0,
            resent: 0,
            writes: VecDeque::new(),
            written_at: now,
            polled_at: now,
        }
    }

    /// When to ask again. `None` if `wanted` bytes may be written now.
    fn pause(&mut self, now: Instant, sending: &Sending, wanted: u64) -> Option<Duration> {
        self.observe(now, sending);
        let in_flight = self.written.saturating_sub(self.delivered);
        let needed = in_flight + wanted.min(2 * PACKET_BYTES);
        // The peer delays its acknowledgement of a single packet.
        let fits = in_flight < PACKET_BYTES
            || self
                .controller
                .window()
                .is_none_or(|window| needed <= window);
        let leaves_soon = sending.unsent <= PACKET_BYTES.max(sending.rate / UNSENT_PER_SECOND);
        if fits && leaves_soon {
            return None;
        }
        let usual = (sending.round_trip / 16).clamp(POLL_MIN, POLL_MAX);
        Some(((now - self.written_at) / 32).clamp(usual, POLL_STALLED))
    }

    fn observe(&mut self, now: Instant, sending: &Sending) {
        let is_fresh = now - std::mem::replace(&mut self.polled_at, now) <= 2 * POLL_MAX;
        let lost = sending
            .resent
            .wrapping_sub(std::mem::replace(&mut self.resent, sending.resent));
        if lost > 0 {
            self.controller.on_loss(u64::from(lost) * PACKET_BYTES);
        }
        if sending.delivered <= self.delivered {
            return;
        }
        // On a slow line the kernel's mean lags by many round trips. Our own measurement is better,
        // unless the acknowledgement may have come long ago, or the bytes have waited here.
        let mut round_trip = sending.round_trip;
        while let Some((_, at)) = self
            .writes
            .pop_front_if(|(end, _)| *end <= sending.delivered)
        {
            if is_fresh && sending.unsent == 0 {
                // `delivered` may run ahead, and one impossible sample would spoil the base delay.
                round_trip = (now - at).max(sending.round_trip_min);
            }
        }
        self.controller
            .on_ack(now, sending.delivered - self.delivered, round_trip);
        self.delivered = sending.delivered;
    }

    fn on_written(&mut self, now: Instant, bytes: u64) {
        self.written += bytes;
        self.written_at = now;
        if self.writes.len() < TIMED_WRITES_MAX {
            self.writes.push_back((self.written, now));
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_room(cx, slices.iter().map(|slice| slice.len()).sum()));
        let written = ready!(Pin::new(&mut self.inner).poll_write_vectored(cx, slices))?;
        if let Some(flight) = &mut self.flight {
            flight.on_written(Instant::now(), written as u64);
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_waits_for_the_window_and_for_unsent_bytes() {
        let now = Instant::now();
        let mut flight = Flight::new(Arc::default(), now);
        flight.on_written(now, 10 * PACKET_BYTES);
        for (delivered, unsent, waits) in [(0, 0, true), (4, 4, true), (4, 0, false)] {
            let sending = Sending {
                resent: 0,
                delivered: delivered * PACKET_BYTES,
                unsent: unsent * PACKET_BYTES,
                rate: 125_000,
                round_trip: Duration::from_millis(50),
                round_trip_min: Duration::from_millis(50),
            };
            assert_eq!(flight.pause(now, &sending, 2_800).is_some(), waits);
        }
    }
}
