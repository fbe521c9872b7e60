//! Why stored files wait or are at risk, and why this device keeps nothing for others.

use pocketmesh_api::declare;

declare! {
    NO_STORAGE = "no_storage":
        "this device has no storage",
        "begin with `pocketmesh storage init`, or bring yours back with `pocketmesh storage \
         recover`";
    NOT_FOUND = "not_found":
        "nothing is stored under that path",
        "`pocketmesh storage ls` lists the stored files";
    INVALID = "invalid": "the request cannot succeed as it is", "change it as the message says";
    NOT_KEPT = "not_kept":
        "no peer in reach keeps anything for these words",
        "check them and the network, or name a keeper with `--from`";
    READ_ONLY = "read_only":
        "this device only reads the storage, for example because another has restored it",
        "make it the writer with `pocketmesh storage recover`";
    OFFLINE = "offline":
        "your rules keep this device offline, so nothing is sent, read or paid",
        "see `pocketmesh status --why`";
    DISK_FULL = "disk_full": "the disk of this device is full", "free some space";
    DISK_FAILED = "disk_failed":
        "the disk of this device has failed",
        "check the folder `storage` in the data folder, and restart the daemon";
    NO_KEEPERS = "no_keepers":
        "too few peers give space, or a chosen one does not answer",
        "have three peers run `pocketmesh keep space SIZE`, or name keepers with `pocketmesh \
         storage with`";
    NO_QUORUM = "no_quorum":
        "fewer than two thirds of the keepers take new data, so it waits on this device",
        "check the network and the keepers, or replace them with `pocketmesh storage check \
         --replace`";
    RELAY_LIMIT = "relay_limit":
        "the relay between this device and a keeper has used up its daily allowance",
        "wait, or ask its owner to raise `provide.relay_per_peer`";
    LOST = "lost":
        "files are lost or damaged at the keepers",
        "`pocketmesh storage sync` names them, and `pocketmesh storage put` sends them again";
    UNCONFIRMED = "unconfirmed":
        "the keepers answer, but too few of them have all their shards",
        "run `pocketmesh storage sync` on the writing device, which names lost files";
    UNREADABLE = "unreadable":
        "too few keepers answer, so some files cannot be read now",
        "get one of the silent keepers back online";
    GRACE_ENDING = "grace_ending":
        "the keepers have not been paid for a long time, or are leaving",
        "keep the custodian online, and see `pocketmesh wallet balance` there";
    KEEPER_GOES = "keeper_goes":
        "a keeper has lost data or is leaving, and is replaced as soon as another peer has room",
        "if this stays, have one more peer run `pocketmesh keep space SIZE`";
    KEEPER_REFILLED = "keeper_refilled":
        "a keeper is whole again after a loss, and is replaced as soon as another peer has room",
        "to keep it, name your keepers again with `pocketmesh storage with`";
    KEEPER_LATE = "keeper_late":
        "a keeper has not answered yet, so its copy is not counted",
        "run `pocketmesh storage check`, which waits for it";
    KEEPER_SILENT = "keeper_silent":
        "a keeper does not answer, and is replaced if that lasts for `rent.patience`",
        "if it is gone, run `pocketmesh storage check --replace`";
    KEEPER_AWAY = "keeper_away":
        "a keeper has not answered for three days",
        "ask its owner, or run `pocketmesh storage check --replace`";
    KEEPER_BEHIND = "keeper_behind":
        "a keeper lacks shards, which the custodian sends",
        "keep the custodian online";
    KEEPER_FULL = "keeper_full":
        "a keeper has no more room for you",
        "ask its owner for more `keep space` or for `keep allow`, or add keepers";
    ONE_PLACE = "one_place":
        "several keepers share a network or an owner, and may be lost together",
        "add keepers elsewhere";
    STRANGERS_ONLY = "strangers_only":
        "the data depends on strangers, who may all be one person",
        "name keepers that you know with `pocketmesh storage with`";
    NO_CUSTODIAN = "no_custodian":
        "the copies are checked and repaired only while this device is on",
        "that is enough if you use it every week; otherwise let a device of yours that is always \
         on do it, with `pocketmesh fleet invite` and `pocketmesh storage custodian DEVICE`";
    CUSTODIAN_SILENT = "custodian_silent":
        "the custodian has not taken the storage",
        "check `pocketmesh fleet list` on both devices";
    RESTORE_NO_QUORUM = "restore_no_quorum":
        "a restore has heard too few keepers, so newer files may be missing",
        "get more of them online, and run `pocketmesh storage check`, which merges their files";
    HISTORIES_UNMERGED = "histories_unmerged":
        "the storage has two histories; this device reads both, but the keepers' states cover one",
        "run `pocketmesh storage check` on the writing device, which merges them";
    HISTORIES_MERGED = "histories_merged":
        "the storage had two histories, which are merged without a conflict",
        "if a copy of this data folder runs elsewhere, stop one of the two";
    HISTORIES_CONFLICT = "histories_conflict":
        "two histories are merged, and both had changed the same files",
        "see both versions with `pocketmesh storage ls --versions`, and fetch one with `get --at`";
    BACKUP_OVERDUE = "backup_overdue":
        "no run of a scheduled backup has succeeded for two intervals",
        "see `pocketmesh storage status`";
    BACKUP_FAILED = "backup_failed":
        "the last run of a scheduled backup has failed, for the cause that the message names",
        "mend that, and the daemon tries again";
    BACKUP_INCOMPLETE = "backup_incomplete":
        "the last run of a backup has left files out, has found none, or has met \
         stored files that are not its own",
        "run `pocketmesh storage backup` for its folder, which names all";
    BACKUP_UNFINISHED = "backup_unfinished":
        "a backup was interrupted or has failed before it had its snapshot",
        "run it again, or give it up with `pocketmesh storage cancel`";
    SNAPSHOT_HELD = "snapshot_held":
        "much of a folder has vanished or was replaced, so the snapshot before is held",
        "see `pocketmesh storage snapshots`; then fetch what you miss, and answer with \
         `pocketmesh storage snapshots accept`";
    SNAPSHOT_DAMAGED = "snapshot_damaged":
        "the keepers have lost files of a snapshot",
        "see `pocketmesh storage snapshots`; if the next run does not fix it, fetch what is \
         left, and delete it with `pocketmesh storage snapshots forget`";
    ALERT_FAILED = "alert_failed":
        "the command of `--on-alert` has failed",
        "try it in a shell, and set the schedule up again";
    BACKUP_VOID = "backup_void":
        "a schedule is a copy or damaged, and does not run",
        "run `pocketmesh storage schedule` for its folder again";
    S3_DOWN = "s3_down": "the daemon could not start to serve S3", "run `pocketmesh storage s3`";
    KEEPING_OFF = "keeping_off":
        "this device takes no data of others",
        "give space with `pocketmesh keep space SIZE`";
    KEEPING_RESTRICTED = "keeping_restricted":
        "peers that `provide.private` or the allow list excludes get no space here, and must move \
         their stored files elsewhere",
        "to make an exception, run `pocketmesh keep allow PEER`";
    LEAVING = "leaving":
        "this device is leaving: each locker goes when another keeper has it, or after 14 days",
        "keep the daemon running until then";
    PAUSED = "paused":
        "your rules pause this device, so its clients get no answer",
        "see `pocketmesh status --why`";
    SPACE_USED = "space_used":
        "all space for others is used",
        "give space with `pocketmesh keep space SIZE`";
    DISK_MISSING = "disk_missing":
        "the files that this device keeps are not in their folder, so clients get no answer",
        "mount their disk, or begin on another with `pocketmesh keep disk FOLDER`";
}
