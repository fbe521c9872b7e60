//! Numbers as people write them.

use super::ReadError;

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
    /// Both for the point, and for the comma.
    is_decimal: [bool; 2],
    doubtful: [Option<ReadError>; 2],
}

impl Marks {
    /// Notes how a number uses its marks.
    pub fn see(&mut self, column: &str, cell: &str) {
        let Some((before, after)) = cell.rsplit_once(['.', ',']) else {
            return;
        };
        let mark = &cell[before.len()..][..1];
        let kind = usize::from(mark == ",");
        let digits = before.trim_start_matches(['-', '−', '+']);
        if before.contains(mark) {
            self.is_decimal[1 - kind] = true;
        } else if after.len() == 3 && (1..=3).contains(&digits.len()) && !digits.starts_with('0') {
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
            .filter(|_| self.is_decimal[1])
            .or(comma.filter(|_| self.is_decimal != [false, true]));
        doubtful.map_or(Ok(()), Err)
    }
}
