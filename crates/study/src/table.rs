//! A holder's rows in memory, with only the columns of one study.
//!
//! What becomes of a cell depends on no other row. Otherwise one row could change many.

mod error;
mod numbers;
mod source;

pub use error::ReadError;

use crate::terms::{Column, Kind};
use csv::StringRecord;
use numbers::{Marks, number};
use pocketmesh_types::Hash;
use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap},
    path::Path,
};
use unicode_normalization::UnicodeNormalization;

/// The cells of a table in memory, at four bytes each.
pub const CELLS_MAX: usize = 100_000_000;
const ROWS_MAX: usize = 5_000_000;
const EMPTY: [&str; 9] = ["", "na", "n/a", "#n/a", "nan", "null", "none", "?", "-"];

/// The private rows. It has no `Debug`, so that no log can show them.
#[derive(Clone, Default)]
pub struct Table {
    width: usize,
    /// Row by row: a number within its bounds, or the place of a category. NaN is an empty cell.
    cells: Vec<f32>,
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
    columns: &'a [Column],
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
        self.places = self
            .columns
            .iter()
            .map(|column| &*column.name)
            .chain(self.person)
            .map(place)
            .collect::<Result<_, _>>()?;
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
        for (Column { name, kind }, cell) in self.columns.iter().zip(&mut cells) {
            let (value, fits) = match kind {
                Kind::Text => {
                    table.texts.push(cell.into());
                    (f64::NAN, true)
                }
                Kind::Number { min, max } => {
                    match number(cell).inspect(|_| self.marks.see(name, cell)) {
                        Some(value) => (value.clamp(*min, *max), !(value < *min || value > *max)),
                        None if is_empty(cell) => (f64::NAN, true),
                        None => {
                            return Err(ReadError::NoNumber {
                                column: name.clone(),
                                cell: cell.into(),
                            });
                        }
                    }
                }
                Kind::Category(all) => {
                    let is_like = |category: &String| {
                        folded(category) == folded(cell)
                            || number(cell).is_some_and(|cell| Some(cell) == number(category))
                    };
                    let place = all
                        .iter()
                        .position(|category| category == cell)
                        .or_else(|| all.iter().position(is_like));
                    place.map_or((f64::NAN, is_empty(cell)), |at| (at as f64, true))
                }
            };
            table.cells.push(value as f32);
            if !fits {
                table
                    .misfits
                    .entry(name.clone())
                    .or_insert_with(|| (0, cell.into()))
                    .0 += 1;
            }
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
        let table = Self {
            width: columns.len(),
            ..Self::default()
        };
        let mut loader = Loader {
            columns,
            person,
            places: Vec::new(),
            persons: HashMap::new(),
            marks: Marks::default(),
            rows: 0,
            table,
        };
        source::read(path, &mut loader)?;
        loader.marks.check().map_err(|error| error.in_file(path))?;
        if loader.rows == 0 {
            return Err(ReadError::NoRows(path.into()));
        }
        loader.table.cells.shrink_to_fit();
        Ok(loader.table)
    }

    pub fn rows(&self) -> usize {
        self.cells.len() / self.width.max(1)
    }

    pub fn row(&self, row: usize) -> &[f32] {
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
