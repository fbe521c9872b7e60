//! Why other peers work for a job or do not, for the job's owner.

use super::{ASK_WORKERS, Fate, NOTHING};
use crate::home::Size;
use pocketmesh_api::Finding;
use pocketmesh_types::{NoBidReason, UnixTime, factors::Comparison, limits, text::span};
use pocketmesh_wire::message::{Needs, Refusal, Standing};
use std::time::Duration;

/// A neighbour that neither refuses a job nor has lost its auction.
#[derive(Debug, Clone, Copy)]
pub enum Neighbour {
    Working,
    /// It has a lease of a job that makes no progress.
    Hired,
    Willing,
    NoReply,
    /// The owner of this device has denied it.
    Denied,
}

impl Neighbour {
    /// Says it in words.
    pub fn finding(self) -> Finding {
        let (code, text, remedy) = match self {
            Self::Working => ("working", "they work on this job", NOTHING),
            Self::Hired => (
                "hired",
                "they are hired, but compute nothing for this job",
                ASK_WORKERS,
            ),
            Self::Willing => (
                "willing",
                "they would bid if the job were offered to them now",
                NOTHING,
            ),
            Self::NoReply => (
                "no_reply",
                "they are connected, but did not reply",
                "ask again, or run `pocketmesh doctor` on them",
            ),
            Self::Denied => (
                "denied_here",
                "you have denied them",
                "see `pocketmesh deny list`",
            ),
        };
        Finding::new(code, text, remedy)
    }
}

/// What became of an offer at other peers.
pub fn of_fate(fate: Fate, job: &Needs) -> Finding {
    let (text, remedy) = match fate {
        Fate::Refused(refusal) => return of_refusal(refusal, job),
        Fate::Open => ("they have bid, and the auction is still open", NOTHING),
        Fate::Ranked(Standing::Won) => ("they bid, and won a lease", NOTHING),
        Fate::Ranked(Standing::TooDear) => ("they bid, but others deliver for less", NOTHING),
        Fate::Ranked(Standing::NotDrawn) => {
            ("they bid, but the seats were drawn for others", NOTHING)
        }
        Fate::Ranked(Standing::AboveCeiling) => {
            ("they bid more than the job pays", "raise `--max-price`")
        }
        Fate::Ranked(Standing::Late) => (
            "they bid after the auction had closed; the next one waits longer for a slow line",
            NOTHING,
        ),
        Fate::Ranked(Standing::SamePrefix) => (
            "they bid after another peer of the same network, and no seat was left at their price",
            NOTHING,
        ),
        Fate::Ranked(Standing::SecondBid) => {
            ("they bid twice, and only the first bid counts", NOTHING)
        }
        Fate::Ranked(Standing::Distrusted) => (
            "they have returned a wrong result, or failed to deliver",
            "`pocketmesh reputation list` shows more",
        ),
        Fate::Unanswered | Fate::Rigged => (
            "they bid, but had left or were no longer needed when the auction ended",
            NOTHING,
        ),
        Fate::NoRoom => (
            "they won, but have no room for the program or its files",
            "give the job smaller files",
        ),
        Fate::NoProgram => (
            "they won, but could not fetch or compile the program",
            "try the program with `pocketmesh exec`",
        ),
        Fate::Unpaid => (
            "they won, but left because this device owes them too much",
            "`pocketmesh wallet balance` shows the debts",
        ),
    };
    Finding::new(fate.code(), text, remedy)
}

/// Why peers do not bid, by their own account.
pub fn of_refusal(refusal: Refusal, job: &Needs) -> Finding {
    let reason = refusal.reason;
    Finding::new(reason.name(), text_of(refusal, job), remedy_of(reason))
}

fn text_of(refusal: Refusal, job: &Needs) -> String {
    let limit = refusal.limit.unwrap_or_default();
    match refusal.reason {
        NoBidReason::Paused => "their owners do not let them work now".into(),
        NoBidReason::OnBattery => "they run on their batteries".into(),
        NoBidReason::Hours => "it is outside the hours in which they work".into(),
        NoBidReason::Denied => "their owners do not admit this device or this program".into(),
        NoBidReason::DiskFull => "their disks are full".into(),
        NoBidReason::JournalFailed => {
            "their journals have failed, so that nobody could pay them".into()
        }
        NoBidReason::OtherProfile => "they run programs in another way".into(),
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
        NoBidReason::NoCredit => "they have no trust left for this device".into(),
        NoBidReason::Unjust => {
            "they say that this device has rejected a correct result of theirs".into()
        }
        NoBidReason::ProgramsRefused => {
            "they could not compile the last programs of this device".into()
        }
        NoBidReason::Silent => "they got no answer to earlier bids".into(),
        NoBidReason::Unreachable => "they cannot connect to this device".into(),
        NoBidReason::Busy => "they are busy with other jobs".into(),
        NoBidReason::NotDrawn => "others were drawn to bid".into(),
    }
}

fn remedy_of(reason: NoBidReason) -> &'static str {
    match reason {
        NoBidReason::Paused | NoBidReason::Hours | NoBidReason::Busy => {
            "wait, or connect to more peers"
        }
        NoBidReason::OnBattery => "wait until they are plugged in",
        NoBidReason::Denied => "ask them, or connect to more peers",
        NoBidReason::DiskFull | NoBidReason::JournalFailed => {
            "run `pocketmesh doctor` on them, or connect to more peers"
        }
        NoBidReason::OtherProfile => "use the same version of pocketmesh on all devices",
        NoBidReason::PriceTooLow => "raise `--max-price`",
        NoBidReason::BytesPriceTooLow => "raise `--per-gib`",
        NoBidReason::MemoryTooLarge => "lower `--memory`",
        NoBidReason::TimeTooLong => {
            "lower `--timeout`, or ask for `pocketmesh support --long-tasks`"
        }
        NoBidReason::Expired => "correct the clock that is wrong",
        NoBidReason::NoCredit => "it has to work for them first, or get their `pocketmesh support`",
        NoBidReason::Unjust | NoBidReason::Unreachable => "`pocketmesh doctor` checks this device",
        NoBidReason::ProgramsRefused | NoBidReason::Silent => "wait up to ten minutes",
        NoBidReason::NotDrawn => NOTHING,
    }
}

/// A neighbour does not meet a requirement of the job.
pub fn unfit(unmet: &Comparison) -> Finding {
    let remedy = match unmet.found {
        Some(_) => "require less, or connect to more peers",
        None => "`pocketmesh peers list --wide` shows what this device has measured",
    };
    Finding::new("requirement", format!("they do not meet {unmet}"), remedy)
}
