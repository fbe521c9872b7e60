//! The rules of a closed mesh, one at a time.

use super::world::{FOUNDER, VALID_FOR, World, id};
use pocketmesh_protocol::{
    Input, Reply,
    membership::{Command, Person},
};
use pocketmesh_types::Exclusion;
use pocketmesh_wire::invitation::{Invitation, Right, Terms, Ticket};

impl World {
    /// The ticket has been through its string.
    pub fn invite(&mut self, by: usize, owner: &str, devices: u16) -> Ticket {
        self.invite_as(by, self.terms(owner, devices), Person::Unstated)
    }

    pub fn invite_as(&mut self, by: usize, terms: Terms, person: Person) -> Ticket {
        let ticket = match self.command(by, Command::Invite(terms, person)) {
            Some(Reply::Ticket(ticket)) => ticket,
            other => panic!("device {by} cannot invite: {other:?}"),
        };
        let invitation = Invitation {
            network: "lab".into(),
            addresses: Vec::new(),
            right: Right::Closed(ticket),
        };
        match invitation.to_string().parse() {
            Ok(Invitation {
                right: Right::Closed(ticket),
                ..
            }) => ticket,
            _ => panic!("the string has lost its ticket"),
        }
    }

    pub fn enter(&mut self, ticket: &Ticket, through: usize) -> Result<usize, Exclusion> {
        let at = self.install(ticket);
        self.connect(at, through)?;
        self.settle();
        Ok(at)
    }

    pub fn member(&mut self, owner: &str) -> usize {
        let ticket = self.invite(FOUNDER, owner, 1);
        self.enter(&ticket, FOUNDER).expect("it is invited")
    }

    pub fn order(&mut self, at: usize, command: Command) {
        assert_eq!(self.command(at, command), Some(Reply::MeshUpdated));
        self.settle();
    }

    pub fn appoint(&mut self, member: &str, is_deputy: bool) {
        let member = member.into();
        self.order(FOUNDER, Command::Appoint { member, is_deputy });
    }

    pub fn refusal(&mut self, at: usize, command: Command) -> String {
        match self.command(at, command) {
            Some(Reply::Refused(reason)) => reason,
            other => panic!("{other:?}"),
        }
    }
}

pub fn remove(member: &str) -> Command {
    Command::Remove(member.into())
}

pub fn disown(device: usize) -> Command {
    Command::Disown(id(device).to_string())
}

#[test]
fn a_deputy_invites_and_removes_while_the_founder_is_off() {
    let mut world = World::new(None);
    let [ana, ben, cleo] = ["ana", "ben", "cleo"].map(|owner| world.member(owner));
    world.appoint("ana", true);
    world.stop(FOUNDER);
    for (one, other) in [(ana, ben), (ben, cleo)] {
        world.connect(one, other).expect("both are members");
    }
    let ticket = world.invite(ana, "dan", 1);
    let dan = world.enter(&ticket, cleo).expect("any member admits it");
    world.connect(dan, ben).expect("both are members");

    world.order(ana, remove("cleo"));
    assert!(world.neighbours(cleo).is_empty());
    assert!(world.peer(dan).denied().contains(&id(cleo)));
    assert_eq!(world.connect(cleo, dan), Err(Exclusion::Removed));

    world.start(FOUNDER);
    world.skip(2 * VALID_FOR);
    world
        .connect(dan, FOUNDER)
        .expect("its pass outlasts its invitation");
    world.settle();
    assert_eq!(world.members(FOUNDER), [FOUNDER, ana, ben, dan]);
    assert_eq!(world.checker.violations, [""; 0]);
}

#[test]
fn a_member_that_was_cut_off_drops_a_removed_one_when_it_meets_any_other() {
    let mut world = World::new(None);
    let [ana, ben] = ["ana", "ben"].map(|owner| world.member(owner));
    world.disconnect(ana, FOUNDER);
    world.order(FOUNDER, remove("ben/device-2"));
    world.connect(ben, ana).expect("ana has not heard");
    world.connect(ana, FOUNDER).expect("both are members");
    world.settle();
    assert!(world.neighbours(ben).is_empty());
    world.start(ana);
    assert_eq!(world.connect(ben, ana), Err(Exclusion::Removed));
}

#[test]
fn each_void_invitation_is_refused_with_its_reason() {
    let mut world = World::new(None);
    let ana = world.member("ana");
    for _ in 0..2 {
        let forger = world.install_forger();
        assert_eq!(world.connect(forger, ana), Err(Exclusion::Forged));
    }

    let room = world.invite(FOUNDER, "room", 2);
    world.enter(&room, ana).expect("the first place");
    world.enter(&room, FOUNDER).expect("the second place");
    assert_eq!(world.enter(&room, ana), Err(Exclusion::UsedUp));

    let unused = world.invite(FOUNDER, "ben", 1);
    world.order(FOUNDER, remove("ben"));
    assert_eq!(world.enter(&unused, ana), Err(Exclusion::Withdrawn));

    let late = world.invite(FOUNDER, "cleo", 1);
    world.skip(2 * VALID_FOR);
    assert_eq!(world.enter(&late, ana), Err(Exclusion::Expired));
}

#[test]
fn a_removed_device_returns_neither_with_a_new_key_nor_without_a_new_invitation() {
    let mut world = World::new(None);
    let room = world.invite(FOUNDER, "room", 30);
    let [cheat, other] = [(); 2].map(|()| world.enter(&room, FOUNDER).expect("it is invited"));
    world.order(FOUNDER, remove("room/device-1"));
    assert_eq!(world.enter(&room, other), Err(Exclusion::Withdrawn));
    assert_eq!(world.members(other), [FOUNDER, other]);

    let ticket = world.invite(FOUNDER, "ana", 1);
    world.reinstall(cheat, &ticket);
    world.connect(cheat, other).expect("it is invited again");
    world.settle();
    assert!(world.peer(FOUNDER).denied().is_empty());
    assert_eq!(world.checker.violations, [""; 0]);
}

#[test]
fn a_removal_spares_the_device_that_has_joined_while_the_founder_was_away() {
    let mut world = World::new(None);
    let cleo = world.member("cleo");
    let ticket = world.invite(FOUNDER, "ben", 2);
    let pc = world.enter(&ticket, FOUNDER).expect("it is invited");
    world.start(FOUNDER);
    let phone = world.enter(&ticket, cleo).expect("it is invited");
    let removal = remove(&id(pc).to_string());
    let refusal = world.refusal(FOUNDER, removal.clone());
    assert!(refusal.contains("mesh withdraw ben"), "{refusal}");

    world.connect(FOUNDER, cleo).expect("both are members");
    world.settle();
    world.order(FOUNDER, removal);
    assert_eq!(world.members(cleo), [FOUNDER, cleo, phone]);
}

#[test]
fn an_officer_that_is_alone_removes_a_device_once_its_invitation_is_withdrawn() {
    let mut world = World::new(None);
    let ticket = world.invite(FOUNDER, "ben", 2);
    let pc = world.enter(&ticket, FOUNDER).expect("it is invited");
    world.stop(pc);
    world.order(FOUNDER, Command::Withdraw("ben".into()));
    world.order(FOUNDER, remove(&id(pc).to_string()));
    assert_eq!(world.members(FOUNDER), [FOUNDER]);
}

#[test]
fn of_two_devices_that_take_the_last_place_at_once_only_one_stays() {
    let mut world = World::new(None);
    let [ana, ben] = ["ana", "ben"].map(|owner| world.member(owner));
    let ticket = world.invite(FOUNDER, "cleo", 1);
    world.stop(FOUNDER);
    let [first, second] = [ana, ben].map(|at| world.enter(&ticket, at).expect("nobody knows"));
    world.start(FOUNDER);
    for member in [ana, ben] {
        world.connect(member, FOUNDER).expect("both are members");
        world.settle();
    }
    assert_eq!(world.members(ben), [FOUNDER, ana, ben, first]);
    assert_eq!(world.connect(second, ben), Err(Exclusion::UsedUp));
}

#[test]
fn a_dismissal_keeps_what_the_deputy_has_decided_and_voids_all_else_of_its_key() {
    let mut world = World::new(None);
    let [ana, ben, cleo] = ["ana", "ben", "cleo"].map(|owner| world.member(owner));
    world.appoint("ana", true);
    let ticket = world.invite(ana, "dan", 1);
    world.disconnect(ana, FOUNDER);
    let dan = world.enter(&ticket, ana).expect("it is invited");
    world.connect(ana, FOUNDER).expect("both are members");
    world.order(ana, remove("cleo"));

    // A thief has the deputy's device, and goes on without the others.
    world.stop(ana);
    world.order(FOUNDER, remove("ana"));
    world.start(ana);
    let stolen = world.invite(ana, "thief", 1);
    assert_eq!(world.enter(&stolen, ben), Err(Exclusion::Withdrawn));
    assert_eq!(world.connect(ana, ben), Err(Exclusion::Removed));
    assert_eq!(world.connect(cleo, ben), Err(Exclusion::Removed));
    world.start(ben);
    world
        .connect(dan, ben)
        .expect("the founder has taken it over");
}

#[test]
fn only_officers_change_the_mesh_and_only_the_founder_its_deputies() {
    let mut world = World::new(None);
    let [ana, ben] = ["ana", "ben"].map(|owner| world.member(owner));
    world.appoint("ana", true);
    let invite = Command::Invite(world.terms("ben-2", 1), Person::New);
    assert!(
        world
            .refusal(ben, invite)
            .contains("only the founder and the deputies")
    );
    assert!(
        world
            .refusal(ana, remove("founder"))
            .contains("only the founder can")
    );
    assert!(world.refusal(ana, remove("ana")).contains("this device"));
    assert!(
        world
            .refusal(ana, remove("nobody"))
            .contains("matches no member")
    );
    world.appoint("ana", false);
    assert!(
        world
            .refusal(ana, remove("ben"))
            .contains("only the founder and the deputies")
    );
}

#[test]
fn a_deputy_that_is_disowned_loses_its_members_and_its_removals() {
    let mut world = World::new(None);
    let [ana, ben] = ["ana", "ben"].map(|owner| world.member(owner));
    world.appoint("ana", true);
    let honest = world.invite(FOUNDER, "cleo", 1);
    world.stop(FOUNDER);
    let cleo = world.enter(&honest, ana).expect("it is invited");
    let stolen = world.invite(ana, "thief", 1);
    let thief = world.enter(&stolen, ana).expect("nobody knows");
    world.order(ana, remove("ben"));

    world.start(FOUNDER);
    assert!(
        world
            .refusal(FOUNDER, remove("ana"))
            .contains("no member is connected")
    );
    world.connect(FOUNDER, cleo).expect("both are members");
    world.settle();
    assert_eq!(world.members(FOUNDER), [FOUNDER, ana, cleo, thief]);
    world.order(FOUNDER, Command::Disown("ana".into()));
    assert_eq!(world.members(cleo), [FOUNDER, ben, cleo]);
}

#[test]
fn a_stolen_key_never_returns_and_the_invitations_of_its_owner_admit_no_other() {
    let mut world = World::new(None);
    let [laptop, cleo] = ["ben", "cleo"].map(|owner| world.member(owner));
    let unused = world.invite(FOUNDER, "ben", 1);
    let of_another = world.invite(FOUNDER, "dan", 1);
    world.order(FOUNDER, disown(laptop));
    assert_eq!(world.enter(&unused, cleo), Err(Exclusion::Withdrawn));

    world.start(cleo);
    for ticket in [&unused, &of_another] {
        world.reinstall(laptop, ticket);
        assert_eq!(world.connect(laptop, cleo), Err(Exclusion::Removed));
    }
    world.enter(&of_another, cleo).expect("it is still unused");

    // The command can be repeated, and the owner's name does not hide a second theft.
    world.order(FOUNDER, disown(laptop));
    world.member("ben");
    let refusal = world.refusal(FOUNDER, Command::Disown("ben".into()));
    assert!(refusal.contains("or several"));
}

#[test]
fn a_thief_cannot_save_an_invitation_by_withdrawing_it() {
    let mut world = World::new(None);
    let ana = world.member("ana");
    world.appoint("ana", true);
    let unused = world.invite(FOUNDER, "ana", 1);
    world.settle();
    world.order(ana, Command::Withdraw("ana".into()));
    world.order(FOUNDER, disown(ana));
    assert_eq!(world.enter(&unused, FOUNDER), Err(Exclusion::Withdrawn));
}

#[test]
fn two_thefts_that_concern_the_same_device_do_not_undo_each_other() {
    for is_inviter_first in [true, false] {
        let mut world = World::new(None);
        let [ana, ben, cleo] = ["ana", "ben", "cleo"].map(|owner| world.member(owner));
        world.appoint("ana", true);
        world.appoint("ben", true);
        let ticket = world.invite(ana, "guest", 1);
        world.enter(&ticket, FOUNDER).expect("it is invited");
        world.order(ben, remove("guest"));
        let [first, second] = if is_inviter_first {
            [ana, ben]
        } else {
            [ben, ana]
        };

        world.order(first, remove("cleo"));
        world.order(FOUNDER, disown(first));
        world.order(second, remove("cleo"));
        world.order(FOUNDER, disown(second));
        assert_eq!(world.members(FOUNDER), [FOUNDER, cleo]);
    }
}

#[test]
fn an_officer_closes_an_invitation_some_time_after_it_has_expired() {
    let mut world = World::new(None);
    let ana = world.member("ana");
    let room = world.invite(FOUNDER, "room", 2);
    let first = world.enter(&room, ana).expect("it is invited");
    let vacancies = |world: &World| {
        world
            .peer(ana)
            .membership()
            .unwrap()
            .member_list()
            .vacancies()
            .count()
    };
    for (hours, open) in [(2, 1), (24, 0)] {
        world.skip(hours * VALID_FOR);
        world.tell(FOUNDER, Input::WallClock(world.wall()));
        world.settle();
        assert_eq!(vacancies(&world), open);
    }
    assert_eq!(world.members(ana), [FOUNDER, ana, first]);
}

#[test]
fn devices_count_as_their_owner_also_while_they_are_away() {
    let mut world = World::new(None);
    let room = world.invite(FOUNDER, "room", 2);
    let [first, second] = [(); 2].map(|()| world.enter(&room, FOUNDER).expect("it is invited"));
    let ana = world.member("ana");
    world.stop(second);
    let [first, second, ana] =
        [first, second, ana].map(|at| world.peer(FOUNDER).prefix_of(&id(at)));
    assert!(first.is_some() && first == second && first != ana);
}

#[test]
fn a_newcomer_still_knows_its_inviter_after_a_restart() {
    let mut world = World::new(None);
    let ana = world.member("ana");
    world.start(ana);
    assert_eq!(world.members(ana), [FOUNDER, ana]);
}

#[test]
fn a_new_device_replaces_a_removed_one_but_a_room_mate_does_not() {
    let mut world = World::new(None);
    let room = world.invite(FOUNDER, "room", 2);
    let [desk, _] = [(); 2].map(|()| world.enter(&room, FOUNDER).expect("it is invited"));
    let [lost, _phone, new] = ["ana"; 3].map(|owner| world.member(owner));
    for device in [desk, lost] {
        world.order(FOUNDER, remove(&id(device).to_string()));
    }
    let members = world.peer(FOUNDER).membership().unwrap().members();
    assert_eq!(*members.heirs(), [(id(lost), id(new))].into());
}

#[test]
fn a_paid_job_outlasts_the_removal_of_its_workers() {
    for seed in 1..=3 {
        crate::passes("closed", seed);
    }
}
