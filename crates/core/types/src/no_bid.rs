//! Why a worker does not bid for an offer, as a code. specs/protocol/bidding.md §1.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why a worker does not bid for an offer.
///
/// The worker counts its reasons for its owner. It also tells the requester, which cannot know them
/// otherwise.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum NoBidReason {
    /// Its owner does not let it work, for a reason that is none of the requester's business.
    Paused,
    /// It works only while it is plugged in.
    OnBattery,
    /// It works only at other hours.
    Hours,
    /// Its owner does not admit the requester or the program.
    Denied,
    DiskFull,
    /// Its journal has failed, so nobody could pay it.
    JournalFailed,
    /// The job needs another execution profile.
    OtherProfile,
    /// It asks for more than the offer pays for fuel.
    PriceTooLow,
    /// It asks for more than the offer pays for data.
    BytesPriceTooLow,
    /// A task may use more memory than it offers.
    MemoryTooLarge,
    /// A task may take longer than it accepts from strangers.
    TimeTooLong,
    /// The offer has expired, by its clock.
    Expired,
    /// The requester owes it too much.
    NoCredit,
    /// The requester has rejected a correct result of it.
    Unjust,
    /// The requester has sent it programs that could not be compiled.
    ProgramsRefused,
    /// The requester did not answer its last bids.
    Silent,
    /// It could not connect to the requester.
    Unreachable,
    /// All that it can promise is promised to others.
    Busy,
    /// Its turn in the lottery would have come after the auction.
    NotDrawn,
}

impl NoBidReason {
    /// All reasons.
    pub const ALL: [Self; 19] = [
        Self::Paused,
        Self::OnBattery,
        Self::Hours,
        Self::Denied,
        Self::DiskFull,
        Self::JournalFailed,
        Self::OtherProfile,
        Self::PriceTooLow,
        Self::BytesPriceTooLow,
        Self::MemoryTooLarge,
        Self::TimeTooLong,
        Self::Expired,
        Self::NoCredit,
        Self::Unjust,
        Self::ProgramsRefused,
        Self::Silent,
        Self::Unreachable,
        Self::Busy,
        Self::NotDrawn,
    ];

    /// The name that scripts use, the same as in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Paused => "paused",
            Self::OnBattery => "on_battery",
            Self::Hours => "hours",
            Self::Denied => "denied",
            Self::DiskFull => "disk_full",
            Self::JournalFailed => "journal_failed",
            Self::OtherProfile => "other_profile",
            Self::PriceTooLow => "price_too_low",
            Self::BytesPriceTooLow => "bytes_price_too_low",
            Self::MemoryTooLarge => "memory_too_large",
            Self::TimeTooLong => "time_too_long",
            Self::Expired => "expired",
            Self::NoCredit => "no_credit",
            Self::Unjust => "unjust",
            Self::ProgramsRefused => "programs_refused",
            Self::Silent => "silent",
            Self::Unreachable => "unreachable",
            Self::Busy => "busy",
            Self::NotDrawn => "not_drawn",
        }
    }

    /// Whether the worker will not bid for the job's next offer either, unless its owner or that of
    /// the job changes something.
    pub fn is_lasting(self) -> bool {
        matches!(
            self,
            Self::OtherProfile
                | Self::PriceTooLow
                | Self::BytesPriceTooLow
                | Self::MemoryTooLarge
                | Self::TimeTooLong
                | Self::Unjust
                | Self::Denied
        )
    }
}
