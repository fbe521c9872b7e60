//! The grid respects its limits, and notices every planted mistake.

use pocketmesh_protocol::compute::verification::audit::sizing::Ppm;
use pocketmesh_sim::grid::{
    self, Plant, Size,
    cell::{Attacker, Cell, all},
    cross_checks::{self, Cheat, misses_target},
    row::Row,
    table,
};

const SIZE: Size = Size {
    windows: 1_000,
    resamples: 200,
};

fn cells() -> Vec<Cell> {
    all(&[Ppm(50_000), Ppm(200_000)])
        .into_iter()
        .filter(|cell| cell.target().is_some())
        .collect()
}

#[test]
fn error_and_cost_stay_within_the_promised_limits() {
    let rows = grid::run(&cells(), SIZE, 1, 2, None);
    let broken: Vec<String> = rows.iter().flat_map(Row::broken).collect();
    assert!(
        broken.is_empty(),
        "{broken:#?}\n{}",
        table::page(&rows, SIZE, 1)
    );
    let most = rows
        .iter()
        .filter_map(|row| row.found.as_ref())
        .map(|found| found.wrong)
        .max();
    assert!(
        most > Some(0),
        "some saboteurs must get away, or the test shows nothing"
    );
}

#[test]
fn every_planted_mistake_is_noticed() {
    let is_worst = |cell: &Cell| cell.attacker == Attacker::Whitewasher && cell.n() == 1_000;
    let cells: Vec<Cell> = cells().into_iter().filter(is_worst).collect();
    for plant in Plant::ALL {
        let rows = grid::run(&cells, SIZE, 1, 2, Some(plant));
        let broken: Vec<String> = rows.iter().flat_map(Row::broken).collect();
        assert!(!broken.is_empty(), "{plant:?} was not found");
    }
}

#[test]
fn the_number_of_threads_does_not_change_the_results() {
    let cells: Vec<Cell> = cells().into_iter().filter(|cell| cell.n() == 100).collect();
    let found = |threads| {
        grid::row::json(&grid::run(&cells, SIZE, 7, threads, None)).expect("rows are plain")
    };
    assert_eq!(found(1), found(2));
}

#[test]
fn no_cheat_beats_the_tolerance_of_cross_checks() {
    for tasks in cross_checks::TASKS {
        for cheat in Cheat::ALL {
            let error = cross_checks::error(tasks, cheat, 1_000, 1, None);
            assert!(
                error.mean > 0.0 && !misses_target(error),
                "{tasks} {cheat:?}: {error:?}"
            );
        }
    }
}

#[test]
fn every_planted_mistake_of_cross_checks_is_noticed() {
    for plant in cross_checks::Plant::ALL {
        for tasks in cross_checks::TASKS {
            // In a large job, few results have two checkers.
            if plant == cross_checks::Plant::RedrawAll && tasks == 1_000 {
                continue;
            }
            let error = cross_checks::error(tasks, Cheat::Leaving, 2_000, 1, Some(plant));
            assert!(misses_target(error), "{tasks} {plant:?}: {error:?}");
        }
    }
}
