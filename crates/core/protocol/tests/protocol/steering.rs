//! Jobs that pause, go on, and end before their last task. specs/protocol/jobs.md §6.

use crate::{
    steps::right_outcome,
    world::{World, audited, id_of, job, millis, model::Behaviour, seconds},
};
use pocketmesh_protocol::{
    End, Inputs, JobOptions, Reply,
    compute::{Command, Record, status::WaitReason},
};
use pocketmesh_types::{Credits, JobSpec, PeerId, Target};

fn campaign() -> JobSpec {
    audited(job("count", 200_000, 1), Target::default())
}

/// Asserts that the results of all workers but `liar` are final and right. Returns their number.
fn kept(world: &World, requester: PeerId, job: &JobSpec, liar: Option<PeerId>) -> usize {
    let finals = world.finals(requester, id_of(job));
    for record in world.records(requester) {
        if let Record::Delivered { worker, tasks, .. } = record
            && Some(*worker) != liar
        {
            assert!(tasks.iter().all(|task| finals.contains_key(&task.task)));
        }
    }
    for (&task, result) in &finals {
        assert_eq!(result.outcome, Some(right_outcome(job, task)));
    }
    finals.len()
}

#[test]
fn a_stopped_job_audits_and_keeps_what_was_delivered_also_across_a_restart() {
    for (count, restarts) in [(2, false), (6, false), (2, true), (6, true)] {
        let (mut world, requester, workers) = World::mesh(1, count);
        let id = world.submit_plain(requester, &campaign());
        world.run_for(seconds(8));
        world.node_mut(workers[0]).behaviour = Behaviour::Wrong;
        world.run_for(seconds(1));
        world.command(requester, Command::Stop(id));
        world.run_for(millis(100));
        assert!(world.shown(requester, id).is_ending());
        if restarts {
            workers.iter().for_each(|&worker| world.kill(worker));
            world.restart(requester, seconds(1));
        }
        assert_eq!(world.finish(requester, id, seconds(90)), End::Stopped);
        assert!(kept(&world, requester, &campaign(), Some(workers[0])) > 250);
    }
}

#[test]
fn a_deadline_keeps_what_was_delivered() {
    let (mut world, requester, _) = World::mesh(2, 4);
    let options = JobOptions {
        deadline: Some(world.wall() + seconds(10)),
        ..JobOptions::default()
    };
    let id = world.submit_with(requester, &campaign(), Inputs::None, None, options);
    assert_eq!(world.finish(requester, id, seconds(30)), End::Expired);
    assert!(kept(&world, requester, &campaign(), None) > 1_000);
}

#[test]
fn an_ending_job_can_be_abandoned_but_not_resumed() {
    let (mut world, requester, _) = World::mesh(3, 2);
    let job = world.submit_plain(requester, &campaign());
    world.run_for(seconds(10));
    world.command(requester, Command::Stop(job));
    world.command(requester, Command::Resume { job, budget: None });
    assert!(matches!(
        world.node(requester).replies.last(),
        Some(Reply::Refused(_))
    ));
    world.command(requester, Command::Abandon(job));
    assert_eq!(world.finish(requester, job, millis(100)), End::Stopped);
}

#[test]
fn a_paused_job_rests_and_then_runs_no_final_task_again() {
    let big = audited(job("count", 5_000, 1), Target::default());
    let replicated = job("count", 2_000, 2);
    for (job, own_slots, restarts) in [(&big, 0, true), (&big, 1, false), (&replicated, 0, false)] {
        let (mut world, requester, _) = World::mesh(4, 4);
        let id = world.submit_here(requester, job, Inputs::None, own_slots);
        world.run_for(seconds(10));
        world.command(requester, Command::Pause(id));
        world.run_for(seconds(30));
        assert_eq!(world.node(requester).replies.last(), Some(&Reply::Steered));
        assert!(kept(&world, requester, job, None) > 500);
        assert!(
            world.peer(requester).jobs().are_over(),
            "the workers are free"
        );
        let before = world.executions("count");
        let finals = world.finals(requester, id);
        if restarts {
            world.restart(requester, seconds(1));
        }
        world.run_for(seconds(300));
        assert_eq!(world.executions("count"), before);
        assert_eq!(
            world.peer(requester).wait_of(&id).unwrap().reason,
            WaitReason::Paused
        );
        world.command(
            requester,
            Command::Resume {
                job: id,
                budget: None,
            },
        );
        world.complete_right(requester, job, seconds(120));
        let after = world.executions("count");
        assert!(finals.keys().all(|task| after[task] == before[task]));
    }
}

#[test]
fn a_new_budget_outlasts_a_restart() {
    let (mut world, requester, _) = World::mesh(5, 2);
    let spec = JobSpec {
        budget: Some(Credits(1)),
        ..job("count", 200, 1)
    };
    let job = world.submit_plain(requester, &spec);
    world.command(requester, Command::Pause(job));
    world.run_for(seconds(10));
    let budget = Some(Credits(1 << 80));
    world.command(requester, Command::Resume { job, budget });
    world.run_for(millis(100));
    world.restart(requester, seconds(1));
    assert_eq!(world.shown(requester, job).budget_limit(), budget);
    world.complete_right(requester, &spec, seconds(60));
}

#[test]
fn results_become_final_within_minutes_even_if_their_worker_has_left() {
    for (speed, leaves) in [
        (millis(500), false),
        (seconds(10), false),
        (millis(500), true),
    ] {
        let (mut world, requester, workers) = World::mesh(6, 1);
        world.set_speed(&workers, speed);
        let id = world.submit_plain(requester, &campaign());
        world.run_for(seconds(60));
        let held = world.shown(requester, id).held();
        if leaves {
            world.kill(workers[0]);
        }
        world.run_for(seconds(180));
        assert!(
            held > 0 && world.finals(requester, id).len() >= held,
            "{speed:?}"
        );
    }
}
