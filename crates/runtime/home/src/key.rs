//! `identity.key`: the 32 bytes that make this peer what it is. `fleet.key`, if there is one, has
//! the same form. Only their owner can read the files, and the bytes are wiped from memory after
//! use.

use pocketmesh_blobs::store::read_up_to;
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_types::{PeerId, text::quoted};
use pocketmesh_wire::{Key, Signer};
use std::fs::File;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

const SEED_BYTES: usize = 32;

/// The seed of a key, such as this peer's identity. Dropping it wipes its memory.
pub struct Seed(Zeroizing<[u8; SEED_BYTES]>);

/// Why the key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// Other users can read the file, so they may know the key.
    #[error(
        "the key {path} can be read by others (mode {mode:03o}): run `chmod 600 {word}` if you \
         trust these users; mount a file system that keeps no modes with `umask=077`",
        path = .0.display(),
        word = quoted(&.0.to_string_lossy()),
        mode = .1
    )]
    TooOpen(PathBuf, u32),
    #[error(
        "the key {} is damaged: it needs exactly {SEED_BYTES} bytes; restore it from a backup",
        .0.display()
    )]
    Damaged(PathBuf),
    /// The journal was written with another key, or for another network.
    #[error(
        "the key {} does not match the journal beside it: restore the key from a backup; if the \
         journal is that of another peer or network, put this peer's own back",
        .0.display()
    )]
    Unmatched(PathBuf),
    #[error("the key {} exists already", .0.display())]
    Exists(PathBuf),
    #[error("{} is not an intact key: name a file from `pocketmesh key export`", .0.display())]
    NotExported(PathBuf),
    #[error("failed to get random numbers from the system: {0}")]
    NoRandomness(getrandom::Error),
    #[error("failed to use the key {path}: {error}", path = .0.display(), error = .1)]
    Io(PathBuf, #[source] io::Error),
}

impl Seed {
    /// The raw bytes, from which a signing key is built. The caller has to wipe its copy.
    pub fn bytes(&self) -> &[u8; SEED_BYTES] {
        &self.0
    }

    /// The public key, which is the id of the peer with this identity.
    pub fn peer(&self) -> PeerId {
        Key::from_seed(&self.0).peer()
    }

    /// Draws a new seed and writes it to `path`, where no file may exist.
    pub(super) fn create(path: &Path) -> Result<Self, KeyError> {
        let seed = Self::draw()?;
        write_secret(path, seed.bytes())?;
        Ok(seed)
    }

    pub(super) fn draw() -> Result<Self, KeyError> {
        let mut seed = Zeroizing::new([0; SEED_BYTES]);
        getrandom::fill(&mut *seed).map_err(KeyError::NoRandomness)?;
        Ok(Self(seed))
    }

    pub(super) fn from_hex(digits: &str) -> Option<Self> {
        let mut seed = Zeroizing::new([0; SEED_BYTES]);
        hex::decode_to_slice(digits, &mut *seed).ok()?;
        Some(Self(seed))
    }

    /// Reads the seed at `path`.
    pub(super) fn read(path: &Path) -> Result<Self, KeyError> {
        let io_error = |error| KeyError::Io(path.into(), error);
        let file = File::open(path).map_err(io_error)?;
        let mode = file.metadata().map_err(io_error)?.permissions().mode() & 0o777;
        if mode & 0o077 != 0 {
            return Err(KeyError::TooOpen(path.into(), mode));
        }
        // One byte more than a key has, because a longer file is damaged too.
        let mut bytes = Zeroizing::new([0; SEED_BYTES + 1]);
        let read = read_up_to(&mut &file, &mut *bytes).map_err(io_error)?;
        match bytes.first_chunk::<SEED_BYTES>() {
            Some(seed) if read == SEED_BYTES => Ok(Self(Zeroizing::new(*seed))),
            _ => Err(KeyError::Damaged(path.into())),
        }
    }
}

impl std::fmt::Debug for Seed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Seed({:?})", self.peer())
    }
}

/// Writes a new file that only its owner can read.
pub(super) fn write_secret(path: &Path, secret: &[u8]) -> Result<(), KeyError> {
    atomic_file::create(path, secret, Access::Owner).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => KeyError::Exists(path.into()),
        _ => KeyError::Io(path.into(), error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, Permissions};

    #[test]
    fn a_key_is_read_back_as_it_was_made() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("identity.key");
        let made = Seed::create(&path).expect("made");
        assert_eq!(Seed::read(&path).expect("read").bytes(), made.bytes());
        assert_eq!(
            fs::metadata(&path).expect("there").permissions().mode() & 0o777,
            0o600
        );
        assert!(made.peer().to_string().starts_with("12D3KooW"));
        assert!(!format!("{made:?}").contains(&format!("{:?}", made.bytes())));
    }

    #[test]
    fn a_key_is_never_overwritten() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("identity.key");
        let peer = Seed::create(&path).expect("made").peer();
        assert!(matches!(Seed::create(&path), Err(KeyError::Exists(_))));
        assert_eq!(Seed::read(&path).expect("read").peer(), peer);
    }

    #[test]
    fn a_key_that_others_can_read_is_refused() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("identity.key");
        Seed::create(&path).expect("made");
        for mode in [0o640, 0o604, 0o660] {
            fs::set_permissions(&path, Permissions::from_mode(mode)).expect("set");
            let error = Seed::read(&path).expect_err("too open");
            assert!(
                error.to_string().contains(&format!("mode {mode:03o}")),
                "{error}"
            );
        }
    }

    #[test]
    fn a_damaged_key_is_refused() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("identity.key");
        for length in [0, 31, 33, 100_000] {
            fs::write(&path, vec![7; length]).expect("written");
            fs::set_permissions(&path, Permissions::from_mode(0o600)).expect("set");
            assert!(
                matches!(Seed::read(&path), Err(KeyError::Damaged(_))),
                "{length}"
            );
        }
    }
}
