//! The owner's consents for single devices, of every service: one file for each row.
//! specs/protocol/grants.md §2.
//!
//! So no copy of a row counts, and a row can be withdrawn on a full disk. Only the command line
//! writes new rows. The daemon ends them, and moves one on when the owner confirms that.

pub use pocketmesh_protocol::grants::{Class, Grant, Kind};

use crate::layout::GRANTS;
use pocketmesh_api::custody::Terms;
use pocketmesh_io::{consent, is_shortage};
use pocketmesh_native::loans::Loan;
use pocketmesh_types::{JobId, PeerId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

/// The folder of the rows whose devices were removed.
const SUSPENDED: &str = "suspended";

/// What the table says about a [`Grant`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Row {
    /// What the device was called then. So a row can be withdrawn by name without a daemon.
    pub name: String,
    /// A [`Loan`], a guest's [`Terms`], or for trust a [`WrongResult`] that has ended it.
    pub terms: Value,
    /// The id of the device's owner, once the row is suspended.
    pub owner: String,
}

/// Takes the place of the trust in a device, until the owner has decided.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct WrongResult {
    /// The job with the wrong result.
    pub job: JobId,
    /// The device's unchecked results at that time, in all jobs.
    pub results: u64,
    /// The number of jobs with such results.
    pub jobs: u64,
}

impl Row {
    pub fn new(name: &str, terms: impl Serialize) -> Self {
        Self {
            name: name.into(),
            terms: serde_json::json!(terms),
            owner: String::new(),
        }
    }

    pub fn terms<T: DeserializeOwned>(&self) -> Option<T> {
        T::deserialize(&self.terms).ok()
    }
}

/// Rows as they were read.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Rows(pub BTreeMap<Grant, Row>);

impl Rows {
    /// All rows that give something.
    pub fn grants(&self) -> impl Iterator<Item = (&Grant, &Row)> {
        let rows = self.0.iter();
        rows.filter(|(grant, row)| grant.kind != Kind::Trust || row.terms.is_null())
    }

    /// The devices with such a grant, and their names.
    pub fn devices(&self, kind: Kind, subject: &str) -> BTreeMap<PeerId, String> {
        let rows = self.grants();
        rows.filter(|(it, _)| it.kind == kind && it.subject == subject)
            .map(|(it, row)| (it.device, row.name.clone()))
            .collect()
    }

    pub fn loans(&self) -> BTreeMap<PeerId, Loan> {
        self.terms(Kind::Lend)
    }

    /// A row for this device itself stands for anybody.
    pub fn guests(&self) -> BTreeMap<PeerId, Terms> {
        self.terms(Kind::Guest)
    }

    pub fn wrong_results(&self) -> BTreeMap<PeerId, WrongResult> {
        self.terms(Kind::Trust)
    }

    fn terms<T: DeserializeOwned>(&self, kind: Kind) -> BTreeMap<PeerId, T> {
        let rows = self.0.iter().filter(|(it, _)| it.kind == kind);
        rows.filter_map(|(it, row)| Some((it.device, row.terms()?)))
            .collect()
    }
}

/// The table of a data folder. It caches nothing, and all its calls block.
#[derive(Debug, Clone)]
pub struct Table(PathBuf);

impl Table {
    pub fn of(data_folder: &Path) -> Self {
        Self(GRANTS.path(data_folder))
    }

    /// The rows that have ended with a removal. They give nothing, and keep their terms for the
    /// device that the owner may confirm instead.
    pub fn suspended(&self) -> Self {
        Self(self.0.join(SUSPENDED))
    }

    /// A damaged or copied file gives nothing.
    pub fn read(&self) -> Rows {
        self.read_again(&Rows::default())
    }

    /// The same, but a row stays as it was `before` while a shortage keeps us from opening its
    /// file. A withdrawn row ends all the same, because finding that out takes no descriptor.
    pub fn read_again(&self, before: &Rows) -> Rows {
        let mut files = BTreeSet::from_iter(consent::list(&self.0));
        files.extend(before.0.keys().map(|grant| self.file(grant)));
        let rows = files.into_iter().filter_map(|path| {
            let grant = grant_of(&path)?;
            let row = match consent::check(&path) {
                Ok(text) => serde_json::from_str(&text?).ok()?,
                Err(damage) if is_shortage(&damage.cause) => before.0.get(&grant)?.clone(),
                Err(_) => return None,
            };
            Some((grant, row))
        });
        Rows(rows.collect())
    }

    /// Adds a row, or replaces its terms.
    pub fn give(&self, grant: &Grant, row: &Row) -> io::Result<()> {
        consent::write(&self.file(grant), &serde_json::to_string(row)?)
    }

    /// Ends a row, also after a power cut.
    pub fn withdraw(&self, grant: &Grant) -> io::Result<()> {
        consent::withdraw(&self.file(grant))
    }

    /// Makes these the only devices with such a grant.
    pub fn set_devices(
        &self,
        (kind, subject): (Kind, &str),
        devices: &BTreeMap<PeerId, String>,
    ) -> io::Result<()> {
        let grant = |device: PeerId| Grant {
            subject: subject.into(),
            ..Grant::new(device, kind)
        };
        let before = self.read().devices(kind, subject);
        for &device in before.keys().filter(|it| !devices.contains_key(it)) {
            self.withdraw(&grant(device))?;
        }
        for (&device, name) in devices.iter().filter(|(it, _)| !before.contains_key(it)) {
            self.give(&grant(device), &Row::new(name, ()))?;
        }
        Ok(())
    }

    /// Ends a row whose device was removed. On a full disk, its terms are lost.
    pub fn suspend(&self, grant: &Grant, row: &Row, owner: &str) -> io::Result<()> {
        let row = Row {
            owner: owner.into(),
            ..row.clone()
        };
        if let Err(error) = self.suspended().give(grant, &row) {
            tracing::warn!(%error, "failed to keep the terms of a removed device's grant");
        }
        self.withdraw(grant)
    }

    fn file(&self, grant: &Grant) -> PathBuf {
        let name = format!("{}.{}.{}", grant.device, grant.kind.name(), grant.subject);
        self.0.join(
            name.strip_suffix('.')
                .filter(|_| grant.subject.is_empty())
                .unwrap_or(&name),
        )
    }
}

fn grant_of(file: &Path) -> Option<Grant> {
    let mut parts = file.file_name()?.to_str()?.splitn(3, '.');
    Some(Grant {
        device: parts.next()?.parse().ok()?,
        kind: Kind::named(parts.next()?)?,
        subject: parts.next().unwrap_or_default().into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_original_file_with_valid_terms_gives_anything() {
        let dir = tempfile::tempdir().unwrap();
        let table = Table::of(dir.path());
        let [given, copied, damaged] = [1, 2, 3].map(|it| Grant::new(PeerId([it; 32]), Kind::Lend));
        table
            .give(&given, &Row::new("ana", Loan::default()))
            .unwrap();
        std::fs::copy(table.file(&given), table.file(&copied)).unwrap();
        consent::write(&table.file(&damaged), "text").unwrap();
        let loans = table.read().loans();
        assert_eq!(loans, [(given.device, Loan::default())].into());

        table
            .suspend(&given, &table.read().0[&given], "ana")
            .unwrap();
        assert_eq!(table.read(), Rows::default());
        assert_eq!(table.suspended().read().loans(), loans);
    }

    #[test]
    fn the_devices_of_one_subject_change_without_those_of_another() {
        let dir = tempfile::tempdir().unwrap();
        let table = Table::of(dir.path());
        let devices = |number| BTreeMap::from([(PeerId([number; 32]), "pc".to_owned())]);
        for (model, device) in [("tiny", 1), ("tiny.2", 2), ("tiny", 3)] {
            let subject = (Kind::Model, model);
            table.set_devices(subject, &devices(device)).unwrap();
        }
        assert_eq!(table.read().devices(Kind::Model, "tiny"), devices(3));
        assert_eq!(table.read().devices(Kind::Model, "tiny.2"), devices(2));
    }
}
