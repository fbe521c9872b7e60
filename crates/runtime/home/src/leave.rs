//! Takes a device out of its mesh. specs/protocol/membership.md §5.
//!
//! The journal's credit, rentals and members belong to one mesh. So the whole folder is set aside,
//! where it still works, and a new peer takes its place.

use crate::{EditError, Home, InitError, InitOptions};
use pocketmesh_io::atomic_file;
use std::{io, path::PathBuf};

/// The settings, or their tables, that describe the device and protect it.
const OF_THE_DEVICE: [&str; 13] = [
    "listen",
    "announce",
    "port_mapping",
    "mdns",
    "lookup_nodes",
    "frugal",
    "jobs",
    "provide",
    "rules",
    "deny",
    "storage",
    "sandbox",
    "api",
];

/// Why a device has not left, or has no new peer yet.
#[derive(Debug, thiserror::Error)]
pub enum LeaveError {
    #[error("cannot rename {dir} ({error}): use another --data-dir for another mesh", dir = .0.display(), error = .1)]
    Rename(PathBuf, #[source] io::Error),
    #[error(transparent)]
    Init(#[from] InitError),
    #[error(transparent)]
    Settings(#[from] EditError),
}

/// Where [`leave`] would put this folder.
pub fn place_after_leaving(home: &Home) -> PathBuf {
    let name = home.dir().file_name().unwrap_or_default().to_string_lossy();
    let network = &home.config().network;
    let mut places =
        (1..=u32::MAX).map(|nth| home.dir().with_file_name(format!("{name}.{network}-{nth}")));
    places
        .find(|it| it.symlink_metadata().is_err())
        .expect("no folder has that many names")
}

/// Call it while holding the folder's lock.
pub fn leave(home: Home) -> Result<(), LeaveError> {
    let mut settings = home.settings()?;
    settings.retain(|it| {
        let table = it.key.split('.').next().unwrap_or_default();
        it.value.is_some() && OF_THE_DEVICE.contains(&table)
    });
    atomic_file::rename(home.dir(), &place_after_leaving(&home))
        .map_err(|error| LeaveError::Rename(home.dir().into(), error))?;
    let mut new = Home::init(home.dir(), InitOptions::default())?;
    Ok(new.change_settings(settings.into_iter().map(|it| (it.key, it.value)))?)
}
