//! Why this device earns something or nothing, for its owner.

use super::{CONNECT, Fate, NOTHING};
use pocketmesh_api::Finding;
use pocketmesh_types::NoBidReason;
use pocketmesh_wire::message::Standing;

/// A state of this device that no rule and no single offer explains.
#[derive(Debug, Clone, Copy)]
pub(crate) enum State {
    Disabled,
    Private,
    NoPeers,
    Working,
    ClockWrong,
    NoOffers,
}

impl State {
    /// Says it in words.
    pub(crate) fn finding(self) -> Finding {
        let (code, text, remedy) = match self {
            Self::Disabled => (
                "disabled",
                "sharing is switched off in the configuration",
                "run `pocketmesh config set provide.enabled true`",
            ),
            Self::Private => (
                "private",
                "this device works only for you and your fleet",
                "to share it, run `pocketmesh config set provide.private false`",
            ),
            Self::NoPeers => ("no_peers", "no peer is connected", CONNECT),
            Self::Working => ("working", "this device has work from others", NOTHING),
            Self::ClockWrong => (
                "clock_wrong",
                "this device's clock differs from those of other peers",
                "correct the clock",
            ),
            Self::NoOffers => (
                "no_offers",
                "this device has heard no offer lately",
                "leave it running, or connect to peers that have jobs",
            ),
        };
        Finding::new(code, text, remedy)
    }
}

/// What became of an offer at this device.
pub(crate) fn of_fate(fate: Fate) -> Finding {
    let (text, remedy) = match fate {
        Fate::Refused(refusal) => return of_refusal(refusal.reason),
        Fate::Open => ("nothing has been decided about the offer", NOTHING),
        Fate::Ranked(Standing::Won) => ("this device won a lease", NOTHING),
        Fate::Ranked(Standing::TooDear) => (
            "this device bid, but others deliver for less",
            "ask less with `pocketmesh config set provide.price PRICE`",
        ),
        Fate::Ranked(Standing::NotDrawn) => (
            "this device bid, but the seats were drawn for others",
            NOTHING,
        ),
        Fate::Ranked(Standing::AboveCeiling) => (
            "this device bid more than the job pays",
            "ask less with `pocketmesh config set provide.price PRICE`",
        ),
        Fate::Ranked(Standing::Late) => ("the bid arrived after the auction had closed", NOTHING),
        Fate::Ranked(Standing::SamePrefix) => (
            "another device of your network or relay bid first, and no seat was left at your price",
            NOTHING,
        ),
        Fate::Ranked(Standing::SecondBid) => (
            "the requester already had a bid with this identity",
            "`pocketmesh doctor` says whether another device uses it",
        ),
        Fate::Ranked(Standing::Distrusted) => (
            "the requester says that this device returned a wrong result, or none",
            "`pocketmesh doctor` checks the sandbox",
        ),
        Fate::Unanswered => ("the requester did not answer the bid", NOTHING),
        Fate::Rigged => (
            "the requester's account of the auction does not add up",
            "if that goes on, `pocketmesh deny add PEER`",
        ),
        Fate::NoRoom => (
            "this device won, but had no room for the program or its files",
            "allow more with `pocketmesh config set storage.quota SIZE`",
        ),
        Fate::NoProgram => (
            "this device won, but could not fetch or compile the program",
            "`pocketmesh doctor` checks the sandbox and the connection",
        ),
        Fate::Unpaid => (
            "this device won, but left because the requester owes too much",
            "`pocketmesh wallet balance` shows the debts",
        ),
    };
    Finding::new(fate.code(), text, remedy)
}

/// Why this device did not bid for an offer.
pub fn of_refusal(reason: NoBidReason) -> Finding {
    let (text, remedy) = match reason {
        NoBidReason::Paused => (
            "this device was paused or switched off",
            "`pocketmesh status --why` checks your rules",
        ),
        NoBidReason::OnBattery => (
            "this device ran on its battery",
            "`pocketmesh status --why` checks your rules",
        ),
        NoBidReason::Hours => (
            "it was outside the hours that you have set",
            "`pocketmesh status --why` checks your rules",
        ),
        NoBidReason::Denied => (
            "you do not admit the requester or the program",
            "see `pocketmesh deny list` and `pocketmesh allow list`",
        ),
        NoBidReason::DiskFull => (
            "this device ran out of disk space",
            "free some space, or reserve less with `pocketmesh config set storage.keep_free SIZE`",
        ),
        NoBidReason::JournalFailed => (
            "this device's journal has failed, so nobody could pay it",
            "`pocketmesh status` says why",
        ),
        NoBidReason::OtherProfile => (
            "the job needs another way to run programs",
            "use the newest version of pocketmesh",
        ),
        NoBidReason::PriceTooLow => (
            "the job paid less for fuel than this device asks",
            "ask less with `pocketmesh config set provide.price PRICE`",
        ),
        NoBidReason::BytesPriceTooLow => (
            "the job paid less for data than this device asks",
            "ask less with `pocketmesh config set provide.floor_per_gib PRICE`",
        ),
        NoBidReason::MemoryTooLarge => (
            "a task could use more memory than it gets here",
            "share more memory with `pocketmesh config set provide.memory SIZE`",
        ),
        NoBidReason::TimeTooLong => (
            "a stranger's task could take longer than you allow",
            "allow more with `pocketmesh config set provide.max_task_time TIME`",
        ),
        NoBidReason::Expired => (
            "the offer was out of date by this device's clock",
            "correct the clock if it is wrong",
        ),
        NoBidReason::NoCredit => (
            "the requester has no credit left here",
            "run `pocketmesh config set provide.unpaid idle`",
        ),
        NoBidReason::Unjust => (
            "the requester has rejected a correct result of this device",
            NOTHING,
        ),
        NoBidReason::ProgramsRefused => (
            "the requester had sent programs that could not be compiled",
            NOTHING,
        ),
        NoBidReason::Silent => ("the requester had not answered earlier bids", NOTHING),
        NoBidReason::Unreachable => (
            "this device could not connect to the requester",
            "`pocketmesh doctor` checks the connection",
        ),
        NoBidReason::Busy => ("all cores were promised to others", NOTHING),
        NoBidReason::NotDrawn => ("others were drawn to bid", NOTHING),
    };
    Finding::new(reason.name(), text, remedy)
}
