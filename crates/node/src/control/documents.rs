//! Keeps the documents of batches in a folder of their own. specs/api.md §9.

use super::ControlServer;
use futures::future::BoxFuture;
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_openai::Documents;
use pocketmesh_store::atomic_file::{self, Access};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

const FOLDER: &str = "batches";
/// Room for the outputs of ten full batches of vectors. *Guess*.
const FOLDER_BYTES_MAX: u64 = 1 << 30;
/// Each document counts at least this much, which bounds their number.
const DOCUMENT_BYTES_MIN: u64 = 64 << 10;
const NAME_BYTES_MAX: usize = 128;

/// The folder of documents in a daemon's data folder.
pub(super) struct Folder(pub(super) Arc<ControlServer>);

impl Documents for Folder {
    fn names(&self) -> BoxFuture<'_, Answer<Vec<String>>> {
        Box::pin(async { Ok(self.sweep().await?.names) })
    }

    fn read(&self, name: String) -> BoxFuture<'_, Answer<Vec<u8>>> {
        Box::pin(self.with_file(name, fs::read))
    }

    fn write(&self, name: String, bytes: Vec<u8>) -> BoxFuture<'_, Answer<()>> {
        Box::pin(async move {
            self.0.require_room().await?;
            if self.sweep().await?.bytes + bytes.len() as u64 > FOLDER_BYTES_MAX {
                let message = "the files of batches may take 1 GiB together: delete some";
                return Err(Failure::new(Code::Quota, message));
            }
            let replace = move |path: PathBuf| atomic_file::replace(&path, &bytes, Access::Owner);
            self.with_file(name, replace).await
        })
    }

    fn remove(&self, name: String) -> BoxFuture<'_, Answer<()>> {
        Box::pin(self.with_file(name, fs::remove_file))
    }
}

impl Folder {
    async fn with_file<T: Send + 'static>(
        &self,
        name: String,
        work: impl FnOnce(PathBuf) -> io::Result<T> + Send + 'static,
    ) -> Answer<T> {
        let is_plain = name.len() <= NAME_BYTES_MAX
            && name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        if !is_plain {
            return Err(missing());
        }
        let path = self.0.home().dir().join(FOLDER).join(name);
        on_disk(|| work(path)).await
    }

    async fn sweep(&self) -> Answer<Contents> {
        let home = self.0.home().clone();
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
