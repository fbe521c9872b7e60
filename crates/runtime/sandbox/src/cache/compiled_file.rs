//! A compiled program in a file. It is written and read piece by piece, so the daemon never holds
//! it in memory.

use super::{Artifact, Fingerprint, Needs};
use crate::blob::Checked;
use pocketmesh_types::BlobId;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

/// The size of one file. A program of the largest size compiles to less.
const FILE_BYTES_MAX: u64 = 1 << 30;
const CHECKSUM_BYTES: usize = 32;
/// The checksum, what the program needs (8 bytes, little-endian), then the code.
const HEADER_BYTES: u64 = CHECKSUM_BYTES as u64 + 8;

/// Identifies a compiled program: the engine that made it, and the program's id.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CacheKey {
    pub(crate) engine: Fingerprint,
    pub(crate) id: BlobId,
}

impl CacheKey {
    /// A hasher that has been fed everything that the checksum covers before the code.
    fn hasher(self, needs: Needs) -> blake3::Hasher {
        let mut hasher = blake3::Hasher::new_derive_key("pocketmesh compiled program 2");
        hasher
            .update(&self.engine.0)
            .update(self.id.as_bytes())
            .update(&needs.to_bits().to_le_bytes());
        hasher
    }

    /// A cache that cannot be written to makes things slower, not wrong. So this is only logged.
    pub(super) fn warn_not_kept(self, error: &io::Error) {
        tracing::warn!(program = %self.id.short(), %error, "compiled program not kept");
    }
}

/// A compiled program in an open file. It stays readable after the cache has deleted the file.
#[derive(Debug)]
pub(crate) struct CompiledFile {
    key: CacheKey,
    needs: Needs,
    len: u64,
    checksum: [u8; CHECKSUM_BYTES],
    file: File,
}

impl CompiledFile {
    /// Opens a file of the cache and reads it once to verify the checksum.
    pub(super) fn open(key: CacheKey, path: &Path) -> io::Result<Self> {
        let mut file = File::open(path)?;
        let len = file
            .metadata()?
            .len()
            .checked_sub(HEADER_BYTES)
            .filter(|&len| (1..FILE_BYTES_MAX).contains(&len));
        let len = len.ok_or(io::ErrorKind::InvalidData)?;
        let mut checksum = [0; CHECKSUM_BYTES];
        let mut needs = [0; 8];
        file.read_exact(&mut checksum)?;
        file.read_exact(&mut needs)?;
        let needs = Needs::from_bits(u64::from_le_bytes(needs));
        let stored = Self {
            key,
            needs,
            len,
            checksum,
            file,
        };
        io::copy(&mut stored.code(), &mut io::sink())?;
        Ok(stored)
    }

    #[cfg(unix)]
    pub(crate) fn needs(&self) -> Needs {
        self.needs
    }

    /// The length of the code.
    #[cfg(unix)]
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Reads the program into memory.
    pub(super) fn read(&self) -> io::Result<Artifact> {
        let mut code = Vec::new();
        self.code().read_to_end(&mut code)?;
        Ok(Artifact {
            needs: self.needs,
            code,
        })
    }

    /// The code, whose checksum is verified again: the file may have been damaged since it was
    /// opened.
    pub(crate) fn code(&self) -> Checked<impl Read> {
        let from = ReadAt {
            file: &self.file,
            at: HEADER_BYTES,
        };
        Checked::new(self.len, from, self.key.hasher(self.needs), self.checksum)
    }
}

/// Reads a file from a position of its own, independent of other readers.
struct ReadAt<'a> {
    file: &'a File,
    at: u64,
}

impl Read for ReadAt<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        #[cfg(unix)]
        let read = std::os::unix::fs::FileExt::read_at(self.file, into, self.at)?;
        #[cfg(windows)]
        let read = std::os::windows::fs::FileExt::seek_read(self.file, into, self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

/// Writes a compiled program: to the cache under a temporary name, or to an unnamed file.
#[derive(Debug)]
pub(crate) struct CompiledFileWriter {
    key: CacheKey,
    needs: Needs,
    hasher: blake3::Hasher,
    file: File,
    /// The length of header and code so far, in bytes.
    written: u64,
    /// The temporary name, and the final one. `None` for an unnamed file.
    names: Option<(TemporaryFile, PathBuf)>,
}

impl CompiledFileWriter {
    /// Writes to an unnamed file, which disappears when it is closed.
    pub(crate) fn unnamed(key: CacheKey, needs: Needs) -> io::Result<Self> {
        Self::new(key, needs, unnamed()?, None)
    }

    /// Writes to `temporary`, which is renamed to `path` when the program is complete.
    pub(super) fn named(
        key: CacheKey,
        needs: Needs,
        temporary: PathBuf,
        path: PathBuf,
    ) -> io::Result<Self> {
        Self::new(
            key,
            needs,
            create(&temporary)?,
            Some((TemporaryFile(temporary), path)),
        )
    }

    fn new(
        key: CacheKey,
        needs: Needs,
        file: File,
        names: Option<(TemporaryFile, PathBuf)>,
    ) -> io::Result<Self> {
        let mut new = Self {
            key,
            needs,
            hasher: key.hasher(needs),
            file,
            written: 0,
            names,
        };
        // Room for the checksum, which is known only at the end.
        new.append(&[0; CHECKSUM_BYTES])?;
        new.append(&needs.to_bits().to_le_bytes())?;
        Ok(new)
    }

    /// Appends code.
    pub(crate) fn write(&mut self, code: &[u8]) -> io::Result<()> {
        self.hasher.update(code);
        self.append(code)
    }

    /// If the cache has no room, copies everything to an unnamed file and continues there.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if let Err(error) = self.file.write_all(bytes) {
            self.names
                .take()
                .map(|_| self.key.warn_not_kept(&error))
                .ok_or(error)?;
            let mut file = unnamed()?;
            io::copy(
                &mut ReadAt {
                    file: &self.file,
                    at: 0,
                }
                .take(self.written),
                &mut file,
            )?;
            file.write_all(bytes)?;
            self.file = file;
        }
        self.written += bytes.len() as u64;
        Ok(())
    }

    /// Writes the checksum and gives the file its final name.
    pub(crate) fn finish(self) -> io::Result<CompiledFile> {
        let Self {
            key,
            needs,
            hasher,
            mut file,
            written,
            names,
        } = self;
        let checksum = *hasher.finalize().as_bytes();
        file.seek(SeekFrom::Start(0))?;
        file.write_all(&checksum)?;
        if let Some((temporary, path)) = names {
            fs::rename(&temporary.0, path).unwrap_or_else(|error| key.warn_not_kept(&error));
        }
        Ok(CompiledFile {
            key,
            needs,
            len: written - HEADER_BYTES,
            checksum,
            file,
        })
    }
}

/// The name of a temporary file. Dropping this deletes the file, unless it has been renamed.
#[derive(Debug)]
struct TemporaryFile(PathBuf);

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.0));
    }
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true);
    #[cfg(unix)]
    {
        use std::os::unix::fs::OpenOptionsExt as _;
        options.mode(0o600);
    }
    options.open(path)
}

/// Opens a file without a name, which disappears when it is closed.
#[cfg(target_os = "linux")]
pub(crate) fn unnamed() -> io::Result<File> {
    let flags = rustix::fs::MemfdFlags::CLOEXEC | rustix::fs::MemfdFlags::ALLOW_SEALING;
    match rustix::fs::memfd_create("pocketmesh", flags) {
        Err(rustix::io::Errno::NOSYS) => Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "this system lacks memfd_create, which came with Linux 3.17",
        )),
        made => Ok(made?.into()),
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn unnamed() -> io::Result<File> {
    static COUNT: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
    let number = COUNT.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    let path = std::env::temp_dir().join(format!(
        "pocketmesh-{}-{number}.compiled",
        std::process::id()
    ));
    let file = create(&path)?;
    fs::remove_file(path)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: CacheKey = CacheKey {
        engine: Fingerprint([1; 32]),
        id: BlobId(pocketmesh_types::Hash([2; 32])),
    };
    const NEEDS: Needs = Needs::from_bits(3);

    fn code_of(stored: &CompiledFile) -> Option<Vec<u8>> {
        stored.read().ok().map(|artifact| artifact.code)
    }

    #[test]
    fn a_program_reads_back_from_named_and_unnamed_files() {
        let directory = tempfile::tempdir().expect("a directory");
        let temporary = directory.path().join("temporary");
        let path = directory.path().join("path");
        let named =
            CompiledFileWriter::named(KEY, NEEDS, temporary.clone(), path.clone()).expect("a file");
        for mut incoming in [
            named,
            CompiledFileWriter::unnamed(KEY, NEEDS).expect("a file"),
        ] {
            incoming
                .write(b"co")
                .and_then(|()| incoming.write(b"de"))
                .expect("written");
            let stored = incoming.finish().expect("a program");
            assert_eq!(
                (code_of(&stored), stored.needs, stored.len),
                (Some(b"code".to_vec()), NEEDS, 4)
            );
        }
        assert!(path.exists() && !temporary.exists());
        let found = CompiledFile::open(KEY, &path).expect("whole");
        fs::remove_file(&path).expect("removed");
        assert_eq!(code_of(&found), Some(b"code".to_vec()), "it stays readable");
        let mut unfinished =
            CompiledFileWriter::named(KEY, NEEDS, temporary.clone(), path.clone()).expect("a file");
        unfinished.write(b"half").expect("written");
        drop(unfinished);
        assert!(!path.exists() && !temporary.exists());
    }

    #[test]
    fn damage_after_opening_is_detected() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("path");
        let mut incoming =
            CompiledFileWriter::named(KEY, NEEDS, directory.path().join("t"), path.clone())
                .expect("a file");
        incoming.write(b"code").expect("written");
        let stored = incoming.finish().expect("a program");
        let whole = fs::read(&path).expect("the file");
        for damaged in [
            [&whole[..whole.len() - 1], b"x"].concat(),
            whole[..whole.len() - 1].to_vec(),
        ] {
            fs::write(&path, damaged).expect("written");
            assert_eq!(code_of(&stored), None);
            assert!(CompiledFile::open(KEY, &path).is_err());
        }
        fs::write(&path, &whole).expect("written");
        assert_eq!(code_of(&stored), Some(b"code".to_vec()));
        assert!(
            CompiledFile::open(
                CacheKey {
                    engine: Fingerprint([2; 32]),
                    ..KEY
                },
                &path
            )
            .is_err(),
            "another engine's"
        );
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_full_disk_loses_the_cache_entry_but_not_the_program() {
        let directory = tempfile::tempdir().expect("a directory");
        let temporary = directory.path().join("temporary");
        let path = directory.path().join("path");
        let mut incoming =
            CompiledFileWriter::named(KEY, NEEDS, temporary.clone(), path.clone()).expect("a file");
        incoming.write(b"co").expect("written");
        // Writing to a file that is open for reading fails, as it would on a full disk.
        incoming.file = File::open(&temporary).expect("the same file");
        incoming.write(b"de").expect("written elsewhere");
        assert_eq!(
            code_of(&incoming.finish().expect("a program")),
            Some(b"code".to_vec())
        );
        assert!(!path.exists() && !temporary.exists());
    }
}
