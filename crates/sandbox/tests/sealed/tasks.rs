//! Tasks in sealed processes: outcomes are the same as in this process, each task gets one result,
//! and tasks can be stopped.

use crate::Claim;
use crate::rig::{ENGINE, command, guest, load, with_args};
use crate::watch::{
    ENDLESS, ROOM, TIMEOUT, children, honest, next, start, submission, submit, task_of,
};
use pocketmesh_sandbox::sealed::Sealed;
use pocketmesh_sandbox::{
    Blob, Contents, Executed, Executor as _, Failure, Loader, OutputData, Priority, Stdin,
    Submission, Task,
};
use pocketmesh_types::tree::File;
use pocketmesh_types::{BlobId, Exit, Fuel, Output, Tree};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex};

pub const CLAIMS: &[Claim] = &[
    (
        "outcomes_are_the_same_as_without_a_sealed_process",
        outcomes_are_the_same_as_without_a_sealed_process,
    ),
    (
        "the_interpreter_produces_the_same_outcomes",
        the_interpreter_produces_the_same_outcomes,
    ),
    (
        "batches_keep_each_task_to_its_input",
        batches_keep_each_task_to_its_input,
    ),
    (
        "every_kind_of_end_is_reported",
        every_kind_of_end_is_reported,
    ),
    (
        "large_inputs_and_outputs_pass",
        large_inputs_and_outputs_pass,
    ),
    (
        "each_task_gets_the_file_of_its_own_input",
        each_task_gets_the_file_of_its_own_input,
    ),
    (
        "blob_inputs_arrive_and_a_missing_one_fails_only_its_task",
        blob_inputs_arrive_and_a_missing_one_fails_only_its_task,
    ),
    (
        "files_are_read_once_for_all_tasks_of_a_tree",
        files_are_read_once_for_all_tasks_of_a_tree,
    ),
    (
        "a_missing_file_fails_only_its_task",
        a_missing_file_fails_only_its_task,
    ),
    (
        "a_stopped_task_ends_at_once_running_or_waiting",
        a_stopped_task_ends_at_once_running_or_waiting,
    ),
    (
        "stopping_a_task_leaves_the_one_before_it_running",
        stopping_a_task_leaves_the_one_before_it_running,
    ),
    (
        "a_suspended_task_makes_room_and_resumes_in_its_process",
        a_suspended_task_makes_room_and_resumes_in_its_process,
    ),
    (
        "tasks_behind_a_suspended_one_run_elsewhere",
        tasks_behind_a_suspended_one_run_elsewhere,
    ),
    (
        "the_processor_time_of_a_running_task_is_known",
        the_processor_time_of_a_running_task_is_known,
    ),
    (
        "a_suspended_task_can_be_stopped",
        a_suspended_task_can_be_stopped,
    ),
    (
        "only_tasks_of_others_wait_for_the_owners_programs",
        only_tasks_of_others_wait_for_the_owners_programs,
    ),
    (
        "a_full_queue_gives_the_task_back",
        a_full_queue_gives_the_task_back,
    ),
    (
        "tasks_behind_a_long_one_run_elsewhere_if_a_core_is_free",
        tasks_behind_a_long_one_run_elsewhere_if_a_core_is_free,
    ),
    ("a_callback_may_panic", a_callback_may_panic),
    (
        "dropping_the_executor_ends_all_tasks_and_processes",
        dropping_the_executor_ends_all_tasks_and_processes,
    ),
    (
        "a_task_too_large_for_an_executor_fails",
        a_task_too_large_for_an_executor_fails,
    ),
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
    let (done, ends) = sync_channel(ROOM);
    for ((name, args), wasm) in guests.iter().zip(&programs) {
        let stdin = b"to be or not to be\n".repeat(4);
        let task = Task {
            stdin: stdin.into(),
            program: BlobId::of(wasm),
            ..with_args(args)
        };
        let inside = ENGINE
            .run(&load(&ENGINE, wasm), task.clone(), Contents::default())
            .expect("an outcome");
        submit(&sealed, task, &done);
        let outside = next(&ends).expect("an outcome");
        assert_eq!(outside.outcome.digest(), inside.outcome.digest(), "{name}");
        assert_eq!(outside, inside, "{name}");
    }
}

fn outcomes_are_the_same_as_without_a_sealed_process() {
    compare(honest(1), &GUESTS);
}

fn the_interpreter_produces_the_same_outcomes() {
    let pulley = pocketmesh_sandbox::Backend::Pulley;
    compare(
        pocketmesh_sandbox::sealed::SealedConfig {
            backend: pulley,
            ..honest(1)
        },
        &GUESTS[3..],
    );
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
    let (done, ends) = sync_channel(ROOM);
    for number in 0..3000u32 {
        let wasm = if number % 7 == 0 { &noop } else { &echo };
        let task = Task {
            stdin: number.to_le_bytes().to_vec().into(),
            ..task_of(wasm)
        };
        let told = Arc::clone(&told);
        let done = done.clone();
        let on_done = Box::new(move |ended: Result<Executed<OutputData>, Failure>| {
            let before = told.lock().expect("no panic").insert(number, ());
            assert!(before.is_none(), "a second result");
            done.send((
                number,
                ended.map(|executed| executed.into_inline().expect("all output is in memory")),
            ))
            .expect("the test listens");
        });
        sealed
            .submit(Submission {
                task,
                priority: Priority::Normal,
                on_done,
            })
            .expect("room in the queue");
    }
    for _ in 0..3000 {
        let (number, ended): (u32, crate::watch::Ended) =
            ends.recv_timeout(TIMEOUT).expect("an end");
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
        ends.recv_timeout(TIMEOUT).is_err(),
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
    let (done, ends) = sync_channel(ROOM);
    for (wasm, (body, exit)) in programs.iter().zip(ends_with) {
        let mut task = task_of(wasm);
        task.limits.fuel = Fuel(20_000_000);
        submit(&sealed, task, &done);
        assert_eq!(
            next(&ends).expect("an outcome").outcome.exit,
            exit,
            "{body}"
        );
    }
    submit(&sealed, task_of(&deep), &done);
    assert!(matches!(next(&ends), Err(Failure::StackExhausted)));
}

fn large_inputs_and_outputs_pass() {
    let wasm = guest("wordmerge");
    let sealed = start(honest(1), &[&wasm]);
    let (done, ends) = sync_channel(ROOM);
    let text: String = (0..400_000)
        .map(|number| format!("{number:>7} w{number:07}\n"))
        .collect();
    let mut task = Task {
        stdin: text.into_bytes().into(),
        ..task_of(&wasm)
    };
    task.limits.output = 64 << 20;
    let inside = ENGINE
        .run(&load(&ENGINE, &wasm), task.clone(), Contents::default())
        .expect("an outcome");
    assert!(
        inside.written.stdout.len() > 4 << 20,
        "{} bytes",
        inside.written.stdout.len()
    );
    submit(&sealed, task, &done);
    assert_eq!(next(&ends).expect("an outcome"), inside);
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
    let sealed = Sealed::start(honest(1), loader, None).expect("threads");
    let (done, ends) = sync_channel(ROOM);
    for input in inputs.iter().cycle().take(6) {
        let with = |stdin| Task {
            stdin,
            ..task_of(&wasm)
        };
        submit(&sealed, with(Stdin::Blob(Output::of(input))), &done);
        let from_file = next(&ends).expect("an outcome");
        submit(&sealed, with(input.clone().into()), &done);
        assert_eq!(from_file, next(&ends).expect("an outcome"));
    }
}

fn blob_inputs_arrive_and_a_missing_one_fails_only_its_task() {
    let wasm = guest("wordcount");
    let text = b"to be or not to be\n".repeat(100_000);
    let sealed = start(honest(1), &[&wasm, &text]);
    let (done, ends) = sync_channel(ROOM);
    let here = Task {
        stdin: text.clone().into(),
        ..task_of(&wasm)
    };
    let inside = ENGINE
        .run(&load(&ENGINE, &wasm), here.clone(), Contents::default())
        .expect("an outcome");
    let blob = |output: Output| Task {
        stdin: Stdin::Blob(output),
        ..here.clone()
    };
    // A blob that exists, one that does not, one of the wrong length, and the first one again.
    submit(&sealed, blob(Output::of(&text)), &done);
    assert_eq!(next(&ends).expect("an outcome"), inside);
    submit(&sealed, blob(Output::of(b"missing")), &done);
    assert!(matches!(next(&ends), Err(Failure::Load(_))));
    submit(
        &sealed,
        blob(Output {
            len: 7,
            ..Output::of(&text)
        }),
        &done,
    );
    assert!(matches!(next(&ends), Err(Failure::Load(_))));
    submit(&sealed, blob(Output::of(&text)), &done);
    assert_eq!(next(&ends).expect("an outcome"), inside);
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
    let blobs = crate::watch::serves(&[&wasm, &large, b"small"]);
    let loader = Arc::new(move |id| {
        noted.lock().expect("no panic").push(id);
        blobs(id)
    });
    let sealed =
        pocketmesh_sandbox::sealed::Sealed::start(honest(1), loader, None).expect("threads");
    let (done, ends) = sync_channel(ROOM);
    for _ in 0..20 {
        let files = tree(&[&large, b"small"]);
        submit(
            &sealed,
            Task {
                files,
                stdin: vec![1; 64].into(),
                ..task_of(&wasm)
            },
            &done,
        );
    }
    for _ in 0..20 {
        assert_eq!(next(&ends).expect("an outcome").outcome.exit, Exit::Code(0));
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
    let (done, ends) = sync_channel(ROOM);
    submit(
        &sealed,
        Task {
            files: tree(&[b"here", b"gone"]),
            ..task_of(&wasm)
        },
        &done,
    );
    assert_eq!(
        next(&ends).expect_err("no file").to_string(),
        "failed to read the program: no such blob"
    );
    submit(
        &sealed,
        Task {
            files: tree(&[b"here"]),
            ..task_of(&wasm)
        },
        &done,
    );
    assert!(next(&ends).is_ok());
}

fn a_stopped_task_ends_at_once_running_or_waiting() {
    let wasm = command(ENDLESS);
    let (done, ends) = sync_channel(ROOM);
    let sealed = start(honest(1), &[&wasm]);
    let running = submit(&sealed, task_of(&wasm), &done);
    let waiting = submit(&sealed, task_of(&wasm), &done);
    waiting.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
    crate::watch::computing(&ends);
    running.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
    running.stop();
    drop((sealed, done));
    assert!(
        ends.recv_timeout(TIMEOUT).is_err(),
        "a task got a second result"
    );
}

fn stopping_a_task_leaves_the_one_before_it_running() {
    let wasm = command(crate::faults::ENDLESS_FOR_13);
    let sealed = start(honest(1), &[&wasm]);
    let (done, ends) = sync_channel(ROOM);
    let submit_input = |input: u8| {
        submit(
            &sealed,
            Task {
                stdin: vec![input].into(),
                ..task_of(&wasm)
            },
            &done,
        )
    };
    // Short tasks first, so that the later ones are sent as one batch.
    (0..500).for_each(|_| drop(submit_input(1)));
    let running = submit_input(13);
    let stopped = submit_input(2);
    let _kept = submit_input(3);
    for _ in 0..500 {
        assert_eq!(next(&ends).expect("an outcome").outcome.exit, Exit::Code(1));
    }
    crate::watch::computing(&ends);
    stopped.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
    crate::watch::computing(&ends);
    running.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
    assert_eq!(next(&ends).expect("an outcome").outcome.exit, Exit::Code(3));
}

fn a_suspended_task_makes_room_and_resumes_in_its_process() {
    let endless = command(ENDLESS);
    let noop = guest("noop");
    let (done, ends) = sync_channel(ROOM);
    let sealed = start(honest(1), &[&endless, &noop]);
    assert!(sealed.suspends());
    let running = submit(&sealed, task_of(&endless), &done);
    let process = crate::watch::computing(&ends);
    for _ in 0..3 {
        submit(
            &sealed,
            Task {
                stdin: vec![0; 64].into(),
                ..task_of(&noop)
            },
            &done,
        );
        running.suspend();
        assert_eq!(next(&ends).expect("an outcome").outcome.exit, Exit::Code(0));
        running.resume();
        assert_eq!(
            crate::watch::computing(&ends).pid,
            process.pid,
            "nothing of it is lost"
        );
    }
    assert!(
        children().len() <= 2,
        "one process is in reserve: {:?}",
        children()
    );
    running.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
}

fn tasks_behind_a_suspended_one_run_elsewhere() {
    let wasm = command(crate::faults::ENDLESS_FOR_13);
    let sealed = start(honest(1), &[&wasm]);
    let (done, ends) = sync_channel(ROOM);
    let submit_input = |input: u8| {
        submit(
            &sealed,
            Task {
                stdin: vec![input].into(),
                ..task_of(&wasm)
            },
            &done,
        )
    };
    // Short tasks first, so that the later ones are sent as one batch.
    (0..500).for_each(|_| drop(submit_input(1)));
    let running = submit_input(13);
    let _kept = [submit_input(2), submit_input(3)];
    for _ in 0..500 {
        assert_eq!(next(&ends).expect("an outcome").outcome.exit, Exit::Code(1));
    }
    crate::watch::computing(&ends);
    running.suspend();
    let exits = [(); 2].map(|()| next(&ends).expect("an outcome").outcome.exit);
    assert_eq!(exits, [Exit::Code(2), Exit::Code(3)]);
    running.resume();
    crate::watch::computing(&ends);
    running.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
    drop((sealed, done));
    assert!(
        ends.recv_timeout(TIMEOUT).is_err(),
        "a task got a second result"
    );
}

fn tasks_behind_a_long_one_run_elsewhere_if_a_core_is_free() {
    let wasm = command(crate::faults::ENDLESS_FOR_13);
    let sealed = start(honest(2), &[&wasm]);
    sealed.set_cores(Priority::Idle, NonZeroUsize::MIN);
    let (done, ends) = sync_channel(ROOM);
    // Short tasks first, so that the last two are in one batch.
    for input in [1; 500].into_iter().chain([13, 2]) {
        let stdin = vec![input].into();
        submit(
            &sealed,
            Task {
                stdin,
                ..task_of(&wasm)
            },
            &done,
        );
    }
    for _ in 0..500 {
        assert_eq!(next(&ends).expect("an outcome").outcome.exit, Exit::Code(1));
    }
    crate::watch::computing(&ends);
    assert!(ends.try_recv().is_err(), "two tasks ran on one core");
    sealed.set_cores(Priority::Idle, NonZeroUsize::MAX);
    assert_eq!(next(&ends).expect("an outcome").outcome.exit, Exit::Code(2));
}

fn the_processor_time_of_a_running_task_is_known() {
    let endless = command(ENDLESS);
    let (done, ends) = sync_channel(ROOM);
    let sealed = start(honest(1), &[&endless]);
    let running = submit(&sealed, task_of(&endless), &done);
    let waiting = submit(&sealed, task_of(&endless), &done);
    let deadline = std::time::Instant::now() + TIMEOUT;
    for least in [1, 20, 40].map(std::time::Duration::from_millis) {
        while running.processor_time().is_none_or(|time| time < least) {
            assert!(std::time::Instant::now() < deadline, "it does not grow");
            std::thread::yield_now();
        }
    }
    assert_eq!(waiting.processor_time(), None);
    waiting.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
    running.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
    assert_eq!(running.processor_time(), None);
}

fn a_suspended_task_can_be_stopped() {
    let endless = command(ENDLESS);
    let noop = guest("noop");
    let (done, ends) = sync_channel(ROOM);
    let sealed = start(honest(1), &[&endless, &noop]);
    let suspended = submit(&sealed, task_of(&endless), &done);
    crate::watch::computing(&ends);
    submit(&sealed, task_of(&noop), &done);
    suspended.suspend();
    assert!(next(&ends).is_ok());
    suspended.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
    // Another task is still suspended when the executor is dropped.
    let suspended = submit(&sealed, task_of(&endless), &done);
    crate::watch::computing(&ends);
    suspended.suspend();
    submit(&sealed, task_of(&noop), &done);
    assert!(next(&ends).is_ok());
    drop(sealed);
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
    assert!(children().is_empty(), "{:?}", children());
}

fn only_tasks_of_others_wait_for_the_owners_programs() {
    let endless = command(ENDLESS);
    let (done, ends) = sync_channel(ROOM);
    let sealed = start(honest(1), &[&endless]);
    let own = rustix::process::getpriority_process(None).expect("our own priority");
    for (priority, nice) in [(Priority::Normal, own), (Priority::Idle, 19)] {
        let running = sealed
            .submit(submission(task_of(&endless), priority, &done))
            .expect("room in the queue");
        assert_eq!(crate::watch::computing(&ends).nice, nice, "{priority:?}");
        running.stop();
        assert!(matches!(next(&ends), Err(Failure::Stopped)));
    }
}

fn a_full_queue_gives_the_task_back() {
    let wasm = command(ENDLESS);
    let (done, ends) = sync_channel(ROOM);
    let sealed = start(
        pocketmesh_sandbox::sealed::SealedConfig {
            queue: 2,
            ..honest(1)
        },
        &[&wasm],
    );
    // Preparations share the queue of the owner's tasks.
    let submit = || sealed.submit(submission(task_of(&wasm), Priority::Normal, &done));
    let running = submit().expect("a runner");
    crate::watch::computing(&ends);
    submit().expect("room in the queue");
    submit().expect("room in the queue");
    let on_done = Box::new(|_| panic!("no callback may be called"));
    let back = sealed
        .submit(Submission {
            task: task_of(&wasm),
            priority: Priority::Normal,
            on_done,
        })
        .expect_err("the queue is full");
    assert_eq!(back.task.program, BlobId::of(&wasm));
    assert!(sealed.prepare(BlobId::of(&wasm), Box::new(|_| {})).is_err());
    running.stop();
    assert!(matches!(next(&ends), Err(Failure::Stopped)));
}

fn a_callback_may_panic() {
    let wasm = guest("noop");
    let (done, ends) = sync_channel(ROOM);
    let sealed = start(honest(1), &[&wasm]);
    let on_done = Box::new(|_| panic!("careless"));
    sealed
        .submit(Submission {
            task: task_of(&wasm),
            priority: Priority::Normal,
            on_done,
        })
        .expect("room in the queue");
    submit(&sealed, task_of(&wasm), &done);
    assert!(next(&ends).is_ok());
}

fn dropping_the_executor_ends_all_tasks_and_processes() {
    let wasm = command(ENDLESS);
    let (done, ends) = sync_channel(ROOM);
    let sealed = start(honest(2), &[&wasm]);
    for _ in 0..4 {
        submit(&sealed, task_of(&wasm), &done);
    }
    crate::watch::computing(&ends);
    drop(sealed);
    for _ in 0..4 {
        assert!(matches!(ends.try_recv(), Ok(Err(Failure::Stopped))));
    }
    assert!(children().is_empty(), "{:?}", children());
}

fn a_task_too_large_for_an_executor_fails() {
    let wasm = guest("noop");
    let (done, ends) = sync_channel(ROOM);
    let sealed = start(honest(1), &[&wasm]);
    submit(
        &sealed,
        Task {
            args: vec!["x".repeat(9 << 20)],
            ..task_of(&wasm)
        },
        &done,
    );
    let failure = next(&ends).expect_err("too much").to_string();
    assert!(failure.contains("too large for an executor"), "{failure}");
}
