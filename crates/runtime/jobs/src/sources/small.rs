//! Reads a file that is small enough to travel with others.

use crate::sources::unreadable::{cannot_read, changed};
use pocketmesh_api::pack::SMALL_FILE_BYTES_MAX;
use pocketmesh_cli::outcome::Error;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;

/// The content of a regular file that had `len` bytes. `None` if it is not small. Fails if it
/// changes while it is read.
pub async fn read(path: &Path, len: u64) -> Result<Option<Vec<u8>>, Error> {
    if len > SMALL_FILE_BYTES_MAX {
        return Ok(None);
    }
    // A change of threads would take longer than the reading. But Ctrl-C must get its turn.
    tokio::task::coop::consume_budget().await;
    let read = File::open(path).and_then(|file| read_twice(file, len));
    let bytes = read.map_err(|error| cannot_read(path, &error))?;
    let bytes = bytes.ok_or_else(|| changed(path))?;
    Ok((bytes.len() as u64 <= SMALL_FILE_BYTES_MAX).then_some(bytes))
}

/// `None` if the readings differ. The time of a file is too coarse to tell.
fn read_twice(mut file: impl Read + Seek, len: u64) -> io::Result<Option<Vec<u8>>> {
    let first = read_once(&mut file, len)?;
    file.rewind()?;
    Ok((read_once(&mut file, len)? == first).then_some(first))
}

fn read_once(file: impl Read, len: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(len as usize + 1);
    let mut limited = file.take(SMALL_FILE_BYTES_MAX + 1);
    limited.read_to_end(&mut bytes)?;
    Ok(bytes)
}
