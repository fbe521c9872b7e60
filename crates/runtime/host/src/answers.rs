//! Building blocks for the handlers of the control API, those of the core and those of services.

use futures::{FutureExt, StreamExt, stream};
use pocketmesh_api::{Answer, Blob, Chunk, Chunks, Code, Failure};
use pocketmesh_blobs::{Durability, Store, store::PutError};
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::limits;

/// The size of the pieces in which a blob crosses the socket. With shorter ones, a busy daemon
/// spends so long changing threads that the output falls behind its job.
pub const PIECE_BYTES: usize = 1 << 20;

/// The failure of a request that comes while the daemon stops.
pub fn stopping() -> Failure {
    Failure::new(Code::Busy, "the daemon is stopping")
}

/// Turns a failure of the blob store into one of the request.
pub fn put_failure(error: &PutError) -> Failure {
    let code = match error {
        PutError::TooLong { .. } => Code::TooLarge,
        PutError::QuotaExceeded { .. } => Code::Quota,
        _ => Code::Internal,
    };
    Failure::new(code, error.to_string())
}

/// Streams bytes that are in memory.
pub fn in_pieces(bytes: Vec<u8>) -> Chunks {
    let bytes = Chunk::from(bytes);
    let pieces = (0..bytes.len()).step_by(PIECE_BYTES);
    let pieces: Vec<_> = pieces
        .map(|at| Ok(bytes.slice(at..bytes.len().min(at + PIECE_BYTES))))
        .collect();
    stream::iter(pieces).boxed()
}

/// Does work that blocks on another thread.
pub async fn on_disk<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Answer<T> {
    let done = spawn_blocking(work).await;
    done.map_err(Failure::internal)
}

/// Stores an upload durably.
pub async fn put_into(store: &Store, mut bytes: Chunks) -> Answer<Blob> {
    let mut writer = store
        .writer(limits::SHARED_FILE_BYTES_MAX)
        .map_err(|error| put_failure(&error))?;
    let mut next = bytes.next().await;
    while let Some(chunk) = next {
        let chunk = chunk.map_err(|error| {
            Failure::new(Code::Invalid, format!("the upload ended early: {error}"))
        })?;
        let writing = spawn_blocking(move || {
            writer.write(&chunk)?;
            writer.sync_ahead()?;
            Ok(writer)
        });
        // The next chunk is read while this one is written.
        (writer, next) = tokio::try_join!(
            async {
                let written = writing.await.map_err(Failure::internal)?;
                written.map_err(|error| put_failure(&error))
            },
            bytes.next().map(Ok),
        )?;
    }
    let finished = spawn_blocking(move || {
        let len = writer.len();
        writer
            .finish(Durability::Durable)
            .map(|id| Blob { id, len })
    });
    finished
        .await
        .map_err(Failure::internal)?
        .map_err(|error| put_failure(&error))
}
