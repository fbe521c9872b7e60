//! Why this device earns something or nothing, for its owner.

use crate::views::reasons::fate::Fate;
use pocketmesh_api::{Finding, reason::offer};
use pocketmesh_types::NoBidReason;
use pocketmesh_wire::message::Standing;

/// What became of an offer at this device.
pub(crate) fn of_fate(fate: Fate) -> Finding {
    let declared = match fate {
        Fate::Refused(refusal) => return of_refusal(refusal.reason),
        Fate::Open => offer::OPEN,
        Fate::Ranked(Standing::Won) => offer::WON,
        Fate::Ranked(Standing::TooDear) => offer::OUTBID,
        Fate::Ranked(Standing::NotDrawn) => offer::LOST_DRAW,
        Fate::Ranked(Standing::AboveCeiling) => offer::ABOVE_CEILING,
        Fate::Ranked(Standing::Late) => offer::LATE,
        Fate::Ranked(Standing::SecondBid) => offer::SECOND_BID,
        Fate::Ranked(Standing::Distrusted) => offer::DISTRUSTED,
        Fate::Unanswered => offer::UNANSWERED,
        Fate::Rigged => offer::RIGGED,
        Fate::NoRoom => offer::NO_ROOM,
        Fate::NoProgram => offer::NO_PROGRAM,
        Fate::Unpaid => offer::UNPAID,
    };
    declared.finding()
}

/// Why this device did not bid for an offer.
pub fn of_refusal(reason: NoBidReason) -> Finding {
    let declared = match reason {
        NoBidReason::Paused => offer::PAUSED,
        NoBidReason::OnBattery => offer::ON_BATTERY,
        NoBidReason::Hours => offer::HOURS,
        NoBidReason::Denied => offer::DENIED,
        NoBidReason::DiskFull => offer::DISK_FULL,
        NoBidReason::JournalFailed => offer::JOURNAL_FAILED,
        NoBidReason::OtherProfile => offer::OTHER_PROFILE,
        NoBidReason::PriceTooLow => offer::PRICE_TOO_LOW,
        NoBidReason::BytesPriceTooLow => offer::BYTES_PRICE_TOO_LOW,
        NoBidReason::MemoryTooLarge => offer::MEMORY_TOO_LARGE,
        NoBidReason::TimeTooLong => offer::TIME_TOO_LONG,
        NoBidReason::Expired => offer::EXPIRED,
        NoBidReason::NoCredit => offer::NO_CREDIT,
        NoBidReason::Unjust => offer::UNJUST,
        NoBidReason::ProgramsRefused => offer::PROGRAMS_REFUSED,
        NoBidReason::Silent => offer::SILENT,
        NoBidReason::Unreachable => offer::UNREACHABLE,
        NoBidReason::Busy => offer::BUSY,
        NoBidReason::NotDrawn => offer::NOT_DRAWN,
    };
    declared.finding()
}
