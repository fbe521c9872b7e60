//! The disk on which a keeper has its lockers. All calls block. specs/protocol/storage.md §6.
//!
//! Their folder may be a link to another disk, or a mount point. Without that disk it looks as if
//! all were lost, and clients would fill the disk below with a second copy.

use pocketmesh_io::{Folder, atomic_file, files::unless_absent};
use pocketmesh_types::{LockerId, PeerId};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::{MetadataExt, symlink},
    path::{Path, PathBuf},
};

/// The folder of the lockers, and the files beside it that have its name with these extensions.
#[derive(Debug, Clone)]
pub struct Mount(PathBuf);

/// Has the inode number of the folder, while that holds a locker.
const INODE: &str = "inode";
/// The next link and the former folder, during a move.
const NEW: &str = "moving-to";
const OLD: &str = "moved-from";

impl Mount {
    pub fn new(folder: &Folder) -> Self {
        // Without a final slash, which would name the target of a link.
        Self(folder.path("").components().collect())
    }

    /// Where the lockers are, or should be.
    pub fn target(&self) -> PathBuf {
        fs::read_link(&self.0).unwrap_or_else(|_| self.0.clone())
    }

    /// False for a link to nothing, and for an empty folder in the place of one with lockers. A
    /// folder that its owner has emptied or deleted is present.
    pub fn is_present(&self) -> io::Result<bool> {
        let note = self.0.with_extension(INODE);
        let noted = unless_absent(fs::read(&note))?;
        let inode = unless_absent(fs::metadata(&self.0))?.map(|it| it.ino().to_string());
        match inode.map(String::into_bytes) {
            None if self.0.is_symlink() => return Ok(false),
            Some(inode) if noted.as_ref() == Some(&inode) => {}
            Some(_) if lockers(&self.0)?.is_empty() => return Ok(noted.is_none()),
            Some(inode) => {
                // A full disk must still serve reads.
                if let Err(error) = atomic_file::replace(&note, &inode, atomic_file::Access::Owner)
                {
                    tracing::debug!(%error, "failed to note the disk of the kept lockers");
                }
            }
            None => {}
        }
        if noted.is_some() && lockers(&self.0)?.is_empty() {
            self.remove(INODE)?;
        }
        Ok(true)
    }

    /// Moves the lockers into a folder of `me` within `disk`. Nobody may use them meanwhile. They
    /// stay where they are until the copy is whole.
    pub fn move_to(&self, disk: &Path, me: PeerId) -> io::Result<()> {
        self.recover()?;
        let disk = disk.canonicalize()?;
        // A folder of our own is absent from an empty mount point.
        let target = disk.join(format!("pocketmesh-{}", hex::encode(&me.0[..6])));
        let source = self.0.canonicalize().ok();
        if source
            .as_ref()
            .is_some_and(|it| *it == disk || *it == target)
        {
            return self.remove(INODE);
        }
        if source.as_ref().is_some_and(|it| disk.starts_with(it)) {
            return Err(io::Error::other("it is inside the folder that would move"));
        }
        atomic_file::create_folder(&target)?;
        let moved = lockers(&self.0)?;
        for locker in &moved {
            copy_folder(&self.0.join(locker), &target.join(locker))?;
        }

        let next = self.0.with_extension(NEW);
        atomic_file::create_folder(&self.0.with_file_name(""))?;
        self.remove(INODE)?;
        symlink(&target, &next)?;
        let linked = source.filter(|_| self.0.is_symlink());
        if !self.0.is_symlink() {
            unless_absent(atomic_file::rename(&self.0, &self.0.with_extension(OLD)))?;
        }
        atomic_file::rename(&next, &self.0)?;
        if let Some(former) = linked {
            moved
                .iter()
                .try_for_each(|it| fs::remove_dir_all(former.join(it)))?;
        }
        self.recover()
    }

    /// Finishes a move that a crash has interrupted after its copy.
    pub fn recover(&self) -> io::Result<()> {
        if unless_absent(fs::symlink_metadata(&self.0))?.is_none() {
            unless_absent(atomic_file::rename(&self.0.with_extension(NEW), &self.0))?;
        }
        self.remove(NEW)?;
        if self.0.is_symlink() && self.0.exists() {
            Folder::new(self.0.with_extension(OLD)).remove_all()?;
        }
        Ok(())
    }

    fn remove(&self, extension: &str) -> io::Result<()> {
        unless_absent(fs::remove_file(self.0.with_extension(extension))).map(drop)
    }
}

fn lockers(folder: &Path) -> io::Result<Vec<String>> {
    let ids = Folder::new(folder.into()).list::<LockerId>()?;
    Ok(ids.iter().map(LockerId::to_string).collect())
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    let target = Folder::new(to.into());
    target.create()?;
    // After a bind mount, two paths name one folder. Deleting the source would delete the copy.
    let identity = |path: &Path| fs::metadata(path).map(|it| (it.dev(), it.ino()));
    if identity(from)? == identity(to)? {
        return Err(io::Error::other("they are there already, by another path"));
    }
    for name in Folder::new(from.into()).list::<String>()? {
        let source = from.join(&name);
        if source.is_dir() {
            copy_folder(&source, &to.join(&name))?;
        } else {
            let mut copy = target.begin()?;
            io::copy(&mut File::open(source)?, &mut copy)?;
            target.finish(copy, &[], name)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A mount with one locker, and the path of a file of that.
    fn filled(dir: &Path) -> (Mount, PathBuf) {
        let kept = Folder::new(dir.join("kept"));
        let earlier = kept.child(LockerId::default()).child("earlier");
        earlier.create().unwrap();
        fs::write(earlier.path(1), "papers").unwrap();
        let mount = Mount::new(&kept);
        assert!(mount.is_present().unwrap());
        (mount, earlier.path(1))
    }

    #[test]
    fn an_empty_mount_point_is_missing_but_an_emptied_folder_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let (mount, _) = filled(dir.path());
        let away = dir.path().join("away");
        fs::rename(&mount.0, &away).unwrap();
        fs::create_dir(&mount.0).unwrap();
        assert!(!mount.is_present().unwrap());
        fs::rename(&away, &mount.0).unwrap();
        fs::remove_dir_all(mount.0.join(LockerId::default().to_string())).unwrap();
        assert!(mount.is_present().unwrap());
    }

    #[test]
    fn lockers_move_from_disk_to_disk_and_leave_no_copy() {
        let dir = tempfile::tempdir().unwrap();
        let (mount, file) = filled(dir.path());
        let me = PeerId([0; 32]);
        assert!(mount.move_to(&dir.path().join("absent"), me).is_err());
        assert!(mount.move_to(file.parent().unwrap(), me).is_err());
        for disk in ["a", "b", "b"].map(|name| dir.path().join(name)) {
            fs::create_dir_all(&disk).unwrap();
            mount.move_to(&disk, me).unwrap();
            assert!(mount.target().starts_with(disk.canonicalize().unwrap()));
            assert_eq!(fs::read(&file).unwrap(), b"papers");
        }
        assert!(!mount.0.with_extension(OLD).exists());
        let first = dir.path().join("a/pocketmesh-000000000000");
        assert_eq!(fs::read_dir(first).unwrap().count(), 0);

        // A crash between the two renames of a move.
        fs::rename(&mount.0, mount.0.with_extension(NEW)).unwrap();
        mount.recover().unwrap();
        assert!(file.exists());
        fs::remove_dir_all(mount.target()).unwrap();
        assert!(!mount.is_present().unwrap());
    }
}
