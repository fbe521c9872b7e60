//! Moves the consents for single devices from the stores of version 10 into the table of grants.
//!
//! Each is written before its old file goes, so a crash loses none. A copied or damaged one gave
//! nothing before, and is not moved.

use pocketmesh_home::grants::{Grant, Kind, Row, Table, WrongResult};
use pocketmesh_io::consent;
use pocketmesh_native::loans::Loan;
use std::{fs, io, path::Path};

/// `dir` is the data folder.
pub fn move_consents(dir: &Path) -> io::Result<()> {
    let table = Table::of(dir);
    move_folder(&table, &dir.join("trust"), Kind::Trust, |name| {
        Some(Row::new(&name, ()))
    })?;
    move_folder(&table, &dir.join("native/allowed"), Kind::Native, |text| {
        text.is_empty().then(Row::default)
    })?;
    move_folder(&table, &dir.join("native/lent"), Kind::Lend, |text| {
        let loan: Loan = serde_json::from_str(&text).ok()?;
        Some(Row::new(&loan.name, &loan))
    })
}

/// Each file had the id of its device as its name.
fn move_folder(
    table: &Table,
    folder: &Path,
    kind: Kind,
    row_of: impl Fn(String) -> Option<Row>,
) -> io::Result<()> {
    let mut files = consent::list(folder);
    // The note on a wrong result comes after the trust that it ends.
    files.sort();
    for file in files {
        let device = file.file_stem().and_then(|it| it.to_str()?.parse().ok());
        let row = match file.extension() {
            None => consent::read(&file).and_then(&row_of),
            Some(_) => wrong_result_in(&file).map(|note| Row::new("", note)),
        };
        if let Some((device, row)) = device.zip(row) {
            table.give(&Grant::new(device, kind), &row)?;
        }
    }
    let above = folder.parent().unwrap_or(folder);
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        // Otherwise a power cut could bring back what the owner withdraws afterwards.
        removed => removed.and_then(|()| fs::File::open(above)?.sync_all()),
    }
}

fn wrong_result_in(file: &Path) -> Option<WrongResult> {
    serde_json::from_slice(&fs::read(file).ok()?).ok()
}
