//! A holder's data sets and consents on disk. Only the command line writes them, and damage to any
//! of them stops the answers. specs/protocol/studies.md §6.

mod overlaps;
mod register;
pub(crate) mod sealed;

pub use overlaps::{Overlaps, PeopleFolder};
pub use register::{AddError, Addition, Entry, Joined, Register};

use crate::{
    FOLDER, Invitation,
    table::Mapping,
    terms::{self, Terms, TermsError},
};
use pocketmesh_io::{
    OnDamage, StateFile,
    atomic_file::{self, Access},
    consent,
};
use pocketmesh_types::{DataId, StudyId};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

const REGISTER: &str = "data.json";
const CONSENTS: &str = "consents";
const TERMS: &str = "terms";
const ROUNDS: &str = "rounds";
const PEOPLE: &str = "people";

/// The folder of studies. All calls block, and nothing is cached.
#[derive(Debug, Clone)]
pub struct StudyFolder(PathBuf);

/// The owner's permission for one study to ask about one data set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consent {
    pub invitation: Invitation,
    pub data: DataId,
    #[serde(default, skip_serializing_if = "Mapping::is_empty")]
    pub mapping: Mapping,
}

/// Why the saved terms of a joined study cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SavedTermsError {
    #[error("its terms are damaged: leave it, and join again")]
    Damaged,
    #[error(transparent)]
    Refused(#[from] TermsError),
}

impl StudyFolder {
    /// The folder at this very path.
    pub fn at(folder: impl Into<PathBuf>) -> Self {
        Self(folder.into())
    }

    /// The folder of studies within the data folder `dir`.
    pub fn of(dir: &Path) -> Self {
        Self::at(dir.join(FOLDER))
    }

    /// The parent of the folders of all studies that this device coordinates.
    pub fn own(&self) -> PathBuf {
        self.0.join("own")
    }

    /// The file with the round of a joined study that is under way.
    pub fn round(&self, study: StudyId) -> PathBuf {
        self.0.join(ROUNDS).join(study.to_string())
    }

    pub fn people(&self) -> PeopleFolder<'_> {
        PeopleFolder {
            studies: self,
            path: self.0.join(PEOPLE),
        }
    }

    fn unknown_mark(&self, data: DataId) -> PathBuf {
        self.0.join(format!("unknown-{data}"))
    }

    /// Whether the journal may lack some of what `data` has spent.
    pub fn is_spending_unknown(&self, data: DataId) -> bool {
        self.unknown_mark(data).exists()
    }

    /// Sets that for all data in `register`.
    pub fn set_spending_unknown(&self, register: &Register, is_unknown: bool) -> io::Result<()> {
        for entry in &register.data {
            let mark = self.unknown_mark(entry.id);
            if is_unknown {
                atomic_file::create_folder(&self.0)?;
                atomic_file::replace(&mark, &[], Access::Owner)?;
            } else {
                atomic_file::remove(&mark)?;
            }
        }
        Ok(())
    }

    /// It is empty before the first `data add`. The error names the file and the remedy.
    pub fn register(&self) -> io::Result<Register> {
        Ok(register_file(self.0.join(REGISTER)).load()?)
    }

    /// Replaces the register, unless the saved one is damaged.
    pub fn save(&self, register: &Register) -> io::Result<()> {
        // A consent may have outlived its register. It must not hold again for data that is added
        // anew, perhaps with a greater budget or without its column of persons.
        let saved = self.register()?;
        self.leave_all(|data| saved.data(data).is_none())?;
        fs::create_dir_all(&self.0)?;
        register_file(self.0.join(REGISTER)).save(register)
    }

    /// A copy of a file is no consent, nor is one that cannot be read.
    pub fn consents(&self) -> BTreeMap<StudyId, Consent> {
        consent::list(&self.0.join(CONSENTS))
            .iter()
            .filter_map(|path| read_consent(path).ok())
            .map(|consent| (consent.invitation.study, consent))
            .collect()
    }

    /// Saves the exact text of the terms, and then the consent.
    pub fn join(&self, consent: &Consent, terms: &str) -> io::Result<()> {
        let name = consent.invitation.study.to_string();
        // An old copy of a round may lack an answer that has left since.
        atomic_file::remove(&self.round(consent.invitation.study))?;
        save(&self.0.join(TERMS), &name, terms.as_bytes())?;
        consent::write(
            &self.0.join(CONSENTS).join(name),
            &serde_json::to_string(consent)?,
        )
    }

    /// Withdraws a consent. This works even on a full disk.
    pub fn leave(&self, study: StudyId) -> io::Result<()> {
        consent::withdraw(&self.0.join(CONSENTS).join(study.to_string()))?;
        // Without the consent, they only take space.
        let _ = fs::remove_file(self.0.join(TERMS).join(study.to_string()));
        let _ = fs::remove_file(self.round(study));
        Ok(())
    }

    /// Leaves the studies of the selected data sets, and returns them.
    pub fn leave_all(&self, selects: impl Fn(DataId) -> bool) -> io::Result<Vec<StudyId>> {
        self.consents()
            .into_iter()
            .filter(|(_, consent)| selects(consent.data))
            .map(|(study, _)| self.leave(study).map(|()| study))
            .collect()
    }

    /// The terms of a joined study, checked against its id.
    pub fn terms(&self, study: StudyId) -> Result<Terms, SavedTermsError> {
        read_terms(&self.0.join(TERMS).join(study.to_string()))
    }
}

pub(crate) fn register_file(path: PathBuf) -> StateFile<Register> {
    let remedy = "remove it, and add your data again from the same paths";
    StateFile::new(path, OnDamage::Refuse { remedy })
}

pub(crate) fn read_consent(path: &Path) -> io::Result<Consent> {
    let text = consent::check(path)?.ok_or(io::ErrorKind::NotFound)?;
    let consent: Consent = serde_json::from_str(&text)?;
    if !path.ends_with(consent.invitation.study.to_string()) {
        return Err(io::ErrorKind::InvalidData.into());
    }
    Ok(consent)
}

pub(crate) fn read_terms(path: &Path) -> Result<Terms, SavedTermsError> {
    match fs::read_to_string(path) {
        Ok(text) if path.ends_with(terms::id_of(&text).to_string()) => Ok(Terms::parse(&text)?),
        _ => Err(SavedTermsError::Damaged),
    }
}

/// Replaces a file in a folder that may not exist yet.
pub(crate) fn save(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    atomic_file::replace(&folder.join(name), bytes, Access::Owner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::terms::Epsilon;
    use pocketmesh_types::{Hash, PeerId};

    fn register() -> Register {
        let addition = Addition {
            name: "visits".into(),
            path: "/visits.csv".into(),
            fingerprint: Hash([1; 32]),
            person: Some("id".into()),
            budget: Some(Epsilon(Some(1.1))),
        };
        let mut register = Register::default();
        register.add(addition).unwrap();
        register
    }

    #[test]
    fn no_flipped_bit_changes_a_budget() {
        let register = register();
        let bytes = serde_json::to_vec(&register).unwrap();
        assert!(serde_json::from_slice::<Register>(&bytes).is_ok());
        for bit in 0..8 * bytes.len() {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            if let Ok(read) = serde_json::from_slice::<Register>(&damaged) {
                assert_eq!(read.data, register.data, "bit {bit}");
            }
        }
    }

    #[test]
    fn a_register_without_a_checksum_opens_unless_it_has_lost_a_key() {
        let text = serde_json::json!({ "data": register().data, "studies": {} }).to_string();
        assert!(serde_json::from_str::<Register>(&text).is_ok());
        for key in ["epsilon", "person"] {
            assert!(serde_json::from_str::<Register>(&text.replace(key, "x")).is_err());
        }
    }

    #[test]
    fn a_consent_does_not_outlive_its_register() {
        let dir = tempfile::tempdir().unwrap();
        let folder = StudyFolder::at(dir.path());
        let register = register();
        let consent = Consent {
            invitation: Invitation {
                researcher: PeerId([1; 32]),
                study: terms::id_of("{}"),
                secret: Hash::default(),
                contacts: Vec::new(),
            },
            data: register.data[0].id,
            mapping: Mapping::default(),
        };
        folder.save(&register).unwrap();
        folder.join(&consent, "{}").unwrap();
        folder.save(&register).unwrap();
        assert_eq!(folder.consents().len(), 1);

        let path = dir.path().join(REGISTER);
        fs::write(&path, "").unwrap();
        assert!(crate::check::register(&path).is_err());
        assert!(folder.save(&register).is_err());
        fs::remove_file(path).unwrap();
        folder.save(&register).unwrap();
        assert!(folder.consents().is_empty());
    }
}
