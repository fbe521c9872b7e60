//! The snapshots that are being restored, which retention leaves alone.
//!
//! Only memory has them, so a restore needs neither room nor a quorum. It ends with the daemon anyway.

use crate::Locker;
use parking_lot::Mutex;
use pocketmesh_types::rental::RETENTION;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// For each id, when each of its restores has begun.
#[derive(Default)]
pub struct Pins(Mutex<BTreeMap<String, Vec<Instant>>>);

impl Pins {
    /// A restore that was killed may be repeated for days.
    pub(super) fn has(&self, id: &str) -> bool {
        let mut all = self.0.lock();
        all.retain(|_, starts| {
            starts.retain(|it| it.elapsed() < RETENTION);
            !starts.is_empty()
        });
        all.contains_key(id)
    }
}

/// Notes the start of a restore. It is not the place to report an unknown id.
pub fn pin(locker: &Locker, id: &str) {
    if locker.view(|index| super::readable(index, id).is_ok()) == Ok(true) {
        let mut all = locker.pins.0.lock();
        all.entry(id.into()).or_default().push(Instant::now());
    }
}

/// Notes its end. If there are several, the latest start counts on.
pub fn unpin(locker: &Locker, id: &str) {
    if let Some(starts) = locker.pins.0.lock().get_mut(id).filter(|it| !it.is_empty()) {
        starts.remove(0);
    }
}
