//! An executor without work has no processes, and its threads sleep.

use crate::Claim;
use crate::rig::command;
use crate::watch::{ROOM, TIMEOUT, children, honest, next, start, submit, task_of};
use pocketmesh_sandbox::Executor as _;
use std::fs;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

pub const CLAIMS: &[Claim] = &[("without_work_nothing_runs", without_work_nothing_runs)];

/// The kernel's counts of context switches, for each thread of the executor.
fn switches() -> Vec<String> {
    let mut counts = Vec::new();
    for thread in fs::read_dir("/proc/self/task").expect("/proc").flatten() {
        let status = fs::read_to_string(thread.path().join("status")).unwrap_or_default();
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

    let (done, ends) = sync_channel(ROOM);
    let ticket = submit(&sealed, task_of(&wasm), &done);
    assert!(next(&ends).is_ok());
    let deadline = Instant::now() + TIMEOUT;
    while !children().is_empty() {
        assert!(Instant::now() < deadline, "the runner stays");
        // This wakes every thread, but is no work.
        ticket.resume();
        assert!(ends.recv_timeout(Duration::from_millis(10)).is_err());
    }

    let mut before = Vec::new();
    while before != switches() {
        assert!(Instant::now() < deadline, "a thread keeps waking up");
        before = switches();
        assert!(ends.recv_timeout(Duration::from_secs(2)).is_err());
    }
    submit(&sealed, task_of(&wasm), &done);
    assert!(next(&ends).is_ok());
}
