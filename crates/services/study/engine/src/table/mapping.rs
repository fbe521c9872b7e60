//! How a holder's own names, labels and codes translate to those of a study.

use super::{ReadError, folded, numbers::Decimal};
use crate::terms::{Column, Kind};
use serde::{Deserialize, Serialize};

/// The options as the owner has typed them. Names may contain `=` and `:`, so only the study's
/// columns tell where each option splits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mapping {
    /// `COLUMN=YOURS`
    pub columns: Vec<String>,
    /// `COLUMN:LABEL=YOURS`
    pub labels: Vec<String>,
    /// `COLUMN=CODE`, or a `CODE` for all columns but texts.
    pub missing: Vec<String>,
    pub decimal: Option<Decimal>,
}

/// The part of a [`Mapping`] that concerns one column.
#[derive(Clone, Default)]
pub(super) struct Codes<'a> {
    /// In the file's header.
    pub name: Option<&'a str>,
    /// Cells of the file, each with the place of its category. `None` is an empty cell.
    pub cells: Vec<(&'a str, Option<usize>)>,
}

/// The place of the longest name that stands before a `separator`, and the text after that.
fn split<'a, 'n>(
    text: &'a str,
    separator: char,
    names: impl Iterator<Item = &'n String> + Clone,
) -> Option<(usize, &'a str)> {
    text.rmatch_indices(separator).find_map(|(at, _)| {
        let wanted = folded(text[..at].trim());
        let place = names.clone().position(|name| folded(name) == wanted)?;
        Some((place, text[at + 1..].trim()))
    })
}

fn unknown<'n>(
    option: &str,
    form: &'static str,
    names: impl Iterator<Item = &'n String>,
) -> ReadError {
    ReadError::UnknownName {
        option: option.into(),
        form,
        names: Vec::from_iter(names.map(String::as_str)).join(", "),
    }
}

impl<'a> Codes<'a> {
    fn add(&mut self, cell: &'a str, meaning: Option<usize>) -> Result<(), ReadError> {
        if self
            .cells
            .iter()
            .any(|&(known, other)| folded(known) == folded(cell) && other != meaning)
        {
            return Err(ReadError::MappedTwice(cell.into()));
        }
        self.cells.push((cell, meaning));
        Ok(())
    }
}

impl Mapping {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The codes of each column. Fails if an option names nothing of the study.
    pub(super) fn resolve(&self, columns: &[Column]) -> Result<Vec<Codes<'_>>, ReadError> {
        let names = columns.iter().map(|column| &column.name);
        let mut all = vec![Codes::default(); columns.len()];
        for option in &self.columns {
            let (at, name) = split(option, '=', names.clone())
                .ok_or_else(|| unknown(option, "--column COLUMN=YOURS", names.clone()))?;
            if all[at].name.replace(name).is_some() {
                return Err(ReadError::MappedTwice(columns[at].name.clone()));
            }
        }
        for option in &self.labels {
            let form = "--label COLUMN:LABEL=YOURS";
            let (at, rest) = split(option, ':', names.clone())
                .ok_or_else(|| unknown(option, form, names.clone()))?;
            let Kind::Category(labels) = &columns[at].kind else {
                return Err(ReadError::NoLabels(columns[at].name.clone()));
            };
            let (label, cell) = split(rest, '=', labels.iter())
                .ok_or_else(|| unknown(option, form, labels.iter()))?;
            all[at].add(cell, Some(label))?;
        }
        for option in &self.missing {
            if option.contains('=') {
                let (at, code) = split(option, '=', names.clone())
                    .ok_or_else(|| unknown(option, "--missing COLUMN=CODE", names.clone()))?;
                all[at].add(code, None)?;
                continue;
            }
            for (codes, column) in all.iter_mut().zip(columns) {
                if column.kind != Kind::Text {
                    codes.add(option.trim(), None)?;
                }
            }
        }
        Ok(all)
    }
}
