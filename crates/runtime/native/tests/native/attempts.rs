//! What a task gets and leaves, however it ends. specs/protocol/native.md §6 and §7.

use crate::device::{Device, Memory, PATIENCE, wait_until};
use pocketmesh_native::{Blobs, Lane};
use pocketmesh_types::Exit;
use std::{cell::RefCell, collections::BTreeSet, fs};

pub fn a_task_that_ends_early_gets_sigterm_and_returns_what_it_has() {
    let device = Device::new();
    let line =
        "trap 'echo 9 >checkpoint/step; exit 3' TERM; touch out/half; echo up; sleep 99 & wait";
    for (is_confined, is_stopped) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut task = device.task(line, is_confined.then(|| device.loan()));
        task.setup.native.checkpoints = true;
        task.on_checkpoint = Some(Box::new(|_, _| ()));
        task.folder_bytes_max = u64::MAX;
        task.limits.wall_ms = if is_stopped { 99_000 } else { 3_000 };
        device.runner.submit(1, Lane::Members, task);
        if is_stopped {
            wait_until(|| {
                device
                    .runner
                    .take_news()
                    .iter()
                    .any(|(_, it)| it.stdout.1 == b"up\n")
            });
            device.runner.terminate(1);
        }
        let outcome = device
            .done
            .recv_timeout(PATIENCE)
            .unwrap()
            .1
            .unwrap()
            .outcome;
        assert_ne!(outcome.exit, Exit::Code(0));
        let files = Memory.folder(outcome.files).unwrap();
        assert_eq!(
            Vec::from_iter(files.entries().keys()),
            ["checkpoint/step", "half"],
            "{is_confined} {is_stopped}"
        );
    }
}

pub fn output_is_known_while_a_task_runs() {
    let device = Device::new();
    let task = device.confined("echo one; echo two >&2; sleep 99");
    device.runner.submit(1, Lane::Members, task);
    let seen = RefCell::new((Vec::new(), Vec::new(), 0));
    wait_until(|| {
        let (stdout, stderr, peak) = &mut *seen.borrow_mut();
        for (_, news) in device.runner.take_news() {
            stdout.extend(news.stdout.1);
            stderr.extend(news.stderr.1);
            *peak = news.peak_memory;
        }
        stdout == b"one\n" && stderr == b"two\n" && *peak > 0
    });
    device.runner.cancel(1);
}

pub fn each_task_has_cards_of_its_own() {
    let device = Device::new();
    device.runner.set_cores(Lane::Members, 3);
    device.runner.set_cards(vec!["4".into(), "7".into()]);
    fs::create_dir(device.path("cards")).unwrap();
    // Two tasks with the same card would meet in its folder.
    let line = "card=$ROOT/cards/$CUDA_VISIBLE_DEVICES; mkdir $card && sleep 0.3 && rmdir $card && \
                echo $CUDA_VISIBLE_DEVICES";
    for id in 0..6 {
        let mut task = device.task(line, None);
        task.setup.native.needs.gpus = Some(1);
        device.runner.submit(id, Lane::Members, task);
    }
    let outputs = (0..6).map(|_| {
        let ended = device.done.recv_timeout(PATIENCE).unwrap().1.unwrap();
        assert_eq!(ended.outcome.exit, Exit::Code(0));
        ended.inline[0].to_vec()
    });
    assert_eq!(
        BTreeSet::from_iter(outputs),
        [b"4\n".to_vec(), b"7\n".to_vec()].into()
    );
}
