//! The driver's part in measuring: the places of peers, the time that this device gives, and the
//! file in which both sides' figures outlast a restart. specs/factors.md.

pub mod atlas;

use crate::{clock::wall, home::Home};
use atlas::Atlas;
use pocketmesh_exit::log::day_of;
use pocketmesh_protocol::{
    Peer,
    measures::{Input, Saved},
};
use pocketmesh_store::atomic_file::{self, Access};
use pocketmesh_types::Fuel;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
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
}

pub struct Measuring {
    pub atlas: Atlas,
    path: PathBuf,
    saved: Instant,
    /// By the day since 1970.
    computed: BTreeMap<u64, Computed>,
}

impl Measuring {
    pub fn new(home: &Home) -> Self {
        Self {
            atlas: Atlas::default(),
            path: home.dir().join("measures.json"),
            saved: Instant::now(),
            computed: BTreeMap::new(),
        }
    }

    /// Without a valid file, all begins anew.
    pub fn restore(&mut self) -> Input {
        let file: File =
            serde_json::from_slice(&fs::read(&self.path).unwrap_or_default()).unwrap_or_default();
        self.computed = file.computed;
        Input::Restored(file.others)
    }

    pub fn computed(&self) -> &BTreeMap<u64, Computed> {
        &self.computed
    }

    pub fn on_executed(&mut self, took: Duration, fuel: Fuel) {
        let today = self.computed.entry(day_of(wall())).or_default();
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
        };
        let bytes = serde_json::to_vec(&file).expect("its keys are numbers and ids");
        if let Err(error) = atomic_file::replace(&self.path, &bytes, Access::Owner) {
            tracing::debug!(%error, "failed to save what was measured");
        }
    }
}
