//! Fails the sandboxed tasks that have looked for something which their owner has, and did not send.
//! specs/protocol/working-folder.md §3.
//!
//! No other device learns what the folder holds, and no file is sent for a miss.

pub(crate) mod judges;

use pocketmesh_blobs::Store;
use pocketmesh_local::outlast;
use pocketmesh_types::{Lookups, Output};
use std::io;

/// Reads the lookups of a task from the blob that has their `text`.
pub(crate) fn read_lookups(store: &Store, text: Output) -> io::Result<Lookups> {
    // The sandbox writes no longer one, and a line of the API has room only for so much.
    if text.len > Lookups::BYTES_MAX as u64 {
        return Ok(Lookups {
            is_incomplete: true,
            ..Lookups::default()
        });
    }
    let bytes = outlast(|| store.get(text.id, text.len))?;
    Ok(Lookups::from_text(&String::from_utf8_lossy(&bytes)))
}
