//! Turns the cells of one column into the values of a study.

use super::{
    ReadError, folded, is_empty,
    mapping::Codes,
    numbers::{Marks, number},
};
use crate::terms::{Column, Kind};

/// What a cell means for its study.
#[derive(Clone, Copy)]
pub enum Cell {
    Empty,
    Text,
    /// A number, or the place of a category.
    Value(f64),
    /// The bound that the number has exceeded.
    Clamped(f64),
    /// It is in no category, and counts as empty.
    Unknown,
}

/// Reads one column, and counts what does not fit.
pub struct ColumnReader<'a> {
    pub column: &'a Column,
    codes: Codes<'a>,
    /// Whether a label or code is like `1.1`. Then `1` and `1.0` may be two codes as well.
    has_fractions: bool,
    has_value: bool,
    /// Their number, and the first.
    misfits: Option<(u64, String)>,
}

/// A whole number without the zeros that pandas and SPSS append. Three may be thousands.
fn whole(code: &str) -> &str {
    match code.split_once(['.', ',']) {
        Some((whole, "0" | "00")) => whole,
        _ => code,
    }
}

impl<'a> ColumnReader<'a> {
    pub fn new(column: &'a Column, codes: Codes<'a>) -> Self {
        let mut known = Vec::from_iter(codes.cells.iter().map(|&(code, _)| code));
        if let Kind::Category(all) = &column.kind {
            known.extend(all.iter().map(String::as_str));
        }
        Self {
            column,
            codes,
            has_fractions: known
                .into_iter()
                .filter_map(number)
                .any(|it| it.fract().abs() > 0.0),
            has_value: false,
            misfits: None,
        }
    }

    /// What the file calls the column.
    pub fn name(&self) -> &'a str {
        self.codes.name.unwrap_or(&self.column.name)
    }

    pub fn read(&mut self, text: &str, marks: &mut Marks) -> Result<Cell, ReadError> {
        let cell = self.meaning(text, marks)?;
        match cell {
            Cell::Value(_) => self.has_value = true,
            Cell::Clamped(_) | Cell::Unknown => {
                self.misfits.get_or_insert_with(|| (0, text.into())).0 += 1
            }
            Cell::Empty | Cell::Text => {}
        }
        Ok(cell)
    }

    /// The place of `cell` among `known`, or else of another spelling of it.
    fn find<'k>(
        &self,
        cell: &str,
        mut known: impl Iterator<Item = &'k str> + Clone,
        marks: &Marks,
    ) -> Option<usize> {
        let exact = known.clone().position(|code| code == cell);
        exact.or_else(|| known.position(|code| self.is_alike(cell, code, marks)))
    }

    fn is_alike(&self, cell: &str, code: &str, marks: &Marks) -> bool {
        if marks
            .number(cell)
            .is_none_or(|cell| Some(cell) != number(code))
        {
            return folded(cell) == folded(code);
        }
        // Outside a column of numbers, a code is text: `1.10` is not `1.1`, nor `01` `1`.
        let plain = |text: &str| folded(text).replace(',', ".").replace('−', "-");
        match self.column.kind {
            Kind::Number { .. } => true,
            _ if self.has_fractions => plain(cell) == plain(code),
            _ => plain(whole(cell)) == plain(whole(code)),
        }
    }

    fn meaning(&self, text: &str, marks: &mut Marks) -> Result<Cell, ReadError> {
        let codes = &self.codes.cells;
        if let Some(at) = self.find(text, codes.iter().map(|&(code, _)| code), marks) {
            return Ok(codes[at]
                .1
                .map_or(Cell::Empty, |label| Cell::Value(label as f64)));
        }
        Ok(match self.column.kind {
            Kind::Text => Cell::Text,
            Kind::Category(ref all) => match self.find(text, all.iter().map(String::as_str), marks)
            {
                Some(label) => Cell::Value(label as f64),
                None if is_empty(text) => Cell::Empty,
                None => Cell::Unknown,
            },
            Kind::Number { min, max } => match marks.number(text).filter(|value| !value.is_nan()) {
                Some(value) => {
                    marks.see(
                        self.name(),
                        text,
                        (min..=max).contains(&(1000.0 * value).round()),
                    );
                    if (min..=max).contains(&value) {
                        Cell::Value(value)
                    } else {
                        Cell::Clamped(value.clamp(min, max))
                    }
                }
                None if is_empty(text) => Cell::Empty,
                None => {
                    return Err(ReadError::NoNumber {
                        column: self.name().into(),
                        cell: text.into(),
                    });
                }
            },
        })
    }

    /// The number of cells that do not fit, and the first. Fails if no other cell has a value: the
    /// column then has other labels or another unit.
    pub fn finish(self) -> Result<Option<(u64, String)>, ReadError> {
        let column = self.column.name.clone();
        match (self.misfits, &self.column.kind) {
            (Some((_, cell)), &Kind::Number { min, max }) if !self.has_value => {
                Err(ReadError::NoNumberFits {
                    column,
                    cell,
                    min,
                    max,
                })
            }
            (Some((_, cell)), Kind::Category(all)) if !self.has_value => {
                Err(ReadError::NoLabelFits {
                    column,
                    cell,
                    labels: all.join(", "),
                })
            }
            (misfits, _) => Ok(misfits),
        }
    }
}
