//! What becomes of workers that still run tasks when their job ends. specs/protocol/jobs.md §5.

use crate::world::{World, job, millis, seconds};
use pocketmesh_protocol::{Inputs, compute::Command};
use pocketmesh_types::{Credits, JobId, PeerId};
use pocketmesh_wire::message::EndReason;
use std::time::Duration;

/// A job whose first worker was overtaken, right after its end.
struct Overtaken {
    world: World,
    requester: PeerId,
    slow: PeerId,
    id: JobId,
}

impl Overtaken {
    fn new(replicas: u8, slow_task: Duration) -> Self {
        let (mut world, requester, workers) = World::mesh(35, 4);
        world.node_mut(workers[0]).speed = slow_task;
        let job = job("count", 60, replicas);
        let id = world.submit_plain(requester, &job);
        world.complete(requester, id, seconds(10));
        world.assert_right(requester, &job, &Inputs::None);
        world.run_for(millis(200));
        let view = world.shown(requester, id);
        assert!(view.progress().running > 0, "its seats count as running");
        Self {
            world,
            requester,
            slow: workers[0],
            id,
        }
    }

    fn paid(&self) -> u128 {
        let settlement = self.world.peer(self.requester).settlement();
        settlement.paid_for(&self.id).0
    }

    fn may_follow(&self) -> u128 {
        let view = self.world.shown(self.requester, self.id);
        let settlement = self.world.peer(self.requester).settlement();
        view.may_follow(settlement).expect("it has ended").0
    }

    fn assert_finished(&self) {
        let view = self.world.shown(self.requester, self.id);
        assert_eq!(self.world.peer(self.slow).load(), (0, 0));
        assert_eq!((view.progress().running, self.may_follow()), (0, 0));
        let done = self.world.dismissed(self.requester, EndReason::JobDone);
        assert!(done.contains(&self.slow));
    }
}

#[test]
fn a_much_slower_worker_stops_within_seconds_and_costs_nothing() {
    for replicas in [1, 2] {
        let mut job = Overtaken::new(replicas, seconds(15));
        let paid = job.paid();
        job.world.run_for(seconds(4));
        job.assert_finished();
        job.world.run_for(seconds(60));
        assert_eq!(job.paid(), paid);
    }
}

#[test]
fn a_result_that_is_a_little_late_is_paid_and_costs_no_more_than_was_said() {
    for replicas in [1, 2] {
        let mut job = Overtaken::new(replicas, seconds(3));
        let paid = job.paid();
        let most = paid + job.may_follow();
        job.world.run_for(seconds(4));
        job.assert_finished();
        let slow = job.world.worker(job.requester, job.id, job.slow);
        assert!(slow.late > 0 && slow.late == slow.accepted, "{slow:?}");
        let known = job.world.node(job.slow).owed[&(job.requester, job.id)];
        assert_eq!(known, slow.owed);
        assert!((paid + 1..=most).contains(&job.paid()), "{paid} to {most}");
    }
}

#[test]
fn a_stopped_job_has_no_running_tasks_and_a_final_cost() {
    let (mut world, requester, workers) = World::mesh(36, 2);
    world.set_speed(&workers, seconds(15));
    let id = world.submit_plain(requester, &job("count", 60, 1));
    world.run_for(seconds(5));
    let may_follow = |world: &World| {
        let view = world.shown(requester, id);
        view.may_follow(world.peer(requester).settlement())
    };
    assert_eq!(may_follow(&world), None);
    world.command(requester, Command::Stop(id));
    world.run_for(seconds(1));
    assert_eq!(may_follow(&world), Some(Credits(0)));
    for worker in workers {
        assert_eq!(world.worker(requester, id, worker).running, 0);
        assert_eq!(world.peer(worker).load(), (0, 0));
    }
}

#[test]
fn a_job_remembers_that_no_worker_has_delivered_a_result() {
    let (mut world, requester, workers) = World::mesh(37, 2);
    world.set_speed([&requester], seconds(2));
    world.set_speed(&workers, seconds(19));
    workers
        .iter()
        .for_each(|&slow| world.node_mut(slow).load = 10);
    let id = world.submit_here(requester, &job("count", 48, 2), Inputs::None, 1);
    world.complete(requester, id, seconds(150));
    for _ in 0..2 {
        let view = world.shown(requester, id);
        assert_eq!((view.hired(), view.counts().unclaimed), (2, 48));
        world.restart(requester, seconds(1));
    }
}
