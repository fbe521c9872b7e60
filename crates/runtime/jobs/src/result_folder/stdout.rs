//! The file with the joined standard output of a job.

use crate::result_folder::task_files::copy;
use futures::TryStreamExt;
use pocketmesh_api::{Chunks, Client, ClientError, result::FOLLOW_STDOUT};
use pocketmesh_cli::{outcome::Error, system::fresh_folder::NewFile, ui::transfer};
use pocketmesh_types::{BlobId, Hash, Output};

/// The file. It has a beginning of the job's output, unless it is broken.
#[derive(Debug)]
pub struct Stdout {
    file: NewFile,
    /// Whether following has failed. Then the file may contain anything.
    is_broken: bool,
}

impl Stdout {
    /// Takes an empty file.
    pub fn new(file: NewFile) -> Self {
        Self {
            file,
            is_broken: false,
        }
    }

    /// Lets the daemon write the output of a running job, until that ends. This fails if the daemon
    /// restarts, or corrects a result that it has written; [`complete`](Self::complete) mends that.
    pub async fn follow(mut self, client: Client, id: String) -> Self {
        self.is_broken = self.try_follow(&client, &id).await.is_none();
        self
    }

    async fn try_follow(&mut self, client: &Client, id: &str) -> Option<()> {
        let passed = self.file.share().ok()?;
        let mut is_synced = true;
        // We wait for the end even after an error, because the daemon still writes.
        let catch_up = || is_synced &= self.file.catch_up().is_ok();
        let ended = transfer::looking(client.call_into(FOLLOW_STDOUT, id, &passed), catch_up).await;
        ended.ok()?.ok().filter(|()| is_synced)
    }

    /// Replaces the contents by a download, unless they are the `expected` ones. Returns their hash
    /// and length.
    pub async fn complete(
        &mut self,
        expected: Output,
        download: impl Future<Output = Result<Chunks, ClientError>>,
    ) -> Result<Output, Error> {
        if !self.is_broken && self.file.len() == expected.len {
            return Ok(expected);
        }
        if self.is_broken || self.file.len() > 0 {
            self.file.clear()?;
        }
        let mut hasher = blake3::Hasher::new();
        let hashed = download.await?.inspect_ok(|chunk| _ = hasher.update(chunk));
        copy(hashed, &mut self.file).await?;
        Ok(Output {
            id: BlobId(Hash(*hasher.finalize().as_bytes())),
            len: self.file.len(),
        })
    }

    /// The file, for reading and closing.
    pub fn into_file(self) -> NewFile {
        self.file
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{StreamExt, stream};
    use pocketmesh_cli::system::fresh_folder::FreshFolder;
    use std::io::Write;

    #[tokio::test]
    async fn only_an_output_that_is_broken_or_has_another_length_is_fetched_again() {
        for (live, is_broken, downloads) in [
            ("right", false, 0),
            ("wrong", true, 1),
            ("rig", false, 1),
            ("too long", false, 1),
        ] {
            let folder = tempfile::tempdir().expect("a folder");
            let fresh = FreshFolder::begin(folder.path()).expect("begun");
            let mut file = fresh.create("", "stdout").expect("made");
            write!(file.share().expect("shared"), "{live}").expect("written");
            file.catch_up().expect("seen");
            let mut count = 0;
            let download = async {
                count += 1;
                Ok(stream::iter([Ok("right".into())]).boxed())
            };
            let expected = Output::of(b"right");
            let mut stdout = Stdout { file, is_broken };
            let written = stdout.complete(expected, download).await.expect("written");
            fresh.finish().expect("in place");
            assert_eq!(
                std::fs::read(folder.path().join("stdout")).expect("read"),
                b"right"
            );
            assert_eq!((written, count), (expected, downloads));
        }
    }
}
