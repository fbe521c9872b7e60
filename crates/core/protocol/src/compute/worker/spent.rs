//! Says when a worker no longer needs the large inputs and outputs of its tasks.
//! specs/protocol/leases.md §3.
//!
//! Data that is removed within seconds never reaches the disk. That spares a phone's flash, and
//! keeps programs and models from being evicted.

use super::leases::Leases;
use crate::{compute::Effect, context::Context, input::Item};
use pocketmesh_types::{Outcome, Output, TaskInput};

/// Smaller ones stay until their space is needed. They come too fast to search all backlogs for
/// each. *Guess*.
const BYTES_MIN: u64 = 256 << 10;

/// A task has run. If the requester invalidates its result, it has to provide the input again.
pub fn discard_input(context: &mut Context, leases: &Leases, input: &TaskInput) {
    if let &TaskInput::Blob(id, len) = input {
        discard_blob(context, leases, Output { id, len });
    }
}

/// The requester has accepted a result, so it has the outputs.
pub fn discard_outputs(context: &mut Context, leases: &Leases, outcome: &Outcome) {
    discard_blob(context, leases, outcome.stdout);
    discard_blob(context, leases, outcome.stderr);
    if outcome.files_bytes >= BYTES_MIN {
        context.emit(Effect::Discard {
            item: Item::Tree(outcome.files.id),
            len: outcome.files.len,
        });
    }
}

fn discard_blob(context: &mut Context, leases: &Leases, Output { id, len }: Output) {
    // One fetch serves all who wait for a blob, so the driver cannot tell that there were several.
    if len >= BYTES_MIN && !leases.values().any(|lease| lease.needs(id)) {
        let item = Item::Blob(id);
        context.emit(Effect::Discard { item, len });
    }
}
