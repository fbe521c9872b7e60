//! A holder's rows in memory, with only the columns of one study.
//!
//! What becomes of a cell depends on no other row. Otherwise one row could change many.

mod cells;
mod error;
mod mapping;
mod numbers;
mod people;
mod source;
#[cfg(test)]
mod tests;

pub use error::ReadError;
pub use mapping::Mapping;
pub use numbers::Decimal;
pub(crate) use people::People;
pub(crate) use source::stamp;

use crate::terms::{Column, Kind};
use cells::{Cell, ColumnReader};
use numbers::Marks;
use pocketmesh_inputs::table::StringRecord;
use pocketmesh_types::Hash;
use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap},
    path::Path,
};
use unicode_normalization::UnicodeNormalization;

/// The cells of a table in memory, at eight bytes each.
pub const CELLS_MAX: usize = 100_000_000;
const ROWS_MAX: usize = 5_000_000;
const EMPTY: [&str; 13] = [
    "", "na", "n/a", "#n/a", "nan", "null", "none", "?", "-", ".", "<na>", "\\n", "-nan",
];

/// The private rows. It has no `Debug`, so that no log can show them.
#[derive(Clone, Default)]
pub struct Table {
    width: usize,
    /// Row by row: a number within its bounds, or the place of a category. NaN is an empty cell.
    /// 32 bits would round a date such as 20240305.
    cells: Vec<f64>,
    /// A bit for each cell, up to the last one that was out of its bounds.
    clamped: Vec<u8>,
    /// Row by row, those of the columns of text.
    pub texts: Vec<String>,
    /// Their embeddings, once they are computed.
    pub vectors: Vec<f32>,
    /// The rows of each person, or each row alone.
    pub units: Vec<Vec<usize>>,
    /// For each column, the cells that are out of its bounds or in none of its categories: their
    /// number, and the first.
    pub misfits: BTreeMap<String, (u64, String)>,
}

/// What `data add` finds.
pub struct Survey {
    pub columns: Vec<String>,
    pub rows: usize,
    /// It is the same for a copy with its rows in another order.
    pub fingerprint: Hash,
}

struct Loader<'a> {
    readers: Vec<ColumnReader<'a>>,
    person: Option<&'a str>,
    /// Where the file has the columns, and then the person.
    places: Vec<usize>,
    persons: HashMap<String, usize>,
    rows: usize,
    table: Table,
    marks: Marks,
}

/// After `, ` a parser takes quotes for a part of the cell.
fn bare(cell: &str) -> &str {
    let cell = cell.trim();
    cell.strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
        .unwrap_or(cell)
}

/// Without case, and with accents in one form.
pub(crate) fn folded(text: &str) -> String {
    text.to_lowercase().nfc().collect()
}

fn is_empty(cell: &str) -> bool {
    EMPTY.iter().any(|word| word.eq_ignore_ascii_case(cell))
}

impl source::Sink for Loader<'_> {
    fn header(&mut self, names: &StringRecord) -> Result<(), ReadError> {
        let names = Vec::from_iter(names.iter().map(|name| folded(bare(name))));
        let place = |wanted: &str| {
            let lower = folded(wanted);
            match (
                names.iter().position(|name| *name == lower),
                names.iter().rposition(|name| *name == lower),
            ) {
                (Some(first), Some(last)) if first == last => Ok(first),
                (None, _) => Err(ReadError::NoColumn {
                    wanted: wanted.into(),
                    found: names.join(", "),
                }),
                _ => Err(ReadError::DuplicateColumn(wanted.into())),
            }
        };
        self.places.clear();
        for reader in &self.readers {
            self.places
                .push(place(reader.name()).map_err(|error| match error {
                    ReadError::NoColumn { .. } => ReadError::Unmapped(error.into()),
                    error => error,
                })?);
        }
        self.places.extend(self.person.map(place).transpose()?);
        Ok(())
    }

    fn row(&mut self, record: &StringRecord) -> Result<(), ReadError> {
        let table = &mut self.table;
        if self.rows >= ROWS_MAX || table.cells.len() >= CELLS_MAX {
            return Err(ReadError::TooManyCells);
        }
        let mut cells = self
            .places
            .iter()
            .map(|&at| bare(record.get(at).unwrap_or_default()));
        for (reader, text) in self.readers.iter_mut().zip(&mut cells) {
            let cell = reader.read(text, &mut self.marks)?;
            match (cell, &reader.column.kind) {
                (Cell::Text, _) => table.texts.push(text.into()),
                (_, Kind::Text) => table.texts.push(String::new()),
                _ => {}
            }
            table.push(cell);
        }
        let new = table.units.len();
        let unit = match cells.next() {
            Some(person) if is_empty(person) => return Err(ReadError::NoPerson),
            Some(person) => *self.persons.entry(folded(person)).or_insert(new),
            None => new,
        };
        table.units.resize(new.max(unit + 1), Vec::new());
        table.units[unit].push(self.rows);
        self.rows += 1;
        Ok(())
    }
}

impl source::Sink for Survey {
    fn header(&mut self, names: &StringRecord) -> Result<(), ReadError> {
        self.columns = names
            .iter()
            .map(bare)
            .filter(|name| !name.is_empty())
            .map(String::from)
            .collect();
        Ok(())
    }

    fn row(&mut self, cells: &StringRecord) -> Result<(), ReadError> {
        self.rows += 1;
        let hash = Hash::of(cells.as_slice().as_bytes());
        self.fingerprint
            .0
            .iter_mut()
            .zip(hash.0)
            .for_each(|(sum, byte)| *sum = sum.wrapping_add(byte));
        Ok(())
    }
}

impl Survey {
    /// Reads all rows, and keeps none.
    pub fn of(path: &Path) -> Result<Self, ReadError> {
        let mut survey = Self {
            columns: Vec::new(),
            rows: 0,
            fingerprint: Hash::default(),
        };
        source::read(path, &mut survey).map(|()| survey)
    }
}

impl Table {
    /// Reads these columns of a file or a folder. Rows with the same cell in the column `person`
    /// become one unit.
    pub fn read(path: &Path, columns: &[Column], person: Option<&str>) -> Result<Self, ReadError> {
        Self::read_mapped(path, columns, person, &Mapping::default())
    }

    /// The same for a file with names, labels or codes of its own.
    pub fn read_mapped(
        path: &Path,
        columns: &[Column],
        person: Option<&str>,
        mapping: &Mapping,
    ) -> Result<Self, ReadError> {
        let readers = columns.iter().zip(mapping.resolve(columns)?);
        let table = Self {
            width: columns.len(),
            ..Self::default()
        };
        let mut loader = Loader {
            readers: readers
                .map(|(column, codes)| ColumnReader::new(column, codes))
                .collect(),
            person,
            places: Vec::new(),
            persons: HashMap::new(),
            marks: Marks::new(mapping.decimal),
            rows: 0,
            table,
        };
        source::read(path, &mut loader)?;
        loader.marks.check().map_err(|error| error.in_file(path))?;
        if loader.rows == 0 {
            return Err(ReadError::NoRows(path.into()));
        }
        for reader in loader.readers {
            let name = reader.column.name.clone();
            if let Some(misfits) = reader.finish().map_err(|error| error.in_file(path))? {
                loader.table.misfits.insert(name, misfits);
            }
        }
        loader.table.cells.shrink_to_fit();
        Ok(loader.table)
    }

    fn push(&mut self, cell: Cell) {
        if let Cell::Clamped(_) = cell {
            let at = self.cells.len();
            self.clamped.resize(at / 8 + 1, 0);
            self.clamped[at / 8] |= 1 << (at % 8);
        }
        self.cells.push(match cell {
            Cell::Value(value) | Cell::Clamped(value) => value,
            Cell::Empty | Cell::Text | Cell::Unknown => f64::NAN,
        });
    }

    /// Whether the file has a number there that is out of its bounds.
    pub fn is_clamped(&self, row: usize, column: usize) -> bool {
        let at = row * self.width + column;
        self.clamped
            .get(at / 8)
            .is_some_and(|bits| bits & (1 << (at % 8)) != 0)
    }

    pub fn rows(&self) -> usize {
        self.cells.len() / self.width.max(1)
    }

    pub fn row(&self, row: usize) -> &[f64] {
        &self.cells[row * self.width..][..self.width]
    }

    /// The part of `texts` or `vectors` that belongs to a row.
    pub fn of_row<'a, T>(&self, all: &'a [T], row: usize) -> &'a [T] {
        let each = all.len() / self.rows();
        &all[row * each..][..each]
    }

    /// These rows below a header, with commas and decimal points.
    pub fn to_csv(&self, columns: &[Column], rows: &[usize]) -> csv::Result<Vec<u8>> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(columns.iter().map(|column| &column.name))?;
        for &row in rows {
            let mut texts = self.of_row(&self.texts, row).iter();
            writer.write_record(columns.iter().zip(self.row(row)).map(|(column, &cell)| {
                match &column.kind {
                    Kind::Text => texts
                        .next()
                        .map_or(Cow::default(), |text| text.as_bytes().into()),
                    _ if cell.is_nan() => Cow::default(),
                    Kind::Category(all) => all[cell as usize].as_bytes().into(),
                    Kind::Number { .. } => Cow::<[u8]>::Owned(cell.to_string().into()),
                }
            }))?;
        }
        Ok(writer
            .into_inner()
            .map_err(csv::IntoInnerError::into_error)?)
    }
}
