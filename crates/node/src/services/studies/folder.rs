//! Data and consents on disk. Only the command line writes them. specs/studies.md §6.

use pocketmesh_native::consent::{read_original, write_original};
use pocketmesh_study::{
    FOLDER, Invitation, accountant,
    coordinator::save,
    holder::Data,
    terms::{self, Terms},
};
use pocketmesh_types::{DataId, Hash, StudyId};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

const REGISTER: &str = "data.json";
const CONSENTS: &str = "consents";
const TERMS: &str = "terms";

#[derive(Debug, Clone)]
pub struct StudyFolder(PathBuf);

/// It also remembers what was removed and left: a budget stays spent, and its log readable.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Register {
    pub data: Vec<Entry>,
    pub studies: BTreeMap<StudyId, Joined>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Entry {
    /// `None` once it is removed.
    pub name: Option<String>,
    /// Entries of the same data share it.
    pub id: DataId,
    pub path: PathBuf,
    pub fingerprint: Hash,
    pub person: Option<String>,
    pub epsilon: Option<f64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Joined {
    pub name: String,
    /// In each answer.
    pub numbers: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consent {
    pub invitation: Invitation,
    pub data: DataId,
}

impl Register {
    /// What is not removed.
    pub fn named(&self) -> impl Iterator<Item = (&str, &Entry)> {
        self.data
            .iter()
            .filter_map(|it| Some((it.name.as_deref()?, it)))
    }

    pub fn data(&self, id: DataId) -> Option<Data> {
        let (_, entry) = self.named().find(|(_, it)| it.id == id)?;
        Some(Data {
            id,
            path: entry.path.clone(),
            person: entry.person.clone(),
            budget: accountant::rho(entry.epsilon),
        })
    }
}

impl StudyFolder {
    /// That in the data folder `dir`.
    pub fn of(dir: &Path) -> Self {
        Self(dir.join(FOLDER))
    }

    /// It has a folder for each study of this device.
    pub fn own(&self) -> PathBuf {
        self.0.join("own")
    }

    pub fn register(&self) -> io::Result<Register> {
        let path = self.0.join(REGISTER);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Register::default()),
            read => read.map_err(|error| {
                io::Error::other(format!(
                    "cannot read {}: {error}; remove it, \
                     and add your data again from the same paths",
                    path.display()
                ))
            }),
        }
    }

    pub fn save(&self, register: &Register) -> io::Result<()> {
        save(&self.0, REGISTER, &serde_json::to_vec_pretty(register)?)
    }

    /// A copy of a file is no consent, nor is one that cannot be read.
    pub fn consents(&self) -> BTreeMap<StudyId, Consent> {
        let consent = |file: fs::DirEntry| {
            let consent: Consent = serde_json::from_str(&read_original(&file.path())?).ok()?;
            let study = consent.invitation.study;
            (file.file_name() == *study.to_string()).then_some((study, consent))
        };
        fs::read_dir(self.0.join(CONSENTS))
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(consent)
            .collect()
    }

    pub fn join(&self, consent: &Consent, terms: &str) -> io::Result<()> {
        let name = consent.invitation.study.to_string();
        save(&self.0.join(TERMS), &name, terms.as_bytes())?;
        write_original(
            &self.0.join(CONSENTS),
            &name,
            &serde_json::to_string(consent)?,
        )
    }

    /// This works even on a full disk.
    pub fn leave(&self, study: StudyId) -> io::Result<()> {
        fs::remove_file(self.0.join(CONSENTS).join(study.to_string()))?;
        // Without the consent, they only take space.
        let _ = fs::remove_file(self.0.join(TERMS).join(study.to_string()));
        fs::File::open(self.0.join(CONSENTS))?.sync_all()
    }

    pub(super) fn terms(&self, study: StudyId) -> Result<Terms, String> {
        let text = fs::read_to_string(self.0.join(TERMS).join(study.to_string())).ok();
        Terms::parse(
            &text
                .filter(|it| terms::id_of(it) == study)
                .ok_or("its terms are damaged: leave it, and join again")?,
        )
    }
}
