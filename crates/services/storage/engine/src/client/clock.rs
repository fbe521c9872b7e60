//! The wall clock of a locker, checked against those of its keepers.

use crate::Host;
use pocketmesh_types::{PeerId, UnixTime, rental::HOUR};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};
use tokio::time::Instant;

/// A wrong clock must not end a retention early. So dates err towards the later of this device's
/// time and the keepers', and expiry errs towards the earlier.
#[derive(Default)]
pub struct Clock {
    /// Without a host, it reads the system's clock.
    host: Option<Arc<dyn Host>>,
    /// The time that each keeper has stated, and when.
    readings: BTreeMap<PeerId, (UnixTime, Instant)>,
}

impl Clock {
    pub fn new(host: Arc<dyn Host>) -> Self {
        Self {
            host: Some(host),
            readings: BTreeMap::new(),
        }
    }

    /// Records the time that `peer` has stated. Only the times of `keepers` count.
    pub fn note(&mut self, peer: PeerId, time: UnixTime, keepers: &BTreeSet<PeerId>) {
        self.readings.insert(peer, (time, Instant::now()));
        self.readings.retain(|peer, _| keepers.contains(peer));
    }

    /// The date that people see. It takes two keepers to outvote this device.
    pub fn now(&self) -> UnixTime {
        if self.readings.len() > 1 {
            self.latest()
        } else {
            self.own()
        }
    }

    /// The time from which a retention runs.
    pub fn latest(&self) -> UnixTime {
        let own = self.own();
        self.median()
            .filter(|&median| median > own + HOUR)
            .unwrap_or(own)
    }

    /// The time that decides what has expired.
    pub fn confirmed(&self) -> UnixTime {
        let own = self.own();
        self.median().map_or(own, |median| median.min(own))
    }

    fn own(&self) -> UnixTime {
        self.host
            .as_ref()
            .map_or_else(pocketmesh_io::now, |host| host.now())
    }

    fn median(&self) -> Option<UnixTime> {
        let readings = self.readings.values();
        let mut times: Vec<_> = readings
            .map(|&(time, read)| time + read.elapsed())
            .collect();
        times.sort_unstable();
        times.get(times.len().checked_sub(1)? / 2).copied()
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Clock").field(&self.readings).finish()
    }
}
