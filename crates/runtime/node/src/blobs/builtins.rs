//! Puts built-in programs into the store when a job needs them, so that nobody has to send them.

use parking_lot::Mutex;
use pocketmesh_api::Builtin;
use pocketmesh_blobs::{Durability, Store, store::PutError};
use pocketmesh_types::Output;

/// The built-in program with these bytes. The length goes first, so other blobs cause no hashing.
pub fn find(blob: Output) -> Option<Builtin> {
    Builtin::all().find(|builtin| builtin.size() == blob.len && builtin.id() == blob.id)
}

/// Stores the program, unless it is there. Blocks.
pub fn unpack(builtin: Builtin, store: &Store) -> Result<(), PutError> {
    // Unpacking takes tens of megabytes, and many requesters may ask at once.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    if store.open_file(builtin.id()).is_err() || !store.contains(builtin.id()) {
        store.put_reader(&mut builtin.open(), builtin.size(), Durability::Refetchable)?;
    }
    Ok(())
}
