//! Checks of the files in the folder of studies. They need no daemon, and write nothing. Each fails
//! if the daemon would not accept the file.

use crate::{
    coordinator::{self, Study},
    folder,
};
use std::{io, path::Path};

/// Checks `data.json`.
pub fn register(path: &Path) -> io::Result<()> {
    Ok(folder::register_file(path.into()).check()?)
}

/// Checks `consents/ID`.
pub fn consent(path: &Path) -> io::Result<()> {
    folder::read_consent(path).map(drop)
}

/// Checks `terms/ID`.
pub fn terms(path: &Path) -> io::Result<()> {
    folder::read_terms(path).map(drop).map_err(io::Error::other)
}

/// Checks a file in `people/`.
pub fn people(path: &Path) -> io::Result<()> {
    folder::sealed::body(path).map(drop)
}

/// Checks the folder `own/NAME`. One whose creation or removal was cut short is not damaged.
pub fn own_study(folder: &Path) -> io::Result<()> {
    if coordinator::is_study(folder) {
        Study::open(folder.into())?;
    }
    Ok(())
}
