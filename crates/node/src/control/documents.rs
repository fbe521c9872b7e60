//! Keeps the documents of batches in a folder of their own. specs/api.md §9.

use super::ControlServer;
use pocketmesh_api::{Answer, Code, DocumentControl, Failure};
use pocketmesh_store::atomic_file::{self, Access};
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

const FOLDER: &str = "batches";
/// Room for the outputs of ten full batches of vectors. *Guess*.
const FOLDER_BYTES_MAX: u64 = 1 << 30;
/// Each document counts at least this much, which bounds their number.
const DOCUMENT_BYTES_MIN: u64 = 64 << 10;
const NAME_BYTES_MAX: usize = 128;

impl DocumentControl for ControlServer {
    async fn documents(&self) -> Answer<Vec<String>> {
        Ok(self.sweep_documents().await?.names)
    }

    async fn document(&self, name: &str) -> Answer<Vec<u8>> {
        let path = self.document_path(name)?;
        on_disk(|| fs::read(path)).await
    }

    async fn put_document(&self, name: &str, bytes: Vec<u8>) -> Answer<()> {
        self.require_room().await?;
        if self.sweep_documents().await?.bytes + bytes.len() as u64 > FOLDER_BYTES_MAX {
            let message = "the files of batches may take 1 GiB together: delete some";
            return Err(Failure::new(Code::Quota, message));
        }
        let path = self.document_path(name)?;
        on_disk(move || atomic_file::replace(&path, &bytes, Access::Owner)).await
    }

    async fn remove_document(&self, name: &str) -> Answer<()> {
        let path = self.document_path(name)?;
        on_disk(|| fs::remove_file(path)).await
    }
}

impl ControlServer {
    fn document_path(&self, name: &str) -> Answer<PathBuf> {
        let is_plain = name.len() <= NAME_BYTES_MAX
            && name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        if !is_plain {
            return Err(missing());
        }
        Ok(self.home().dir().join(FOLDER).join(name))
    }

    async fn sweep_documents(&self) -> Answer<Contents> {
        let home = self.home().clone();
        on_disk(move || sweep(home.dir(), home.config().storage.keep_results.0)).await
    }
}

#[derive(Default)]
struct Contents {
    names: Vec<String>,
    bytes: u64,
}

/// Creates the folder if necessary, removes old documents, and returns the others.
fn sweep(home: &Path, age_max: Duration) -> io::Result<Contents> {
    let folder = home.join(FOLDER);
    if fs::create_dir(&folder).is_ok() {
        atomic_file::sync_folder(home)?;
    }
    let mut contents = Contents::default();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        // Another request may have renamed or removed the file meanwhile.
        let Ok(file) = entry.metadata() else { continue };
        let is_old = file.modified()?.elapsed().is_ok_and(|age| age > age_max);
        if is_old && fs::remove_file(entry.path()).is_ok() {
            continue;
        }
        contents.names.extend(entry.file_name().into_string());
        contents.bytes += file.len().max(DOCUMENT_BYTES_MIN);
    }
    Ok(contents)
}

async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Answer<T> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(Failure::internal)?
        .map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => missing(),
            _ => Failure::internal(error),
        })
}

fn missing() -> Failure {
    Failure::new(Code::NotFound, "there is no such file or batch")
}
