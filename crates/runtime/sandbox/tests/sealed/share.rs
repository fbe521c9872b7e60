//! The owner's limit on the processor time of other people's work.

use crate::Claim;
use crate::kernel_calls::{IMPORTS, call};
use crate::rig::{command, wat};
use crate::watch::{ENDLESS, children, computing, honest, start, task_of};
use pocketmesh_sandbox::{Executor as _, Priority};
use pocketmesh_types::Fuel;
use std::time::{Duration, Instant};

pub const CLAIMS: &[Claim] = &[
    ("kernels_use_only_the_allowed_cores", kernels),
    ("a_share_limits_a_task_that_is_running", || {
        long_task(Duration::from_secs(3))
    }),
    ("a_share_limits_short_tasks", || {
        short_tasks(Duration::from_secs(3))
    }),
];

/// Too slow for every run: `just long cpu-share`.
pub const MEASUREMENTS: &[Claim] = &[("a_share_holds_for_twenty_seconds", || {
    long_task(Duration::from_secs(20));
    short_tasks(Duration::from_secs(20));
})];

fn time_of_children() -> Duration {
    Duration::from_millis(children().iter().map(|child| 10 * child.ticks).sum())
}

/// Repeats `step` for `span`. A busy machine can only lower the share that this measures.
fn assert_a_quarter(span: Duration, mut step: impl FnMut()) {
    let started = Instant::now();
    let before = time_of_children();
    while started.elapsed() < span {
        step();
    }
    let percent = 100.0 * (time_of_children() - before).div_duration_f64(started.elapsed());
    println!("{percent:.1} % of a core in {span:?}");
    assert!(percent <= 30.0);
}

fn long_task(span: Duration) {
    let wasm = command(ENDLESS);
    let sealed = start(honest(1), &[&wasm]);
    let ticket = sealed.queue(task_of(&wasm));
    let keeps_running = || assert!(sealed.ends.recv_timeout(Duration::from_millis(20)).is_err());
    while ticket.processor_time().is_none() {
        keeps_running();
    }
    sealed.set_cpu_share(25);
    assert_a_quarter(span, keeps_running);
    sealed.stop(&ticket);
}

fn short_tasks(span: Duration) {
    let wasm = command(ENDLESS);
    let sealed = start(honest(1), &[&wasm]);
    sealed.set_cpu_share(25);
    let mut task = task_of(&wasm);
    task.limits.fuel = Fuel(1_000_000);
    let run_some = || {
        (0..16).for_each(|_| drop(sealed.queue(task.clone())));
        (0..16).for_each(|_| drop(sealed.next_end().expect("an outcome")));
    };
    run_some();
    assert_a_quarter(span, run_some);
}

fn kernels() {
    let call = call("matmul_f32 512 512 512 0 0 0 0 0 0 4");
    let wasm = wat(&format!(
        r#"{IMPORTS} (memory (export "memory") 17) (func (export "_start") (loop {call} (br 0)))"#
    ));
    let sealed = start(honest(2), &[&wasm]);
    let allow = |cores: usize| sealed.set_cores(Priority::Idle, cores.try_into().expect("a core"));
    allow(1);
    let ticket = sealed.queue(task_of(&wasm));
    let helper_ticks = || {
        let threads = std::fs::read_dir(format!("/proc/{}/task", computing(&sealed).pid));
        let mut stats = threads
            .expect("/proc")
            .flatten()
            .flat_map(|thread| std::fs::read_to_string(thread.path().join("stat")));
        let stat = stats.find(|stat| stat.contains("(kernels)"))?;
        stat.split(' ').nth(13)?.parse::<u64>().ok()
    };
    assert_eq!((0..5).filter_map(|_| helper_ticks()).max(), Some(0));
    allow(2);
    assert!((0..200).any(|_| helper_ticks() > Some(5)));
    sealed.stop(&ticket);
}
