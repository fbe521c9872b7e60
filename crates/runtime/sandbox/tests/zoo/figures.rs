//! Measures how late endless animals are stopped, and which animals get the most time for their
//! fuel.
//!
//! The first depends on the machine and its load. The second is processor time relative to ordinary
//! code in the same run, which hardly depends on them. No program may take more than
//! [`PRICE_RATIO_MAX`] times as long for its fuel.

use crate::animal::{Animal, End, Expect, MODEST};
use crate::expensive;
use crate::harness::Harness;
use crate::resident;
use pocketmesh_types::job::TaskLimits;
use std::time::Duration;

/// How often each animal runs.
const ROUNDS: usize = 3;

/// How many times as long as ordinary code a program may take for its fuel, unless it
/// [is measured by workers](expensive::is_measured_by_workers).
const PRICE_RATIO_MAX: f64 = 20.0;

/// Prints the measurements. Returns whether fuel costs are roughly proportional to time.
pub fn print(animals: &[Animal], harness: &Harness) -> bool {
    let is_fair = print_prices(animals, harness);
    print_lateness(animals, harness);
    let bombs = animals
        .iter()
        .filter(|animal| matches!(animal.expect, Expect::UnlessTooExpensive(_)));
    print_compilers(
        bombs.map(|animal| (animal.name.clone(), animal.programs().remove(0))),
        harness,
    );
    is_fair
}

fn print_lateness(animals: &[Animal], harness: &Harness) {
    let mut late = Vec::new();
    for animal in animals
        .iter()
        .filter(|animal| matches!(animal.expect, Expect::Always(End::WallClock)))
    {
        let limit = Duration::from_millis(animal.limits.wall_ms);
        late.extend(
            times(animal, harness)
                .into_iter()
                .map(|took| (took.saturating_sub(limit), animal.name.as_str())),
        );
    }
    late.sort_unstable();
    println!(
        "\n{} tasks past their time limit, milliseconds until the executor told so:",
        late.len()
    );
    for (label, share) in [("p50", 50), ("p99", 99), ("max", 100)] {
        if let Some((time, name)) = late.get(late.len().saturating_sub(1) * share / 100) {
            println!("{label} {:8.1}   {name}", time.as_secs_f64() * 1e3);
        }
    }
}

fn print_prices(animals: &[Animal], harness: &Harness) -> bool {
    let long = |animal: &&Animal| {
        let compiles = matches!(animal.expect, Expect::Always(_));
        compiles && animal.limits.fuel >= MODEST.fuel && animal.limits.wall_ms == MODEST.wall_ms
    };
    let usual =
        per_fuel(&expensive::ordinary(), harness).expect("ordinary code comes to an outcome");
    println!(
        "nanoseconds of processor time for a unit of fuel, and how many times those of ordinary \
         code ({usual:.3}):"
    );
    let mut is_fair = true;
    for animal in animals.iter().filter(long) {
        let Some(nanos) = per_fuel(animal, harness) else {
            continue;
        };
        let times = nanos / usual;
        println!("{nanos:8.2} {times:7.1}   {}", animal.name);
        is_fair &= times <= PRICE_RATIO_MAX || expensive::is_measured_by_workers(&animal.name);
    }
    is_fair
}

/// Prints how long it takes to compile these programs, and the peak memory of all processes so far.
pub fn print_compilers(programs: impl Iterator<Item = (String, Vec<u8>)>, harness: &Harness) {
    println!("\nseconds to compile and start, and the most memory of any process so far in MiB:");
    for (name, wasm) in programs {
        let run = harness.run(
            wasm.into(),
            TaskLimits {
                memory: 4 << 30,
                ..MODEST
            },
        );
        let most = resident::of_children() >> 20;
        let end = End::of(&run.result);
        println!("{:8.2} {most:6}   {name} {end:?}", run.took.as_secs_f64());
    }
}

/// A program must burn this much fuel for its time to be meaningful.
const MEASURED_FUEL: u64 = 10_000_000;

/// Nanoseconds per unit of fuel, the best of all rounds; `None` if the program burns too little.
fn per_fuel(animal: &Animal, harness: &Harness) -> Option<f64> {
    let programs = animal.programs();
    let rounds = std::iter::repeat_n(&programs[0], ROUNDS);
    let results = rounds.map_while(|wasm| {
        harness
            .run(wasm.as_slice().into(), animal.limits)
            .result
            .ok()
    });
    let measured = results.filter(|executed| executed.outcome.fuel.0 >= MEASURED_FUEL);
    measured
        .map(|executed| executed.took.as_nanos() as f64 / executed.outcome.fuel.0 as f64)
        .min_by(f64::total_cmp)
}

fn times(animal: &Animal, harness: &Harness) -> Vec<Duration> {
    let programs = animal.programs();
    let visits = std::iter::repeat_n(&programs, ROUNDS).flatten();
    // The first run also compiles the program.
    programs
        .iter()
        .for_each(|wasm| drop(harness.run(wasm.as_slice().into(), animal.limits)));
    let timed = visits.map(|wasm| {
        // If the executor had to be killed, this starts a new one.
        harness.check_executor();
        harness.run(wasm.as_slice().into(), animal.limits).took
    });
    timed.collect()
}
