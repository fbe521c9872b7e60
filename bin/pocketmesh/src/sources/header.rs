//! `--header`: repeats the first line of an input at the start of each part.
//!
//! This happens during the upload. The daemon splits the input into parts that are one line longer.

use futures::{StreamExt, stream};
use pocketmesh_api::{Chunk, Chunks, Split};
use std::io;

/// The longest first line. *Guess*: a table with ten thousand columns.
const HEADER_BYTES_MAX: usize = 1 << 20;
/// How much is passed on at a time, or more if the first line is longer.
const CHUNK_BYTES: usize = 64 << 10;

/// How the daemon has to split an input whose parts begin with the header.
pub fn split(wanted: Split) -> Split {
    match wanted {
        Split::Lines(lines) => Split::Lines(lines.saturating_add(1)),
        Split::Bytes(_) | Split::File => wanted,
    }
}

/// Repeats the first line before every `lines` lines that follow it.
pub fn repeat(chunks: Chunks, lines: u64) -> Chunks {
    let input = Input {
        chunks,
        lines,
        unread: Chunk::new(),
        header: Vec::new(),
        has_header: false,
        missing: 0,
    };
    stream::try_unfold(input, |mut input| async move {
        let chunk = input.next().await?;
        io::Result::Ok((!chunk.is_empty()).then(|| (Chunk::from(chunk), input)))
    })
    .boxed()
}

/// An input that is being read.
struct Input {
    chunks: Chunks,
    /// The lines of a part, without the header.
    lines: u64,
    unread: Chunk,
    header: Vec<u8>,
    /// Whether the header was read to its end.
    has_header: bool,
    /// How many lines the current part still needs. With 0, the next byte begins a new part.
    missing: u64,
}

impl Input {
    /// The next bytes to upload. Empty at the end of the input.
    async fn next(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        while bytes.len() < CHUNK_BYTES {
            if self.unread.is_empty() {
                match self.chunks.next().await.transpose()? {
                    Some(chunk) => self.unread = chunk,
                    None => break,
                }
                continue;
            }
            let end = memchr::memchr(b'\n', &self.unread).map(|at| at + 1);
            let line = self.unread.split_to(end.unwrap_or(self.unread.len()));
            self.take(&line, end.is_some(), &mut bytes)?;
        }
        Ok(bytes)
    }

    /// Takes a line or a piece of one.
    fn take(&mut self, line: &[u8], is_complete: bool, bytes: &mut Vec<u8>) -> io::Result<()> {
        if !self.has_header {
            self.header.extend_from_slice(line);
            self.has_header = is_complete;
            return if self.header.len() > HEADER_BYTES_MAX {
                let message = format!("its first line has more than {HEADER_BYTES_MAX} bytes");
                Err(io::Error::new(io::ErrorKind::InvalidData, message))
            } else {
                Ok(())
            };
        }
        if self.missing == 0 {
            bytes.extend_from_slice(&self.header);
            self.missing = self.lines;
        }
        bytes.extend_from_slice(line);
        self.missing -= u64::from(is_complete);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn repeated(text: &[u8], chunk: usize, lines: u64) -> io::Result<String> {
        let chunks: Vec<_> = text
            .chunks(chunk)
            .map(|chunk| Ok(Chunk::copy_from_slice(chunk)))
            .collect();
        let mut bytes = Vec::new();
        let mut repeated = repeat(stream::iter(chunks).boxed(), lines);
        while let Some(chunk) = repeated.next().await {
            bytes.extend_from_slice(&chunk?);
        }
        Ok(String::from_utf8(bytes).expect("text"))
    }

    #[tokio::test]
    async fn each_part_begins_with_the_first_line() {
        let cases = [
            ("h\na\nb\nc\n", 2, "h\na\nb\nh\nc\n"),
            ("h\na\nb\nc", 2, "h\na\nb\nh\nc"),
            ("h\na\nb\n", 2, "h\na\nb\n"),
            ("h\n\n\n", 1, "h\n\nh\n\n"),
            ("long header\nlong line\n", 9, "long header\nlong line\n"),
            ("h\n", 1, ""),
            ("h", 1, ""),
            ("", 1, ""),
        ];
        for (text, lines, expected) in cases {
            for chunk in 1..=text.len().max(1) {
                let found = repeated(text.as_bytes(), chunk, lines).await;
                assert_eq!(found.expect("repeated"), expected, "{text:?} by {chunk}");
            }
        }
    }

    #[tokio::test]
    async fn an_endless_first_line_is_refused() {
        let text = vec![b'x'; HEADER_BYTES_MAX + 1];
        repeated(&text, CHUNK_BYTES, 1).await.expect_err("too long");
    }
}
