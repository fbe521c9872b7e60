//! Moves a data folder to another network, as long as it has never met a peer.
//!
//! The journal's hashes depend on the network in which the folder was created. The folder keeps
//! that name, so the journal is never rewritten, and the owner's jobs and results stay.

use crate::{
    DEFAULT_NETWORK, EditError, Home, config,
    folder::{FIRST_NETWORK, Folder, NETWORK},
};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_store::{FolderLock, journal::BoxError};

/// Notes that the owner has named the network in which the folder is. For the default network,
/// the settings would not show that.
pub fn confirm_network(home: &Home) -> Result<(), EditError> {
    if home.config().network == DEFAULT_NETWORK && !Folder(home.dir()).has(FIRST_NETWORK) {
        write_name(home, FIRST_NETWORK, home.first_network())?;
    }
    Ok(())
}

/// `has_met_peers` is asked only if the folder is in another network than `wanted`.
pub fn change_network(
    lock: &FolderLock,
    wanted: &str,
    has_met_peers: fn(&Home, &FolderLock) -> Result<bool, BoxError>,
) -> Result<Home, EditError> {
    config::check_network(wanted).map_err(|error| EditError::Value(error.to_string()))?;
    let folder = Folder(lock.path());
    let mut home = Home::read(lock.path().into())?;
    let actual = folder.network(NETWORK, &home.config().network)?;
    if actual != wanted {
        if has_met_peers(&home, lock).map_err(EditError::History)? {
            return Err(EditError::Settled {
                dir: home.dir().into(),
                actual,
                wanted: wanted.into(),
            });
        }
        write_name(&home, FIRST_NETWORK, home.first_network())?;
        write_name(&home, NETWORK, wanted)?;
    }
    if home.config().network != wanted {
        home.change_setting("network", Some(wanted))?;
    }
    confirm_network(&home)?;
    Ok(home)
}

fn write_name(home: &Home, file: &str, network: &str) -> Result<(), EditError> {
    let path = home.dir().join(file);
    atomic_file::replace(&path, network.as_bytes(), Access::Owner)
        .map_err(|error| EditError::Io(path, error))
}
