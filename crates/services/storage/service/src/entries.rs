//! What storage keeps in the data folder.

use crate::daemon::{backups::record::Records, s3::Saved};
use pocketmesh_backup::{Schedule, put::Folders};
use pocketmesh_home::{
    Home,
    layout::{Backup, Check, Entry, Quota, Restore, read_json},
};
use pocketmesh_io::consent;
use pocketmesh_storage::check;
use std::{io, path::Path};

const FROM_WORDS: &str = "run `pocketmesh storage recover` with your storage recovery phrase";
const APPOINT_AGAIN: &str =
    "run `pocketmesh storage custodian` again on the device that owns the storage";
pub const SCHEDULE_AGAIN: &str =
    "run `pocketmesh storage schedule` for its folder again, or remove the file";

pub const ALL: &[Entry] = &[
    FOLDER,
    S3,
    SCHEDULES,
    BACKUP_RUNS,
    BEGUN_BACKUPS,
    SEEN_FILES,
    HELD_REMOVALS,
];

/// An old copy would bring an old head back, and lockers whose rental has ended.
pub const FOLDER: Entry = Entry {
    name: "storage/",
    contents: "your storage with its words, and the files that you keep for others",
    bound: "`keep.space` for others ([storage](storage.md))",
    quota: Quota::Own,
    backup: Backup::LeftOut {
        remedy: "`pocketmesh storage recover` brings yours back from its words; others \
            depend on their other keepers",
    },
    restore: Restore::Kept,
    checks: &[
        Check {
            files: "storage/own/key",
            read: check::own_key,
            remedy: FROM_WORDS,
        },
        Check {
            files: "storage/own/papers",
            read: check::papers,
            remedy: FROM_WORDS,
        },
        Check {
            files: "storage/custody/*/key",
            read: check::custody_key,
            remedy: APPOINT_AGAIN,
        },
        Check {
            files: "storage/custody/*/papers",
            read: check::papers,
            remedy: APPOINT_AGAIN,
        },
        Check {
            files: "storage/kept/*/papers",
            read: check::papers,
            remedy: "restart the daemon; the owner of the locker sends the file again at \
                its next visit",
        },
    ],
};

pub const S3: Entry = Entry {
    name: "storage/s3.json",
    contents: "the port and the keys of S3",
    bound: "",
    quota: Quota::Own,
    backup: Backup::LeftOut {
        remedy: "`pocketmesh storage s3` makes new ones",
    },
    restore: Restore::Kept,
    checks: &[Check {
        files: "storage/s3.json",
        read: read_json::<Saved>,
        remedy: "remove it, and run `pocketmesh storage s3` for new keys",
    }],
};

pub const SCHEDULES: Entry = Entry {
    name: "storage/schedules/",
    contents: "the folders that the daemon stores on a schedule",
    bound: "",
    quota: Quota::Own,
    backup: Backup::LeftOut {
        remedy: "`pocketmesh storage schedule` sets each up again",
    },
    restore: Restore::Kept,
    checks: &[Check {
        files: "storage/schedules/*",
        read: |file| read_schedule(file).map(drop),
        remedy: SCHEDULE_AGAIN,
    }],
};

pub const BACKUP_RUNS: Entry = Entry {
    name: "storage/runs.json",
    contents: "how the last run of each schedule has ended",
    bound: "",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Kept,
    checks: &[Check {
        files: "storage/runs.json",
        read: read_json::<Records>,
        remedy: "remove it, and each schedule runs after the next start",
    }],
};

/// The command line writes it.
pub const BEGUN_BACKUPS: Entry = Entry {
    name: "storage/begun/",
    contents: "the backups that are running or were interrupted",
    bound: "each goes with its snapshot, or with `storage cancel`",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Kept,
    checks: &[],
};

/// The command line writes it.
pub const SEEN_FILES: Entry = Entry {
    name: "storage/seen/",
    contents: "the files that `storage put` need not read again",
    bound: "32 bytes for each file, for 90 days ([backups](backups.md))",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Kept,
    checks: &[],
};

/// Releases without snapshots wrote it. Damage needs no check, because only its names count.
pub const HELD_REMOVALS: Entry = Entry {
    name: "storage/held/",
    contents: "the removals that backups of an earlier release held back",
    bound: "each goes with the first snapshot of its folder",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Kept,
    checks: &[],
};

pub fn read_schedule(file: &Path) -> io::Result<Schedule> {
    let text = consent::check(file)?.ok_or(io::ErrorKind::NotFound)?;
    Ok(serde_json::from_str(&text)?)
}

/// Where the runs of a data folder find their caches, and what they leave out.
pub fn folders(data_folder: &Path) -> Folders {
    Folders {
        seen: SEEN_FILES.path(data_folder),
        held: HELD_REMOVALS.path(data_folder),
        kept: FOLDER.path(data_folder).join("kept").canonicalize().ok(),
        is_data_folder: Home::is_data_folder,
    }
}
