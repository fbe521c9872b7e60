//! A restore does not bring back debts that were set off against each other.

use super::{CLIENT, TARIFF, TERMS, WORKER, World, cost, hand_in, leased, names, row};
use pocketmesh_types::Credits;

/// Each of the two has done the same work for the other.
fn even() -> World {
    let (mut world, lease, _) = leased(0);
    (0..4).for_each(|task| hand_in(&mut world, &lease, 0, task));
    let (back, job) = names(1);
    let worker = world.worker();
    worker.on_granted(back, job, CLIENT, TARIFF, Credits(0), TERMS);
    (0..4).for_each(|task| worker.on_accepted(&back, row(task)));
    world.settle();
    world
}

#[test]
fn a_peer_that_has_lost_both_vouchers_gets_them_back_and_owes_nothing_in_between() {
    let mut world = even();
    let before = world.client().accounts().standing(&WORKER);
    assert_eq!((before.given, before.received), (cost(0..4), cost(0..4)));
    world.node(WORKER).crash_after_checkpoint();
    world.node(CLIENT).disk.clear();
    world.node(CLIENT).crash();

    world.worker().on_connected(CLIENT);
    world.perform();
    while !world.network.is_empty() {
        world.deliver(0);
        let standing = world.client().accounts().standing(&WORKER);
        assert_eq!(standing.owed_by_us, Credits(0));
    }
    world.node(CLIENT).store_one();
    world.perform();
    assert_eq!(world.client().accounts().standing(&WORKER), before);
    world.node(CLIENT).store_one();
    world.nodes[&CLIENT].audit();
}

#[test]
fn a_connection_between_peers_that_agree_costs_no_record_and_no_warning() {
    let mut world = even();
    let disks = |world: &World| [CLIENT, WORKER].map(|peer| world.nodes[&peer].disk.clone());
    let before = disks(&world);
    world.settle();
    assert_eq!(disks(&world), before);
    assert!(world.nodes.values().all(|node| node.events.is_empty()));
}
