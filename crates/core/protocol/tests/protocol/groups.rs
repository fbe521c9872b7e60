//! Jobs whose workers are in few groups. specs/protocol/verification.md §1.

use crate::world::{World, audited, id_of, job, millis, model::Behaviour, seconds};
use pocketmesh_protocol::{AnswerRisk, FanIn, Inputs, JobOptions, compute::Record};
use pocketmesh_types::{JobSpec, PeerId, Prefix, Regime, Target};

fn add_room(world: &mut World, requester: PeerId, number: u8, size: usize) -> Vec<PeerId> {
    let workers = world.add_honest(size, 2);
    for &worker in &workers {
        world.node_mut(worker).prefix = Some(Prefix::V4([8, 8, number]));
    }
    world.set_speed(&workers, millis(500));
    world.connect_all(requester, &workers);
    workers
}

/// A requester that is as slow as its workers, which are in rooms of these sizes.
fn rooms(seed: u64, sizes: &[usize]) -> (World, PeerId, Vec<PeerId>) {
    let (mut world, requester, _) = World::mesh(seed, 0);
    world.node_mut(requester).speed = millis(500);
    let workers = (0..)
        .zip(sizes)
        .flat_map(|(number, &size)| add_room(&mut world, requester, number, size))
        .collect();
    (world, requester, workers)
}

fn usual(tasks: u32) -> JobSpec {
    audited(job("count", tasks, 1), Target::default())
}

#[test]
fn any_rooms_finish_any_job_and_are_paid() {
    for sizes in [&[1][..], &[2], &[8], &[8, 1], &[4, 4], &[12, 2, 1, 1]] {
        for (tasks, own_slots) in [(40, 0), (400, 0), (400, 1), (3_000, 0)] {
            let (mut world, requester, workers) = rooms(1, sizes);
            let job = usual(tasks);
            world.submit_here(requester, &job, Inputs::None, own_slots);
            world.complete_right(requester, &job, seconds(1_500));
            world.run_for(seconds(5));
            let accepted: u64 = workers.iter().map(|&it| world.node(it).accepted).sum();
            assert!(
                accepted >= u64::from(tasks / 2),
                "{sizes:?}: {accepted} of {tasks}"
            );
        }
    }
}

#[test]
fn a_room_of_forty_is_hired_within_seconds_and_its_cheat_is_caught() {
    let (mut world, requester, workers) = rooms(2, &[40]);
    world.node_mut(workers[7]).behaviour = Behaviour::Sometimes(0.2);
    let job = usual(3_000);
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(6));
    assert_eq!(world.shown(requester, id).hired(), 40);
    world.complete_right(requester, &job, seconds(2_000));
    let rows = world.shown(requester, id).workers();
    assert!(
        rows.iter()
            .all(|row| row.done > 0 && row.excluded == (row.worker == workers[7]))
    );
    let by_others = |record: &Record| matches!(record, Record::Drawn { own: false, .. });
    assert!(!world.records(requester).any(by_others));
}

#[test]
fn the_checks_follow_further_groups_that_come_and_go() {
    for seed in 0..10 {
        let (mut world, requester, _) = rooms(seed, &[2]);
        let job = usual(600);
        let id = world.submit_plain(requester, &job);
        let regime_after = |world: &mut World, time| {
            world.run_for(time);
            world.shown(requester, id).plan().regime()
        };
        assert_eq!(regime_after(&mut world, seconds(15)), Regime::Big);
        let others = [7, 8, 9].map(|number| add_room(&mut world, requester, number, 1)[0]);
        let time = millis(15_000 + 50 * seed);
        assert_eq!(regime_after(&mut world, time), Regime::Middle);
        let before = world.shown(requester, id).counts().own_runs;
        others.into_iter().for_each(|worker| world.kill(worker));
        assert_eq!(regime_after(&mut world, seconds(15)), Regime::Middle);
        world.complete_right(requester, &job, seconds(600));
        let own = world.shown(requester, id).counts().own_runs - before;
        assert!(own > 150, "a room does not check itself: {own}");
    }
}

#[test]
fn a_room_cannot_outvote_the_truth_by_replicas() {
    let (mut world, requester, workers) = rooms(3, &[4]);
    for &liar in &workers[..2] {
        world.node_mut(liar).behaviour = Behaviour::Colluding;
    }
    world.run_right(requester, &job("count", 100, 2), seconds(120));
}

#[test]
fn a_straggler_in_a_room_does_not_hold_up_the_job() {
    let (mut world, requester, workers) = rooms(4, &[4]);
    world.node_mut(workers[0]).load = 200;
    world.run_right(requester, &job("count", 40, 1), seconds(20));
}

#[test]
fn a_room_fills_all_replicas_of_the_tasks_that_the_requester_cannot_run() {
    for (sizes, replicas, own_slots) in [(&[4][..], 2, 0), (&[2], 2, 1), (&[3, 1], 3, 0)] {
        let (mut world, requester, _) = rooms(5, sizes);
        world.node_mut(requester).behaviour = Behaviour::FailsMost;
        let job = job("count", 40, replicas);
        let id = world.submit_here(requester, &job, Inputs::None, own_slots);
        world.complete_right(requester, &job, seconds(300));
        for (task, result) in world.finals(requester, id) {
            let has_run_here = task.is_multiple_of(5);
            let has_all_replicas = result.workers.len() >= usize::from(replicas);
            assert_eq!(has_all_replicas, !has_run_here, "{sizes:?}: task {task}");
        }
    }
}

/// Adds workers whose addresses are unverified.
fn add_unverified(world: &mut World, requester: PeerId, count: usize) -> Vec<PeerId> {
    let workers = world.add_honest(count, 2);
    for &worker in &workers {
        world.node_mut(worker).prefix = Some(Prefix::UNVERIFIED);
    }
    world.set_speed(&workers, millis(500));
    world.connect_all(requester, &workers);
    workers
}

fn checkers(world: &World, requester: PeerId) -> Vec<PeerId> {
    let checkers = world.records(requester).filter_map(|record| match record {
        Record::Agreed { checkers, .. } => Some(checkers.clone()),
        _ => None,
    });
    checkers.flatten().collect()
}

#[test]
fn unverified_workers_count_as_bidders_and_check_nothing() {
    for (tasks, regime) in [(400, Regime::Middle), (12_000, Regime::Big)] {
        let (mut world, requester, _) = rooms(6, &[1; 10]);
        let unverified = add_unverified(&mut world, requester, 2);
        let job = usual(tasks);
        let id = world.submit_plain(requester, &job);
        world.run_for(seconds(8));
        let census = world.shown(requester, id).roster().census();
        assert_eq!((census.groups, census.bidders), (11, 12));
        world.complete_right(requester, &job, seconds(1_500));
        assert_eq!(world.shown(requester, id).plan().regime(), regime);
        let checkers = checkers(&world, requester);
        assert!(!checkers.is_empty());
        for worker in &unverified {
            assert!(world.node(*worker).accepted > 0 && !checkers.contains(worker));
        }
    }
}

#[test]
fn no_single_checker_confirms_an_unverified_worker_in_a_merged_job() {
    let (mut world, requester, _) = rooms(7, &[1; 10]);
    let unverified = add_unverified(&mut world, requester, 1)[0];
    let job = usual(1_000);
    // At this risk, most results of the other workers get one checker.
    let options = JobOptions {
        answer_risk: Some(AnswerRisk(500_000_000)),
        ..JobOptions::default()
    };
    let id = world.submit_with(requester, &job, Inputs::None, None, options);
    world.complete_right(requester, &job, seconds(600));
    let records = Vec::from_iter(world.records(requester));
    let windows = Vec::from_iter(records.iter().filter_map(|record| match record {
        Record::Delivered { window, worker, .. } if *worker == unverified => Some(*window),
        _ => None,
    }));
    let with_one_checker = Vec::from_iter(records.iter().filter_map(|record| match record {
        Record::Agreed {
            window, checkers, ..
        } if checkers.len() == 1 => Some(*window),
        _ => None,
    }));
    assert_eq!(world.shown(requester, id).plan().regime(), Regime::Middle);
    assert!(!windows.is_empty() && !with_one_checker.is_empty());
    assert!(
        windows
            .iter()
            .all(|window| !with_one_checker.contains(window))
    );
}

#[test]
fn unverified_workers_stand_in_for_a_requester_that_cannot_run_the_tasks() {
    let (mut world, requester, _) = rooms(8, &[]);
    add_unverified(&mut world, requester, 3);
    world.node_mut(requester).behaviour = Behaviour::FailsMost;
    let job = usual(400);
    let id = world.submit_plain(requester, &job);
    world.complete_right(requester, &job, seconds(1_500));
    assert!(world.shown(requester, id).plan().has_delegated());
}

/// Starts a job of five lone workers and a room of six, of which some turn to lying.
fn room_with_liars(seed: u64, liars: usize) -> (World, PeerId, JobSpec, Vec<PeerId>) {
    let (mut world, requester, mut room) = rooms(seed, &[6, 1, 1, 1, 1, 1]);
    room.truncate(6);
    let job = usual(600);
    world.submit_plain(requester, &job);
    world.run_for(seconds(12));
    for &liar in &room[..liars] {
        world.node_mut(liar).behaviour = Behaviour::Wrong;
    }
    world.run_for(seconds(8));
    (world, requester, job, room)
}

fn has_lease(world: &World, requester: PeerId, job: &JobSpec, worker: &PeerId) -> bool {
    let view = world.shown(requester, id_of(job));
    view.roster().lease_of(worker).is_some()
}

#[test]
fn one_refuted_key_closes_its_address_to_new_keys_and_evicts_nobody() {
    let (mut world, requester, job, room) = room_with_liars(9, 1);
    let new_key = add_room(&mut world, requester, 0, 1)[0];
    let elsewhere = add_room(&mut world, requester, 9, 1)[0];
    world.run_for(seconds(15));
    for worker in room[1..].iter().chain([&elsewhere]) {
        assert!(has_lease(&world, requester, &job, worker));
    }
    world.complete_right(requester, &job, seconds(600));
    assert_eq!(world.node(new_key).accepted, 0);
}

#[test]
fn an_address_causes_two_voids_at_most_and_its_honest_workers_are_paid() {
    for seed in 0..5 {
        let (mut world, requester, job, room) = room_with_liars(seed, 5);
        let honest = room[5];
        assert!(!has_lease(&world, requester, &job, &honest));
        let census = world.shown(requester, id_of(&job)).roster().census();
        assert_eq!((census.groups, census.bidders), (5, 6));

        world.complete_right(requester, &job, seconds(900));
        let voids = world.records(requester).filter_map(|record| match record {
            Record::Drawn { level, .. } => level.map(|level| level.voids),
            _ => None,
        });
        assert_eq!(voids.max(), Some(2));
        let rows = world.shown(requester, id_of(&job)).workers();
        let row = rows.iter().find(|row| row.worker == honest).unwrap();
        assert!(row.accepted > 0 && row.voided == 0 && !row.excluded);
    }
}

#[test]
fn a_room_with_two_liars_finishes_a_job_that_has_nobody_else() {
    let (mut world, requester, room) = rooms(10, &[5]);
    let job = usual(400);
    let id = world.submit_reduced(requester, &job, FanIn::All);
    world.run_for(seconds(12));
    for &liar in &room[..2] {
        world.node_mut(liar).behaviour = Behaviour::Wrong;
    }
    world.complete_right(requester, &job, seconds(900));
    assert!(world.shown(requester, id).counts().refuted >= 2);
}
