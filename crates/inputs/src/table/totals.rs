//! Finds a row of totals at the end of a table.
//!
//! It is refused, and never skipped: the last row of a table of measures may have the same label.

use super::{Ambiguity, cells};

/// What spreadsheets and people call such a row.
const LABELS: &[&str] = &[
    "total",
    "totals",
    "grand total",
    "subtotal",
    "sum",
    "summe",
    "gesamt",
    "gesamtsumme",
    "gesamtergebnis",
    "insgesamt",
    "total général",
    "total general",
    "totale",
    "totaal",
    "Итого",
    "合計",
    "合计",
    "总计",
];

/// Follows the rows below the first one.
#[derive(Default)]
pub struct Totals {
    /// The line of a row of totals that only notes have followed so far.
    line: Option<u64>,
}

impl Totals {
    /// Reads a row, or its first piece.
    pub fn read(&mut self, row: &[u8], line: u64, separator: u8) {
        let filled = || cells::of(row, separator).filter(|cell| !cells::is_blank(cell));
        if is_totals(filled()) {
            self.line = Some(line);
        } else if self.line.is_some() && filled().count() > 1 {
            self.line = None;
        }
    }

    /// Fails if the table cannot end here.
    pub fn finish(&self) -> Result<(), Ambiguity> {
        self.line
            .map_or(Ok(()), |line| Err(Ambiguity::Totals { line }))
    }
}

/// Whether these cells are such a label and figures.
fn is_totals<'a>(mut filled: impl Iterator<Item = &'a [u8]>) -> bool {
    // In lower case, `sum` is more likely one of several operations to run.
    let is_label = |cell: &[u8]| cells::is_among(cell, LABELS) && cells::bare(cell) != b"sum";
    if !filled.next().is_some_and(is_label) {
        return false;
    }
    let mut rest = filled
        .filter(|cell| !cells::bare(cell).is_empty())
        .peekable();
    rest.peek().is_some() && rest.all(|cell| cell.iter().any(u8::is_ascii_digit))
}
