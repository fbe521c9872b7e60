//! Finds the rows of a table, in bounded memory for any length of row.

use super::{
    Ambiguity,
    cells::{self, SEPARATORS},
    quotes::Quotes,
    title::Sample,
    totals::Totals,
};

/// Follows a table in UTF-8 whose lines all end in LF. A long line may come in pieces.
///
/// Offer each piece to [`skips`](Self::skips), [`read`](Self::read) the others, and then call
/// [`finish`](Self::finish).
pub struct Scanner {
    /// Whether only the likeliest separator can come before a quoted cell.
    has_one_separator: bool,
    declared: Option<u8>,
    /// Those that the first row has, with the likeliest last. All usual ones before that row.
    separators: Vec<u8>,
    /// `None` before the first row.
    quotes: Option<Quotes>,
    /// `None` once the header is certain, or if the table has none.
    sample: Option<Sample>,
    totals: Totals,
    is_within_row: bool,
}

impl Scanner {
    /// For a caller that passes rows on as they are, and so need not know their separator.
    pub fn new(has_header: bool) -> Self {
        Self {
            has_one_separator: false,
            declared: None,
            separators: SEPARATORS.into(),
            quotes: None,
            sample: has_header.then(Sample::default),
            totals: Totals::default(),
            is_within_row: false,
        }
    }

    /// For a caller that divides the rows below a header at their [`separator`](Self::separator).
    pub(super) fn for_cells() -> Self {
        Self {
            has_one_separator: true,
            ..Self::new(true)
        }
    }

    /// Whether a line is no row: it has only empty cells, or is a spreadsheet's `sep=;`.
    pub fn skips(&mut self, piece: &[u8]) -> bool {
        let Some(line) = piece.strip_suffix(b"\n").filter(|_| !self.is_within_row) else {
            return false;
        };
        if self.quotes.is_none()
            && let [b's', b'e', b'p', b'=', separator]
            | [b'"', b's', b'e', b'p', b'=', separator, b'"'] = *line
        {
            self.declared = Some(separator);
            self.separators = vec![separator];
            return true;
        }
        let has_blank_cells = |&separator: &u8| cells::of(line, separator).all(cells::is_blank);
        cells::is_blank(line) || self.separators.iter().any(has_blank_cells)
    }

    /// Reads the line with this number, or a piece of it. Returns whether it ends a row.
    pub fn read(&mut self, piece: &[u8], line: u64) -> Result<bool, Ambiguity> {
        if self.quotes.is_some() && !self.is_within_row {
            self.totals.read(piece, line, self.separator());
        }
        let quotes = match &mut self.quotes {
            Some(quotes) => quotes,
            None => {
                let quotes = self.learn(piece);
                self.quotes.insert(quotes)
            }
        };
        let ends_row = quotes.read(piece, line)?;
        self.is_within_row = !ends_row;
        let add = |sample: &mut Sample| sample.add(piece, line, ends_row);
        if let Some(sample) = self.sample.take_if(add) {
            sample.check(self.declared)?;
        }
        Ok(ends_row)
    }

    /// Fails if the table ends within a cell or with totals, or if it is short and has a title.
    pub fn finish(&mut self) -> Result<(), Ambiguity> {
        self.quotes.as_ref().map_or(Ok(()), Quotes::finish)?;
        let sample = self.sample.take();
        sample.map_or(Ok(()), |sample| sample.check(self.declared))?;
        self.totals.finish()
    }

    /// Whether the first row may still turn out to be a title.
    pub(super) fn doubts_header(&self) -> bool {
        self.sample.is_some()
    }

    /// The likeliest separator. In a single column, a comma is a part of its cell.
    pub(super) fn separator(&self) -> u8 {
        self.separators.last().copied().unwrap_or(b'\t')
    }

    fn learn(&mut self, first: &[u8]) -> Quotes {
        if self.declared.is_none() {
            self.separators = cells::separators(first);
        }
        if self.declared.is_some() || self.has_one_separator {
            Quotes::with_separators(vec![self.separator()])
        } else {
            Quotes::with_any_separator(first)
        }
    }
}
