//! Where the program and the shared files of a job are on this device, so that `job rerun` notices
//! a repair, and where the job was submitted.

use crate::job::input_files::{self, InputFiles};
use crate::job::sources;
use crate::outcome::Error;
use pocketmesh_api::{Client, InputFile, Origin, Report, task::LIST_ORIGINS};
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

/// The origin of a sandboxed job's working folder. Workers never learn it.
pub fn of_current_folder() -> Option<Origin> {
    Some(Origin {
        place: Origin::WORKING_FOLDER.into(),
        path: std::env::current_dir().ok()?.to_str()?.into(),
        blob: BlobId::default(),
    })
}

/// The path of what has this place in a job.
pub fn path_of<'a>(origins: &'a [Origin], place: &str) -> Option<&'a str> {
    let origin = origins.iter().find(|origin| origin.place == place)?;
    Some(&origin.path)
}

/// The folder below which a job returns paths, if it does.
pub async fn home_of(client: &Client, report: &Report) -> Result<Option<String>, Error> {
    if report.returns_since.is_none() {
        return Ok(report.working_folder.clone());
    }
    let origins = client.call(LIST_ORIGINS, &report.job.to_string()).await?;
    let folder = path_of(&origins, Origin::WORKING_FOLDER).ok_or_else(|| {
        Error::failed("the daemon does not know in which folder the job was submitted")
    })?;
    Ok(Some(folder.into()))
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
