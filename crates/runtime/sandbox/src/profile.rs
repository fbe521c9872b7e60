//! The profile `det-2`: everything besides the task that an outcome depends on.
//!
//! One list both configures the engine and names the profile. Two peers with equal profiles get
//! equal outcomes from equal tasks.
//!
//! The backend is not part of the profile. Cranelift and Pulley share the front end that counts
//! fuel, and both follow the WebAssembly specification to the bit (`tests/sandbox` compares them).
//! Pooling, caches and deadlines are not part of it either.
//!
//! `det-3` adds kernels, and `det-4` clocks that differ between tasks. [Their ids](ProfileId::newest)
//! follow from this one.

use crate::engine::Config;
use crate::{limiter, shape, snapshot, trap, wasi};
use pocketmesh_types::{Hash, Outcome, ProfileId, limits};
use std::num::NonZeroUsize;
use wasmtime::{
    Collector, Enabled, InstanceAllocationStrategy, Module, OperatorCost, PoolingAllocationConfig,
};

/// The engine's version. A test keeps this equal to `Cargo.lock`.
pub const ENGINE_VERSION: &str = "48.0.12";

/// The version whose outcomes define the profile. Another one may run it as long as it gives the
/// outcomes and the fuel in `tests/recorded`.
const REFERENCE_ENGINE: &str = "48.0.8";

/// The limit on a program when the profile got its id. A higher limit admits more programs and
/// changes no outcome, so the id stays.
const REFERENCE_PROGRAM_BYTES: u64 = 64 << 20;

/// Native stack for WebAssembly frames. It is deep enough for parsers and interpreters, and half of
/// the smallest thread stack that [`Engine::run`](crate::Engine::run) may be called on.
pub(crate) const WASM_STACK_BYTES: usize = 2 << 20;

/// How WebAssembly is executed. This changes the speed, but neither fuel nor results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// Compiled to machine code.
    Cranelift,
    /// Interpreted, 10 to 35 times slower. For systems that forbid generating machine code, and
    /// processors that Cranelift does not support.
    Pulley,
}

type Switch = fn(&mut wasmtime::Config, bool) -> &mut wasmtime::Config;

/// Every WebAssembly proposal that the engine can switch.
///
/// A proposal is on if `wasm32-wasip1` compilers emit it. It is off if it is not deterministic
/// (threads, relaxed SIMD), needs a garbage collector (GC), or is not needed by WASI commands yet.
///
/// `gc-support` is on because exceptions are objects to the engine. It also allows references to
/// host objects, but no host function returns one.
const FEATURES: [(&str, Switch, bool); 17] = [
    ("bulk-memory", wasmtime::Config::wasm_bulk_memory, true),
    ("multi-value", wasmtime::Config::wasm_multi_value, true),
    (
        "reference-types",
        wasmtime::Config::wasm_reference_types,
        true,
    ),
    ("simd128", wasmtime::Config::wasm_simd, true),
    (
        "extended-const",
        wasmtime::Config::wasm_extended_const,
        true,
    ),
    ("relaxed-simd", wasmtime::Config::wasm_relaxed_simd, false),
    ("threads", wasmtime::Config::wasm_threads, false),
    (
        "shared-everything-threads",
        wasmtime::Config::wasm_shared_everything_threads,
        false,
    ),
    ("gc", wasmtime::Config::wasm_gc, false),
    ("gc-support", wasmtime::Config::gc_support, true),
    (
        "function-references",
        wasmtime::Config::wasm_function_references,
        false,
    ),
    ("exceptions", wasmtime::Config::wasm_exceptions, true),
    ("tail-call", wasmtime::Config::wasm_tail_call, true),
    ("multi-memory", wasmtime::Config::wasm_multi_memory, false),
    ("memory64", wasmtime::Config::wasm_memory64, false),
    (
        "custom-page-sizes",
        wasmtime::Config::wasm_custom_page_sizes,
        false,
    ),
    (
        "wide-arithmetic",
        wasmtime::Config::wasm_wide_arithmetic,
        false,
    ),
];

/// Fuel of an integer division or remainder. It takes 10 to 26 cycles, most instructions one or
/// less.
const DIVISION_FUEL: u8 = 8;
/// Fuel of a floating-point division or square root.
const FLOAT_DIVISION_FUEL: u8 = 4;
/// Fuel of other floating-point arithmetic. With subnormal numbers it takes 40 to 50 ns on some
/// processors.
const FLOAT_FUEL: u8 = 2;
/// Fuel of growing a memory or table, successful or not: a call into the engine. The memory itself
/// is charged separately (`limiter.rs`).
const GROW_FUEL: u8 = 100;
/// Fuel of a bulk instruction, besides 1 for each byte or element. It is a call into the engine
/// whatever its length.
const BULK_FUEL: u8 = 50;
/// Fuel of throwing an exception: a call into the engine, which looks for a handler on the stack.
/// Guess.
const THROW_FUEL: u8 = 250;

/// The cost of each instruction. The engine's default is 1, 0 for instructions that generate no
/// code, and 1 per byte or element of bulk instructions. Instructions that are clearly slower cost
/// more.
fn operator_cost() -> OperatorCost {
    OperatorCost {
        I32DivS: DIVISION_FUEL,
        I32DivU: DIVISION_FUEL,
        I32RemS: DIVISION_FUEL,
        I32RemU: DIVISION_FUEL,
        I64DivS: DIVISION_FUEL,
        I64DivU: DIVISION_FUEL,
        I64RemS: DIVISION_FUEL,
        I64RemU: DIVISION_FUEL,
        F32Div: FLOAT_DIVISION_FUEL,
        F64Div: FLOAT_DIVISION_FUEL,
        F32Sqrt: FLOAT_DIVISION_FUEL,
        F64Sqrt: FLOAT_DIVISION_FUEL,
        F32x4Div: FLOAT_DIVISION_FUEL,
        F64x2Div: FLOAT_DIVISION_FUEL,
        F32x4Sqrt: FLOAT_DIVISION_FUEL,
        F64x2Sqrt: FLOAT_DIVISION_FUEL,
        F32Add: FLOAT_FUEL,
        F32Sub: FLOAT_FUEL,
        F32Mul: FLOAT_FUEL,
        F64Add: FLOAT_FUEL,
        F64Sub: FLOAT_FUEL,
        F64Mul: FLOAT_FUEL,
        F32x4Add: FLOAT_FUEL,
        F32x4Sub: FLOAT_FUEL,
        F32x4Mul: FLOAT_FUEL,
        F64x2Add: FLOAT_FUEL,
        F64x2Sub: FLOAT_FUEL,
        F64x2Mul: FLOAT_FUEL,
        F32DemoteF64: FLOAT_FUEL,
        F64PromoteF32: FLOAT_FUEL,
        F32x4DemoteF64x2Zero: FLOAT_FUEL,
        F64x2PromoteLowF32x4: FLOAT_FUEL,
        MemoryGrow: GROW_FUEL,
        TableGrow: GROW_FUEL,
        MemoryInit: BULK_FUEL,
        MemoryCopy: BULK_FUEL,
        MemoryFill: BULK_FUEL,
        TableInit: BULK_FUEL,
        TableCopy: BULK_FUEL,
        TableFill: BULK_FUEL,
        Throw: THROW_FUEL,
        ThrowRef: THROW_FUEL,
        ..OperatorCost::default()
    }
}

/// The profile's id: the hash of every setting that an outcome depends on.
pub fn id() -> ProfileId {
    ProfileId(Hash::of_parts(
        "pocketmesh execution profile 1",
        &[description().as_bytes()],
    ))
}

/// Every setting that an outcome depends on, one per line. Changing one changes the profile's id.
fn description() -> String {
    let mut text = format!(
        "det-2\nengine wasmtime {REFERENCE_ENGINE}\noutcome {}\n",
        Outcome::LAYOUT
    );
    for (name, _, on) in FEATURES {
        text += &format!("{name} {}\n", if on { "on" } else { "off" });
    }
    text += &format!("nan-canonicalization pass {}\n", pocketmesh_floats::VERSION);
    text += "collector none\n";
    text += &format!(
        "fuel default division={DIVISION_FUEL} float={FLOAT_FUEL} \
         float-division={FLOAT_DIVISION_FUEL} "
    );
    text += &format!(
        "grow={GROW_FUEL} memory=1/{} bulk={BULK_FUEL} throw={THROW_FUEL}\n",
        limiter::BYTES_PER_FUEL
    );
    text += &format!("program-bytes {}\n", REFERENCE_PROGRAM_BYTES);
    text += &shape::description();
    text += &format!("warm-up {} keeps=memory\n", snapshot::WARM_UP);
    text += &trap::description();
    text += &format!(
        "tables {} of {} elements\n",
        limiter::TABLES_MAX,
        limiter::TABLE_ELEMENTS_MAX
    );
    text + &wasi::description()
}

/// Compiles a module under the profile. All code that runs must come from here, because the engine
/// itself leaves the bits of a NaN to the processor.
pub(crate) fn compile(engine: &wasmtime::Engine, wasm: &[u8]) -> wasmtime::Result<Module> {
    Module::new(engine, pocketmesh_floats::canonicalise(wasm)?)
}

/// The same for an engine that may be for another processor.
pub(crate) fn precompile(engine: &wasmtime::Engine, wasm: &[u8]) -> wasmtime::Result<Vec<u8>> {
    engine.precompile_module(&pocketmesh_floats::canonicalise(wasm)?)
}

/// The engine's configuration: the profile, and the settings that `config` is free to choose.
pub(crate) fn configure(config: &Config) -> wasmtime::Result<wasmtime::Config> {
    let mut engine = wasmtime::Config::new();
    for (_, switch, on) in FEATURES {
        switch(&mut engine, on);
    }
    // Exceptions keep their memory until the program ends. So it runs out at the same exception on
    // every machine, whatever an optimiser has left on the stack for a collector to find.
    engine.collector(Collector::Null);
    engine.consume_fuel(true).operator_cost(operator_cost());
    engine.max_wasm_stack(WASM_STACK_BYTES);
    // The owner of a failed task learns in which functions it trapped. Programs that end with
    // `proc_exit` pay for that too, with the time of a walk over their stack.
    engine
        .wasm_backtrace_max_frames(NonZeroUsize::new(trap::FUNCTIONS_MAX))
        .generate_address_map(false)
        .native_unwind_info(cfg!(windows));
    engine.epoch_interruption(config.deadline == crate::Deadline::Inside);
    if config.backend == Backend::Pulley {
        engine.target(PULLEY)?;
    }
    if config.scarce_address_space {
        engine.memory_reservation(SCARCE_RESERVATION_BYTES);
    }
    if config.pooling {
        engine.allocation_strategy(InstanceAllocationStrategy::Pooling(pooling(config.slots)));
    }
    Ok(engine)
}

/// Address space that a memory reserves if the system refuses the usual 4 GiB. Every access then
/// needs a bounds check.
const SCARCE_RESERVATION_BYTES: u64 = 64 << 20;

/// How much of a table a slot clears and keeps, instead of returning it to the system.
const KEPT_TABLE_BYTES: usize = 64 << 10;

/// Pulley's name for this machine's word size and byte order.
const PULLEY: &str = match (
    cfg!(target_pointer_width = "64"),
    cfg!(target_endian = "big"),
) {
    (true, false) => "pulley64",
    (true, true) => "pulley64be",
    (false, false) => "pulley32",
    (false, true) => "pulley32be",
};

/// Instance slots for `slots` tasks at once. Each reserves address space for the largest memory
/// that a task may have, so a slot never refuses what the task's limits allow. Exceptions take a
/// second memory.
fn pooling(slots: u32) -> PoolingAllocationConfig {
    let mut pool = PoolingAllocationConfig::new();
    pool.total_core_instances(slots)
        .total_memories(2 * slots)
        .total_tables(slots * limiter::TABLES_MAX)
        .total_gc_heaps(slots)
        .max_memories_per_module(1)
        .max_tables_per_module(limiter::TABLES_MAX)
        .table_elements(limiter::TABLE_ELEMENTS_MAX)
        .max_memory_size(usize::try_from(limits::WASM_MEMORY_BYTES_MAX).unwrap_or(usize::MAX))
        // Checked, but not allocated: far more than the largest allowed program can need.
        .max_core_instance_size(64 << 20)
        .max_unused_warm_slots(slots);
    // All memory returns to the system after a task. Measured: a no-op then takes 26 µs, and 7 µs
    // if the engine scans for written pages and clears only those. But that scan skips pages that
    // the kernel has swapped out or is moving, so the next task would find their bytes.
    pool.pagemap_scan(Enabled::No)
        .table_keep_resident(KEPT_TABLE_BYTES);
    pool
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_engine_is_the_locked_version() {
        let lock = include_str!("../../../../Cargo.lock");
        assert!(lock.contains(&format!(
            "name = \"wasmtime\"\nversion = \"{ENGINE_VERSION}\""
        )));
    }

    #[test]
    fn the_description_names_every_knob_once() {
        let text = description();
        let mut names: Vec<_> = text.lines().map(|line| line.split(' ').next()).collect();
        let count = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), count, "{text}");
    }
}
