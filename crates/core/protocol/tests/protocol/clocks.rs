//! Wall clocks that disagree: the owner is told, and nothing is decided by them.
//! specs/protocol/offers.md §4.

use crate::world::{World, job, model::Behaviour, seconds};
use pocketmesh_protocol::Input;
use pocketmesh_types::{NoBidReason, PeerId, UnixTime};

const DAY_MS: i64 = 86_400_000;

/// A worker with one requester for each given number. Each has a job, and its clock is ahead by
/// that number.
fn beside(requesters: &[i64]) -> (World, PeerId) {
    let mut world = World::new(410);
    let worker = world.add(Behaviour::Honest, 2);
    for (number, ahead) in requesters.iter().enumerate() {
        let requester = world.add(Behaviour::Honest, 0);
        world.connect(requester, worker);
        let wall = UnixTime(world.wall().0.strict_add_signed(*ahead));
        world.tell(requester, Input::WallClock(wall));
        world.submit_plain(requester, &job(&format!("count {number}"), 10, 1));
    }
    world.run_for(seconds(30));
    (world, worker)
}

#[test]
fn a_clock_that_most_others_contradict_is_noticed() {
    let (world, worker) = beside(&[DAY_MS, DAY_MS, 0]);
    let ahead = world.peer(worker).clock_ahead_ms().unwrap();
    assert!(
        (-DAY_MS - 5_000..-DAY_MS + 5_000).contains(&ahead),
        "a day behind: {ahead}"
    );
    let not_bid = world.peer(worker).not_bid();
    assert!(not_bid[&NoBidReason::Expired] >= 2, "{not_bid:?}");
}

#[test]
fn a_corrected_clock_is_no_longer_reported() {
    let (mut world, worker) = beside(&[-DAY_MS, -DAY_MS, -DAY_MS]);
    assert!(world.peer(worker).clock_ahead_ms().unwrap() > DAY_MS - 5_000);
    let right = UnixTime(world.wall().0 - DAY_MS as u64);
    world.tell(worker, Input::WallClock(right));
    assert_eq!(world.peer(worker).clock_ahead_ms(), None);
}

#[test]
fn one_peer_or_a_minority_cannot_make_a_clock_look_wrong() {
    for requesters in [
        &[DAY_MS][..],
        &[DAY_MS, 0],
        &[-DAY_MS, 0, 0, DAY_MS],
        &[0, 0, 60_000],
    ] {
        let (world, worker) = beside(requesters);
        assert_eq!(world.peer(worker).clock_ahead_ms(), None, "{requesters:?}");
    }
}

#[test]
fn a_wrong_clock_decides_nothing() {
    let (mut world, requester, workers) = World::mesh(411, 3);
    let id = world.submit_plain(requester, &job("count", 300, 1));
    world.run_for(seconds(3));
    world.tell(workers[0], Input::WallClock(UnixTime(1)));
    world.complete(requester, id, seconds(60));
    assert!(world.node(workers[0]).accepted > 50, "its lease goes on");
}
