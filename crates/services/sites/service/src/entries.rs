//! What sites keep in the data folder.

use pocketmesh_home::layout::{Backup, Check, Entry, Quota, Restore};
use pocketmesh_sites::check;

pub const ALL: &[Entry] = &[FOLDER, ACME];

/// An old copy would bring an old head back.
pub const FOLDER: Entry = Entry {
    name: "sites/",
    contents: "your sites with their words, and the sites that your edge serves",
    bound: "`edge.space` for others ([sites](sites.md#1-names-and-heads))",
    quota: Quota::Own,
    backup: Backup::LeftOut {
        remedy: "`pocketmesh site recover` brings yours back from their words; publishers \
            send theirs again",
    },
    restore: Restore::Kept,
    checks: &[
        Check {
            files: "sites/own/*",
            read: check::own_file,
            remedy: "move it away, restart the daemon, and run `pocketmesh site recover` \
                with your site recovery phrase",
        },
        Check {
            files: "sites/edge/*",
            read: check::edge_file,
            remedy: "remove it, and restart the daemon; the publisher sends the site again",
        },
    ],
};

/// An edge without these keys opens a new account, and orders its certificates again.
pub const ACME: Entry = Entry {
    name: "sites/acme/",
    contents: "the accounts of your edge at certificate authorities, and its certificates",
    bound: "",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Kept,
    checks: &[Check {
        files: "sites/acme/*/*",
        read: check::acme_file,
        remedy: "remove it; the edge gets a new account or certificate when it needs one",
    }],
};
