//! What a removal from a closed mesh does to the fleet of the device. specs/protocol/fleet.md §7.

use super::{
    scenarios::{disown, remove},
    world::{FOUNDER, World, id},
};
use pocketmesh_protocol::{Command, CommandId, Effect, FleetCommand, Input, Reply, compute};
use pocketmesh_types::PeerId;

/// The devices of Ben. His desktop manages the fleet.
const DESKTOP: usize = 1;
const PC: usize = 2;
const LAPTOP: usize = 3;

/// Ben's three devices are in one fleet, and his PC runs the commands of the other two.
fn fleet() -> World {
    let mut world = World::new(None);
    let devices = ["ben"; 3].map(|owner| world.member(owner));
    assert_eq!(devices, [DESKTOP, PC, LAPTOP]);
    for device in [PC, LAPTOP] {
        join(&mut world, device);
    }
    world.connect(LAPTOP, PC).expect("both are members");
    world.settle();
    allow(&mut world);
    assert!(world.peer(PC).consent().allows(&id(LAPTOP)));
    world.take_effects(PC);
    world
}

fn join(world: &mut World, device: usize) {
    world.connect(device, DESKTOP).expect("both are members");
    let name = "desktop".into();
    let invited = order(world, DESKTOP, FleetCommand::Invite { name });
    let Some(Reply::Invited(invitation)) = invited else {
        panic!("{invited:?}");
    };
    let name = "other".into();
    order(world, device, FleetCommand::Join { invitation, name });
}

fn order(world: &mut World, at: usize, command: FleetCommand) -> Option<Reply> {
    let input = Input::Command {
        id: CommandId(0),
        command: Command::Fleet(command),
    };
    let effects = world.tell(at, input);
    world.settle();
    effects.into_iter().find_map(|it| match it {
        Effect::Reply { reply, .. } => Some(reply),
        _ => None,
    })
}

/// The PC's driver reports the files of `native allow`.
fn allow(world: &mut World) {
    let named = [DESKTOP, LAPTOP].map(id).into();
    world.tell(PC, Input::ConsentChanged(named));
}

fn is_member(world: &World, of: usize, device: usize) -> bool {
    world.peer(of).is_member(&id(device))
}

fn list(world: &World, of: usize) -> Vec<PeerId> {
    let list = world.peer(of).fleet().list().expect("it has a fleet");
    list.members.iter().map(|member| member.peer).collect()
}

fn former_members(effects: &[Effect]) -> Vec<PeerId> {
    let former = effects.iter().filter_map(|it| match it {
        Effect::FormerMember { peer, .. } => Some(*peer),
        _ => None,
    });
    former.collect()
}

/// The PC kills the device's processes, deletes its consent, and pauses its jobs.
#[track_caller]
fn assert_rights_end(world: &mut World, device: usize) {
    let peer = id(device);
    let effects = world.take_effects(PC);
    assert!(effects.contains(&compute::Effect::EndNative(peer).into()));
    assert!(effects.contains(&compute::Effect::ForgetConsent(peer).into()));
    assert_eq!(former_members(&effects), [peer]);
    assert!(!is_member(world, PC, device));
    assert!(!world.peer(PC).consent().allows(&peer));
}

#[test]
fn each_kind_of_removal_ends_the_rights_at_once() {
    let name = id(LAPTOP).to_string();
    for command in [remove(&name), disown(LAPTOP)] {
        let mut world = fleet();
        // The PC needs no word from the device that manages the fleet.
        world.stop(DESKTOP);
        world.order(FOUNDER, command);
        assert_rights_end(&mut world, LAPTOP);
        assert!(is_member(&world, PC, DESKTOP));
    }
    for (at, command) in [
        (DESKTOP, FleetCommand::Remove(name)),
        (LAPTOP, FleetCommand::Leave),
    ] {
        let mut world = fleet();
        order(&mut world, at, command);
        assert_rights_end(&mut world, LAPTOP);
    }
}

#[test]
fn a_restart_brings_no_right_back_and_pauses_no_job_again() {
    let mut world = fleet();
    world.order(FOUNDER, remove(&id(LAPTOP).to_string()));
    world.take_effects(PC);
    world.start(PC);
    // The power failed before the file was deleted.
    allow(&mut world);
    let effects = world.take_effects(PC);
    assert!(effects.contains(&compute::Effect::ForgetConsent(id(LAPTOP)).into()));
    assert!(former_members(&effects).is_empty());
    assert!(!is_member(&world, PC, LAPTOP));
    assert!(world.peer(PC).consent().allows(&id(DESKTOP)));
}

#[test]
fn a_device_that_hears_of_a_theft_only_after_the_thief_has_entered_again_ends_its_rights() {
    let mut world = fleet();
    let unused = world.invite(FOUNDER, "dan", 1);
    world.settle();
    for other in [FOUNDER, DESKTOP] {
        world.disconnect(PC, other);
    }
    world.order(FOUNDER, disown(LAPTOP));
    world.reinstall(LAPTOP, &unused);
    world.connect(LAPTOP, PC).expect("the PC has not heard");
    world.settle();
    assert!(is_member(&world, PC, LAPTOP));

    world.connect(PC, FOUNDER).expect("both are members");
    world.settle();
    assert_rights_end(&mut world, LAPTOP);
    assert!(world.neighbours(LAPTOP).is_empty());
}

#[test]
fn only_a_stolen_device_is_taken_off_the_list() {
    let mut world = fleet();
    world.order(FOUNDER, remove(&id(LAPTOP).to_string()));
    world.tell(DESKTOP, Input::WallClock(world.wall()));
    world.settle();
    assert_eq!(list(&world, PC), [DESKTOP, PC, LAPTOP].map(id));

    world.order(FOUNDER, disown(LAPTOP));
    world.tell(DESKTOP, Input::WallClock(world.wall()));
    world.settle();
    assert_eq!(list(&world, PC), [DESKTOP, PC].map(id));
}

#[test]
fn a_device_that_returns_is_a_member_again_but_needs_a_new_consent() {
    let mut world = fleet();
    world.order(FOUNDER, remove(&id(LAPTOP).to_string()));
    let ticket = world.invite(FOUNDER, "ben", 1);
    world.reinstall(LAPTOP, &ticket);
    world.connect(LAPTOP, PC).expect("it is invited again");
    world.settle();
    assert!(is_member(&world, PC, LAPTOP) && is_member(&world, LAPTOP, PC));
    assert!(!world.peer(PC).consent().allows(&id(LAPTOP)));
}

#[test]
fn a_fleet_outlasts_a_removal_by_a_stolen_deputy() {
    let mut world = fleet();
    let thief = world.member("cleo");
    world.appoint("cleo", true);
    world.order(thief, remove(&id(DESKTOP).to_string()));
    assert!(!is_member(&world, PC, DESKTOP));
    world.order(FOUNDER, disown(thief));
    assert!(is_member(&world, PC, DESKTOP));
    assert_eq!(list(&world, PC), [DESKTOP, PC, LAPTOP].map(id));
}

#[test]
fn no_list_counts_after_the_theft_of_the_device_that_manages_the_fleet() {
    let mut world = fleet();
    let accomplice = world.member("dan");
    for other in [FOUNDER, PC] {
        world.disconnect(LAPTOP, other);
    }
    world.disconnect(accomplice, FOUNDER);
    world.order(FOUNDER, disown(DESKTOP));
    assert_rights_end(&mut world, DESKTOP);

    // The laptop has not heard, and passes the thief's list on.
    join(&mut world, accomplice);
    assert!(is_member(&world, LAPTOP, accomplice));
    world.connect(LAPTOP, PC).expect("both are members");
    world.settle();
    assert!(!is_member(&world, PC, accomplice));
    assert!(is_member(&world, PC, LAPTOP));
}
