//! Finds a title above the header.
//!
//! A title is refused, and never skipped. A header that lacks some names looks the same, and the
//! first row of its table would then be lost.

use super::{Ambiguity, cells};

/// The rows among which a header is expected, with enough below it to show the table's width.
/// *Guess*.
const ROWS_MAX: usize = 20;
/// Fewer rows are enough if they are this long together.
const BYTES_MAX: usize = 4 * super::HEADER_BYTES_MAX;
/// Fewer numbers below a word may be a column of mixed cells. *Guess*.
const NUMBERS_MIN: usize = 3;
/// What stands for a number that a row lacks.
const MISSING: &[&str] = &[
    "", "na", "n/a", "n.a", "nan", "null", "none", "nil", "inf", "nd", "n.d", "k.a", "missing",
    "unknown",
];

/// The first rows of a table, without empty ones.
#[derive(Default)]
pub struct Sample {
    rows: Vec<Row>,
    bytes: usize,
    is_within_row: bool,
}

#[derive(Default)]
struct Row {
    first_line: u64,
    last_line: u64,
    text: Vec<u8>,
}

impl Sample {
    /// Adds a line, or a piece of it. Returns whether the sample is large enough.
    pub fn add(&mut self, piece: &[u8], line: u64, ends_row: bool) -> bool {
        let open = self.rows.pop_if(|_| self.is_within_row);
        let mut row = open.unwrap_or_else(|| Row {
            first_line: line,
            ..Row::default()
        });
        row.last_line = line;
        row.text.extend_from_slice(piece);
        self.rows.push(row);
        self.bytes += piece.len();
        self.is_within_row = !ends_row;
        self.bytes >= BYTES_MAX || (ends_row && self.rows.len() == ROWS_MAX)
    }

    /// Fails if a later row seems to be the header. `declared` is the separator of a line `sep=;`.
    pub fn check(&self, declared: Option<u8>) -> Result<(), Ambiguity> {
        let Some(first) = self.rows.first() else {
            return Ok(());
        };
        let own = first.separator();
        for (place, row) in self.rows.iter().enumerate().skip(1) {
            // The comma in the title `Sales, 2026` says nothing about the table below it.
            let shared = own.filter(|&own| row.len(own) > 1);
            let separator = declared.or(shared).or_else(|| row.separator());
            let separator = separator.unwrap_or(b',');
            if self.widens_at(place, separator) || (place == 1 && self.is_above_names(separator)) {
                return Err(Ambiguity::Title {
                    line: first.first_line,
                    header: row.first_line,
                });
            }
        }
        let separator = declared.or(own).unwrap_or(b'\t');
        match self.rows.get(1) {
            Some(second) if self.names_numbers(separator) => Err(Ambiguity::TwoHeaders {
                first: first.first_line,
                second: second.first_line,
            }),
            _ => Ok(()),
        }
    }

    /// Whether the second row has only text, and has words above columns of numbers.
    fn names_numbers(&self, separator: u8) -> bool {
        let second = &self.rows[1];
        if second.numbers(separator) > 0 {
            return false;
        }
        let later = self.rows[2..].iter();
        let mut later = Vec::from_iter(later.map(|row| cells::of(&row.text, separator)));
        // Beside other data, a dash stands for a number. A row of nothing but signs has units.
        let has_word = cells::of(&second.text, separator).any(|cell| !cells::bare(cell).is_empty());
        let mut numbers = 0;
        for name in cells::of(&second.text, separator) {
            let mut column = Vec::from_iter(later.iter_mut().filter_map(Iterator::next));
            column.retain(|cell| !cells::is_among(cell, MISSING));
            let are_numbers = column.iter().all(|cell| cells::is_only_number(cell));
            let is_missing = cells::is_blank(name) || (has_word && cells::is_among(name, MISSING));
            if are_numbers && !is_missing {
                numbers += column.len();
            }
        }
        numbers >= NUMBERS_MIN
    }

    /// Whether the table has more columns from this row on than the first row names.
    fn widens_at(&self, place: usize, separator: u8) -> bool {
        let names = self.rows[0].width(separator);
        let width = self.rows[place].width(separator);
        let numbers = self.rows[place].numbers(separator);
        let has_decimal_comma = separator == b',' && numbers == width;
        // R writes the name of each row before its cells, and gives that column no name.
        let has_row_names = names > 1 && width == names + 1 && numbers > 0;
        if width <= names || has_decimal_comma || has_row_names {
            return false;
        }
        // A separator in the text of a few cells makes no column.
        let later = &self.rows[place..];
        let as_wide = later.iter().filter(|row| row.len(separator) >= width);
        2 * as_wide.count() > later.len() && (later.len() > 1 || place == 1)
    }

    /// Whether the second row is a likelier header than the first, although it is no wider.
    fn is_above_names(&self, separator: u8) -> bool {
        self.rows[1].numbers(separator) == 0
            && (self.spans_columns(separator) || self.stands_apart(separator))
    }

    /// Whether the first row has gaps that the second fills, as merged cells leave them.
    fn spans_columns(&self, separator: u8) -> bool {
        let [first, second] = [0, 1].map(|place| cells::of(&self.rows[place].text, separator));
        // pandas gives its first column no name.
        let mut pairs = first
            .zip(second)
            .skip_while(|(upper, _)| cells::is_blank(upper));
        pairs.any(|(upper, lower)| cells::is_blank(upper) && !cells::is_blank(lower))
    }

    /// Whether numbers begin in the third row, and the first does not fit that table: an empty row
    /// follows only it, or it has more cells than any other.
    fn stands_apart(&self, separator: u8) -> bool {
        let [first, second, third, ..] = &self.rows[..] else {
            return false;
        };
        let has_gap = !second.follows(first) && third.follows(second);
        let width = first.width(separator);
        let is_wider = self.rows[1..].iter().all(|row| row.len(separator) < width);
        (has_gap || is_wider) && third.numbers(separator) > 0
    }
}

impl Row {
    fn follows(&self, other: &Self) -> bool {
        self.first_line == other.last_line + 1
    }

    fn separator(&self) -> Option<u8> {
        cells::separators(&self.text).pop()
    }

    fn len(&self, separator: u8) -> usize {
        cells::of(&self.text, separator).count()
    }

    fn width(&self, separator: u8) -> usize {
        cells::width(cells::of(&self.text, separator))
    }

    fn numbers(&self, separator: u8) -> usize {
        let cells = cells::of(&self.text, separator);
        cells.filter(|cell| cells::is_number(cell)).count()
    }
}
