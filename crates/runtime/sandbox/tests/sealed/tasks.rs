//! Tasks in sealed processes: outcomes are the same as in this process, each task gets one result,
//! and tasks can be stopped.

use crate::Claim;
use crate::rig::{command, guest, outcome, with_args};
use crate::watch::{
    ENDLESS, ROOM, TIMEOUT, children, computing, honest, honest_with, serves, start, start_with,
    submission, task_of, task_reading,
};
use pocketmesh_sandbox::{Blob, Executor as _, Failure, Loader, Priority, Stdin, Task};
use pocketmesh_types::tree::File;
use pocketmesh_types::{BlobId, Exit, Fuel, Output, Tree};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex};

pub const CLAIMS: &[Claim] = claims![
    outcomes_are_the_same_as_without_a_sealed_process,
    the_interpreter_produces_the_same_outcomes,
    batches_keep_each_task_to_its_input,
    every_kind_of_end_is_reported,
    large_inputs_and_outputs_pass,
    each_task_gets_the_file_of_its_own_input,
    blob_inputs_arrive_and_a_missing_one_fails_only_its_task,
    files_are_read_once_for_all_tasks_of_a_tree,
    a_missing_file_fails_only_its_task,
    a_stopped_task_ends_at_once_running_or_waiting,
    stopping_a_task_leaves_the_one_before_it_running,
    a_suspended_task_makes_room_and_resumes_in_its_process,
    tasks_behind_a_suspended_one_run_elsewhere,
    the_processor_time_of_a_running_task_is_known,
    a_suspended_task_can_be_stopped,
    only_tasks_of_others_wait_for_the_owners_programs,
    a_full_queue_gives_the_task_back,
    tasks_behind_a_long_one_run_elsewhere_if_a_core_is_free,
    a_callback_may_panic,
    dropping_the_executor_ends_all_tasks_and_processes,
    a_task_too_large_for_an_executor_fails,
];

const GUESTS: [(&str, &[&str]); 5] = [
    ("noop", &[]),
    ("primes", &["3"]),
    ("mandelbrot", &["7"]),
    ("textgen", &["5"]),
    ("wordcount", &[]),
];

fn compare(config: pocketmesh_sandbox::sealed::SealedConfig, guests: &[(&str, &[&str])]) {
    let programs: Vec<Vec<u8>> = guests.iter().map(|(name, _)| guest(name)).collect();
    let served: Vec<&[u8]> = programs.iter().map(Vec::as_slice).collect();
    let sealed = start(config, &served);
    for ((name, args), wasm) in guests.iter().zip(&programs) {
        let stdin = b"to be or not to be\n".repeat(4);
        let task = Task {
            stdin: stdin.into(),
            program: BlobId::of(wasm),
            ..with_args(args)
        };
        let inside = outcome(wasm, task.clone());
        let outside = sealed.run(task).expect("an outcome");
        assert_eq!(outside.outcome.digest(), inside.outcome.digest(), "{name}");
        assert_eq!(outside, inside, "{name}");
    }
}

fn outcomes_are_the_same_as_without_a_sealed_process() {
    compare(honest(1), &GUESTS);
}

fn the_interpreter_produces_the_same_outcomes() {
    let pulley = pocketmesh_sandbox::Backend::Pulley;
    compare(honest_with(|config| config.backend = pulley), &GUESTS[3..]);
}

/// Writes its input three times.
const ECHO: &str =
    "(i32.store (i32.const 16) (i32.const 1024)) (i32.store (i32.const 20) (i32.const 64))
    (drop (call $read (i32.const 0) (i32.const 16) (i32.const 1) (i32.const 24)))
    (local.set $i (i32.load (i32.const 24)))
    (call $put (i32.const 1) (i32.const 1024) (local.get $i))
    (call $put (i32.const 2) (i32.const 1024) (local.get $i))";

fn batches_keep_each_task_to_its_input() {
    let echo = command(ECHO);
    let noop = guest("noop");
    let sealed = start(honest(2), &[&echo, &noop]);
    let told = Arc::new(Mutex::new(BTreeMap::new()));
    let (done, numbered) = sync_channel(ROOM);
    for number in 0..3000u32 {
        let wasm = if number % 7 == 0 { &noop } else { &echo };
        let task = task_reading(wasm, number.to_le_bytes().to_vec());
        let told = Arc::clone(&told);
        let done = done.clone();
        let submission = submission(task, Priority::Normal, move |ended| {
            let before = told.lock().expect("no panic").insert(number, ());
            assert!(before.is_none(), "a second result");
            done.send((number, ended)).expect("the test listens");
        });
        sealed.submit(submission).expect("room in the queue");
    }
    for _ in 0..3000 {
        let (number, ended) = numbered.recv_timeout(TIMEOUT).expect("an end");
        let written = ended.expect("an outcome").written;
        if number % 7 != 0 {
            assert_eq!(
                (written.stdout, written.stderr),
                (number.to_le_bytes().into(), number.to_le_bytes().into())
            );
        }
    }
    drop((sealed, done));
    assert!(
        numbered.recv_timeout(TIMEOUT).is_err(),
        "a task got a second result"
    );
}

fn every_kind_of_end_is_reported() {
    let ends_with = [
        ("(call $exit (i32.const -5))", Exit::Code(-5)),
        ("(unreachable)", Exit::Trap),
        ("(loop $more (br $more))", Exit::OutOfFuel),
        (
            "(loop $more (call $put (i32.const 1) (i32.const 0) (i32.const 1000)) (br $more))",
            Exit::OutputLimit,
        ),
    ];
    let programs = ends_with.map(|(body, _)| command(body));
    let deep = crate::rig::wat(
        r#"(module (memory (export "memory") 1) (func $deeper (call $deeper))
            (func (export "_start") (call $deeper)))"#,
    );
    let served: Vec<&[u8]> = programs.iter().chain([&deep]).map(Vec::as_slice).collect();
    let sealed = start(honest(1), &served);
    for (wasm, (body, exit)) in programs.iter().zip(ends_with) {
        let mut task = task_of(wasm);
        task.limits.fuel = Fuel(20_000_000);
        sealed.queue(task);
        assert_eq!(sealed.next_exit(), exit, "{body}");
    }
    sealed.queue(task_of(&deep));
    assert!(matches!(sealed.next_end(), Err(Failure::StackExhausted)));
}

fn large_inputs_and_outputs_pass() {
    let wasm = guest("wordmerge");
    let sealed = start(honest(1), &[&wasm]);
    let text: String = (0..400_000)
        .map(|number| format!("{number:>7} w{number:07}\n"))
        .collect();
    let mut task = task_reading(&wasm, text.into_bytes());
    task.limits.output = 64 << 20;
    let inside = outcome(&wasm, task.clone());
    assert!(
        inside.written.stdout.len() > 4 << 20,
        "{} bytes",
        inside.written.stdout.len()
    );
    sealed.queue(task);
    assert_eq!(sealed.next_end().expect("an outcome"), inside);
}

fn each_task_gets_the_file_of_its_own_input() {
    let wasm = guest("wordcount");
    let inputs = [b"to be or not\n".repeat(9_999), Vec::new(), b"be".to_vec()];
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().to_owned();
    for bytes in inputs.iter().chain([&wasm]) {
        std::fs::write(path.join(BlobId::of(bytes).to_string()), bytes).expect("written");
    }
    let loader: Loader = Arc::new(move |id| {
        let file = std::fs::File::open(path.join(id.to_string()))?;
        Ok(Blob::of_file(file.metadata()?.len(), file))
    });
    let sealed = start_with(honest(1), loader);
    for input in inputs.iter().cycle().take(6) {
        let with = |stdin: Stdin| task_reading(&wasm, stdin);
        let from_file = sealed
            .run(with(Stdin::Blob(Output::of(input))))
            .expect("an outcome");
        sealed.queue(with(input.clone().into()));
        assert_eq!(from_file, sealed.next_end().expect("an outcome"));
    }
}

fn blob_inputs_arrive_and_a_missing_one_fails_only_its_task() {
    let wasm = guest("wordcount");
    let text = b"to be or not to be\n".repeat(100_000);
    let sealed = start(honest(1), &[&wasm, &text]);
    let here = task_reading(&wasm, text.clone());
    let inside = outcome(&wasm, here);
    let blob = |output: Output| task_reading(&wasm, Stdin::Blob(output));
    // A blob that exists, one that does not, one of the wrong length, and the first one again.
    sealed.queue(blob(Output::of(&text)));
    assert_eq!(sealed.next_end().expect("an outcome"), inside);
    sealed.queue(blob(Output::of(b"missing")));
    assert!(matches!(sealed.next_end(), Err(Failure::Load(_))));
    sealed.queue(blob(Output {
        len: 7,
        ..Output::of(&text)
    }));
    assert!(matches!(sealed.next_end(), Err(Failure::Load(_))));
    sealed.queue(blob(Output::of(&text)));
    assert_eq!(sealed.next_end().expect("an outcome"), inside);
}

fn tree(contents: &[&[u8]]) -> Arc<Tree> {
    let file = |(number, bytes): (usize, &&[u8])| File {
        path: format!("f{number}"),
        content: Output::of(bytes),
    };
    Arc::new(Tree::new(contents.iter().enumerate().map(file).collect()).expect("a tree"))
}

fn files_are_read_once_for_all_tasks_of_a_tree() {
    let wasm = guest("noop");
    let large = vec![7; 1 << 20];
    let reads = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&reads);
    let blobs = serves(&[&wasm, &large, b"small"]);
    let loader = Arc::new(move |id| {
        noted.lock().expect("no panic").push(id);
        blobs(id)
    });
    let sealed = start_with(honest(1), loader);
    for _ in 0..20 {
        let mut task = task_reading(&wasm, vec![1; 64]);
        task.files = tree(&[&large, b"small"]);
        sealed.queue(task);
    }
    for _ in 0..20 {
        assert_eq!(sealed.next_exit(), Exit::Code(0));
    }
    let reads = reads.lock().expect("no panic").clone();
    assert_eq!(
        reads,
        [BlobId::of(&wasm), BlobId::of(&large), BlobId::of(b"small")]
    );
}

fn a_missing_file_fails_only_its_task() {
    let wasm = guest("noop");
    let sealed = start(honest(1), &[&wasm, b"here"]);
    let mut task = task_of(&wasm);
    task.files = tree(&[b"here", b"gone"]);
    sealed.queue(task.clone());
    assert_eq!(
        sealed.next_end().expect_err("no file").to_string(),
        "failed to read the program: no such blob"
    );
    task.files = tree(&[b"here"]);
    assert!(sealed.run(task).is_ok());
}

fn a_stopped_task_ends_at_once_running_or_waiting() {
    let wasm = command(ENDLESS);
    let sealed = start(honest(1), &[&wasm]);
    let running = sealed.queue(task_of(&wasm));
    let waiting = sealed.queue(task_of(&wasm));
    sealed.stop(&waiting);
    computing(&sealed);
    sealed.stop(&running);
    running.stop();
    sealed.finish();
}

fn stopping_a_task_leaves_the_one_before_it_running() {
    let wasm = command(crate::faults::ENDLESS_FOR_13);
    let sealed = start(honest(1), &[&wasm]);
    let submit_input = |input: u8| sealed.queue(task_reading(&wasm, vec![input]));
    // Short tasks first, so that the later ones are sent as one batch.
    (0..500).for_each(|_| drop(submit_input(1)));
    let running = submit_input(13);
    let stopped = submit_input(2);
    let _kept = submit_input(3);
    for _ in 0..500 {
        assert_eq!(sealed.next_exit(), Exit::Code(1));
    }
    computing(&sealed);
    sealed.stop(&stopped);
    computing(&sealed);
    sealed.stop(&running);
    assert_eq!(sealed.next_exit(), Exit::Code(3));
}

fn a_suspended_task_makes_room_and_resumes_in_its_process() {
    let endless = command(ENDLESS);
    let noop = guest("noop");
    let sealed = start(honest(1), &[&endless, &noop]);
    assert!(sealed.suspends());
    let running = sealed.queue(task_of(&endless));
    let process = computing(&sealed);
    for _ in 0..3 {
        sealed.queue(task_reading(&noop, vec![0; 64]));
        running.suspend();
        assert_eq!(sealed.next_exit(), Exit::Code(0));
        running.resume();
        assert_eq!(computing(&sealed).pid, process.pid, "nothing of it is lost");
    }
    assert!(
        children().len() <= 2,
        "one process is in reserve: {:?}",
        children()
    );
    sealed.stop(&running);
}

fn tasks_behind_a_suspended_one_run_elsewhere() {
    let wasm = command(crate::faults::ENDLESS_FOR_13);
    let sealed = start(honest(1), &[&wasm]);
    let submit_input = |input: u8| sealed.queue(task_reading(&wasm, vec![input]));
    // Short tasks first, so that the later ones are sent as one batch.
    (0..500).for_each(|_| drop(submit_input(1)));
    let running = submit_input(13);
    let _kept = [submit_input(2), submit_input(3)];
    for _ in 0..500 {
        assert_eq!(sealed.next_exit(), Exit::Code(1));
    }
    computing(&sealed);
    running.suspend();
    let exits = [(); 2].map(|()| sealed.next_exit());
    assert_eq!(exits, [Exit::Code(2), Exit::Code(3)]);
    running.resume();
    computing(&sealed);
    sealed.stop(&running);
    sealed.finish();
}

fn tasks_behind_a_long_one_run_elsewhere_if_a_core_is_free() {
    let wasm = command(crate::faults::ENDLESS_FOR_13);
    let sealed = start(honest(2), &[&wasm]);
    sealed.set_cores(Priority::Idle, NonZeroUsize::MIN);
    // Short tasks first, so that the last two are in one batch.
    for input in [1; 500].into_iter().chain([13, 2]) {
        sealed.queue(task_reading(&wasm, vec![input]));
    }
    for _ in 0..500 {
        assert_eq!(sealed.next_exit(), Exit::Code(1));
    }
    computing(&sealed);
    assert!(sealed.ends.try_recv().is_err(), "two tasks ran on one core");
    sealed.set_cores(Priority::Idle, NonZeroUsize::MAX);
    assert_eq!(sealed.next_exit(), Exit::Code(2));
}

fn the_processor_time_of_a_running_task_is_known() {
    let endless = command(ENDLESS);
    let sealed = start(honest(1), &[&endless]);
    let running = sealed.queue(task_of(&endless));
    let waiting = sealed.queue(task_of(&endless));
    let deadline = std::time::Instant::now() + TIMEOUT;
    for least in [1, 20, 40].map(std::time::Duration::from_millis) {
        while running.processor_time().is_none_or(|time| time < least) {
            assert!(std::time::Instant::now() < deadline, "it does not grow");
            std::thread::yield_now();
        }
    }
    assert_eq!(waiting.processor_time(), None);
    sealed.stop(&waiting);
    sealed.stop(&running);
    assert_eq!(running.processor_time(), None);
}

fn a_suspended_task_can_be_stopped() {
    let endless = command(ENDLESS);
    let noop = guest("noop");
    let sealed = start(honest(1), &[&endless, &noop]);
    let suspended = sealed.queue(task_of(&endless));
    computing(&sealed);
    sealed.queue(task_of(&noop));
    suspended.suspend();
    assert!(sealed.next_end().is_ok());
    sealed.stop(&suspended);
    // Another task is still suspended when the executor is dropped.
    let suspended = sealed.queue(task_of(&endless));
    computing(&sealed);
    suspended.suspend();
    assert!(sealed.run(task_of(&noop)).is_ok());
    let end = sealed.close().recv_timeout(TIMEOUT);
    assert!(matches!(end, Ok(Err(Failure::Stopped))));
    assert!(children().is_empty(), "{:?}", children());
}

fn only_tasks_of_others_wait_for_the_owners_programs() {
    let endless = command(ENDLESS);
    let sealed = start(honest(1), &[&endless]);
    let own = rustix::process::getpriority_process(None).expect("our own priority");
    for (priority, nice) in [(Priority::Normal, own), (Priority::Idle, 19)] {
        let running = sealed.queue_as(priority, task_of(&endless));
        assert_eq!(computing(&sealed).nice, nice, "{priority:?}");
        sealed.stop(&running);
    }
}

fn a_full_queue_gives_the_task_back() {
    let wasm = command(ENDLESS);
    let config = honest_with(|config| config.queue = 2);
    let sealed = start(config, &[&wasm]);
    // Preparations share the queue of the owner's tasks.
    let submit = || sealed.queue_as(Priority::Normal, task_of(&wasm));
    let running = submit();
    computing(&sealed);
    submit();
    submit();
    let excess = submission(task_of(&wasm), Priority::Normal, |_| {
        panic!("no callback may be called")
    });
    let back = sealed.submit(excess).expect_err("the queue is full");
    assert_eq!(back.task.program, BlobId::of(&wasm));
    assert!(sealed.prepare(BlobId::of(&wasm), Box::new(|_| {})).is_err());
    sealed.stop(&running);
}

fn a_callback_may_panic() {
    let wasm = guest("noop");
    let sealed = start(honest(1), &[&wasm]);
    let careless = submission(task_of(&wasm), Priority::Normal, |_| panic!("careless"));
    sealed.submit(careless).expect("room in the queue");
    assert!(sealed.run(task_of(&wasm)).is_ok());
}

fn dropping_the_executor_ends_all_tasks_and_processes() {
    let wasm = command(ENDLESS);
    let sealed = start(honest(2), &[&wasm]);
    for _ in 0..4 {
        sealed.queue(task_of(&wasm));
    }
    computing(&sealed);
    let ends = sealed.close();
    for _ in 0..4 {
        assert!(matches!(ends.try_recv(), Ok(Err(Failure::Stopped))));
    }
    assert!(children().is_empty(), "{:?}", children());
}

fn a_task_too_large_for_an_executor_fails() {
    let wasm = guest("noop");
    let sealed = start(honest(1), &[&wasm]);
    sealed.queue(Task {
        args: vec!["x".repeat(9 << 20)],
        ..task_of(&wasm)
    });
    let failure = sealed.next_end().expect_err("too much").to_string();
    assert!(failure.contains("too large for an executor"), "{failure}");
}
