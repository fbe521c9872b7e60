//! Jobs whose workers check each other. specs/protocol/cross-checks.md.

use crate::{
    auditing::{audited_by, run},
    steps::crashes,
    verification::refuted,
    world::{World, millis, model::Behaviour, seconds},
};
use pocketmesh_protocol::compute::{Record, verification::cross_checks::tolerance::Level};
use pocketmesh_types::{Auditors, Credits, JobSpec, PeerId, Regime};

/// A requester that is too slow to confirm a job, and finds that out before its first result.
fn mesh(seed: u64, workers: usize, liars: &[(usize, Behaviour)]) -> (World, PeerId, Vec<PeerId>) {
    let (mut world, requester, workers) = World::mesh_with(seed, workers, liars);
    world.refit(&workers, seconds(2), 1);
    world.node_mut(requester).speed = seconds(8);
    (world, requester, workers)
}

fn hundred() -> JobSpec {
    audited_by(Auditors::Auto, "middle", 100)
}

fn levels(world: &World, requester: PeerId) -> Vec<Level> {
    let levels = world.records(requester).filter_map(|record| match record {
        Record::Drawn { level, .. } => *level,
        _ => None,
    });
    levels.collect()
}

#[test]
fn own_runs_do_not_grow_with_the_workers_and_each_check_is_paid() {
    for workers in [5, 30] {
        let (mut world, requester, _) = mesh(1, workers, &[]);
        let (id, counts) = run(&mut world, requester, &hundred());
        let view = world.shown(requester, id);
        assert_eq!(view.plan().regime(), Regime::Middle);
        // The job has looked small at first.
        assert!(counts.own_runs <= 20, "{counts:?}");
        assert!((240..320).contains(&counts.executions), "{counts:?}");
        let paid: u64 = view.workers().iter().map(|row| row.accepted).sum();
        assert_eq!(paid, counts.executions);
    }
}

#[test]
fn a_refuted_worker_raises_the_checks_of_all_others() {
    let (mut world, requester, workers) = mesh(2, 8, &[]);
    let id = world.submit_plain(requester, &hundred());
    world.run_for(seconds(15));
    world.node_mut(workers[0]).behaviour = Behaviour::Wrong;
    world.complete_right(requester, &hundred(), seconds(600));
    assert_eq!(refuted(&world, requester), [workers[0]].into());
    assert_eq!(levels(&world, requester).last().unwrap().voids, 1);
    let counts = world.shown(requester, id).counts();
    assert!(counts.executions > 320, "{counts:?}");
}

#[test]
fn a_restart_keeps_the_tolerance_the_voids_and_the_order() {
    let liars = [(0, Behaviour::Sometimes(0.2))];
    let (mut world, requester, _) = mesh(3, 6, &liars);
    run(&mut world, requester, &hundred());
    let records = world.host(requester).disk.len();
    for crash in crashes((20..records).step_by(records / 12)) {
        let (mut world, requester, workers) = mesh(3, 6, &liars);
        world.node_mut(requester).crash = Some(crash);
        world.submit_plain(requester, &hundred());
        world.run_to_crash(requester, seconds(600));
        world.restart(requester, seconds(1));
        world.connect_all(requester, &workers);
        world.complete_right(requester, &hundred(), seconds(1_500));

        let levels = levels(&world, requester);
        assert!(
            levels.is_sorted_by(|one, next| one.tasks == next.tasks && one.voids <= next.voids)
        );
        let mut drawn = Vec::new();
        let mut places = Vec::new();
        for record in world.records(requester) {
            match record {
                Record::Drawn {
                    window,
                    level: Some(_),
                    ..
                } => drawn.push(window),
                Record::WindowFinal { window, .. } => {
                    places.extend(drawn.iter().position(|&other| other == window));
                }
                _ => {}
            }
        }
        assert!(places.is_sorted(), "{places:?}");
    }
}

#[test]
fn a_job_ends_when_its_checkers_stall_or_leave() {
    for leaving in [0, 2, 4] {
        let (mut world, requester, workers) = mesh(4, 6, &[]);
        world.submit_plain(requester, &hundred());
        world.run_for(millis(15_500));
        world.node_mut(workers[5]).load = 200;
        workers[..leaving].iter().for_each(|&it| world.kill(it));
        world.complete_right(requester, &hundred(), seconds(1_500));
    }
}

#[test]
fn a_budget_for_half_of_the_runs_brings_own_checks_and_a_whole_result() {
    let (mut world, requester, _) = mesh(5, 6, &[]);
    let (id, ample) = run(&mut world, requester, &hundred());
    let view = world.shown(requester, id);
    let rows = view.workers();
    let cost: u128 = rows.iter().map(|row| row.owed.0).sum();
    let fees = 6 * rows[0].price.fee(hundred().programs_len()).0;

    let mut job = hundred();
    job.limits.fuel.0 = 2 * view.expected_fuel().unwrap().0;
    job.budget = Some(Credits(cost / 2 + fees));
    let (mut world, requester, _) = mesh(5, 6, &[]);
    let id = world.run_right(requester, &job, seconds(1_500));
    let tight = world.shown(requester, id).counts();
    assert!(tight.own_runs > 2 * ample.own_runs, "{tight:?}");
}
