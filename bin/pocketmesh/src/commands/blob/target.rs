//! The file of `blob get -o`. It is opened before anything is fetched, and holds the whole blob or
//! what it held before.

use futures::StreamExt;
use indicatif::ProgressBar;
use pocketmesh_api::{Client, blob::GET_BLOB};
use pocketmesh_cli::{outcome::Error, system::fresh_folder::parent, ui::transfer};
use pocketmesh_types::BlobId;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;
use tokio::io::AsyncWriteExt;

/// A place for a blob.
#[derive(Debug)]
pub struct Target {
    path: PathBuf,
    /// The file that will replace the one at `path`. `None` for pipes and devices, which can only
    /// be written to.
    partial: Option<NamedTempFile>,
}

impl Target {
    /// Fails if no blob could be written to `path`.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let shown = path.display();
        let cannot = |error: io::Error| Error::usage(format!("cannot write {shown}: {error}"));
        let path = match fs::metadata(path) {
            Ok(found) if found.is_dir() => {
                return Err(Error::usage(format!(
                    "{shown} is a folder: name a file in it"
                )));
            }
            Ok(found) if !found.is_file() => {
                return Ok(Self {
                    path: path.into(),
                    partial: None,
                });
            }
            // The file at the end of a link is replaced, not the link.
            Ok(_) => fs::canonicalize(path).map_err(cannot)?,
            Err(_) => path.into(),
        };
        let partial = tempfile::Builder::new()
            .prefix(".pocketmesh-")
            .permissions(Permissions::from_mode(0o666))
            .tempfile_in(parent(&path))
            .map_err(cannot)?;
        Ok(Self {
            path,
            partial: Some(partial),
        })
    }

    /// Writes the blob.
    pub async fn write(self, client: &Client, id: BlobId, bar: &ProgressBar) -> Result<(), Error> {
        let shown = self.path.display();
        let cannot = |error: io::Error| Error::failed(format!("cannot write {shown}: {error}"));
        if let Some(partial) = self.partial {
            let file = partial.as_file();
            let written =
                transfer::watch_file(bar, file, client.call_into(GET_BLOB, id, file)).await?;
            return written
                .and_then(|()| replace(&self.path, partial))
                .map_err(cannot);
        }
        let mut chunks = transfer::watch(bar, client.call(GET_BLOB, id).await?);
        let file = File::options().write(true).open(&self.path);
        let mut file = tokio::fs::File::from_std(file.map_err(cannot)?);
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk
                .map_err(|error| Error::failed(format!("the transfer stopped early: {error}")))?;
            file.write_all(&chunk).await.map_err(cannot)?;
        }
        file.flush().await.map_err(cannot)
    }
}

/// Puts a complete file into its place. One that is mounted by itself can only be overwritten.
fn replace(path: &Path, partial: NamedTempFile) -> io::Result<()> {
    // After a power cut, a file with the right name must have the right bytes.
    partial.as_file().sync_all()?;
    match partial.persist(path) {
        Ok(_) => Ok(()),
        Err(error) => {
            fs::copy(error.file.path(), path)?;
            File::open(path)?.sync_all()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_place_for_no_file_is_refused_at_once() {
        let root = tempfile::tempdir().expect("a folder");
        for bad in [".", "none/file"] {
            Target::open(&root.path().join(bad)).expect_err(bad);
        }
        let given_up = Target::open(&root.path().join("file")).expect("opened");
        drop(given_up);
        assert_eq!(fs::read_dir(root.path()).expect("listed").count(), 0);
    }
}
