//! What the relay keeps in the data folder.

use pocketmesh_home::layout::{Backup, Check, Entry, Quota, Restore, read_json};

pub const ALL: &[Entry] = &[COUNTS];

pub const COUNTS: Entry = Entry {
    name: "relay.json",
    contents: "what this peer has relayed today",
    bound: "4,096 peers and prefixes ([relays](nat.md))",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Kept,
    checks: &[Check {
        files: "relay.json",
        read: read_json::<pocketmesh_network::RelayDay>,
        remedy: "stop the daemon and remove it; today's limits then begin again",
    }],
};
