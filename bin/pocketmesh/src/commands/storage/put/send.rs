//! Hands one file to the daemon, and never a mixture of two versions.

use super::plan::Item;
use crate::{
    commands::storage::{
        Trouble,
        contents::{self, changed, modified},
        on_disk,
    },
    transfer,
};
use futures::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use pocketmesh_api::{
    Chunk, Chunks, Client, ClientError,
    storage::{GET_STORED_PARTS, PUT_STORED, PutStored, RESUMABLE_BYTES},
};
use std::{
    fs::{self, File, Metadata},
    io::{self, Read, Seek},
    os::unix::{
        ffi::OsStringExt,
        fs::{FileExt, MetadataExt},
    },
    sync::{Arc, OnceLock},
};

const CHUNK_BYTES: u64 = 1 << 20;

/// Returns the number of bytes that the daemon has got.
pub async fn send(
    client: &Client,
    bar: &ProgressBar,
    path: &str,
    item: &Item,
) -> Result<u64, Trouble> {
    let source = &item.source;
    let file = source
        .about
        .is_file()
        .then(|| File::open(&source.place))
        .transpose()?;
    let about = file
        .as_ref()
        .map_or(Ok(source.about.clone()), File::metadata)?;
    let mut request = request(path, item, &about);
    let body = match file {
        Some(file) => {
            request.offset = resume_at(client, &request, &file).await?;
            bar.inc(request.offset);
            Reader::new(file, about, request.offset).into_chunks()
        }
        None if about.is_dir() => stream::empty().boxed(),
        None => {
            let target = fs::read_link(&source.place)?.into_os_string().into_vec();
            request.len = target.len() as u64;
            stream::iter([Ok(target.into())]).boxed()
        }
    };
    // To the daemon, a file that fails is only a request that breaks off.
    let problem = Arc::new(OnceLock::new());
    let noted = Arc::clone(&problem);
    let body = body
        .inspect_err(move |error| drop(noted.set(error.to_string())))
        .boxed();
    let bytes = request.len - request.offset;
    let sent = client
        .call(PUT_STORED, (request, transfer::watch(bar, body)))
        .await;
    match problem.get() {
        Some(why) => Err(Trouble::File(why.clone())),
        None => Ok(sent.map(|()| bytes)?),
    }
}

fn request(path: &str, item: &Item, about: &Metadata) -> PutStored {
    let (seconds, nanos) = modified(about);
    PutStored {
        path: format!("/{path}"),
        len: if about.is_dir() { 0 } else { about.len() },
        offset: 0,
        mode: Some(about.mode()),
        modified: Some(format!("{seconds}:{nanos}")),
        source: item.origin.clone(),
    }
}

/// The bytes of a file that the daemon has from a broken upload.
pub async fn uploaded(client: &Client, path: &str, item: &Item) -> Result<u64, ClientError> {
    let etags = parts(client, &request(path, item, &item.source.about)).await?;
    Ok(etags.len() as u64 * RESUMABLE_BYTES)
}

async fn parts(client: &Client, request: &PutStored) -> Result<Vec<String>, ClientError> {
    if request.len <= RESUMABLE_BYTES {
        return Ok(Vec::new());
    }
    client.call(GET_STORED_PARTS, request.clone()).await
}

/// The file may have changed since an upload broke off, even with the same length and time.
async fn resume_at(client: &Client, request: &PutStored, file: &File) -> Result<u64, Trouble> {
    let etags = parts(client, request).await?;
    if etags.is_empty() {
        return Ok(0);
    }
    let file = file.try_clone()?;
    Ok(on_disk(move || contents::common_start(&file, &etags)).await?)
}

/// Reads a file up to the length that it had when it was opened.
struct Reader {
    file: File,
    opened: Metadata,
    offset: u64,
    digest: blake3::Hasher,
}

impl Reader {
    fn new(file: File, opened: Metadata, offset: u64) -> Self {
        Self {
            file,
            opened,
            offset,
            digest: blake3::Hasher::new(),
        }
    }

    fn into_chunks(self) -> Chunks {
        let next =
            |mut reader: Self| on_disk(move || Ok(reader.read()?.map(|chunk| (chunk, reader))));
        stream::try_unfold(self, next).boxed()
    }

    /// Withholds the last chunk unless the file still begins with all that was read.
    fn read(&mut self) -> io::Result<Option<Chunk>> {
        let len = self.opened.len();
        if self.offset >= len {
            return Ok(None);
        }
        let mut bytes = vec![0; CHUNK_BYTES.min(len - self.offset) as usize];
        let read = self.file.read_exact_at(&mut bytes, self.offset);
        self.digest.update(&bytes);
        self.offset += bytes.len() as u64;
        if self.is_torn()? {
            return Err(io::Error::other(
                "it changed while it was read; run the command again",
            ));
        }
        read.map(|()| Some(bytes.into()))
    }

    fn is_torn(&self) -> io::Result<bool> {
        let now = self.file.metadata()?;
        let len = self.opened.len();
        let is_written = modified(&now) != modified(&self.opened);
        if now.len() == len && !is_written && changed(&now) == changed(&self.opened) {
            return Ok(false);
        }
        if self.offset < len {
            // Do not send the rest of a large file in vain.
            let is_rewritten = now.len() == len && is_written;
            return Ok(now.len() < len || (is_rewritten && len - self.offset > RESUMABLE_BYTES));
        }
        // Only a second pass tells a log that grows from a database that also changes within.
        let mut file = &self.file;
        file.rewind()?;
        let again = blake3::Hasher::new()
            .update_reader(file.take(len))?
            .finalize();
        Ok(again != self.digest.finalize())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEN: u64 = CHUNK_BYTES + 5;

    /// The length of the second and last chunk, if the file changes after the first.
    fn rest_after(change: impl FnOnce(&File) -> io::Result<()>) -> Option<usize> {
        let file = tempfile::tempfile().unwrap();
        file.set_len(LEN).unwrap();
        let mut reader = Reader::new(file.try_clone().unwrap(), file.metadata().unwrap(), 0);
        reader.read().unwrap();
        change(&file).unwrap();
        reader.read().ok().map(|chunk| chunk.unwrap().len())
    }

    #[test]
    fn a_file_may_grow_while_it_is_read_but_not_change_within() {
        let append = |file: &File| file.write_all_at(b"more", LEN);
        assert_eq!(rest_after(append), Some(5));
        assert_eq!(
            rest_after(|file| append(file).and(file.write_all_at(b"x", 0))),
            None
        );
        assert_eq!(rest_after(|file| file.set_len(LEN - 1)), None);
    }
}
