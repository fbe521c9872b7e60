//! Bytes as a stream of pieces.

use futures::stream::BoxStream;
use std::io;

/// A good size for a [`Chunk`]. Each costs a change of threads, and a few must fit into the cache.
pub const CHUNK_BYTES: usize = 256 << 10;

/// One piece of a stream. Cloning and slicing it copies no bytes.
pub type Chunk = axum::body::Bytes;

/// The bytes of a blob or of a job's output, in order. The stream ends after its first error.
pub type Chunks = BoxStream<'static, io::Result<Chunk>>;
