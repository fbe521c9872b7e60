//! The whole consent to an exit: its own file, and its friends in the table of grants.

use crate::entries::FOLDER;
use pocketmesh_exit::Consent;
use pocketmesh_home::grants::{Kind, Rows, Table};
use pocketmesh_home::services::Change;
use std::{collections::BTreeSet, io, path::Path};

/// The consent in the data folder `dir`.
pub fn read(dir: &Path) -> Consent {
    with_friends(&FOLDER.path(dir), &Table::of(dir).read())
}

/// Replaces it. A friend can be taken off the list even on a full disk.
pub fn write(dir: &Path, consent: &Consent) -> io::Result<()> {
    let friends = consent.friends.iter().map(|&it| (it, it.short()));
    Table::of(dir).set_devices((Kind::Exit, ""), &friends.collect())?;
    let folder = FOLDER.path(dir);
    let rest = Consent {
        friends: BTreeSet::new(),
        ..consent.clone()
    };
    match Consent::check(&folder).is_ok() && Consent::read(&folder) == rest {
        true => Ok(()),
        false => rest.write(&folder),
    }
}

pub fn with_friends(folder: &Path, rows: &Rows) -> Consent {
    Consent {
        friends: rows.devices(Kind::Exit, "").into_keys().collect(),
        ..Consent::read(folder)
    }
}

/// Version 11 has moved the friends into the table of grants.
pub fn upgrade(dir: &Path, change: Change<'_>) -> io::Result<()> {
    if !matches!(change, Change::Upgrade { to: 11 }) {
        return Ok(());
    }
    let folder = FOLDER.path(dir);
    let mut consent = Consent::read(&folder);
    let friends = std::mem::take(&mut consent.friends);
    if friends.is_empty() {
        return Ok(());
    }
    let named = friends.into_iter().map(|peer| (peer, peer.short()));
    Table::of(dir).set_devices((Kind::Exit, ""), &named.collect())?;
    consent.write(&folder)
}
