//! Who runs native tasks, and for whom. specs/protocol/native.md §2.

use crate::{
    fleet::ask,
    members::{Devices, devices},
    world::{World, job, model::Behaviour, seconds},
};
use pocketmesh_protocol::{End, FanIn, FleetCommand, Input, Inputs, compute::status::WaitReason};
use pocketmesh_types::{BlobId, Credits, JobSpec, OfferId, PeerId, Price, limits};
use pocketmesh_wire::message::{Lease, NativeConsent, NativeLease};

pub fn native(tasks: u32) -> JobSpec {
    JobSpec {
        native: Some(Box::default()),
        program: BlobId::default(),
        program_len: 0,
        ..job("command", tasks, 1)
    }
}

pub fn allow(world: &mut World, at: PeerId, named: &[PeerId]) {
    world.tell(at, Input::ConsentChanged(named.iter().copied().collect()));
    world.run_for(seconds(1));
}

/// Whether a worker takes a native lease that it has not asked for.
pub fn takes_lease(world: &mut World, from: PeerId, worker: PeerId) -> bool {
    let lease = Lease {
        offer: OfferId::default(),
        worker,
        job: native(1),
        price: Price(0),
        heartbeat_ms: 5_000,
        commit_first: false,
        slice_tasks: 64,
        hold_back_tasks: 20,
        fee: Credits(0),
        ext: Default::default(),
    };
    world.inject(from, worker, NativeLease(lease).into(), Vec::new());
    world.run_for(seconds(1));
    world.peer(worker).load().0 > 0
}

#[test]
fn a_job_waits_until_an_owner_allows_it_and_nobody_else_hears_of_it() {
    let (
        mut world,
        Devices {
            owner,
            members,
            strangers,
        },
    ) = devices(2, 1);
    let consent = NativeConsent { is_given: true };
    world.inject(strangers[0], owner, consent.into(), Vec::new());
    let job = native(20);
    let id = world.submit_here(owner, &job, Inputs::None, 2);
    world.run_for(seconds(90));
    let wait = world.peer(owner).wait_of(&id).expect("it waits");
    assert_eq!(wait.reason, WaitReason::NoConsent);

    allow(&mut world, members[0], &[owner]);
    world.complete_right(owner, &job, seconds(10));
    assert_eq!(world.runs_at(members[0]), 20);
    assert_eq!(world.runs_at(owner), 0);
    for other in [members[1], strangers[0]] {
        let mut heard = world.node(other).heard.keys();
        assert!(!heard.any(|kind| kind.starts_with("native")));
    }
}

#[test]
fn a_lease_needs_a_sender_that_is_allowed_and_a_member_by_an_unexpired_list() {
    let (
        mut world,
        Devices {
            owner,
            members,
            strangers,
        },
    ) = devices(2, 1);
    allow(&mut world, owner, &[members[0], strangers[0]]);
    assert!(!takes_lease(&mut world, strangers[0], owner));
    assert!(!takes_lease(&mut world, members[1], owner));
    assert!(takes_lease(&mut world, members[0], owner));

    allow(&mut world, members[1], &[owner]);
    assert!(takes_lease(&mut world, owner, members[1]));
    let later = world.wall() + 2 * limits::FLEET_LIST_LIFE;
    world.tell(members[1], Input::WallClock(later));
    assert!(!takes_lease(&mut world, owner, members[1]));
}

#[test]
fn a_long_job_and_its_reduction_stay_in_the_fleet_after_a_restart() {
    let (
        mut world,
        Devices {
            owner,
            members,
            strangers,
        },
    ) = devices(1, 1);
    allow(&mut world, members[0], &[owner]);
    world.set_speed(&members, seconds(20));
    let id = world.submit_reduced(owner, &native(12), FanIn::Count(2));
    world.run_for(seconds(30));
    world.restart(owner, seconds(1));
    world.run_for(seconds(900));
    let jobs = world.peer(owner).jobs();
    assert!(jobs.iter().count() > 2 && jobs.are_over());
    assert!(
        jobs.iter()
            .all(|job| job.spec().is_native() == (job.id() == id))
    );
    assert_eq!(world.offers(owner), 0);
    assert_eq!(world.runs_at(strangers[0]), 0);
}

#[test]
fn a_slow_member_with_other_results_is_neither_repeated_nor_refuted() {
    let (mut world, Devices { owner, members, .. }) = devices(2, 0);
    for device in [owner, members[0], members[1]] {
        allow(&mut world, device, &[owner]);
    }
    world.node_mut(members[0]).behaviour = Behaviour::Wrong;
    world.set_speed(&members[..1], seconds(20));
    let id = world.submit_here(owner, &native(200), Inputs::None, 2);
    assert_eq!(world.finish(owner, id, seconds(200)), End::Complete);
    assert!(world.runs_at(members[0]) > 0);
    assert!(world.executions("command").values().all(|&runs| runs == 1));
    assert_eq!(world.shown(owner, id).counts().refuted, 0);
}

#[test]
fn a_few_long_tasks_use_every_core() {
    let (mut world, Devices { owner, members, .. }) = devices(2, 0);
    for device in [owner, members[0], members[1]] {
        allow(&mut world, device, &[owner]);
        world.set_speed(&[device], seconds(100));
    }
    // This world reports every run as short, so after four of them a device would queue tasks.
    for rounds in 1..=2 {
        let job = native(6 * rounds);
        world.submit_here(owner, &job, Inputs::None, 2);
        world.complete_right(owner, &job, rounds * seconds(100) + seconds(50));
    }
}

#[test]
fn tasks_move_on_when_a_device_takes_its_consent_back() {
    let (mut world, Devices { owner, members, .. }) = devices(2, 0);
    let job = native(4);
    world.submit_here(owner, &job, Inputs::None, 2);
    for device in [owner, members[0]] {
        world.set_speed(&[device], seconds(500));
        allow(&mut world, device, &[owner]);
        assert_eq!(world.host(device).slots.running.len(), 2);
        allow(&mut world, device, &[]);
        assert!(world.host(device).slots.running.is_empty());
    }
    allow(&mut world, members[1], &[owner]);
    world.complete_right(owner, &job, seconds(10));
    ask(
        &mut world,
        owner,
        FleetCommand::Remove(members[1].to_string()),
    );
    world.run_for(seconds(1));
    assert!(world.peer(members[1]).consent().named().is_empty());
}

#[test]
fn a_task_that_members_return_runs_here_only_with_consent() {
    for (is_allowed, end) in [(false, End::Partial), (true, End::Complete)] {
        let (mut world, Devices { owner, members, .. }) = devices(1, 0);
        allow(&mut world, members[0], &[owner]);
        allow(&mut world, owner, is_allowed.then_some(owner).as_slice());
        world.node_mut(members[0]).behaviour = Behaviour::NoOutcome;
        world.set_speed(&[owner], seconds(20));
        let id = world.submit_here(owner, &native(3), Inputs::None, 2);
        assert_eq!(world.finish(owner, id, seconds(600)), end);
        assert_eq!(world.runs_at(owner) > 0, is_allowed);
    }
}
