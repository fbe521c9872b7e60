//! Tells the line breaks in quoted cells of a table from those that end a record.
//!
//! The separator only decides where a quoted cell can begin. Writers of CSV put no other quote
//! after a comma, semicolon, tab or bar, so each of them counts as a separator, and none has to be
//! guessed. If the first line has none of them, each of its other signs counts too.

use super::{Ambiguity, cells::SEPARATORS};
use csv_core::{ReadFieldResult, Reader, ReaderBuilder, Terminator};

/// Follows a table whose lines end in LF. It keeps no cell, however long.
pub struct Quotes {
    /// It gets a comma in the place of every separator.
    parser: Box<Reader>,
    separators: Vec<u8>,
    piece: Vec<u8>,
    is_within_record: bool,
    /// The line in which the current cell began, if it goes on in later ones.
    open_since: Option<u64>,
    /// The first line with a quote that would open a cell if another sign were the separator.
    doubt: Option<u64>,
}

impl Quotes {
    /// For a table with this first line, whose separator is not known.
    pub fn with_any_separator(first: &[u8]) -> Self {
        let mut separators = SEPARATORS.to_vec();
        if !first.iter().any(|byte| SEPARATORS.contains(byte)) {
            let signs = (0..0x80).filter(|&byte| is_sign(byte) && first.contains(&byte));
            separators.extend(signs.filter(|byte| !b"\"\n".contains(byte)));
        }
        Self::with_separators(separators)
    }

    pub fn with_separators(separators: Vec<u8>) -> Self {
        let parser = ReaderBuilder::new()
            .terminator(Terminator::Any(b'\n'))
            .build();
        Self {
            parser: Box::new(parser),
            separators,
            piece: Vec::new(),
            is_within_record: false,
            open_since: None,
            doubt: None,
        }
    }

    /// Reads the line with this number, or a piece of it. Returns whether it ends a record.
    pub fn read(&mut self, piece: &[u8], line: u64) -> Result<bool, Ambiguity> {
        let ends_line = piece.ends_with(b"\n");
        let is_whole = ends_line && !self.is_within_record;
        if is_whole && !piece.contains(&b'"') {
            return Ok(true);
        }
        self.piece.clear();
        self.piece.extend(piece.iter().map(|&byte| match byte {
            _ if self.separators.contains(&byte) => b',',
            b',' => b'_',
            _ => byte,
        }));
        self.is_within_record = true;
        let mut cell = [0; 256];
        let mut at = 0;
        while at < self.piece.len() {
            let (result, read, _) = self.parser.read_field(&self.piece[at..], &mut cell);
            at += read;
            if let ReadFieldResult::Field { record_end } = result {
                self.is_within_record = !record_end;
                // The parser lets any later quote close a cell, which would join unrelated lines.
                if let Some(line) = self.open_since.take()
                    && matches!(self.piece[..at], [.., last, _] if last != b'"')
                {
                    return Err(Ambiguity::OpenQuote { line });
                }
            }
        }
        if ends_line && self.is_within_record {
            self.open_since.get_or_insert(line);
        } else if is_whole && has_lone_quote(piece) {
            // One such line is a row for every parser. With a second, the parsers disagree.
            if let Some(first) = self.doubt {
                let second = line;
                return Err(Ambiguity::LoneQuotes { first, second });
            }
            self.doubt = may_open_cell(piece).then_some(line);
        }
        Ok(!self.is_within_record)
    }

    /// Fails if the table ends within a quoted cell.
    pub fn finish(&self) -> Result<(), Ambiguity> {
        let open = self.open_since.map(|line| Ambiguity::OpenQuote { line });
        open.map_or(Ok(()), Err)
    }
}

/// Whether a line has an odd number of quotes. Some writers put a backslash before a quote within a
/// cell, so the quotes are also counted without those.
fn has_lone_quote(line: &[u8]) -> bool {
    let is_escaped = |three: &&[u8]| {
        three.starts_with(b"\\\"") && three[2] != b'\n' && !SEPARATORS.contains(&three[2])
    };
    let quotes = memchr::memchr_iter(b'"', line).count();
    let unescaped = quotes - line.windows(3).filter(is_escaped).count();
    quotes % 2 == 1 || unescaped % 2 == 1
}

/// A quote that follows a word, as in `5" disk`, opens no cell.
fn may_open_cell(line: &[u8]) -> bool {
    line.windows(2)
        .any(|pair| is_sign(pair[0]) && pair[1] == b'"')
}

fn is_sign(byte: u8) -> bool {
    !byte.is_ascii_alphanumeric()
}
