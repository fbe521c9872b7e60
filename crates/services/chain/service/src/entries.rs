//! What settlement on a chain keeps in the data folder.

use pocketmesh_home::layout::{Backup, CHAIN_SETTINGS, Check, Entry, Quota, Restore, read_json};
use pocketmesh_text::Limit;
use serde::de::IgnoredAny;
use std::{io, path::Path};
use zeroize::Zeroizing;

const TEXT: Limit = Limit {
    bytes: 1 << 20,
    of: "a key or settings",
    remedy: FROM_BACKUP,
};
const FROM_BACKUP: &str = "copy it from a backup";

pub const ALL: &[Entry] = &[PAYEES, FILES];

/// A worker whose address is forgotten could cash one debt twice.
pub const PAYEES: Entry = Entry {
    name: "chain/payees/*",
    contents: "the address at which a peer is paid",
    bound: "one for each payee",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[Check {
        files: "chain/payees/*",
        read: read_json::<String>,
        remedy: FROM_BACKUP,
    }],
};

/// Their types belong to `pocketmesh-chain`, which a build may lack. So the checks only read the syntax.
pub const FILES: Entry = Entry {
    name: "chain/*",
    contents: "the payment key, the vault, and vouchers",
    bound: "4,096 peers ([chain](chain.md#9-the-folder-and-the-api))",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Repaired,
    checks: &[
        Check {
            files: "chain/payment.key",
            read: read_key,
            remedy: "copy it from a backup: without it, your tokens are lost",
        },
        Check {
            files: CHAIN_SETTINGS,
            read: read_settings,
            remedy: FROM_BACKUP,
        },
        Check {
            files: "chain/*.json",
            read: read_json::<IgnoredAny>,
            remedy: "copy it from a backup, or move it away",
        },
    ],
};

fn read_key(path: &Path) -> io::Result<()> {
    let text = Zeroizing::new(read_text(path)?);
    let digits = text.trim().trim_start_matches("0x");
    if digits.len() == 64 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Ok(());
    }
    Err(io::ErrorKind::InvalidData.into())
}

fn read_settings(path: &Path) -> io::Result<()> {
    let settings: toml::Table = toml::from_str(&read_text(path)?).map_err(io::Error::other)?;
    if settings.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

fn read_text(path: &Path) -> io::Result<String> {
    pocketmesh_text::read_file(path, TEXT).map_err(io::Error::other)
}
