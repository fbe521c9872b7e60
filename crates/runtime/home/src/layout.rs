//! The entries of the data folder that belong to no service. specs/protocol/housekeeping.md.
//!
//! Each service declares its own in its `entries.rs`, and [`all`] has the whole list.
//! The files without which a folder does not open have no [`Check`]: opening it is their check.

pub(crate) mod entry;
mod pattern;

pub use entry::{Backup, Check, Damage, Entry, Quota, Restore, read_json};
pub use pattern::Pattern;

use crate::{Seed, services};
use pocketmesh_types::limits;
use pocketmesh_wire::{Strict, membership::Pass};
use std::{
    fs::File,
    io::{self, Read},
    path::Path,
    sync::LazyLock,
};

/// The file with which a data folder has joined a chain. That service declares its entry.
pub const CHAIN_SETTINGS: &str = "chain/settings.toml";

/// The entries of the core, and those of all services.
pub fn all() -> &'static [Entry] {
    static ALL: LazyLock<Vec<Entry>> = LazyLock::new(|| {
        let of_services = services::all().iter().flat_map(|service| service.entries);
        ALL_OF_CORE.iter().chain(of_services).copied().collect()
    });
    &ALL
}

pub const ALL_OF_CORE: &[Entry] = &[
    VERSION,
    KEY,
    NETWORK,
    FIRST_NETWORK,
    FLEET_KEY,
    MESH_PASS,
    MESH_KEY,
    CONFIG,
    DEVICE,
    DEVICE_LOG,
    JOURNAL,
    SEGMENTS,
    NEXT_JOURNAL,
    RESERVE,
    LOST_JOURNALS,
    RESULTS,
    BLOBS,
    INCOMING_BLOBS,
    PARTIAL_BLOBS,
    CLAIMS,
    PROOFS,
    NATIVE,
    GRANTS,
    KNOWN_MEMBERS,
    OLD_TRUST,
    LENT_TIME,
    MEASURES,
    ADDRESSES,
    RESET_FILES,
    INDEX,
    DAMAGED_INDEXES,
    CACHE,
    LOG,
    OLD_LOG,
    LOCK,
    SOCKET,
    SOCKET_PATH,
    API_URL,
    API_TOKEN,
    LOGIN_PAGE,
    METRICS_TOKEN,
    MODELS_TOKEN,
    TOLD_PORT,
    MODELS_URL,
    MODELS_OWN_PORT,
    LOST_AND_FOUND,
    PARTIAL_RESTORE,
    RESTORING,
    BEFORE_RESTORE,
];

/// No daemon opens a folder without it, so a backup and a restore write it last.
pub const VERSION: Entry = Entry {
    name: "version",
    contents: "the version of the folder",
    bound: "",
    quota: Quota::Shared,
    backup: Backup::CopiedInTurn,
    restore: Restore::Replaced,
    checks: &[],
};

pub const KEY: Entry = identity("identity.key", "the key of this peer");

pub const NETWORK: Entry = identity("network", "the name of its network");

pub const FIRST_NETWORK: Entry = identity(
    "network.first",
    "the network in which it was created, if it has moved, or its owner has named `main`",
);

pub const FLEET_KEY: Entry = Entry {
    name: "fleet.key",
    contents: "the key of the fleet, on the device that began it",
    bound: "",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "fleet.key",
        read: read_key,
        remedy: "copy it from a backup; without it, the fleet cannot change",
    }],
};

pub const MESH_PASS: Entry = Entry {
    name: "mesh.pass",
    contents: "the pass with which this device has entered a closed mesh",
    bound: "",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "mesh.pass",
        read: |path| read_pass(path).map(drop),
        remedy: "copy it from a backup, or remove it and use `pocketmesh join` again",
    }],
};

pub const MESH_KEY: Entry = Entry {
    name: "mesh.key",
    contents: "the key of a closed mesh, on a device of its founder",
    bound: "",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "mesh.key",
        read: read_key,
        remedy: "`pocketmesh mesh recover` makes it again from the twelve words",
    }],
};

pub const CONFIG: Entry = Entry {
    name: "config.toml",
    contents: "the settings",
    bound: "",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "config.toml",
        read: read_config,
        remedy: "correct it with `pocketmesh config edit`",
    }],
};

pub const DEVICE: Entry = Entry {
    name: "device.json",
    contents: "the mode of `provide`, and today's traffic",
    bound: "",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Kept,
    checks: &[Check {
        files: "device.json",
        read: read_json::<pocketmesh_device::Saved>,
        remedy: "choose the mode again with `pocketmesh provide auto` or `provide never`",
    }],
};

pub const DEVICE_LOG: Entry = Entry {
    name: "device-log.json",
    contents: "starts, pauses, kills and hours of work, for `doctor --report`",
    bound: "500 events",
    quota: Quota::Shared,
    backup: Backup::Needless,
    restore: Restore::Kept,
    checks: &[Check {
        files: "device-log.json",
        read: read_json::<pocketmesh_device::log::Log>,
        remedy: "remove it; the daemon begins a new one",
    }],
};

/// Each start checks its hashes, and so does `ledger audit`.
pub const JOURNAL: Entry = Entry {
    name: "journal",
    contents: "credit, the fleet, the members of a closed mesh, spent privacy budgets, and the state of jobs",
    bound: "§2, and [journal](journal.md)",
    quota: Quota::Shared,
    backup: Backup::CopiedInTurn,
    restore: Restore::Replaced,
    checks: &[],
};

pub const SEGMENTS: Entry = Entry {
    name: "journal.#",
    contents: "old segments, with the history of payments",
    bound: "a tenth of the quota; 256 MiB if that is more and there is room",
    quota: Quota::Shared,
    backup: Backup::CopiedInTurn,
    restore: Restore::Replaced,
    checks: &[],
};

pub const NEXT_JOURNAL: Entry = derived("journal.next", "a checkpoint that is being written");

pub const RESERVE: Entry = local("journal.reserve", "space for the journal on a full disk");

pub const LOST_JOURNALS: Entry = Entry {
    name: "journal-lost-#/",
    contents: "the old segments of a journal that was missing",
    bound: "until the owner removes it (§7)",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[],
};

/// Results and blobs are too large for a [`Check`]. `data-dir backup` and `blob gc --check` read them.
pub const RESULTS: Entry = Entry {
    name: "results/",
    contents: "the outcome of each task, and its short outputs",
    bound: "§6",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[],
};

pub const BLOBS: Entry = Entry {
    name: "blobs/",
    contents: "programs, inputs and long outputs",
    bound: "§3",
    quota: Quota::Rest,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[],
};

pub const INCOMING_BLOBS: Entry = Entry {
    name: "blobs/incoming/",
    contents: "blobs that are being added",
    bound: "§3",
    quota: Quota::Rest,
    backup: Backup::Needless,
    restore: Restore::Replaced,
    checks: &[],
};

pub const PARTIAL_BLOBS: Entry = Entry {
    name: "blobs/partial/",
    contents: "blobs that are being fetched",
    bound: "§3",
    quota: Quota::Rest,
    backup: Backup::Needless,
    restore: Restore::Replaced,
    checks: &[],
};

pub const CLAIMS: Entry = Entry {
    name: "claims/",
    contents: "claims that may still be refuted",
    bound: "256 MiB",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[],
};

pub const PROOFS: Entry = Entry {
    name: "proofs/",
    contents: "proofs of fraud",
    bound: "512 MiB ([proofs](proofs.md))",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[],
};

pub const NATIVE: Entry = Entry {
    name: "native/",
    contents: "the log, folders and Python environments of native tasks",
    bound: "32 MiB of [log](native.md)",
    quota: Quota::Own,
    backup: Backup::LeftOut {
        remedy: "each Python environment is installed again when a task needs it",
    },
    restore: Restore::Kept,
    checks: &[],
};

/// The owner may withdraw a consent after a backup.
pub const GRANTS: Entry = Entry {
    name: "grants/",
    contents: "your consents for single devices",
    bound: "a file for each ([grants](grants.md))",
    quota: Quota::Shared,
    backup: Backup::LeftOut {
        remedy: "`pocketmesh trust`, `lend` and `native allow` give a consent again",
    },
    restore: Restore::Kept,
    checks: &[],
};

pub const KNOWN_MEMBERS: Entry = Entry {
    name: "members.json",
    contents: "the owner of each device of a closed mesh, when the grants were last reviewed",
    bound: "about 200 bytes for each device",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "members.json",
        read: read_json::<pocketmesh_protocol::grants::Known>,
        remedy: "remove it, and check `pocketmesh grants table`",
    }],
};

pub const OLD_TRUST: Entry = Entry {
    name: "trust/",
    contents: "the trusted devices, until a folder of version 10 is upgraded",
    bound: "",
    backup: Backup::LeftOut {
        remedy: "`pocketmesh trust` gives it again",
    },
    ..GRANTS
};

pub const LENT_TIME: Entry = Entry {
    name: "lent.json",
    contents: "the time that this device has lent and borrowed",
    bound: "a number for each borrower and trusted lender",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "lent.json",
        read: read_json::<serde_json::Map<String, serde_json::Value>>,
        remedy: "remove it; the count begins anew",
    }],
};

pub const MEASURES: Entry = Entry {
    name: "measures.json",
    contents: "measurements of other peers, and the processor time given",
    bound: "2,048 peers and the neighbours; 30 days ([factors](factors.md))",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "measures.json",
        read: read_json::<serde_json::Map<String, serde_json::Value>>,
        remedy: "remove it; the daemon measures again",
    }],
};

pub const ADDRESSES: Entry = Entry {
    name: "addresses.json",
    contents: "where each member of a closed mesh was last on the internet",
    bound: "256 members",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "addresses.json",
        read: read_json::<Vec<pocketmesh_network::SignedListing>>,
        remedy: "remove it; the next member that connects sends the addresses again",
    }],
};

pub const RESET_FILES: Entry = Entry {
    checks: &[Check {
        files: "*.json.damaged",
        read: |_| Err(io::ErrorKind::InvalidData.into()),
        remedy: "its state has begun anew: remove the file",
    }],
    ..local("*.json.damaged", "a damaged file whose state was reset")
};

pub const INDEX: Entry = derived("index/", "what can be rebuilt, and the ages of results");

pub const DAMAGED_INDEXES: Entry = derived("index.damaged-#/", "an index that did not open");

pub const CACHE: Entry = local(
    "cache/",
    "compiled programs, if the user has no cache folder",
);

pub const LOG: Entry = local("daemon.log", "the log, up to 1 MiB");

pub const OLD_LOG: Entry = local("daemon.log.old", "the MiB before that");

pub const LOCK: Entry = local("lock", "the id of the process that uses the folder");

pub const SOCKET: Entry = local("api.sock", "the socket of the control API");

pub const SOCKET_PATH: Entry = local("api.path", "the path of the socket, if it is elsewhere");

pub const API_URL: Entry = local("api.url", "the address of the API over HTTP");

pub const API_TOKEN: Entry = local("api.token", "the token for every request");

pub const LOGIN_PAGE: Entry = local("login.html", "the last link that `open` gave a browser");

pub const METRICS_TOKEN: Entry = published("metrics.token", "the token for metrics");

pub const MODELS_TOKEN: Entry = published("models.token", "the token for OpenAI's clients");

pub const TOLD_PORT: Entry = published("models.port", "the port that these clients were told");

pub const MODELS_URL: Entry = local("models.url", "the address of the port for models alone");

pub const MODELS_OWN_PORT: Entry = published("models.own-port", "that port, once it was printed");

pub const LOST_AND_FOUND: Entry = local("lost+found/", "the file system's, at the top of a disk");

pub const PARTIAL_RESTORE: Entry = Entry {
    name: "restore.partial/",
    contents: "a backup that `data-dir restore` is copying",
    bound: "until the next restore",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Kept,
    checks: &[],
};

/// No daemon opens the folder while this exists.
pub const RESTORING: Entry = Entry {
    name: "restoring/",
    contents: "the files that `data-dir restore` is exchanging",
    bound: "until the restore has ended",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Kept,
    checks: &[],
};

pub const BEFORE_RESTORE: Entry = Entry {
    name: "before-restore-#/",
    contents: "what a restore has replaced",
    bound: "until the owner removes it",
    quota: Quota::Own,
    backup: Backup::Needless,
    restore: Restore::Kept,
    checks: &[],
};

/// Something that means nothing in another place or at another time.
const fn local(name: &'static str, contents: &'static str) -> Entry {
    Entry {
        name,
        contents,
        bound: "",
        quota: Quota::Shared,
        backup: Backup::Needless,
        restore: Restore::Kept,
        checks: &[],
    }
}

/// Something that follows from the journal, and would contradict an older one.
const fn derived(name: &'static str, contents: &'static str) -> Entry {
    Entry {
        restore: Restore::Replaced,
        ..local(name, contents)
    }
}

/// A small file on which the journal's hashes depend.
const fn identity(name: &'static str, contents: &'static str) -> Entry {
    Entry {
        backup: Backup::Copied,
        ..derived(name, contents)
    }
}

/// A value that other programs have in their settings. If it is damaged, a start makes a new one.
const fn published(name: &'static str, contents: &'static str) -> Entry {
    Entry {
        backup: Backup::Copied,
        ..local(name, contents)
    }
}

fn read_key(path: &Path) -> io::Result<()> {
    Seed::read(path).map(drop).map_err(io::Error::other)
}

fn read_config(path: &Path) -> io::Result<()> {
    let text = pocketmesh_text::read_file(path, crate::config::FILE).map_err(io::Error::other)?;
    crate::Config::parse(&text)
        .map(drop)
        .map_err(io::Error::other)
}

pub(super) fn read_pass(path: &Path) -> io::Result<Pass> {
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take(limits::PASS_BYTES_MAX as u64 + 1);
    file.read_to_end(&mut bytes)?;
    let is_whole = |pass: &Pass| {
        let mut statements = pass.statements.iter();
        statements.all(|statement| statement.is_genuine(&pass.mesh, &Strict))
    };
    let pass = Pass::decode(&bytes).filter(is_whole);
    pass.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "it is damaged"))
}
