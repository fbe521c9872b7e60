//! Paid relaying: the network counts the bytes of circuits, and the protocol bills and pays them.
//! This module carries values between the two, and keeps the counts of the day on disk.
//! specs/nat.md §4.

use crate::{
    clock::wall,
    home::{Config, Home},
};
use pocketmesh_network::{Event, Handle, RelayDay, RelayLimits};
use pocketmesh_protocol::{
    Input,
    services::relay::{self, Effect},
};
use pocketmesh_store::atomic_file::{self, Access};
use std::{fs, io, path::PathBuf};

/// What a relay carries for a peer in a day without payment: enough to keep a transfer going while
/// payments are under way.
const FREE_BYTES: u64 = 16 << 20;
/// The counts are saved after this many bytes, so a kill forgets no more of them. Guess.
const SAVE_BYTES: u64 = 32 << 20;

/// The limits of this device as a relay. `None` if it is none.
pub fn limits(config: &Config) -> Option<RelayLimits> {
    config.provide.relay.then_some(RelayLimits {
        free: FREE_BYTES,
        per_peer: config.provide.relay_per_peer.0,
        total: config.provide.relay_per_day.0,
    })
}

/// This device as a relay, and as the client of relays.
pub struct Relay {
    network: Handle,
    file: PathBuf,
    /// Bytes that were relayed since the counts were last saved.
    unsaved: u64,
}

impl Relay {
    /// Goes on with the counts of the day.
    pub fn new(network: Handle, home: &Home) -> Self {
        let file = home.dir().join("relay.json");
        let read = fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        match read {
            Ok::<RelayDay, _>(day) => network.relayed().resume(day, wall()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(%error, "failed to read what was relayed today: it is reset")
            }
        }
        Self {
            network,
            file,
            unsaved: 0,
        }
    }

    pub fn perform(&self, effect: Effect) {
        let Effect::Extend { client, bytes } = effect;
        self.network.relayed().on_paid(&client, bytes);
    }

    /// The protocol counts bytes only while their peer is connected. So it gets the readings before
    /// it hears that a peer has come or gone.
    pub fn on_network(&mut self, event: &Event, config: &Config) -> Option<Input> {
        let is_due = matches!(
            event,
            Event::Relayed | Event::Connected { .. } | Event::Disconnected { .. }
        );
        is_due.then(|| self.read(config, SAVE_BYTES))
    }

    /// The bytes that were relayed since the last reading.
    pub fn report(&mut self, config: &Config) -> Input {
        self.read(config, 1)
    }

    fn read(&mut self, config: &Config, save_after: u64) -> Input {
        let readings = self.network.relayed().take();
        self.unsaved += readings.values().map(|bytes| bytes.by_us).sum::<u64>();
        if self.unsaved >= save_after {
            self.save();
        }
        let per_gib = config.provide.relay_price;
        relay::Input::Counted { readings, per_gib }.into()
    }

    pub async fn configure(&self, config: &Config) {
        // This fails only when the network has stopped, which the loop notices by itself.
        let _ = self.network.set_relay(limits(config)).await;
    }

    /// Saves the counts of the day. A failure is no reason to stop relaying.
    pub fn save(&mut self) {
        self.unsaved = 0;
        let Some(day) = self.network.relayed().day(wall()) else {
            return;
        };
        let bytes = serde_json::to_vec(&day).expect("JSON can hold numbers and lists");
        if let Err(error) = atomic_file::replace(&self.file, &bytes, Access::Owner) {
            tracing::warn!(%error, "failed to save what was relayed today");
        }
    }
}
