//! Makes and replays the receipt of a task. specs/protocol/proofs.md §5.

use super::{
    READ_BYTES_MAX,
    replay::{self, ReplayError},
};
use pocketmesh_home::Sandbox;
use pocketmesh_local::{LocalRun, RepeatedTask};
use pocketmesh_types::{
    BlobId, Bytes, Outcome, Output, Tree,
    tree::{File, TreeError},
};
use pocketmesh_wire::task_receipt::TaskReceipt;

/// The receipt for a task with this outcome.
pub fn of(task: RepeatedTask, outcome: Outcome) -> Result<TaskReceipt, TreeError> {
    let files = task.files.iter().map(|file| File {
        path: file.path.clone(),
        content: Output::of(&file.bytes),
    });
    let list = Tree::new(files.collect())?.to_text();
    let input = BlobId::of(&task.stdin);
    let mut blobs = vec![Bytes(task.program), Bytes(list.into_bytes())];
    let mut room = READ_BYTES_MAX;
    let files = task.files.into_iter().map(|file| file.bytes);
    for bytes in [task.stdin].into_iter().chain(files) {
        if let Some(left) = room.checked_sub(bytes.len() as u64) {
            room = left;
            blobs.push(Bytes(bytes));
        }
    }
    Ok(TaskReceipt::new(
        task.spec, task.task, input, outcome, blobs,
    ))
}

/// Runs the task, and waits for it. `with` has the contents of the files that were left out.
pub fn replay(
    receipt: &TaskReceipt,
    with: Vec<Vec<u8>>,
    settings: Sandbox,
) -> Result<LocalRun, ReplayError> {
    let supplied = receipt.blobs.iter().map(|bytes| bytes.to_vec()).chain(with);
    replay::run(
        &receipt.job,
        receipt.task,
        Some(receipt.input),
        supplied,
        settings,
    )
}
