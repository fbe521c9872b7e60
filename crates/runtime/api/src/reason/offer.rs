//! What became of an offer that this device heard.

use super::NOTHING;
use crate::declare;

declare! {
    PAUSED = "paused":
        "this device was paused or switched off",
        "`pocketmesh status --why` checks your rules";
    ON_BATTERY = "on_battery":
        "this device ran on its battery",
        "`pocketmesh status --why` checks your rules";
    HOURS = "hours":
        "it was outside the hours that you have set",
        "`pocketmesh status --why` checks your rules";
    DENIED = "denied":
        "you do not admit the requester or the program",
        "see `pocketmesh deny list` and `pocketmesh allow list`";
    DISK_FULL = "disk_full":
        "this device ran out of disk space",
        "free some space, or reserve less with `pocketmesh config set storage.keep_free SIZE`";
    JOURNAL_FAILED = "journal_failed":
        "this device's journal has failed, so nobody could pay it",
        "`pocketmesh status` says why";
    OTHER_PROFILE = "other_profile":
        "the job needs another way to run programs",
        "use the newest version of pocketmesh";
    PRICE_TOO_LOW = "price_too_low":
        "the job paid less for fuel than this device asks",
        "ask less with `pocketmesh config set provide.price PRICE`";
    BYTES_PRICE_TOO_LOW = "bytes_price_too_low":
        "the job paid less for data than this device asks",
        "ask less with `pocketmesh config set provide.floor_per_gib PRICE`";
    MEMORY_TOO_LARGE = "memory_too_large":
        "a task could use more memory than it gets here",
        "share more memory with `pocketmesh config set provide.memory SIZE`";
    TIME_TOO_LONG = "time_too_long":
        "a stranger's task could take longer than you allow",
        "allow more with `pocketmesh config set provide.max_task_time TIME`";
    EXPIRED = "expired":
        "the offer was out of date by this device's clock",
        "correct the clock if it is wrong";
    NO_CREDIT = "no_credit":
        "the requester has no credit left here",
        "run `pocketmesh config set provide.unpaid idle`";
    UNJUST = "unjust": "the requester has rejected a correct result of this device", NOTHING;
    PROGRAMS_REFUSED = "programs_refused":
        "the requester had sent programs that could not be compiled",
        NOTHING;
    SILENT = "silent": "the requester had not answered earlier bids", NOTHING;
    UNREACHABLE = "unreachable":
        "this device could not connect to the requester",
        "`pocketmesh doctor` checks the connection";
    BUSY = "busy": "all cores were promised to others", NOTHING;
    NOT_DRAWN = "not_drawn": "others were drawn to bid", NOTHING;
    WON = "won": "this device won a lease", NOTHING;
    OUTBID = "outbid":
        "this device asked more than the job pays by the prices of the other bidders",
        "ask less with `pocketmesh config set provide.price PRICE`";
    LOST_DRAW = "lost_draw":
        "this device's price was low enough, but the job needed fewer workers, and the lot fell on \
         others",
        NOTHING;
    ABOVE_CEILING = "above_ceiling":
        "this device bid more than the job pays",
        "ask less with `pocketmesh config set provide.price PRICE`";
    LATE = "late": "the bid arrived after the auction had closed", NOTHING;
    SECOND_BID = "second_bid":
        "the requester already had a bid with this identity",
        "`pocketmesh doctor` says whether another device uses it";
    DISTRUSTED = "distrusted":
        "the requester says that this device, or one at its address, returned a wrong result or none",
        "`pocketmesh doctor` checks the sandbox";
    OPEN = "open": "nothing has been decided about the offer", NOTHING;
    UNANSWERED = "unanswered": "the requester did not answer the bid", NOTHING;
    RIGGED = "rigged":
        "the requester's account of the auction does not add up",
        "if that goes on, `pocketmesh deny add PEER`";
    NO_ROOM = "no_room":
        "this device won, but had no room for the program or its files",
        "allow more with `pocketmesh config set storage.quota SIZE`";
    NO_PROGRAM = "no_program":
        "this device won, but could not fetch or compile the program",
        "`pocketmesh doctor` checks the sandbox and the connection";
    UNPAID = "unpaid":
        "this device won, but left because the requester owes too much",
        "`pocketmesh wallet balance` shows the debts";
}
