//! Turns a stream of text into clean UTF-8, in constant memory.

use std::io::{self, BufRead, Read};
use std::mem;

use crate::{ByteOrder, Fault, Kind};

const CHUNK_BYTES: usize = 16 << 10;
const MARK: char = '\u{feff}';

/// Yields the text of its source as UTF-8 whose lines end in LF.
///
/// It drops the byte order mark at the start of each line, since `cat` leaves those of later files
/// there. It neither adds nor removes a line. If the source cannot be read without a guess, this
/// and every later read fails with a [`Fault`], which [`Fault::within`] finds.
pub struct Reader<R> {
    source: R,
    /// `None` until enough of the source is there to judge it.
    kind: Option<Kind>,
    /// Bytes that are not decoded yet: the head, or the start of a character.
    raw: Vec<u8>,
    lines: Lines,
    /// The bytes of `lines.text` that the caller has taken.
    taken: usize,
    /// How the source ended, once it has.
    end: Option<Result<(), Fault>>,
}

/// Cleans a text that is in memory already. It leaves no copy of an ASCII text, such as a key.
pub fn clean(bytes: &[u8]) -> Result<String, Fault> {
    let mut lines = Lines::default();
    lines.text.reserve(bytes.len());
    lines.decode(Kind::of(bytes), bytes, true)?;
    Ok(lines.text)
}

impl<R: Read> Reader<R> {
    /// Reads nothing yet. The source needs no buffer.
    pub fn new(source: R) -> Self {
        Self {
            source,
            kind: None,
            raw: Vec::new(),
            lines: Lines::default(),
            taken: 0,
            end: None,
        }
    }

    fn decode_next_chunk(&mut self) -> io::Result<()> {
        let mut chunk = [0; CHUNK_BYTES];
        let count = self.source.read(&mut chunk)?;
        self.raw.extend_from_slice(&chunk[..count]);
        let is_last = count == 0;
        if self.kind.is_none() && !is_last && !is_enough_to_judge(&self.raw) {
            return Ok(());
        }
        let kind = *self.kind.get_or_insert_with(|| Kind::of(&self.raw));
        match self.lines.decode(kind, &self.raw, is_last) {
            Ok(_) if is_last => self.end = Some(Ok(())),
            Ok(decoded) => drop(self.raw.drain(..decoded)),
            Err(fault) => self.end = Some(Err(fault)),
        }
        Ok(())
    }
}

/// A whole line of 8-bit text is enough, because its writer may wait for an answer to it.
fn is_enough_to_judge(head: &[u8]) -> bool {
    let is_line = head.len() > 1 && head.ends_with(b"\n");
    head.len() >= Kind::HEAD_BYTES || (is_line && !head.contains(&0))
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
#[derive(Default)]
struct Lines {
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
    /// Appends the whole characters of `raw`, and returns the number of their bytes.
    fn decode(&mut self, kind: Kind, raw: &[u8], is_last: bool) -> Result<usize, Fault> {
        let decoded = match kind {
            Kind::Plain | Kind::MarkedUtf8 => self.decode_utf8(raw, is_last),
            Kind::Utf16(order) => self.decode_utf16(order, raw, is_last),
            Kind::Utf32 => Err(Fault::Utf32),
            Kind::Packed(format) => Err(Fault::Packed(format)),
        }?;
        if is_last && self.is_cr_in_doubt {
            self.end_line();
        }
        Ok(decoded)
    }

    fn decode_utf8(&mut self, raw: &[u8], is_last: bool) -> Result<usize, Fault> {
        let valid = raw.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        self.push_str(valid)?;
        let rest = &raw[valid.len()..];
        match str::from_utf8(rest) {
            Err(error) if is_last || error.error_len().is_some() => Err(Fault::NotUtf8 {
                line: self.line(),
                byte: rest[0],
            }),
            _ => Ok(valid.len()),
        }
    }

    fn decode_utf16(
        &mut self,
        order: ByteOrder,
        raw: &[u8],
        is_last: bool,
    ) -> Result<usize, Fault> {
        let mut decoded = 0;
        for next in char::decode_utf16(order.units(raw)).map_while(Result::ok) {
            if matches!(order, ByteOrder::Little) && ends_line_of_bytes(self.last, next) {
                return Err(Fault::BrokenUtf16 { line: self.line() });
            }
            self.push(next)?;
            decoded += 2 * next.len_utf16();
        }
        // The next chunk may complete a character, which has at most four bytes.
        let may_remain = if is_last { 0 } else { 3 };
        if raw.len() - decoded > may_remain {
            return Err(Fault::BrokenUtf16 { line: self.line() });
        }
        Ok(decoded)
    }

    fn push_str(&mut self, text: &str) -> Result<(), Fault> {
        if self.last == '\r' || ['\0', '\r', MARK].iter().any(|&next| text.contains(next)) {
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

    fn line(&self) -> u64 {
        self.ended_lines + 1
    }
}

/// Whether two characters of UTF-16LE are really the end of a line of ASCII, which `>>` has added to
/// such a file. CRLF then reads as an unassigned character, and other ends as Gurmukhi after Chinese.
fn ends_line_of_bytes(last: char, next: char) -> bool {
    let bytes_of = |unit: char| u32::from(unit).to_le_bytes();
    matches!(
        (bytes_of(last), bytes_of(next)),
        (_, [b'\r', b'\n', 0, 0]) | ([b' '..=b'~', b'0'..=b'~', 0, 0], [b' '..=b'~', b'\n', 0, 0])
    )
}
