//! The large files that earlier tasks have fetched whole, as a layer below the daemon's file
//! system. specs/protocol/sent.md §2.
//!
//! The kernel reads those at the speed of the disk. The layer is made before anybody knows whether
//! they are still the owner's. So the file system above it lets through only those that the owner
//! lists in the same version, and hides the others.

use super::{Found, Kind};
use crate::files::{self, Temporary};
use pocketmesh_types::Hash;
use std::{
    collections::BTreeMap, fs::Permissions, io, os::unix::fs::PermissionsExt, path::Path,
    sync::Arc, time::UNIX_EPOCH,
};

pub struct Layer {
    folder: Temporary,
    /// All of its places: the files with their versions, and the folders.
    places: BTreeMap<String, Option<Hash>>,
    /// Tell the cache what is in use. They go after the folder.
    uses: Vec<Arc<()>>,
}

#[cfg_attr(
    not(target_os = "linux"),
    expect(dead_code, reason = "only Linux mounts")
)]
impl Layer {
    pub(super) fn new(parent: &Path, usage: Arc<()>) -> io::Result<Self> {
        Ok(Self {
            folder: Temporary::new_in(parent)?,
            places: BTreeMap::new(),
            uses: vec![usage],
        })
    }

    /// Adds a file, unless another one is in its way.
    pub(super) fn link(
        &mut self,
        place: &str,
        version: Hash,
        file: &Path,
        usage: &Arc<()>,
    ) -> io::Result<()> {
        let above = || place.match_indices('/').map(|(end, _)| &place[..end]);
        let is_file = |place| matches!(self.places.get(place), Some(Some(_)));
        if self.places.contains_key(place) || above().any(is_file) {
            return Ok(());
        }
        files::hard_link(self.path(), place.as_ref(), file)?;
        self.places
            .extend(above().map(|folder| (folder.into(), None)));
        self.places.insert(place.into(), Some(version));
        self.uses.push(Arc::clone(usage));
        Ok(())
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// The names in one of its folders.
    pub fn names_in<'a>(&'a self, folder: &'a str) -> impl Iterator<Item = &'a str> {
        self.places.keys().filter_map(move |place| {
            let (parent, name) = place.rsplit_once('/').unwrap_or(("", place));
            (parent == folder).then_some(name)
        })
    }

    /// Whether it has the file that the owner has listed at a place. If so, that gets the listed mode
    /// and time.
    pub fn shows(&self, place: &str, listed: &Found) -> bool {
        let set_attributes = || {
            let file = files::open(self.path(), place.as_ref())?;
            let time = UNIX_EPOCH.checked_add(listed.modified);
            file.set_modified(time.ok_or(io::ErrorKind::InvalidData)?)?;
            // The daemon must be able to read it.
            file.set_permissions(Permissions::from_mode((listed.mode & 0o777) | 0o400))
        };
        let Kind::File(Some(version)) = listed.kind else {
            return false;
        };
        self.places.get(place) == Some(&Some(version.id)) && set_attributes().is_ok()
    }
}
