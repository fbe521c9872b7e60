//! Random histories of one locker, on the real locker, keeper and protocol code in paused time.
//! After each step, the devices and the keepers' disks are compared with a model of the files.
//!
//! `HISTORIES` sets their number, `HISTORIES_FROM` the first seed, and `HISTORIES_LENGTH` the random
//! episodes of each. A seed decides the steps, the ids of packs, and which requests are late.
#![cfg(test)]

pub mod daemon;
pub mod disks;
mod model;
pub mod owner;
mod steps;
mod world;

use steps::Step::{
    self, Check, Clock, Confirm, Flip, FlipCommit, Leave, Lose, Put, Race, Rehearse, Remove,
    Replace, Restore, Rewind, Start, Stop, Switch, Twin, Wipe,
};
use world::World;

fn runtime() -> tokio::runtime::Runtime {
    pocketmesh_io::simulate_on_this_thread();
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
}

/// Returns the first broken promise, with the steps that led to it.
fn run_seeded(seed: u64, chosen: usize, steps: &[Step]) -> Result<(), String> {
    runtime().block_on(async {
        let mut world = World::new(seed, chosen).await;
        let mut outcome = Ok(());
        for (at, &step) in steps.iter().enumerate() {
            if let Err(fault) = world.take(step).await {
                outcome = Err(format!(
                    "{fault}, with {chosen} keepers after {:?}",
                    &steps[..=at]
                ));
                break;
            }
        }
        world.end().await;
        outcome
    })
}

fn run(chosen: usize, steps: &[Step]) -> Result<(), String> {
    run_seeded(0, chosen, steps)
}

pub fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

#[test]
fn random_histories_lose_no_acknowledged_version_and_claim_no_more_than_the_disks_hold() {
    let first = setting("HISTORIES_FROM", 0);
    let mut failures = 0;
    for seed in first..first + setting("HISTORIES", 30) {
        let (chosen, steps) = steps::draw(seed, setting("HISTORIES_LENGTH", 6));
        if let Err(fault) = run_seeded(seed, chosen, &steps) {
            println!("HISTORIES=1 HISTORIES_FROM={seed}: {fault}");
            failures += 1;
        }
    }
    assert_eq!(failures, 0);
}

#[test]
fn nothing_is_called_safe_after_all_keepers_were_wiped() {
    run(3, &[Put(0), Wipe(0), Wipe(1), Wipe(2), Confirm]).unwrap();
}

#[test]
fn a_restore_from_a_stale_keeper_erases_nothing() {
    let missed = [Put(0), Stop(0), Put(1), Stop(1), Stop(2), Lose];
    let forked = [Start(0), Start(3), Start(4), Restore, Replace, Put(2)];
    let merged = [Start(1), Start(2), Check, Stop(1), Stop(2), Rehearse];
    run(3, &[missed, forked, merged].concat()).unwrap();
}

#[test]
fn two_copies_of_a_data_folder_lose_no_put() {
    run(
        3,
        &[Put(0), Twin, Race(1, 2), Race(0, 0), Switch, Check, Restore],
    )
    .unwrap();
}

#[test]
fn a_check_repairs_copies_that_are_all_damaged() {
    run(
        3,
        &[
            Put(0),
            Flip {
                version: 0,
                keepers: 0b111,
            },
            Check,
        ],
    )
    .unwrap();
}

#[test]
fn a_removed_file_moves_to_the_successors_of_its_keeper() {
    run(
        1,
        &[
            Put(0),
            Remove(0),
            Start(1),
            Start(2),
            Start(3),
            Leave(0),
            Check,
            Check,
        ],
    )
    .unwrap();
}

#[test]
fn a_restore_of_an_earlier_time_has_all_that_was_safe_then() {
    run(3, &[Put(0), Put(1), Rewind]).unwrap();
}

/// With some seeds, one copy displaces the other's safe head without having heard of it.
#[test]
fn a_restore_of_an_earlier_time_has_both_histories_of_that_time() {
    for seed in 0..16 {
        run_seeded(seed, 1, &[Put(0), Twin, Race(1, 2), Rewind]).unwrap();
    }
}

#[test]
fn a_wrong_clock_neither_reorders_nor_expires_versions() {
    run(
        3,
        &[
            Put(0),
            Clock(365),
            Put(0),
            Clock(0),
            Put(0),
            Clock(-365),
            Put(0),
            Check,
        ],
    )
    .unwrap();
}

#[test]
fn a_check_replaces_a_damaged_commit() {
    runtime().block_on(async {
        let mut world = World::new(0, 1).await;
        for (step, has_damage) in [(Put(0), false), (FlipCommit(0), true), (Check, false)] {
            world.take(step).await.unwrap();
            assert_eq!(world.has_damage(), has_damage, "{step:?}");
        }
        world.end().await;
    });
}
