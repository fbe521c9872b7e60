//! Executors that die, hang or lie: the daemon continues, every task gets a result, and no process
//! is left behind.

use crate::Claim;
use crate::rig::{command, guest};
use crate::watch::{
    ENDLESS, TIMEOUT, children, computing, config, honest, honest_with, kill, refusal, start,
    task_of, task_reading,
};
use pocketmesh_sandbox::{Failure, ProgramError, Task};
use pocketmesh_types::{Exit, Fuel};
use std::io::{BufRead as _, BufReader};
use std::process::{Command, ExitCode, Stdio};

pub const CLAIMS: &[Claim] = claims![
    a_task_past_its_time_ends_and_the_next_one_runs,
    an_endless_task_does_not_harm_the_others_of_its_batch,
    a_task_whose_executor_was_killed_runs_again,
    a_task_whose_executor_dies_twice_fails,
    an_idle_executor_that_was_killed_is_replaced,
    executors_killed_again_and_again_lose_no_task,
    executors_die_with_the_daemon,
    a_child_that_lies_is_not_believed,
    a_child_that_sleeps_does_not_keep_its_task_for_ever,
    a_child_that_is_not_an_executor_is_reported,
    a_missing_command_is_reported,
];

fn a_task_past_its_time_ends_and_the_next_one_runs() {
    let endless = command(ENDLESS);
    let noop = guest("noop");
    let sealed = start(honest(1), &[&endless, &noop]);
    for _ in 0..3 {
        let mut task = task_of(&endless);
        task.limits.wall_ms = 20;
        sealed.queue(task);
        sealed.queue(task_of(&noop));
        assert!(matches!(sealed.next_end(), Err(Failure::WallClock)));
        assert!(sealed.next_end().is_ok());
    }
    assert!(
        children().iter().all(|child| !child.is_zombie),
        "{:?}",
        children()
    );
}

/// Loops forever if its input is 13. Otherwise exits with its input as the exit code.
pub const ENDLESS_FOR_13: &str = "
    (i32.store (i32.const 16) (i32.const 1024)) (i32.store (i32.const 20) (i32.const 64))
    (drop (call $read (i32.const 0) (i32.const 16) (i32.const 1) (i32.const 24)))
    (if (i32.eq (i32.load8_u (i32.const 1024)) (i32.const 13)) (then (loop $more (br $more))))
    (call $exit (i32.load8_u (i32.const 1024)))";

fn an_endless_task_does_not_harm_the_others_of_its_batch() {
    // Short tasks first, so that batches have grown when the endless ones come.
    let wasm = command(ENDLESS_FOR_13);
    let sealed = start(honest(1), &[&wasm]);
    let submit_all = |inputs: &[u8]| {
        for &input in inputs {
            let mut task = task_reading(&wasm, vec![input]);
            task.limits.wall_ms = 200;
            sealed.queue(task);
        }
    };
    submit_all(&[1; 500]);
    submit_all(&[2, 2, 2, 13, 3, 13, 4]);
    submit_all(&[5; 100]);
    let mut exits = Vec::new();
    let mut late = 0;
    for _ in 0..607 {
        match sealed.next_end() {
            Ok(executed) => exits.push(executed.outcome.exit),
            Err(Failure::WallClock) => late += 1,
            Err(other) => panic!("{other}"),
        }
    }
    let count = |code| {
        exits
            .iter()
            .filter(|exit| **exit == Exit::Code(code))
            .count()
    };
    assert_eq!((late, [1, 2, 3, 4, 5].map(count)), (2, [500, 3, 1, 1, 100]));
}

/// Takes about a second.
fn long_task(wasm: &[u8]) -> Task {
    let mut task = task_of(wasm);
    task.limits.fuel = Fuel(3_000_000_000);
    task
}

fn a_task_whose_executor_was_killed_runs_again() {
    let wasm = command(ENDLESS);
    let sealed = start(honest(1), &[&wasm]);
    sealed.queue(long_task(&wasm));
    kill(&computing(&sealed));
    let outcome = sealed.next_end().expect("an outcome").outcome;
    assert_eq!(outcome.exit, Exit::OutOfFuel);
    assert_eq!(outcome.fuel, Fuel(3_000_000_000));
    sealed.finish();
    assert!(children().is_empty(), "{:?}", children());
}

fn a_task_whose_executor_dies_twice_fails() {
    let wasm = command(ENDLESS);
    let noop = guest("noop");
    let sealed = start(honest(1), &[&wasm, &noop]);
    sealed.queue(task_of(&wasm));
    for _ in 0..2 {
        kill(&computing(&sealed));
    }
    let failure = sealed.next_end().expect_err("no outcome").to_string();
    assert!(failure.contains("its executor died 2 times"), "{failure}");
    assert!(sealed.run(task_of(&noop)).is_ok());
}

fn an_idle_executor_that_was_killed_is_replaced() {
    let noop = guest("noop");
    let sealed = start(honest(1), &[&noop]);
    for _ in 0..3 {
        assert!(sealed.run(task_of(&noop)).is_ok());
        let child = children().pop().expect("a runner");
        kill(&child);
        // The daemon must notice and reap it although there is no task for it.
        let deadline = std::time::Instant::now() + TIMEOUT;
        while children().iter().any(|other| other.pid == child.pid) {
            assert!(std::time::Instant::now() < deadline, "a zombie");
            std::thread::yield_now();
        }
    }
}

fn executors_killed_again_and_again_lose_no_task() {
    let wasm = command(ENDLESS_FOR_13);
    let sealed = start(honest(2), &[&wasm]);
    for _ in 0..3000 {
        sealed.queue(task_reading(&wasm, vec![7]));
    }
    let mut given_up = 0;
    for number in 0..3000 {
        match sealed.next_end() {
            Ok(executed) => assert_eq!(executed.outcome.exit, Exit::Code(7)),
            Err(failure) => {
                // On a busy machine, several executors in a row are killed while they start.
                let said = failure.to_string();
                assert!(
                    said.contains("its executor died 2 times") || said.contains("SIGKILL"),
                    "{said}"
                );
                given_up += 1;
            }
        }
        if number % 150 == 0 {
            children()
                .iter()
                .filter(|child| !child.is_zombie)
                .for_each(kill);
        }
    }
    assert!(
        given_up <= 20,
        "two executors died for each, and forty at most were killed: {given_up}"
    );
    sealed.finish();
    assert!(children().is_empty(), "{:?}", children());
}

/// Acts as a daemon: starts an executor, prints its process id once it computes, and waits to be
/// killed.
pub fn daemon() -> ExitCode {
    let wasm = command(ENDLESS);
    let sealed = start(honest(1), &[&wasm]);
    sealed.queue(task_of(&wasm));
    println!("{}", computing(&sealed).pid);
    drop(sealed.ends.recv());
    ExitCode::FAILURE
}

fn executors_die_with_the_daemon() {
    let mut daemon = Command::new(std::env::current_exe().expect("this binary"));
    let mut daemon = daemon
        .arg("daemon")
        .stdout(Stdio::piped())
        .spawn()
        .expect("a daemon");
    let mut pid = String::new();
    BufReader::new(daemon.stdout.take().expect("a pipe"))
        .read_line(&mut pid)
        .expect("the executor's number");
    daemon.kill().expect("a child of ours");
    daemon.wait().expect("a child of ours");
    let deadline = std::time::Instant::now() + TIMEOUT;
    // Whoever inherits the process may not have reaped it yet. Then it is a zombie, which is also
    // dead.
    while std::fs::read_to_string(format!("/proc/{}/stat", pid.trim()))
        .is_ok_and(|stat| !stat.contains(") Z "))
    {
        assert!(
            std::time::Instant::now() < deadline,
            "the executor outlived the daemon"
        );
        std::thread::yield_now();
    }
}

fn a_child_that_lies_is_not_believed() {
    let wasm = guest("noop");
    for lie in [
        "garbage",
        "huge",
        "other-task",
        "more-fuel",
        "other-kind",
        "half",
    ] {
        let sealed = start(config(1, &["fake", lie]), &[&wasm]);
        sealed.queue(task_of(&wasm));
        sealed.queue(task_of(&wasm));
        for _ in 0..2 {
            let failure = sealed.next_end().expect_err(lie).to_string();
            assert!(
                failure.contains("its executor died 2 times"),
                "{lie}: {failure}"
            );
        }
        sealed.finish();
        assert!(children().is_empty(), "{lie}: {:?}", children());
    }
}

fn a_child_that_sleeps_does_not_keep_its_task_for_ever() {
    // It takes no processor time, so its task never reaches the limit.
    let wasm = guest("noop");
    let sealed = start(config(1, &["fake", "asleep"]), &[&wasm]);
    let mut task = task_of(&wasm);
    task.limits.wall_ms = 20;
    sealed.queue(task);
    assert!(matches!(sealed.next_end(), Err(Failure::WallClock)));
}

fn a_child_that_is_not_an_executor_is_reported() {
    let wasm = guest("noop");
    for mode in ["mute", "babble"] {
        let sealed = start(config(1, &["fake", mode]), &[&wasm]);
        let refused = refusal(&sealed, &wasm, &crate::rig::task().limits);
        assert!(
            matches!(&refused, ProgramError::Device(why) if why.contains("is not an executor")),
            "{refused}"
        );
        let why = sealed.seal().expect_err("no executor").to_string();
        assert!(why.contains("last words of a fake"), "{why}");
    }
}

fn a_missing_command_is_reported() {
    let wasm = guest("noop");
    let config = honest_with(|config| config.command = "/nowhere/at/all".into());
    let sealed = start(config, &[&wasm]);
    let failure = sealed
        .run(task_of(&wasm))
        .expect_err("no executor")
        .to_string();
    assert!(failure.contains("/nowhere/at/all"), "{failure}");
}
