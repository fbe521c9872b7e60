//! What is known of a job file with steps that was handed over.

use pocketmesh_api::custody::{Privacy, Steps};
use pocketmesh_types::{JobId, PeerId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

pub type Records = BTreeMap<JobId, Record>;

/// A job file that was handed over.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Record {
    /// Its jobs are left empty: the tickets know them.
    pub steps: Steps,
    pub peer: PeerId,
    /// `None` for a member, and for this device.
    pub account: Option<PeerId>,
    pub agreed: bool,
    pub privacy: Privacy,
}

/// Steps whose process runs.
pub struct Running {
    pub record: Record,
    /// Tells of their end. If it is dropped instead, the next start continues them.
    pub ended: oneshot::Sender<()>,
}

impl Record {
    pub fn is_open(&self) -> bool {
        self.steps.end.is_none()
    }
}
