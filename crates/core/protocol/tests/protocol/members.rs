//! How the members of a fleet run each other's jobs. specs/protocol/fleet.md §5.

use crate::{
    fleet::{ask, fleet_of},
    steps::crashes,
    world::{Crash, World, audited, id_of, job, millis, model::Behaviour, seconds, with_files},
};
use pocketmesh_ledger::record::Content;
use pocketmesh_protocol::{
    Command, End, FleetCommand, Input, Inputs, JobOptions, Reply, compute::Event,
};
use pocketmesh_types::{JobId, JobSpec, PeerId, Target};
use std::time::Duration;

/// The owner's device, and devices that are connected to it. All have two slots.
pub struct Devices {
    pub owner: PeerId,
    pub members: Vec<PeerId>,
    pub strangers: Vec<PeerId>,
}

pub fn devices(members: usize, strangers: usize) -> (World, Devices) {
    let (mut world, owner, mut others) = fleet_of(members, members + strangers);
    let strangers = others.split_off(members);
    let devices = Devices {
        owner,
        members: others,
        strangers,
    };
    for device in devices.all() {
        world.node_mut(device).slots = 2;
        world.tell(device, Input::DeviceChanged { slots: 2 });
    }
    world.run_for(seconds(1));
    (world, devices)
}

impl Devices {
    fn all(&self) -> Vec<PeerId> {
        let others = self.members.iter().chain(&self.strangers);
        others.chain([&self.owner]).copied().collect()
    }
}

/// Submits a job of which the owner's device runs two tasks at once.
fn submit(world: &mut World, owner: PeerId, job: &JobSpec) -> JobId {
    world.submit_here(owner, job, Inputs::None, 2)
}

fn checked(name: &str, tasks: u32) -> JobSpec {
    audited(job(name, tasks, 1), Target::default())
}

/// The number of final results that a peer has delivered.
fn finals_by(world: &World, owner: PeerId, job: JobId, worker: PeerId) -> usize {
    let finals = world.finals(owner, job).into_values();
    finals.filter(|task| task.workers.contains(&worker)).count()
}

fn leased(world: &World, owner: PeerId, to: PeerId) -> usize {
    world.events(
        owner,
        |event| matches!(event, Event::Leased { worker, .. } if *worker == to),
    )
}

fn remove(member: PeerId) -> FleetCommand {
    FleetCommand::Remove(member.to_string())
}

#[test]
fn members_share_a_job_without_auctions_audits_and_credit() {
    let (mut world, devices) = devices(2, 3);
    let owner = devices.owner;
    let job = checked("count", 400);
    let id = submit(&mut world, owner, &job);
    world.complete_right(owner, &job, seconds(60));
    for &member in &devices.members {
        assert!(finals_by(&world, owner, id, member) > 50);
    }
    for &stranger in &devices.strangers {
        assert_eq!(world.runs_at(stranger), 0);
    }
    assert_eq!(world.offers(owner), 0);
    assert_eq!(world.shown(owner, id).counts().audits, 0);
    world.run_for(seconds(30));
    for device in devices.all() {
        let records = &world.host(device).credit;
        let is_end = |record: &pocketmesh_ledger::Record| record.content == Content::Closed(id);
        assert!(records.iter().all(is_end), "nothing is owed: {records:?}");
        assert_eq!(world.peer(device).load().0, 0, "no lease is left");
    }
}

#[test]
fn only_this_device_knows_of_a_job_that_is_not_on_disk() {
    for own_slots in [0, 2] {
        let (mut world, Devices { owner, members, .. }) = devices(2, 1);
        world.node_mut(owner).replies.clear();
        world.submit_here(owner, &checked("count", 50), Inputs::None, own_slots);
        // A change in the fleet makes jobs hire, as their timers do.
        world.disconnect(owner, members[1]);
        world.run_for(millis(2));
        assert_eq!(world.runs_at(owner), u32::from(own_slots));
        assert_eq!(world.node(owner).replies, []);
        assert_eq!(leased(&world, owner, members[0]), 0);
        world.run_for(millis(2));
        assert!(matches!(
            world.node(owner).replies[..],
            [Reply::Submitted(_)]
        ));
        assert_eq!(leased(&world, owner, members[0]), 1);
    }
}

#[test]
fn a_member_works_for_a_device_that_runs_no_tasks_itself() {
    let (mut world, devices) = devices(1, 1);
    let job = job("count", 100, 2);
    world.run_right(devices.owner, &job, seconds(60));
    assert_eq!(world.runs_at(devices.members[0]), 100);
    assert_eq!(world.runs_at(devices.strangers[0]), 0);
}

#[test]
fn a_long_job_for_the_fleet_only_is_never_offered_even_after_a_restart() {
    for own_slots in [0, 2] {
        let (mut world, devices) = devices(1, 3);
        world.set_speed(&devices.all(), seconds(5));
        let job = checked("count", 200);
        let options = JobOptions {
            own_slots,
            fleet_only: true,
            ..JobOptions::default()
        };
        world.submit_with(devices.owner, &job, Inputs::None, None, options);
        world.run_for(seconds(30));
        world.restart(devices.owner, seconds(1));
        world.complete_right(devices.owner, &job, seconds(900));
        assert_eq!(world.offers(devices.owner), 0);
        for &stranger in &devices.strangers {
            assert_eq!(world.runs_at(stranger), 0);
        }
    }
}

#[test]
fn strangers_help_only_if_the_fleet_would_need_more_than_a_minute() {
    for (tasks, is_offered) in [(24, false), (300, true)] {
        let (mut world, devices) = devices(1, 3);
        world.set_speed(&devices.all(), seconds(5));
        let job = checked("count", tasks);
        submit(&mut world, devices.owner, &job);
        world.complete_right(devices.owner, &job, seconds(900));
        let helped = devices
            .strangers
            .iter()
            .any(|&stranger| world.runs_at(stranger) > 0);
        assert_eq!(helped, is_offered, "{tasks} tasks");
    }
}

#[test]
fn a_member_that_a_stranger_contradicts_is_checked_here() {
    // Returns how long the job took, and whether a member of this speed was refuted.
    let run = |speed| {
        let (mut world, devices) = devices(1, 3);
        let member = devices.members[0];
        world.set_speed(&devices.all(), seconds(1));
        world.node_mut(member).speed = speed;
        world.node_mut(member).behaviour = Behaviour::Wrong;
        let job = job("count", 200, 1);
        let began = world.now();
        world.run_complete(devices.owner, &job, seconds(200));
        let took = world.now().since(began);
        world.run_for(seconds(60));
        world.assert_right(devices.owner, &job, &Inputs::None);
        let is_refuted =
            |event: &Event| matches!(event, Event::Refuted { worker, .. } if *worker == member);
        (took, world.events(devices.owner, is_refuted) > 0)
    };
    // Strangers run its tasks too, and decide them. A member that is far too slow is just stopped.
    let (took, is_refuted) = run(seconds(60));
    assert!(!is_refuted);
    // One that answers just before it would be stopped meets their results.
    let (_, is_refuted) = run(took - seconds(1));
    assert!(is_refuted);
}

#[test]
fn a_removed_member_loses_its_lease_and_works_for_the_job_no_more() {
    let (mut world, devices) = devices(1, 0);
    let (owner, member) = (devices.owner, devices.members[0]);
    world.set_speed(&devices.all(), seconds(2));
    // This device alone needs more than a minute, so it asks strangers after the removal.
    let job = checked("count", 150);
    let id = submit(&mut world, owner, &job);
    world.run_for(seconds(20));
    assert_eq!(ask(&mut world, owner, remove(member)), Reply::FleetChanged);
    let before = finals_by(&world, owner, id, member);
    assert!(before > 0, "what is final stays");
    world.run_for(seconds(1));
    assert_eq!(world.peer(member).load(), (0, 0));
    world.complete_right(owner, &job, seconds(300));
    assert_eq!(finals_by(&world, owner, id, member), before);
    assert_eq!(leased(&world, owner, member), 1);
}

#[test]
fn what_a_removed_member_delivered_does_not_count_before_it_is_final() {
    let (mut world, devices) = devices(1, 0);
    let (owner, member) = (devices.owner, devices.members[0]);
    // Its outputs are fetched after the claim.
    let job = checked("large", 40);
    let id = submit(&mut world, owner, &job);
    let end = world.now() + seconds(10);
    assert!(world.run_until(end, |world| world.node(owner).heard.contains_key("claim")));
    world.command(owner, Command::Fleet(remove(member)));
    world.complete_right(owner, &job, seconds(60));
    assert_eq!(finals_by(&world, owner, id, member), 0);
}

#[test]
fn a_removed_device_is_not_served_without_pay() {
    let (mut world, devices) = devices(1, 0);
    let (owner, member) = (devices.owner, devices.members[0]);
    let job = job("long", 20, 1);
    world.submit_plain(member, &job);
    world.run_for(seconds(5));
    assert_eq!(world.peer(owner).load(), (1, 4), "two run and two wait");
    assert_eq!(ask(&mut world, owner, remove(member)), Reply::FleetChanged);
    assert_eq!(world.peer(owner).load(), (0, 0));
}

#[test]
fn a_member_that_pauses_is_hired_again_when_it_can_work() {
    let (mut world, devices) = devices(1, 0);
    let (owner, member) = (devices.owner, devices.members[0]);
    let id = submit(&mut world, owner, &checked("count", 2_000));
    world.run_for(seconds(2));
    world.tell(member, Input::DeviceChanged { slots: 0 });
    world.run_for(seconds(5));
    assert_eq!(leased(&world, owner, member), 1);
    assert_eq!(world.peer(member).load(), (0, 0));
    world.tell(member, Input::DeviceChanged { slots: 2 });
    world.run_for(seconds(1));
    assert_eq!(leased(&world, owner, member), 2);
    world.complete(owner, id, seconds(100));
}

/// How long a job of the owner's device takes, all of whose tasks the member runs.
fn time_at_member(world: &mut World, owner: PeerId) -> Duration {
    let begun = world.now();
    world.run_complete(owner, &job("count", 200, 1), seconds(200));
    world.now().since(begun)
}

#[test]
fn a_member_goes_before_strangers() {
    let (mut world, devices) = devices(1, 0);
    let alone = time_at_member(&mut world, devices.owner);
    let (mut world, devices) = devices_with_busy_member();
    let beside = time_at_member(&mut world, devices.owner);
    assert!(beside < alone * 3 / 2, "{beside:?}, alone {alone:?}");
}

/// A member that already works for a stranger.
fn devices_with_busy_member() -> (World, Devices) {
    let (mut world, devices) = devices(1, 1);
    world.connect(devices.members[0], devices.strangers[0]);
    world.submit_plain(devices.strangers[0], &job("other", 5_000, 1));
    world.run_for(seconds(5));
    assert!(world.runs_at(devices.members[0]) > 0);
    (world, devices)
}

/// Restarts the owner's device if it has crashed, and connects it to the member.
fn repair(world: &mut World, devices: &Devices) {
    world.run_for(seconds(2));
    if world.host(devices.owner).peer.is_none() {
        world.restart(devices.owner, millis(10));
        world.connect(devices.owner, devices.members[0]);
    }
}

/// Lets a device crash, counting from the records that it has now.
fn crash(world: &mut World, device: PeerId, at: Crash) {
    let stored = world.stored(device);
    world.node_mut(device).crash = Some(match at {
        Crash::Before(record) => Crash::Before(stored + record),
        Crash::After(record) => Crash::After(stored + record),
    });
}

#[test]
fn a_restart_at_any_record_costs_no_result_of_a_member() {
    for at in crashes(1..=8) {
        let (mut world, devices) = devices(1, 0);
        let job = checked("count", 100);
        crash(&mut world, devices.owner, at);
        submit(&mut world, devices.owner, &job);
        repair(&mut world, &devices);
        if world.peer(devices.owner).jobs().get(&id_of(&job)).is_none() {
            // The crash came before the submission was on disk.
            submit(&mut world, devices.owner, &job);
        }
        let end = world.finish(devices.owner, id_of(&job), seconds(60));
        assert_eq!(end, End::Complete, "{at:?}");
        world.assert_right(devices.owner, &job, &Inputs::None);
        assert!(finals_by(&world, devices.owner, id_of(&job), devices.members[0]) > 0);
    }
}

#[test]
fn a_crash_during_a_removal_leaves_the_device_either_in_the_fleet_or_out_of_it() {
    for at in crashes(1..=3) {
        let (mut world, devices) = devices(1, 0);
        let (owner, member) = (devices.owner, devices.members[0]);
        world.set_speed(&devices.all(), seconds(1));
        let job = checked("count", 60);
        let id = submit(&mut world, owner, &job);
        world.run_for(millis(10_500));
        crash(&mut world, owner, at);
        world.command(owner, Command::Fleet(remove(member)));
        repair(&mut world, &devices);
        let list = world.peer(owner).fleet().list().unwrap();
        let is_member = list.names(&member);
        let before = finals_by(&world, owner, id, member);
        world.complete_right(owner, &job, seconds(100));
        if !is_member {
            assert_eq!(finals_by(&world, owner, id, member), before, "{at:?}");
        }
    }
}

#[test]
fn the_turns_of_a_chat_go_to_one_member() {
    let (mut world, devices) = devices(4, 0);
    for turn in 0..6 {
        let job = JobSpec {
            nonce: [turn; 16],
            ..with_files(checked("count", 1))
        };
        world.run_to_end(devices.owner, &job, seconds(60));
        world.run_for(seconds(100));
    }
    let runs = devices.members.iter().map(|&member| world.runs_at(member));
    assert_eq!(runs.max(), Some(6));
}
