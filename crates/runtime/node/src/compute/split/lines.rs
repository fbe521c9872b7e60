//! Divides files into parts of lines or records, in constant memory for any length of line.
//! specs/guides/text.md has the rules.

use super::{
    Problem, SplitError,
    blobs::{Joined, Rewriter},
    sources::Upload,
};
use crate::compute::input_names::JUMPS_MAX;
use pocketmesh_blobs::Store;
use pocketmesh_inputs::table::{HEADER_BYTES_MAX, Scanner};
use pocketmesh_text::Reader;
use pocketmesh_types::{Hash, Output, limits};
use std::{
    io::{self, BufRead, Read},
    mem,
};

/// A longer line is read in pieces.
const LINE_PIECE_BYTES: usize = 64 << 10;

/// How a file is divided.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    pub item: Item,
    /// The items of a part, without a repeated header. At least 1.
    pub per_part: u64,
    /// A part also ends with the item in which it reaches this length.
    pub bytes: u64,
    pub repeats_header: bool,
}

/// What a part is counted in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Item {
    /// Bytes up to an LF, whatever they are.
    RawLine,
    Line,
    Record,
}

/// Where the parts of a file are.
#[derive(Debug, Default)]
pub struct Layout {
    /// The length of each part.
    pub lens: Vec<u32>,
    /// The length of the first item.
    pub header_len: u64,
    /// Parts that do not begin in the line that counting gives, each with its line in the file.
    pub jumps: Vec<(u32, u64)>,
}

impl Layout {
    /// The length of all parts together.
    pub fn bytes(&self) -> u64 {
        self.lens.iter().copied().map(u64::from).sum()
    }
}

/// The parts of the files of an upload.
pub struct Divided {
    /// The blobs that hold all parts, and nothing else.
    pub blobs: Vec<Output>,
    /// One for each file.
    pub layouts: Vec<Layout>,
}

/// Divides each file of an upload by itself. Pins new blobs for `owner`.
pub fn divide(
    store: &Store,
    owner: Hash,
    upload: &Upload<'_>,
    rule: Rule,
) -> Result<Divided, SplitError> {
    let mut uploaded = Joined::open(store, &upload.blobs);
    let mut output = Rewriter::new(store, owner, &upload.blobs);
    let mut layouts = Vec::new();
    for file in &upload.files {
        let mut bytes = uploaded.by_ref().take(file.len);
        let divider = Divider::new(rule, &mut output);
        let layout = match rule.item {
            Item::RawLine => divider.read(&mut bytes),
            Item::Line | Item::Record => divider.read(Reader::new(&mut bytes)),
        };
        layouts.push(layout.map_err(|error| match error {
            SplitError::Content(problem) => SplitError::File(file.shown(), problem),
            error => error,
        })?);
        if bytes.limit() > 0 {
            return Err(SplitError::Read(io::ErrorKind::UnexpectedEof.into()));
        }
    }
    let blobs = output.finish()?;
    Ok(Divided { blobs, layouts })
}

struct Divider<'a, 'store> {
    rule: Rule,
    output: &'a mut Rewriter<'store>,
    layout: Layout,
    /// `Some` for records.
    table: Option<Scanner>,
    header: Vec<u8>,
    is_first_item: bool,
    is_within_item: bool,
    /// Empty lines that are kept unless the file ends with them.
    held_lines: u64,
    part: Part,
    /// The line in which the next part begins if every item is one line, and none is skipped.
    expected_line: u64,
}

/// The part that is being written.
#[derive(Default)]
struct Part {
    line: u64,
    len: u32,
    items: u64,
}

impl<'a, 'store> Divider<'a, 'store> {
    fn new(rule: Rule, output: &'a mut Rewriter<'store>) -> Self {
        Self {
            rule,
            output,
            layout: Layout::default(),
            table: (rule.item == Item::Record).then(|| Scanner::new(rule.repeats_header)),
            header: Vec::new(),
            is_first_item: true,
            is_within_item: false,
            held_lines: 0,
            part: Part::default(),
            expected_line: 1 + u64::from(rule.repeats_header),
        }
    }

    fn read(mut self, mut text: impl BufRead) -> Result<Layout, SplitError> {
        let mut piece = Vec::new();
        let mut line = 1;
        let mut is_within_line = false;
        loop {
            piece.clear();
            let mut limited = text.by_ref().take(LINE_PIECE_BYTES as u64);
            limited.read_until(b'\n', &mut piece)?;
            let is_last = piece.len() < LINE_PIECE_BYTES && !piece.ends_with(b"\n");
            let is_open = is_within_line || !piece.is_empty();
            if is_last && is_open && self.rule.item != Item::RawLine {
                piece.push(b'\n');
            }
            if !piece.is_empty() && (self.is_within_item || !self.skip(&piece)) {
                self.take(&piece, line)?;
            }
            if is_last {
                return self.finish();
            }
            is_within_line = !piece.ends_with(b"\n");
            line += u64::from(!is_within_line);
        }
    }

    /// Whether a line that would begin an item is left out, at least for now.
    fn skip(&mut self, text: &[u8]) -> bool {
        match (&mut self.table, self.rule.item) {
            (Some(table), _) => table.skips(text),
            (None, Item::Line) if self.rule.per_part == 1 => {
                text.ends_with(b"\n") && text.iter().all(|byte| b" \t\n".contains(byte))
            }
            // Among other lines an empty one has a meaning: it ends a paragraph, or fills a group.
            (None, Item::Line) if text == b"\n" => {
                self.held_lines += 1;
                true
            }
            (None, _) => false,
        }
    }

    /// Takes a line, or a piece of it.
    fn take(&mut self, piece: &[u8], line: u64) -> Result<(), SplitError> {
        for held in line - mem::take(&mut self.held_lines)..line {
            self.add(b"\n", held, true)?;
        }
        let ends_item = match &mut self.table {
            Some(table) => table.read(piece, line).map_err(Problem::Ambiguous)?,
            None => piece.ends_with(b"\n"),
        };
        self.is_within_item = !ends_item;
        self.add(piece, line, ends_item)
    }

    fn add(&mut self, piece: &[u8], line: u64, ends_item: bool) -> Result<(), SplitError> {
        if self.is_first_item {
            self.is_first_item = !ends_item;
            self.layout.header_len += piece.len() as u64;
            if self.rule.repeats_header {
                self.header.extend_from_slice(piece);
                let fits = self.header.len() <= HEADER_BYTES_MAX;
                return fits.ok_or(Problem::LongHeader.into());
            }
        }
        if self.part.len == 0 {
            self.begin_part(line)?;
        }
        self.part.write(self.output, piece)?;
        self.part.items += u64::from(ends_item);
        let is_full = ends_item && u64::from(self.part.len) >= self.rule.bytes;
        if is_full || self.part.items == self.rule.per_part {
            self.end_part()?;
        }
        Ok(())
    }

    fn begin_part(&mut self, line: u64) -> Result<(), SplitError> {
        let number = self.layout.lens.len() as u32;
        if number == limits::TASKS_PER_JOB_MAX {
            return Err(Problem::TooMany.into());
        }
        if line != self.expected_line && self.layout.jumps.len() < JUMPS_MAX {
            self.layout.jumps.push((number, line));
        }
        self.expected_line = line.saturating_add(self.rule.per_part);
        self.part.line = line;
        self.part.write(self.output, &self.header)
    }

    fn end_part(&mut self) -> Result<(), SplitError> {
        self.layout.lens.push(mem::take(&mut self.part).len);
        self.output.end_part()
    }

    fn finish(mut self) -> Result<Layout, SplitError> {
        if let Some(table) = &mut self.table {
            table.finish().map_err(Problem::Ambiguous)?;
        }
        if self.part.len > 0 {
            self.end_part()?;
        }
        Ok(self.layout)
    }
}

impl Part {
    fn write(&mut self, output: &mut Rewriter<'_>, bytes: &[u8]) -> Result<(), SplitError> {
        if !output.has_room(bytes) {
            return Err(Problem::LongPart { line: self.line }.into());
        }
        self.len += bytes.len() as u32;
        output.write(bytes)
    }
}
