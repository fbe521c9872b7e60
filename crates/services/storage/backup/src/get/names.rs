//! Finds stored names that are one name on the target's file system.
//!
//! File systems fold case, accents and trailing dots, each in its own way. So we ask the target: a
//! name clashes if it leads to a file, although its folder does not list it.

use std::{
    collections::HashSet,
    fs, io,
    path::{Path, PathBuf},
};

/// The places that are known to exist under exactly their names.
#[derive(Default)]
pub struct Names(HashSet<PathBuf>);

impl Names {
    /// Fails if a place that exists has another name in its folder.
    pub fn check(&mut self, place: &Path) -> io::Result<()> {
        if let Some(folder) = place.parent().filter(|_| !self.0.contains(place)) {
            for entry in fs::read_dir(folder)? {
                self.0.insert(entry?.path());
            }
        }
        if self.0.contains(place) {
            Ok(())
        } else {
            Err(clash(place))
        }
    }

    /// Creates a folder whose parent exists, unless it is there.
    pub fn create_folder(&mut self, place: &Path) -> io::Result<()> {
        match place.symlink_metadata() {
            Ok(there) if there.is_dir() => self.check(place),
            Ok(there) if there.is_symlink() => Err(io::Error::other(
                "a link is in the way; move it, or name another folder",
            )),
            Ok(_) => Err(in_the_way(place)),
            Err(_) => {
                fs::create_dir(place)?;
                self.0.insert(place.to_owned());
                Ok(())
            }
        }
    }
}

pub fn clash(place: &Path) -> io::Error {
    io::Error::other(format!(
        "{} clashes with another name on this file system; fetch it by itself, to another target",
        place.display()
    ))
}

/// Not even `--force` turns a folder into a file, or a file into a folder.
pub fn in_the_way(place: &Path) -> io::Error {
    io::Error::other(format!(
        "{} is in the way; move it, or name another target",
        place.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_its_folder_spells_otherwise_clashes() {
        let folder = tempfile::tempdir().unwrap();
        let mut names = Names::default();
        for (written, other) in [("IMG.JPG", "img.jpg"), ("notes", "notes.")] {
            fs::write(folder.path().join(written), "").unwrap();
            assert!(names.check(&folder.path().join(written)).is_ok());
            let error = names.check(&folder.path().join(other)).unwrap_err();
            assert!(error.to_string().contains("clashes"));
        }
    }
}
