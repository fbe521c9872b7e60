//! The device's line to the internet, which all its connections and the household share.
//! specs/protocol/transport.md §3.

mod lag;
mod ledbat;
mod overflow;
#[cfg(test)]
mod tests;

pub(crate) use ledbat::{Ledbat, PACKET_BYTES};

use lag::Lag;
use parking_lot::Mutex;
use pocketmesh_io::source_ip;
use std::{
    net::{IpAddr, Ipv6Addr},
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

/// Busy connections are counted anew in each period of this length.
const CENSUS_PERIOD: Duration = Duration::from_secs(2);
/// The line counts as full for this long after an upload has met a queue.
const FULL_FOR: Duration = Duration::from_secs(3);
/// All uploads slow down together this often. A connection that began beside others would
/// otherwise never see the empty queue, and would add its delay to theirs.
const DRAIN_PERIOD: Duration = Duration::from_secs(10);
const DRAIN_TIME: Duration = Duration::from_millis(300);

/// Where the other end of a connection is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Distance {
    /// This machine, or the entrance of a tunnel that may lead anywhere.
    Loopback,
    Home,
    Internet,
}

impl Distance {
    pub(crate) fn to(ip: IpAddr) -> Self {
        match ip.to_canonical() {
            ip if ip.is_loopback() => Self::Loopback,
            // The range of carriers and overlays, 100.64.0.0/10, is beyond the uplink.
            IpAddr::V4(ip) if ip.is_private() || ip.is_link_local() => Self::Home,
            IpAddr::V6(ip) if ip.is_unicast_link_local() || shares_our_subnet(ip) => Self::Home,
            _ => Self::Internet,
        }
    }
}

/// Whether we would send to `ip` from the same /64.
fn shares_our_subnet(ip: Ipv6Addr) -> bool {
    let source = source_ip::towards(ip.into());
    matches!(source, Some(IpAddr::V6(ours)) if ours.segments()[..4] == ip.segments()[..4])
}

/// What the controllers of all connections know of each other.
#[derive(Debug)]
pub(crate) struct Uplink {
    is_yielding: AtomicBool,
    started: Instant,
    census: Mutex<Census>,
    full_at: Mutex<Option<Instant>>,
    lag: Lag,
}

/// The connections that have used their window in one period, and in the one before.
#[derive(Debug, Default)]
struct Census {
    period: u64,
    current: u32,
    previous: u32,
}

impl Default for Uplink {
    fn default() -> Self {
        Self {
            is_yielding: AtomicBool::new(true),
            started: Instant::now(),
            census: Mutex::default(),
            full_at: Mutex::default(),
            lag: Lag::default(),
        }
    }
}

impl Uplink {
    /// Applies to open connections too.
    pub(crate) fn set_yielding(&self, is_yielding: bool) {
        self.is_yielding.store(is_yielding, Ordering::Relaxed);
    }

    pub(crate) fn is_yielding(&self) -> bool {
        self.is_yielding.load(Ordering::Relaxed)
    }

    /// Whether a queue on the way has lately held an upload back.
    pub(crate) fn is_full(&self) -> bool {
        self.full_at
            .lock()
            .is_some_and(|at| at.elapsed() < FULL_FOR)
    }

    fn note_full(&self, now: Instant) {
        *self.full_at.lock() = Some(now);
    }

    fn is_draining(&self, now: Instant) -> bool {
        let phase = (now - self.started).as_millis() % DRAIN_PERIOD.as_millis();
        phase >= (DRAIN_PERIOD - DRAIN_TIME).as_millis()
    }

    /// Counts a busy connection, and returns the number of all. The connection keeps `counted_in`.
    fn count_sender(&self, now: Instant, counted_in: &mut Option<u64>) -> u32 {
        let period = (now - self.started).as_secs() / CENSUS_PERIOD.as_secs();
        let mut census = self.census.lock();
        if period > census.period {
            let is_next = period == census.period + 1;
            *census = Census {
                period,
                current: 0,
                previous: if is_next { census.current } else { 0 },
            };
        }
        if counted_in.replace(census.period) != Some(census.period) {
            census.current += 1;
        }
        census.current.max(census.previous)
    }
}
