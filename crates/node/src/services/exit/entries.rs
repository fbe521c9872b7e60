//! What the exit keeps in the data folder.

use crate::home::layout::{Backup, Check, Entry, Quota, Restore};

pub const ALL: &[Entry] = &[FOLDER];

/// The owner may withdraw the consent after a backup.
pub const FOLDER: Entry = Entry {
    name: "exit/",
    contents: "the consent and the log of your exit",
    bound: "32 MiB a day, for 31 days ([exits](exit.md))",
    quota: Quota::Own,
    backup: Backup::LeftOut {
        remedy: "`pocketmesh exit enable` turns the exit on again",
    },
    restore: Restore::Kept,
    checks: &[Check {
        files: "exit/consent",
        read: pocketmesh_exit::Consent::check_file,
        remedy: "the exit is off: run `pocketmesh exit enable` again, or remove the file",
    }],
};
