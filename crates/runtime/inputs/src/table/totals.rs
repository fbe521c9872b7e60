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

/// Fewer numbers add up to the next one by chance, as 1, 2 and 3 do to 6. *Guess*.
const TERMS_MIN: u32 = 4;
/// The cells that are added up. Adding all would slow the splitting of a large table.
const CELLS_MAX: usize = 1 << 20;

/// Follows the rows below the first one.
#[derive(Default)]
pub struct Totals {
    /// The line of a row of totals that only notes have followed so far.
    line: Option<u64>,
    /// The rows whose first cell is filled.
    named_rows: u32,
    has_unnamed_row: bool,
    columns: Vec<Sum>,
    cells_added: usize,
}

/// The numbers of a column so far.
#[derive(Default, Clone)]
struct Sum {
    value: f64,
    /// Without zeros.
    terms: u32,
}

impl Totals {
    /// Reads a row, or its first piece.
    pub fn read(&mut self, row: &[u8], line: u64, separator: u8) {
        let filled = || cells::of(row, separator).filter(|cell| !cells::is_blank(cell));
        let lacks_name = self.is_first_without_name(row, separator) && are_figures(filled());
        let has_sums = self.add(row, separator);
        if has_sums || lacks_name || is_labelled(filled()) {
            self.line = Some(line);
        } else if self.line.is_some() && filled().count() > 1 {
            self.line = None;
        }
    }

    /// Whether this row's first cell is empty, unlike that of every row above it.
    fn is_first_without_name(&mut self, row: &[u8], separator: u8) -> bool {
        if !cells::of(row, separator)
            .next()
            .is_some_and(cells::is_blank)
        {
            self.named_rows = self.named_rows.saturating_add(1);
            return false;
        }
        !std::mem::replace(&mut self.has_unnamed_row, true) && self.named_rows > 1
    }

    /// Adds a row to the sums. Returns whether each of its numbers was the sum of its column.
    fn add(&mut self, row: &[u8], separator: u8) -> bool {
        let (mut has_sum, mut has_other) = (false, false);
        for (place, cell) in cells::of(row, separator).enumerate() {
            if self.cells_added == CELLS_MAX {
                return false;
            }
            self.cells_added += 1;
            let Some(number) = cells::value(cell) else {
                continue;
            };
            if self.columns.len() <= place {
                self.columns.resize(place + 1, Sum::default());
            }
            let sum = &mut self.columns[place];
            let is_sum = (number - sum.value).abs() <= 1e-9 * number.abs();
            has_sum |= is_sum && sum.terms >= TERMS_MIN && number != 0.0;
            has_other |= !is_sum;
            sum.value += number;
            sum.terms += u32::from(number != 0.0);
        }
        has_sum && !has_other
    }

    /// Fails if the table cannot end here.
    pub fn finish(&self) -> Result<(), Ambiguity> {
        self.line
            .map_or(Ok(()), |line| Err(Ambiguity::Totals { line }))
    }
}

/// Whether these cells are such a label and figures.
fn is_labelled<'a>(mut filled: impl Iterator<Item = &'a [u8]>) -> bool {
    // In lower case, `sum` is more likely one of several operations to run.
    let is_label = |cell: &[u8]| cells::is_among(cell, LABELS) && cells::bare(cell) != b"sum";
    filled.next().is_some_and(is_label) && are_figures(filled)
}

fn are_figures<'a>(filled: impl Iterator<Item = &'a [u8]>) -> bool {
    let mut rest = filled
        .filter(|cell| !cells::bare(cell).is_empty())
        .peekable();
    rest.peek().is_some() && rest.all(|cell| cell.iter().any(u8::is_ascii_digit))
}
