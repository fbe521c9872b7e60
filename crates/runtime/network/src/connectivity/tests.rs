//! Members among modelled routers, in virtual time. specs/protocol/nat.md §8.
//!
//! `internet.rs` is what routers do, `world.rs` what the driver does, and `months.rs` what befalls
//! them.

mod internet;
mod months;
mod world;

use super::Action;
use crate::nat::mapping::Request;
use internet::{Kind, Line};
use std::time::Duration;
use world::World;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

/// One PC behind each of these routers. They have all met.
fn club(kinds: &[Kind]) -> World {
    let mut world = World::new(true);
    for &kind in kinds {
        let home = world.internet.add(kind, Line::Ipv4);
        world.add(home, false);
    }
    world.introduce();
    world.run(2 * MINUTE);
    world
}

fn count(world: &World, device: usize, fits: impl Fn(&Action) -> bool) -> usize {
    let actions = world.devices[device].actions.iter();
    actions.filter(|it| fits(it)).count()
}

fn record(world: &mut World, span: Duration) {
    world.is_recording = true;
    world.run(span);
}

#[test]
fn ports_are_renewed_at_half_their_life_and_a_restart_of_the_router_is_noticed() {
    let mut world = club(&[Kind::Mapping, Kind::Strict]);
    record(&mut world, 3 * HOUR);
    let maps = |world: &World| {
        count(world, 0, |it| {
            matches!(it, Action::AskRouter(Request::Map(_)))
        })
    };
    assert_eq!(maps(&world), 3);
    world.internet.restart(0);
    world.run(MINUTE);
    assert_eq!(maps(&world), 4);
}

#[test]
fn members_that_are_all_connected_leave_the_table_alone() {
    let mut world = club(&[Kind::Ordinary; 3]);
    world.run(10 * MINUTE);
    record(&mut world, 3 * HOUR);
    assert_eq!(count(&world, 0, |it| matches!(it, Action::LookUp(_))), 0);
    assert_eq!(count(&world, 0, |it| matches!(it, Action::Call(..))), 0);
}

#[test]
fn an_absent_member_is_looked_up_seldom_while_it_can_get_in_by_itself() {
    let rounds = |first| {
        let mut world = club(&[first, Kind::Ordinary, Kind::Ordinary]);
        world.switch(2, false);
        world.run(10 * MINUTE);
        record(&mut world, HOUR);
        count(&world, 1, |it| matches!(it, Action::LookUp(_)))
    };
    assert!((4..=5).contains(&rounds(Kind::Mapping)));
    assert!((70..=81).contains(&rounds(Kind::Ordinary)));
}

#[test]
fn a_member_that_stays_away_is_looked_up_ever_less_often_and_is_still_found() {
    let mut world = club(&[Kind::Ordinary; 3]);
    world.switch(2, false);
    world.skip(72 * HOUR);
    world.run(10 * MINUTE);
    record(&mut world, HOUR);
    let reads = |it: &Action| matches!(it, Action::LookUp(round) if !round.keys.is_empty());
    assert!((3..=4).contains(&count(&world, 1, reads)));
    world.internet.renumber(2);
    world.switch(2, true);
    world.run(17 * MINUTE);
    assert_eq!(world.strangers(), []);
}

#[test]
fn a_phone_does_nothing_until_it_is_cut_off() {
    let mut world = club(&[Kind::Mapping, Kind::Ordinary]);
    let mobile = world.internet.add(Kind::Strict, Line::Ipv4);
    let phone = world.add(mobile, true);
    world.introduce();
    world.switch(1, false);
    world.run(HOUR);
    record(&mut world, 3 * HOUR);
    let sends = |it: &Action| !matches!(it, Action::Punch { .. } | Action::AskRouter(_));
    assert_eq!(count(&world, phone, sends), 0);
    world.switch(0, false);
    world.run(2 * MINUTE);
    assert!(count(&world, phone, |it| matches!(it, Action::LookUp(_))) > 0);
}

#[test]
fn a_device_that_refuses_the_lookup_never_uses_it_and_still_meets_the_others() {
    let mut world = club(&[Kind::Ordinary; 2]);
    world.devices[0].config.lookup = None;
    world.switch(1, false);
    record(&mut world, 3 * HOUR);
    world.switch(1, true);
    world.run(MINUTE);
    assert_eq!(world.strangers(), []);
    assert_eq!(count(&world, 0, |it| matches!(it, Action::LookUp(_))), 0);
}

#[test]
fn a_phone_that_has_a_neighbour_again_reports_no_failed_lookup() {
    let mut world = club(&[Kind::Mapping]);
    let mobile = world.internet.add(Kind::Strict, Line::Ipv4);
    let phone = world.add(mobile, true);
    world.introduce();
    world.run(MINUTE);
    assert!(world.are_connected(phone, 0));
    world.note(phone, super::Event::LookedUp(super::Outcome::default()));
    assert!(world.is_lookup_silent(phone));
    world.run(MINUTE);
    assert!(!world.is_lookup_silent(phone));
}

#[test]
fn a_reply_leads_to_no_private_address() {
    let mut world = club(&[Kind::Ordinary]);
    let addresses = [
        "/ip4/10.0.0.7/tcp/22",
        "/ip4/127.0.0.1/tcp/22",
        "/ip4/11.9.9.9/tcp/22",
    ];
    let addresses = addresses.map(|it| it.parse().unwrap()).into();
    world.note(
        0,
        super::Event::Reply {
            peer: None,
            addresses,
        },
    );
    record(&mut world, MINUTE);
    let is_call = |it: &Action, is_public: bool| matches!(it, Action::CallAddress(at) if crate::address::prefix(at).is_some() == is_public);
    assert!(count(&world, 0, |it| is_call(it, true)) > 0);
    assert_eq!(count(&world, 0, |it| is_call(it, false)), 0);
}
