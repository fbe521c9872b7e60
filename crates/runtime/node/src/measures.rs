//! The driver's part in measuring: the places of peers, the time that this device gives, and the
//! file in which both sides' figures outlast a restart. specs/protocol/factors.md.

pub mod atlas;

use crate::credit::sellers::Sellers;
use atlas::Atlas;
use pocketmesh_home::{Home, layout};
use pocketmesh_io::{OnDamage, StateFile, day_of, now};
use pocketmesh_protocol::{
    Peer,
    measures::{Input, Saved},
    membership,
};
use pocketmesh_types::{Fuel, PeerId};
use pocketmesh_wire::message::Sighting;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// The days that `earnings` shows.
pub const DAYS: u64 = 30;
const SAVE_EVERY: Duration = Duration::from_secs(600);

/// What this device has computed for peers outside its fleet on one day, paid or not.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Computed {
    pub seconds: f64,
    pub fuel: f64,
}

#[derive(Default, Serialize, Deserialize)]
struct File {
    others: Saved,
    computed: BTreeMap<u64, Computed>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    members: Vec<Sighting>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    sellers: BTreeSet<PeerId>,
}

pub struct Measuring {
    pub atlas: Atlas,
    pub sellers: Sellers,
    file: StateFile<File>,
    saved: Instant,
    /// By the day since 1970.
    computed: BTreeMap<u64, Computed>,
}

impl Measuring {
    pub fn new(home: &Home) -> Self {
        Self {
            atlas: Atlas::default(),
            sellers: Sellers::default(),
            file: StateFile::new(layout::MEASURES.path(home.dir()), OnDamage::Reset),
            saved: Instant::now(),
            computed: BTreeMap::new(),
        }
    }

    /// Without a valid file, all begins anew.
    pub fn restore(&mut self) -> Input {
        let file = self.file.load().unwrap_or_default();
        self.computed = file.computed;
        self.sellers.willing = file.sellers;
        Input::Restored(file.others)
    }

    /// When the members of a closed mesh were last seen before this start.
    pub fn remembered(&self) -> membership::Input {
        membership::Input::Remembered(self.file.load().unwrap_or_default().members)
    }

    pub fn computed(&self) -> &BTreeMap<u64, Computed> {
        &self.computed
    }

    pub fn on_executed(&mut self, took: Duration, fuel: Fuel) {
        let today = self.computed.entry(day_of(now())).or_default();
        today.seconds += took.as_secs_f64();
        today.fuel += fuel.0 as f64;
        if self.computed.len() as u64 > DAYS {
            self.computed.pop_first();
        }
    }

    pub fn save_if_due(&mut self, peer: &Peer) {
        if self.saved.elapsed() >= SAVE_EVERY {
            self.save(peer);
        }
    }

    pub fn save(&mut self, peer: &Peer) {
        self.saved = Instant::now();
        let file = File {
            others: peer.measures().saved(),
            computed: self.computed.clone(),
            members: peer.sightings(),
            sellers: self.sellers.willing.clone(),
        };
        if let Err(error) = self.file.save(&file) {
            tracing::debug!(%error, "failed to save what was measured");
        }
    }
}
