//! The whole consent to an exit: its own file, and its friends in the table of grants.

use super::entries::FOLDER;
use crate::grants::{Kind, Rows, Table};
use pocketmesh_exit::Consent;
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

pub(super) fn with_friends(folder: &Path, rows: &Rows) -> Consent {
    Consent {
        friends: rows.devices(Kind::Exit, "").into_keys().collect(),
        ..Consent::read(folder)
    }
}
