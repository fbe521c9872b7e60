//! The deadlines of the service of computing.

use pocketmesh_types::{JobId, LeaseId, OfferId, PeerId};

/// What a deadline is for. Timers with equal deadlines fire in the order of this list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Our round in the lottery for this peer's offer has come, or we have waited long enough for
    /// room, for a connection, or for the answer to our bid.
    Offer(OfferId, PeerId),
    /// The auction for this job closes.
    AuctionCloses(JobId),
    /// This job needs workers and may be offered again.
    OfferAgain(JobId),
    /// A job hires the trusted workers that have answered, and asks the others again.
    Inquire(JobId),
    /// This job ends at the latest.
    Deadline(JobId),
    /// A worker of this job may have become slow, or may owe us a reveal.
    Overdue(JobId),
    /// A requester has been disconnected for too long.
    RequesterGone(LeaseId),
    /// Finished results of this lease have waited long enough for others to share their message.
    Flush(LeaseId),
    /// Heartbeats to all requesters are due.
    Heartbeat,
    /// Requesters share the slots, and another one's turn may have come.
    Share,
    /// The queue looks for free cores, in the place of many waiting jobs.
    Queue,
}
