//! Reads tables as people and spreadsheets save them.
//!
//! The [`Scanner`] has the rules. It skips empty rows and a line `sep=;`, finds the end of each
//! row, and refuses a title above the header and a row of totals. The daemon uses it alone to split
//! a table without changing a cell. The [`Reader`] builds on it, and yields cells.

mod cells;
mod quotes;
mod reader;
mod scanner;
mod title;
mod totals;

pub use csv::StringRecord;
pub use reader::{Error, Reader};
pub use scanner::Scanner;

/// The longest header. *Guess*: a table with ten thousand columns.
pub const HEADER_BYTES_MAX: usize = 1 << 20;

/// Why the rows of a table cannot be told without a guess. The message follows the name of the
/// file and a colon, and quotes no cell. Lines count from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum Ambiguity {
    #[error(
        "line {line} seems to be a title above the header in line {header}: remove it, or if it is \
         the header, name every column in it, and quote the cells that contain a separator"
    )]
    Title { line: u64, header: u64 },
    #[error(
        "lines {first} and {second} both seem to be a title or a header, because numbers begin \
         only below them: keep the one that names the columns, or if line {second} is data, move \
         it down"
    )]
    TwoHeaders { first: u64, second: u64 },
    #[error("line {line} seems to be a row of totals: remove it, or if it is data, move it up")]
    Totals { line: u64 },
    #[error("the quote that opens a cell in line {line} is not closed: close it")]
    OpenQuote { line: u64 },
    #[error(
        "lines {first} and {second} each have a lone quote, and may be one row: put a cell's quote \
         right after its separator, double the quotes in the cell, and name an unusual separator \
         in a first line such as `sep=:`"
    )]
    LoneQuotes { first: u64, second: u64 },
}
