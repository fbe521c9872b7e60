//! Jobs over slow lines, and lines that fail. specs/protocol/jobs.md §3,
//! specs/protocol/leases.md §2.

use crate::world::{World, audited, id_of, job, millis, model::Behaviour, seconds, with_files};
use pocketmesh_protocol::{Input, Item, Transferred, compute::status::WaitReason};
use pocketmesh_types::{BlobId, JobSpec, PeerId, Prefix, Target, TaskInput};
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
    world.lose = |_| false;
    world.complete_right(requester, &job, seconds(20));
    assert!(world.dismissed(requester, EndReason::Silent).is_empty());
    assert!(world.ran_each_once(workers[0]));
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

/// For this many seconds, the driver of `at` reports 2 kB a second with `peer`.
fn transfer(world: &mut World, at: PeerId, peer: PeerId, span: u64, is_line_full: bool) {
    for _ in 0..span / 2 {
        let data = Transferred {
            peer,
            bytes: 4_000,
            is_line_full,
        };
        world.tell(at, Input::Transferred(data));
        world.run_for(seconds(2));
    }
}

/// Submits a job whose tasks read a MiB each.
fn submit_bulky(world: &mut World, requester: PeerId, tasks: u8) -> JobSpec {
    let blobs = (0..tasks).map(|task| BlobId::of(&[task]));
    world
        .node_mut(requester)
        .items
        .extend(blobs.clone().map(Item::Blob));
    let parts = blobs.map(|blob| TaskInput::Blob(blob, 1 << 20)).collect();
    let (job, inputs) = world.cut(job("count", tasks.into(), 1), parts);
    world.submit(requester, &job, inputs);
    job
}

#[test]
fn a_lease_lasts_while_its_inputs_move_but_not_for_ever() {
    let (mut world, requester, workers) = World::mesh(6, 1);
    world.node_mut(workers[0]).behaviour = Behaviour::Sleeper;
    let job = submit_bulky(&mut world, requester, 16);
    transfer(&mut world, requester, workers[0], 4_000, true);
    assert!(world.dismissed(requester, EndReason::Silent).is_empty());
    assert!(world.peer(requester).wait_of(&id_of(&job)).is_none());
    transfer(&mut world, requester, workers[0], 400, true);
    assert_eq!(
        world.dismissed(requester, EndReason::Silent),
        [workers[0]].into()
    );
}

#[test]
fn heartbeats_and_reveals_may_wait_behind_a_transfer() {
    let (mut world, requester, workers) = World::mesh(7, 1);
    world.submit_plain(requester, &audited(job("count", 40, 1), Target::default()));
    let has_committed = |world: &World| world.node(requester).heard.contains_key("commit");
    assert!(world.run_until(world.now() + seconds(5), has_committed));
    world.lose = |_| true;
    transfer(&mut world, requester, workers[0], 40, false);
    assert!(world.dismissed(requester, EndReason::Silent).is_empty());
    // A neighbour that stays connected shows that our own line works.
    let neighbour = world.add(Behaviour::Honest, 0);
    world.connect(requester, neighbour);
    world.run_for(seconds(40));
    assert_eq!(
        world.dismissed(requester, EndReason::Silent),
        [workers[0]].into()
    );
}

#[test]
fn an_input_is_sent_again_only_if_the_workers_line_is_the_slow_one() {
    for is_line_full in [true, false] {
        let (mut world, requester, workers) = World::mesh(8, 2);
        world.node_mut(workers[0]).behaviour = Behaviour::Sleeper;
        let job = submit_bulky(&mut world, requester, 16);
        transfer(&mut world, requester, workers[0], 40, is_line_full);
        assert_eq!(world.end_of(requester, id_of(&job)).is_none(), is_line_full);
    }
}

#[test]
fn a_job_goes_on_soon_whenever_its_only_worker_returns() {
    for away in 100..132 {
        let (mut world, requester, workers) = World::mesh(9, 1);
        let bystander = world.add(Behaviour::Honest, 0);
        world.connect(requester, bystander);
        world.node_mut(workers[0]).speed = seconds(3);
        let job = job("count", 1, 1);
        world.submit_plain(requester, &job);
        world.run_for(seconds(2));
        world.restart(workers[0], seconds(away));
        world.complete_right(requester, &job, seconds(8));
    }
}

#[test]
fn a_worker_gets_time_to_fetch_the_files_from_another_one() {
    let plain = job("count", 400, 1);
    for (job, is_kept) in [(with_files(plain.clone()), true), (plain, false)] {
        let (mut world, requester, workers) = World::mesh(10, 2);
        world.node_mut(workers[0]).behaviour = Behaviour::Sleeper;
        world.node_mut(workers[1]).speed = seconds(5);
        world
            .node_mut(requester)
            .items
            .insert(Item::Tree(job.files.id));
        world.submit_plain(requester, &job);
        world.run_for(seconds(300));
        assert_eq!(
            world.dismissed(requester, EndReason::Silent).is_empty(),
            is_kept
        );
    }
}

#[test]
fn a_worker_that_is_cut_off_during_an_upload_has_time_to_return() {
    let (mut world, requester, _) = World::mesh(11, 0);
    let worker = world.add(Behaviour::Sleeper, 2);
    world.node_mut(worker).prefix = Some(Prefix::V4([11, 0, 1]));
    let neighbour = world.add(Behaviour::Honest, 0);
    world.connect_all(requester, &[worker, neighbour]);
    submit_bulky(&mut world, requester, 16);
    transfer(&mut world, requester, worker, 10, true);
    world.kill(worker);
    for is_kept in [true, false] {
        world.run_for(seconds(10));
        assert_eq!(world.peer(requester).partners().contains(&worker), is_kept);
    }
}
