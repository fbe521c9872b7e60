//! Jobs in which the requester's own device takes part. specs/protocol/verification.md §1.

use crate::{
    steps::crashes,
    world::{World, audited, job, millis, model::Behaviour, seconds},
};
use pocketmesh_protocol::{End, Inputs, compute::Event};
use pocketmesh_types::{Credits, JobId, JobSpec, PeerId, Target};

/// Submits a job of which the requester runs up to four tasks at once.
fn submit_here(world: &mut World, requester: PeerId, job: &JobSpec) -> JobId {
    world.submit_here(requester, job, Inputs::None, 4)
}

/// A requester with four slots, and honest workers.
fn mesh(seed: u64, workers: usize) -> (World, PeerId, Vec<PeerId>) {
    let (mut world, requester, workers) = World::mesh(seed, workers);
    world.node_mut(requester).slots = 4;
    (world, requester, workers)
}

#[test]
fn a_job_without_any_peer_completes_here() {
    let mut world = World::new(1);
    let requester = world.add(Behaviour::Honest, 4);
    let job = audited(job("count", 300, 1), Target::default());
    submit_here(&mut world, requester, &job);
    world.complete_right(requester, &job, seconds(600));
    assert_eq!(world.runs_at(requester), 300, "each task ran once");
}

#[test]
fn what_takes_less_than_a_minute_here_is_offered_to_nobody() {
    let (mut world, requester, workers) = mesh(2, 4);
    world.node_mut(requester).speed = millis(500);
    let job = audited(job("count", 200, 1), Target::default());
    let id = submit_here(&mut world, requester, &job);
    world.complete(requester, id, seconds(60));
    assert_eq!(world.runs_at(requester), 200);
    for worker in workers {
        assert_eq!(world.runs_at(worker), 0);
    }
}

#[test]
fn others_help_with_what_would_take_longer() {
    let (mut world, requester, workers) = mesh(3, 4);
    world.set_speed(workers.iter().chain([&requester]), seconds(5));
    let job = audited(job("count", 400, 1), Target::default());
    submit_here(&mut world, requester, &job);
    world.complete_right(requester, &job, seconds(500));
    assert!(
        world.runs_at(requester) >= 50,
        "this device works beside them"
    );
    assert!(workers.iter().all(|&worker| world.runs_at(worker) > 0));
}

#[test]
fn a_liar_cannot_spoil_what_runs_here() {
    let (mut world, requester, workers) = mesh(4, 3);
    world.set_speed(workers.iter().chain([&requester]), seconds(5));
    world.node_mut(workers[0]).behaviour = Behaviour::Wrong;
    let job = audited(job("count", 200, 1), Target::default());
    submit_here(&mut world, requester, &job);
    world.complete_right(requester, &job, seconds(500));
    assert_eq!(
        world.events(requester, |event| matches!(event, Event::Refuted { .. })),
        1
    );
}

#[test]
fn a_restart_at_any_record_costs_no_result() {
    for crash in crashes(1..12) {
        let mut world = World::new(5);
        let requester = world.add(Behaviour::Honest, 4);
        world.node_mut(requester).crash = Some(crash);
        let job = audited(job("count", 20, 1), Target::default());
        let id = submit_here(&mut world, requester, &job);
        world.run_for(seconds(2));
        if world.host(requester).peer.is_none() {
            world.restart(requester, millis(10));
        }
        if world.peer(requester).jobs().get(&id).is_none() {
            // The crash came before the submission was on disk.
            submit_here(&mut world, requester, &job);
        }
        world.complete_right(requester, &job, seconds(60));
    }
}

#[test]
fn a_spent_budget_does_not_stop_this_device() {
    let (mut world, requester, workers) = mesh(6, 2);
    world.set_speed(workers.iter().chain([&requester]), seconds(5));
    let job = JobSpec {
        budget: Some(Credits(1)),
        ..audited(job("count", 100, 1), Target::default())
    };
    let id = submit_here(&mut world, requester, &job);
    world.complete(requester, id, seconds(500));
    assert_eq!(world.runs_at(requester), 100);
}

#[test]
fn a_task_without_an_outcome_here_goes_to_others() {
    // Two of them run each task, and another one audits it.
    let (mut world, requester, workers) = mesh(7, 4);
    world.node_mut(requester).behaviour = Behaviour::BrokenHost;
    let job = audited(job("count", 20, 1), Target::default());
    submit_here(&mut world, requester, &job);
    world.complete_right(requester, &job, seconds(60));
    assert!(workers.iter().any(|&worker| world.runs_at(worker) > 0));
}

#[test]
fn a_job_that_nobody_can_run_ends() {
    let mut world = World::new(8);
    let requester = world.add(Behaviour::BrokenHost, 4);
    let job = audited(job("count", 5, 1), Target::default());
    let id = submit_here(&mut world, requester, &job);
    assert_eq!(world.finish(requester, id, seconds(60)), End::Partial);
}
