//! The owner's consent on disk. Only the command line writes it, and no copy of the file counts.
//! specs/exits.md §1.

use pocketmesh_exit::{Consent, FOLDER};
use pocketmesh_native::consent::{read_original, write_original};
use std::{io, path::Path};

const FILE: &str = "consent";

/// That in the data folder `dir`. A file that cannot be read allows nothing.
pub fn read(dir: &Path) -> Consent {
    let text = read_original(&dir.join(FOLDER).join(FILE));
    text.and_then(|text| serde_json::from_str(&text).ok())
        .unwrap_or_default()
}

pub fn write(dir: &Path, consent: &Consent) -> io::Result<()> {
    write_original(&dir.join(FOLDER), FILE, &serde_json::to_string(consent)?)
}

/// Withdraws all of it. This works even on a full disk.
pub fn remove(dir: &Path) -> io::Result<()> {
    std::fs::remove_file(dir.join(FOLDER).join(FILE))?;
    std::fs::File::open(dir.join(FOLDER))?.sync_all()
}
