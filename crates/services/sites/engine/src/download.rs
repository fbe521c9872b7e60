//! An own site on its way back from the edges.

use crate::{shelf::Shelf, version::Version};
use pocketmesh_io::Activity;
use pocketmesh_types::PeerId;
use std::sync::Arc;

/// The progress of a restore.
pub struct Download {
    pub activity: Activity,
    pub edges: Vec<PeerId>,
    pub(crate) version: Arc<Version>,
    pub(crate) shelf: Arc<Shelf>,
}

impl Download {
    pub fn bytes_total(&self) -> u64 {
        self.version.content.bytes
    }

    pub fn bytes_done(&self) -> u64 {
        self.bytes_total()
            .saturating_sub(self.version.left(&self.shelf))
    }
}
