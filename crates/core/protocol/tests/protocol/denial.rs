//! A denied peer is neither hired nor served. specs/protocol/admission.md.

mod services;

use crate::{
    fleet::ask,
    members::devices,
    world::{World, audited, job, millis, seconds},
};
use pocketmesh_protocol::{FleetCommand, Input, admission::Admission, compute::status::WaitReason};
use pocketmesh_types::{PeerId, Target};

fn denying(peers: &[PeerId]) -> Input {
    let mut admission = Admission::default();
    admission.deny.requesters.extend(peers);
    Input::AdmissionChanged(admission)
}

/// The number of messages of this kind that a peer has got.
fn heard(world: &World, peer: PeerId, kind: &str) -> u64 {
    world.node(peer).heard.get(kind).copied().unwrap_or(0)
}

#[test]
fn a_job_that_needs_a_denied_worker_says_so_until_the_denial_is_taken_back() {
    for (peers, replicas, has_refuser) in [(1, 1, false), (2, 2, false), (2, 1, true)] {
        let (mut world, requester, workers) = World::mesh(530, peers);
        if has_refuser {
            world.tell(workers[1], Input::DeviceChanged { slots: 0 });
        }
        world.tell(requester, denying(&workers[..1]));
        let job = job("count", 10, replicas);
        let id = world.submit_plain(requester, &job);
        world.run_for(seconds(20));
        assert_eq!(heard(&world, workers[0], "lease"), 0);
        let reason = world.peer(requester).wait_of(&id).unwrap().reason;
        let WaitReason::Denied { peers: 1, refused } = reason else {
            panic!("{reason:?}");
        };
        assert_eq!(refused.is_some(), has_refuser);

        world.tell(requester, denying(&[]));
        world.complete_right(requester, &job, seconds(120));
        assert!(heard(&world, workers[0], "lease") > 0);
    }
}

#[test]
fn a_denial_ends_running_leases_and_what_was_delivered_is_paid() {
    let plain = job("count", 6_000, 2);
    for job in [audited(plain.clone(), Target::default()), plain] {
        let (mut world, requester, workers) = World::mesh(531, 5);
        let id = world.submit_plain(requester, &job);
        world.run_for(seconds(12));
        let denied = [workers[0], workers[1]];
        world.tell(requester, denying(&denied));
        assert!(!denied.iter().any(|&it| world.has_lease(requester, id, it)));
        world.run_for(millis(200));
        let assigned = denied.map(|it| heard(&world, it, "assign"));

        world.complete_right(requester, &job, seconds(600));
        world.run_for(seconds(30));
        assert_eq!(denied.map(|it| heard(&world, it, "assign")), assigned);
        for worker in denied {
            let row = world.worker(requester, id, worker);
            let (given, received) = world.paid(requester, worker);
            assert!(row.accepted > 0 && row.voided == 0, "{row:?}");
            assert!(
                given >= row.owed.0 && given == received,
                "{row:?}: {given}, {received}"
            );
        }
    }
}

#[test]
fn a_denied_worker_gets_no_standing_lease() {
    let (mut world, requester, workers) = World::mesh(532, 1);
    let small = |number| {
        let mut job = audited(job("count", 1, 1), Target::default());
        job.nonce = [number; 16];
        job
    };
    for number in 0..2 {
        world.run_right(requester, &small(number), seconds(10));
        world.run_for(millis(200));
    }
    assert_eq!(
        world.offers(requester),
        1,
        "the second lease was a standing one"
    );
    world.tell(requester, denying(&workers));
    world.submit_plain(requester, &small(2));
    world.run_for(seconds(20));
    assert_eq!(heard(&world, workers[0], "lease"), 2);
}

#[test]
fn the_denial_of_a_member_holds_from_its_removal() {
    let (mut world, devices) = devices(1, 0);
    let owner = devices.owner;
    let member = devices.members[0];
    world.tell(owner, denying(&[owner, member]));
    assert!(world.peer(owner).denied().is_empty());
    world.run_right(owner, &job("count", 10, 1), seconds(10));

    ask(&mut world, owner, FleetCommand::Remove(member.to_string()));
    assert!(world.peer(owner).denied().iter().eq([&member]));
    world.submit_plain(owner, &job("later", 10, 1));
    world.run_for(seconds(20));
    assert!(world.executions("later").is_empty());
}
