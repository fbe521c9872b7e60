//! Numbers as people write them.

use super::ReadError;
use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// The mark before the fraction. The other one then separates thousands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Decimal {
    Point,
    Comma,
}

#[derive(Debug, thiserror::Error)]
#[error("write \"point\" or \"comma\"")]
pub struct ParseDecimalError;

impl FromStr for Decimal {
    type Err = ParseDecimalError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "point" | "." => Ok(Self::Point),
            "comma" | "," => Ok(Self::Comma),
            _ => Err(ParseDecimalError),
        }
    }
}

impl Decimal {
    fn number(self, cell: &str) -> Option<f64> {
        let [mark, separator] = match self {
            Self::Point => ['.', ','],
            Self::Comma => [',', '.'],
        };
        let (whole, fraction) = cell.split_once(mark).unwrap_or((cell, ""));
        let is_grouped = whole.split_once(separator).is_none_or(|(first, rest)| {
            rest.split(separator)
                .all(|group| may_be_thousands(first, group))
        });
        number(&cell.replace(separator, ""))
            .filter(|_| is_grouped && !fraction.contains(['.', ',']))
    }
}

/// Whether a mark between these may separate thousands.
fn may_be_thousands(before: &str, after: &str) -> bool {
    let digits = before.trim_start_matches(['-', '−', '+']);
    let is_group = after.len() == 3 && after.bytes().all(|byte| byte.is_ascii_digit());
    is_group && (1..=3).contains(&digits.len()) && !digits.starts_with('0')
}

/// `1,5` and `1.5`, and with both marks `1.234,5` and `1,234.5`. A single comma is a decimal one.
pub fn number(cell: &str) -> Option<f64> {
    let plain = || {
        let cell = cell
            .replace([' ', '\u{a0}', '\u{202f}', '\''], "")
            .replace('−', "-");
        let (whole, fraction) = match cell.rfind([',', '.']) {
            Some(at) if cell.matches(&cell[at..=at]).count() == 1 => (&cell[..at], &cell[at + 1..]),
            _ => (&*cell, ""),
        };
        let is_grouped = whole
            .split([',', '.'])
            .skip(1)
            .all(|group| group.len() == 3);
        format!("{}.{fraction}", whole.replace([',', '.'], ""))
            .parse()
            .ok()
            .filter(|_| is_grouped)
    };
    cell.parse().ok().or_else(plain)
}

/// Finds cells such as `1,234` whose mark may separate thousands. They are refused, because no other
/// row may decide what they mean.
#[derive(Default)]
pub struct Marks {
    /// As the owner has stated it.
    stated: Option<Decimal>,
    /// Both for the point, and for the comma.
    is_decimal: [bool; 2],
    doubtful: [Option<ReadError>; 2],
    /// Whether a doubtful cell would be within its bounds as thousands.
    thousands_fit: bool,
}

impl Marks {
    pub fn new(stated: Option<Decimal>) -> Self {
        Self {
            stated,
            ..Self::default()
        }
    }

    pub fn number(&self, cell: &str) -> Option<f64> {
        self.stated
            .map_or_else(|| number(cell), |decimal| decimal.number(cell))
    }

    /// Notes how a number uses its marks, and whether a thousand times as much would fit.
    pub fn see(&mut self, column: &str, cell: &str, thousands_fit: bool) {
        let Some((before, after)) = cell.rsplit_once(['.', ',']) else {
            return;
        };
        let mark = &cell[before.len()..][..1];
        let kind = usize::from(mark == ",");
        if before.contains(mark) {
            self.is_decimal[1 - kind] = true;
        } else if may_be_thousands(before, after) {
            if thousands_fit && !self.thousands_fit {
                // This cell is the better example.
                self.doubtful[kind] = None;
                self.thousands_fit = true;
            }
            self.doubtful[kind].get_or_insert_with(|| ReadError::AmbiguousNumber {
                column: column.into(),
                cell: cell.into(),
            });
        } else {
            self.is_decimal[kind] = true;
        }
    }

    /// Fails if a mark has remained ambiguous.
    pub fn check(self) -> Result<(), ReadError> {
        let [point, comma] = self.doubtful;
        let doubtful = point
            .filter(|_| self.is_decimal[1] || (self.thousands_fit && !self.is_decimal[0]))
            .or(comma.filter(|_| self.is_decimal != [false, true]));
        doubtful
            .filter(|_| self.stated.is_none())
            .map_or(Ok(()), Err)
    }
}
