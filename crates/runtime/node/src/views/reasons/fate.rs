//! What has become of an offer at this device.

use pocketmesh_wire::message::{Refusal, Standing};

/// What became of one offer at one worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Open,
    /// The worker did not bid.
    Refused(Refusal),
    /// The requester has answered the bid.
    Ranked(Standing),
    Unanswered,
    /// The answer does not follow from the disclosed bids.
    Rigged,
    /// The worker won, and gave up because its quota is full.
    NoRoom,
    /// The worker won, and could not fetch or compile the program.
    NoProgram,
    /// The worker won, and gave up because it was not paid.
    Unpaid,
}
