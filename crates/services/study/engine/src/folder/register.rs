//! The data sets that the owner has added, with their privacy budgets.
//! specs/protocol/studies.md §6.

use crate::{accountant, holder::Data, terms::Epsilon};
use pocketmesh_types::{DataId, Hash, StudyId};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::PathBuf};

const EPSILON_DEFAULT: f64 = 4.0;

/// It also remembers removed data and left studies: a budget stays spent, and its log readable.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(try_from = "Stored", into = "Stored")]
pub struct Register {
    /// The oldest first.
    pub data: Vec<Entry>,
    pub studies: BTreeMap<StudyId, Joined>,
}

/// One `data add`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// `None` once it is removed or replaced.
    pub name: Option<String>,
    /// Entries of the same data share it, and the journal counts the spent budget under it.
    pub id: DataId,
    pub path: PathBuf,
    pub fingerprint: Hash,
    /// The column that names persons. The key is required, since `None` protects less.
    #[serde(deserialize_with = "Option::deserialize")]
    pub person: Option<String>,
    /// The budget. The key is required, since `None` is unlimited.
    #[serde(deserialize_with = "Option::deserialize")]
    pub epsilon: Option<f64>,
}

/// What `data log` shows of a study after its terms are deleted.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Joined {
    pub name: String,
    /// The length of each answer.
    pub numbers: usize,
}

/// The owner's request to add data. A setting that is `None` stays as it was.
#[derive(Debug, Clone)]
pub struct Addition {
    pub name: String,
    /// Without links or `..`.
    pub path: PathBuf,
    pub fingerprint: Hash,
    pub person: Option<String>,
    pub budget: Option<Epsilon>,
}

/// Why data cannot have a name.
#[derive(Debug, thiserror::Error)]
pub enum AddError {
    #[error("this file is already registered as `{0}`: use that name")]
    HasName(String),
    /// Both data sets have budgets of their own.
    #[error("other data is called `{0}`: choose another name")]
    BothKnown(String),
    #[error("other data is called `{0}`: choose another name, or replace its file")]
    NameTaken(String),
}

impl Entry {
    pub fn data(&self) -> Data {
        Data {
            id: self.id,
            path: self.path.clone(),
            person: self.person.clone(),
            budget: accountant::rho(self.epsilon),
        }
    }
}

impl Register {
    /// The data that is not removed.
    pub fn named(&self) -> impl Iterator<Item = (&str, &Entry)> {
        self.data
            .iter()
            .filter_map(|entry| Some((entry.name.as_deref()?, entry)))
    }

    /// `None` for removed data.
    pub fn data(&self, id: DataId) -> Option<Data> {
        let (_, entry) = self.named().find(|(_, entry)| entry.id == id)?;
        Some(entry.data())
    }

    /// Lowers the budget of the newest entry to the least that `others` have, or last had.
    pub fn inherit_budget(&mut self, others: &[DataId]) -> Option<f64> {
        let newest = others
            .iter()
            .filter_map(|&id| self.data.iter().rfind(|entry| entry.id == id));
        let least = newest
            .chain(self.data.last())
            .filter_map(|entry| entry.epsilon)
            .reduce(f64::min);
        self.data.last_mut()?.epsilon = least;
        least
    }

    /// What the owner knows a data set by: its name, or the path of a removed one.
    pub fn title(&self, id: DataId) -> String {
        match self.data.iter().rfind(|entry| entry.id == id) {
            Some(entry) => entry
                .name
                .clone()
                .unwrap_or_else(|| entry.path.display().to_string()),
            None => id.short(),
        }
    }

    /// Adds data, or changes its settings. Returns its entry, and whether it was added before.
    pub fn add(&mut self, addition: Addition) -> Result<(Entry, bool), AddError> {
        let earlier = self.earlier(&addition)?;
        let was_known = earlier.is_some();
        let mut entry = Entry {
            name: Some(addition.name),
            id: DataId(Hash::of(addition.path.as_os_str().as_encoded_bytes())),
            path: addition.path,
            fingerprint: addition.fingerprint,
            person: addition.person,
            epsilon: Some(EPSILON_DEFAULT),
        };
        if let Some(earlier) = earlier {
            entry.id = earlier.id;
            entry.epsilon = earlier.epsilon;
            if entry.person.is_none() && earlier.name.is_some() {
                entry.person.clone_from(&earlier.person);
            }
        }
        if let Some(Epsilon(budget)) = addition.budget {
            entry.epsilon = budget;
        }
        self.remove(entry.id);
        self.data.push(entry.clone());
        Ok((entry, was_known))
    }

    /// Frees the name of a data set. Its entries stay.
    pub fn remove(&mut self, id: DataId) {
        for entry in self.data.iter_mut().filter(|entry| entry.id == id) {
            entry.name = None;
        }
    }

    /// The newest entry of the same data, so that no new name or copy brings a new budget.
    fn earlier(&self, addition: &Addition) -> Result<Option<&Entry>, AddError> {
        let name = addition.name.as_str();
        let same = self
            .data
            .iter()
            .rfind(|entry| entry.path == addition.path || entry.fingerprint == addition.fingerprint)
            .map(|entry| entry.id);
        let conflict = self
            .named()
            .find(|(called, entry)| (*called == name) != (Some(entry.id) == same));
        match conflict {
            Some((called, _)) if called != name => Err(AddError::HasName(called.into())),
            Some(_) if same.is_some() => Err(AddError::BothKnown(name.into())),
            // It has moved, and changed.
            Some((_, entry)) if !entry.path.exists() => Ok(Some(entry)),
            Some(_) => Err(AddError::NameTaken(name.into())),
            None => Ok(self.data.iter().rfind(|entry| Some(entry.id) == same)),
        }
    }
}

/// The register on disk. One wrong digit would be valid JSON, and a greater budget.
#[derive(Serialize, Deserialize)]
struct Stored {
    data: Vec<Entry>,
    studies: BTreeMap<StudyId, Joined>,
    /// `None` in a register that was stored without one.
    checksum: Option<Hash>,
}

fn checksum(data: &[Entry]) -> Hash {
    let fields = Vec::from_iter(data.iter().map(|entry| {
        // The JSON parser may change the last bit of an `f64`.
        let epsilon = entry.epsilon.map(|epsilon| (epsilon as f32).to_bits());
        let path = entry.path.to_str();
        (
            &entry.name,
            entry.id,
            path,
            entry.fingerprint,
            &entry.person,
            epsilon,
        )
    }));
    Hash::of(&cbor::encode(&fields))
}

impl From<Register> for Stored {
    fn from(Register { data, studies }: Register) -> Self {
        Self {
            checksum: Some(checksum(&data)),
            data,
            studies,
        }
    }
}

impl TryFrom<Stored> for Register {
    type Error = &'static str;

    fn try_from(stored: Stored) -> Result<Self, Self::Error> {
        match stored.checksum {
            Some(stated) if stated != checksum(&stored.data) => Err("its checksum is wrong"),
            _ => Ok(Self {
                data: stored.data,
                studies: stored.studies,
            }),
        }
    }
}
