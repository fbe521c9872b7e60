//! Runs generated modules, compiled and interpreted, and compares the outcomes bit by bit.
//!
//! A generated module has a function `main`, and may call every function of WASI. The test adds a
//! `_start` that calls `main`, and writes its results and the first page of memory to standard
//! output. So every computed value, including the bits of a NaN, can affect the outcome. Half of
//! the modules may trap. The others are generated to avoid it.

use crate::large_stack::with_large_stack;
use crate::preview1::{FUNCTIONS, import};
use crate::recorded::Results;
use crate::rig::{ENGINE, PULLEY, summary, task, wat};
use arbitrary::Unstructured;
use pocketmesh_sandbox::{Contents, Engine, Failure, LoadError, Task};
use pocketmesh_types::{BlobId, Exit, Fuel, Outcome};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use std::io::Write as _;
use std::ops::Range;
use wasm_encoder::reencode::{self, Reencode};
use wasm_encoder::{
    BlockType, CodeSection, ExportKind, ExportSection, Function, FunctionSection, MemArg,
    MemArgTarget, TypeSection, ValType,
};
use wasm_smith::Module;

/// The number of random bytes from which a module is generated.
const ENTROPY_BYTES: usize = 16 << 10;
/// The fuel limit of a module. It allows some milliseconds, or a tenth of a second in the
/// interpreter.
const FUEL: u64 = 2_000_000;
/// How many loop iterations and calls a counting module may make.
const STEPS: u32 = 3_000;
/// How often a module's `main` is called.
const ROUNDS: i32 = 50;
/// How much of its memory a module writes out at the end.
const SHOWN_BYTES: i32 = 64 << 10;
/// The fuel for writing it. The generated code has used the rest.
const SHOWING_FUEL: u64 = SHOWN_BYTES as u64 + 3_000;
/// The fuel for the initial memory: a page, and four tables of a thousand elements.
const START_FUEL: u64 = (64 << 10) / 2 + 4 * 1_000 * 8 / 2;
/// A module that uses more fuel than this does real work.
const BUSY_FUEL: u64 = 1_000;

/// Modules of this seed and all higher ones may also have exceptions and tail calls.
const SEED_OF_JUMPS: u64 = 1 << 32;

/// The index of `fd_write` among the functions of WASI, and so in every module.
const FD_WRITE: u32 = 0;

/// The imports and exports of every module.
fn shape() -> Vec<u8> {
    let imports: String = FUNCTIONS.iter().map(import).collect();
    let main = "(func (export \"main\") (result i32 i64 f32 f64 v128) unreachable)";
    wat(&format!(
        "(module {imports} (memory (export \"memory\") 1 4) {main})"
    ))
}

/// The features of the profile, and sizes that run in milliseconds. Half of the modules may trap,
/// half have references, half have vectors.
fn config(seed: u64, rng: &mut ChaCha20Rng) -> wasm_smith::Config {
    let jumps = seed >= SEED_OF_JUMPS;
    let mut coin = || rng.next_u32() & 1 == 0;
    wasm_smith::Config {
        module_shape: Some(shape()),
        disallow_traps: coin(),
        reference_types_enabled: coin(),
        simd_enabled: coin(),
        max_tables: 4,
        max_table_elements: 1_000,
        max_funcs: 70,
        max_instructions: 400,
        max_memory32_bytes: 4 << 16,
        compact_imports_enabled: false,
        exceptions_enabled: jumps,
        gc_enabled: false,
        memory64_enabled: false,
        relaxed_simd_enabled: false,
        tail_call_enabled: jumps,
        threads_enabled: false,
        wide_arithmetic_enabled: false,
        ..wasm_smith::Config::default()
    }
}

/// Generates the command for a seed. Three in four count their loop iterations and calls, and end
/// after [`STEPS`].
fn command(seed: u64) -> Vec<u8> {
    let mut rng = ChaCha20Rng::seed_from_u64(seed);
    let config = config(seed, &mut rng);
    let mut entropy = vec![0; ENTROPY_BYTES];
    rng.fill_bytes(&mut entropy);
    let mut module =
        Module::new(config, &mut Unstructured::new(&entropy)).expect("entropy for a module");
    if rng.next_u32() & 3 != 0 {
        module
            .ensure_termination(STEPS)
            .expect("no function of raw bytes");
    }
    let mut command = wasm_encoder::Module::new();
    let parser = wasmparser::Parser::new(0);
    let module = module.to_bytes();
    Commander::default()
        .parse_core_module(&mut command, parser, &module)
        .expect("the generated module is valid");
    command.finish()
}

/// Turns a module into a command by adding `_start`. It also replaces `externref`, which is always
/// null here, with function references. All of them change together, so the module stays valid.
#[derive(Default)]
struct Commander {
    types: u32,
    functions: u32,
    main: u32,
}

type Reencoded = Result<(), reencode::Error>;

impl Reencode for Commander {
    type Error = !;

    fn abstract_heap_type(
        &mut self,
        ty: wasmparser::AbstractHeapType,
    ) -> Result<wasm_encoder::AbstractHeapType, reencode::Error> {
        use wasmparser::AbstractHeapType::{Extern, Func};
        Ok(reencode::utils::abstract_heap_type(
            self,
            if ty == Extern { Func } else { ty },
        ))
    }

    fn parse_type_section(
        &mut self,
        into: &mut TypeSection,
        section: wasmparser::TypeSectionReader<'_>,
    ) -> Reencoded {
        self.types = section.count();
        reencode::utils::parse_type_section(self, into, section)?;
        into.ty().function([], []);
        Ok(())
    }

    fn parse_function_section(
        &mut self,
        into: &mut FunctionSection,
        section: wasmparser::FunctionSectionReader<'_>,
    ) -> Reencoded {
        self.functions = FUNCTIONS.len() as u32 + section.count();
        reencode::utils::parse_function_section(self, into, section)?;
        into.function(self.types);
        Ok(())
    }

    fn parse_export(
        &mut self,
        into: &mut ExportSection,
        export: wasmparser::Export<'_>,
    ) -> Reencoded {
        if export.name == "main" {
            self.main = export.index;
            into.export("_start", ExportKind::Func, self.functions);
        }
        reencode::utils::parse_export(self, into, export)
    }

    fn parse_code_section(
        &mut self,
        into: &mut CodeSection,
        section: wasmparser::CodeSectionReader<'_>,
    ) -> Reencoded {
        reencode::utils::parse_code_section(self, into, section)?;
        into.function(&start(self.main));
        Ok(())
    }
}

/// `_start`: calls `main` several times, each time with the state that the previous call left.
/// Stores the results in memory, then writes the memory out.
fn start(main: u32) -> Function {
    const ROUND: u32 = 5;
    const PLACE: u32 = 6;
    use ValType::{F32, F64, I32, I64, V128};
    let mut body = Function::new([I32, I64, F32, F64, V128, I32, I32].map(|ty| (1, ty)));
    let at = |offset| MemArg {
        offset,
        align: 0,
        target: MemArgTarget::Memory(0),
        ordering: None,
    };
    let mut code = body.instructions();
    code.loop_(BlockType::Empty);
    code.call(main)
        .local_set(4)
        .local_set(3)
        .local_set(2)
        .local_set(1)
        .local_set(0);
    // The results of each round take 40 bytes, after the vector and the count of `fd_write`.
    code.local_get(ROUND)
        .i32_const(40)
        .i32_mul()
        .local_set(PLACE);
    code.local_get(PLACE)
        .local_get(0)
        .i32_store(at(16))
        .local_get(PLACE)
        .local_get(1)
        .i64_store(at(20));
    code.local_get(PLACE)
        .local_get(2)
        .f32_store(at(28))
        .local_get(PLACE)
        .local_get(3)
        .f64_store(at(32));
    code.local_get(PLACE).local_get(4).v128_store(at(40));
    code.local_get(ROUND)
        .i32_const(1)
        .i32_add()
        .local_tee(ROUND)
        .i32_const(ROUNDS)
        .i32_lt_u()
        .br_if(0)
        .end();
    code.i32_const(0)
        .i32_const(0)
        .i32_store(at(0))
        .i32_const(0)
        .i32_const(SHOWN_BYTES)
        .i32_store(at(4));
    code.i32_const(1)
        .i32_const(0)
        .i32_const(1)
        .i32_const(8)
        .call(FD_WRITE)
        .drop()
        .end();
    body
}

/// How a module ended on one backend.
#[derive(Debug, PartialEq)]
enum End {
    Outcome(Outcome),
    /// No outcome, because the possible depth of the stack depends on the machine.
    Stack,
    /// The module was rejected as a program, for this reason.
    Refused(String),
}

fn end(engine: &Engine, seed: u64, wasm: &[u8]) -> End {
    let mut task = Task {
        args: vec!["one".into()],
        stdin: b"some input".to_vec().into(),
        ..task()
    };
    task.limits.fuel = Fuel(FUEL);
    let run = engine
        .load(BlobId::of(wasm), &|_| Ok(wasm.to_vec()))
        .map_err(Failure::from)
        .and_then(|program| with_large_stack(|| engine.run(&program, task, Contents::default())));
    match run {
        Ok(run) => End::Outcome(run.outcome),
        Err(Failure::StackExhausted) => End::Stack,
        Err(Failure::Load(LoadError::Program(error))) => End::Refused(error.to_string()),
        Err(failure) => panic!("seed {seed}: {failure}"),
    }
}

/// How many modules had which end.
#[derive(Debug, Default)]
struct Tally {
    modules: usize,
    exit_zero: usize,
    exit_other: usize,
    trap: usize,
    out_of_fuel: usize,
    output_limit: usize,
    no_outcome: usize,
    refused: usize,
    /// Modules whose generated code used more than [`BUSY_FUEL`].
    busy: usize,
    fuel: u64,
}

impl Tally {
    fn add(&mut self, end: &End) {
        self.modules += 1;
        match end {
            End::Stack => self.no_outcome += 1,
            End::Refused(_) => self.refused += 1,
            End::Outcome(outcome) => {
                let shown =
                    outcome.exit == Exit::Code(0) && outcome.stdout.len >= SHOWN_BYTES as u64;
                let fuel = outcome
                    .fuel
                    .0
                    .saturating_sub(START_FUEL + if shown { SHOWING_FUEL } else { 0 });
                self.fuel += fuel;
                self.busy += usize::from(fuel > BUSY_FUEL);
                *match outcome.exit {
                    Exit::Code(0) => &mut self.exit_zero,
                    Exit::Code(_) => &mut self.exit_other,
                    Exit::Trap => &mut self.trap,
                    Exit::OutOfFuel => &mut self.out_of_fuel,
                    Exit::OutputLimit => &mut self.output_limit,
                } += 1;
            }
        }
    }
}

/// Compares both backends on the modules of these seeds.
fn compare(seeds: Range<u64>) -> Tally {
    let mut tally = Tally::default();
    for seed in seeds {
        let wasm = command(seed);
        let compiled = end(&ENGINE, seed, &wasm);
        let interpreted = end(&PULLEY, seed, &wasm);
        if compiled == End::Stack || interpreted == End::Stack {
            tally.add(&End::Stack);
        } else {
            assert_eq!(compiled, interpreted, "seed {seed}");
            tally.add(&compiled);
        }
    }
    tally
}

/// Compares both backends, and prints the result directly, because the test harness hides what
/// passing tests print.
fn assert_equal(seeds: Range<u64>) {
    let modules = (seeds.end - seeds.start) as usize;
    let tally = compare(seeds);
    writeln!(std::io::stderr(), "generated modules: {tally:?}").expect("standard error is open");
    assert_eq!(tally.modules, modules);
    // The number of busy modules is a lower bound: most pay less for their tables than is
    // subtracted here.
    assert!(tally.busy * 5 > modules * 2, "too few modules do real work");
    assert!(
        tally.exit_zero * 10 > modules
            && tally.trap * 20 > modules
            && tally.out_of_fuel * 50 > modules,
        "{tally:?}"
    );
}

#[test]
fn generated_modules_end_as_recorded() {
    let mut results = Results::default();
    for seed in (100..200).chain(SEED_OF_JUMPS + 100..SEED_OF_JUMPS + 150) {
        let wasm = command(seed);
        if let End::Outcome(outcome) = end(&ENGINE, seed, &wasm) {
            results.add(&seed.to_string(), &wasm, summary(&outcome));
        }
    }
    results.assert_recorded("generated", ENGINE.profile());
}

#[test]
fn a_hundred_generated_modules_end_alike_on_both_backends() {
    assert_equal(0..100);
}

/// Exceptions end many of these early, so this does not ask how many end in which way.
fn assert_equal_with_exceptions(modules: u64) {
    let tally = compare(SEED_OF_JUMPS..SEED_OF_JUMPS + modules);
    assert!(tally.trap > 0 && tally.refused == 0, "{tally:?}");
}

#[test]
fn a_hundred_modules_with_exceptions_end_alike_on_both_backends() {
    assert_equal_with_exceptions(100);
}

#[test]
#[ignore = "takes a minute: `just long generated`"]
fn three_hundred_modules_with_exceptions_end_alike_on_both_backends() {
    assert_equal_with_exceptions(300);
}

#[test]
#[ignore = "takes some minutes: `just long generated`"]
fn ten_thousand_generated_modules_end_alike_on_both_backends() {
    assert_equal(1_000..11_000);
}
