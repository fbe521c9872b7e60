//! Reads a text in which each line is one item, such as a prompt.

use std::fmt::Display;
use std::io::{BufRead, Read};

use crate::{Error, Fault, Limit, Problem, Reader};

/// A line that is not blank, without its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// Counts from 1, with the blank lines, as an editor does.
    pub line: u64,
    pub text: String,
}

/// The items of a stream. Stop at the first error.
pub struct Items<R> {
    name: String,
    reader: Reader<R>,
    limit: Limit,
    line: u64,
}

impl<R: Read> Items<R> {
    /// Errors call the source `name`. The limit holds for each line, as UTF-8.
    pub fn new(name: impl Display, source: R, limit: Limit) -> Self {
        Self {
            name: name.to_string(),
            reader: Reader::new(source),
            limit,
            line: 0,
        }
    }

    fn next_item(&mut self) -> Result<Option<Item>, Problem> {
        loop {
            let mut bytes = Vec::new();
            let mut reader = (&mut self.reader).take(self.limit.bytes.saturating_add(1));
            let read = reader.read_until(b'\n', &mut bytes).map_err(|error| {
                Fault::within(&error).map_or(Problem::Io(error), Problem::NotText)
            })?;
            if read == 0 {
                return Ok(None);
            }
            self.line += 1;
            let line = self.line;
            bytes.pop_if(|last| *last == b'\n');
            if bytes.len() as u64 > self.limit.bytes {
                return Err(Problem::LongLine(line, self.limit));
            }
            let text = String::from_utf8(bytes).expect("the reader yields UTF-8");
            if !text.trim().is_empty() {
                return Ok(Some(Item { line, text }));
            }
        }
    }
}

impl<R: Read> Iterator for Items<R> {
    type Item = Result<Item, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let item = self.next_item().transpose()?;
        Some(item.map_err(|problem| Error::new(&self.name, problem)))
    }
}
