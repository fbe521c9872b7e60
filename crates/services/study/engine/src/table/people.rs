//! Recognises the persons and rows of a table in another export of it.

use super::{ReadError, bare, folded, is_empty, source};
use pocketmesh_inputs::table::StringRecord;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// A hash of 64 bits for each row and each person, sorted. Stored ones must stay comparable.
#[derive(Default, Serialize, Deserialize)]
pub struct People(Vec<u64>);

#[derive(Default)]
struct Collector {
    person_names: Vec<String>,
    /// The places of the named columns, in the order of their names.
    columns: Vec<usize>,
    persons: Vec<usize>,
    hashes: Vec<u64>,
}

/// Appends a cell without what a spreadsheet changes: case, zeros around a number, and its mark.
fn push_plain(text: &mut String, cell: &str) {
    let is_number = cell
        .bytes()
        .all(|byte| byte.is_ascii_digit() || b".,-".contains(&byte));
    match cell.split_once(['.', ',']).unwrap_or((cell, "")) {
        _ if is_empty(cell) => {}
        (whole, fraction) if is_number => {
            text.extend([
                whole.trim_start_matches('0'),
                ".",
                fraction.trim_end_matches('0'),
            ]);
        }
        _ => text.push_str(&folded(cell)),
    }
    text.push('\0');
}

/// `None` if all these cells are empty.
fn hash(kind: &str, record: &StringRecord, places: &[usize]) -> Option<u64> {
    let cells = places
        .iter()
        .map(|&at| bare(record.get(at).unwrap_or_default()));
    if cells.clone().all(is_empty) {
        return None;
    }
    let mut text = String::from(kind);
    cells.for_each(|cell| push_plain(&mut text, cell));
    blake3::hash(text.as_bytes())
        .as_bytes()
        .first_chunk()
        .copied()
        .map(u64::from_le_bytes)
}

impl source::Sink for Collector {
    fn header(&mut self, names: &StringRecord) -> Result<(), ReadError> {
        let names = Vec::from_iter(names.iter().map(|name| folded(bare(name))));
        self.persons = (0..names.len())
            .filter(|&at| self.person_names.contains(&names[at]))
            .collect();
        self.columns = (0..names.len())
            .filter(|&at| !names[at].is_empty())
            .collect();
        self.columns.sort_by_key(|&at| &names[at]);
        Ok(())
    }

    fn row(&mut self, record: &StringRecord) -> Result<(), ReadError> {
        self.hashes.extend(hash("row ", record, &self.columns));
        self.hashes.extend(
            self.persons
                .iter()
                .filter_map(|&at| hash("person ", record, &[at])),
        );
        Ok(())
    }
}

impl People {
    /// Any of the columns in `persons` that the data has names persons.
    pub fn of(path: &Path, persons: &[String]) -> Result<Self, ReadError> {
        let mut collector = Collector {
            person_names: persons.iter().map(|name| folded(name)).collect(),
            ..Collector::default()
        };
        source::read(path, &mut collector)?;
        let mut people = Self::default();
        people.add(Self(collector.hashes));
        Ok(people)
    }

    /// Returns whether any are new.
    pub fn add(&mut self, more: Self) -> bool {
        let before = self.0.len();
        self.0.extend(more.0);
        self.0.sort_unstable();
        self.0.dedup();
        self.0.len() > before
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        self.0
            .iter()
            .any(|hash| other.0.binary_search(hash).is_ok())
    }
}
