//! Resolves paths.
//!
//! A path starts at an open directory and never leads out of it. A path that begins with `/`, or
//! has too many `..`, is refused.

use super::Nodes;
use super::node::Ino;
use crate::wasi::errno::Errno;
use pocketmesh_types::limits;

/// Where a path leads: a name in a directory. Nothing needs to exist under that name.
#[derive(Debug, Clone, Copy)]
pub(in crate::wasi) struct Place<'a> {
    pub(in crate::wasi) directory: Ino,
    /// `None` if the path ends with `.` or `..` and so leads to the directory itself.
    pub(in crate::wasi) name: Option<&'a str>,
    /// Whether the path ends with `/`, and so can lead to a directory only.
    pub(in crate::wasi) slash: bool,
}

impl Nodes {
    /// Resolves `path`, starting at `base`.
    pub(in crate::wasi) fn resolve<'a>(
        &self,
        base: Ino,
        path: &'a str,
    ) -> Result<Place<'a>, Errno> {
        if path.is_empty() {
            return Err(Errno::Noent);
        }
        if path.starts_with('/') {
            return Err(Errno::Perm);
        }
        let slash = path.ends_with('/');
        let trimmed = path.trim_end_matches('/');
        let (directories, last) = trimmed.rsplit_once('/').unwrap_or(("", trimmed));
        let mut directory = base;
        let mut depth = 0;
        for name in directories.split('/') {
            directory = self.step(directory, name, &mut depth)?;
        }
        if last == "." || last == ".." {
            directory = self.step(directory, last, &mut depth)?;
            return Ok(Place {
                directory,
                name: None,
                slash,
            });
        }
        Ok(Place {
            directory,
            name: Some(last),
            slash,
        })
    }

    /// Follows one name. `depth` counts the directories below the start, so that `..` cannot leave
    /// it.
    fn step(&self, directory: Ino, name: &str, depth: &mut usize) -> Result<Ino, Errno> {
        let here = self.directory(directory)?;
        match name {
            "" | "." => Ok(directory),
            ".." => {
                *depth = depth.checked_sub(1).ok_or(Errno::Perm)?;
                Ok(here.parent)
            }
            _ => {
                *depth += 1;
                let next = self.child(directory, name)?.ok_or(Errno::Noent)?;
                self.directory(next).map(|_| next)
            }
        }
    }

    /// The entry of a directory with this name, if there is one.
    pub(in crate::wasi) fn child(&self, directory: Ino, name: &str) -> Result<Option<Ino>, Errno> {
        if name.len() > limits::NAME_BYTES_MAX {
            return Err(Errno::Nametoolong);
        }
        Ok(self.directory(directory)?.children.get(name).copied())
    }

    /// What exists at a place, if anything.
    pub(in crate::wasi) fn at(&self, place: &Place<'_>) -> Result<Option<Ino>, Errno> {
        let Some(name) = place.name else {
            return Ok(Some(place.directory));
        };
        let found = self.child(place.directory, name)?;
        if let Some(ino) = found.filter(|_| place.slash) {
            self.directory(ino)?;
        }
        Ok(found)
    }

    /// What `path` leads to, starting at `base`.
    pub(in crate::wasi) fn find(&self, base: Ino, path: &str) -> Result<Ino, Errno> {
        self.at(&self.resolve(base, path)?)?.ok_or(Errno::Noent)
    }
}
