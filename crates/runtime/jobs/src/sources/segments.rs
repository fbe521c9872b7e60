//! Uploads an input of any length to the daemon as several blobs. No task's part spans two blobs,
//! so a blob ends where a part does, as far as counting LFs can tell. Otherwise the daemon has to
//! copy the file.

use crate::sources::{Source, checks, remote};
use futures::{SinkExt, StreamExt, channel::mpsc};
use pocketmesh_api::{
    self as api, Chunk, Chunks, Client, Split, blob::PUT_BLOB, submit::SEGMENT_BYTES,
};
use pocketmesh_cli::{
    outcome::Error,
    ui::{activity::Activity, transfer},
};
use pocketmesh_types::limits::BLOB_BYTES_MAX;
use std::io;

/// How many chunks may wait for the daemon.
const CHUNKS_AHEAD: usize = 4;

/// Finds where one blob ends and the next begins, in bytes that arrive in chunks.
struct Boundaries {
    split: Split,
    min_len: u64,
    /// The bytes of the current blob so far.
    len: u64,
    /// The lines of the current part so far.
    lines: u64,
    /// Where the current part begins in the current blob.
    part_start: u64,
    /// The bytes of the current line so far, in all blobs.
    line_len: u64,
}

impl Boundaries {
    fn new(split: Split, min_len: u64) -> Self {
        Self {
            split,
            min_len,
            len: 0,
            lines: 0,
            part_start: 0,
            line_len: 0,
        }
    }

    /// How many of `bytes` belong to the current blob, if it ends within them.
    fn find(&mut self, bytes: &[u8]) -> Option<usize> {
        let end = match self.split {
            Split::File | Split::Files(_) | Split::Tar(_) => None,
            Split::Bytes(part) => {
                let end = self
                    .min_len
                    .max(1)
                    .div_ceil(part.max(1))
                    .saturating_mul(part.max(1));
                usize::try_from(end - self.len)
                    .ok()
                    .filter(|&end| end <= bytes.len())
            }
            Split::Lines(part)
            | Split::Records(part)
            | Split::RawLines(part)
            | Split::Block(part) => {
                // Lines may end in CR, so a full blob ends anywhere.
                let room = (BLOB_BYTES_MAX - self.len) as usize;
                let end = self.find_line(&bytes[..room.min(bytes.len())], part.max(1));
                let end = end.or((room <= bytes.len()).then_some(room));
                let taken = &bytes[..end.unwrap_or(bytes.len())];
                self.line_len = match checks::last_line_end(taken) {
                    Some(at) => (taken.len() - at - 1) as u64,
                    None => self.line_len + taken.len() as u64,
                };
                end
            }
        };
        if end.is_some() {
            self.part_start = 0;
        }
        self.len = end.map_or(self.len + bytes.len() as u64, |_| 0);
        end
    }

    fn find_line(&mut self, bytes: &[u8], part: u64) -> Option<usize> {
        for end in memchr::memchr_iter(b'\n', bytes).map(|place| place + 1) {
            self.lines = (self.lines + 1) % part;
            let len = self.len + end as u64;
            let ends_part = match self.split {
                Split::Block(_) => len - self.part_start >= part,
                _ => self.lines == 0,
            };
            if ends_part {
                self.part_start = len;
                if len >= self.min_len {
                    return Some(end);
                }
            }
        }
        None
    }
}

/// The part of an input that is not uploaded yet.
struct Remaining {
    chunks: Chunks,
    /// The rest of the last chunk, which belongs to the next blob.
    carry: Option<Chunk>,
    boundaries: Boundaries,
}

impl Remaining {
    /// Sends the bytes of one blob. Returns whether there may be another.
    async fn feed(&mut self, mut into: mpsc::Sender<io::Result<Chunk>>) -> bool {
        loop {
            let next = match self.carry.take() {
                Some(carry) => Some(Ok(carry)),
                None => self.chunks.next().await,
            };
            let Some(Ok(mut chunk)) = next else {
                // The daemon gets the error, and reports it in its answer.
                if let Some(broken) = next {
                    let _ = into.send(broken).await;
                }
                return false;
            };
            let end = self.boundaries.find(&chunk);
            self.carry = end
                .map(|end| chunk.split_off(end))
                .filter(|carry| !carry.is_empty());
            // If the daemon stops reading, its answer says why.
            if into.send(Ok(chunk)).await.is_err() || end.is_some() {
                return end.is_some();
            }
        }
    }
}

impl Source {
    /// Uploads the source in as many blobs as needed, as fast as it can be read. `split` is how the
    /// daemon will split them.
    pub async fn upload(
        &self,
        client: &Client,
        activity: &Activity,
        split: Split,
    ) -> Result<Vec<api::Source>, Error> {
        let mut name = self.shown();
        if let Self::Blob(blob) = self {
            remote::fetch_input(client, activity, *blob).await?;
            let len = 0;
            return Ok(vec![api::Source {
                name,
                blob: *blob,
                len,
                files: Vec::new(),
            }]);
        }
        let is_one_part = match split {
            Split::Bytes(size) => size > BLOB_BYTES_MAX,
            _ => split == Split::File || split.joins_files(),
        };
        if is_one_part || self.len().is_some_and(|len| len <= SEGMENT_BYTES) {
            let put = self.put(client, activity.bytes(), checks::TASK_INPUT);
            let api::Blob { id: blob, len } = put.await?;
            return Ok(vec![api::Source {
                name,
                blob,
                len,
                files: Vec::new(),
            }]);
        }
        let chunks = transfer::watch(activity.bytes(), self.open().await?);
        let mut remaining = Remaining {
            chunks,
            carry: None,
            boundaries: Boundaries::new(split, SEGMENT_BYTES),
        };
        let mut blobs = Vec::new();
        loop {
            let (into, from) = mpsc::channel(CHUNKS_AHEAD);
            let (has_more, blob) =
                futures::join!(remaining.feed(into), client.call(PUT_BLOB, from.boxed()));
            let blob = blob?;
            if blob.len > 0 || blobs.is_empty() {
                // Only the first blob of a file has its name.
                blobs.push(api::Source {
                    name: std::mem::take(&mut name),
                    blob: blob.id,
                    len: blob.len,
                    files: Vec::new(),
                });
            }
            if !has_more {
                return Ok(blobs);
            }
            if remaining.boundaries.line_len >= BLOB_BYTES_MAX {
                return Err(checks::long_line(self));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream;

    /// The blobs that `text` becomes when it arrives in chunks of `chunk` bytes.
    async fn blobs(text: &[u8], chunk: usize, split: Split, min_len: u64) -> Vec<Vec<u8>> {
        let chunks: Vec<_> = text
            .chunks(chunk)
            .map(|chunk| Ok(Chunk::copy_from_slice(chunk)))
            .collect();
        let mut remaining = Remaining {
            chunks: stream::iter(chunks).boxed(),
            carry: None,
            boundaries: Boundaries::new(split, min_len),
        };
        let mut blobs = Vec::new();
        loop {
            let (into, from) = mpsc::channel(CHUNKS_AHEAD);
            let (has_more, blob) = futures::join!(remaining.feed(into), from.collect::<Vec<_>>());
            blobs.push(
                blob.into_iter()
                    .flat_map(|chunk| chunk.expect("bytes").to_vec())
                    .collect(),
            );
            if !has_more {
                return blobs;
            }
        }
    }

    #[test]
    fn a_full_blob_ends_within_a_line() {
        let mut boundaries = Boundaries::new(Split::Lines(1), SEGMENT_BYTES);
        boundaries.len = BLOB_BYTES_MAX - 4;
        assert_eq!(boundaries.find(b"a\rbcd\n"), Some(4));
        assert_eq!((boundaries.len, boundaries.line_len), (0, 2));
    }

    #[tokio::test]
    async fn blobs_end_where_parts_do() {
        let text = b"one\ntwo\nthree\nfour\nfive\nsix\nseven";
        for chunk in 1..=text.len() {
            for (split, min_len, lengths) in [
                (Split::Lines(2), 10, vec![19, 14]),
                (Split::Lines(1), 5, vec![8, 6, 5, 5, 9]),
                (Split::Bytes(4), 10, vec![12, 12, 9]),
                (Split::Bytes(100), 10, vec![33]),
                (Split::File, 10, vec![33]),
            ] {
                let found = blobs(text, chunk, split, min_len).await;
                assert_eq!(
                    found.iter().map(Vec::len).collect::<Vec<_>>(),
                    lengths,
                    "{split:?} in chunks of {chunk}"
                );
                assert_eq!(found.concat(), text);
            }
        }
    }
}
