//! Days in the life of a site, with the real peers and real payments. specs/protocol/sites.md §4.

use crate::assert_no_violation;
use pocketmesh_protocol::{Record, services::sites};
use pocketmesh_sim::{
    World,
    engine::WALL_AT_START,
    node::Node,
    services::{Kind, sites::Site},
    truth::index_of,
};
use pocketmesh_types::{Credits, PeerId, rental::HOUR, site::Verdict};

/// The fee, and the rent for the site's bytes.
const PER_HOUR: u128 = 600 * Credits::NANO.0;

/// Two of four candidates get a place. All of them bill three times what they may. Also returns
/// the publisher.
fn published() -> (World, PeerId) {
    let mut world = World::scripted(1, None);
    let node = Node {
        bill_factor: Some(3),
        ..Node::default()
    };
    let [publisher, candidates @ ..] = [(); 5].map(|()| world.add_peer(node.clone()));
    world.add_service(Kind::Site, publisher, &candidates);
    world.restart(publisher);
    (world, publisher)
}

fn site(world: &mut World) -> &mut Site {
    world.services.sites.values_mut().next().expect("a site")
}

fn hours(paid: Credits) -> u128 {
    paid.0.div_ceil(PER_HOUR)
}

#[test]
fn each_hour_is_paid_once_whoever_restarts() {
    let (mut world, publisher) = published();
    let roster = site(&mut world).roster();
    for round in 0..24 {
        world.pass(2 * HOUR);
        world.restart([publisher, roster[0]][round % 2]);
        world.use_service(Kind::Site, publisher);
    }
    world.stop(publisher);
    world.pass(168 * HOUR);
    world.restart(publisher);
    assert_eq!(site(&mut world).roster(), roster);
    assert_eq!(
        [0, 1].map(|at| hours(world.paid(publisher, roster[at]))),
        [48 + 168; 2]
    );
    assert_no_violation(&world);
}

#[test]
fn a_planted_loss_of_the_newest_tabs_shows_as_hours_paid_twice() {
    let (mut world, publisher) = published();
    let edge = site(&mut world).roster()[0];
    world.pass(10 * HOUR);
    world.stop(publisher);
    world.pass(HOUR);
    world
        .core
        .host_mut(index_of(&publisher))
        .disk
        .retain(|record| {
            !matches!(record, Record::Sites(sites::Record::Tab(.., Some(tab)))
            if tab.passed > Some(WALL_AT_START))
        });
    world.restart(publisher);
    assert_eq!(hours(world.paid(publisher, edge)), 10 + 11);
    assert!(world.checkers.has_found("meters"));
}

#[test]
fn an_edge_with_a_fault_earns_no_more_and_is_replaced() {
    for fault in [
        Verdict::Altered,
        Verdict::Lost,
        Verdict::Failing("silent".into()),
        Verdict::Fetching(1),
    ] {
        let (mut world, publisher) = published();
        let [faulty, sound] = site(&mut world).roster()[..] else {
            panic!("two edges")
        };
        world.pass(5 * HOUR);
        site(&mut world).faults.insert(faulty, fault.clone());
        world.pass(3 * HOUR);
        let roster = site(&mut world).roster();
        assert!(!roster.contains(&faulty) && roster.len() == 2, "{fault:?}");
        let paid = [faulty, sound].map(|edge| hours(world.paid(publisher, edge)));
        assert_eq!(paid, [5, 8], "{fault:?}");
        assert_no_violation(&world);
    }
}

#[test]
fn a_liar_is_not_hired_again_even_if_places_stay_free() {
    let (mut world, publisher) = published();
    let liar = site(&mut world).roster()[0];
    site(&mut world).faults.insert(liar, Verdict::Altered);
    world.pass(HOUR);
    site(&mut world).faults.clear();
    site(&mut world).outline.wanted = 4;
    world.restart(publisher);
    world.pass(24 * HOUR);
    assert_eq!(site(&mut world).roster().len(), 3);
    assert_eq!(hours(world.paid(publisher, liar)), 0);
    assert_no_violation(&world);
}
