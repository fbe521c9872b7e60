//! Many small blobs in one body: each has its length in four bytes before it, little-endian.

use super::chunks::Chunks;
use crate::{Answer, Code, Failure};
use futures::{StreamExt, stream};

const LEN_BYTES: usize = size_of::<u32>();

/// Such a body. Both ends have all of it in memory.
#[derive(Debug, Default)]
pub struct Batch(Vec<u8>);

/// Counts blobs towards the limits of a [`Batch`].
#[derive(Debug, Default)]
pub struct BatchSize {
    blobs: usize,
    bytes: u64,
}

impl BatchSize {
    pub fn add(&mut self, len: u64) {
        self.blobs += 1;
        self.bytes = self.bytes.saturating_add(len);
    }

    /// Whether a further blob of `len` bytes fits.
    pub fn has_room(&self, len: u64) -> bool {
        self.blobs < Batch::BLOBS_MAX && self.bytes.saturating_add(len) <= Batch::BYTES_MAX
    }
}

impl Batch {
    const BLOBS_MAX: usize = 4096;
    /// Without the lengths.
    const BYTES_MAX: u64 = 8 << 20;

    /// Appends a blob, for which a [`BatchSize`] has room.
    pub fn push(&mut self, blob: &[u8]) {
        self.0.extend((blob.len() as u32).to_le_bytes());
        self.0.extend_from_slice(blob);
    }

    pub fn into_chunks(self) -> Chunks {
        stream::iter([Ok(self.0.into())]).boxed()
    }

    /// Reads a body to its end.
    pub async fn receive(mut chunks: Chunks) -> Answer<Self> {
        let mut body = Vec::new();
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(ended_early)?;
            if body.len() + chunk.len() > Self::BYTES_MAX as usize + Self::BLOBS_MAX * LEN_BYTES {
                return Err(Self::too_large());
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Self(body))
    }

    pub fn blobs(&self) -> Answer<Vec<&[u8]>> {
        let mut blobs = Vec::new();
        let mut rest = &self.0[..];
        while !rest.is_empty() {
            if blobs.len() == Self::BLOBS_MAX {
                return Err(Self::too_large());
            }
            let next = rest.split_first_chunk::<LEN_BYTES>();
            let (blob, after) = next
                .and_then(|(len, rest)| rest.split_at_checked(u32::from_le_bytes(*len) as usize))
                .ok_or_else(|| ended_early("a blob is incomplete"))?;
            blobs.push(blob);
            rest = after;
        }
        Ok(blobs)
    }

    /// The refusal of a batch beyond the limits.
    pub fn too_large() -> Failure {
        let message = format!(
            "a batch may have {} blobs of {} MiB together: divide it",
            Self::BLOBS_MAX,
            Self::BYTES_MAX >> 20
        );
        Failure::new(Code::TooLarge, message)
    }
}

fn ended_early(why: impl std::fmt::Display) -> Failure {
    Failure::new(Code::Invalid, format!("the blobs ended early: {why}"))
}
