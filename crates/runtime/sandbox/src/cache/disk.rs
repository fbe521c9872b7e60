//! Compiled programs on disk, so that a restart need not compile them again.
//!
//! Loading machine code executes it. The cache therefore reads only files that this user's daemon
//! wrote: the directory has mode 0700 and its files 0600. A checksum over program and engine
//! detects damage and mix-ups. Anything wrong counts as a miss. Code from elsewhere enters only
//! with a hash that this binary expects.

use super::compiled_file::{CacheKey, CompiledFile, CompiledFileWriter};
use super::{Artifact, Needs};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

/// The size of all files together, except the newest: some thousand programs of ordinary size.
const DIRECTORY_BYTES_MAX: u64 = 1 << 30;

/// The directory of compiled programs, limited in size.
pub(crate) struct DiskCache {
    directory: PathBuf,
    /// Makes the names of temporary files unique.
    written: AtomicU64,
}

impl DiskCache {
    /// Opens the directory. `None` if it cannot be used: then programs are compiled again after a
    /// restart, which is slower but not wrong.
    pub(crate) fn open(directory: &Path) -> Option<Self> {
        Self::make_private(directory)
            .inspect_err(|error| {
                let path = directory.display();
                tracing::warn!(%path, %error, "compiled programs are not kept");
            })
            .ok()?;
        Some(Self {
            directory: directory.into(),
            written: AtomicU64::new(0),
        })
    }

    /// Creates the directory if it is missing, and makes sure that only this user can write to it.
    fn make_private(directory: &Path) -> io::Result<()> {
        fs::create_dir_all(directory)?;
        #[cfg(unix)]
        {
            use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
            // If somebody else owns the directory, they could put code into it. For root, changing
            // the mode would succeed all the same.
            if fs::metadata(directory)?.uid() != rustix::process::geteuid().as_raw() {
                return Err(io::Error::other("it belongs to another user"));
            }
            fs::set_permissions(directory, fs::Permissions::from_mode(0o700))?;
        }
        Ok(())
    }

    /// The program as this engine compiled it; `None` if it is missing or damaged.
    pub(crate) fn get(&self, key: CacheKey) -> Option<CompiledFile> {
        match CompiledFile::open(key, &self.path(key)) {
            Ok(stored) => Some(stored),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                let program = key.id.short();
                tracing::warn!(%program, %error, "compiled program damaged, compiling again");
                None
            }
        }
    }

    /// Starts writing a compiled program. If the directory cannot be written to, the program goes
    /// to an unnamed file instead.
    pub(crate) fn incoming(&self, key: CacheKey, needs: Needs) -> io::Result<CompiledFileWriter> {
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        let temporary = self
            .directory
            .join(format!("{}-{number}.tmp", std::process::id()));
        self.prune()
            .and_then(|()| CompiledFileWriter::named(key, needs, temporary, self.path(key)))
            .or_else(|error| {
                key.warn_not_kept(&error);
                CompiledFileWriter::unnamed(key, needs)
            })
    }

    /// Deletes a program that turned out to be damaged.
    #[cfg(unix)]
    pub(crate) fn remove(&self, key: CacheKey) {
        drop(fs::remove_file(self.path(key)));
    }

    /// Reads a program into memory, for an engine in this process.
    pub(crate) fn read(&self, key: CacheKey) -> Option<Artifact> {
        self.get(key)?.read().ok()
    }

    /// Stores a program that an engine in this process has compiled.
    pub(crate) fn put(&self, key: CacheKey, artifact: &Artifact) {
        let write = |mut incoming: CompiledFileWriter| {
            incoming
                .write(&artifact.code)
                .and_then(|()| incoming.finish())
        };
        if let Err(error) = self.incoming(key, artifact.needs).and_then(write) {
            key.warn_not_kept(&error);
        }
    }

    /// Removes the oldest files until the rest fits. This also removes abandoned temporary files.
    fn prune(&self) -> io::Result<()> {
        let mut files: Vec<(SystemTime, u64, PathBuf)> = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            // Another daemon that uses the same directory may have removed the file.
            if let Ok(metadata) = entry.metadata() {
                files.push((metadata.modified()?, metadata.len(), entry.path()));
            }
        }
        files.sort_unstable();
        let mut bytes: u64 = files.iter().map(|(_, len, _)| len).sum();
        for (_, len, path) in files {
            if bytes <= DIRECTORY_BYTES_MAX {
                break;
            }
            drop(fs::remove_file(path));
            bytes -= len;
        }
        Ok(())
    }

    fn path(&self, CacheKey { engine, id }: CacheKey) -> PathBuf {
        let engine = pocketmesh_types::Hash(engine.0).short();
        self.directory.join(format!("{id}-{engine}.compiled"))
    }
}
