//! Everything from which a job is described.

use crate::{blobs::flows::Flows, compute::Compute, grants::GrantFiles};
use pocketmesh_home::space::DiskMonitor;
use pocketmesh_network::Handle;
use pocketmesh_protocol::Peer;

/// What the description of a job reads.
#[derive(Clone, Copy)]
pub struct JobFacts<'a> {
    pub peer: &'a Peer,
    pub flows: &'a Flows,
    /// For the notes on a job, and for whether its outputs find room.
    pub compute: &'a Compute,
    pub grants: &'a GrantFiles,
    /// For why no peer is connected.
    pub network: &'a Handle,
    pub space: &'a DiskMonitor,
    /// The storage quota that the owner has set, in bytes.
    pub quota: u64,
    /// The cores that the owner allows for own jobs.
    pub cores: u16,
}
