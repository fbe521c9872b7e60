//! The storage that a daemon lends to the server, which touches no file itself.

use crate::Answer;
use std::future::Future;

/// Keeps the files and the state of batches, as bytes under a name; a part of
/// [`Control`](crate::Control). They are not blobs, because the mesh hears of kept blobs.
///
/// Names may come from a request. The daemon bounds the total size, and removes old documents.
pub trait DocumentControl: Send + Sync + 'static {
    /// Lists all names, in any order.
    fn documents(&self) -> impl Future<Output = Answer<Vec<String>>> + Send;

    /// Reads a document. Fails with [`Code::NotFound`](crate::Code::NotFound) if there is none.
    fn document(&self, name: &str) -> impl Future<Output = Answer<Vec<u8>>> + Send;

    /// Creates or replaces a document atomically. It is on disk when this returns.
    fn put_document(&self, name: &str, bytes: Vec<u8>) -> impl Future<Output = Answer<()>> + Send;

    /// Removes a document. Fails with [`Code::NotFound`](crate::Code::NotFound) if there is none.
    fn remove_document(&self, name: &str) -> impl Future<Output = Answer<()>> + Send;
}
