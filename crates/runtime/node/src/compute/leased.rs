//! Keeps the blobs of the tasks that this device runs for others: the inputs until their tasks have
//! run, and the outputs until the requester has accepted them. specs/protocol/blobs.md §3.
//!
//! Nothing here outlasts its lease, so a device that stops working gets its space back.

use pocketmesh_blobs::store::Hold;
use pocketmesh_protocol::{Item, Peer};
use pocketmesh_types::{LeaseId, TaskIndex};
use pocketmesh_wire::message::Verdicts;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The holds of all leases that this device has taken.
#[derive(Debug, Default)]
pub struct LeasedBlobs {
    inputs: BTreeMap<Item, Arc<Hold>>,
    outputs: BTreeMap<(LeaseId, TaskIndex), Hold>,
}

impl LeasedBlobs {
    /// A program, files or an input have arrived.
    pub fn add_input(&mut self, item: Item, hold: Arc<Hold>) {
        self.inputs.insert(item, hold);
    }

    pub fn add_outputs(&mut self, lease: LeaseId, task: TaskIndex, hold: Hold) {
        self.outputs.insert((lease, task), hold);
    }

    /// No task needs this item any more.
    pub fn release_input(&mut self, item: &Item) {
        self.inputs.remove(item);
    }

    pub fn on_verdicts(&mut self, verdicts: &Verdicts) {
        for &task in &verdicts.accepted {
            self.outputs.remove(&(verdicts.lease, task));
        }
    }

    /// Releases what no lease needs any more.
    pub fn review(&mut self, peer: &Peer) {
        let mut leases = BTreeSet::new();
        let mut needed = BTreeSet::new();
        for (&id, lease) in peer.taken_leases() {
            leases.insert(id);
            let job = lease.terms().job();
            needed.extend(job.programs().map(|program| Item::Blob(program.id)));
            needed.insert(Item::Tree(job.files.id));
            needed.extend(lease.backlog().inputs().map(Item::Blob));
        }
        self.inputs.retain(|item, _| needed.contains(item));
        self.outputs.retain(|(lease, _), _| leases.contains(lease));
    }
}
