//! Where the program and the shared files of a job are on this device, so that `job rerun` notices
//! a repair, and where the job was submitted.

use crate::{
    input_files::{self, InputFiles},
    sources,
};
use pocketmesh_api::{Client, InputFile, Origin, Report, task::LIST_ORIGINS};
use pocketmesh_cli::outcome::Error;
use pocketmesh_types::BlobId;
use std::os::unix::fs::MetadataExt;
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

/// The origins of `files` for a run on this device, which uploads none of them.
pub fn of_local(files: &InputFiles) -> impl Iterator<Item = Origin> {
    let files = files.files().iter();
    files.filter_map(|file| origin(&file.place, &file.path, BlobId::default()))
}

/// The origins of the folders against which lookups are judged: the current one, and that of the
/// `result`. Workers never learn them.
pub fn of_folders(result: Option<&Path>) -> Vec<Origin> {
    let here = std::env::current_dir().ok().and_then(|path| {
        Some(Origin {
            inode: path.metadata().ok().map(|about| about.ino()),
            ..of_folder(Origin::WORKING_FOLDER, &path)?
        })
    });
    here.into_iter().chain(of_result(result)).collect()
}

/// The origin of the folder of `-o`, if there is one.
pub fn of_result(folder: Option<&Path>) -> Option<Origin> {
    of_folder(Origin::RESULT_FOLDER, &absolute(folder?).ok()?)
}

fn of_folder(place: &str, path: &Path) -> Option<Origin> {
    Some(Origin {
        place: place.into(),
        path: path.to_str()?.into(),
        blob: BlobId::default(),
        inode: None,
    })
}

/// The origin of the table of `--rows`.
pub fn of_rows(path: &Path) -> Option<Origin> {
    let found = origin(Origin::ROWS, path, BlobId::default())?;
    let blob = input_files::hash(path).ok()?.id;
    Some(Origin { blob, ..found })
}

/// The path of what has this place in a job.
pub fn path_of<'a>(origins: &'a [Origin], place: &str) -> Option<&'a str> {
    Some(&Origin::find(origins, place)?.path)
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
        inode: None,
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
