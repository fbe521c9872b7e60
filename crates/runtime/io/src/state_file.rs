//! A small JSON file that declares what happens when it is damaged.
//!
//! A missing file is no damage: it holds the default value. Saving never hides damage, so
//! `doctor` names it until the owner has acted.

use crate::{
    atomic_file::{self, Access},
    files::unless_absent,
};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// What [`StateFile::load`] does with a file that it cannot read or parse.
#[derive(Debug, Clone, Copy)]
pub enum OnDamage<T> {
    /// Warns, and returns the default. Only for state that limits nothing, such as statistics.
    /// The next save keeps the damaged file as `NAME.damaged`.
    Reset,
    /// Warns, and returns a value with which the device gives no more than with any other.
    Restrict {
        /// Makes that value.
        value: fn() -> T,
        /// Tells the owner how to lift the restriction.
        remedy: &'static str,
    },
    /// Fails.
    Refuse {
        /// Tells the owner how to go on.
        remedy: &'static str,
    },
}

/// A file that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{} is damaged ({cause}): {remedy}", path.display())]
pub struct Damage {
    /// The file to which the remedy applies.
    pub path: PathBuf,
    /// Its kind is [`io::ErrorKind::InvalidData`] if the file was read, but makes no sense.
    pub cause: io::Error,
    /// What the owner can do.
    pub remedy: &'static str,
}

impl From<Damage> for io::Error {
    fn from(damage: Damage) -> Self {
        Self::new(damage.cause.kind(), damage)
    }
}

/// The place and the policy of a state file. It caches nothing, and all its calls block.
#[derive(Debug, Clone)]
pub struct StateFile<T> {
    path: PathBuf,
    on_damage: OnDamage<T>,
}

impl<T: Serialize + DeserializeOwned + Default> StateFile<T> {
    /// Does not touch the disk.
    pub fn new(path: PathBuf, on_damage: OnDamage<T>) -> Self {
        Self { path, on_damage }
    }

    /// Where the file is, or will be after the first save.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the state, and writes nothing. Fails only under [`OnDamage::Refuse`].
    pub fn load(&self) -> Result<T, Damage> {
        self.read().or_else(|damage| {
            let substitute = match self.on_damage {
                OnDamage::Reset => T::default(),
                OnDamage::Restrict { value, .. } => value(),
                OnDamage::Refuse { .. } => return Err(damage),
            };
            tracing::warn!("{damage}");
            Ok(substitute)
        })
    }

    /// Reports damage under every policy. It needs no daemon, and writes nothing.
    pub fn check(&self) -> Result<(), Damage> {
        self.read()?;
        let path = self.damaged_path();
        if path.exists() {
            return Err(Damage {
                path,
                cause: io::Error::new(io::ErrorKind::InvalidData, "its state was reset"),
                remedy: "remove it",
            });
        }
        Ok(())
    }

    /// Saves the state durably. If the file is damaged, this fails and leaves it in place, except
    /// under [`OnDamage::Reset`]. So a restriction also holds after the next restart.
    pub fn save(&self, state: &T) -> io::Result<()> {
        if let Err(damage) = self.read() {
            // A failure to read, such as "too many open files", says nothing about the contents.
            let is_garbled = damage.cause.kind() == io::ErrorKind::InvalidData;
            match self.on_damage {
                OnDamage::Reset if is_garbled => fs::rename(&self.path, self.damaged_path())?,
                _ => return Err(damage.into()),
            }
        }
        self.overwrite(state)
    }

    /// Saves the state even over a damaged file. Call it when the owner has decided anew.
    pub fn overwrite(&self, state: &T) -> io::Result<()> {
        atomic_file::replace(&self.path, &serde_json::to_vec(state)?, Access::Owner)
    }

    fn read(&self) -> Result<T, Damage> {
        let bytes = unless_absent(fs::read(&self.path)).map_err(|error| self.damage(error))?;
        let Some(bytes) = bytes else {
            return Ok(T::default());
        };
        serde_json::from_slice(&bytes)
            .map_err(|error| self.damage(io::Error::new(io::ErrorKind::InvalidData, error)))
    }

    fn damage(&self, cause: io::Error) -> Damage {
        let remedy = match self.on_damage {
            OnDamage::Reset => "remove it, and its state begins anew",
            OnDamage::Restrict { remedy, .. } | OnDamage::Refuse { remedy } => remedy,
        };
        Damage {
            path: self.path.clone(),
            cause,
            remedy,
        }
    }

    fn damaged_path(&self) -> PathBuf {
        self.path.with_added_extension("damaged")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::TempDir;

    const RESTRICT: OnDamage<u8> = OnDamage::Restrict {
        value: || u8::MAX,
        remedy: "decide anew",
    };
    const REFUSE: OnDamage<u8> = OnDamage::Refuse {
        remedy: "decide anew",
    };

    fn state_file(on_damage: OnDamage<u8>) -> (TempDir, StateFile<u8>) {
        let folder = tempfile::tempdir().unwrap();
        let file = StateFile::new(folder.path().join("used.json"), on_damage);
        (folder, file)
    }

    #[test]
    fn a_missing_file_holds_the_default_until_it_is_saved() {
        for policy in [OnDamage::Reset, RESTRICT, REFUSE] {
            let (_folder, file) = state_file(policy);
            assert_eq!(file.load().unwrap(), 0);
            assert!(file.check().is_ok());
            file.save(&7).unwrap();
            assert_eq!(file.load().unwrap(), 7);
        }
    }

    #[test]
    fn damage_outlasts_saves_until_the_owner_decides_anew() {
        for (policy, loaded) in [(RESTRICT, Some(u8::MAX)), (REFUSE, None)] {
            let (_folder, file) = state_file(policy);
            fs::write(file.path(), "").unwrap();
            assert!(file.save(&7).is_err());
            assert_eq!(file.load().ok(), loaded);
            assert_eq!(file.check().unwrap_err().remedy, "decide anew");
            file.overwrite(&7).unwrap();
            assert_eq!(file.load().unwrap(), 7);
            assert!(file.check().is_ok());
        }
    }

    #[test]
    fn a_reset_is_reported_until_the_damaged_file_is_removed() {
        let (_folder, file) = state_file(OnDamage::Reset);
        fs::write(file.path(), "{").unwrap();
        assert_eq!(file.load().unwrap(), 0);
        file.save(&7).unwrap();
        fs::remove_file(file.check().unwrap_err().path).unwrap();
        assert!(file.check().is_ok());
        assert_eq!(file.load().unwrap(), 7);
    }

    #[test]
    fn an_unreadable_file_restricts_like_a_garbled_one() {
        let (_folder, file) = state_file(RESTRICT);
        fs::create_dir(file.path()).unwrap();
        assert_eq!(file.load().unwrap(), u8::MAX);
    }
}
