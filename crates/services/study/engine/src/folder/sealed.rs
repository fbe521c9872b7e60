//! Files of CBOR behind a checksum, for state in which one wrong bit could give data away.

use pocketmesh_io::{
    atomic_file::{self, Access},
    files::unless_absent,
};
use pocketmesh_types::Hash;
use pocketmesh_wire::cbor;
use serde::{Serialize, de::DeserializeOwned};
use std::{fs, io, path::Path};

fn checksum(body: &[u8]) -> [u8; 32] {
    Hash::of(body).0
}

fn damaged(path: &Path) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("{} is damaged: see `pocketmesh doctor`", path.display()),
    )
}

/// The checked CBOR. `None` if there is no such file.
pub fn body(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let Some(bytes) = unless_absent(fs::read(path))? else {
        return Ok(None);
    };
    match bytes.split_first_chunk::<32>() {
        Some((stated, body)) if *stated == checksum(body) => Ok(Some(body.into())),
        _ => Err(damaged(path)),
    }
}

/// `None` if there is no such file.
pub fn read<T: Serialize + DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    body(path)?
        .map(|body| cbor::decode(&body, body.len()).map_err(|_| damaged(path)))
        .transpose()
}

/// Replaces a file durably, and creates its folder if necessary.
pub fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    path.parent().map_or(Ok(()), atomic_file::create_folder)?;
    let body = cbor::encode(value);
    atomic_file::replace(path, &[&checksum(&body)[..], &body].concat(), Access::Owner)
}
