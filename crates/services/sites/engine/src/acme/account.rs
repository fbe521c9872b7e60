//! The file with the key of this edge's account at an authority.

use instant_acme::AccountCredentials;
use pocketmesh_io::{Folder, atomic_file};
use std::io;

/// No domain has this name.
pub const FILE: &str = "@account";
/// `doctor` names this file until the owner removes it.
pub const DAMAGED_FILE: &str = "@account.damaged";

/// Reads the account, and writes nothing.
pub fn load(folder: &Folder) -> io::Result<Option<AccountCredentials>> {
    let json = folder.load::<String>(FILE)?;
    json.map(|json| serde_json::from_str(&json).map_err(|_| folder.damaged(FILE)))
        .transpose()
}

/// Like [`load`], but makes room for a new account if the file is damaged. Otherwise the
/// certificates of an unattended edge would expire.
pub fn load_or_set_aside(folder: &Folder) -> io::Result<Option<AccountCredentials>> {
    match load(folder) {
        // Another failure, such as "too many open files", says nothing about the contents.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            atomic_file::rename(&folder.path(FILE), &folder.path(DAMAGED_FILE))?;
            tracing::warn!("{error}: the edge keeps it as {DAMAGED_FILE}, and opens a new account");
            Ok(None)
        }
        loaded => loaded,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::acme_file;
    use std::fs;

    #[test]
    fn a_damaged_account_is_kept_and_named_until_the_owner_removes_it() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(dir.path().into());
        folder.save(FILE, &"no account").unwrap();
        let bytes = fs::read(folder.path(FILE)).unwrap();
        assert!(acme_file(&folder.path(FILE)).is_err());

        assert!(load_or_set_aside(&folder).unwrap().is_none());
        assert_eq!(fs::read(folder.path(DAMAGED_FILE)).unwrap(), bytes);
        assert!(acme_file(&folder.path(DAMAGED_FILE)).is_err());

        folder.remove(DAMAGED_FILE).unwrap();
        assert!(acme_file(&folder.path(DAMAGED_FILE)).is_ok());
    }

    #[test]
    fn an_account_that_cannot_be_read_is_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(dir.path().into());
        folder.child(FILE).create().unwrap();
        assert!(load_or_set_aside(&folder).is_err());
        assert!(folder.path(FILE).exists());
    }
}
