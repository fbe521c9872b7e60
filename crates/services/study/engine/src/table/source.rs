//! Reads the records of a CSV file or a folder, as people save them. specs/guides/holders.md.

use super::ReadError;
use pocketmesh_inputs::{
    table::{Reader, StringRecord},
    walk::{Links, Walk},
};
use pocketmesh_text::Limit;
use pocketmesh_types::Hash;
use std::{
    fs::File,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

const BYTES_MAX: u64 = 1 << 30;
const TEXT: Limit = Limit {
    bytes: 1 << 20,
    of: "one text",
    remedy: "shorten it",
};

/// Takes the header of each file, and then its rows.
pub trait Sink {
    fn header(&mut self, names: &StringRecord) -> Result<(), ReadError>;
    fn row(&mut self, cells: &StringRecord) -> Result<(), ReadError>;
}

fn ends_in(path: &Path, endings: &[&str]) -> bool {
    path.extension().is_some_and(|extension| {
        endings
            .iter()
            .any(|ending| extension.eq_ignore_ascii_case(ending))
    })
}

/// A folder has tables, or else texts, whose `label` is the folder that each is in.
pub fn read(path: &Path, sink: &mut impl Sink) -> Result<(), ReadError> {
    let (tables, texts): (Vec<_>, Vec<_>) = files(path)?
        .into_iter()
        .partition(|file| file == path || !ends_in(file, &["txt"]));
    if !tables.is_empty() {
        return tables
            .iter()
            .try_for_each(|file| read_table(file, sink).map_err(|error| error.in_file(file)));
    }
    sink.header(&["label", "text"].into_iter().collect())?;
    for file in texts {
        let text = pocketmesh_text::read_file(&file, TEXT)?;
        let label = file
            .parent()
            .and_then(Path::file_name)
            .unwrap_or_default()
            .to_string_lossy();
        sink.row(&[&*label, &text].into_iter().collect())?;
    }
    Ok(())
}

/// It changes when a file of the data is written, replaced, added or removed.
pub fn stamp(path: &Path) -> Result<Hash, ReadError> {
    let mut hasher = blake3::Hasher::new();
    for file in files(path)? {
        let about = file.metadata()?;
        hasher.update(file.as_os_str().as_encoded_bytes());
        // Programs can set the time of modification back, and some file systems have no other.
        let times = [
            about.mtime(),
            about.mtime_nsec(),
            about.ctime(),
            about.ctime_nsec(),
        ];
        hasher.update(times.map(i64::to_le_bytes).as_flattened());
        hasher.update(&about.len().to_le_bytes());
    }
    Ok(Hash(hasher.finalize().into()))
}

fn files(path: &Path) -> Result<Vec<PathBuf>, ReadError> {
    let mut files = Vec::new();
    if path.is_file() {
        files.push(path.to_owned());
    }
    for entry in Walk::new(path, Links::Follow) {
        let entry = entry?;
        if entry.file_type().is_file() && ends_in(entry.path(), &["csv", "tsv", "txt"]) {
            files.push(entry.into_path());
        }
    }
    let mut bytes = 0;
    for file in &files {
        bytes += file.metadata()?.len();
    }
    match bytes {
        0 => Err(ReadError::NoData(path.into())),
        1..=BYTES_MAX => Ok(files),
        _ => Err(ReadError::TooLarge(path.into())),
    }
}

fn read_table(path: &Path, sink: &mut impl Sink) -> Result<(), ReadError> {
    let mut table = Reader::new(File::open(path)?)?;
    // An empty file among others lacks no column.
    if !table.header().is_empty() {
        sink.header(table.header())?;
    }
    while let Some((line, cells)) = table.next_row()? {
        sink.row(cells).map_err(|error| error.in_line(line))?;
    }
    Ok(())
}
