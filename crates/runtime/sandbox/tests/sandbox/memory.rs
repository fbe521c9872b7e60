//! Mapped files and snapshots change no outcome, and leave nothing behind.
//! specs/protocol/memory.md.

use crate::memory_vectors::{OTHER, data, program, result, task, vectors};
use crate::rig::{
    self, ENGINE, engine, engine_with, exit, load, outcome, outcome_in, wat, with_files,
};
use pocketmesh_sandbox::{Backend, Config, Contents, Failure, LoadError, ProgramError, Task};
use pocketmesh_types::{BlobId, Exit};
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

/// Adds up one word of each page but the first.
const SPY: &str = "(func $f (result i64) (local $at i32) (local $sum i64)
    (call $grow)
    (loop
        (local.set $at (i32.add (local.get $at) (i32.const 0x10000)))
        (local.set $sum (i64.add (local.get $sum) (i64.load (local.get $at))))
        (br_if 0 (i32.lt_u (local.get $at) (i32.const 0x210000))))
    (local.get $sum))";

/// Runs each vector cold and warm, and then a spy in the same slot.
fn check_vectors(config: Config, is_mapped: bool) {
    let engine = engine(&Config { slots: 1, ..config });
    let data = data();
    let spy = program(SPY);
    let task = task(&spy, &data);
    let read = if is_mapped {
        Contents::load
    } else {
        Contents::on_heap
    };
    let open = |id| {
        let is_other = id == BlobId::of(OTHER);
        let bytes = if is_other { OTHER } else { &data };
        Ok(bytes.to_vec().into())
    };
    let files = read(&task.files, &open).expect("room for them");
    let run = |wasm: &[u8]| {
        engine
            .run(&load(&engine, wasm), task.clone(), files.clone())
            .expect("an outcome")
    };
    for vector in vectors() {
        let cold = run(&vector.wasm);
        vector.check(&cold);
        assert_eq!(run(&vector.wasm), cold, "{}", vector.name);
        assert_eq!(result(&run(&spy)), 0x2a, "after: {}", vector.name);
    }
}

#[test]
fn the_vectors_hold_on_both_backends_with_and_without_a_pool() {
    for backend in [Backend::Cranelift, Backend::Pulley] {
        for pooling in [true, false] {
            check_vectors(
                Config {
                    backend,
                    pooling,
                    scarce_address_space: !pooling,
                    ..Config::default()
                },
                true,
            );
        }
    }
}

#[test]
fn the_vectors_hold_if_files_cannot_be_mapped() {
    check_vectors(Config::default(), false);
}

#[test]
#[ignore = "writes the programs for crates/runtime/floats/compare"]
fn write_programs() {
    let folder = PathBuf::from(env::var("POCKETMESH_PROGRAMS").expect("a folder to write to"));
    let programs = vectors().map(|vector| (vector.name.replace(' ', "-") + ".wasm", vector.wasm));
    for (name, bytes) in programs.chain([("data".into(), data())]) {
        fs::write(folder.join(name), bytes).expect("a writable folder");
    }
}

/// A program that prints what this warm-up leaves at 0x100.
fn with_warm_up(body: &str) -> Vec<u8> {
    program(&format!(
        r#"(func (export "pocketmesh_warm_up") {body})
        (func $f (result i64) (i64.load (i32.const 0x100)))"#
    ))
}

#[test]
fn the_warm_up_runs_once_for_the_same_files() {
    let engine = engine_with(|config| config.slots = 1);
    let wasm = with_warm_up("(call $read (i32.const 0x100) (i64.const 0) (i32.const 1))");
    let program = load(&engine, &wasm);
    // Contents that are not those of the tree show whether the warm-up has read them.
    let run = |tree: u8, contents: u8| {
        let mut task = with_files(&[("data", &[tree])]).0;
        task.seed = [contents; 32];
        let contents = with_files(&[("data", &[contents])]).1;
        result(&engine.run(&program, task, contents).expect("an outcome"))
    };
    assert_eq!([run(1, 1), run(2, 2), run(1, 9), run(2, 9)], [1, 2, 1, 2]);
    assert_eq!([run(3, 3), run(4, 4), run(5, 5)], [3, 4, 5]);
    assert_eq!(run(1, 9), 9, "only four snapshots are kept");
}

#[test]
fn a_task_has_its_own_clocks_which_go_on_from_the_warm_up() {
    const HOUR: u64 = 3_600_000_000_000;
    // The warm-up sleeps and reads the monotonic clock. The task prints the time since then.
    let wasm = wat(&format!(
        r#"(import "wasi_snapshot_preview1" "poll_oneoff"
            (func $poll (param i32 i32 i32 i32) (result i32)))
        {}
        (func $now (result i64)
            (drop (call $clock_time_get (i32.const 1) (i64.const 0) (i32.const 0x108)))
            (i64.load (i32.const 0x108)))
        (func (export "pocketmesh_warm_up")
            (i64.store (i32.const 0x218) (i64.const {HOUR}))
            (drop (call $poll (i32.const 0x200) (i32.const 0x300) (i32.const 1) (i32.const 8)))
            (i64.store (i32.const 0x100) (call $now)))
        (func $f (result i64) (i64.sub (call $now) (i64.load (i32.const 0x100))))"#,
        include_str!("../../../../../specs/vectors/memory.wat")
    ));
    let elapsed = |nanos| {
        let clock_offset = Duration::from_nanos(nanos);
        result(&outcome(
            &wasm,
            Task {
                clock_offset,
                ..rig::task()
            },
        ))
    };
    let first = elapsed(1);
    assert!((1..1_000_000).contains(&first), "{first}");
    assert_eq!(elapsed(2_000_000_001), first + 2_000_000_000);
    // Earlier profiles keep their outcomes, in which the sleep is lost.
    assert_eq!(elapsed(0).wrapping_add(HOUR), first - 1);
}

#[test]
fn a_job_that_the_warm_up_can_tell_apart_gets_its_own_snapshot() {
    let wasm = with_warm_up(
        "(drop (call $args_sizes_get (i32.const 8) (i32.const 0x100)))
        (drop (call $environ_sizes_get (i32.const 8) (i32.const 0x104)))
        (call $grow) (call $print (i64.const 0)) (call $print (i64.const 0))",
    );
    let changes: [fn(&mut Task); 5] = [
        |task| task.name.push('s'),
        |task| task.env.push(("A".into(), "b".into())),
        |task| task.limits.fuel.0 -= 1,
        |task| task.limits.memory = 1 << 20,
        |task| task.limits.output = 8,
    ];
    for change in changes {
        let mut task = rig::task();
        outcome(&wasm, task.clone());
        change(&mut task);
        let fresh = engine_with(|config| config.slots = 1);
        let cold = outcome_in(&fresh, &wasm, task.clone());
        assert_eq!(outcome(&wasm, task), cold);
    }
}

#[test]
fn an_endless_warm_up_ends_with_the_fuel_or_the_time() {
    let wasm = with_warm_up("(loop (br 0))");
    let mut task = rig::task();
    task.limits.fuel.0 = 1_000_000;
    assert_eq!(exit(&wasm, task.clone()), Exit::OutOfFuel);
    task.limits.fuel.0 = u64::MAX;
    task.limits.wall_ms = 1;
    assert!(matches!(rig::run(&wasm, task), Err(Failure::WallClock)));
}

#[test]
fn the_warm_up_and_the_task_share_the_limits() {
    let wasm = with_warm_up("(call $grow)");
    let mut task = rig::task();
    task.limits.fuel.0 = outcome(&wasm, rig::task()).outcome.fuel.0 - 1000;
    assert_eq!(exit(&wasm, task), Exit::OutOfFuel);

    let mut task = rig::task();
    task.limits.memory = 34 << 16;
    assert_eq!(exit(&wasm, task.clone()), Exit::Code(0));
    task.input_name = "input".into();
    assert!(matches!(
        rig::run(&wasm, task),
        Err(Failure::Load(LoadError::Program(
            ProgramError::Memory { .. }
        )))
    ));
}

#[test]
fn a_warm_up_that_cannot_work_is_refused() {
    let memory = r#"(memory (export "memory") 1)"#;
    for rest in [
        format!("(func $w (param i32)) {memory}"),
        format!("(func $w) (start $w) {memory}"),
        "(func $w) (memory 1)".into(),
    ] {
        let exports = r#"(func (export "_start")) (export "pocketmesh_warm_up" (func $w))"#;
        let refusal = ENGINE.check(&wat(&[exports, &rest].concat()), &rig::task().limits);
        assert!(refusal.expect_err(&rest).to_string().contains("warm_up"));
    }
}
