//! The time that this device has lent and borrowed. It is a gift, so the numbers decide nothing.

use pocketmesh_home::layout::LENT_TIME;
use pocketmesh_io::{OnDamage, StateFile};
use pocketmesh_native::Runner;
use pocketmesh_protocol::Peer;
use pocketmesh_types::PeerId;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    path::Path,
    time::{Duration, Instant},
};

/// Each count sends a message to every busy borrower.
const COUNT_EVERY: Duration = Duration::from_secs(3);

/// The time of all cores together, for each peer.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Totals {
    pub lent: BTreeMap<PeerId, Duration>,
    /// As each lender has last stated it.
    pub borrowed: BTreeMap<PeerId, Duration>,
}

impl Totals {
    pub fn seconds_lent_to(&self, borrower: &PeerId) -> u64 {
        self.lent.get(borrower).map_or(0, Duration::as_secs)
    }
}

pub struct Hours {
    file: StateFile<Totals>,
    totals: Totals,
    saved: Totals,
    counted: Instant,
}

impl Hours {
    pub fn open(dir: &Path) -> Self {
        let file = StateFile::new(LENT_TIME.path(dir), OnDamage::Reset);
        let totals: Totals = file.load().unwrap_or_default();
        Self {
            file,
            saved: totals.clone(),
            totals,
            counted: Instant::now(),
        }
    }

    pub fn totals(&self) -> &Totals {
        &self.totals
    }

    pub fn count_if_due(&mut self, peer: &Peer, runner: &Runner) {
        if self.counted.elapsed() >= COUNT_EVERY {
            self.count(peer, runner);
        }
    }

    pub fn save(&mut self, peer: &Peer, runner: &Runner) {
        self.count(peer, runner);
        if self.totals != self.saved {
            match self.file.save(&self.totals) {
                Ok(()) => self.saved.clone_from(&self.totals),
                Err(error) => tracing::warn!(%error, "failed to save the lent time"),
            }
        }
    }

    fn count(&mut self, peer: &Peer, runner: &Runner) {
        self.counted = Instant::now();
        for (requester, time) in runner.take_usage() {
            // The fleet's tasks are confined too if they take up a lender's checkpoint.
            if requester != peer.me() && !peer.is_member(&requester) {
                *self.totals.lent.entry(requester).or_default() += time;
            }
        }
        for (&lender, terms) in peer.consent().lenders() {
            let time = Duration::from_secs(terms.lent_seconds);
            self.totals.borrowed.insert(lender, time);
        }
    }
}
