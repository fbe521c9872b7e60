//! What a job gains over its owner's laptop alone. All times are virtual.

use crate::passes;
use pocketmesh_sim::speedup::{self, Relation, Scene, Variation};

#[track_caller]
fn assert_speedup(scene: Scene, least: f64) {
    let found = speedup::mean(&scene, 1).expect("the job ends");
    assert!(found >= least, "{found} in {scene:?}");
}

#[test]
fn no_mesh_of_honest_devices_delays_a_job_and_most_forecasts_are_good() {
    let survey = speedup::Survey::of(1..=60, |line| println!("{line}")).unwrap();
    assert!(survey.has_passed(), "{survey:?}");
}

#[test]
fn nobody_is_hired_whose_results_would_all_be_run_again() {
    let timing = Scene::plain(Relation::Room, 20, 20, 30).run(1).unwrap();
    assert_eq!(timing.runs, [20, 0]);
}

#[test]
fn an_idle_requester_does_not_wait_for_its_own_upload() {
    for relation in [Relation::Strangers, Relation::Room, Relation::Fleet] {
        let scene = Scene {
            is_on_dsl: true,
            shared_bytes: 30_000_000,
            ..Scene::plain(relation, 5, 500, 1)
        };
        assert_speedup(scene, 0.95);
    }
}

#[test]
fn no_long_task_waits_in_a_queue_beside_an_idle_device() {
    // One round instead of five.
    assert_speedup(Scene::plain(Relation::Fleet, 20, 20, 30), 4.5);
}

#[test]
fn a_room_pays_for_one_sample_in_a_job_of_an_hour() {
    assert_speedup(Scene::plain(Relation::Room, 20, 1_000, 30), 2.0);
}

#[test]
fn a_room_that_is_assumed_to_be_honest_is_hardly_audited() {
    let scene = Scene {
        saboteurs: Some(0.0),
        ..Scene::plain(Relation::Room, 20, 1_000, 30)
    };
    assert_speedup(scene, 5.0);
}

#[test]
fn a_room_keeps_its_pool_when_idle_workers_leave() {
    assert_speedup(Scene::plain(Relation::Room, 20, 1_000, 600), 2.0);
}

/// The least speed-ups of a job on 5, 20 and 100 computers.
#[track_caller]
fn assert_row(variation: Variation, (tasks, seeds): (u32, u64), row: [f64; 3]) {
    for (workers, least) in [5, 20, 100].into_iter().zip(row) {
        let scene = variation.of(Scene::plain(Relation::Strangers, workers, tasks, 30));
        let found = speedup::mean(&scene, seeds).expect("it ends");
        println!("{tasks} on {workers}, {variation:?}: {found:.2}");
        assert!(found >= least, "{found} in {scene:?}");
    }
}

#[test]
fn more_workers_end_a_job_sooner() {
    let plain = Variation::default();
    assert_row(plain, (20, 5), [1.0, 1.2, 1.4]);
    assert_row(plain, (100, 5), [1.5, 2.8, 4.8]);
    assert_row(plain, (1_000, 1), [2.1, 5.5, 18.0]);
}

#[test]
fn as_many_phones_cost_a_small_job_little_and_help_a_larger_one() {
    let (phones, merged) = (true, false);
    assert_row(Variation { phones, merged }, (100, 5), [1.5, 2.3, 4.2]);
    assert_row(Variation { phones, merged }, (1_000, 1), [2.3, 6.0, 17.0]);
}

/// What a merged job gains at the default risk, with so many seeds for 100 and for 1,000 tasks.
fn assert_merged_rows([of_small, of_large]: [u64; 2]) {
    let merged = Variation {
        merged: true,
        ..Variation::default()
    };
    assert_row(merged, (100, of_small), [1.35, 2.43, 4.32]);
    assert_row(merged, (1_000, of_large), [1.44, 2.97, 9.54]);
}

#[test]
fn a_job_whose_every_result_is_checked_still_gains() {
    assert_merged_rows([3, 1]);
}

#[test]
#[ignore = "a long form: `just long simulations`"]
fn a_job_whose_every_result_is_checked_gains_with_many_seeds() {
    assert_merged_rows([20, 20]);
}

#[test]
fn neither_phones_nor_many_keys_at_one_address_take_the_gain_of_ten_computers() {
    for (phones, crowd, least) in [(1, 0, 2.55), (10, 0, 2.55), (0, 32, 2.9)] {
        let scene = Scene {
            phones,
            crowd,
            ..Scene::plain(Relation::Strangers, 10 + phones, 211, 10)
        };
        let found = speedup::mean(&scene, 5).unwrap();
        println!("{phones} phones, {crowd} keys: {found:.2}");
        assert!(found >= least, "{found} in {scene:?}");
    }
}

#[test]
fn cheats_with_endless_keys_do_not_delay_a_job() {
    for seed in 1..=3 {
        assert!(passes("cross-checks", seed).figure("windows_voided_drawn") > 10.0);
    }
}

/// The speed-up of the best schedule. A phone's slot ends a task in every fourth round.
fn ideal(scene: &Scene) -> f64 {
    let fast = 4 + 2 * (scene.workers - scene.phones);
    let done = |rounds: u32| rounds * fast + rounds / 4 * 2 * scene.phones;
    let rounds = (1..=scene.tasks).find(|&rounds| done(rounds) >= scene.tasks);
    f64::from(scene.tasks / 4) / f64::from(rounds.expect("each round ends a task"))
}

#[test]
fn trusted_workers_come_close_to_the_best_schedule() {
    for relation in [Relation::Trusted, Relation::TrustedRoom] {
        for tasks in [20, 100, 1_000] {
            for workers in [5, 20, 100] {
                for (phones, least) in [(0, 0.9), (workers / 2, 0.8)] {
                    let scene = Scene {
                        phones,
                        ..Scene::plain(relation, workers, tasks, 30)
                    };
                    let timing = scene.run(1).unwrap();
                    let share = timing.speedup() / ideal(&scene);
                    println!(
                        "{tasks} on {workers}, {phones} phones: {share:.2} {:?}",
                        timing.runs
                    );
                    assert!(share >= least, "{timing:?} in {scene:?}");
                }
            }
        }
    }
}

#[test]
fn no_mesh_of_trusted_devices_delays_a_job() {
    for seed in 1..=30 {
        let scene = Scene {
            relation: Relation::Trusted,
            ..Scene::random(seed)
        };
        let timing = scene.run(seed).unwrap();
        assert!(!timing.is_delayed(), "{seed}: {timing:?} in {scene:?}");
    }
}
