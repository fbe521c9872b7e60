//! A runner passes standard output on while its task runs. specs/protocol/leases.md §6.

use crate::Claim;
use crate::rig::command;
use crate::watch::{ENDLESS, ROOM, TIMEOUT, config, honest, start, task_of};
use pocketmesh_sandbox::{Tap, Task};
use pocketmesh_types::limits::PROVISIONAL_BYTES_MAX;
use std::sync::mpsc::{Receiver, sync_channel};

pub const CLAIMS: &[Claim] = claims![
    a_tap_sees_a_running_task,
    a_tap_is_bounded_and_changes_nothing,
    a_runner_cannot_flood_a_tap,
];

/// A task, and the offset and length of each piece that its tap receives.
fn tapped(wasm: &[u8]) -> (Task, Receiver<(usize, usize)>) {
    let (sender, pieces) = sync_channel(ROOM);
    let mut task = task_of(wasm);
    task.tap = Some(Tap::new(move |offset, bytes| {
        sender.try_send((offset, bytes.len())).expect("room")
    }));
    (task, pieces)
}

fn put(descriptor: u8) -> String {
    format!("(call $put (i32.const {descriptor}) (i32.const 0) (i32.const 100000))")
}

fn a_tap_sees_a_running_task() {
    let wasm = command(ENDLESS);
    let sealed = start(honest(1), &[&wasm]);
    let (task, pieces) = tapped(&wasm);
    sealed.queue(task);
    assert_eq!(pieces.recv_timeout(TIMEOUT), Ok((0, 1)));
}

fn a_tap_is_bounded_and_changes_nothing() {
    let wasm = command(&[2, 1, 1, 1, 1].map(put).concat());
    let sealed = start(honest(1), &[&wasm]);
    let (task, pieces) = tapped(&wasm);
    sealed.queue(task);
    sealed.queue(task_of(&wasm));
    assert!(sealed.next_end().expect("an outcome") == sealed.next_end().expect("an outcome"));
    let last = (200_000, PROVISIONAL_BYTES_MAX - 200_000);
    assert_eq!(
        Vec::from_iter(pieces.try_iter()),
        [(0, 100_000), (100_000, 100_000), last]
    );
}

fn a_runner_cannot_flood_a_tap() {
    let wasm = command(&put(1));
    let sealed = start(config(1, &["fake", "repeats"]), &[&wasm]);
    let (task, _pieces) = tapped(&wasm);
    let failure = sealed.run(task).expect_err("no outcome").to_string();
    assert!(failure.contains("its executor died"), "{failure}");
}
