//! Shows the entries of the journal as JSON.

use super::{Entry, version_1};
use pocketmesh_home::{Home, KeyError, journal_context};
use pocketmesh_store::{FolderLock, Journal, LockError, journal::OpenError};
use pocketmesh_wire::{Key, Signer};

/// Why a journal cannot be shown.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// A daemon has the folder open, or the folder cannot be locked.
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Key(#[from] KeyError),
}

/// Calls `show` with every entry since the last checkpoint, as JSON, in order. The checkpoint's own
/// entries come first. Fails while a daemon has the journal open.
pub fn read(home: &Home, mut show: impl FnMut(serde_json::Value)) -> Result<(), ReadError> {
    let lock = FolderLock::acquire(home.dir())?;
    let me = Key::from_seed(home.seed()?.bytes()).peer();
    let look = version_1::translating(|_, payload| {
        let entry = match Entry::decode(payload)? {
            Entry::Protocol(record) => serde_json::to_value(&*record)?,
            other => serde_json::to_value(&other)?,
        };
        show(entry);
        Ok(())
    });
    Journal::open(&lock, journal_context(home.first_network(), &me), look)?;
    Ok(())
}
