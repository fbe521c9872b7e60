//! The joined standard output of a job, in a file whose hash is known at all times.

use super::copy;
use crate::exit::Error;
use crate::fresh_folder::NewFile;
use futures::TryStreamExt;
use pocketmesh_api::{Chunks, ClientError};
use pocketmesh_types::{BlobId, Hash, Output};

/// The file, and the hash of what was written to it.
#[derive(Debug)]
pub struct Stdout {
    file: NewFile,
    hasher: blake3::Hasher,
    /// Whether a download or a write has failed. Then the file may contain anything.
    is_broken: bool,
}

impl Stdout {
    /// Takes an empty file.
    pub fn new(file: NewFile) -> Self {
        Self {
            file,
            hasher: blake3::Hasher::new(),
            is_broken: false,
        }
    }

    /// Appends a download.
    pub async fn append(&mut self, chunks: Chunks) -> Result<(), Error> {
        let hashed = chunks.inspect_ok(|chunk| _ = self.hasher.update(chunk));
        let copied = copy(hashed, &mut self.file).await;
        copied.inspect_err(|_| self.is_broken = true)
    }

    /// Replaces the contents by a download, unless they are the `expected` ones. They are not if
    /// a result was corrected after it was written.
    pub async fn complete(
        &mut self,
        expected: Output,
        download: impl Future<Output = Result<Chunks, ClientError>>,
    ) -> Result<(), Error> {
        if !self.is_broken && self.written() == expected {
            return Ok(());
        }
        if self.is_broken || self.file.len() > 0 {
            self.file.clear()?;
        }
        self.hasher.reset();
        self.append(download.await?).await
    }

    /// The hash and the length of the contents.
    pub fn written(&self) -> Output {
        Output {
            id: BlobId(Hash(*self.hasher.finalize().as_bytes())),
            len: self.file.len(),
        }
    }

    /// The file, for reading.
    pub fn file(&self) -> &NewFile {
        &self.file
    }

    /// The file, for closing.
    pub fn into_file(self) -> NewFile {
        self.file
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fresh_folder::FreshFolder;
    use futures::{StreamExt, stream};

    fn chunks(text: &'static str) -> Chunks {
        stream::iter([Ok(text.into())]).boxed()
    }

    #[tokio::test]
    async fn only_an_output_that_differs_from_the_report_is_fetched_again() {
        for (live, downloads) in [("right", 0), ("wrong", 1), ("rig", 1), ("too long", 1)] {
            let folder = tempfile::tempdir().expect("a folder");
            let fresh = FreshFolder::begin(folder.path()).expect("begun");
            let mut stdout = Stdout::new(fresh.create("", "stdout").expect("made"));
            stdout.append(chunks(live)).await.expect("written");
            let mut count = 0;
            let download = async {
                count += 1;
                Ok(chunks("right"))
            };
            stdout
                .complete(Output::of(b"right"), download)
                .await
                .expect("written");
            fresh.finish().expect("in place");
            assert_eq!(
                std::fs::read(folder.path().join("stdout")).expect("read"),
                b"right"
            );
            assert_eq!(count, downloads);
        }
    }
}
