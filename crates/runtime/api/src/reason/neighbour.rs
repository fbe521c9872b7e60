//! Why other peers take a job, or do not.
//!
//! Numbers and names in the sentences are examples. The daemon reports the real ones.

use super::{ASK_WORKERS, NOTHING};
use crate::declare;

declare! {
    PAUSED = "paused": "their owners do not let them work now", "wait, or connect to more peers";
    ON_BATTERY = "on_battery": "they run on their batteries", "wait until they are plugged in";
    HOURS = "hours": "it is outside the hours in which they work", "wait, or connect to more peers";
    DENIED = "denied":
        "their owners do not admit this device or this program",
        "ask them, or connect to more peers";
    DISK_FULL = "disk_full":
        "their disks are full",
        "run `pocketmesh doctor` on them, or connect to more peers";
    JOURNAL_FAILED = "journal_failed":
        "their journals have failed, so that nobody could pay them",
        "run `pocketmesh doctor` on them, or connect to more peers";
    OTHER_PROFILE = "other_profile":
        "they run programs in another way",
        "use the same version of pocketmesh on all devices";
    PRICE_TOO_LOW = "price_too_low":
        "they ask at least 1200 nano-credits per gigafuel, and the job pays up to 1000",
        "raise `--max-price`";
    BYTES_PRICE_TOO_LOW = "bytes_price_too_low":
        "they ask at least 30000 nano-credits per GiB, and the job pays 25000",
        "raise `--per-gib`";
    MEMORY_TOO_LARGE = "memory_too_large":
        "a task may use 1 GiB of memory, and they allow at most 64 MiB",
        "lower `--memory` if the tasks need less, or ask them to raise `provide.memory`";
    TIME_TOO_LONG = "time_too_long":
        "a task may take 10 min 00 s, and they allow strangers at most 1 min 00 s",
        "lower `--timeout`, or ask them to raise `provide.max_task_time`";
    EXPIRED = "expired":
        "the offer is out of date by their clocks, which differ from this device's by 2 h 00 min",
        "correct the clock that is wrong; in a closed mesh, `pocketmesh mesh members` compares them";
    NO_CREDIT = "no_credit":
        "they have no trust left for this device",
        "it has to work for them first, or get their `pocketmesh support`";
    UNJUST = "unjust":
        "this device has caught them with a wrong result, so they no longer work for it",
        "`pocketmesh reputation list` shows more; if many say so, run `pocketmesh doctor`";
    PROGRAMS_REFUSED = "programs_refused":
        "they could not compile the last programs of this device",
        "wait up to ten minutes";
    SILENT = "silent": "they got no answer to earlier bids", "wait up to ten minutes";
    UNREACHABLE = "unreachable":
        "they cannot connect to this device",
        "`pocketmesh doctor` checks this device";
    BUSY = "busy": "they are busy with other jobs", "wait, or connect to more peers";
    NOT_DRAWN = "not_drawn": "others were drawn to bid", NOTHING;
    WON = "won": "they bid, and won a lease", NOTHING;
    OUTBID = "outbid": "they asked more than the job pays by the prices of the other bidders", NOTHING;
    LOST_DRAW = "lost_draw":
        "their price was low enough, but the job needed fewer workers, and the lot fell on others",
        NOTHING;
    ABOVE_CEILING = "above_ceiling": "they bid more than the job pays", "raise `--max-price`";
    LATE = "late":
        "they bid after the auction had closed; the next one waits longer for a slow line",
        NOTHING;
    SECOND_BID = "second_bid": "they bid twice, and only the first bid counts", NOTHING;
    DISTRUSTED = "distrusted":
        "they or others at their address have returned a wrong result, or failed to deliver",
        "`pocketmesh reputation list` shows more";
    OPEN = "open": "they have bid, and the auction is still open", NOTHING;
    UNANSWERED = "unanswered":
        "they bid, but had left or were no longer needed when the auction ended",
        NOTHING;
    NO_ROOM = "no_room":
        "they won, but have no room for the program or its files",
        "give the job smaller files";
    NO_PROGRAM = "no_program":
        "they won, but could not fetch or compile the program",
        "try the program with `pocketmesh exec`";
    UNPAID = "unpaid":
        "they won, but left because this device owes them too much",
        "`pocketmesh wallet balance` shows the debts";
    WORKING = "working": "they work on this job", NOTHING;
    HIRED = "hired": "they are hired, but compute nothing for this job", ASK_WORKERS;
    WILLING = "willing": "they would bid if the job were offered to them now", NOTHING;
    NO_REPLY = "no_reply":
        "they are connected, but did not reply",
        "ask again, or run `pocketmesh doctor` on them";
    DENIED_HERE = "denied_here": "you have denied them", "see `pocketmesh deny list`";
    REQUIREMENT = "requirement":
        "they do not meet `country=DE` (found: unknown)",
        "`pocketmesh peers list --wide` shows what this device has measured";
}
