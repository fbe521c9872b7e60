//! The inputs, the effect and the record of studies.

use pocketmesh_types::{
    DataId, PeerId, StudyId,
    study::{Denial, Disclosure, Spending},
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// The driver may answer only after the [`Effect`] with this ticket, and then once.
    Spend { ticket: u64, spending: Spending },
    /// The researcher has, or may have, received a round of ours.
    Delivered(Delivery),
    /// A holder has delivered a round of our study.
    Received(Delivery),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delivery {
    pub study: StudyId,
    /// The other side.
    pub peer: PeerId,
    /// In nano-credits.
    pub price: u64,
}

/// Answers [`Input::Spend`]. With `Ok`, the cost is on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Effect {
    pub ticket: u64,
    pub verdict: Result<(), Denial>,
}

/// It replaces the one before it about the same two, and is never dropped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record(pub DataId, pub StudyId, pub Disclosure);

nest!(Studies: Input, Record);
