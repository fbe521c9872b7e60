//! Tells the line breaks in quoted cells of a table from those that end a record.
//!
//! The separator only decides where a quoted cell can begin. Writers of CSV put no other quote
//! after a comma, semicolon, tab or bar, so each of them counts as a separator, and none has to be
//! guessed.

use super::Problem;
use csv_core::{ReadFieldResult, Reader, ReaderBuilder, Terminator};

const SEPARATORS: &[u8] = b",;\t|";

/// Follows a table whose lines end in LF. It keeps no cell, however long.
pub struct Quotes {
    /// It gets a comma in the place of every separator.
    parser: Box<Reader>,
    separators: Vec<u8>,
    piece: Vec<u8>,
    is_within_record: bool,
    /// The line in which the current cell began, if it goes on in later ones.
    open_since: Option<u64>,
}

impl Quotes {
    pub fn new() -> Self {
        let parser = ReaderBuilder::new()
            .terminator(Terminator::Any(b'\n'))
            .build();
        Self {
            parser: Box::new(parser),
            separators: SEPARATORS.into(),
            piece: Vec::new(),
            is_within_record: false,
            open_since: None,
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

    /// Whether a line has text after a separator.
    pub fn has_several_cells(&self, line: &[u8]) -> bool {
        let cells = line.split(|byte| self.separators.contains(byte));
        cells.skip(1).any(|cell| !cell.trim_ascii().is_empty())
    }

    /// Reads the line with this number, or a piece of it. Returns whether it ends a record.
    pub fn read(&mut self, piece: &[u8], line: u64) -> Result<bool, Problem> {
        let ends_line = piece.ends_with(b"\n");
        if ends_line && !self.is_within_record && !piece.contains(&b'"') {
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
                    return Err(Problem::OpenQuote { line });
                }
            }
        }
        if ends_line && self.is_within_record {
            self.open_since.get_or_insert(line);
        }
        Ok(!self.is_within_record)
    }

    /// Fails if the table ends within a quoted cell.
    pub fn finish(&self) -> Result<(), Problem> {
        self.open_since
            .map_or(Ok(()), |line| Err(Problem::OpenQuote { line }))
    }
}
