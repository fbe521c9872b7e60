//! What the custody of jobs keeps in the data folder.

use super::{account::Accounts, record::Records};
use pocketmesh_home::layout::{Backup, Check, Entry, Quota, Restore, read_json};
use pocketmesh_types::{Hash, JobId};
use std::collections::BTreeMap;

pub const ALL: &[Entry] = &[TICKETS, PAUSED, ACCOUNTS, STEPS, STEP_FOLDERS, CUSTODIANS];

pub const TICKETS: Entry = Entry {
    name: "custody-*.json",
    contents: "the tickets of the jobs that a member or a guest has handed over",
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
    contents: "empty; the jobs of this former member or guest were paused",
    bound: "one for each of them",
    quota: Quota::Shared,
    backup: Backup::Needless,
    restore: Restore::Replaced,
    checks: &[],
};

pub const ACCOUNTS: Entry = Entry {
    name: "guests.json",
    contents: "what the jobs of your guests have cost, and what they have reserved",
    bound: "256 jobs for each consent",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Kept,
    checks: &[Check {
        files: "guests.json",
        read: read_json::<Accounts>,
        remedy: "remove it at the custodian; each guest then has its whole budget again",
    }],
};

pub const STEPS: Entry = Entry {
    name: "steps.json",
    contents: "the job files that run detached here, and how they have ended",
    bound: "256 for each device or consent",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[Check {
        files: "steps.json",
        read: read_json::<Records>,
        remedy: "remove it; the jobs of the steps stay, and no further step begins",
    }],
};

pub const STEP_FOLDERS: Entry = Entry {
    name: "steps/",
    contents: "the inputs of these job files, and the results of their earlier steps",
    bound: "until their last step ends",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[],
};

pub const CUSTODIANS: Entry = Entry {
    name: "custodians/*/",
    contents: "the tickets of the jobs that you are handing over to a custodian, and the ids of detached steps",
    bound: "one for each job",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Kept,
    checks: &[],
};
