//! What the daemon offers to other peers beside batch computing.
//!
//! A service is a module that owns its IO and reads its own settings. The event loop knows only
//! [`Services`]. A new service is one line in each list of this file that concerns it.

pub mod chain;
pub mod custody;
mod directory;
pub mod exit;
pub mod relay;
pub mod sites;
mod slots;
pub mod storage;
pub mod studies;

use crate::{
    blobs::Exchange,
    driver::Request,
    home::{Config, Home},
};
use chain::{Inbox, Plugin};
use parking_lot::Mutex;
use pocketmesh_device::Reason;
use pocketmesh_network::{Event, Handle, Stream};
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_types::{PeerId, Service, ServiceSet};
use pocketmesh_wire::Key;
use relay::Relay;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::sync::mpsc;

/// Takes the streams that other peers open for one protocol.
pub trait StreamHandler: Send + Sync + 'static {
    /// The protocol's name and version, such as `blobs/2`.
    fn protocol() -> &'static str
    where
        Self: Sized;

    /// This runs in the event loop, so it must not block. Dropping the stream refuses it.
    fn accept(&mut self, peer: PeerId, stream: Stream);
}

/// Makes the handler of a protocol from the service that it belongs to.
type MakeHandler = Box<dyn FnOnce(&Services) -> Box<dyn StreamHandler> + Send>;

/// The protocols of a daemon's streams.
///
/// The network announces their names from its first connection on, but a handler may need the
/// network. So handlers register before it starts, and [`Services::new`] makes them afterwards.
pub struct Protocols(BTreeMap<&'static str, MakeHandler>);

impl Protocols {
    pub fn new(chain: Option<Arc<dyn Plugin>>) -> Self {
        let mut protocols = Self(BTreeMap::new());
        protocols.register(|services| services.blobs.clone());
        protocols.register(|services| services.storage.inbox());
        protocols.register(|services| services.sites.inbox());
        protocols.register(|services| services.exits.inbox());
        protocols.register(|services| services.studies.inbox());
        protocols.register(|services| custody::Inbox::new(services.custody.clone()));
        if let Some(plugin) = chain {
            protocols.register(|_| Inbox::new(plugin));
        }
        protocols
    }

    fn register<H: StreamHandler>(&mut self, make: impl FnOnce(&Services) -> H + Send + 'static) {
        let make: MakeHandler = Box::new(|services| Box::new(make(services)));
        let earlier = self.0.insert(H::protocol(), make);
        assert!(earlier.is_none(), "a protocol has one handler");
    }

    /// The names that the network accepts and announces. That of a service without streams only tells
    /// others that this peer knows the service.
    pub fn names(&self) -> Vec<&'static str> {
        let services = Service::ALL.iter().map(|service| service.name());
        let names: BTreeSet<_> = self.0.keys().copied().chain(services).collect();
        names.into_iter().collect()
    }
}

/// The services of a peer that accepts these protocols.
pub fn announced(protocols: &[&str]) -> ServiceSet {
    let services = Service::ALL.iter().copied();
    services
        .filter(|service| protocols.contains(&service.name()))
        .collect()
}

/// All services of a daemon.
pub struct Services {
    pub blobs: Exchange,
    pub relay: Relay,
    pub storage: storage::Storage,
    pub sites: sites::Sites,
    pub exits: exit::Exits,
    pub studies: studies::Studies,
    pub custody: custody::Desk,
    handlers: BTreeMap<&'static str, Box<dyn StreamHandler>>,
}

impl Services {
    pub fn new(
        protocols: Protocols,
        live_home: &Arc<Mutex<Home>>,
        network: &Handle,
        blobs: &Exchange,
        key: &Arc<Key>,
        requests: &mpsc::Sender<Request>,
    ) -> Self {
        let home = &live_home.lock().clone();
        let study_host = studies::Host::new(
            Arc::clone(live_home),
            network.clone(),
            Arc::clone(key),
            requests.clone(),
        );
        let mut services = Self {
            blobs: blobs.clone(),
            relay: Relay::new(network.clone(), home),
            storage: storage::Storage::new(
                home,
                network.clone(),
                Arc::clone(key),
                requests.clone(),
            ),
            sites: sites::Sites::new(home, network.clone(), requests.clone()),
            exits: exit::Exits::new(home, network.clone(), requests.clone()),
            studies: studies::Studies::new(home.dir(), study_host),
            custody: custody::Desk::default(),
            handlers: BTreeMap::new(),
        };
        for (protocol, make) in protocols.0 {
            let handler = make(&services);
            services.handlers.insert(protocol, handler);
        }
        services
    }

    /// Passes a stream to the handler of its protocol.
    pub fn accept(&mut self, protocol: &str, peer: PeerId, stream: Stream) {
        if let Some(handler) = self.handlers.get_mut(protocol) {
            handler.accept(peer, stream);
        }
    }

    /// Returns what the protocol has to know before it hears of this event.
    pub fn on_network(&mut self, event: &Event, config: &Config) -> Vec<Input> {
        let mut inputs = Vec::new();
        self.blobs.on_network(event);
        self.storage.on_network(event);
        self.sites.host.directory.on_network(event);
        self.exits.host.directory.on_network(event);
        self.studies.host.directory.on_network(event);
        inputs.extend(self.relay.on_network(event, config));
        inputs
    }

    /// Passes the owner's settings and rules on. Returns what is news to the protocol.
    pub fn enforce(&mut self, peer: &Peer, config: &Config, pause: Option<Reason>) -> Vec<Input> {
        // The rules on processor time and memory let these go on: they take little, or the owner has
        // agreed to each study.
        let is_paused = pause.is_some_and(|reason| reason <= Reason::Hours);
        self.exits.enforce(config, is_paused);
        self.studies.enforce(is_paused);
        let mut inputs = Vec::new();
        inputs.extend(
            self.storage
                .enforce(peer, config, is_paused)
                .map(Input::Storage),
        );
        inputs.extend(
            self.sites
                .enforce(peer, config, is_paused)
                .map(Input::Sites),
        );
        inputs
    }

    /// The peers with open streams, which the protocol does not know.
    pub fn partners(&self) -> Vec<PeerId> {
        let clients = self.exits.exit.active().into_keys();
        clients
            .chain(self.exits.host.held())
            .chain(self.studies.partners())
            .collect()
    }

    /// Returns what the services have counted. The loop asks at regular times.
    pub fn report(&mut self, config: &Config) -> Vec<Input> {
        let mut inputs = Vec::new();
        inputs.extend(self.blobs.report());
        inputs.push(self.relay.report(config));
        inputs
    }

    /// Puts the owner's settings in force. The loop calls this after each report.
    pub async fn configure(&mut self, config: &Config) {
        self.relay.configure(config).await;
    }

    /// Saves what is only counted in memory, before the daemon stops.
    pub fn save(&mut self) {
        self.relay.save();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Refuser;

    impl StreamHandler for Refuser {
        fn protocol() -> &'static str {
            "refuse/1"
        }

        fn accept(&mut self, _: PeerId, _: Stream) {}
    }

    #[test]
    fn only_services_and_protocols_with_a_handler_are_announced() {
        let mut protocols = Protocols::new(None);
        let mut names = vec![
            "blobs/2",
            "custody",
            "edge",
            "exit",
            "relay",
            "site-rent",
            "storage",
            "study",
        ];
        assert_eq!(protocols.names(), names);
        protocols.register(|_| Refuser);
        names.insert(4, "refuse/1");
        assert_eq!(protocols.names(), names);
    }
}
