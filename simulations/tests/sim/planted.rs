//! A checker that never finds anything may be blind. Each planted bug must be found by its checker.

use crate::{passes, run};
use pocketmesh_sim::{Plant, checkers::Checkers};

/// The scenario in which the bug shows.
fn scenario_for(plant: Plant) -> &'static str {
    match plant.found_by() {
        "windows" => "planted-windows",
        "delivered" => "campaign",
        "service" => "credit-crowd",
        "budget" => "inflating",
        "exposure" => "planted-credit",
        "reductions" => "reduction",
        "meters" => "relay-mixed",
        "restores" => "restores",
        "kept" => "unfetched",
        "consent" => "fleet-native",
        "fleets" => "fleet-thief",
        "stragglers" => "stragglers",
        _ => "planted",
    }
}

#[test]
fn every_planted_bug_is_found_by_its_checker() {
    for &plant in Plant::ALL {
        let found = (1..=3).any(|seed| {
            let report = run(scenario_for(plant), seed, Some(plant));
            report.violations_by_checker.contains_key(plant.found_by())
        });
        assert!(
            found,
            "`{}` is not found by `{}`",
            plant.name(),
            plant.found_by()
        );
    }
}

#[test]
fn the_same_scenarios_pass_without_a_bug() {
    for seed in 1..=3 {
        passes("planted", seed);
        passes("reduction", seed);
        passes("relay", seed);
        passes("relay-mixed", seed);
        passes("exit", seed);
    }
    passes("planted-windows", 1);
    passes("planted-credit", 1);
    passes("credit-crowd", 1);
    passes("inflating", 1);
    passes("fleet-thief", 1);
    passes("fleet-native", 1);
    passes("unfetched", 1);
    passes("stragglers", 1);
}

#[test]
fn every_checker_has_a_planted_bug() {
    let blind: Vec<&str> = Checkers::names()
        .into_iter()
        .filter(|name| Plant::ALL.iter().all(|plant| plant.found_by() != *name))
        .collect();
    assert!(blind.is_empty(), "{blind:?}");
}
