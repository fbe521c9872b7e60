//! Plugs [`Ledbat`] into quinn, and shows the rest of a connection what the controller sees.

use crate::{
    traffic::Pulse,
    uplink::{Distance, Ledbat, PACKET_BYTES, Uplink},
};
use quinn::congestion::{Controller, ControllerFactory, Cubic};
use quinn_proto::RttEstimator;
use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};

/// How far messages may exceed a window that yields.
const HEADROOM_MAX: u64 = 3 * PACKET_BYTES;

/// What is known of the way to a peer.
pub(super) struct Path {
    pub(super) distance: Distance,
    pub(super) pulse: Pulse,
    window: AtomicU64,
    /// What messages have added to the window since the last acknowledgement.
    headroom: AtomicU64,
}

impl Path {
    pub(super) fn new(distance: Distance) -> Arc<Self> {
        Arc::new(Self {
            distance,
            pulse: Pulse::default(),
            window: AtomicU64::new(0),
            headroom: AtomicU64::new(0),
        })
    }

    /// Lets a message leave although bulk fills the window. On a slow line, that window has two
    /// packets, and opens once in a round trip.
    pub(super) fn make_headroom(&self, bytes: usize) {
        let bytes = (bytes as u64).next_multiple_of(PACKET_BYTES);
        self.headroom.fetch_add(bytes, Ordering::Relaxed);
    }

    /// The congestion window at the last acknowledgement.
    pub(super) fn window(&self) -> u64 {
        self.window.load(Ordering::Relaxed)
    }
}

/// Makes the controller of one connection, and a new one whenever that migrates.
pub(super) struct Factory {
    pub(super) path: Arc<Path>,
    pub(super) uplink: Arc<Uplink>,
}

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let crosses_internet = self.path.distance == Distance::Internet;
        Box::new(Congestion {
            path: Arc::clone(&self.path),
            ledbat: crosses_internet.then(|| Ledbat::new(Arc::clone(&self.uplink), now)),
            cubic: Cubic::new(Arc::default(), now, mtu),
            acked: None,
        })
    }
}

#[derive(Clone)]
struct Congestion {
    path: Arc<Path>,
    ledbat: Option<Ledbat>,
    /// Decides whenever the connection does not yield.
    cubic: Cubic,
    /// The bytes that the current acknowledgement covers, and when the last of them were sent.
    acked: Option<(u64, Instant)>,
}

impl Congestion {
    fn yielding_window(&self) -> Option<u64> {
        let headroom = self.path.headroom.load(Ordering::Relaxed);
        Some(self.ledbat.as_ref()?.window()? + headroom.min(HEADROOM_MAX))
    }
}

impl Controller for Congestion {
    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        let (earlier, newest) = self.acked.unwrap_or((0, sent));
        self.acked = Some((earlier + bytes, newest.max(sent)));
        if self.yielding_window().is_none() {
            self.cubic.on_ack(now, sent, bytes, app_limited, rtt);
        }
    }

    fn on_end_acks(&mut self, now: Instant, _: u64, _: bool, _: Option<u64>) {
        if let (Some((bytes, sent)), Some(ledbat)) = (self.acked.take(), &mut self.ledbat) {
            ledbat.on_ack(now, bytes, now - sent);
        }
        self.path.headroom.store(0, Ordering::Relaxed);
        self.path.window.store(self.window(), Ordering::Relaxed);
        self.path.pulse.note_heard();
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost: u64) {
        self.cubic
            .on_congestion_event(now, sent, is_persistent, lost);
        match &mut self.ledbat {
            Some(ledbat) if is_persistent => ledbat.on_outage(now),
            // Without a loss, the event is a router's mark.
            Some(ledbat) if lost == 0 => ledbat.on_congestion(),
            Some(ledbat) => ledbat.on_loss(lost),
            None => {}
        }
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        self.yielding_window()
            .unwrap_or_else(|| self.cubic.window())
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_widen_the_window_a_little_until_the_next_acknowledgement() {
        let now = Instant::now();
        let path = Path::new(Distance::Internet);
        let factory = Factory {
            path: Arc::clone(&path),
            uplink: Arc::default(),
        };
        let mut controller = Arc::new(factory).build(now, 1200);
        let usual = controller.window();
        path.make_headroom(1);
        assert_eq!(controller.window(), usual + PACKET_BYTES);
        path.make_headroom(1 << 20);
        assert_eq!(controller.window(), usual + HEADROOM_MAX);
        controller.on_end_acks(now, 0, false, None);
        assert_eq!(controller.window(), usual);
    }
}
