//! WASI preview 1: what a program sees, and that it sees nothing of the host.

use crate::calls::wasi_call;
use crate::preview1::{FUNCTIONS, import};
use crate::rig::{command, exit, exit_of, outcome, reading, task, wat, with_args};
use pocketmesh_sandbox::Task;
use pocketmesh_types::{Exit, UnixTime};
use std::time::Duration;

const BADF: Exit = Exit::Code(8);
const FAULT: Exit = Exit::Code(21);
const INVAL: Exit = Exit::Code(28);
const SPIPE: Exit = Exit::Code(70);

/// The exit of a program with two pages of memory that ends with the errno of this call.
fn answer_to(call: &str) -> Exit {
    let imports: String = FUNCTIONS.iter().map(import).collect();
    let call = wasi_call(call);
    let wasm = wat(&format!(
        r#"(module {imports} (memory (export "memory") 2)
            (func (export "_start") (call $proc_exit {call})))"#
    ));
    exit(&wasm, task())
}

/// Copies standard input to a stream, 4 KiB at a time.
fn echo(fd: u32) -> Vec<u8> {
    command(&format!(
        "(block $end (loop $more
            (i32.store (i32.const 0) (i32.const 1024)) (i32.store (i32.const 4) (i32.const 4096))
            (drop (call $read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
            (br_if $end (i32.eqz (i32.load (i32.const 8))))
            (call $put (i32.const {fd}) (i32.const 1024) (i32.load (i32.const 8)))
            (br $more)))"
    ))
}

#[test]
fn standard_input_arrives_and_output_leaves() {
    let input: Vec<u8> = (0..100_000u32).flat_map(u32::to_le_bytes).collect();
    let task = reading(input.clone());
    let out = outcome(&echo(1), task.clone());
    let err = outcome(&echo(2), task);
    assert_eq!(out.written.stdout, input);
    assert_eq!(out.written.stderr, b"");
    assert_eq!(err.written.stdout, b"");
    assert_eq!(err.written.stderr, input);
}

#[test]
fn output_is_named_by_its_hash_in_the_outcome() {
    let run = outcome(&echo(1), reading(b"abc"));
    assert_eq!(run.outcome.stdout, pocketmesh_types::Output::of(b"abc"));
    assert_eq!(run.outcome.stderr, pocketmesh_types::Output::of(b""));
}

#[test]
fn arguments_and_environment_are_the_tasks() {
    let wasm = command(
        "(drop (call $args_sizes (i32.const 0) (i32.const 4)))
         (drop (call $args (i32.const 100) (i32.const 200)))
         (call $put (i32.const 1) (i32.const 0) (i32.const 8))
         (call $put (i32.const 1) (i32.load (i32.const 104)) (i32.const 4))
         (drop (call $env_sizes (i32.const 0) (i32.const 4)))
         (drop (call $env (i32.const 100) (i32.const 200)))
         (call $put (i32.const 2) (i32.const 200) (i32.load (i32.const 4)))",
    );
    let env = vec![("B".into(), "2".into()), ("A".into(), "x=y".into())];
    let mut task = with_args(&["one", ""]);
    task.env = env;
    let run = outcome(&wasm, task);
    assert_eq!(run.written.stdout, b"\x03\0\0\0\x0d\0\0\0one\0");
    assert_eq!(run.written.stderr, b"B=2\0A=x=y\0");
}

#[test]
fn time_starts_at_the_epoch_and_passes_with_fuel() {
    let wasm = command(
        "(drop (call $time (i32.const 0) (i64.const 0) (i32.const 0)))
         (drop (call $time (i32.const 1) (i64.const 0) (i32.const 8)))
         (call $put (i32.const 1) (i32.const 0) (i32.const 16))",
    );
    let at = |epoch| outcome(&wasm, Task { epoch, ..task() });
    let run = at(UnixTime(1_000));
    let [real, elapsed] = [0, 8]
        .map(|at| u64::from_le_bytes(run.written.stdout[at..at + 8].try_into().expect("8 bytes")));
    assert!((1_000_000_000..1_000_070_000).contains(&real), "{real}");
    assert!(0 < elapsed && elapsed < run.outcome.fuel.0, "{elapsed}");
    assert_eq!(run, at(UnixTime(1_000)));
    at(UnixTime(u64::MAX));
}

#[test]
fn an_offset_moves_every_clock_and_the_time_since_the_first_reading() {
    let wasm = command(
        "(drop (call $time (i32.const 0) (i64.const 0) (i32.const 64)))
         (drop (call $time (i32.const 1) (i64.const 0) (i32.const 72)))
         (drop (call $time (i32.const 1) (i64.const 0) (i32.const 80)))
         (drop (call $time (i32.const 2) (i64.const 0) (i32.const 88)))
         (drop (call $filestat (i32.const 3) (i32.const 128)))
         (i64.store (i32.const 96) (i64.load (i32.const 176)))
         (call $put (i32.const 1) (i32.const 64) (i32.const 40))",
    );
    let read = |clock_offset| {
        let run = outcome(
            &wasm,
            Task {
                clock_offset,
                ..task()
            },
        );
        let (times, _) = run.written.stdout.as_chunks();
        Vec::from_iter(times.iter().copied().map(u64::from_le_bytes))
    };
    let (offset, delay) = (6_123_456_789, 123_456);
    let moved = read(Duration::from_nanos(offset));
    let moves = moved.iter().zip(read(Duration::ZERO));
    assert_eq!(
        Vec::from_iter(moves.map(|(moved, plain)| moved - plain)),
        [offset, offset, offset + delay, delay, offset]
    );
}

#[test]
fn a_sleep_moves_the_clock_and_takes_no_time() {
    // The subscription at 1024 waits for clock 1, 3600 seconds from now. The event goes to 2048.
    let sleep =
        "(i32.store8 (i32.const 1024) (i32.const 77)) (i32.store (i32.const 1040) (i32.const 1))
         (i64.store (i32.const 1048) (i64.const 3600000000000))
         (drop (call $poll (i32.const 1024) (i32.const 2048) (i32.const 1) (i32.const 8)))
         (drop (call $time (i32.const 1) (i64.const 0) (i32.const 0)))
         (call $put (i32.const 1) (i32.const 0) (i32.const 12))
         (call $put (i32.const 2) (i32.const 2048) (i32.const 32))";
    let run = outcome(&command(sleep), task());
    let now = u64::from_le_bytes(run.written.stdout[..8].try_into().expect("8 bytes"));
    assert!(
        now > 3_600_000_000_000 && run.outcome.fuel.0 < 70_000,
        "{now} {:?}",
        run.outcome.fuel
    );
    assert_eq!(run.written.stdout[8..], [1, 0, 0, 0], "one event");
    assert_eq!(run.written.stderr[0], 77);
    assert_eq!(&run.written.stderr[1..], &[0; 31][..]);
}

#[test]
fn random_numbers_come_from_the_seed() {
    let wasm = command(
        "(drop (call $random (i32.const 0) (i32.const 32))) (call $put (i32.const 1) (i32.const 0) \
            (i32.const 32))",
    );
    let [once, again, other] =
        [[1; 32], [1; 32], [2; 32]].map(|seed| outcome(&wasm, Task { seed, ..task() }));
    assert_eq!(once, again);
    assert_ne!(once.written.stdout, other.written.stdout);
    assert_ne!(once.written.stdout, [0; 32]);
}

#[test]
fn exit_codes_are_what_the_program_says() {
    for code in [0, 1, 2, 126, 255, -1, i32::MIN] {
        assert_eq!(
            exit_of(&format!("(call $exit (i32.const {code}))")),
            Exit::Code(code)
        );
    }
    assert_eq!(exit_of(""), Exit::Code(0));
}

#[test]
fn pointers_beyond_the_memory_are_faults() {
    let calls = [
        "fd_write 1 -8 1 0",
        "fd_write 1 131068 1 0",
        "fd_write 1 0 1 -1",
        "fd_read 0 -1 -1 0",
        "fd_read 0 0 1 131070",
        "args_get -1 0",
        "args_get 0 -1",
        "args_sizes_get 0 -4",
        "environ_sizes_get 131072 0",
        "clock_time_get 0 0 131065",
        "clock_res_get 0 -1",
        "random_get 131071 2",
        "random_get 0 -1",
        "random_get -1 -1",
        "poll_oneoff -1 0 1 0",
        "poll_oneoff 0 -1 1 0",
        "poll_oneoff 0 0 1 -1",
        "fd_fdstat_get 1 131060",
        "fd_filestat_get 1 -1",
    ];
    for call in calls {
        assert_eq!(answer_to(call), FAULT, "{call}");
    }
    // The second buffer of the list is invalid. Nothing of the first is written.
    let list = "(i32.store (i32.const 4) (i32.const 5)) (i32.store (i32.const 8) (i32.const -1))
        (i32.store (i32.const 12) (i32.const 1))
        (call $exit (call $write (i32.const 1) (i32.const 0) (i32.const 2) (i32.const 64)))";
    let run = outcome(&command(list), task());
    assert_eq!((run.outcome.exit, run.written.stdout.len()), (FAULT, 0));
}

#[test]
fn a_program_without_memory_gets_faults() {
    let wasm = wat(r#"(module
        (import "wasi_snapshot_preview1" "random_get" (func $random (param i32 i32) (result i32)))
        (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
        (func (export "_start") (call $exit (call $random (i32.const 0) (i32.const 1)))))"#);
    assert_eq!(exit(&wasm, task()), FAULT);
}

#[test]
fn absurd_lists_are_bounded() {
    let write = answer_to("fd_write 1 0 0x7fffffff 0");
    assert_eq!(write, Exit::Code(0), "the first 1024 buffers, all empty");
    assert_eq!(answer_to("poll_oneoff 0 0 0x7fffffff 0"), INVAL);
    assert_eq!(answer_to("poll_oneoff 0 0 0 0"), INVAL);
}

#[test]
fn descriptors_are_three_streams_and_a_directory() {
    let answers = [
        ("fd_write 0 0 1 64", BADF),
        ("fd_read 1 0 1 64", BADF),
        ("fd_write 3 0 1 64", BADF),
        ("fd_prestat_get 3 0", Exit::Code(0)),
        ("fd_prestat_get 0 0", BADF),
        ("fd_prestat_get 4 0", BADF),
        ("fd_close -1", BADF),
        ("fd_seek 1 0 1 0", SPIPE),
        ("fd_seek 3 0 1 0", BADF),
        ("fd_seek 4 0 1 0", BADF),
        ("fd_write 4 0 1 64", BADF),
        ("fd_read 3 0 1 64", Exit::Code(31)),
        ("fd_fdstat_get 2 0", Exit::Code(0)),
        ("fd_fdstat_set_flags 0 4", Exit::Code(0)),
        ("fd_fdstat_set_flags 0 32", INVAL),
        ("clock_time_get 4 0 0", INVAL),
        ("sched_yield", Exit::Code(0)),
    ];
    for (call, answer) in answers {
        assert_eq!(answer_to(call), answer, "{call}");
    }
    let closed = "(drop (call $close (i32.const 1)))
        (call $exit (call $write (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 64)))";
    assert_eq!(exit_of(closed), BADF);
}

#[test]
fn every_function_of_preview_1_is_there_and_returns_an_errno() {
    for function @ (name, parameters) in FUNCTIONS {
        let import = import(&function);
        let call = wasi_call(&format!("{name}{}", " 0".repeat(parameters.len())));
        let drop = if name == "proc_exit" { "" } else { "drop" };
        let wasm = wat(&format!(
            r#"(module {import} (memory (export "memory") 1)
                (func (export "_start") {call} {drop}))"#
        ));
        assert_eq!(exit(&wasm, task()), Exit::Code(0), "{name}");
    }
}
