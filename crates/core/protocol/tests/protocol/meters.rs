//! Paying for a service by the unit, with relaying as the example. specs/protocol/meters.md.

use crate::world::{World, job, sealing, seconds};
use pocketmesh_ledger::{
    Audit,
    driver::Embedded,
    record::{Content, Debtor},
};
use pocketmesh_protocol::{
    services::{exit, relay},
    settlement::Turnover,
};
use pocketmesh_types::{
    AgreementId, Credits, Hash, PeerId, PerGib, Price, Relayed, Service, Usage,
};
use pocketmesh_wire::message::Bill;
use std::ops::Range;

const MIB: u64 = 1 << 20;
const PRICE: PerGib = PerGib(1_024);

struct Pair {
    world: World,
    client: PeerId,
    relay: PeerId,
}

impl Pair {
    fn new() -> Self {
        let (world, client, others) = World::mesh(1, 1);
        Self {
            world,
            client,
            relay: others[0],
        }
    }

    /// The relay counts `billed` bytes, and the client `arrived`, of which it accepts `accepted`.
    fn count(&mut self, billed: u64, arrived: u64, accepted: u64) {
        let counted = |peer, reading| relay::Input::Counted {
            readings: [(peer, reading)].into(),
            per_gib: PRICE,
        };
        let at_relay = Relayed {
            by_us: billed,
            ..Relayed::default()
        };
        self.world.tell(self.relay, counted(self.client, at_relay));
        self.world.run_for(seconds(1));
        let at_client = Relayed {
            for_us: arrived,
            accepted,
            ..Relayed::default()
        };
        self.world.tell(self.client, counted(self.relay, at_client));
        self.world.run_for(seconds(14));
    }

    fn carry(&mut self, bytes: u64) {
        self.count(bytes, bytes, bytes);
    }

    /// The client gets a bill that the relay's protocol has not written.
    fn bill(&mut self, agreement: &[u8], units: Range<u64>, price: PerGib) {
        let bill = Bill(Usage {
            service: Service::Relay,
            agreement: AgreementId(Hash::of(agreement)),
            units,
            price: price.into(),
        });
        self.world
            .inject(self.relay, self.client, bill.into(), Vec::new());
        self.world.run_for(seconds(2));
    }

    /// Asserts that both sides have these bytes in their accounts, and that both journals are sound.
    fn assert_paid(&self, bytes: u64) {
        let cost = PRICE.cost(bytes).0;
        assert_eq!(self.world.paid(self.client, self.relay), (cost, cost));
        for peer in [self.client, self.relay] {
            let mut audit = Audit::new(peer);
            for (sequence, record) in (0..).zip(&self.world.host(peer).credit) {
                audit.take(sequence, record, &sealing::open).unwrap();
            }
        }
    }

    /// What the client's receipts are for.
    fn usages(&self) -> Vec<Usage> {
        let records = self.world.host(self.client).credit.iter();
        let payments = records.filter_map(|record| match &record.content {
            Content::Paid(payment) => Some(payment),
            _ => None,
        });
        let receipts = payments.flat_map(sealing::receipts);
        receipts
            .map(|receipt| receipt.usage().unwrap().clone())
            .collect()
    }

    /// Restarts the relay with this limit of debt.
    fn limit_debt(&mut self, base: Credits) {
        self.world.node_mut(self.relay).trust = Some(Embedded {
            base,
            per_mille: 0,
            max: base,
        });
        self.world.restart(self.relay, seconds(1));
    }

    /// Whether the relay and its client see that the limit of this service is reached.
    fn see_limit(&self, service: Option<Service>) -> [bool; 2] {
        [(self.relay, Debtor::Them), (self.client, Debtor::Us)].map(|(peer, debtor)| {
            let limits = self.world.peer(peer).settlement().debt_limits();
            limits.reached(debtor, service).count() == 1
        })
    }

    fn has_left(&self) -> bool {
        !self.world.node(self.client).banned.is_empty()
    }
}

#[test]
fn a_relay_is_paid_and_carries_more_until_the_client_owes_too_much() {
    let mut pair = Pair::new();
    pair.limit_debt(PRICE.cost(5 * MIB));
    for extended in [2 * MIB, 4 * MIB, 4 * MIB] {
        pair.carry(2 * MIB);
        assert_eq!(pair.world.node(pair.relay).extended, extended);
    }
    let units: Vec<_> = pair.usages().into_iter().map(|paid| paid.units).collect();
    assert_eq!(units, [0..2 * MIB, 2 * MIB..4 * MIB, 4 * MIB..6 * MIB]);
    let turnover = |peer| {
        let settlement = pair.world.peer(peer).settlement();
        settlement.meters().turnover(Service::Relay)
    };
    let sold = Turnover {
        sold: 6 * MIB,
        earned: PRICE.cost(6 * MIB),
        bought: 0,
        spent: Credits(0),
    };
    assert_eq!(turnover(pair.relay), sold);
    let bought = turnover(pair.client);
    assert_eq!((bought.bought, bought.spent), (sold.sold, sold.earned));
    for peer in [pair.client, pair.relay] {
        pair.world.restart(peer, seconds(1));
    }
    pair.assert_paid(6 * MIB);
    assert!(!pair.has_left());
}

#[test]
fn each_service_has_its_own_limit_of_debt_and_both_sides_see_it() {
    let mut pair = Pair::new();
    let Pair { client, relay, .. } = pair;
    // Each task costs a nano-credit, as does each MiB.
    pair.world.node_mut(relay).ask = Price(1_000);
    pair.limit_debt(PRICE.cost(5 * MIB));
    pair.world
        .run_complete(client, &job("count", 50, 1), seconds(60));
    pair.carry(4 * MIB);
    assert_eq!(pair.world.node(relay).extended, 4 * MIB);
    assert_eq!(pair.see_limit(Some(Service::Relay)), [false; 2]);

    pair.world.restart(relay, seconds(1));
    pair.carry(2 * MIB);
    assert_eq!(pair.world.node(relay).extended, 4 * MIB);
    pair.world.restart(client, seconds(1));
    pair.world.run_for(seconds(1));
    assert_eq!(pair.see_limit(Some(Service::Relay)), [true; 2]);
    assert_eq!(pair.see_limit(Some(Service::Exit)), [false; 2]);
    assert_eq!(pair.see_limit(None), [true; 2]);

    // Work for the relay lifts that limit. It also earns precedence, whatever else is owed.
    pair.world.refit(&[client], seconds(1) / 20, 1);
    pair.world
        .run_complete(relay, &job("count", 40, 1), seconds(60));
    pair.world.run_for(seconds(5));
    assert_eq!(pair.see_limit(Some(Service::Relay)), [false; 2]);
    assert_eq!(pair.see_limit(None), [false; 2]);
}

#[test]
fn a_relay_that_inflates_its_count_gets_nothing_for_it_and_loses_its_client() {
    let mut pair = Pair::new();
    // Bytes that are still under way are no fraud.
    pair.count(50 * MIB, 40 * MIB, 40 * MIB);
    pair.count(0, 10 * MIB, 10 * MIB);
    pair.count(55 * MIB, 50 * MIB, 50 * MIB);
    assert!(!pair.has_left());
    pair.carry(0);
    assert!(pair.has_left());
    pair.assert_paid(100 * MIB);
}

#[test]
fn refused_connections_are_neither_paid_nor_held_against_the_relay() {
    let mut pair = Pair::new();
    pair.count(9 * MIB, 9 * MIB, MIB);
    pair.carry(0);
    pair.assert_paid(MIB);
    assert!(!pair.has_left());
}

#[test]
fn a_bill_that_arrives_many_times_counts_once() {
    let mut pair = Pair::new();
    pair.world.copies = 4;
    pair.count(2 * MIB, 3 * MIB, 3 * MIB);
    pair.carry(0);
    pair.assert_paid(2 * MIB);
    assert_eq!(pair.world.node(pair.relay).extended, 2 * MIB);
    assert!(!pair.has_left());
}

#[test]
fn new_agreements_do_not_get_the_same_bytes_paid_again() {
    let mut pair = Pair::new();
    pair.count(0, 3 * MIB, 3 * MIB);
    for agreement in [b"a", b"b", b"a", b"c"] {
        pair.bill(agreement, 0..2 * MIB, PRICE);
    }
    pair.assert_paid(3 * MIB);
}

#[test]
fn after_a_restart_an_agreement_goes_on_with_its_first_unpaid_unit() {
    let mut pair = Pair::new();
    for end in [MIB, 2 * MIB] {
        pair.count(0, 5 * MIB, 5 * MIB);
        pair.bill(b"a", 0..end, PRICE);
        pair.world.restart(pair.client, seconds(1));
    }
    let units: Vec<_> = pair.usages().into_iter().map(|paid| paid.units).collect();
    assert_eq!(units, [0..MIB, MIB..2 * MIB]);
    pair.assert_paid(2 * MIB);
}

#[test]
fn a_bill_above_the_highest_price_is_not_paid() {
    let mut pair = Pair::new();
    pair.count(0, MIB, MIB);
    pair.bill(b"a", 0..MIB, PerGib(12_501));
    pair.assert_paid(0);
}

#[test]
fn a_payment_that_a_broken_connection_held_up_counts_in_the_next_session() {
    let mut pair = Pair::new();
    pair.world.lose = |message| matches!(message, pocketmesh_wire::Message::Payment(_));
    pair.carry(2 * MIB);
    pair.world.disconnect(pair.client, pair.relay);
    pair.world.lose = |_| false;
    pair.world.connect(pair.client, pair.relay);
    pair.world.run_for(seconds(5));
    pair.assert_paid(2 * MIB);
    assert_eq!(pair.world.node(pair.relay).extended, 2 * MIB);
}

#[test]
fn an_exit_is_paid_once_for_bytes_that_were_counted_around_an_outage() {
    let mut pair = Pair::new();
    let Pair {
        client,
        relay: exit,
        ..
    } = pair;
    let price = PRICE;
    let sent = |bytes| exit::Input::Sent {
        client,
        bytes,
        price,
    };
    let read = |bytes| exit::Input::Read { exit, bytes, price };
    // Each step ends with an outage. The first count is before it, and the second during it.
    for (before, during, paid) in [
        ((exit, sent(3 * MIB)), (client, read(2 * MIB)), 2 * MIB),
        ((client, read(2 * MIB)), (exit, sent(5 * MIB)), 4 * MIB),
        ((exit, sent(MIB)), (exit, sent(MIB)), 4 * MIB),
    ] {
        pair.world.tell(before.0, before.1);
        pair.world.disconnect(client, exit);
        pair.world.tell(during.0, during.1);
        pair.world.run_for(seconds(120));
        pair.world.connect(client, exit);
        pair.world.run_for(seconds(15));
        pair.assert_paid(paid);
    }
}
