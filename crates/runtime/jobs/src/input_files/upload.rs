//! Uploads the files for `/in` to the daemon, each distinct content once. Small ones travel in
//! batches.

use crate::{
    input_files::{
        InputFiles,
        file::{FILE, blob_of},
    },
    sources::{
        Source, small,
        unreadable::{cannot_read, changed},
    },
};
use pocketmesh_api::blob::{Batch, BatchSize, PUT_BLOBS};
use pocketmesh_api::pack::SMALL_FILE_BYTES_MAX;
use pocketmesh_api::{self as api, Client, held::DESCRIBE_BLOB};
use pocketmesh_cli::{outcome::Error, ui::activity::Activity};
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::limits::SHARED_FILE_BYTES_MAX;
use pocketmesh_types::{BlobId, Hash, Output};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// How much is read and hashed at a time.
const CHUNK_BYTES: usize = 256 << 10;

impl InputFiles {
    /// Uploads all files. Returns each file's path and blob, for the job's description.
    pub async fn upload(
        &self,
        client: &Client,
        activity: &Activity,
    ) -> Result<Vec<api::InputFile>, Error> {
        let mut sent = BTreeSet::new();
        let mut files = Vec::with_capacity(self.0.len());
        let mut waiting = Waiting::default();
        for file in &self.0 {
            let content = match file.len {
                Some(len @ ..=SMALL_FILE_BYTES_MAX) => {
                    let bytes = small::read(&file.path, len).await?;
                    let bytes = bytes.filter(|bytes| bytes.len() as u64 == len);
                    let bytes = bytes.ok_or_else(|| changed(&file.path))?;
                    let content = Output::of(&bytes);
                    if sent.insert(content) {
                        waiting.add(client, &bytes).await?;
                    }
                    activity.bytes().inc(len);
                    content
                }
                Some(len) => {
                    let content = identify(&file.path, len).await?;
                    if !sent.insert(content) {
                        activity.skip(content.len);
                    } else if send(client, activity, &file.path).await? != content {
                        return Err(changed(&file.path));
                    }
                    content
                }
                None => send(client, activity, &file.path).await?,
            };
            files.push(api::InputFile {
                path: file.place.clone(),
                blob: content.id,
                len: content.len,
            });
        }
        waiting.send(client).await?;
        Ok(files)
    }
}

/// Small files that are read, and not yet sent.
#[derive(Default)]
struct Waiting(Option<(Batch, BatchSize)>);

impl Waiting {
    async fn add(&mut self, client: &Client, bytes: &[u8]) -> Result<(), Error> {
        let len = bytes.len() as u64;
        if self.0.as_ref().is_some_and(|(_, size)| !size.has_room(len)) {
            self.send(client).await?;
        }
        let (batch, size) = self.0.get_or_insert_default();
        batch.push(bytes);
        size.add(len);
        Ok(())
    }

    async fn send(&mut self, client: &Client) -> Result<(), Error> {
        if let Some((batch, _)) = self.0.take() {
            client.call(PUT_BLOBS, batch.into_chunks()).await?;
        }
        Ok(())
    }
}

async fn send(client: &Client, activity: &Activity, path: &Path) -> Result<Output, Error> {
    if let Some(id) = blob_of(path) {
        let len = client.call(DESCRIBE_BLOB, id).await?.len;
        return Ok(Output { id, len });
    }
    let source = Source::File(path.into());
    let api::Blob { id, len } = source.put(client, activity.bytes(), FILE).await?;
    Ok(Output { id, len })
}

/// Hashes a file; fails if its length is not `len` any more.
async fn identify(path: &Path, len: u64) -> Result<Output, Error> {
    let opened = path.to_owned();
    let hashed =
        spawn_blocking(move || hash(&opened).map_err(|error| cannot_read(&opened, &error)));
    let content = hashed.await.map_err(Error::failed)??;
    if content.len == len {
        Ok(content)
    } else {
        Err(changed(path))
    }
}

/// The hash and the length of a file.
pub fn hash(path: &Path) -> io::Result<Output> {
    let mut hasher = blake3::Hasher::new();
    let mut len = 0;
    let mut file = File::open(path)?.take(SHARED_FILE_BYTES_MAX + 1);
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match file.read(&mut chunk)? {
            0 => {
                return Ok(Output {
                    id: BlobId(Hash(*hasher.finalize().as_bytes())),
                    len,
                });
            }
            read => {
                hasher.update(&chunk[..read]);
                len += read as u64;
            }
        }
    }
}
