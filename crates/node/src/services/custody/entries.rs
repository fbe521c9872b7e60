//! What the custody of jobs keeps in the data folder.

use crate::home::layout::{Backup, Check, Entry, Quota, Restore, read_json};
use pocketmesh_types::{Hash, JobId};
use std::collections::BTreeMap;

pub const ALL: &[Entry] = &[TICKETS, PAUSED, CUSTODIANS];

pub const TICKETS: Entry = Entry {
    name: "custody-*.json",
    contents: "the tickets of the jobs that a member has handed over",
    bound: "one for each job ([custody](custody.md))",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[Check {
        files: "custody-*.json",
        read: read_json::<BTreeMap<Hash, JobId>>,
        remedy: "remove it; the member's jobs stay, and `pocketmesh job list` on this \
            device shows them",
    }],
};

pub const PAUSED: Entry = Entry {
    name: "custody-*.paused",
    contents: "empty; the jobs of this former member were paused",
    bound: "one for each former member",
    quota: Quota::Shared,
    backup: Backup::Needless,
    restore: Restore::Replaced,
    checks: &[],
};

pub const CUSTODIANS: Entry = Entry {
    name: "custodians/*/",
    contents: "the tickets of the jobs that you are handing over to a member",
    bound: "one for each job",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Kept,
    checks: &[],
};
