//! The storage that a daemon lends to this crate, which touches no file itself.

use futures::future::BoxFuture;
use pocketmesh_api::Answer;

/// Keeps the files and the state of batches, as bytes under a name. They are not blobs, because the
/// mesh hears of kept blobs.
///
/// Names may come from a request. The daemon bounds the total size, and removes old documents. A
/// name without a document fails with [`Code::NotFound`](pocketmesh_api::Code::NotFound).
pub trait Documents: Send + Sync + 'static {
    /// Lists all names, in any order.
    fn names(&self) -> BoxFuture<'_, Answer<Vec<String>>>;

    fn read(&self, name: String) -> BoxFuture<'_, Answer<Vec<u8>>>;

    /// Creates or replaces a document atomically. It is on disk when this returns.
    fn write(&self, name: String, bytes: Vec<u8>) -> BoxFuture<'_, Answer<()>>;

    fn remove(&self, name: String) -> BoxFuture<'_, Answer<()>>;
}
