//! Turns a stream of text into clean UTF-8, in constant memory.

use std::io::{self, BufRead, Read};
use std::mem;

use encoding_rs::{Decoder, DecoderResult, UTF_8, UTF_16LE};
use zeroize::Zeroizing;

use crate::{Fault, Format};

const CHUNK_BYTES: usize = 16 << 10;
/// Far less than a chunk, because wiping takes time.
const PIECE_BYTES: usize = 1 << 10;
const MARK: char = '\u{feff}';

/// Yields the text of its source as UTF-8 whose lines end in LF.
///
/// It drops the byte order mark at the start of each line, since `cat` leaves those of later files
/// there. It neither adds nor removes a line. If the source cannot be read without a guess, this
/// and every later read fails with a [`Fault`], which [`Fault::within`] finds.
pub struct Reader<R> {
    source: R,
    /// The first bytes, until they are enough to show a [`Format`].
    head: Option<Vec<u8>>,
    lines: Lines,
    /// The bytes of `lines.text` that the caller has taken.
    taken: usize,
    /// How the source ended, once it has.
    end: Option<Result<(), Fault>>,
}

/// Cleans a text that is in memory already. It leaves no copy of an ASCII text, such as a key.
pub fn clean(bytes: &[u8]) -> Result<String, Fault> {
    refuse_packed(bytes)?;
    let mut lines = Lines::new();
    lines.text.reserve(bytes.len());
    lines.decode(bytes, true)?;
    Ok(lines.text)
}

impl<R: Read> Reader<R> {
    /// Reads nothing yet. The source needs no buffer.
    pub fn new(source: R) -> Self {
        Self {
            source,
            head: Some(Vec::new()),
            lines: Lines::new(),
            taken: 0,
            end: None,
        }
    }

    fn decode_next_chunk(&mut self) -> io::Result<()> {
        let mut chunk = [0; CHUNK_BYTES];
        let count = self.source.read(&mut chunk)?;
        let (raw, is_last) = (&chunk[..count], count == 0);
        let decoded = match self.head.take() {
            None => self.lines.decode(raw, is_last),
            Some(mut head) => {
                head.extend_from_slice(raw);
                if !is_last && !is_enough_to_judge(&head) {
                    self.head = Some(head);
                    return Ok(());
                }
                refuse_packed(&head).and_then(|()| self.lines.decode(&head, is_last))
            }
        };
        if is_last || decoded.is_err() {
            self.end = Some(decoded);
        }
        Ok(())
    }
}

fn refuse_packed(head: &[u8]) -> Result<(), Fault> {
    Format::of(head).map_or(Ok(()), |format| Err(Fault::Packed(format)))
}

/// A whole line of 8-bit text is enough, because its writer may wait for an answer to it.
fn is_enough_to_judge(head: &[u8]) -> bool {
    let is_line = head.len() > 1 && head.ends_with(b"\n");
    head.len() >= Format::HEAD_BYTES || (is_line && !head.contains(&0))
}

impl<R: Read> BufRead for Reader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.taken == self.lines.text.len() {
            self.lines.text.clear();
            self.taken = 0;
            match self.end {
                Some(Ok(())) => break,
                Some(Err(fault)) => return Err(fault.into()),
                None => self.decode_next_chunk()?,
            }
        }
        Ok(&self.lines.text.as_bytes()[self.taken..])
    }

    fn consume(&mut self, count: usize) {
        self.taken += count;
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

/// Clean text, and the place in its source.
struct Lines {
    /// Reads UTF-8, or the UTF-16 that a byte order mark announces.
    decoder: Decoder,
    text: String,
    ended_lines: u64,
    is_within_line: bool,
    /// The character before the next one.
    last: char,
    /// Whether `last` is a CR after another. Before an LF it ends no line: Python's `csv` writes
    /// CR CR LF on Windows.
    is_cr_in_doubt: bool,
}

impl Lines {
    fn new() -> Self {
        Self {
            decoder: UTF_8.new_decoder(),
            text: String::new(),
            ended_lines: 0,
            is_within_line: false,
            last: '\0',
            is_cr_in_doubt: false,
        }
    }

    /// Appends the characters of `raw`. The next call may complete the last one.
    fn decode(&mut self, mut raw: &[u8], is_last: bool) -> Result<(), Fault> {
        // The text may be a key. A buffer that never grows leaves no copy of it behind.
        let mut piece = Zeroizing::new(String::with_capacity(PIECE_BYTES));
        loop {
            piece.clear();
            let (result, read) = self
                .decoder
                .decode_to_string_without_replacement(raw, &mut piece, is_last);
            self.push_str(&piece)?;
            match result {
                DecoderResult::InputEmpty => break,
                DecoderResult::OutputFull => raw = &raw[read..],
                DecoderResult::Malformed(..) => return Err(self.malformed()),
            }
        }
        if is_last && self.is_cr_in_doubt {
            self.end_line();
        }
        Ok(())
    }

    fn malformed(&self) -> Fault {
        let line = self.line();
        if self.decoder.encoding() == UTF_8 {
            Fault::NotUtf8 { line }
        } else {
            Fault::BrokenUtf16 { line }
        }
    }

    fn push_str(&mut self, text: &str) -> Result<(), Fault> {
        let is_special = ['\0', '\r', MARK].iter().any(|&next| text.contains(next));
        if is_special || self.last == '\r' || self.is_utf16le() {
            return text.chars().try_for_each(|next| self.push(next));
        }
        // Most text is clean already, and a split reads gigabytes of it.
        self.text.push_str(text);
        self.ended_lines += text.bytes().filter(|&byte| byte == b'\n').count() as u64;
        if let Some(last) = text.chars().next_back() {
            self.is_within_line = last != '\n';
            self.last = last;
        }
        Ok(())
    }

    fn push(&mut self, next: char) -> Result<(), Fault> {
        if mem::take(&mut self.is_cr_in_doubt) && next != '\n' {
            self.end_line();
        }
        match next {
            '\0' => return Err(Fault::Nul { line: self.line() }),
            _ if self.is_utf16le() && ends_line_of_bytes(self.last, next) => {
                return Err(self.malformed());
            }
            MARK if !self.is_within_line => {}
            '\n' if self.last == '\r' => {}
            '\r' if self.last == '\r' => self.is_cr_in_doubt = true,
            '\n' | '\r' => self.end_line(),
            _ => {
                self.text.push(next);
                self.is_within_line = true;
            }
        }
        self.last = next;
        Ok(())
    }

    fn end_line(&mut self) {
        self.text.push('\n');
        self.ended_lines += 1;
        self.is_within_line = false;
    }

    fn is_utf16le(&self) -> bool {
        self.decoder.encoding() == UTF_16LE
    }

    fn line(&self) -> u64 {
        self.ended_lines + 1
    }
}

/// Whether two characters of UTF-16LE are really the end of a line of ASCII, which `>>` has added to
/// such a file. CRLF then reads as an unassigned character, and other ends as Gurmukhi after Chinese.
/// That is valid UTF-16, so the decoder passes it.
fn ends_line_of_bytes(last: char, next: char) -> bool {
    let bytes_of = |unit: char| u32::from(unit).to_le_bytes();
    matches!(
        (bytes_of(last), bytes_of(next)),
        (_, [b'\r', b'\n', 0, 0]) | ([b' '..=b'~', b'0'..=b'~', 0, 0], [b' '..=b'~', b'\n', 0, 0])
    )
}
