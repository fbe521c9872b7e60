//! Tells the line breaks in quoted cells of a table from those that end a record.
//!
//! The separator only decides where a quoted cell can begin. Writers of CSV put no other quote
//! after a comma, semicolon, tab or bar, so each of them counts as a separator, and none has to be
//! guessed. If the first line has none of them, each of its other signs counts too.

use super::Problem;
use csv_core::{ReadFieldResult, Reader, ReaderBuilder, Terminator};

const SEPARATORS: &[u8] = b",;\t|";

/// Follows a table whose lines end in LF. It keeps no cell, however long.
pub struct Quotes {
    /// It gets a comma in the place of every separator.
    parser: Box<Reader>,
    /// Empty until the first line is read.
    separators: Vec<u8>,
    /// Whether the first line is that of CSV. In other tables a quote may be ordinary text.
    is_csv: bool,
    piece: Vec<u8>,
    is_within_record: bool,
    /// The line in which the current cell began, if it goes on in later ones.
    open_since: Option<u64>,
    /// The first line with a quote that would open a cell if another sign were the separator.
    doubt: Option<u64>,
}

impl Quotes {
    pub fn new() -> Self {
        let parser = ReaderBuilder::new()
            .terminator(Terminator::Any(b'\n'))
            .build();
        Self {
            parser: Box::new(parser),
            separators: Vec::new(),
            is_csv: true,
            piece: Vec::new(),
            is_within_record: false,
            open_since: None,
            doubt: None,
        }
    }

    /// Whether a file's first line is a spreadsheet's `sep=;`, whose separator then is the only one.
    pub fn take_declaration(&mut self, line: &[u8]) -> bool {
        let ([b's', b'e', b'p', b'=', separator, b'\n']
        | [b'"', b's', b'e', b'p', b'=', separator, b'"', b'\n']) = line
        else {
            return false;
        };
        self.separators = vec![*separator];
        true
    }

    /// Reads the line with this number, or a piece of it. Returns whether it ends a record.
    pub fn read(&mut self, piece: &[u8], line: u64) -> Result<bool, Problem> {
        if self.separators.is_empty() {
            self.learn(piece);
        }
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
                    return Err(self.open_quote(line));
                }
            }
        }
        if ends_line && self.is_within_record {
            self.open_since.get_or_insert(line);
        } else if is_whole && may_open_cell(piece) {
            self.doubt.get_or_insert(line);
        }
        Ok(!self.is_within_record)
    }

    /// Fails if the table ends within a quoted cell. Returns a note if a cell may have been cut.
    pub fn finish(&self) -> Result<Option<String>, Problem> {
        if let Some(line) = self.open_since {
            return Err(self.open_quote(line));
        }
        Ok(self.doubt.map(|line| {
            format!(
                "line {line} ends a record although it has a lone quote: if that opens a cell, \
                 put it right after the separator, double the quotes in the cell, and name an \
                 unusual separator in a first line `sep=:`"
            )
        }))
    }

    fn learn(&mut self, first: &[u8]) {
        self.is_csv = !first.contains(&b'\t') && first.iter().any(|byte| b",;".contains(byte));
        self.separators = SEPARATORS.into();
        if !first.iter().any(|byte| SEPARATORS.contains(byte)) {
            let signs = (0..0x80).filter(|&byte| is_sign(byte) && first.contains(&byte));
            self.separators
                .extend(signs.filter(|byte| !b"\"\n".contains(byte)));
        }
    }

    fn open_quote(&self, line: u64) -> Problem {
        let is_csv = self.is_csv;
        Problem::OpenQuote { line, is_csv }
    }
}

/// Whether a line has text after one of the usual separators, outside quotes.
pub fn has_several_cells(line: &[u8]) -> bool {
    let unquoted: Vec<_> = line.split(|&byte| byte == b'"').step_by(2).collect();
    let unquoted = unquoted.join(&b'"');
    let cells = unquoted.split(|byte| SEPARATORS.contains(byte));
    cells.skip(1).any(|cell| !cell.trim_ascii().is_empty())
}

/// Whether a line has a lone quote, unless that follows a word, as in `5" disk`. Some writers put a
/// backslash before a quote within a cell, so the quotes are also counted without those.
fn may_open_cell(line: &[u8]) -> bool {
    let follows_sign = |pair: &[u8]| is_sign(pair[0]) && pair[1] == b'"';
    let is_escaped = |three: &&[u8]| {
        three.starts_with(b"\\\"") && three[2] != b'\n' && !SEPARATORS.contains(&three[2])
    };
    let quotes = memchr::memchr_iter(b'"', line).count();
    let unescaped = quotes - line.windows(3).filter(is_escaped).count();
    (quotes % 2 == 1 || unescaped % 2 == 1) && line.windows(2).any(follows_sign)
}

fn is_sign(byte: u8) -> bool {
    !byte.is_ascii_alphanumeric()
}
