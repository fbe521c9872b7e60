//! The owner's lists of requesters and programs, and probes. specs/protocol/bidding.md §1.

use crate::world::{World, job, millis, seconds};
use pocketmesh_protocol::{
    Input,
    admission::Admission,
    compute::{Event, LeaseEnded},
};
use pocketmesh_types::{BlobId, NoBidReason, PeerId};
use pocketmesh_wire::message::{DeclineReason, Probe};

fn denying(requester: PeerId) -> Input {
    let mut admission = Admission::default();
    admission.deny.requesters.insert(requester);
    Input::AdmissionChanged(admission)
}

#[test]
fn an_allow_list_shuts_out_all_others_and_a_denial_beats_it() {
    let [friend, stranger] = [PeerId([1; 32]), PeerId([2; 32])];
    let [known, unknown] = [BlobId::of(b"known"), BlobId::of(b"unknown")];
    let mut admission = Admission::default();
    admission.allow.requesters.insert(friend);
    assert!(admission.admits(&friend, &unknown));
    admission.allow.programs.insert(known);
    assert!(admission.admits(&friend, &known));
    assert!(!admission.admits(&friend, &unknown));
    assert!(!admission.admits(&stranger, &known));
    admission.deny.programs.insert(known);
    assert!(!admission.admits(&friend, &known));
}

#[test]
fn a_denial_ends_a_lease_whether_it_runs_or_is_on_its_way() {
    for is_running in [false, true] {
        let (mut world, requester, workers) = World::mesh(520, 1);
        let worker = workers[0];
        let id = world.submit_plain(requester, &job("long", 10, 1));
        assert!(world.run_until(world.now() + seconds(5), |world| {
            let peer = world.peer(worker);
            peer.bidding().bid == 1 && (peer.load().1 > 0) == is_running
        }));
        world.tell(worker, denying(requester));
        world.run_for(seconds(10));
        assert_eq!(world.peer(worker).load(), (0, 0));
        let denied = LeaseEnded::Declined(DeclineReason::Denied);
        let is_denied =
            |event: &Event| matches!(event, Event::LeaseEnded { reason, .. } if *reason == denied);
        assert_eq!(world.events(requester, is_denied), 1);

        world.tell(worker, Input::AdmissionChanged(Admission::default()));
        world.complete(requester, id, seconds(300));
    }
}

#[test]
fn a_denied_requester_does_not_learn_the_state_of_the_device() {
    let (mut world, requester, workers) = World::mesh(521, 1);
    world.tell(workers[0], Input::DeviceChanged { slots: 0 });
    world.tell(workers[0], denying(requester));
    world.submit_plain(requester, &job("count", 10, 1));
    world.run_for(seconds(1));
    assert!(
        world
            .peer(workers[0])
            .not_bid()
            .keys()
            .eq([&NoBidReason::Denied])
    );
}

#[test]
fn a_flood_of_probes_gets_few_replies() {
    let (mut world, requester, workers) = World::mesh(522, 1);
    for id in 0..100 {
        let probe = Probe { id, needs: None };
        world.send(requester, workers[0], probe);
    }
    world.run_for(millis(400));
    assert_eq!(world.node(requester).heard.get("probe-reply"), Some(&16));
}
