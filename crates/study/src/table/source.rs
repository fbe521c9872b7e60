//! Reads the records of a CSV file or a folder, as people save them. specs/guides/holders.md.

use csv::{ReaderBuilder, StringRecord};
use pocketmesh_text::{Limit, Reader};
use std::{
    fs::File,
    io::{self, BufRead, Read},
    path::{Path, PathBuf},
};
use walkdir::WalkDir;

const BYTES_MAX: u64 = 1 << 30;
const TEXT: Limit = Limit {
    bytes: 1 << 20,
    of: "one text",
    remedy: "shorten it",
};

/// Takes the header of each file, and then its rows. Errors are for people.
pub trait Sink {
    fn header(&mut self, names: &StringRecord) -> Result<(), String>;
    fn row(&mut self, cells: &StringRecord) -> Result<(), String>;
}

fn ends_in(path: &Path, endings: &[&str]) -> bool {
    path.extension()
        .is_some_and(|it| endings.iter().any(|ending| it.eq_ignore_ascii_case(ending)))
}

/// A folder has tables, or else texts, whose `label` is the folder that each is in.
pub fn read(path: &Path, sink: &mut impl Sink) -> Result<(), String> {
    let (tables, texts): (Vec<_>, Vec<_>) = files(path)?
        .into_iter()
        .partition(|it| it == path || !ends_in(it, &["txt"]));
    if !tables.is_empty() {
        return tables.iter().try_for_each(|file| {
            read_table(file, sink).map_err(|why| format!("{}: {why}", file.display()))
        });
    }
    sink.header(&["label", "text"].into_iter().collect())?;
    for file in texts {
        let text = pocketmesh_text::read_file(&file, TEXT).map_err(|error| error.to_string())?;
        let label = file
            .parent()
            .and_then(Path::file_name)
            .unwrap_or_default()
            .to_string_lossy();
        sink.row(&[&*label, &text].into_iter().collect())?;
    }
    Ok(())
}

fn files(path: &Path) -> Result<Vec<PathBuf>, String> {
    let mut files = Vec::new();
    let mut bytes = 0;
    let walk = WalkDir::new(path)
        .follow_links(true)
        .sort_by_file_name()
        .into_iter();
    for entry in walk
        .filter_entry(|it| it.depth() == 0 || !it.file_name().as_encoded_bytes().starts_with(b"."))
    {
        let (about, entry) = entry
            .and_then(|it| Ok((it.metadata()?, it)))
            .map_err(|error| error.to_string())?;
        if about.is_file() && (entry.depth() == 0 || ends_in(entry.path(), &["csv", "tsv", "txt"]))
        {
            bytes += about.len();
            files.push(entry.into_path());
        }
    }
    match bytes {
        0 => Err(format!(
            "{} has no data: name a CSV file, or a folder with .csv or .txt files",
            path.display()
        )),
        1..=BYTES_MAX => Ok(files),
        _ => Err(format!(
            "{} has more than 1 GiB: use a part of it",
            path.display()
        )),
    }
}

/// The most frequent one outside of quotes. With a single column, a comma is a decimal one.
fn separator(header: &str) -> u8 {
    let count = |mark: &u8| {
        header
            .split('"')
            .step_by(2)
            .flat_map(str::bytes)
            .filter(|it| it == mark)
            .count()
    };
    [b'|', b',', b';', b'\t']
        .into_iter()
        .max_by_key(count)
        .unwrap_or(b',')
}

/// Counts the quotes that pass.
struct Quotes<R>(R, usize);

impl<R: Read> Read for Quotes<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0
            .read(buffer)
            .inspect(|&len| self.1 += buffer[..len].iter().filter(|&&it| it == b'"').count())
    }
}

fn read_table(path: &Path, sink: &mut impl Sink) -> Result<(), Box<dyn std::error::Error>> {
    let mut text = Reader::new(File::open(path)?);
    let mut head = String::new();
    while head.trim().is_empty() && text.read_line(&mut head)? > 0 {}
    let mut mark = separator(&head);
    // Excel's own line.
    if let Some(&[stated]) = head
        .trim_matches(['\n', '"'])
        .strip_prefix("sep=")
        .map(str::as_bytes)
    {
        mark = stated;
        head = "\n".into();
    }
    let source = Quotes(head.as_bytes().chain(text), 0);
    let mut reader = ReaderBuilder::new()
        .delimiter(mark)
        .has_headers(false)
        .flexible(true)
        .from_reader(source);
    let mut record = StringRecord::new();
    let mut width = None;
    let mut open_since = None;
    while reader.read_record(&mut record)? {
        let line = record.position().map_or(0, csv::Position::line);
        open_since = record
            .iter()
            .next_back()
            .filter(|it| it.contains('\n'))
            .map(|_| line);
        let filled = record.len()
            - record
                .iter()
                .rev()
                .take_while(|it| it.trim().is_empty())
                .count();
        let taken = match width {
            _ if filled == 0 => Ok(()),
            None => sink.header(&record).map(|()| width = Some(filled)),
            Some(width) if filled > width || record.len() < width => Err(format!(
                "it has {} cells, and the header {width}: check its separators and quotes",
                record.len()
            )),
            Some(_) => sink.row(&record),
        };
        taken.map_err(|why| format!("line {line}: {why}"))?;
    }
    match open_since.filter(|_| reader.get_ref().1 % 2 == 1) {
        Some(line) => Err(format!("line {line}: a quote is never closed").into()),
        None => Ok(()),
    }
}
