//! An executor without work has no processes, and its threads sleep.

use crate::Claim;
use crate::rig::command;
use crate::watch::{TIMEOUT, children, honest, start, task_of};
use pocketmesh_sandbox::Executor as _;
use pocketmesh_types::{
    Output,
    tree::{File, Tree},
};
use std::fs;
use std::time::{Duration, Instant};

pub const CLAIMS: &[Claim] = claims![without_work_nothing_runs, large_files_go_to_the_warm_runner];

fn thread_statuses() -> impl Iterator<Item = String> {
    let threads = fs::read_dir("/proc/self/task").expect("/proc").flatten();
    threads.flat_map(|thread| fs::read_to_string(thread.path().join("status")))
}

/// The kernel's counts of context switches, for each thread of the executor.
fn switches() -> Vec<String> {
    let mut counts = Vec::new();
    for status in thread_statuses() {
        if status.contains("executor-") || status.contains("compiler") {
            let lines = status.lines().filter(|line| line.contains("ctxt_switches"));
            counts.extend(lines.map(str::to_owned));
        }
    }
    assert!(!counts.is_empty());
    counts
}

fn without_work_nothing_runs() {
    let wasm = command("");
    let mut config = honest(2);
    config.idle_time = Duration::from_millis(500);
    let sealed = start(config, &[&wasm]);
    sealed.set_cpu_share(50);
    assert!(children().is_empty());

    let ticket = sealed.queue(task_of(&wasm));
    assert!(sealed.next_end().is_ok());
    let deadline = Instant::now() + TIMEOUT;
    while !children().is_empty() {
        assert!(Instant::now() < deadline, "the runner stays");
        // This wakes every thread, but is no work.
        ticket.resume();
        assert!(sealed.ends.recv_timeout(Duration::from_millis(10)).is_err());
    }

    let mut before = Vec::new();
    while before != switches() {
        assert!(Instant::now() < deadline, "a thread keeps waking up");
        before = switches();
        assert!(sealed.ends.recv_timeout(Duration::from_secs(2)).is_err());
    }
    assert!(sealed.run(task_of(&wasm)).is_ok());
}

/// Waits until every thread of the executor sleeps.
fn wait_until_asleep() {
    let is_awake = |status: String| status.contains("executor-") && !status.contains("(sleeping)");
    let mut before = Vec::new();
    while thread_statuses().any(is_awake) || before != switches() {
        before = switches();
        std::thread::yield_now();
    }
}

fn large_files_go_to_the_warm_runner() {
    let wasm = command("");
    let model = vec![0; 8 << 20];
    let sealed = start(honest(4), &[&wasm, &model]);
    let mut task = task_of(&wasm);
    let file = File {
        path: "model".into(),
        content: Output::of(&model),
    };
    task.files = Tree::new(vec![file]).expect("a tree").into();
    for _ in 0..10 {
        let ticket = sealed.queue(task.clone());
        assert!(sealed.next_end().is_ok());
        // This wakes every thread, and so changes their order.
        ticket.resume();
        wait_until_asleep();
    }
    assert_eq!(children().len(), 1);
}
