//! Data sets with persons or rows in common, which count each other's spending.
//! specs/protocol/studies.md §6.

use super::{StudyFolder, sealed};
use crate::{
    holder::Data,
    table::{People, ReadError},
};
use pocketmesh_io::atomic_file;
use pocketmesh_types::DataId;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fs::File, io, path::PathBuf};

const OVERLAPS: &str = "overlaps";

/// Pairs of data sets, each in both orders.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overlaps {
    found: BTreeSet<(DataId, DataId)>,
    /// The owner has said that these have other people under the same ids.
    dismissed: BTreeSet<(DataId, DataId)>,
}

impl Overlaps {
    /// The other data sets whose spending counts against the budget of `data`.
    pub fn of(&self, data: DataId) -> Vec<DataId> {
        let pairs = self.found.difference(&self.dismissed);
        pairs
            .filter(|pair| pair.0 == data)
            .map(|pair| pair.1)
            .collect()
    }
}

/// The [`People`] that each data set has ever had. The daemon and the command line both write
/// them, under a lock. All calls block.
pub struct PeopleFolder<'a> {
    pub(super) studies: &'a StudyFolder,
    pub(super) path: PathBuf,
}

impl PeopleFolder<'_> {
    pub fn overlaps(&self) -> io::Result<Overlaps> {
        Ok(sealed::read(&self.path.join(OVERLAPS))?.unwrap_or_default())
    }

    /// Adds those who are in `data` now, and compares them with all other data, also removed.
    pub fn record(&self, data: &Data) -> Result<(), ReadError> {
        let register = self.studies.register()?;
        let entries = register.data.iter();
        let named = Vec::from_iter(
            entries
                .clone()
                .filter_map(|entry| entry.person.clone())
                .chain(data.person.clone()),
        );
        // Without a column of persons, one counts that other data has as such.
        let read = |data: &Data| match &data.person {
            Some(_) => People::of(&data.path, data.person.as_slice()),
            None => People::of(&data.path, &named),
        };
        let present = read(data)?;
        let others = BTreeSet::from_iter(entries.map(|entry| entry.id).filter(|&id| id != data.id));
        Ok(self.change(|overlaps| {
            let ours = self.extend(data.id, present)?;
            for id in others {
                // Stored data may have no record of its people yet. Its files may be gone.
                let unrecorded = register.data(id).filter(|other| {
                    !self.file(id).exists() || (other.person.is_none() && data.person.is_some())
                });
                let present = unrecorded.and_then(|other| read(&other).ok());
                if ours.overlaps(&self.extend(id, present.unwrap_or_default())?) {
                    overlaps.found.extend([(data.id, id), (id, data.id)]);
                }
            }
            Ok(())
        })?)
    }

    /// Parts `data` from the data sets with which it overlaps so far.
    pub fn dismiss(&self, data: DataId) -> io::Result<()> {
        self.change(|overlaps| {
            for other in overlaps.of(data) {
                overlaps.dismissed.extend([(data, other), (other, data)]);
            }
            Ok(())
        })
    }

    fn file(&self, data: DataId) -> PathBuf {
        self.path.join(data.to_string())
    }

    fn extend(&self, data: DataId, more: People) -> io::Result<People> {
        let mut people: People = sealed::read(&self.file(data))?.unwrap_or_default();
        if people.add(more) {
            sealed::write(&self.file(data), &people)?;
        }
        Ok(people)
    }

    fn change(&self, change: impl FnOnce(&mut Overlaps) -> io::Result<()>) -> io::Result<()> {
        atomic_file::create_folder(&self.path)?;
        let lock = File::open(&self.path)?;
        lock.lock()?;
        let before = self.overlaps()?;
        let mut overlaps = before.clone();
        change(&mut overlaps)?;
        if overlaps != before {
            sealed::write(&self.path.join(OVERLAPS), &overlaps)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folder::Addition;
    use pocketmesh_types::Hash;
    use std::fs;

    const VISITS: &str = "id,age,ill\n007,50.5,no\n8,60,yes\n";

    fn add(folder: &StudyFolder, name: &str, text: &str, person: Option<&str>) -> Data {
        let path = folder.0.join(name);
        fs::write(&path, text).unwrap();
        let mut register = folder.register().unwrap();
        let addition = Addition {
            name: name.into(),
            path,
            fingerprint: Hash::of(name.as_bytes()),
            person: person.map(String::from),
            budget: None,
        };
        let (entry, _) = register.add(addition).unwrap();
        folder.save(&register).unwrap();
        entry.data()
    }

    #[test]
    fn another_export_of_the_same_people_is_noticed() {
        for (first_person, text, person, is_same) in [
            (Some("id"), "patient,sex\n7,f\n9,m\n", Some("patient"), true),
            (Some("id"), "ID,sex\n8.0,f\n", None, true),
            (None, "id,sex\n8,f\n", Some("id"), true),
            (None, ";Ill;Age;Id\n0;NO;50,50;7\n1;no;1;9\n", None, true),
            (
                Some("id"),
                "id,age,ill\n70,50.5,no\n80,60,yes\n",
                Some("id"),
                false,
            ),
            (None, "id,age,ill\n7,60,yes\n", None, false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let folder = StudyFolder::at(dir.path());
            let first = add(&folder, "first", VISITS, first_person);
            let second = add(&folder, "second", text, person);
            let people = folder.people();
            people.record(&second).unwrap();
            assert_eq!(
                people.overlaps().unwrap().of(first.id) == [second.id],
                is_same,
                "{text}"
            );

            people.dismiss(second.id).unwrap();
            people.record(&first).unwrap();
            assert!(people.overlaps().unwrap().of(second.id).is_empty());
        }
    }

    #[test]
    fn people_that_the_first_version_has_stored_are_known_without_their_file() {
        let dir = tempfile::tempdir().unwrap();
        let folder = StudyFolder::at(dir.path());
        let first = add(&folder, "first", "", Some("id"));
        let people = folder.people();
        fs::create_dir(&people.path).unwrap();
        fs::write(
            people.file(first.id),
            include_bytes!("../../tests/fixtures/people-1"),
        )
        .unwrap();
        let second = add(&folder, "second", VISITS, Some("id"));
        people.record(&second).unwrap();
        assert_eq!(people.overlaps().unwrap().of(second.id), [first.id]);
        assert_eq!(
            fs::read(people.file(second.id)).unwrap(),
            fs::read(people.file(first.id)).unwrap()
        );

        fs::write(people.file(first.id), [0; 40]).unwrap();
        assert!(people.record(&second).is_err());
    }
}
