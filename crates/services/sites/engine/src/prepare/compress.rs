//! Compresses files, and checks those that a build has compressed. All calls block.

use crate::{Result, media::Coding};
use flate2::{Compression, read::MultiGzDecoder, write::GzEncoder};
use pocketmesh_blobs::Store;
use pocketmesh_types::Output;
use std::{
    io::{self, BufReader, Read},
    ops::RangeInclusive,
};

/// A smaller file fits one packet anyway. A larger one is a download, which should be resumable.
const PLAIN_BYTES: RangeInclusive<u64> = 1 << 10..=64 << 20;
const BUFFER_BYTES: usize = 64 << 10;

/// `None` unless it saves a tenth. The same file always gives the same bytes.
pub fn gzip(store: &Store, plain: Output) -> Result<Option<Vec<u8>>> {
    if !PLAIN_BYTES.contains(&plain.len) {
        return Ok(None);
    }
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    io::copy(&mut store.open_file(plain.id)?.0, &mut encoder)?;
    let packed = encoder.finish()?;
    Ok((packed.len() as u64 <= plain.len / 10 * 9).then_some(packed))
}

/// Whether a browser would get `plain` out of `packed`.
pub fn unpacks_to(store: &Store, coding: Coding, packed: Output, plain: Output) -> Result<bool> {
    let file = BufReader::new(store.open_file(packed.id)?.0);
    let decoder: Box<dyn Read> = match coding {
        Coding::Brotli => Box::new(brotli_decompressor::Decompressor::new(file, BUFFER_BYTES)),
        Coding::Gzip => Box::new(MultiGzDecoder::new(file)),
        Coding::Zstd => Box::new(zstd::Decoder::with_buffer(file)?),
    };
    let mut hasher = blake3::Hasher::new();
    // One more byte shows that it is too long, however much it would unpack to.
    let is_valid = io::copy(&mut decoder.take(plain.len + 1), &mut hasher).is_ok();
    Ok(is_valid && hasher.finalize().as_bytes() == plain.id.as_bytes())
}
