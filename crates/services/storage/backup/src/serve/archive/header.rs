//! The headers of a tar archive, in GNU's format, which takes any bytes as a name.
//!
//! `tar::Builder` would rewrite the targets of links, and refuse some long names that are not UTF-8.

use crate::paths::Kind;
use pocketmesh_storage_api::storage::StoredFile;
use std::{os::unix::ffi::OsStrExt, path::Path};
use tar::{EntryType, Header};

pub const BLOCK_BYTES: usize = 512;

/// Fills the last block with zeros.
pub fn pad(bytes: &mut Vec<u8>) {
    bytes.resize(bytes.len().next_multiple_of(BLOCK_BYTES), 0);
}

/// The blocks before a row's contents. Only a link has a `target`.
pub fn of(row: &StoredFile, name: &Path, target: &[u8]) -> Vec<u8> {
    let mut header = match Kind::of(row) {
        // We do not store owners. With set-id bits, a program would run as the unpacking user.
        Kind::File => blank(
            EntryType::Regular,
            row.mode.unwrap_or(0o644) & 0o1777,
            row.len,
        ),
        Kind::Folder => blank(EntryType::Directory, row.mode.unwrap_or(0o755) & 0o7777, 0),
        Kind::Link => blank(EntryType::Symlink, 0o777, 0),
    };
    let (seconds, _) = row.modified.unwrap_or_default();
    header.set_mtime(seconds.try_into().unwrap_or(0));
    let fields = header.as_old_mut();
    let name = name.as_os_str().as_bytes();
    let mut blocks = fill(&mut fields.name, name, EntryType::GNULongName);
    blocks.extend(fill(&mut fields.linkname, target, EntryType::GNULongLink));
    header.set_cksum();
    blocks.extend(header.as_bytes());
    blocks
}

fn blank(kind: EntryType, mode: u32, len: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(len);
    header.set_uid(0);
    header.set_gid(0);
    header
}

/// Writes a name into its field. If it does not fit, returns an entry of `kind` with all of it.
fn fill(field: &mut [u8], name: &[u8], kind: EntryType) -> Vec<u8> {
    const MARK: &[u8] = b"././@LongLink";
    let len = name.len().min(field.len());
    field[..len].copy_from_slice(&name[..len]);
    if len < field.len() {
        return Vec::new();
    }
    let mut header = blank(kind, 0o644, name.len() as u64 + 1);
    header.as_old_mut().name[..MARK.len()].copy_from_slice(MARK);
    header.set_cksum();
    let mut entry = [header.as_bytes().as_slice(), name, &[0]].concat();
    pad(&mut entry);
    entry
}
