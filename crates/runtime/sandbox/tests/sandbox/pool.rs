//! The pool of threads: its queue is bounded, tasks can be stopped, and panics stay contained.

use crate::rig::{ENGINE, command, task};
use pocketmesh_sandbox::{
    Executed, Executor as _, Failure, Loader, OutputData, Pool, PoolConfig, Priority, Submission,
    Task, Ticket,
};
use pocketmesh_types::{BlobId, Exit, Fuel, limits};
use std::num::NonZeroUsize;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A timeout that only a failing test reaches.
const TIMEOUT: Duration = Duration::from_secs(60);

/// More messages than any test leaves in a channel.
const ROOM: usize = 64;

type Result<T = Executed> = std::result::Result<T, Failure>;

fn pool(threads: usize, queue: usize, loader: Loader) -> Pool {
    let threads = NonZeroUsize::new(threads).expect("at least one thread");
    Pool::start(PoolConfig { threads, queue }, ENGINE.clone(), loader).expect("threads")
}

fn serves(programs: Vec<Vec<u8>>) -> Loader {
    Arc::new(move |id| {
        let program = programs.iter().find(|wasm| BlobId::of(wasm) == id);
        program
            .cloned()
            .map(Into::into)
            .ok_or_else(|| std::io::Error::other("no such program"))
    })
}

fn submission(wasm: &[u8], done: &SyncSender<Result>) -> Submission {
    let mut task = Task {
        program: BlobId::of(wasm),
        ..task()
    };
    task.limits.fuel = Fuel(limits::TASK_FUEL_MAX);
    let done = done.clone();
    let on_done = Box::new(move |result: Result<Executed<OutputData>>| {
        let here = |executed: Executed<OutputData>| {
            executed.into_inline().expect("all output is in memory")
        };
        done.send(result.map(here)).expect("the test listens");
    });
    Submission {
        task,
        priority: Priority::Idle,
        on_done,
    }
}

fn submit(pool: &Pool, wasm: &[u8], done: &SyncSender<Result>) -> Ticket {
    pool.submit(submission(wasm, done))
        .expect("room in the queue")
}

fn next(results: &Receiver<Result>) -> Result {
    results.recv_timeout(TIMEOUT).expect("a result")
}

const ENDLESS: &str =
    "(call $put (i32.const 1) (i32.const 0) (i32.const 1)) (loop $more (br $more))";

#[test]
fn every_task_gets_exactly_one_result() {
    let wasm = command("(call $exit (i32.const 3))");
    let (done, results) = sync_channel(ROOM);
    let pool = pool(2, 64, serves(vec![wasm.clone()]));
    for _ in 0..50 {
        submit(&pool, &wasm, &done);
    }
    for _ in 0..50 {
        assert_eq!(
            next(&results).expect("an outcome").outcome.exit,
            Exit::Code(3)
        );
    }
    drop((pool, done));
    assert!(
        results.recv_timeout(TIMEOUT).is_err(),
        "a task got a second result"
    );
}

#[test]
fn each_priority_keeps_to_its_cores() {
    let programs = [
        ENDLESS,
        "(call $exit (i32.const 1))",
        "(call $exit (i32.const 2))",
    ]
    .map(command);
    let (done, results) = sync_channel(ROOM);
    let pool = pool(2, 64, serves(programs.to_vec()));
    let exit = || next(&results).expect("an outcome").outcome.exit;
    pool.set_cores(Priority::Idle, NonZeroUsize::MIN);
    submit(&pool, &programs[0], &done);
    submit(&pool, &programs[1], &done);
    let own = Submission {
        priority: Priority::Normal,
        ..submission(&programs[2], &done)
    };
    pool.submit(own).expect("room in the queue");
    assert_eq!(exit(), Exit::Code(2));
    pool.set_cores(Priority::Idle, NonZeroUsize::MAX);
    assert_eq!(exit(), Exit::Code(1));
}

#[test]
fn a_panic_ends_only_its_own_task() {
    let good = command("(drop (call $yield))");
    let bad = command("(drop (i32.const 1))");
    let (done, results) = sync_channel(ROOM);
    let served = good.clone();
    let cursed = BlobId::of(&bad);
    let loader: Loader = Arc::new(move |id| {
        assert_ne!(id, cursed, "this program is cursed");
        Ok(served.clone().into())
    });
    let pool = pool(1, 8, loader);
    submit(&pool, &bad, &done);
    let result = next(&results);
    assert!(
        matches!(&result, Err(Failure::Panicked(text)) if text.contains("cursed")),
        "{result:?}"
    );
    let mut careless = submission(&good, &done);
    careless.on_done = Box::new(|_| panic!("callbacks may panic"));
    pool.submit(careless).expect("room in the queue");
    submit(&pool, &good, &done);
    assert!(next(&results).is_ok());
}

#[test]
fn a_callback_may_drop_the_pool() {
    let wasm = command("(call $exit (i32.const 3))");
    let (done, results) = sync_channel(ROOM);
    let pool = Arc::new(pool(2, 8, serves(vec![wasm.clone()])));
    let (release, gate) = sync_channel::<()>(ROOM);
    let held = Arc::clone(&pool);
    let last = done.clone();
    let on_done = Box::new(move |result: Result<Executed<OutputData>>| {
        gate.recv_timeout(TIMEOUT).expect("a release");
        assert_eq!(
            Arc::strong_count(&held),
            1,
            "there is no other handle to the pool"
        );
        drop(held);
        last.send(result.map(|executed| executed.into_inline().expect("here")))
            .expect("the test listens");
    });
    pool.submit(Submission {
        on_done,
        ..submission(&wasm, &done)
    })
    .expect("room in the queue");
    drop(pool);
    release.send(()).expect("the task waits");
    assert!(next(&results).is_ok());
}

#[test]
fn a_full_queue_gives_the_task_back() {
    let wasm = command("(drop (i32.const 2))");
    let (done, results) = sync_channel(ROOM);
    let (reached, at_loader) = sync_channel(ROOM);
    let (release, gate) = sync_channel::<()>(ROOM);
    let served = wasm.clone();
    let gate = Mutex::new(gate);
    let loader: Loader = Arc::new(move |_| {
        reached.send(()).expect("the test listens");
        gate.lock()
            .expect("one thread")
            .recv_timeout(TIMEOUT)
            .expect("a release");
        Ok(served.clone().into())
    });
    let pool = pool(1, 2, loader);
    submit(&pool, &wasm, &done);
    at_loader
        .recv_timeout(TIMEOUT)
        .expect("the first task is being loaded");
    submit(&pool, &wasm, &done);
    submit(&pool, &wasm, &done);
    let back = pool
        .submit(submission(&wasm, &done))
        .expect_err("the queue is full");
    assert_eq!(back.task.program, BlobId::of(&wasm));
    assert!(pool.prepare(BlobId::of(&wasm), Box::new(|_| {})).is_err());
    release.send(()).expect("the loader waits");
    for _ in 0..3 {
        assert!(next(&results).is_ok());
    }
}

#[test]
fn a_stopped_task_ends_at_once_running_or_waiting() {
    let wasm = command(ENDLESS);
    let (done, results) = sync_channel(ROOM);
    let pool = pool(1, 8, serves(vec![wasm.clone()]));
    let running = submit(&pool, &wasm, &done);
    let waiting = submit(&pool, &wasm, &done);
    waiting.stop();
    running.stop();
    for _ in 0..2 {
        assert!(matches!(next(&results), Err(Failure::Stopped)));
    }
    running.stop();
}

#[test]
fn dropping_the_pool_stops_every_task() {
    let wasm = command(ENDLESS);
    let (done, results) = sync_channel(ROOM);
    let pool = pool(1, 8, serves(vec![wasm.clone()]));
    for _ in 0..3 {
        submit(&pool, &wasm, &done);
    }
    drop(pool);
    for _ in 0..3 {
        assert!(matches!(results.try_recv(), Ok(Err(Failure::Stopped))));
    }
}

#[test]
fn a_prepared_program_is_not_read_again() {
    let wasm = command("(drop (i32.const 4))");
    let (done, results) = sync_channel(ROOM);
    let served = Mutex::new(Some(wasm.clone()));
    let (told, ready) = sync_channel(ROOM);
    let loader: Loader = Arc::new(move |_| {
        served
            .lock()
            .expect("one thread")
            .take()
            .map(Vec::into)
            .ok_or_else(|| std::io::Error::other("read twice"))
    });
    let pool = pool(1, 8, loader);
    let prepared =
        Box::new(move |result: Result<()>| told.send(result.is_ok()).expect("the test listens"));
    pool.prepare(BlobId::of(&wasm), prepared)
        .expect("room in the queue");
    assert_eq!(ready.recv_timeout(TIMEOUT), Ok(true));
    submit(&pool, &wasm, &done);
    assert!(next(&results).is_ok());
}

#[test]
fn a_missing_program_is_a_failure() {
    let (done, results) = sync_channel(ROOM);
    let pool = pool(1, 8, serves(Vec::new()));
    submit(&pool, b"never stored", &done);
    let error = next(&results).expect_err("nothing to run");
    assert_eq!(
        error.to_string(),
        "failed to read the program: no such program"
    );
}
