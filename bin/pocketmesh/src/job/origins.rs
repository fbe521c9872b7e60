//! Where the program and the shared files of a job are on this device, so that `job rerun` notices
//! a repair.

use crate::job::input_files::{self, InputFiles};
use crate::job::sources;
use pocketmesh_api::{InputFile, Origin};
use pocketmesh_types::BlobId;
use std::path::{Path, absolute};

/// The origins of a program's module, and of `files` that became the `uploaded` ones.
pub fn of(
    program: Option<(&Path, BlobId)>,
    files: &InputFiles,
    uploaded: &[InputFile],
) -> Vec<Origin> {
    let files = files.files().iter().zip(uploaded);
    let files = files.filter_map(|(file, sent)| origin(&file.place, &file.path, sent.blob));
    let program = program.and_then(|(path, blob)| origin("", path, blob));
    program.into_iter().chain(files).collect()
}

/// Whether the file has other contents now. One that is gone has not been repaired.
pub fn has_changed(origin: &Origin) -> bool {
    let path = Path::new(&origin.path);
    is_lasting(path) && input_files::hash(path).is_ok_and(|now| now.id != origin.blob)
}

fn origin(place: &str, path: &Path, blob: BlobId) -> Option<Origin> {
    let path = absolute(path).ok().filter(|path| is_lasting(path))?;
    Some(Origin {
        place: place.into(),
        path: path.to_str()?.into(),
        blob,
    })
}

/// Pipes, blobs and built-in programs cannot be read again by their names.
fn is_lasting(path: &Path) -> bool {
    let is_descriptor = path.starts_with("/dev/fd") || path.starts_with("/dev/stdin");
    !is_descriptor
        && path
            .metadata()
            .is_ok_and(|found| sources::known_len(path, &found).is_some())
}
