//! Joins outputs into one text: with a tag before each line, and without repeated headers.

use crate::{args::Layout, layout::Piece};
use pocketmesh_cli::format::terminal::one_line;
use std::{io, mem};

/// How much is gathered for one write.
const BATCH_BYTES: usize = 64 << 10;
/// As for an input. A longer first row is no header.
const HEADER_BYTES_MAX: usize = 1 << 20;

/// Takes the pieces of outputs in order, and hands out the joined text in batches.
#[derive(Default)]
pub struct Joiner {
    layout: Layout,
    text: Vec<u8>,
    is_within_line: bool,
    index: u64,
    tag: String,
    /// The first row of the current output, until it is complete.
    row: Option<Row>,
    header: Option<Vec<u8>>,
    /// The first task that began with another row than the header.
    differs: Option<u64>,
}

#[derive(Default)]
struct Row {
    bytes: Vec<u8>,
    is_quoted: bool,
}

impl Joiner {
    pub fn new(layout: Layout) -> Self {
        Self {
            layout,
            ..Self::default()
        }
    }

    /// Takes the next piece. Returns a batch if one is full.
    pub fn push(&mut self, piece: &Piece) -> Option<Vec<u8>> {
        match piece {
            Piece::Begin(head) => {
                self.index = head.index;
                self.tag = head
                    .path
                    .as_deref()
                    .map_or(head.index.to_string(), one_line);
                self.row = self.layout.one_header.then(Row::default);
            }
            Piece::Bytes(bytes) => {
                if let Some(rest) = self
                    .row
                    .as_mut()
                    .map_or(Some(&**bytes), |row| row.read(bytes))
                {
                    self.end_row();
                    self.write(rest);
                }
            }
            Piece::End => {
                self.end_row();
                // The next task must not continue a line of this one.
                if self.is_within_line && (self.layout.tag || self.layout.one_header) {
                    self.write(b"\n");
                }
            }
        }
        (self.text.len() >= BATCH_BYTES).then(|| mem::take(&mut self.text))
    }

    /// Fails if the outputs so far are not the one table that the person expects.
    pub fn check(&self) -> io::Result<()> {
        match self.differs {
            None => Ok(()),
            Some(task) => Err(io::Error::other(format!(
                "task {task} does not begin with the same header as the first output: let every \
                 task write that, or leave out --one-header"
            ))),
        }
    }

    /// Returns the last batch.
    pub fn finish(self) -> Vec<u8> {
        self.text
    }

    fn end_row(&mut self) {
        let Some(Row { bytes, .. }) = self.row.take().filter(|row| !row.bytes.is_empty()) else {
            return;
        };
        let cells = bytes.trim_ascii_end();
        match &self.header {
            Some(header) if header == cells && bytes.len() < HEADER_BYTES_MAX => {}
            Some(_) => _ = self.differs.get_or_insert(self.index),
            None => {
                self.header = Some(cells.into());
                // The tags are a column, which gets a name too.
                let tag = mem::replace(&mut self.tag, "input".into());
                self.write(&bytes);
                self.tag = tag;
            }
        }
    }

    fn write(&mut self, bytes: &[u8]) {
        for line in bytes.split_inclusive(|&byte| byte == b'\n') {
            if self.layout.tag && !self.is_within_line {
                self.text.extend(self.tag.as_bytes());
                self.text.push(b'\t');
            }
            self.text.extend(line);
            self.is_within_line = !line.ends_with(b"\n");
        }
    }
}

impl Row {
    /// Takes bytes up to a line end outside a quoted cell. Returns those after it, if there is one.
    fn read<'a>(&mut self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let end = bytes.iter().position(|&byte| {
            let may_open = self
                .bytes
                .last()
                .is_none_or(|last| b",;\t|\"".contains(last));
            self.is_quoted ^= byte == b'"' && (self.is_quoted || may_open);
            self.bytes.push(byte);
            byte == b'\n' && !self.is_quoted || self.bytes.len() == HEADER_BYTES_MAX
        })?;
        Some(&bytes[end + 1..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_api::result::OutputHead;

    #[test]
    fn only_a_repeated_header_goes_wherever_the_pieces_end() {
        let cases: [(bool, &[&str], &str, Option<u64>); 5] = [
            (false, &["", "h\n1", "h", "h\r\nh\n"], "h\n1\nh\n", None),
            (
                false,
                &["\"a\"\"\nb\"\n1\n"; 2],
                "\"a\"\"\nb\"\n1\n1\n",
                None,
            ),
            (false, &["5\" disk\n1\n"; 2], "5\" disk\n1\n1\n", None),
            (false, &["h\n1\n", "2\n"], "h\n1\n", Some(1)),
            (
                true,
                &["h\n\na", "h\nb\n"],
                "input\th\n0\t\n0\ta\n1\tb\n",
                None,
            ),
        ];
        for (tag, outputs, expected, differs) in cases {
            for size in [1, 3, 100] {
                let mut joiner = Joiner::new(Layout {
                    tag,
                    one_header: true,
                    named_outputs: false,
                });
                for (index, output) in (0..).zip(outputs) {
                    joiner.push(&Piece::Begin(OutputHead {
                        index,
                        len: output.len() as u64,
                        path: None,
                        parts: index..index + 1,
                        trusted: None,
                    }));
                    for bytes in output.as_bytes().chunks(size) {
                        joiner.push(&Piece::Bytes(bytes.into()));
                    }
                    joiner.push(&Piece::End);
                }
                assert_eq!(joiner.differs, differs, "{outputs:?}");
                assert_eq!(String::from_utf8_lossy(&joiner.finish()), expected);
            }
        }
    }
}
