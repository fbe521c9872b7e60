//! The folder `checkpoint/`. specs/protocol/confinement.md §5.

use crate::device::{Device, PATIENCE};
use pocketmesh_native::{Lane, Task, loans::Loan};
use pocketmesh_types::{Output, PeerId};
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

pub fn a_lost_checkpoint_returns_the_task_or_warns_its_owner() {
    let device = Device::new();
    let [own, mut borrowed] =
        [(); 2].map(|()| from(Output::of(b"lost"), device.confined("rmdir checkpoint")));
    assert!(device.run(own).unwrap().contains("the task begins anew"));
    borrowed.setup.requester = PeerId([2; 32]);
    let error = device.end_of(borrowed).unwrap_err();
    assert!(error.to_string().contains("cannot restore"), "{error}");
}

pub fn an_open_file_gets_a_warning_and_a_large_one_fails() {
    let device = Device::new();
    let open = from(
        Output::default(),
        device.confined("exec sleep 5 >checkpoint/state"),
    );
    let said = device.run(open).unwrap();
    assert!(said.contains("stays open for writing"), "{said}");
    let mut large = from(
        Output::default(),
        device.confined("seq 999 >checkpoint/a; sleep 600"),
    );
    large.folder_bytes_max = 1000;
    device.assert_fails(large, "checkpoint is larger");
}
