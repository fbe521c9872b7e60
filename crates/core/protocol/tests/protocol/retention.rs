//! How many finished jobs a peer keeps, and what it does when its disk loses results:
//! specs/protocol/housekeeping.md §6, §7.

use crate::{
    reduction::submitted,
    world::{World, id_of, job, millis, seconds},
};
use pocketmesh_protocol::{
    End, Reply,
    compute::{Input, Record},
};
use pocketmesh_types::{JobSpec, RangeSet, UnixTime};

const UNFETCHED: usize = 10_001;

fn numbered(number: usize) -> JobSpec {
    JobSpec {
        nonce: (number as u128).to_le_bytes(),
        ..job("count", 1, 1)
    }
}

#[test]
fn ten_thousand_unfetched_jobs_stay_in_a_checkpoint_and_leave_room_for_more() {
    let (mut world, requester, _) = World::mesh(611, 0);
    world.kill(requester);
    let ended = (0..UNFETCHED).map(numbered).flat_map(|job| {
        let closed = Record::Closed {
            job: id_of(&job),
            end: End::Stopped,
            at: UnixTime(0),
            figures: None,
        };
        [submitted(&job, None, None), closed]
    });
    world.set_records(requester, ended.collect());
    world.start(requester);
    world.run_for(seconds(1));
    let oldest = id_of(&numbered(0));
    let peer = world.peer(requester);
    assert!(peer.settlement().is_settled(&oldest));
    assert_eq!(peer.jobs().kept(peer.settlement()).len(), UNFETCHED);

    let further = numbered(UNFETCHED);
    let id = world.submit_plain(requester, &further);
    world.run_for(millis(100));
    let reply = world.node(requester).replies.last();
    assert_eq!(reply, Some(&Reply::Submitted(id)));
}

#[test]
fn only_a_finished_job_loses_results_and_a_restart_looks_again() {
    let (mut world, requester, _) = World::mesh(612, 3);
    let id = world.submit_plain(requester, &job("count", 400, 2));
    let lost = || Input::ResultsLost {
        job: id,
        tasks: RangeSet::from_ranges(&[(0, 300)]),
        is_merged_lost: false,
    };
    let finals = |world: &World| world.shown(requester, id).finals().len();
    assert!(world.run_until(world.now() + seconds(60), |world| finals(world) > 0));
    let before = finals(&world);
    world.tell(requester, lost());
    assert!(finals(&world) >= before);

    world.finish(requester, id, seconds(60));
    world.run_for(seconds(60));
    world.tell(requester, lost());
    assert_eq!(finals(&world), 100);
    world.restart(requester, millis(100));
    assert_eq!(finals(&world), 400);
}
