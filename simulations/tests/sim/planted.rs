//! A checker that never finds anything may be blind. Each planted bug must be found by its checker.

use crate::{assert_no_violation, passes, rentals, scenario};
use pocketmesh_sim::{Plant, World, checkers::Checkers, churn::YEAR};

/// The scenarios of which an ordinary run has only the first third.
const LONG: [&str; 2] = ["planted-windows", "credit-crowd"];

/// The scenario in which the bug shows.
fn scenario_for(plant: Plant) -> &'static str {
    match plant.found_by() {
        "windows" => "planted-windows",
        "cross-checks" => "cross-checks-faults",
        "cliques" => "cliques",
        "delivered" => "campaign",
        "shares" => "support",
        "budget" => "inflating",
        "exposure" => "planted-credit",
        "reductions" => "reduction",
        "meters" if plant == Plant::TabsForgotten => "services",
        "meters" => "relay",
        "restores" => "restores",
        "kept" => "unfetched",
        "consent" => "fleet-native",
        "trust" => "colleagues",
        "fleets" => "fleet-thief",
        "stragglers" => "stragglers",
        _ => "planted",
    }
}

fn is_found(plant: Plant, seed: u64) -> bool {
    let checker = plant.found_by();
    match plant {
        // These take months to show.
        Plant::ChallengesPass | Plant::AckedEarly | Plant::ClocksRace => {
            rentals::live(12, YEAR / 2, seed, Some(plant))
                .checkers
                .has_found(checker)
        }
        _ => World::new(scenario(scenario_for(plant)), seed, Some(plant)).run_until_found(checker),
    }
}

#[test]
fn every_planted_bug_is_found_by_its_checker() {
    let mut missed = Plant::ALL.to_vec();
    // This bug needs a crash right after a restore, which only a third of the seeds have.
    let seeds = |plant| if plant == Plant::ForfeitsLost { 12 } else { 3 };
    missed.retain(|&plant| !(1..=seeds(plant)).any(|seed| is_found(plant, seed)));
    assert_eq!(missed, []);
}

fn pass_with(seed: u64) {
    for name in [
        "planted",
        "cross-checks-faults",
        "reduction",
        "relay",
        "exit",
        "services",
    ] {
        passes(name, seed);
    }
}

#[test]
#[ignore = "a long form: `just long simulations`"]
fn the_same_scenarios_pass_in_full_and_with_further_seeds() {
    for name in LONG {
        passes(name, 1);
    }
    (2..=3).for_each(pass_with);
}

#[test]
fn the_long_scenarios_begin_without_a_violation() {
    for name in LONG {
        let mut plan = scenario(name);
        plan.phases[0].seconds /= 3;
        let mut world = World::new(plan, 1, None);
        world.run();
        assert_no_violation(&world);
    }
}

/// `figures.rs` and `restores.rs` run those that are missing here.
#[test]
fn the_same_scenarios_pass_without_a_bug() {
    pass_with(1);
    passes("planted-credit", 1);
    passes("fleet-thief", 1);
    passes("fleet-native", 1);
    passes("colleagues", 1);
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
