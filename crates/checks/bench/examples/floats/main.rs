//! Measures what exact floats cost: `just long floats-speed`. specs/protocol/floats.md §6.
//!
//! Runs each function that the given modules export on five engines in turn, and prints the medians
//! of its processor time relative to the plain engine. It configures the engines itself, because
//! the crate has no profile without fuel.
//!
//! With `--tiny` in place of the model, it runs one round of the functions that need none.
#![expect(clippy::print_stdout, reason = "it prints what it measures")]

use pocketmesh_sandbox::processor_time;
use pocketmesh_types::limits::WASM_PAGE_BYTES;
use std::time::Duration;
use wasmtime::{Config, Engine, Instance, Module, Result, Store, Val};

const ROUNDS: usize = 9;

#[derive(Clone, Copy, PartialEq)]
enum Nans {
    Raw,
    Eager,
    Lazy,
}

/// A label, whether the engine counts fuel, and its NaNs.
const ENGINES: [(&str, bool, Nans); 5] = [
    ("plain", false, Nans::Raw),
    ("fuel", true, Nans::Raw),
    ("pass", false, Nans::Lazy),
    ("det-1", true, Nans::Eager),
    ("det-2", true, Nans::Lazy),
];

fn main() -> Result<()> {
    let mut args = std::env::args().skip(1);
    let first = args
        .next()
        .expect("the model's file or --tiny, then modules");
    let is_tiny = first == "--tiny";
    let model = if is_tiny {
        Vec::new()
    } else {
        std::fs::read(first)?
    };
    let rounds = if is_tiny { 1 } else { ROUNDS };
    for path in args {
        let wasm = std::fs::read(&path)?;
        print!("{path}\n{:12}", "");
        let mut modules = Vec::new();
        for (label, fuel, nans) in ENGINES {
            print!("{label:>8}");
            modules.push(compile(&wasm, fuel, nans)?);
        }
        println!();
        for export in modules[0].exports() {
            if let Some(kernel) = export.ty().func()
                && (!is_tiny || kernel.params().len() == 0)
            {
                measure(&modules, export.name(), &model, rounds)?;
            }
        }
    }
    Ok(())
}

fn compile(wasm: &[u8], fuel: bool, nans: Nans) -> Result<Module> {
    let mut config = Config::new();
    config
        .consume_fuel(fuel)
        .cranelift_nan_canonicalization(nans == Nans::Eager);
    let engine = Engine::new(&config)?;
    match nans {
        Nans::Lazy => Module::new(&engine, pocketmesh_floats::canonicalise(wasm)?),
        Nans::Raw | Nans::Eager => Module::new(&engine, wasm),
    }
}

fn measure(modules: &[Module], name: &str, model: &[u8], rounds: usize) -> Result<()> {
    let mut ratios = vec![Vec::new(); modules.len()];
    for _ in 0..rounds {
        let (expected, plain) = run(&modules[0], name, model)?;
        // The plain engine runs again, so its column shows the noise.
        for (module, ratios) in modules.iter().zip(&mut ratios) {
            let (result, time) = run(module, name, model)?;
            assert_eq!(result, expected, "{name}");
            ratios.push(time.div_duration_f64(plain));
        }
    }
    print!("{name:12}");
    for mut ratios in ratios {
        ratios.sort_by(f64::total_cmp);
        print!("{:8.2}", ratios[rounds / 2]);
    }
    println!();
    Ok(())
}

fn run(module: &Module, name: &str, model: &[u8]) -> Result<(f32, Duration)> {
    let mut store = Store::new(module.engine(), ());
    if module.engine().get_consume_fuel() {
        store.set_fuel(u64::MAX)?;
    }
    let instance = Instance::new(&mut store, module, &[])?;
    let kernel = instance.get_func(&mut store, name).expect("an export");
    let mut params = Vec::new();
    // A kernel with parameters takes the address and the length of the model.
    if kernel.ty(&store).params().len() > 0 {
        let memory = instance.get_memory(&mut store, "memory").expect("a memory");
        let at = memory.data_size(&store);
        memory.grow(&mut store, (model.len() as u64).div_ceil(WASM_PAGE_BYTES))?;
        memory.write(&mut store, at, model)?;
        params.extend([Val::I32(at as i32), Val::I32(model.len() as i32)]);
    }
    let mut results = [Val::F32(0)];
    let start = processor_time();
    kernel.call(&mut store, &params, &mut results)?;
    Ok((results[0].unwrap_f32(), processor_time() - start))
}
