//! The profile `det-3`: calls of kernels, and reading ahead. specs/protocol/kernels.md.

use crate::kernel_calls::{IMPORTS, call};
use crate::preview1::{FUNCTIONS, import};
use crate::rig::{self, ENGINE, engine_with, load, wat, with_files};
use pocketmesh_sandbox::{Engine, Failure};
use pocketmesh_types::{Exit, Outcome};

const BADF: i32 = 8;
const FAULT: i32 = 21;
const INVAL: i32 = 28;

/// It has the floats 1 and 2 at 64, opens `/in/w` as descriptor 4, and exits with `code`.
fn program(imports: &str, code: &str, more: &str) -> Vec<u8> {
    let wasi = String::from_iter(FUNCTIONS.iter().map(import));
    wat(&format!(
        r#"{imports} {wasi} (memory (export "memory") 128) {more}
        (data (i32.const 32) "in/w") (data (i32.const 64) "\00\00\80\3f\00\00\00\40")
        (func $open (drop (call $path_open (i32.const 3) (i32.const 0) (i32.const 32) (i32.const 4)
          (i32.const 0) (i64.const 2) (i64.const 0) (i32.const 0) (i32.const 8))))
        (func (export "_start") (call $open) (call $proc_exit {code}))"#
    ))
}

/// The file has the floats 3 and `second`, although its hash says 4.
fn run_in(engine: &Engine, wasm: &[u8], second: f32, stdin: &[u8]) -> Outcome {
    let files = |second| with_files(&[("w", [3.0, second].map(f32::to_le_bytes).as_flattened())]);
    let mut task = files(4.0).0;
    task.stdin = stdin.to_vec().into();
    engine
        .run(&load(engine, wasm), task, files(second).1)
        .expect("an outcome")
        .outcome
}

fn run(code: &str) -> Outcome {
    run_in(&ENGINE, &program(IMPORTS, code, ""), 4.0, b"")
}

const FIRST_OUTPUT: &str = "(i32.trunc_f32_s (f32.load (i32.const 256)))";

#[test]
fn a_call_computes_and_costs_what_is_specified() {
    for (words, first, fuel) in [
        ("product 4 0 0 1 2 1 0 64 0", 11, 2_384),
        ("product -1 64 0 1 2 1 0 64 68", 7, 2_384),
        ("product -1 1024 2 17 64 5 1 1024 68", 2, 4_944),
        ("attention 1 1 1 1 8 0 1 64 64 68 0", 2, 7_280),
        ("matmul_f32 1 2 1 64 0 1 68 0 0", 6, 3_664),
        ("matmul_f64 1 2 1 72 0 1 72 0 0", 0, 4_816),
    ] {
        let [done, refused] = [256, 257].map(|to| {
            run(&format!(
                "(i32.add {} {FIRST_OUTPUT})",
                call(&format!("{words} {to}"))
            ))
        });
        assert_eq!(
            [done.exit, refused.exit],
            [first, INVAL].map(Exit::Code),
            "{words}"
        );
        assert_eq!(done.fuel.0 - refused.fuel.0, fuel, "{words}");
    }
}

#[test]
fn wrong_arguments_are_refused() {
    for (words, errno) in [
        ("product 0 0 0 1 2 1 0 64 0 256", BADF),
        ("product 3 0 0 1 2 1 0 64 0 256", BADF),
        ("product 5 0 0 1 2 1 0 64 0 256", BADF),
        ("product 4 1 0 1 2 1 0 64 0 256", FAULT),
        ("product 4 -1 0 1 2 1 0 64 0 256", FAULT),
        ("product -1 0x100000000 0 1 2 1 0 64 0 256", FAULT),
        ("product -1 249 0 1 2 1 0 64 0 256", INVAL),
        ("product 4 0 4 1 2 1 0 64 0 256", INVAL),
        ("product 4 0 2 1 2 1 0 64 0 256", INVAL),
        ("product 4 0 0 1 2 0 0 64 0 256", INVAL),
        ("product 4 0 0 1 2 1 4 64 0 256", INVAL),
        ("product 4 0 0 1 2 1 0 64 256 256", INVAL),
        ("product 4 0 0 1 2 1 0 -4 0 256", FAULT),
        ("attention 2 1 1 1 8 0 1 64 64 64 0 256", INVAL),
        ("attention 1 1 1 0 8 0 1 64 64 64 0 256", INVAL),
        ("attention 1 131072 256 256 512 0 1 64 64 64 0 256", FAULT),
        ("matmul_f32 2 1 1 64 -1 0 64 0 0 256", FAULT),
        ("matmul_f64 1 1 1 68 0 0 64 0 0 256", INVAL),
    ] {
        assert_eq!(run(&call(words)).exit, Exit::Code(errno), "{words}");
    }
}

#[test]
fn one_long_call_ends_with_the_fuel_or_the_time() {
    let wasm = program(
        IMPORTS,
        &call("attention 131072 131072 1 1 8 0 1 0 0 0 0 0x400000"),
        "",
    );
    assert_eq!(rig::exit(&wasm, rig::task()), Exit::OutOfFuel);
    // The program has no loop, so only the kernel can notice.
    let task = rig::limited(|limits| (limits.fuel.0, limits.wall_ms) = (u64::MAX, 50));
    assert!(matches!(rig::run(&wasm, task), Err(Failure::WallClock)));
}

#[test]
fn only_the_new_profile_mends_allocating_in_a_folder() {
    let code = "(call $fd_allocate (i32.const 3) (i64.const 0) (i64.const 1))";
    assert_eq!(run(code).exit, Exit::Code(BADF));
    assert_eq!(
        rig::exit(&program("", code, ""), rig::task()),
        Exit::Code(INVAL)
    );
}

/// Each step adds the file's second float to the exit code, and returns `keeps`.
fn reader(imports: &str, keeps: i32) -> Vec<u8> {
    let more = format!(
        r#"(func (export "pocketmesh_warm_up")) (data (i32.const 0) "\10\00\00\00\08")
        (func (export "pocketmesh_read_ahead") (result i32) (call $open)
          (drop (call $fd_read (i32.const 4) (i32.const 0) (i32.const 1) (i32.const 8)))
          (f32.store (i32.const 256) (f32.add (f32.load (i32.const 256)) (f32.load (i32.const 20))))
          (i32.const {keeps}))"#
    );
    program(imports, FIRST_OUTPUT, &more)
}

#[test]
fn steps_over_a_known_beginning_are_skipped_without_a_trace() {
    let fresh = || engine_with(|config| config.slots = 1);
    let engine = fresh();
    let wasm = reader(IMPORTS, 1);
    for (len, steps) in [
        (511, 0),
        (512, 1),
        (1600, 3),
        (32_768, 64),
        (32_769, 0),
        (1024, 2),
    ] {
        let warm = run_in(&engine, &wasm, 4.0, &vec![1; len]);
        assert_eq!(warm.exit, Exit::Code(4 * steps));
        assert_eq!(warm, run_in(&fresh(), &wasm, 4.0, &vec![1; len]));
    }
    // Other contents show which steps run.
    let mut input = [1; 1536];
    assert_eq!(run_in(&engine, &wasm, 100.0, &input).exit, Exit::Code(108));
    input[0] = 2;
    assert_eq!(run_in(&engine, &wasm, 100.0, &input).exit, Exit::Code(300));
    for idle in [reader(IMPORTS, 0), reader("", 1)] {
        assert_eq!(run_in(&engine, &idle, 4.0, &input).exit, Exit::Code(0));
    }
}
