//! Why other peers work for a job or do not, for the job's owner.

use crate::views::reasons::fate::Fate;
use pocketmesh_api::{Finding, Reason, reason::neighbour};
use pocketmesh_home::Size;
use pocketmesh_types::{NoBidReason, UnixTime, factors::Comparison, limits, text::span};
use pocketmesh_wire::message::{Needs, Refusal, Standing};
use std::time::Duration;

/// What became of an offer at other peers.
pub fn of_fate(fate: Fate, job: &Needs) -> Finding {
    let declared = match fate {
        Fate::Refused(refusal) => return of_refusal(refusal, job),
        Fate::Open => neighbour::OPEN,
        Fate::Ranked(Standing::Won) => neighbour::WON,
        Fate::Ranked(Standing::TooDear) => neighbour::OUTBID,
        Fate::Ranked(Standing::NotDrawn) => neighbour::LOST_DRAW,
        Fate::Ranked(Standing::AboveCeiling) => neighbour::ABOVE_CEILING,
        Fate::Ranked(Standing::Late) => neighbour::LATE,
        Fate::Ranked(Standing::SecondBid) => neighbour::SECOND_BID,
        Fate::Ranked(Standing::Distrusted) => neighbour::DISTRUSTED,
        Fate::Unanswered | Fate::Rigged => neighbour::UNANSWERED,
        Fate::NoRoom => neighbour::NO_ROOM,
        Fate::NoProgram => neighbour::NO_PROGRAM,
        Fate::Unpaid => neighbour::UNPAID,
    };
    declared.finding()
}

/// Why peers do not bid, by their own account.
pub fn of_refusal(refusal: Refusal, job: &Needs) -> Finding {
    let declared = reason_of(refusal.reason);
    let limit = refusal.limit.unwrap_or_default();
    let text = match refusal.reason {
        NoBidReason::PriceTooLow => format!(
            "they ask at least {limit} nano-credits per gigafuel, and the job pays up to {}",
            job.ceiling.0
        ),
        NoBidReason::BytesPriceTooLow => format!(
            "they ask at least {limit} nano-credits per GiB, and the job pays {}",
            job.per_gib.0
        ),
        NoBidReason::MemoryTooLarge => format!(
            "a task may use {} of memory, and they allow at most {}",
            Size(job.limits.memory),
            Size(limit)
        ),
        NoBidReason::TimeTooLong => format!(
            "a task may take {}, and they allow strangers at most {}",
            span(Duration::from_millis(job.limits.wall_ms)),
            span(Duration::from_millis(limit))
        ),
        NoBidReason::Expired => {
            // An offer that they had made at the same moment would expire at this time.
            let theirs = UnixTime(limit) + limits::OFFER_LIFE;
            format!(
                "the offer is out of date by their clocks, which differ from this device's by {}",
                span(Duration::from_millis(theirs.0.abs_diff(job.expires.0)))
            )
        }
        _ => return declared.finding(),
    };
    declared.saying(text)
}

pub(super) fn reason_of(reason: NoBidReason) -> Reason {
    match reason {
        NoBidReason::Paused => neighbour::PAUSED,
        NoBidReason::OnBattery => neighbour::ON_BATTERY,
        NoBidReason::Hours => neighbour::HOURS,
        NoBidReason::Denied => neighbour::DENIED,
        NoBidReason::DiskFull => neighbour::DISK_FULL,
        NoBidReason::JournalFailed => neighbour::JOURNAL_FAILED,
        NoBidReason::OtherProfile => neighbour::OTHER_PROFILE,
        NoBidReason::PriceTooLow => neighbour::PRICE_TOO_LOW,
        NoBidReason::BytesPriceTooLow => neighbour::BYTES_PRICE_TOO_LOW,
        NoBidReason::MemoryTooLarge => neighbour::MEMORY_TOO_LARGE,
        NoBidReason::TimeTooLong => neighbour::TIME_TOO_LONG,
        NoBidReason::Expired => neighbour::EXPIRED,
        NoBidReason::NoCredit => neighbour::NO_CREDIT,
        NoBidReason::Unjust => neighbour::UNJUST,
        NoBidReason::ProgramsRefused => neighbour::PROGRAMS_REFUSED,
        NoBidReason::Silent => neighbour::SILENT,
        NoBidReason::Unreachable => neighbour::UNREACHABLE,
        NoBidReason::Busy => neighbour::BUSY,
        NoBidReason::NotDrawn => neighbour::NOT_DRAWN,
    }
}

/// A neighbour does not meet a requirement of the job.
pub fn unfit(unmet: &Comparison) -> Finding {
    let mut finding = neighbour::REQUIREMENT.saying(format!("they do not meet {unmet}"));
    if unmet.found.is_some() {
        finding.remedy = "require less, or connect to more peers".into();
    }
    finding
}
