//! Offers, bids, and the result of an auction. specs/protocol/auction.md.

use super::{BoundError, Check, Ext, bounded};
use alloc::vec::Vec;
use pocketmesh_types::{
    BlobId, Bytes, Fuel, Hash, JobId, NoBidReason, OfferId, PeerId, PerGib, Price, ProfileId,
    UnixTime, job::TaskLimits, limits,
};
use serde::{Deserialize, Serialize};

/// A job needs workers. Many peers forward an offer, so it has only numbers and hashes, never data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    pub job: JobId,
    pub program: BlobId,
    /// In bytes.
    pub program_len: u64,
    /// The execution profile that workers need.
    pub profile: ProfileId,
    /// The number of open tasks.
    pub tasks: u32,
    /// The total length of all inputs.
    pub input_bytes: u64,
    /// The limits of one task.
    pub limits: TaskLimits,
    /// The highest price. Higher bids are ignored.
    pub ceiling: Price,
    /// The price for each GiB that a task moves. Left out if zero.
    #[serde(default, skip_serializing_if = "PerGib::is_zero")]
    pub per_gib: PerGib,
    /// The average fuel of a task, if the requester knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_fuel: Option<Fuel>,
    /// The number of leases to win.
    pub seats: u16,
    /// The number of bids that the requester hopes for.
    pub bids_wanted: u16,
    /// The offer goes to the 2^-depth of all peers whose ids are nearest to its own.
    pub depth: u8,
    /// The share of these peers that may bid in round 0, as a fraction of 2⁶⁴.
    pub fraction: u64,
    /// Addresses of the requester, in the transport's binary form.
    pub contacts: Vec<Bytes>,
    /// The hash of the nonce that will decide the lot.
    pub nonce_hash: Hash,
    /// The time for bids after publication, in milliseconds.
    pub closes_ms: u32,
    pub expires: UnixTime,
    /// Counts the offers of this job.
    pub attempt: u32,
    pub ext: Ext,
}

impl Check for Offer {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the number of tasks",
            (1..=limits::TASKS_PER_JOB_MAX).contains(&self.tasks),
        )?;
        bounded(
            "the program's length",
            (1..=limits::PROGRAM_BYTES_MAX).contains(&self.program_len),
        )?;
        bounded(
            "what is paid for a GiB",
            self.per_gib.0 <= limits::PER_GIB_MAX,
        )?;
        bounded(
            "the number of seats",
            (1..=limits::LEASES_PER_JOB_MAX).contains(&usize::from(self.seats)),
        )?;
        bounded(
            "the number of bids",
            (1..=limits::BIDS_PER_OFFER_MAX).contains(&usize::from(self.bids_wanted)),
        )?;
        bounded(
            "the depth of its topic",
            self.depth <= limits::OFFER_DEPTH_MAX,
        )?;
        bounded(
            "the number of contacts",
            self.contacts.len() <= limits::CONTACTS_MAX,
        )?;
        bounded(
            "a contact",
            self.contacts
                .iter()
                .all(|contact| contact.len() <= limits::CONTACT_BYTES_MAX),
        )
    }
}

/// The auction is closed, and no more bids are needed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfferClosed {
    pub offer: OfferId,
    /// The depth of the offer, so that the notice reaches the same peers.
    pub depth: u8,
    /// When the offer expires. The notice expires at the same time.
    pub expires: UnixTime,
}

impl Check for OfferClosed {
    fn check(&self) -> Result<(), BoundError> {
        bounded(
            "the depth of its topic",
            self.depth <= limits::OFFER_DEPTH_MAX,
        )
    }
}

/// A bid. Only the requester sees it until the auction is closed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bid {
    pub offer: OfferId,
    pub price: Price,
    /// The number of tasks that the worker can run at the same time.
    pub slots: u16,
    /// The speed of one core. 0 if it is not known.
    pub speed: u32,
    /// The bid is not binding after this time.
    pub expires: UnixTime,
    pub ext: Ext,
}

impl Check for Bid {
    fn check(&self) -> Result<(), BoundError> {
        bounded("the number of slots", self.slots >= 1)
    }
}

/// A connected worker does not bid for an offer, and says why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoBid {
    pub offer: OfferId,
    pub reason: NoBidReason,
    /// What the worker would accept, in the unit of what it rejects: nano-credits per gigafuel or
    /// GiB, bytes, or milliseconds. If the offer has expired, what the worker's clock shows.
    pub limit: Option<u64>,
}

impl Check for NoBid {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

/// The result of an auction. From it, a bidder can recompute its price.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closing {
    pub offer: OfferId,
    /// The nonce whose hash was in the offer.
    pub nonce: Hash,
    /// The result for the bidder that receives this message.
    pub standing: Standing,
    /// `None` if the receiver's bid did not count.
    pub pricing: Option<Pricing>,
}

/// What the price of one bidder follows from, and who works beside it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pricing {
    /// The id of its bid.
    pub bid: Hash,
    /// Its ask divided by the probability that it delivers, in nano-credits per gigafuel.
    pub score: u64,
    /// That probability as the requester estimates it, in parts per million.
    pub delivery_ppm: u32,
    /// The scores of all other groups and of the requester, the lowest first.
    pub others: Vec<u64>,
    /// Some other winners, if the receiver is one.
    pub winners: Vec<PeerId>,
}

impl Pricing {
    /// A blob is fetched from this many peers at once, besides the requester.
    pub const WINNERS_MAX: usize = 15;
}

/// The result of one bid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    Won,
    /// It asked more than the price that the other bids set.
    TooDear,
    /// More devices could be hired than were needed, and the lot fell on others.
    NotDrawn,
    /// Its price was above the offer's ceiling.
    AboveCeiling,
    /// It arrived after the auction had closed.
    Late,
    /// The same peer had already made a bid, and the first one counts.
    SecondBid,
    /// The requester has refuted a claim of this bidder before.
    Distrusted,
}

impl Check for Closing {
    fn check(&self) -> Result<(), BoundError> {
        let is_sound = |pricing: &Pricing| {
            (1..=limits::BIDS_PER_OFFER_MAX + 1).contains(&pricing.others.len())
                && pricing.others.is_sorted()
                && pricing.winners.len() <= Pricing::WINNERS_MAX
        };
        bounded("the pricing", self.pricing.as_ref().is_none_or(is_sound))
    }
}
