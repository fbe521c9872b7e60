//! Who a name means, which device replaces which, and joins that cross a withdrawal.
//! specs/protocol/membership.md §5, §7.

use super::{
    scenarios::{disown, remove},
    world::{FOUNDER, World, id},
};
use pocketmesh_protocol::membership::{Command, Members, Person};
use pocketmesh_types::Exclusion;

impl World {
    pub fn list(&self, at: usize) -> &Members {
        self.peer(at).membership().expect("it is closed").members()
    }

    fn member_as(&mut self, owner: &str, person: Person) -> usize {
        let ticket = self.invite_as(FOUNDER, self.terms(owner, 1), person);
        self.enter(&ticket, FOUNDER).expect("it is invited")
    }

    fn owner_of(&self, device: usize) -> String {
        let member = self.list(FOUNDER).get(&id(device));
        member.expect("a member").place.owner.clone()
    }
}

#[test]
fn the_name_of_a_removed_owner_means_a_new_person_unless_the_inviter_says_otherwise() {
    for (person, is_same) in [(Person::Unstated, false), (Person::Known, true)] {
        let mut world = World::new(None);
        let first = world.member("ben");
        let owner = world.owner_of(first);
        world.order(FOUNDER, remove("ben"));
        let second = world.member_as("ben", person);
        assert_eq!(world.owner_of(second) == owner, is_same);
        assert_eq!(world.list(FOUNDER).heirs().len(), usize::from(is_same));
        assert_eq!(world.list(second).find("ben/device-2"), Some(id(second)));
    }
}

#[test]
fn an_invitation_that_contradicts_the_list_is_refused() {
    let mut world = World::new(None);
    world.member("ben");
    let of_ben = || Person::Replacing("ben/device-1".into());
    for (owner, devices, person, words) in [
        ("ben", 1, Person::New, "another name"),
        ("cleo", 1, Person::Known, "never had"),
        ("cleo", 1, of_ben(), "belongs to `ben`"),
        ("ben", 2, of_ben(), "for one device"),
    ] {
        let invite = Command::Invite(world.terms(owner, devices), person);
        let refusal = world.refusal(FOUNDER, invite);
        assert!(refusal.contains(words), "{refusal}");
    }
}

#[test]
fn a_replaced_device_stays_until_the_new_one_has_joined() {
    let mut world = World::new(None);
    let [old, phone] = ["ben"; 2].map(|owner| world.member(owner));
    let person = Person::Replacing("ben/device-1".into());
    let ticket = world.invite_as(FOUNDER, world.terms("ben", 1), person);
    world.settle();
    assert_eq!(world.members(phone), [FOUNDER, old, phone]);
    let new = world.enter(&ticket, phone).expect("it is invited");
    let newer = world.member("ben");
    assert_eq!(world.members(phone), [FOUNDER, phone, new, newer]);
    assert_eq!(*world.list(phone).heirs(), [(id(old), id(new))].into());
}

#[test]
fn a_theft_also_ends_an_invitation_of_which_the_founder_has_not_heard() {
    let mut world = World::new(None);
    let [ana, laptop] = ["ana", "ben"].map(|owner| world.member(owner));
    world.appoint("ana", true);
    world.disconnect(ana, FOUNDER);
    let older = world.invite(ana, "ben", 1);
    world.order(FOUNDER, disown(laptop));
    world.connect(ana, FOUNDER).expect("both are members");
    world.settle();
    assert_eq!(world.enter(&older, FOUNDER), Err(Exclusion::Withdrawn));

    let newer = world.invite(ana, "ben", 1);
    world.start(ana);
    world
        .enter(&newer, ana)
        .expect("it is made after the theft");
}

#[test]
fn the_devices_that_an_officer_knows_stay_when_it_withdraws_their_invitation() {
    let mut world = World::new(None);
    let ana = world.member("ana");
    let room = world.invite(FOUNDER, "room", 3);
    let known = world.enter(&room, ana).expect("it is invited");
    world.disconnect(ana, FOUNDER);
    let crossing = world.enter(&room, ana).expect("it is invited");
    world.order(FOUNDER, Command::Withdraw("room".into()));
    world.connect(ana, FOUNDER).expect("both are members");
    world.settle();
    assert_eq!(world.members(ana), [FOUNDER, ana, known]);
    assert_eq!(world.connect(crossing, ana), Err(Exclusion::Withdrawn));

    world.order(FOUNDER, Command::Admit(id(crossing).to_string()));
    world.connect(crossing, ana).expect("it is admitted");
}
