//! Lazy canonicalisation shows a program the same bits as eager canonicalisation.
//! specs/protocol/floats.md.
//!
//! The reference is the engine's own eager pass, which shares no code with ours.

mod generator;

use crate::rig::{ENGINE, engine, load, outcome, task, wat};
use generator::{RUN_BYTES, RUNS};
use pocketmesh_floats::{Error, canonicalise};
use pocketmesh_sandbox::{Backend, Config, Contents, Deadline, Engine};
use pocketmesh_types::Exit;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs};
use wasmtime::{Func, Instance, Module, OptLevel, RegallocAlgorithm, Store};

/// The cases in a module that goes through both backends, whose cost for each module is high.
const CASES: usize = 50;

/// Both backends, configured as in a runner.
static BACKENDS: LazyLock<[Engine; 2]> = LazyLock::new(|| {
    [Backend::Cranelift, Backend::Pulley].map(|backend| {
        engine(&Config {
            backend,
            deadline: Deadline::Outside,
            ..Config::default()
        })
    })
});

static EAGER: LazyLock<wasmtime::Engine> = LazyLock::new(|| quick_engine(true));
/// Leaves NaNs as the processor makes them.
static RAW: LazyLock<wasmtime::Engine> = LazyLock::new(|| quick_engine(false));

/// An engine that compiles as quickly as it can.
fn quick_engine(is_eager: bool) -> wasmtime::Engine {
    let mut config = wasmtime::Config::new();
    config
        .cranelift_nan_canonicalization(is_eager)
        .parallel_compilation(false)
        .cranelift_opt_level(OptLevel::None)
        .cranelift_regalloc_algorithm(RegallocAlgorithm::SinglePass)
        .wasm_exceptions(true);
    wasmtime::Engine::new(&config).expect("an engine")
}

/// The output of a command under eager canonicalisation.
fn eager(wasm: &[u8]) -> wasmtime::Result<Vec<u8>> {
    output(&EAGER, wasm)
}

/// The output of a command. It must write one buffer, listed at 0.
fn output(engine: &wasmtime::Engine, wasm: &[u8]) -> wasmtime::Result<Vec<u8>> {
    let mut store = Store::new(engine, ());
    let write = Func::wrap(&mut store, |_: u32, _: u32, _: u32, _: u32| 0);
    let instance = Instance::new(&mut store, &Module::new(engine, wasm)?, &[write.into()])?;
    let start = instance.get_typed_func::<(), ()>(&mut store, "_start")?;
    start.call(&mut store, ())?;
    let memory = instance.get_memory(&mut store, "memory").expect("a memory");
    let memory = memory.data(&store);
    let [at, len] = [0, 1].map(|word| u32::from_le_bytes(memory.as_chunks().0[word]) as usize);
    Ok(memory[at..at + len].to_vec())
}

/// The output of a command under the profile. Both backends must agree on it, and on the fuel.
fn lazy(wasm: &[u8], name: &str) -> Vec<u8> {
    let [compiled, interpreted] = BACKENDS.each_ref().map(|engine| {
        engine
            .run(&load(engine, wasm), task(), Contents::default())
            .expect("an outcome")
    });
    assert_eq!(compiled.outcome.exit, Exit::Code(0), "{name}");
    assert_eq!(compiled.outcome, interpreted.outcome, "{name}");
    compiled.written.stdout
}

fn compare(seeds: Range<u64>) {
    for seed in seeds {
        let text = generator::module(seed, CASES);
        let wasm = wat(&text);
        let expected = eager(&wasm).expect("nothing traps");
        let found = lazy(&wasm, &format!("seed {seed}"));
        assert_eq!(found.len(), CASES * RUNS * RUN_BYTES);
        let cases = text.lines().filter(|line| line.starts_with("(func $case"));
        let outputs = found.chunks(RUN_BYTES).zip(expected.chunks(RUN_BYTES));
        for (case, (found, expected)) in cases.cycle().zip(outputs) {
            assert!(found == expected, "seed {seed}: other bits in {case}");
        }
    }
}

/// The seeds of the modules that `cargo test` runs.
const SEEDS: Range<u64> = 0..2_000 / CASES as u64;
/// The same for modules of one case.
const SEEDS_ALONE: Range<u64> = 0..300;

#[test]
fn two_thousand_cases_see_the_bits_of_eager_canonicalisation() {
    compare(SEEDS);
}

#[test]
#[ignore = "crates/runtime/floats/plant runs it"]
fn ten_thousand_cases_see_the_bits_of_eager_canonicalisation() {
    compare(0..10_000 / CASES as u64);
}

/// Compares a module of one case. The rewritten one runs without the optimiser and without fuel.
fn compare_alone(seed: u64) {
    let text = generator::module(seed, 1);
    let wasm = wat(&text);
    let rewritten = canonicalise(&wasm).expect("a valid module");
    let expected = eager(&wasm).expect("nothing traps");
    let found = output(&RAW, &rewritten).expect("nothing traps");
    assert_eq!(found.len(), RUNS * RUN_BYTES);
    assert!(found == expected, "seed {seed}: other bits in {text}");
}

#[test]
fn three_hundred_modules_see_the_bits_of_eager_canonicalisation() {
    SEEDS_ALONE.for_each(compare_alone);
}

/// How many further cases the command asks for.
fn further_count() -> u64 {
    let cases = env::var("POCKETMESH_CASES").map_or(Ok(10_000), |cases| cases.parse());
    cases.expect("a number")
}

fn further_seeds() -> Range<u64> {
    SEEDS.end..SEEDS.end + further_count().div_ceil(CASES as u64)
}

#[test]
#[ignore = "as long as you like: `just long floats CASES`"]
fn further_modules() {
    for count in 1..=further_count() {
        compare_alone(SEEDS_ALONE.end + count);
        if count % 5_000 == 0 {
            eprintln!("{count} modules agree");
        }
    }
}

#[test]
#[ignore = "as long as you like: `just long floats CASES`"]
fn further_cases() {
    let seeds = further_seeds();
    for first in seeds.clone().step_by(100) {
        let end = seeds.end.min(first + 100);
        compare(first..end);
        eprintln!("{} cases agree", (end - seeds.start) * CASES as u64);
    }
}

#[test]
#[ignore = "writes the programs for crates/runtime/floats/compare"]
fn write_programs() {
    let folder = env::var("POCKETMESH_PROGRAMS").expect("a folder to write to");
    let vectors = vectors().map(|vector| (vector.name.replace(' ', "-"), program(vector.body)));
    let modules =
        further_seeds().map(|seed| (format!("seed-{seed}"), wat(&generator::module(seed, CASES))));
    for (name, wasm) in vectors.chain(modules) {
        fs::write(Path::new(&folder).join(name + ".wasm"), wasm).expect("a writable folder");
    }
}

struct Vector {
    name: &'static str,
    result: u64,
    body: &'static str,
}

fn vectors() -> impl Iterator<Item = Vector> {
    let text = include_str!("../../../../../specs/vectors/floats.txt");
    text.split("\n\n").skip(1).map(|vector| {
        let (name, rest) = vector.split_once('\n').expect("a name");
        let (result, body) = rest.split_once('\n').expect("a result");
        let result = u64::from_str_radix(result, 16).expect("hexadecimal");
        Vector { name, result, body }
    })
}

/// A command that writes the result of a function as the vectors have them.
fn program(body: &str) -> Vec<u8> {
    wat(&format!(
        r#"(import "wasi_snapshot_preview1" "fd_write" (func (param i32 i32 i32 i32) (result i32)))
        (memory (export "memory") 1) (global (mut f64) (f64.const 0)) (tag)
        (data (i32.const 0) "\10\00\00\00\08")
        (func $same (param f64) (result f64) local.get 0)
        (func $f (param $s f32) (param $d f64) (param $v v128) (param $no i32) (result i64) {body})
        (func (export "_start")
            (i64.store (i32.const 16)
                (call $f (f32.const -nan:0x200001) (f64.const -nan:0x4000000000002)
                    (v128.const i64x2 0xfff4000000000002 0xfff4000000000002) (i32.const 0)))
            (drop (call 0 (i32.const 1) (i32.const 0) (i32.const 1) (i32.const 8))))"#
    ))
}

/// Spells out the fixes that a body marks, as specs/protocol/floats.md §2 has them.
fn with_fixes(body: &str) -> String {
    let locals = if body.contains("(;") {
        "(local f32 f64 v128)"
    } else {
        ""
    };
    let mut body = body.replace("(;f64 $d;)", "local.get $d (;f64;) local.set $d");
    for (shape, x, nan, choose) in [
        ("f32", 4, "f32.const nan", "ge select"),
        ("f64", 5, "f64.const nan", "ge select"),
        (
            "f32x4",
            6,
            "v128.const f32x4 nan nan nan nan",
            "eq v128.bitselect",
        ),
        ("f64x2", 6, "v128.const f64x2 nan nan", "eq v128.bitselect"),
    ] {
        let fix = format!("local.tee {x} {nan} local.get {x} local.get {x} {shape}.{choose}");
        body = body.replace(&format!("(;{shape};)"), &fix);
    }
    format!("{locals} {body}")
}

#[test]
fn the_vectors_have_their_fixes_and_their_results() {
    assert_eq!(vectors().count(), 15);
    for Vector { name, result, body } in vectors() {
        let wasm = program(body);
        let rewritten = canonicalise(&wasm).expect(name);
        assert!(rewritten == program(&with_fixes(body)), "{name}");
        assert_eq!(lazy(&wasm, name), result.to_le_bytes(), "{name}");
        assert_eq!(eager(&wasm).expect(name), result.to_le_bytes(), "{name}");
    }
}

/// A fix in another place changes the fuel, and peers of the same profile would refute each other.
#[test]
fn the_output_changes_only_with_the_version() {
    let mut hasher = blake3::Hasher::new();
    let generated = (0..20).map(|seed| wat(&generator::module(seed, CASES)));
    // The limit on steps lies between the first and the last of these.
    for wasm in generated.chain((50..=150).map(crowded)) {
        hasher.update(&canonicalise(&wasm).expect("a valid module"));
    }
    assert_eq!(
        (
            pocketmesh_floats::VERSION,
            &hasher.finalize().to_hex()[..16]
        ),
        (2, "a71c11ea035d805d"),
        "unless only the generator has changed, raise the version"
    );
}

/// A program with this many float locals and as many loops, and two instructions of arithmetic.
fn crowded(count: usize) -> Vec<u8> {
    let uses: String = (0..count)
        .map(|local| format!("loop local.get {local} drop br 0 end "))
        .collect();
    program(&format!(
        "(local {}) local.get $no if {uses} end local.get $d f64.sqrt f64.sqrt i64.reinterpret_f64",
        "f32 ".repeat(count)
    ))
}

#[test]
fn a_function_that_takes_too_many_steps_is_fixed_eagerly() {
    let fixes = |count| {
        let nan = [&[0x44], &0x7ff8_0000_0000_0000_u64.to_le_bytes()[..]].concat();
        let wasm = crowded(count);
        let rewritten = canonicalise(&wasm).expect("a valid module");
        rewritten
            .windows(nan.len())
            .filter(|bytes| *bytes == nan)
            .count()
    };
    // Without the limit, the last would need three billion values.
    assert_eq!([50, 150, 40_000].map(fixes), [1, 2, 2]);
    let wasm = crowded(150);
    assert_eq!(lazy(&wasm, "crowded"), eager(&wasm).expect("no trap"));
}

#[test]
fn fixes_behind_loops_do_not_multiply() {
    let each = |code: &str| -> String {
        (0..32)
            .map(|local| code.replace('X', &local.to_string()))
            .collect()
    };
    let wasm = wat(&format!(
        "(module (memory 1) (func (param {}) block (br_if 0 (memory.size)) {} {} end {}))",
        each("f32 "),
        each("(local.set X (f32.sqrt (local.get X)))"),
        "(loop) (br_if 0 (memory.size))".repeat(200),
        each("(f32.store (i32.const 0) (local.get X))"),
    ));
    assert!(canonicalise(&wasm).expect("a valid module").len() < 2 * wasm.len());
}

#[test]
fn a_short_loop_is_unrolled_as_specified() {
    let round = |exit| format!("local.get $d f64.sqrt drop local.get $no br_if {exit} br 0");
    let wasm = program(&format!("block loop {} end end i64.const 0", round(1)));
    let copies = format!("block {} br 2 end ", round(3)).repeat(3) + &round(2);
    let expected = program(&format!(
        "block block loop {copies} end end end i64.const 0"
    ));
    assert!(canonicalise(&wasm).expect("a valid module") == expected);

    let mut task = task();
    task.limits.fuel.0 = 100_000;
    assert_eq!(outcome(&wasm, task).outcome.exit, Exit::OutOfFuel);
}

#[test]
fn unrolling_ends_when_its_room_is_used_up() {
    let loops = "loop local.get 0 f32.sqrt drop end ".repeat(1000);
    let wasm = wat(&format!("(func (param f32) {loops})").repeat(20));
    let added = canonicalise(&wasm).expect("a valid module").len() - wasm.len();
    assert!(
        (200_000..(256 << 10) + wasm.len() / 4).contains(&added),
        "{added}"
    );
}

#[test]
fn a_module_that_would_grow_too_much_is_refused() {
    let puns = "f32x4.ceil f64x2.ceil ".repeat(25_000);
    let wasm = program(&format!("local.get $v {puns} i64x2.extract_lane 0"));
    assert!(matches!(canonicalise(&wasm), Err(Error::Growth)));
    let refusal = ENGINE.check(&wasm, &task().limits).expect_err("too large");
    assert!(refusal.to_string().contains("less unrolling"), "{refusal}");
}

#[test]
fn a_program_cannot_read_the_raw_nan_in_a_scratch_local() {
    let wasm = program("local.get $d f64.sqrt global.set 0 local.get 5 i64.reinterpret_f64");
    let refusal = ENGINE.check(&wasm, &task().limits).expect_err("invalid");
    assert!(refusal.to_string().contains("unknown local 5"), "{refusal}");
}

#[test]
fn damaged_modules_are_refused_or_stay_valid() {
    for vector in vectors() {
        let wasm = program(vector.body);
        // `unreachable`, `loop`, `else`, `end`, `br`, `select`, `f64.sqrt`, and a longer number.
        for byte in [0x00, 0x03, 0x05, 0x0b, 0x0c, 0x1b, 0x9f, 0xff] {
            for at in 100..wasm.len() {
                let mut damaged = wasm.clone();
                damaged[at] = byte;
                if let Ok(rewritten) = canonicalise(&damaged) {
                    wasmparser::validate(&damaged).expect(vector.name);
                    wasmparser::validate(&rewritten).expect(vector.name);
                }
            }
        }
    }
}

#[test]
fn a_trap_names_the_rewritten_function() {
    let wasm = program("local.get $d f64.sqrt global.set 0 unreachable");
    let run = outcome(&wasm, task());
    assert!(
        run.written
            .stderr
            .ends_with(b" in f, called by function 3\n")
    );
}
