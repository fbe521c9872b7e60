//! What studies keep in the data folder.

use pocketmesh_home::layout::{Backup, Check, Entry, Quota, Restore};
use pocketmesh_study::check;

pub const ALL: &[Entry] = &[FOLDER, REGISTER, PEOPLE, CONSENTS, TERMS, ROUNDS, OWN];

pub const FOLDER: Entry = Entry {
    name: "studies/",
    contents: "the files of studies",
    bound: "[studies](studies.md#6-on-disk)",
    quota: Quota::Own,
    backup: Backup::Copied,
    restore: Restore::Kept,
    checks: &[],
};

pub const REGISTER: Entry = Entry {
    name: "studies/data.json",
    contents: "the list of your data, with its budgets",
    bound: "",
    quota: Quota::Own,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "studies/data.json",
        read: check::register,
        remedy: "remove it, and add your data again from the same paths",
    }],
};

pub const PEOPLE: Entry = Entry {
    name: "studies/people/*",
    contents: "hashes by which other data with the same people is noticed",
    bound: "9 bytes for each row and person",
    quota: Quota::Own,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "studies/people/*",
        read: check::people,
        remedy: "restore a backup; or remove it, which forgets those who have left your files",
    }],
};

/// A restore ends them all. It cannot know whether the journal that it replaces still had all that
/// was spent.
pub const CONSENTS: Entry = Entry {
    name: "studies/consents/",
    contents: "your consents to studies",
    bound: "until `study leave`",
    quota: Quota::Own,
    backup: Backup::LeftOut {
        remedy: "`pocketmesh study join` gives a consent again",
    },
    restore: Restore::Replaced,
    checks: &[Check {
        files: "studies/consents/*",
        read: check::consent,
        remedy: "it counts as no consent: run `pocketmesh study join` again, or remove the \
            file",
    }],
};

pub const TERMS: Entry = Entry {
    name: "studies/terms/",
    contents: "the terms of the studies that you have joined",
    bound: "until `study leave`",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Replaced,
    checks: &[Check {
        files: "studies/terms/*",
        read: check::terms,
        remedy: "leave the study, and join it again",
    }],
};

/// An old copy could lack an answer that has left since. The daemon gives a damaged round up.
pub const ROUNDS: Entry = Entry {
    name: "studies/rounds/",
    contents: "your keys and your answer in the round that is under way",
    bound: "13 MB, until the round ends",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Replaced,
    checks: &[],
};

/// Holders answer each round once, so a study cannot repeat the rounds since a backup.
pub const OWN: Entry = Entry {
    name: "studies/own/*/",
    contents: "a study of yours, with its model and report",
    bound: "until `study rm`",
    quota: Quota::Own,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "studies/own/*/",
        read: check::own_study,
        remedy: "stop the daemon, and run `pocketmesh data-dir restore` with a backup, or remove \
            this folder",
    }],
};
