//! Jobs over slow lines, and lines that fail. specs/jobs.md §3, specs/leases.md §2.

use crate::world::{World, audited, job, millis, model::Behaviour, seconds};
use pocketmesh_protocol::{Input, compute::status::WaitReason};
use pocketmesh_types::Target;
use pocketmesh_wire::message::EndReason;

#[test]
fn late_bids_widen_the_next_window() {
    for delay in [600, 1_500, 3_000].map(millis) {
        let (mut world, requester, _) = World::mesh(1, 2);
        world.delay = delay;
        world.run_right(requester, &job("count", 4, 2), seconds(5) + 20 * delay);
        assert!(world.dismissed(requester, EndReason::Silent).is_empty());
    }
}

#[test]
fn a_measured_round_trip_sizes_the_first_window() {
    let (mut world, requester, workers) = World::mesh(2, 1);
    world.delay = seconds(1);
    let time = 2 * world.delay;
    world.tell(
        requester,
        Input::RoundTrip {
            peer: workers[0],
            time,
        },
    );
    world.run_right(requester, &job("count", 4, 1), seconds(10));
    assert_eq!(world.offers(requester), 1);
}

#[test]
fn a_slow_neighbour_does_not_keep_a_fast_one_waiting() {
    let (mut world, requester, _) = World::mesh(3, 1);
    let peer = world.add(Behaviour::Honest, 0);
    world.connect(requester, peer);
    let time = seconds(3_600);
    world.tell(requester, Input::RoundTrip { peer, time });
    world.run_right(requester, &job("count", 4, 1), seconds(2));
}

#[test]
fn an_outage_during_a_reveal_is_not_punished() {
    let (mut world, requester, workers) = World::mesh(4, 1);
    let job = audited(job("count", 40, 1), Target::default());
    world.submit_plain(requester, &job);
    let has_committed = |world: &World| world.node(requester).heard.contains_key("commit");
    assert!(world.run_until(world.now() + seconds(5), has_committed));
    world.lose = |_| true;
    world.run_for(seconds(8));
    assert_eq!(
        world.dismissed(requester, EndReason::Silent),
        [workers[0]].into()
    );
    world.lose = |_| false;
    world.complete_right(requester, &job, seconds(20));
}

#[test]
fn workers_that_compute_nothing_are_a_reason_but_long_tasks_are_not() {
    let stalled = Some(WaitReason::Stalled { workers: 1 });
    for (behaviour, reason) in [(Behaviour::Sleeper, stalled), (Behaviour::Honest, None)] {
        let (mut world, requester, workers) = World::mesh(5, 1);
        let worker = world.node_mut(workers[0]);
        worker.behaviour = behaviour;
        worker.speed = seconds(15);
        worker.load = 4;
        let id = world.submit_plain(requester, &job("count", 4, 1));
        world.run_for(seconds(40));
        let wait = world.peer(requester).wait_of(&id);
        assert_eq!(wait.map(|wait| wait.reason), reason);
    }
}
