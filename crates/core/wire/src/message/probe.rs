//! Asks a neighbour whether it is there, and whether it would bid. specs/protocol/bidding.md §1.

use super::{BoundError, Check, Offer, bounded};
use pocketmesh_types::{
    BlobId, JobId, NoBidReason, PerGib, Price, ProfileId, UnixTime, job::TaskLimits, limits,
};
use serde::{Deserialize, Serialize};

/// A question that a person asks. It opens no auction, and its answer binds nobody.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// Returned with the reply.
    pub id: u64,
    /// The job that the question is about. Without one, the probe is a ping.
    pub needs: Option<Needs>,
}

/// The fields of an [`Offer`] by which a worker decides whether to bid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Needs {
    pub job: JobId,
    pub program: BlobId,
    pub profile: ProfileId,
    pub limits: TaskLimits,
    pub ceiling: Price,
    pub per_gib: PerGib,
    pub expires: UnixTime,
}

impl From<&Offer> for Needs {
    fn from(offer: &Offer) -> Self {
        Self {
            job: offer.job,
            program: offer.program,
            profile: offer.profile,
            limits: offer.limits,
            ceiling: offer.ceiling,
            per_gib: offer.per_gib,
            expires: offer.expires,
        }
    }
}

impl Check for Probe {
    fn check(&self) -> Result<(), BoundError> {
        let fits = self
            .needs
            .is_none_or(|needs| needs.per_gib.0 <= limits::PER_GIB_MAX);
        bounded("what is paid for a GiB", fits)
    }
}

/// The answer to a [`Probe`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeReply {
    pub id: u64,
    /// `None` if the sender would bid, or if the probe named no job.
    pub refusal: Option<Refusal>,
}

/// Why a worker would not bid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    pub reason: NoBidReason,
    /// As in [`NoBid::limit`](super::NoBid::limit).
    pub limit: Option<u64>,
}

impl From<NoBidReason> for Refusal {
    fn from(reason: NoBidReason) -> Self {
        Self {
            reason,
            limit: None,
        }
    }
}

impl Check for ProbeReply {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}
