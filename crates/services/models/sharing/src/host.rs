//! What holders and askers need of the daemon.

use pocketmesh_api::{Answer, SubmitJob};
use pocketmesh_io::BoxStream;
use pocketmesh_models_api::Model;
use pocketmesh_types::{Hash, PeerId, Prefix, answers::Voter};
use pocketmesh_wire::task_receipt::Execution;
use std::{collections::BTreeSet, io};

/// The daemon.
#[async_trait::async_trait]
pub trait Host: Send + Sync + 'static {
    /// Dials a peer if necessary, and opens a stream to its [`Holder`](crate::Holder).
    async fn open(&self, peer: PeerId) -> io::Result<BoxStream>;

    /// The peers that may share a model.
    async fn search(&self) -> BTreeSet<PeerId>;

    async fn standing(&self, peer: PeerId) -> Standing;

    /// The owner's named models.
    async fn models(&self) -> Answer<Vec<Model>>;

    /// Runs a task in the sandbox. Dropping the future stops it. It fails as `busy` if it gets
    /// hardly any processor time.
    async fn run(&self, task: Task) -> Answer<Ran>;

    /// Bills an asker.
    async fn on_served(&self, delivery: Delivery);

    /// Pays a holder.
    async fn on_received(&self, delivery: Delivery);
}

/// What this device knows of a peer.
#[derive(Debug, Clone, Default)]
pub struct Standing {
    pub name: String,
    /// Its owner in a closed mesh, or else the prefix of its address if that is public.
    pub owner: Option<Prefix>,
    pub is_in_fleet: bool,
    /// Whether it belongs to this device's closed mesh.
    pub is_member: bool,
    /// Whether the owner accepts its results without a check. That includes the fleet.
    pub is_trusted: bool,
    /// Whether the owner's lists let it be served.
    pub is_admitted: bool,
    /// Whether `provide.unpaid` lets it buy as a stranger.
    pub has_credit: bool,
}

impl Standing {
    pub(crate) fn voter(&self, peer: PeerId) -> Voter {
        Voter {
            peer,
            owner: self.owner,
            is_trusted: self.is_trusted,
        }
    }

    /// The person to whom its usage counts. Outside a closed mesh, each device is one.
    pub(crate) fn person(&self, peer: PeerId) -> String {
        match self.name.split('/').next() {
            Some(owner) if self.is_member => owner.into(),
            _ => peer.to_string(),
        }
    }
}

/// Takes a piece of standard output with its offset. If the task begins again, so do the offsets.
type OnOutput = Box<dyn Fn(usize, &[u8]) + Send + Sync>;

/// A job of one task, which is neither journaled nor offered.
pub struct Task {
    pub job: SubmitJob,
    pub input: Vec<u8>,
    pub is_for_fleet: bool,
    pub on_output: OnOutput,
}

/// A task that has an outcome.
pub struct Ran {
    pub execution: Execution,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}

/// The tokens of one request, for the meter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delivery {
    /// The other side.
    pub peer: PeerId,
    pub model: Hash,
    pub tokens: u64,
    /// In nano-credits for each token.
    pub price: u64,
}
