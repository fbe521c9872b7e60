//! `kernels`: one call of a kernel with any arguments, on any contents of the memory.

use crate::targets::module::ENGINE;
use crate::targets::{noise, wasi};
use pocketmesh_sandbox::{Engine, Form, Program};
use pocketmesh_types::{BlobId, Exit};
use std::sync::LazyLock;

const IMPORTS: &str = include_str!("../../../../../specs/vectors/kernels.wat");
const NAMES: [&str; 4] = ["product", "attention", "matmul_f32", "matmul_f64"];

static ENGINES: LazyLock<Vec<Engine>> = LazyLock::new(|| {
    let helped = ENGINE.with_threads(2, || 2);
    Form::available()
        .map(|form| helped.with_form(form))
        .collect()
});
static PROGRAMS: LazyLock<[Program; 4]> = LazyLock::new(|| NAMES.map(program));

/// The input chooses a kernel. The rest is a file and the memory, which begins with the arguments.
pub fn run(bytes: &[u8]) {
    exit(bytes);
}

fn exit(bytes: &[u8]) -> Option<Exit> {
    let (&kernel, memory) = bytes.split_first()?;
    let program = &PROGRAMS[usize::from(kernel) % NAMES.len()];
    let first = wasi::execute(&ENGINE, program, memory).outcome;
    for engine in &*ENGINES {
        assert_eq!(wasi::execute(engine, program, memory).outcome, first);
    }
    Some(first.exit)
}

/// Valid calls.
pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |kernel: u8, arguments: &[i32]| {
        let arguments = Vec::from_iter(arguments.iter().flat_map(|it| it.to_le_bytes()));
        let seed = [vec![kernel], arguments, noise(kernel, 3)].concat();
        assert_eq!(exit(&seed), Some(Exit::Code(0)));
        seed
    };
    let mut seeds = vec![
        seed(0, &[4, 3, 0, 2, 2, 64, 1, 0, 64, 0, 8192]),
        seed(1, &[3, 9, 4, 2, 8, 5, 1 << 30, 64, 68, 72, 76, 8192]),
        seed(2, &[5, 3, 17, 64, 3, 1, 68, 1, 3, 8192]),
        seed(3, &[5, 3, 17, 64, 3, 1, 72, 1, 3, 8192]),
    ];
    let formats = [0, 1, 2, 3, 6, 7, 8, 12, 13, 14, 30];
    seeds.extend(formats.map(|format| seed(0, &[-1, 51, 0, format, 7, 256, 2, 3, 64, 80, 8192])));
    seeds
}

/// It prints the first 16 KiB of its memory, and exits with the call's error.
fn program(name: &str) -> Program {
    let (_, rest) = IMPORTS
        .split_once(&format!("${name} (param "))
        .expect("a kernel");
    let (types, _) = rest.split_once(')').expect("its types");
    let mut at = 0;
    let arguments = String::from_iter(types.split(' ').map(|ty| {
        let load = format!("({ty}.load (i32.const {at}))");
        at += if ty == "i64" { 8 } else { 4 };
        load
    }));
    let wasm = wat::parse_str(format!(
        r#"{IMPORTS} (type $move (func (param i32 i32 i32 i32) (result i32)))
        (import "wasi_snapshot_preview1" "fd_read" (func $read (type $move)))
        (import "wasi_snapshot_preview1" "fd_write" (func $write (type $move)))
        (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
        (import "wasi_snapshot_preview1" "path_open"
          (func $open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))
        (memory (export "memory") 1) (data (i32.const 0xff04) "\00\40\00\00in/input")
        (func (export "_start")
          (drop (call $open (i32.const 3) (i32.const 0) (i32.const 0xff08) (i32.const 8)
            (i32.const 0) (i64.const 2) (i64.const 0) (i32.const 0) (i32.const 0xff10)))
          (drop (call $read (i32.const 0) (i32.const 0xff00) (i32.const 1) (i32.const 0xff10)))
          (call ${name} {arguments})
          (drop (call $write (i32.const 1) (i32.const 0xff00) (i32.const 1) (i32.const 0xff10)))
          (call $exit))"#
    ))
    .expect("well-formed text");
    ENGINE
        .load(BlobId::of(&wasm), &|_| Ok(wasm.clone()))
        .expect("a command")
}
