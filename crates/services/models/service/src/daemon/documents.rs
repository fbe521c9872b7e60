//! Keeps the documents of batches in a folder of their own. specs/protocol/api.md §9.

use crate::entries::BATCHES;
use futures::future::BoxFuture;
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_host::{Context, answers};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_io::files::unless_absent;
use pocketmesh_openai::Documents;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// Room for the outputs of ten full batches of vectors. *Guess*.
const FOLDER_BYTES_MAX: u64 = 1 << 30;
/// Each document counts at least this much, which bounds their number.
const DOCUMENT_BYTES_MIN: u64 = 64 << 10;
const NAME_BYTES_MAX: usize = 128;

/// The folder of documents in a daemon's data folder.
pub(super) struct Folder(pub(super) Context);

impl Documents for Folder {
    fn names(&self) -> BoxFuture<'_, Answer<Vec<String>>> {
        Box::pin(async { Ok(self.contents().await?.names) })
    }

    fn read(&self, name: String) -> BoxFuture<'_, Answer<Vec<u8>>> {
        Box::pin(self.with_file(name, fs::read))
    }

    fn write(&self, name: String, bytes: Vec<u8>) -> BoxFuture<'_, Answer<()>> {
        Box::pin(async move {
            self.0.event_loop.require_room().await?;
            if self.contents().await?.bytes + bytes.len() as u64 > FOLDER_BYTES_MAX {
                let message = "the files of batches may take 1 GiB together: delete some";
                return Err(Failure::new(Code::Quota, message));
            }
            let folder = self.0.path(BATCHES);
            let replace = move |path: PathBuf| {
                atomic_file::create_folder(&folder)?;
                atomic_file::replace(&path, &bytes, Access::Owner)
            };
            self.with_file(name, replace).await
        })
    }

    fn remove(&self, name: String) -> BoxFuture<'_, Answer<()>> {
        Box::pin(self.with_file(name, |path| {
            fs::remove_file(&path)?;
            tracing::info!(
                "removed {}, because its owner has asked for that",
                path.display()
            );
            Ok(())
        }))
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
        let path = self.0.path(BATCHES).join(name);
        on_disk(|| work(path)).await
    }

    async fn contents(&self) -> Answer<Contents> {
        let folder = self.0.path(BATCHES);
        on_disk(move || contents(&folder)).await
    }
}

#[derive(Default)]
struct Contents {
    names: Vec<String>,
    bytes: u64,
}

fn contents(folder: &Path) -> io::Result<Contents> {
    let entries = unless_absent(fs::read_dir(folder))?;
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

/// Whether a name is an id of the OpenAI-compatible API, or that of its description.
pub(super) fn is_document(name: &str) -> bool {
    let id = name.trim_suffix(".json");
    let rest = id.strip_prefix("file-").or(id.strip_prefix("batch_"));
    let digits = rest.and_then(|rest| rest.split('-').next()).unwrap_or("");
    !id.contains('.') && digits.len() == 22 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_names_are_documents() {
        let digits = "0a".repeat(11);
        for name in ["file-#", "batch_#.json", "file-#-output.json"] {
            assert!(is_document(&name.replace('#', &digits)), "{name}");
        }
        for name in ["notes.json", "file-1", "file-#.jsonl", "batch_# copy"] {
            assert!(!is_document(&name.replace('#', &digits)), "{name}");
        }
    }
}
