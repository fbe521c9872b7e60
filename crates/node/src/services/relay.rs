//! Paid relaying: the network counts the bytes of circuits, and the protocol bills and pays them.
//! specs/nat.md §7.

use crate::home::Config;
use pocketmesh_network::{Event, Handle};
use pocketmesh_protocol::Input;
use pocketmesh_types::PeerId;

/// Carries readings from the network to the protocol, and allowances back.
pub struct Relay {
    network: Handle,
}

impl Relay {
    pub fn new(network: Handle) -> Self {
        Self { network }
    }

    /// Lets a client that has paid move further bytes.
    pub fn extend(&self, client: PeerId, bytes: u64) {
        self.network.extend_relay(&client, bytes);
    }

    /// The protocol counts bytes only while their peer is connected. So it gets the readings before
    /// it hears that a peer has come or gone.
    pub fn on_network(&self, event: &Event, config: &Config) -> Option<Input> {
        let is_due = matches!(
            event,
            Event::Relayed | Event::Connected { .. } | Event::Disconnected { .. }
        );
        is_due.then(|| self.report(config))
    }

    /// The bytes that were relayed since the last report.
    pub fn report(&self, config: &Config) -> Input {
        Input::Relayed {
            readings: self.network.take_relayed(),
            per_gib: config.provide.relay_price,
        }
    }

    pub async fn configure(&self, config: &Config) {
        // This fails only when the network has stopped, which the loop notices by itself.
        let _ = self.network.set_relay(config.provide.relay_limits()).await;
    }
}
