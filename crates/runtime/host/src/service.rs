//! What every service owes the owner of a device.
//!
//! No duty of a [`Service`] has a default method, so a service that omits one does not compile.

use crate::{admission::Admitted, context::Context, ports::LimitedAccess};
use futures::future::BoxFuture;
use pocketmesh_api::{Answer, Api, Finding, Grant, Reason, earnings::Engagement};
use pocketmesh_home::{Config, grants::Rows, services::ServiceData};
use pocketmesh_protocol::{Input, Peer, services::Effect};
use pocketmesh_types::{PeerId, Service as Metered, UnitPrice};
use serde_json::Value;
use std::{any::Any, collections::BTreeSet};

/// One thing that the daemon does with other peers beside batch computing.
///
/// It reaches the rest of the daemon only through its [`Context`](crate::Context). The event loop
/// calls these methods, so none may block.
pub trait Service: Any + Send + Sync {
    /// What the daemon needs to know even while the service does not run.
    fn declaration() -> Declaration
    where
        Self: Sized;

    /// Adds the handlers for the owner's requests.
    fn register(&self, api: &mut Api);

    /// Puts the owner's word in force. The loop calls this before it passes the first stream on,
    /// and then every few seconds. Returns what is news to the protocol.
    fn enforce(&mut self, rules: Rules<'_>) -> Option<Input>;

    /// Serves a stream that another peer has opened.
    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()>;

    /// What the service is doing now.
    fn activity(&self) -> Activity;

    /// What the owner has to look after. Every `status` waits for it, so it asks no other peer.
    fn health(&self) -> BoxFuture<'static, Answer<Health>>;

    /// All that the owner lets others do through this service, even while a rule suspends it.
    fn grants(&self, peer: &Peer, config: &Config) -> Grants;

    /// A closed mesh has removed these devices, now or earlier. The service ends each consent that
    /// names one of them outside the table of grants, or else it would hold again after a return.
    fn on_removed(&mut self, devices: &BTreeSet<PeerId>);

    /// Carries out an effect of its machine in the protocol. It gets those of all services.
    fn perform(&mut self, _effect: &Effect, _peer: &Peer) {}

    /// What the disk has lost of the owner's data. It asks no other peer.
    fn damage(&self) -> BoxFuture<'static, Answer<Vec<Finding>>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// What it sells to others, for the device's card in a closed mesh and for `earnings`.
    fn offering(&self, _config: &Config) -> Option<Offering> {
        None
    }

    /// Its field in the daemon's status, which it has [declared](Api::declare_in_status).
    fn status(&self) -> Option<Value> {
        None
    }
}

/// The answer of [`Service::grants`]. It may read the disk, and asks no other peer.
pub type Grants = BoxFuture<'static, Answer<Vec<Grant>>>;

/// The name, the files, the reasons and the streams of a service.
#[derive(Clone, Copy)]
pub struct Declaration {
    /// Its name, its files and its settings.
    pub data: ServiceData,
    /// All that it may report to the owner. specs/reasons.md is written from them.
    pub reasons: &'static [Reason],
    /// The name that tells other peers of the service, and that its streams have. With a version of
    /// its own, it is part of the base. Without one, it needs an equal protocol number.
    pub protocol: &'static str,
    /// Whether this build speaks the protocol. If not, the network refuses its streams.
    pub is_announced: bool,
    /// Whether a denied peer is cut off from its streams.
    pub heeds_denials: bool,
    /// The most incoming streams that are served at once. Further ones are dropped.
    pub streams: StreamLimits,
    pub access: Option<LimitedAccess>,
    /// The service gives nothing before the first call of [`Service::enforce`].
    pub start: fn(Context) -> Box<dyn Service>,
}

/// What a service sells.
#[derive(Clone, Copy)]
pub struct Offering {
    pub service: Metered,
    /// Whether the owner has turned it on.
    pub is_open: bool,
    /// What it asks, if `earnings` is to say how much of it the owner's credit would buy.
    pub price: Option<UnitPrice>,
}

/// Bounds the incoming streams of a service.
#[derive(Clone, Copy)]
pub struct StreamLimits {
    pub per_peer: usize,
    pub total: usize,
}

impl StreamLimits {
    /// The network's limit on connections bounds the total.
    pub const fn per_peer(per_peer: usize) -> Self {
        Self {
            per_peer,
            total: usize::MAX,
        }
    }
}

/// What the owner allows just now.
#[derive(Clone, Copy)]
pub struct Rules<'a> {
    pub config: &'a Config,
    /// The consents for single devices. A service keeps no list of its own for these.
    pub grants: &'a Rows,
    /// It knows the fleet, the denied peers, and whether the disk is full.
    pub peer: &'a Peer,
    /// Whether the device gives nothing to others, because of `provide never` or of a rule.
    pub is_paused: bool,
    /// Why it runs no tasks for others. That includes the rules on processor time and memory.
    pub pause: Option<pocketmesh_device::Reason>,
}

/// What a service is doing, as far as the protocol does not know it.
#[derive(Default)]
pub struct Activity {
    /// The peers whose connections have to stay open.
    pub partners: Vec<PeerId>,
    /// For whom this device works.
    pub engagements: Vec<Engagement>,
    /// The owner uses the service, so the device stays connected whatever its rules say.
    pub needs_network: bool,
    /// A program reads private data, so no task may run beside it.
    pub needs_seclusion: bool,
}

/// It is empty if all is well, and if the service is not in use.
#[derive(Default)]
pub struct Health {
    /// The service does not do what its owner relies on.
    pub failures: Vec<Finding>,
    /// It works, but less safely or less fully than it should.
    pub warnings: Vec<Finding>,
}
