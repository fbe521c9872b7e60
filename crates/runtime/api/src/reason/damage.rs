//! What the data folder has lost.

use crate::declare;

declare! {
    JOURNAL_LOST = "journal_lost":
        "the journal was missing at a start, so earlier jobs and balances are unknown",
        "stop the daemon and restore `journal` from a backup, or go on without it";
    JOURNAL_DAMAGED = "journal_damaged":
        "no job is known, because the journal cannot be used",
        "without a backup, stop the daemon and move `journal` and `index` out of the data folder: \
         results stay, and balances are lost";
    RESULTS_SET_ASIDE = "results_set_aside":
        "the data folder has results of jobs that the journal does not know",
        "restore the journal from a backup, or fetch each with `pocketmesh job get JOB -o DIR`";
    RESULTS_LOST = "results_lost":
        "the disk has lost results of a job, or they cannot be read",
        "`pocketmesh job rerun JOB --failed` computes them again";
    BLOB_LOST = "blob_lost":
        "the disk has lost a blob that you keep",
        "add its file again with `pocketmesh blob add`, or fetch it with `pocketmesh blob get`";
    MODE_DAMAGED = "mode_damaged":
        "the saved mode is damaged, so this device starts paused",
        "choose a mode again, such as `pocketmesh provide auto`";
}
