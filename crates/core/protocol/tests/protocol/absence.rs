//! A requester loses its line for a while. specs/protocol/leases.md §2, §3.

use crate::{
    auditing::audited_by,
    world::{World, job, millis, model::Behaviour, seconds},
};
use pocketmesh_protocol::compute::Event;
use pocketmesh_types::{Auditors, JobId, JobSpec, PeerId};

/// A slow requester whose workers have one slot each, and need so many seconds for a task.
fn mesh(seed: u64, workers: usize, task_s: u64) -> (World, PeerId, Vec<PeerId>) {
    let (mut world, requester, workers) = World::mesh(seed, workers);
    world.refit(&workers, seconds(task_s), 1);
    world.node_mut(requester).speed = seconds(4 * task_s);
    (world, requester, workers)
}

/// Cuts these workers off from the requester. Their dials fail until they are reached again.
fn cut(world: &mut World, requester: PeerId, workers: &[PeerId]) {
    for &worker in workers {
        world.unreachable.insert((worker, requester));
        world.disconnect(requester, worker);
    }
}

fn reach(world: &mut World, requester: PeerId, workers: &[PeerId]) {
    for worker in workers {
        world.unreachable.remove(&(*worker, requester));
    }
    world.connect_all(requester, workers);
}

/// Ends the job, and asserts that each run of a worker was accepted and paid once.
fn assert_nothing_lost(world: &mut World, requester: PeerId, job: &JobSpec, id: JobId) {
    world.complete_right(requester, job, seconds(1_500));
    world.run_for(seconds(30));
    let rows = world.shown(requester, id).workers();
    for row in rows {
        assert!(world.ran_each_once(row.worker));
        assert_eq!(row.accepted, u64::from(world.runs_at(row.worker)));
        let (given, received) = world.paid(requester, row.worker);
        let fee = row.price.fee(job.programs_len());
        assert_eq!((given, received), (row.owed.0 + fee.0, given));
    }
}

#[test]
fn no_run_is_lost_or_paid_twice() {
    let jobs = [
        audited_by(Auditors::Auto, "middle", 100),
        job("count", 100, 2),
        job("large", 100, 1),
    ];
    for (job, seed) in jobs.iter().flat_map(|job| (0..4).map(move |it| (job, it))) {
        let (mut world, requester, workers) = mesh(seed, 8, 2);
        let id = world.submit_plain(requester, job);
        world.run_for(millis(15_000 + 500 * seed));
        cut(&mut world, requester, &workers);
        world.run_for(seconds(100));
        assert!(workers.iter().all(|&it| world.has_lease(requester, id, it)));
        reach(&mut world, requester, &workers);
        assert_nothing_lost(&mut world, requester, job, id);
        let is_absence = |event: &Event| matches!(event, Event::WorkersVanished { .. });
        assert_eq!(world.events(requester, is_absence), 1);
    }
}

#[test]
fn an_output_on_its_way_is_fetched_again() {
    let (mut world, requester, workers) = mesh(1, 4, 2);
    let job = job("large", 40, 1);
    let id = world.submit_plain(requester, &job);
    let end = world.now() + seconds(60);
    assert!(world.run_until(end, |it| !it.peer(requester).awaited().is_empty()));
    cut(&mut world, requester, &workers);
    world.run_for(seconds(100));
    reach(&mut world, requester, &workers);
    assert_nothing_lost(&mut world, requester, &job, id);
}

#[test]
fn cheats_that_are_back_first_do_not_check_each_other() {
    for seed in 0..10 {
        let (mut world, requester, workers) = mesh(seed, 10, 2);
        let (cheats, honest) = workers.split_at(2);
        let job = audited_by(Auditors::Auto, "middle", 100);
        let id = world.submit_plain(requester, &job);
        world.run_for(seconds(15));
        cut(&mut world, requester, &workers);
        for &cheat in cheats {
            world.node_mut(cheat).behaviour = Behaviour::Colluding;
        }
        world.run_for(seconds(100));
        let audits = world.shown(requester, id).counts().audits;
        reach(&mut world, requester, cheats);
        world.run_for(seconds(25));
        assert_eq!(world.shown(requester, id).counts().audits, audits);
        reach(&mut world, requester, honest);
        world.complete_right(requester, &job, seconds(1_500));
    }
}

#[test]
fn a_worker_that_stays_away_loses_its_tasks() {
    let (mut world, requester, workers) = mesh(2, 5, 2);
    let job = job("count", 100, 2);
    let id = world.submit_plain(requester, &job);
    world.run_for(seconds(15));
    cut(&mut world, requester, &workers);
    world.run_for(seconds(100));
    reach(&mut world, requester, &workers[1..]);
    world.run_for(seconds(29));
    assert!(world.has_lease(requester, id, workers[0]));
    world.run_for(seconds(2));
    assert!(!world.has_lease(requester, id, workers[0]));
    world.complete_right(requester, &job, seconds(600));
}

fn leases_at(world: &World, worker: PeerId) -> usize {
    world.peer(worker).taken_leases().count()
}

#[test]
fn both_sides_give_up_after_ten_minutes() {
    let (mut world, requester, workers) = mesh(3, 2, 2);
    let id = world.submit_plain(requester, &job("count", 100, 2));
    world.run_for(seconds(15));
    cut(&mut world, requester, &workers);
    let worker = workers[0];
    let state = |it: &World| (it.has_lease(requester, id, worker), leases_at(it, worker));
    world.run_for(seconds(590));
    assert_eq!(state(&world), (true, 1));
    world.run_for(seconds(30));
    assert_eq!(state(&world), (false, 0));
}

#[test]
fn kept_outputs_have_a_limit() {
    for (slots, leases) in [(32, 1), (33, 0)] {
        let (mut world, requester, workers) = mesh(5, 1, 10);
        world.refit(&workers, seconds(10), slots);
        // Each task leaves a MiB, and each slot gets two tasks.
        world.submit_plain(requester, &job("large", 200, 1));
        world.run_for(seconds(5));
        cut(&mut world, requester, &workers);
        world.run_for(seconds(100));
        assert_eq!(world.runs_at(workers[0]), 2 * u32::from(slots));
        assert_eq!(leases_at(&world, workers[0]), leases);
    }
}

#[test]
fn tasks_of_an_absent_requester_yield_their_slot() {
    let (mut world, absent, workers) = mesh(4, 1, 50);
    let mut long = job("count", 4, 1);
    long.limits.wall_ms = 600_000;
    world.submit_plain(absent, &long);
    world.run_for(seconds(5));
    cut(&mut world, absent, &workers);
    world.run_for(seconds(16));

    world.set_speed(&workers, seconds(1));
    let other = world.add_honest(1, 0)[0];
    world.connect_all(other, &workers);
    world.run_right(other, &job("other", 3, 1), seconds(15));
    world.run_for(seconds(1));
    assert_eq!(leases_at(&world, workers[0]), 1);

    reach(&mut world, absent, &workers);
    world.complete_right(absent, &long, seconds(60));
}
