//! Who belongs to a fleet, and who learns of it. specs/protocol/fleet.md.

use crate::world::{World, contact_of, model::Behaviour, seconds};
use pocketmesh_protocol::{Command, Effect, FleetCommand, Input, Reply, fleet::Refusal};
use pocketmesh_types::{Hash, PeerId, Route, UnixTime, limits};
use pocketmesh_wire::{
    Key, Message,
    fleet::{Invitation, Member, MemberList, SignedList},
    message::{FleetJoin, FleetList},
};

const OWNER_KEY: [u8; 32] = [7; 32];

/// An owner's device that has begun a fleet, with `others` connected devices, and `members` of them
/// in the fleet.
pub fn fleet_of(members: usize, others: usize) -> (World, PeerId, Vec<PeerId>) {
    let mut world = World::new(1);
    let owner = world.add(Behaviour::Honest, 0);
    world.node_mut(owner).fleet_key = Some(OWNER_KEY);
    world.restart(owner, seconds(1));
    let devices = world.add_honest(others, 0);
    world.connect_all(owner, &devices);
    for &device in &devices[..members] {
        let invitation = invite(&mut world, owner);
        assert_eq!(join(&mut world, device, invitation), Reply::FleetChanged);
    }
    (world, owner, devices)
}

/// Gives a command, and returns the reply.
pub fn ask(world: &mut World, device: PeerId, command: FleetCommand) -> Reply {
    let before = world.node(device).replies.len();
    world.command(device, Command::Fleet(command));
    let end = world.now() + seconds(60);
    assert!(world.run_until(end, |world| world.node(device).replies.len() > before));
    world.node(device).replies.last().unwrap().clone()
}

fn invite(world: &mut World, owner: PeerId) -> Invitation {
    let name = "desktop".into();
    match ask(world, owner, FleetCommand::Invite { name }) {
        Reply::Invited(invitation) => invitation,
        other => panic!("{other:?}"),
    }
}

fn join(world: &mut World, device: PeerId, invitation: Invitation) -> Reply {
    let name = "phone".into();
    ask(world, device, FleetCommand::Join { invitation, name })
}

fn refusal(refusal: &Refusal) -> Reply {
    Reply::Refused(refusal.to_string())
}

fn names(world: &World, device: PeerId) -> Vec<String> {
    let list = world.peer(device).fleet().list();
    let members = list.map_or(&[][..], |list| &list.members[..]);
    members.iter().map(|member| member.name.clone()).collect()
}

/// A list of one member that never expires.
fn list_of(peer: PeerId, name: &str, serial: u64) -> MemberList {
    let name = name.into();
    MemberList {
        serial,
        members: vec![Member { peer, name }],
        expires: UnixTime(u64::MAX),
    }
}

/// Tells every peer the time, as drivers do every few seconds.
fn tell_time(world: &mut World) {
    let wall = world.wall();
    for peer in world.nodes.keys().copied().collect::<Vec<_>>() {
        world.tell(peer, Input::WallClock(wall));
    }
}

/// Messages of fleets that a peer has received.
fn heard(world: &World, peer: PeerId) -> u64 {
    let heard = &world.node(peer).heard;
    ["fleet-join", "fleet-list"]
        .iter()
        .filter_map(|kind| heard.get(kind))
        .sum()
}

#[test]
fn invited_devices_join_and_all_members_hear_of_them() {
    let (mut world, owner, devices) = fleet_of(2, 2);
    world.run_for(seconds(1));
    for device in [owner, devices[0], devices[1]] {
        assert_eq!(names(&world, device), ["desktop", "phone", "phone-2"]);
    }
}

#[test]
fn an_invited_device_finds_the_owners_device_by_its_address() {
    let (mut world, owner, _) = fleet_of(0, 0);
    let device = world.add(Behaviour::Honest, 0);
    let contacts = vec![contact_of(owner)];
    world.tell(owner, Input::Mesh { peers: 1, contacts });
    let invitation = invite(&mut world, owner);
    assert_eq!(
        join(&mut world, device, invitation.clone()),
        Reply::FleetChanged
    );
    let other = world.add(Behaviour::Honest, 0);
    let nowhere = Invitation {
        contacts: Vec::new(),
        ..invitation
    };
    let reply = join(&mut world, other, nowhere);
    assert_eq!(reply, refusal(&Refusal::Unreachable));
}

#[test]
fn a_secret_is_good_for_one_device_and_for_a_quarter_of_an_hour() {
    let (mut world, owner, devices) = fleet_of(0, 3);
    let used = invite(&mut world, owner);
    join(&mut world, devices[0], used.clone());
    let not_accepted = refusal(&Refusal::NotAccepted);
    assert_eq!(join(&mut world, devices[1], used), not_accepted);

    let wrong = Invitation {
        secret: Hash([1; 32]),
        ..invite(&mut world, owner)
    };
    let asked = world.now();
    assert_eq!(join(&mut world, devices[1], wrong), not_accepted);
    assert!(world.now() <= asked + seconds(6));

    let old = invite(&mut world, owner);
    world.run_for(limits::FLEET_INVITATION_LIFE + seconds(1));
    let with_slow_clock = Invitation {
        expires: world.wall(),
        ..old.clone()
    };
    assert_eq!(join(&mut world, devices[1], with_slow_clock), not_accepted);
    world.run_for(limits::CLOCK_SKEW);
    let reply = join(&mut world, devices[1], old);
    assert_eq!(reply, refusal(&Refusal::Expired));
    assert_eq!(names(&world, owner), ["desktop", "phone"]);
}

#[test]
fn only_the_owners_device_invites_and_removes() {
    let (mut world, owner, devices) = fleet_of(2, 2);
    let invite = |name: &str| FleetCommand::Invite { name: name.into() };
    let remove = |name: &str| FleetCommand::Remove(name.into());
    world.node_mut(devices[0]).fleet_key = Some([8; 32]);
    world.restart(devices[0], seconds(1));
    let not_owner = refusal(&Refusal::NotOwner("desktop".into()));
    assert_eq!(ask(&mut world, devices[0], invite("mine")), not_owner);
    assert_eq!(ask(&mut world, devices[0], remove("phone-2")), not_owner);
    assert_eq!(
        ask(&mut world, owner, remove("desktop")),
        refusal(&Refusal::Owner)
    );
    assert_eq!(
        ask(&mut world, owner, remove("tablet")),
        refusal(&Refusal::NoMember("tablet".into()))
    );
}

#[test]
fn a_removal_reaches_connected_members_and_later_those_that_were_away() {
    let (mut world, owner, devices) = fleet_of(3, 3);
    world.connect(devices[0], devices[1]);
    world.disconnect(owner, devices[1]);
    world.disconnect(owner, devices[2]);
    for name in ["phone-2", "phone-3"] {
        let remove = FleetCommand::Remove(name.into());
        assert_eq!(ask(&mut world, owner, remove), Reply::FleetChanged);
    }
    world.run_for(seconds(1));
    assert_eq!(names(&world, owner), ["desktop", "phone"]);
    assert_eq!(names(&world, devices[0]), ["desktop", "phone"]);
    assert_eq!(
        names(&world, devices[2]).len(),
        4,
        "only the owner's device can tell it"
    );
    let before = heard(&world, devices[2]);
    world.connect(owner, devices[2]);
    world.run_for(seconds(1));
    assert_eq!(names(&world, devices[2]).len(), 0);
    assert_eq!(
        heard(&world, devices[2]) - before,
        1,
        "it learns nothing about the others"
    );
}

#[test]
fn a_device_that_leaves_is_taken_off_the_list() {
    let (mut world, owner, devices) = fleet_of(2, 2);
    assert_eq!(
        ask(&mut world, owner, FleetCommand::Leave),
        refusal(&Refusal::Owner)
    );
    let left = ask(&mut world, devices[0], FleetCommand::Leave);
    assert_eq!(left, Reply::FleetChanged);
    world.run_for(seconds(1));
    assert_eq!(names(&world, devices[0]).len(), 0);
    assert_eq!(names(&world, owner), ["desktop", "phone-2"]);
    assert_eq!(names(&world, devices[1]), ["desktop", "phone-2"]);
}

#[test]
fn forged_and_old_lists_change_nothing() {
    let (mut world, owner, devices) = fleet_of(1, 2);
    let before = world.peer(devices[0]).fleet().list().unwrap().clone();
    let only = |peer, serial| list_of(peer, "thief", serial);
    let owners = Key::from_seed(&OWNER_KEY);
    let mut forged = SignedList::sign(&only(devices[0], u64::MAX), &Key::from_seed(&[8; 32]));
    let of_another_fleet = forged.clone();
    forged.owner = SignedList::sign(&only(devices[0], 0), &owners).owner;
    let old = SignedList::sign(&only(devices[0], before.serial - 1), &owners);
    for list in [Some(of_another_fleet), Some(forged), Some(old), None] {
        let message = Message::from(FleetList { list, slots: 2 });
        world.send(devices[1], devices[0], message);
    }
    world.run_for(seconds(1));
    assert_eq!(world.peer(devices[0]).fleet().list(), Some(&before));
    assert_eq!(names(&world, owner), ["desktop", "phone"]);
}

#[test]
fn a_restart_keeps_the_fleet_and_the_owners_device_renews_it() {
    let (mut world, owner, devices) = fleet_of(1, 1);
    world.restart(owner, seconds(1));
    world.restart(devices[0], seconds(1));
    let expiry = |world: &World, device| world.peer(device).fleet().list().unwrap().expires;
    let first = expiry(&world, devices[0]);
    world.run_for(limits::FLEET_LIST_LIFE / 2 + seconds(60));
    tell_time(&mut world);
    world.run_for(seconds(1));
    assert!(expiry(&world, devices[0]) > first);
    let stored = world.host(owner).disk.len();
    tell_time(&mut world);
    world.run_for(seconds(1));
    assert_eq!(world.host(owner).disk.len(), stored, "once is enough");
}

#[test]
fn members_without_the_owners_device_stop_trusting_each_other_after_a_week() {
    let (mut world, owner, devices) = fleet_of(2, 2);
    world.connect(devices[0], devices[1]);
    world.kill(owner);
    world.run_for(limits::FLEET_LIST_LIFE - seconds(60));
    let lists = |world: &mut World| {
        let before = heard(world, devices[1]);
        world.disconnect(devices[0], devices[1]);
        world.connect(devices[0], devices[1]);
        world.run_for(seconds(1));
        heard(world, devices[1]) - before
    };
    assert_eq!(lists(&mut world), 1);
    world.run_for(limits::CLOCK_SKEW + seconds(120));
    assert_eq!(lists(&mut world), 0);
    assert_eq!(names(&world, devices[0]).len(), 3, "it can be renewed");
}

#[test]
fn a_stranger_learns_nothing() {
    let (mut world, owner, devices) = fleet_of(1, 2);
    let stranger = devices[1];
    world.connect(stranger, devices[0]);
    world.run_for(seconds(1));
    let theirs = list_of(stranger, "x", 1);
    let join = FleetJoin {
        secret: Hash([1; 32]),
        name: "x".into(),
    };
    world.keep_log = true;
    for to in [owner, devices[0]] {
        world.send(stranger, to, join.clone());
        for list in [
            None,
            Some(SignedList::sign(&theirs, &Key::from_seed(&[9; 32]))),
        ] {
            world.send(stranger, to, FleetList { list, slots: 2 });
        }
        world.run_for(seconds(60));
        assert!(world.log.is_empty(), "no answer: {:?}", world.log);
        assert!(world.node(to).banned.is_empty());
    }
    assert_eq!(heard(&world, stranger), 0);
}

#[test]
fn a_member_of_another_release_gets_the_list_and_neither_side_hires_the_other() {
    let (mut world, owner, devices) = fleet_of(1, 1);
    let member = devices[0];
    world.tell(owner, Input::DeviceChanged { slots: 2 });
    world.run_for(seconds(1));
    world.disconnect(owner, member);
    let now = world.now();
    let peer = world.host_mut(owner).peer.as_mut().unwrap();
    let connected = Input::PeerConnected {
        peer: member,
        prefix: None,
        route: Route::Direct(None),
        is_compatible: false,
    };
    let mut effects = peer.handle(now, connected).into_iter();
    let told = effects.find_map(|effect| match effect {
        Effect::Send {
            message: Message::FleetList(told),
            ..
        } => Some(told),
        _ => None,
    });
    let FleetList { list, slots } = told.unwrap();
    assert_eq!((list.is_some(), slots), (true, 0));

    let answer = FleetList { list, slots: 2 };
    world.inject(member, owner, answer.into(), Vec::new());
    let peer = world.peer(owner);
    assert!(peer.is_member(&member) && peer.has_other_release(&member));
    assert!(!peer.fleet().has_heard(&member));
}
