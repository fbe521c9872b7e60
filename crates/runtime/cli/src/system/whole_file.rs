//! Reads a binary file into memory, up to a stated limit. A larger one is refused, never cut.

use crate::outcome::Error;
use pocketmesh_text::{Limit, Problem};
use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Reads a file. `what` is its role, such as "the program". A regular file above the limit is
/// refused before any of it is read.
pub fn read(what: &str, path: &Path, limit: Limit) -> Result<Vec<u8>, Error> {
    let cannot = |error| Error::unreadable(what, path, &error);
    let file = File::open(path).map_err(cannot)?;
    let stated = file.metadata().map_err(cannot)?.len();
    check(what, path.display(), stated, limit)?;
    let mut bytes = Vec::new();
    let mut limited = file.take(limit.bytes + 1);
    limited.read_to_end(&mut bytes).map_err(cannot)?;
    check(what, path.display(), bytes.len() as u64, limit)?;
    Ok(bytes)
}

/// Fails if `len` bytes are above the limit.
pub fn check(what: &str, name: impl Display, len: u64, limit: Limit) -> Result<(), Error> {
    if len <= limit.bytes {
        return Ok(());
    }
    let problem = Problem::TooLarge(limit);
    Err(Error::usage(format!("cannot use {what} {name}: {problem}")))
}
