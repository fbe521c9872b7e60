//! Keeps the documents of batches in a folder of their own. specs/protocol/api.md §9.

use super::ControlServer;
use crate::disk::retention::{self, Why};
use futures::future::BoxFuture;
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_home::Home;
use pocketmesh_host::answers;
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_io::files::unless_absent;
use pocketmesh_openai::Documents;
use std::{fs, io, path::PathBuf, sync::Arc};

/// Room for the outputs of ten full batches of vectors. *Guess*.
const FOLDER_BYTES_MAX: u64 = 1 << 30;
/// Each document counts at least this much, which bounds their number.
const DOCUMENT_BYTES_MIN: u64 = 64 << 10;
const NAME_BYTES_MAX: usize = 128;

/// The folder of documents in a daemon's data folder.
pub(super) struct Folder(pub(super) Arc<ControlServer>);

impl Documents for Folder {
    fn names(&self) -> BoxFuture<'_, Answer<Vec<String>>> {
        Box::pin(async { Ok(self.contents().await?.names) })
    }

    fn read(&self, name: String) -> BoxFuture<'_, Answer<Vec<u8>>> {
        Box::pin(self.with_file(name, fs::read))
    }

    fn write(&self, name: String, bytes: Vec<u8>) -> BoxFuture<'_, Answer<()>> {
        Box::pin(async move {
            self.0.require_room().await?;
            if self.contents().await?.bytes + bytes.len() as u64 > FOLDER_BYTES_MAX {
                let message = "the files of batches may take 1 GiB together: delete some";
                return Err(Failure::new(Code::Quota, message));
            }
            let folder = self.0.home().documents();
            let replace = move |path: PathBuf| {
                atomic_file::create_folder(&folder)?;
                atomic_file::replace(&path, &bytes, Access::Owner)
            };
            self.with_file(name, replace).await
        })
    }

    fn remove(&self, name: String) -> BoxFuture<'_, Answer<()>> {
        Box::pin(self.with_file(name, |path| retention::remove_file(&path, Why::Asked)))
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
        let path = self.0.home().documents().join(name);
        on_disk(|| work(path)).await
    }

    async fn contents(&self) -> Answer<Contents> {
        let home = self.0.home().clone();
        on_disk(move || contents(&home)).await
    }
}

#[derive(Default)]
struct Contents {
    names: Vec<String>,
    bytes: u64,
}

fn contents(home: &Home) -> io::Result<Contents> {
    let entries = unless_absent(fs::read_dir(home.documents()))?;
    let mut contents = Contents::default();
    for entry in entries.into_iter().flatten() {
        let entry = entry?;
        // Another request may have renamed or removed the file meanwhile.
        let Ok(file) = entry.metadata() else { continue };
        contents.names.extend(entry.file_name().into_string());
        contents.bytes += file.len().max(DOCUMENT_BYTES_MIN);
    }
    Ok(contents)
}

async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Answer<T> {
    let done = answers::on_disk(work).await?;
    done.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => missing(),
        _ => Failure::internal(error),
    })
}

fn missing() -> Failure {
    Failure::new(Code::NotFound, "there is no such file or batch")
}
