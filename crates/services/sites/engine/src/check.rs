//! Offline checks of single files, for `doctor`. Each reads its file as the daemon does, and writes
//! nothing. A missing file passes, and so does one whose name the daemon ignores.

use crate::{
    acme::{self, account},
    edge::{self, fleet, ports},
    publisher,
};
use pocketmesh_io::{Folder, Words};
use std::{io, path::Path};

/// Checks a file in `sites/own`: the words, or the key and the head of a site.
pub fn own_file(path: &Path) -> io::Result<()> {
    let (folder, name) = Folder::split(path);
    match name.parse() {
        Ok(site) => publisher::Saved::load(&folder, site).map(drop),
        Err(_) if name == publisher::WORDS => folder.load::<Words>(name).map(drop),
        Err(_) => Ok(()),
    }
}

/// Checks a file in `sites/edge`: the heads of an accepted site, the ports, or the fleet's sites.
pub fn edge_file(path: &Path) -> io::Result<()> {
    let (folder, name) = Folder::split(path);
    match name.parse() {
        Ok(site) => edge::Saved::load(&folder, site).map(drop),
        Err(_) if name == ports::FILE => folder.load::<ports::Given>(name).map(drop),
        Err(_) if name == fleet::FILE => fleet::FleetSites::load(&folder).map(drop),
        Err(_) => Ok(()),
    }
}

/// Checks a file of an authority in `sites/acme`: the account, or the certificate of a domain.
pub fn acme_file(path: &Path) -> io::Result<()> {
    let (folder, name) = Folder::split(path);
    match name.parse() {
        Ok(domain) => acme::load_identity(&folder, &domain).map(drop),
        Err(_) if name == account::FILE => account::load(&folder).map(drop),
        Err(_) if name == acme::pause::FILE => acme::pause::load(&folder).map(drop),
        Err(_) if name == account::DAMAGED_FILE && path.exists() => Err(folder.damaged(name)),
        Err(_) => Ok(()),
    }
}
