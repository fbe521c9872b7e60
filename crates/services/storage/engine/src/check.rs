//! Offline checks of single files, for `doctor`. Each reads its file as the daemon does, and writes
//! nothing. A missing file passes.

use crate::{
    format::{
        keys::{Keys, Secret},
        papers::Papers,
    },
    service::{KEY, OwnKey, load_papers},
};
use pocketmesh_io::Folder;
use pocketmesh_types::LockerId;
use std::{io, path::Path};

/// Checks the file with the words of the own locker.
pub fn own_key(path: &Path) -> io::Result<()> {
    let (folder, name) = Folder::split(path);
    folder.load::<OwnKey>(name).map(drop)
}

/// Checks the file with the mask of a locker in custody.
pub fn custody_key(path: &Path) -> io::Result<()> {
    let (folder, name) = Folder::split(path);
    folder.load::<Secret>(name).map(drop)
}

/// Checks the papers of any locker, with their signatures.
pub fn papers(path: &Path) -> io::Result<()> {
    let (folder, name) = Folder::split(path);
    match (folder.load::<Papers>(name)?, locker_of(path)) {
        (Some(_), Some(locker)) => load_papers(&folder, locker).map(drop),
        // If the key is damaged, `own_key` reports that.
        _ => Ok(()),
    }
}

/// The folder of another peer's locker is named by its id. The own id follows from the words.
fn locker_of(file: &Path) -> Option<LockerId> {
    let folder = file.parent()?;
    if let Ok(locker) = folder.file_name()?.to_str()?.parse() {
        return Some(locker);
    }
    let key: OwnKey = Folder::new(folder.into()).load(KEY).ok()??;
    Some(Keys::of(&key.words).locker())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::papers::{Deed, PAPERS};
    use pocketmesh_io::Words;
    use pocketmesh_types::PeerId;
    use pocketmesh_wire::Signed;

    #[test]
    fn altered_papers_and_an_emptied_key_are_damaged() {
        let words = Words::generate().unwrap();
        let keys = Keys::of(&words);
        let dir = tempfile::tempdir().unwrap();
        let own = Folder::new(dir.path().into());
        own.save(
            KEY,
            &OwnKey {
                words,
                is_frozen: false,
            },
        )
        .unwrap();
        for folder in [own.clone(), own.child(keys.locker())] {
            let deed = Deed {
                v: 1,
                term: 1,
                writer: PeerId([1; 32]),
                custodian: PeerId([1; 32]),
                chosen: Vec::new(),
            };
            let mut saved = Papers {
                deed: Signed::new(deed, &keys.signing),
                roster: None,
                head: None,
            };
            folder.create().unwrap();
            folder.save(PAPERS, &saved).unwrap();
            assert!(papers(&folder.path(PAPERS)).is_ok());
            saved.deed.body.term += 1;
            folder.save(PAPERS, &saved).unwrap();
            assert!(papers(&folder.path(PAPERS)).is_err());
        }
        assert!(own_key(&own.path(KEY)).is_ok());
        std::fs::write(own.path(KEY), "").unwrap();
        assert!(own_key(&own.path(KEY)).is_err());
        assert!(custody_key(&own.path(KEY)).is_err());
    }
}
