//! Reads the cells of a table that has a header.

use super::{Ambiguity, HEADER_BYTES_MAX, Scanner, StringRecord, cells};
use csv_core::{ReadFieldResult, ReaderBuilder, Terminator};
use pocketmesh_text::Fault;
use std::{
    collections::VecDeque,
    io::{self, BufRead, Read},
};

/// The longest row. Each of its bytes may be a cell, which takes eight more.
const ROW_BYTES_MAX: usize = 2 << 20;

/// Why a table cannot be read. The message follows the name of the file and a colon, and quotes no
/// cell.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum Error {
    #[error(transparent)]
    Ambiguous(#[from] Ambiguity),
    #[error(
        "line {line} has {cells} cells, and the header {header}: check its separators and quotes, \
         and remove any title or footer"
    )]
    Width {
        line: u64,
        cells: usize,
        header: usize,
    },
    #[error(
        "the row in line {line} is larger than {} MiB, the limit for it: shorten it, or check its \
         quotes",
        .max >> 20
    )]
    LongRow { line: u64, max: usize },
    #[error(transparent)]
    NotText(Fault),
    #[error(transparent)]
    Io(io::Error),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Fault::within(&error).map_or(Self::Io(error), Self::NotText)
    }
}

/// Yields the rows of a table. Each has a cell for each name of the header.
pub struct Reader<R> {
    lines: Lines<R>,
    /// The rows that were read to be sure of the header.
    ahead: VecDeque<Row>,
    parser: Parser,
    header: StringRecord,
    /// The header's cells, without the empty ones at its end.
    width: usize,
    cells: StringRecord,
}

/// Joins lines to rows.
struct Lines<R> {
    text: pocketmesh_text::Reader<R>,
    scanner: Scanner,
    /// The number of the last line that was read.
    line: u64,
}

struct Row {
    line: u64,
    text: Vec<u8>,
}

/// Divides rows into cells.
struct Parser {
    csv: Box<csv_core::Reader>,
    /// Whether a space follows each separator of the header, and so is no part of a cell.
    is_padded: bool,
    cell: Vec<u8>,
}

impl<R: Read> Reader<R> {
    /// Reads the header. That of an empty file has no names.
    pub fn new(source: R) -> Result<Self, Error> {
        let mut lines = Lines {
            text: pocketmesh_text::Reader::new(source),
            scanner: Scanner::for_cells(),
            line: 0,
        };
        let first = lines.next_row(HEADER_BYTES_MAX)?;
        let mut ahead = VecDeque::new();
        while lines.scanner.doubts_header() {
            ahead.extend(lines.next_row(ROW_BYTES_MAX)?);
        }
        let names = first.as_ref().map_or(&[][..], |first| &first.text);
        let mut parser = Parser::new(names, lines.scanner.separator());
        let mut header = StringRecord::new();
        if let Some(first) = &first {
            parser.divide(first, &mut header)?;
        }
        Ok(Self {
            lines,
            ahead,
            parser,
            width: width_of(&header),
            header,
            cells: StringRecord::new(),
        })
    }

    /// The names of the columns. Some may be empty.
    pub fn header(&self) -> &StringRecord {
        &self.header
    }

    /// The next row that is not empty, with the line in which it begins.
    pub fn next_row(&mut self) -> Result<Option<(u64, &StringRecord)>, Error> {
        if self.ahead.is_empty() {
            self.ahead.extend(self.lines.next_row(ROW_BYTES_MAX)?);
        }
        let Some(row) = self.ahead.pop_front() else {
            return Ok(None);
        };
        self.parser.divide(&row, &mut self.cells)?;
        let len = self.cells.len();
        if len < self.width || (len > self.width && width_of(&self.cells) > self.width) {
            return Err(Error::Width {
                line: row.line,
                cells: len,
                header: self.width,
            });
        }
        Ok(Some((row.line, &self.cells)))
    }
}

fn width_of(cells: &StringRecord) -> usize {
    cells::width(cells.iter().map(str::as_bytes))
}

impl<R: Read> Lines<R> {
    /// Fails if the row has more than `max` bytes.
    fn next_row(&mut self, max: usize) -> Result<Option<Row>, Error> {
        let mut text = Vec::new();
        let mut line = self.line + 1;
        loop {
            let start = text.len();
            let mut limited = self.text.by_ref().take((max + 1 - start) as u64);
            if limited.read_until(b'\n', &mut text)? == 0 {
                self.scanner.finish()?;
                return Ok(None);
            } else if text.len() > max {
                return Err(Error::LongRow { line, max });
            } else if !text.ends_with(b"\n") {
                text.push(b'\n');
            }
            self.line += 1;
            if self.scanner.skips(&text[start..]) {
                text.clear();
                line += 1;
            } else if self.scanner.read(&text[start..], self.line)? {
                return Ok(Some(Row { line, text }));
            }
        }
    }
}

impl Parser {
    fn new(header: &[u8], separator: u8) -> Self {
        let csv = ReaderBuilder::new()
            .delimiter(separator)
            .terminator(Terminator::Any(b'\n'))
            .build();
        let mut later = cells::of(header, separator).skip(1).peekable();
        Self {
            csv: Box::new(csv),
            is_padded: later.peek().is_some() && later.all(|name| name.starts_with(b" ")),
            cell: Vec::new(),
        }
    }

    fn divide(&mut self, row: &Row, cells: &mut StringRecord) -> Result<(), Ambiguity> {
        cells.clear();
        self.cell.resize(row.text.len(), 0);
        let mut rest = &row.text[..];
        while !rest.is_empty() {
            while self.is_padded && rest.starts_with(b" ") {
                rest = &rest[1..];
            }
            let (result, read, written) = self.csv.read_field(rest, &mut self.cell);
            rest = &rest[read..];
            // Only a quote after padding can move the end that the scanner has found.
            let record_end = rest.is_empty();
            if result != (ReadFieldResult::Field { record_end }) {
                return Err(Ambiguity::OpenQuote { line: row.line });
            }
            cells.push_field(&String::from_utf8_lossy(&self.cell[..written]));
        }
        Ok(())
    }
}
