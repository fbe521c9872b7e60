//! Peers that only pretend to have been restored from a backup gain nothing by it.

use super::{CLIENT, TERMS, WORKER, World, begin, cost, hand_in, leased, names, payment_of, row};
use crate::world::sealing::open;
use pocketmesh_ledger::record::Content;
use pocketmesh_types::{Bytes, Credits, Instant, PeerId, limits};

fn send(world: &mut World, from: PeerId, to: PeerId, statements: Vec<Bytes>) {
    let now = world.now;
    world
        .node(to)
        .state
        .on_statements(from, statements, now, &open);
    world.perform();
    world.node(to).store_one();
    world.perform();
}

#[test]
fn a_client_cannot_pay_for_new_work_with_what_it_has_promised_before() {
    let (mut world, lease, _) = leased(0);
    let mut done = 0;
    while begin(&mut world, &lease, done) {
        world.worker().on_claimed(&lease, row(done), Instant(0));
        // Each voucher claims to be the first, and is a little higher than the one before.
        send(
            &mut world,
            CLIENT,
            WORKER,
            payment_of(CLIENT, Credits(0), done),
        );
        done += 1;
        assert!(done < 100, "the work never stops");
    }
    assert_eq!(done as usize, 1 + TERMS.exposure_tasks(None));
    assert_eq!(world.worker().at_stake_with(&CLIENT), cost(1..done));
    assert_eq!(world.standings().1, cost([done - 1]));
    world.nodes[&WORKER].audit();
}

#[test]
fn an_absurd_promise_does_not_reach_the_journal() {
    let mut world = World::new(1);
    let absurd = payment_of(CLIENT, Credits(limits::BALANCE_MAX), 0);
    send(&mut world, CLIENT, WORKER, absurd);
    assert!(world.nodes[&WORKER].disk.is_empty());
}

#[test]
fn a_payee_that_shows_old_vouchers_is_not_paid_again() {
    let mut world = World::new(1);
    for of in 0..2 {
        let (lease, job) = names(of);
        world.lease(lease, job);
        (0..4).for_each(|task| hand_in(&mut world, &lease, 0, task));
        world.settle();
    }
    let paid = world.standings();
    let disk = world.nodes[&CLIENT].disk.clone();
    for record in disk.iter().cycle().take(10 * disk.len()) {
        if let Content::Paid(payment) = &record.content {
            for from in [WORKER, PeerId([3; 32])] {
                send(&mut world, from, CLIENT, vec![payment.voucher.clone()]);
            }
        }
    }
    world.settle();
    assert_eq!(world.standings(), paid);
    assert_eq!(world.nodes[&CLIENT].disk, disk);
}
