//! The state of the whole daemon at one moment.

use crate::endpoint::Endpoint;
use crate::{Cause, Finding, Rules};
use pocketmesh_types::{JobId, Nat, NoBidReason, PeerId, PerGib, Price, Relayed};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

pub const GET_STATUS: Endpoint<(), Status> = Endpoint::get("/v1/status", "Get the daemon's state");

/// The daemon answers before it stops.
pub const STOP_DAEMON: Endpoint<(), ()> = Endpoint::post("/v1/stop", "Stop the daemon");

/// The state of a daemon, as `pocketmesh status` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Status {
    pub peer: PeerId,
    pub network: String,
    /// Whether the owner has chosen no mesh. Strangers then get only jobs that have `mesh`.
    #[serde(default)]
    pub lacks_mesh: bool,
    pub version: String,
    /// The addresses on which it listens, each with `/p2p/…`.
    pub addresses: Vec<String>,
    /// Milliseconds since the daemon started.
    pub uptime_ms: u64,
    pub peers: u32,
    /// Why the last attempt to reach a peer failed, if none is connected.
    #[serde(default)]
    pub unreached: Option<String>,
    #[serde(default)]
    pub reach: Reach,
    pub provide: Provide,
    /// What the owner's rules allow, by the last readings.
    #[serde(default)]
    pub rules: Rules,
    /// Why this device earns what it does: its state if that matters, and then the recent offers,
    /// the most frequent reason first.
    #[serde(default)]
    pub why: Vec<Cause>,
    #[serde(default)]
    pub native: crate::NativeStatus,
    #[serde(default)]
    pub trust: crate::TrustStatus,
    /// The fields that services add, each under its name.
    #[serde(flatten)]
    #[schemars(skip)]
    pub services: Map<String, Value>,
    #[serde(default)]
    pub working: Vec<crate::earnings::Engagement>,
    /// What is wrong with the services that are in use.
    #[serde(default)]
    pub problems: Vec<ServiceProblem>,
    /// Offers of other peers since the start.
    pub offers: Offers,
    /// Tasks executed for other peers since the start.
    pub work: Work,
    /// Jobs of this peer as a requester.
    pub jobs: JobCounts,
    /// The space that programs, inputs and outputs take.
    #[serde(default)]
    pub storage: Storage,
    /// What is damaged, lost or set aside in the data folder, each with the next step.
    #[serde(default)]
    pub damage: Vec<Finding>,
    /// Jobs that the journal does not know, and whose results are kept. Their standard output and
    /// their files can be fetched, and they can be removed.
    #[serde(default)]
    pub set_aside: Vec<JobId>,
    /// Why the daemon makes and accepts no payments, if it has stopped doing so.
    pub payments_stopped: Option<String>,
    /// Why the daemon neither accepts nor hands out work, if its disk is full.
    #[serde(default)]
    pub disk_full: Option<String>,
    /// How many milliseconds the wall clock is ahead of other peers' clocks, if it is far off.
    /// Negative if it is behind.
    #[serde(default)]
    pub clock_ahead_ms: Option<i64>,
    /// In a closed mesh: names the connected members whose clocks differ from this device's.
    #[serde(default)]
    pub clocks: Option<crate::Finding>,
    /// Whether another device seems to use the identity of this one.
    #[serde(default)]
    pub identity_elsewhere: bool,
    /// Whether the members of its closed mesh give to each other, and none has set a price. All
    /// that is paid is then given back.
    #[serde(default)]
    pub is_free: bool,
}

impl Status {
    /// Reads the fields that a service has [declared](crate::Api::declare_in_status).
    pub fn of_service<T: serde::de::DeserializeOwned + Default>(&self) -> T {
        T::deserialize(&self.services).unwrap_or_default()
    }
}

/// Something about a service that its owner has to look after.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceProblem {
    /// Such as `storage`, `sites` or `computing`.
    pub service: String,
    /// Whether the service fails. If not, this is a warning.
    pub is_failure: bool,
    pub finding: crate::Finding,
}

/// The resources that this device currently offers to the mesh.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Provide {
    /// Whether it bids for offers.
    pub active: bool,
    /// The number of tasks it runs at the same time.
    pub cores: u32,
    /// The memory for all tasks together, in bytes.
    pub memory: u64,
    /// The price it asks, in nano-credits per gigafuel.
    pub price: Price,
    /// The least it accepts for each GiB that a task moves, in nano-credits.
    pub floor_per_gib: PerGib,
    /// The work it does for peers without credit: `idle`, `allowance` or `none`.
    pub unpaid: String,
    pub running: u32,
    /// One sentence on why it offers what it does.
    pub reason: String,
}

/// How other peers reach this one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Reach {
    pub nat: Nat,
    /// Whether a dial from the internet has arrived at a public address that it still has.
    #[serde(default)]
    pub is_tested: bool,
    /// Whether its router says that it is behind another router, or behind a carrier's NAT.
    #[serde(default)]
    pub is_behind_two_routers: bool,
    /// Set if no member of its closed mesh is connected, or too few homes can be dialled.
    pub warning: Option<crate::Finding>,
    /// The addresses announced to other peers, the most useful first, each with `/p2p/…`.
    pub advertised: Vec<String>,
    /// The relays through which some of these addresses lead.
    pub relays: Vec<PeerId>,
    /// Whether this peer relays for others at the moment.
    pub is_relay: bool,
    /// Relayed bytes since the start.
    pub relayed: Relayed,
}

/// Counts the offers of other peers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Offers {
    pub heard: u64,
    /// Offers answered with a bid.
    pub bid: u64,
    /// Offers answered with a bid that won a lease.
    pub won: u64,
    /// Offers for which this device did not bid, by reason.
    #[serde(default)]
    pub not_bid: BTreeMap<NoBidReason, u64>,
}

/// Counts the tasks executed for other peers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Work {
    pub executed: u64,
    /// Accepted by their requesters.
    pub accepted: u64,
    /// Declared void by their requesters.
    pub voided: u64,
    /// Tasks whose input arrived only after a core had gone idle.
    #[serde(default)]
    pub waited: u64,
}

/// The space that programs, inputs and outputs take, in bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Storage {
    pub used: u64,
    /// The bytes that are in use, and cannot be evicted.
    pub needed: u64,
    pub quota: u64,
    /// Up to five jobs that use the most space, the largest first.
    pub jobs: Vec<JobSpace>,
}

/// The space that is kept because of one job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobSpace {
    pub job: JobId,
    /// The job's name.
    pub name: String,
    pub bytes: u64,
}

/// Counts the jobs of this peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobCounts {
    pub active: u32,
    pub finished: u32,
}
