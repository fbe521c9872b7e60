//! What a task needs, and may take. specs/protocol/confinement.md §4.

use crate::device::{Device, PATIENCE, python, wait_until};
use pocketmesh_native::{Lane, loans::Loan};
use std::fs;

pub fn a_task_that_takes_too_much_ends_with_the_reason() {
    let device = Device::new();
    let loan = Loan {
        disk: 2 << 20,
        ..Loan::default()
    };
    for (line, reason) in [
        (
            "head -c 600K /dev/zero | tee a ~/a /tmp/a >/dev/shm/a",
            "2 MiB of disk",
        ),
        (
            "exec >a; rm a; head -c 3M /dev/zero; sleep 600",
            "2 MiB of disk",
        ),
        (
            "for _ in $(seq 600); do sleep 600 & done; wait",
            "512 processes",
        ),
    ] {
        device.assert_fails(device.task(line, Some(loan.clone())), reason);
    }
    for confinement in [Some(loan), None] {
        let limited = |code| {
            let mut task = device.task(&python(code), confinement.clone());
            task.memory = Some(64 << 20);
            task
        };
        let apart = "os.fork(); held = b'1' * (40 << 20); time.sleep(600)";
        device.assert_fails(limited(apart), "`--needs memory=SIZE`");
        let shared = "held = b'1' * (30 << 20); os.fork(); os.fork(); time.sleep(0.3)";
        device.run(limited(shared)).unwrap();
    }
}

pub fn a_missing_command_sends_the_task_elsewhere() {
    let device = Device::new();
    for confinement in [Some(Loan::default()), None] {
        let mut task = device.task("true", confinement);
        task.setup.native.needs.commands = vec!["sh".into(), "absent".into()];
        device.assert_lacks(task, "absent");
    }
    let command = |name: &str, confinement| {
        let mut task = device.task("", confinement);
        task.command = vec![name.into()];
        task
    };
    device.assert_lacks(command("absent", Some(Loan::default())), "absent");
    device.assert_fails(command("./absent", Some(Loan::default())), "no command");
    device.assert_fails(command("absent", None), "no command");
}

pub fn a_task_occupies_its_cores() {
    let device = Device::new();
    let mut large = device.task(
        "sleep 0.2; echo $POCKETMESH_CORES $OMP_NUM_THREADS >~/large",
        None,
    );
    large.setup.native.needs.cores = Some(3);
    device.runner.submit(1, Lane::Members, large);
    // These two end only if they run together.
    for id in [2, 3] {
        let line =
            format!("cd; cat large; touch {id}; until [ -e 2 -a -e 3 ]; do sleep 0.01; done");
        device
            .runner
            .submit(id, Lane::Members, device.task(&line, None));
    }
    for _ in 0..3 {
        let (id, ended) = device.done.recv_timeout(PATIENCE).unwrap();
        assert!(id == 1 || ended.unwrap().inline[0].0 == b"3 3\n");
    }
    assert!(device.runner.take_usage().is_empty());
}

pub fn signals_reach_a_process_in_another_session() {
    let device = Device::new();
    let line = "cp /bin/sh stray; setsid ./stray -c 'sleep 600; :' & sleep 600";
    device
        .runner
        .submit(1, Lane::Members, device.confined(line));
    wait_until(|| state_of_stray() == Some('S'));
    device.runner.set_suspended(1, true);
    assert_eq!(device.runner.take_usage().len(), 1);
    wait_until(|| state_of_stray() == Some('T'));
    assert!(device.runner.take_usage().is_empty());
    device.runner.set_suspended(1, false);
    wait_until(|| state_of_stray() == Some('S'));
    device.runner.cancel(1);
    wait_until(|| state_of_stray().is_none());
    assert_eq!(device.runner.take_usage().len(), 1);
}

fn state_of_stray() -> Option<char> {
    fs::read_dir("/proc").unwrap().flatten().find_map(|entry| {
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        stat.split_once("(stray) ")?.1.chars().next()
    })
}
