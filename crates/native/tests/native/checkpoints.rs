//! The folder `checkpoint/`. specs/confinement.md §5.

use crate::device::{Device, PATIENCE};
use pocketmesh_native::{Lane, Task, loans::Loan};
use pocketmesh_types::Output;
use std::sync::mpsc::sync_channel;

fn from(checkpoint: Output, mut task: Task) -> Task {
    task.setup.native.checkpoints = true;
    Task { checkpoint, ..task }
}

pub fn a_task_that_saves_often_gets_whole_copies_and_continues() {
    let line = "for n in $(seq 1000 9999); do
        { echo $n; sleep 0.1; echo $n; } >checkpoint/state; sleep 0.1
    done";
    for confinement in [Some(Loan::default()), None] {
        let device = Device::new();
        let (report, saved) = sync_channel(8);
        let mut task = from(Output::default(), device.task(line, confinement));
        task.on_checkpoint = Some(Box::new(move |list, bytes| {
            let _ = report.try_send((list, bytes));
        }));
        device.runner.submit(1, Lane::Members, task);
        let states = [(); 2].map(|()| {
            let (list, bytes) = saved.recv_timeout(PATIENCE).unwrap();
            assert_eq!(bytes, 10);
            device
                .run(from(list, device.confined("uniq -d checkpoint/state")))
                .unwrap()
        });
        assert!(states[0].len() == 5 && states[0] < states[1], "{states:?}");
    }
}

pub fn a_lost_checkpoint_is_an_empty_folder() {
    let device = Device::new();
    let task = from(Output::of(b"lost"), device.confined("ls -A checkpoint"));
    assert_eq!(device.run(task).unwrap(), "");
}

pub fn an_open_file_gets_a_warning_and_a_large_one_fails() {
    let device = Device::new();
    let open = from(
        Output::default(),
        device.confined("exec sleep 5 >checkpoint/state"),
    );
    assert!(device.run(open).unwrap().contains("stays open for writing"));
    let mut large = from(
        Output::default(),
        device.confined("seq 999 >checkpoint/a; sleep 600"),
    );
    large.limits.output = 1000;
    device.assert_fails(large, "checkpoint is larger");
}
