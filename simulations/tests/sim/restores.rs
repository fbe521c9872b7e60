//! Peers are restored from backups: nothing is paid twice, new work is paid, and no job stalls.

use crate::{assert_no_violation, passes};
use pocketmesh_protocol::services::studies;
use pocketmesh_sim::{World, backups::Backup, node::Node, services::Kind, truth::index_of};
use pocketmesh_types::{PeerId, rental::HOUR};
use std::collections::BTreeMap;

const KINDS: [Kind; 3] = [Kind::Locker, Kind::Site, Kind::Study];

/// Runs one seed after another until there were this many restores. Adds their figures up.
fn restore(scenario: &str, times: f64) -> BTreeMap<String, f64> {
    let mut sums = BTreeMap::from([("restores".to_owned(), 0.0)]);
    let mut seed = 0;
    while sums["restores"] < times {
        seed += 1;
        for (name, value) in passes(scenario, seed).figures {
            *sums.entry(name).or_default() += value;
        }
    }
    println!("{scenario}, {seed} seeds:");
    for name in [
        "restores",
        "clients_caught_up",
        "payees_caught_up",
        "new_seats_paid",
    ] {
        println!("  {name} {}", sums[name]);
    }
    sums
}

fn restore_with_jobs(times: f64) {
    assert!(
        restore("restores", times)["new_seats_paid"] > times,
        "work was done and paid between the restores"
    );
}

fn restore_with_services(times: f64) {
    let sums = restore("restores-services", times);
    for service in ["storage", "edge", "site_rent", "study"] {
        let [before, after] = ["before", "after"].map(|when| {
            let receipts = sums.get(&format!("{service}_paid_{when}"));
            receipts.copied().unwrap_or_default()
        });
        println!("  {service}: {before} receipts before restores, {after} after");
        assert!(before > 0.0 && after > times, "{service}");
    }
}

#[test]
fn fifty_restores_break_no_rule() {
    restore_with_jobs(50.0);
}

#[test]
#[ignore = "a long form: `just long restores`"]
fn a_thousand_restores_break_no_rule() {
    restore_with_jobs(1_000.0);
}

#[test]
fn fifty_restores_pay_no_rental_edge_or_study_twice() {
    restore_with_services(50.0);
}

#[test]
#[ignore = "a long form: `just long restores`"]
fn a_thousand_restores_pay_no_rental_edge_or_study_twice() {
    restore_with_services(1_000.0);
}

/// A client that uses one service of three payees, once an hour.
struct Trade {
    world: World,
    kind: Kind,
    /// The first one is the client.
    peers: [PeerId; 4],
}

impl Trade {
    fn new(kind: Kind, bill_factor: Option<u64>) -> Self {
        let mut world = World::scripted(1, None);
        let node = Node {
            bill_factor,
            ..Node::default()
        };
        let peers = [(); 4].map(|()| world.add_peer(node.clone()));
        world.add_service(kind, peers[0], &peers[1..]);
        peers.iter().rev().for_each(|&peer| world.restart(peer));
        Self { world, kind, peers }
    }

    /// Returns all that the client has paid by then.
    fn go_on(&mut self, hours: u32) -> u128 {
        let [client, payees @ ..] = self.peers;
        for _ in 0..hours {
            self.world.pass(HOUR);
            self.world.use_service(self.kind, client);
            self.world.settle();
        }
        payees
            .iter()
            .map(|&payee| self.world.paid(client, payee).0)
            .sum()
    }

    fn back_up(&self) -> [Backup; 4] {
        self.peers.map(|peer| self.world.backup_of(index_of(&peer)))
    }
}

#[test]
fn a_restore_of_either_side_costs_the_client_no_more_and_new_units_are_paid() {
    let mut failures = Vec::new();
    for kind in KINDS {
        let mut undisturbed = Trade::new(kind, None);
        let due = [11, 2].map(|hours| undisturbed.go_on(hours));
        assert!(0 < due[0] && due[0] < due[1], "{kind:?}");
        for restored in [&[0_usize][..], &[1, 2, 3], &[0, 1, 2, 3], &[1, 2, 3, 0]] {
            for without_backup in [0..0, 0..1, 1..4, 0..4] {
                let mut trade = Trade::new(kind, None);
                trade.go_on(3);
                let mut backups = trade.back_up();
                backups[without_backup.clone()].fill(Backup::default());
                trade.go_on(6);
                for &at in restored {
                    trade.world.restore(trade.peers[at], backups[at].clone());
                }
                let paid = [2, 2].map(|hours| trade.go_on(hours));
                let found = trade.world.checkers.violations.first.first();
                let is_new_paid = 100 * (paid[1] - paid[0]) >= 99 * (due[1] - due[0]);
                if paid[1] > due[1] + due[1] / 1_000 || !is_new_paid || found.is_some() {
                    failures.push(format!(
                        "{kind:?}, {restored:?} restored, {without_backup:?} with only their keys: \
                         paid {paid:?} of {due:?}, {found:?}"
                    ));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

/// The client's own journal then pays each unit once, so only `restores` can see it.
#[test]
fn a_planted_second_payment_for_what_a_lost_voucher_has_paid_is_found() {
    for kind in KINDS {
        let mut trade = Trade::new(kind, Some(3));
        let [client, payee, ..] = trade.peers;
        let at = index_of(&client);
        trade.go_on(3);
        let backup = trade.world.backup_of(at);
        let old_tabs = trade.world.core.host(at).disk.clone();
        trade.go_on(6);
        trade.world.restore(client, backup);
        assert_no_violation(&trade.world);
        if kind == Kind::Study {
            let again = trade.world.services.studies[&at].delivery(payee);
            trade.world.tell(client, studies::Input::Received(again));
        } else {
            trade.world.core.host_mut(at).disk = old_tabs;
            trade.world.restart(client);
        }
        trade.go_on(1);
        assert!(trade.world.checkers.has_found("restores"), "{kind:?}");
    }
}
