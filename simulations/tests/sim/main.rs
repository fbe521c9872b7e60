//! Tests of the simulator: runs repeat exactly, checkers find planted bugs, and scenarios pass.
//! `answers`, `histories`, `members`, `snapshots` and `studies`
//! drive real parts that the simulator lacks.
#![expect(clippy::print_stdout, reason = "tests print what they measure")]

mod addresses;
mod answers;
mod cliques;
mod edges;
mod favours;
mod figures;
mod grid;
mod histories;
mod members;
mod merit;
mod planted;
mod rentals;
mod repeats;
mod restores;
mod snapshots;
mod speedup;
mod studies;

use pocketmesh_sim::{Plant, Report, Scenario, World, report::RunInfo};

/// Reads a scenario of this crate.
fn scenario(name: &str) -> Scenario {
    let path = format!("{}/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect("the scenario is part of this crate");
    Scenario::parse(&text).expect("every scenario can be read")
}

/// Runs a scenario of this crate.
fn run(name: &str, seed: u64, plant: Option<Plant>) -> Report {
    let mut world = World::new(scenario(name), seed, plant);
    world.run();
    let command = format!(
        "cargo run --release -p pocketmesh-sim -- run simulations/{name}.toml --seed {seed}"
    );
    Report::of(
        &world,
        RunInfo {
            scenario: name.into(),
            command,
            ..RunInfo::default()
        },
    )
}

#[track_caller]
fn assert_no_violation(world: &World) {
    assert_eq!(world.checkers.violations.first, []);
}

/// Runs a scenario that must pass.
fn passes(name: &str, seed: u64) -> Report {
    let report = run(name, seed, None);
    assert!(report.passed(), "{}", report.table());
    report
}
