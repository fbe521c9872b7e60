//! What the exit keeps in the data folder.

use crate::{plan::Plan, reasons};
use pocketmesh_home::layout::{Backup, Check, Entry, Quota, Restore, read_json};

pub const ALL: &[Entry] = &[FOLDER];

pub const PROXIES_REMEDY: &str = reasons::PROXIES_DAMAGED.remedy();

/// The owner may withdraw the consent after a backup.
pub const FOLDER: Entry = Entry {
    name: "exit/",
    contents: "the consent and the log of your exit, and kept proxies",
    bound: "32 MiB a day, for 31 days ([exits](exit.md))",
    quota: Quota::Own,
    backup: Backup::LeftOut {
        remedy: "`pocketmesh exit enable` turns the exit on again, and `proxy --keep` a proxy",
    },
    restore: Restore::Kept,
    checks: &[
        Check {
            files: "exit/consent",
            read: pocketmesh_exit::Consent::check_file,
            remedy: "the exit is off: run `pocketmesh exit enable` again, or remove the file",
        },
        Check {
            files: "exit/proxies.json",
            read: read_json::<Vec<Plan>>,
            remedy: PROXIES_REMEDY,
        },
    ],
};
