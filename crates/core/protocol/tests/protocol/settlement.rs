//! Both halves of settlement together, over a network that loses, repeats and reorders messages,
//! with slow disks and crashes. specs/protocol/settlement.md.

mod pretending;
mod set_off;

use crate::world::sealing::{open, seal};
use pocketmesh_ledger::{
    Audit, Record,
    accounts::Standing,
    driver::Embedded,
    payment_batches::{Dispute, Row, Terms},
    priority::{Allowances, Applicant, Priority, Rates, Unpaid},
    record::{Content, Payment},
};
use pocketmesh_protocol::settlement::{Begin, Effect, Event, Refusal, State, StoreId};
use pocketmesh_types::{
    Bytes, Charge, Credits, Fuel, Hash, Instant, JobId, Lane, LeaseId, PeerId, PerGib, Prefix,
    Price, Statement, Tariff, TaskCharge, Voucher, limits, merkle::Frontier,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

const CLIENT: PeerId = PeerId([1; 32]);
const WORKER: PeerId = PeerId([2; 32]);
const PRICE: Price = Price(7);
const TARIFF: Tariff = Tariff {
    price: PRICE,
    per_gib: PerGib(0),
};
const TERMS: Terms = Terms {
    slice_tasks: 4,
    slice_fuel: Fuel(0),
    hold_back_tasks: 3,
};

fn row(task: u32) -> Row {
    Row {
        task,
        fuel: Fuel(100 + u64::from(task)),
        bytes: 0,
        digest: Hash::of(&task.to_le_bytes()),
    }
}

fn cost(tasks: impl IntoIterator<Item = u32>) -> Credits {
    let costs = tasks.into_iter().map(|task| PRICE.cost(row(task).fuel).0);
    Credits(costs.sum())
}

/// A client without a public prefix and without history.
fn newcomer(peer: PeerId) -> Applicant {
    Applicant {
        peer,
        prefix: None,
        has_history: false,
    }
}

fn fresh(me: PeerId, unpaid: Unpaid) -> State {
    let rates = Rates {
        owner_max: Credits(1_000_000),
        owner_per_second: Credits(0),
        total_max: Credits(10_000_000),
        total_per_second: Credits(0),
    };
    let driver = Embedded {
        base: Credits(0),
        per_mille: 0,
        max: Credits(0),
    };
    State::new(me, driver, unpaid, Allowances::new(rates, Instant(0)))
}

/// A record on its way to the disk, and who is told when it is there.
enum Waiting {
    Paid(StoreId, Payment),
    Stored(StoreId, Content),
}

struct Node {
    me: PeerId,
    unpaid: Unpaid,
    state: State,
    disk: Vec<Record>,
    waiting: Vec<Waiting>,
    events: Vec<Event>,
}

impl Node {
    fn new(me: PeerId, unpaid: Unpaid) -> Self {
        Self {
            me,
            unpaid,
            state: fresh(me, unpaid),
            disk: Vec::new(),
            waiting: Vec::new(),
            events: Vec::new(),
        }
    }

    fn has(&self, sealed: &Bytes) -> bool {
        let pays =
            |payment: &Payment| payment.voucher == *sealed || payment.receipts.contains(sealed);
        self.disk.iter().any(|record| match &record.content {
            Content::Paid(payment) | Content::Received(payment) | Content::CaughtUp(payment) => {
                pays(payment)
            }
            Content::Opening(opening) => {
                opening.newest.as_ref() == Some(sealed)
                    || opening.newest_given.as_ref() == Some(sealed)
                    || opening.unacknowledged.as_ref().is_some_and(pays)
            }
            _ => false,
        })
    }

    /// The next record reaches the disk.
    fn store_one(&mut self) {
        if self.waiting.is_empty() {
            return;
        }
        match self.waiting.remove(0) {
            Waiting::Paid(id, payment) => {
                self.disk.push(Record::new(Content::Paid(payment.clone())));
                self.state.on_paid(id, payment);
            }
            Waiting::Stored(id, content) => {
                self.disk.push(Record::new(content));
                self.state.on_stored(id);
            }
        }
    }

    /// Restarts the node. Everything that is not on disk is lost.
    fn crash(&mut self) {
        self.waiting.clear();
        self.restore();
    }

    fn restore(&mut self) {
        self.state = fresh(self.me, self.unpaid);
        for record in &self.disk {
            self.state.restore(record, &open).unwrap();
        }
    }

    /// Replaces the journal by a checkpoint, and restarts the node from that.
    fn crash_after_checkpoint(&mut self) {
        self.crash();
        let jobs = (0..=u8::MAX).map(|of| names(of).1).collect();
        self.disk = self
            .state
            .checkpoint(&jobs)
            .into_iter()
            .map(Record::new)
            .collect();
        self.restore();
    }

    fn audit(&self) {
        let mut audit = Audit::new(self.me);
        for (sequence, record) in (0..).zip(&self.disk) {
            audit.take(sequence, record, &open).unwrap();
        }
        let report = audit.finish();
        for (peer, standing) in report.standings {
            // The journal does not contain reserved amounts.
            let (reserved_by_us, reserved_for_it) = (Credits(0), Credits(0));
            let live = Standing {
                reserved_by_us,
                reserved_for_it,
                ..self.state.accounts().standing(&peer)
            };
            assert_eq!(standing, live);
        }
    }
}

struct World {
    nodes: BTreeMap<PeerId, Node>,
    network: Vec<(PeerId, PeerId, Vec<Bytes>)>,
    /// The time. Each message takes a second.
    now: Instant,
    rng: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        Self::serving(seed, Unpaid::Idle)
    }

    fn serving(seed: u64, unpaid: Unpaid) -> Self {
        let nodes = [CLIENT, WORKER]
            .map(|me| (me, Node::new(me, unpaid)))
            .into();
        Self {
            nodes,
            network: Vec::new(),
            now: Instant(0),
            rng: seed,
        }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.rng = self
            .rng
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.rng >> 33) as usize % bound
    }

    fn node(&mut self, me: PeerId) -> &mut Node {
        self.nodes.get_mut(&me).unwrap()
    }

    fn client(&mut self) -> &mut State {
        &mut self.node(CLIENT).state
    }

    fn worker(&mut self) -> &mut State {
        &mut self.node(WORKER).state
    }

    fn lease(&mut self, lease: LeaseId, job: JobId) {
        self.lease_at(lease, job, [TARIFF; 2]);
    }

    /// A lease whose two sides may disagree about the rates.
    fn lease_at(&mut self, lease: LeaseId, job: JobId, [paid, expected]: [Tariff; 2]) {
        self.client()
            .on_granted(lease, job, WORKER, paid, Credits(0), TERMS);
        let applicant = newcomer(CLIENT);
        assert!(
            self.worker()
                .on_taken(lease, applicant, expected, TERMS, Fuel(1_000))
        );
    }

    /// Carries out effects, and checks that nothing leaves a node before it is on its disk.
    fn perform(&mut self) {
        for (&me, node) in &mut self.nodes {
            for effect in node.state.take_effects(self.now) {
                match effect {
                    Effect::Pay {
                        id,
                        receipts,
                        voucher,
                    } => {
                        let receipts = receipts
                            .into_iter()
                            .map(|receipt| seal(&Statement::Receipt(receipt)))
                            .collect();
                        let voucher = seal(&Statement::Voucher(voucher));
                        let payment = Payment { receipts, voucher };
                        node.waiting.push(Waiting::Paid(id, payment));
                    }
                    Effect::Store { id, content } => {
                        node.waiting.push(Waiting::Stored(id, content))
                    }
                    Effect::Send { to, statements } => {
                        assert!(
                            statements.iter().all(|sealed| node.has(sealed)),
                            "sent before it was on the disk"
                        );
                        self.network.push((me, to, statements));
                    }
                    Effect::AckPayment(ack) => {
                        let lane = node.state.accounts().received(&ack.client, ack.lane);
                        assert!(
                            lane.cumulative() >= ack.cumulative,
                            "acknowledged before it was on the disk"
                        );
                        let to = ack.client;
                        let statements = vec![seal(&Statement::PaymentAck(ack))];
                        self.network.push((me, to, statements));
                    }
                    Effect::Tell { .. } => {}
                    Effect::Notify(event) => node.events.push(event),
                }
            }
        }
    }

    fn deliver(&mut self, at: usize) {
        let (from, to, statements) = self.network.remove(at);
        self.now = self.now + Duration::from_secs(1);
        let now = self.now;
        let state = &mut self.node(to).state;
        state.on_statements(from, statements, now, &open);
        self.perform();
    }

    /// Stops all faults, and runs until nothing more happens.
    fn settle(&mut self) {
        for _ in 0..3 {
            self.client().on_connected(WORKER);
            self.worker().on_connected(CLIENT);
            self.perform();
            while !self.network.is_empty()
                || self.nodes.values().any(|node| !node.waiting.is_empty())
            {
                self.nodes.values_mut().for_each(Node::store_one);
                self.perform();
                if !self.network.is_empty() {
                    self.deliver(0);
                }
            }
        }
    }

    fn fault(&mut self, crashes: bool) {
        let count = self.network.len();
        match self.below(if crashes { 13 } else { 12 }) {
            0..=3 if count > 0 => {
                let at = self.below(count);
                self.deliver(at);
            }
            4 if count > 0 => {
                let at = self.below(count);
                self.network.remove(at);
            }
            5 if count > 0 => {
                let at = self.below(count);
                let again = self.network[at].clone();
                self.network.push(again);
            }
            6..=8 => self.node(CLIENT).store_one(),
            9..=10 => self.node(WORKER).store_one(),
            11 => {
                self.client().on_connected(WORKER);
                self.worker().on_connected(CLIENT);
            }
            12 => {
                let who = if self.below(2) == 0 { CLIENT } else { WORKER };
                let condenses = self.below(2) == 0;
                let node = self.node(who);
                if condenses {
                    node.crash_after_checkpoint()
                } else {
                    node.crash()
                }
            }
            _ => {}
        }
        self.perform();
    }

    fn standings(&self) -> (Credits, Credits) {
        let (client, worker) = (&self.nodes[&CLIENT].state, &self.nodes[&WORKER].state);
        (
            client.accounts().standing(&WORKER).given,
            worker.accounts().standing(&CLIENT).received,
        )
    }

    /// The reserved amounts: what the client will owe, and what the worker will be owed.
    fn under_way(&self) -> (Credits, Credits) {
        let (client, worker) = (&self.nodes[&CLIENT].state, &self.nodes[&WORKER].state);
        (
            client.accounts().standing(&WORKER).reserved_for_it,
            worker.accounts().standing(&CLIENT).reserved_by_us,
        )
    }
}

fn names(of: u8) -> (LeaseId, JobId) {
    (LeaseId(Hash::of(&[of, 0])), JobId(Hash::of(&[of, 1])))
}

/// A world with one lease, which has these [`names`].
fn leased(of: u8) -> (World, LeaseId, JobId) {
    let mut world = World::new(1);
    let (lease, job) = names(of);
    world.lease(lease, job);
    (world, lease, job)
}

fn begin(world: &mut World, lease: &LeaseId, task: u32) -> bool {
    world.worker().on_begin(lease, task, Instant(0)) == Begin::Now
}

/// The worker begins a task and claims its outcome, and the client receives it. Every fourth time,
/// an audit confirms everything delivered so far.
fn hand_in(world: &mut World, lease: &LeaseId, window: u32, task: u32) {
    assert!(begin(world, lease, task), "task {task} may begin");
    world.worker().on_claimed(lease, row(task), Instant(0));
    world.client().on_delivered(lease, window, row(task));
    if task % 4 == 3 {
        (0..8).for_each(|of| {
            world
                .client()
                .on_drawn(names(of).1, WORKER, window, &[], false)
        });
    }
}

/// Runs one lease to its end over a faulty network. Returns the finished tasks.
fn run_lease(world: &mut World, of: u8, crashes: bool) -> Vec<u32> {
    let (lease, job) = names(of);
    world.lease(lease, job);
    let mut done = Vec::new();
    for step in 0..400_u32 {
        match world.below(4) {
            0 => {
                let task = u32::try_from(done.len()).unwrap();
                if begin(world, &lease, task) {
                    world.worker().on_claimed(&lease, row(task), Instant(0));
                    world.client().on_delivered(&lease, task / 30, row(task));
                    world.client().on_drawn(job, WORKER, task / 30, &[], false);
                    done.push(task);
                    if task % 30 == 29 {
                        world.client().on_final(job, WORKER, task / 30);
                    }
                    world.perform();
                }
            }
            _ => world.fault(crashes && step % 5 == 0),
        }
    }
    world.client().on_stopped(job);
    world.client().on_job_over(job);
    done
}

#[test]
fn all_is_paid_exactly_once_over_a_lossy_repeating_reordering_network() {
    let mut most = 0;
    for seed in 0..300 {
        let mut world = World::new(seed);
        let done = run_lease(&mut world, 0, false);
        most = most.max(done.len());
        world.settle();
        let owed = cost(done);
        assert_eq!(world.standings(), (owed, owed), "seed {seed}");
        for node in world.nodes.values() {
            node.audit();
            let is_bad =
                |event: &Event| matches!(event, Event::Disputed { .. } | Event::Behind { .. });
            assert!(!node.events.iter().any(is_bad), "{:?}", node.events);
        }
        let (lane, acknowledged) = world.nodes[&CLIENT]
            .state
            .accounts()
            .given(&WORKER, Lane(0));
        assert_eq!(lane.cumulative(), acknowledged);
    }
    assert!(
        most > 5 * TERMS.exposure_tasks(None),
        "payments came through, and so work went on: {most}"
    );
}

#[test]
fn accounts_agree_and_pass_an_audit_after_crashes_on_either_side() {
    let (mut paid, mut lost) = (0, 0);
    for seed in 0..300 {
        let mut world = World::new(seed);
        let mut done = Vec::new();
        for of in 0..4 {
            done.extend(run_lease(&mut world, of, true));
            world.settle();
            let (given, received) = world.standings();
            assert_eq!(given, received, "seed {seed}");
            assert!(
                given <= cost(done.iter().copied()),
                "seed {seed}: paid more than was done"
            );
        }
        world.nodes.values().for_each(Node::audit);
        let (given, all) = (world.standings().0.0, cost(done).0);
        paid += given;
        lost += all - given;
    }
    assert!(
        paid > lost,
        "{paid} paid, {lost} lost with leases that a crash ended"
    );
}

#[test]
fn payments_continue_on_the_lane_that_the_journals_have() {
    let mut world = World::new(1);
    let mut receipts = payment_on(Lane(1), CLIENT, Credits(0), 0);
    let voucher = receipts.pop().unwrap();
    let payment = Payment { receipts, voucher };
    for (me, content) in [
        (CLIENT, Content::Paid(payment.clone())),
        (WORKER, Content::Received(payment)),
    ] {
        world.node(me).disk.push(Record::new(content));
        world.node(me).crash();
    }
    world.settle();
    let mut paid = cost([0]);
    for of in 1..3 {
        let (lease, job) = names(of);
        world.lease(lease, job);
        (0..4).for_each(|task| hand_in(&mut world, &lease, 0, task));
        world.client().on_stopped(job);
        world.perform();
        world.settle();
        paid.0 += cost(0..4).0;
        let accounts = world.nodes[&WORKER].state.accounts();
        let received = [0, 1].map(|lane| accounts.received(&CLIENT, Lane(lane)).cumulative());
        assert_eq!(received, [Credits(0), paid]);
        world.node(CLIENT).crash_after_checkpoint();
    }
}

#[test]
fn a_void_forfeits_unpaid_results_and_their_seats_are_never_paid() {
    let (mut world, lease, job) = leased(0);
    (0..7).for_each(|task| hand_in(&mut world, &lease, 0, task));
    world.perform();
    world.client().on_invalidated(job, WORKER);
    world.client().on_job_over(job);
    world.perform();
    world.settle();
    assert_eq!(
        world.standings(),
        (cost(0..4), cost(0..4)),
        "the slice that was paid stays paid"
    );
    let disk = &world.nodes[&CLIENT].disk;
    let contents: Vec<&Content> = disk.iter().map(|record| &record.content).collect();
    assert!(
        contents.iter().any(
            |content| matches!(content, Content::Forfeited { tasks, .. } if *tasks == [(4, 7)])
        ),
        "{contents:?}"
    );
    assert!(contents.contains(&&Content::Closed(job)), "{contents:?}");
    world.nodes[&CLIENT].audit();
}

#[test]
fn unpaid_work_is_reserved_on_both_sides() {
    let (mut world, lease, job) = leased(0);
    (0..7).for_each(|task| hand_in(&mut world, &lease, 0, task));
    world.perform();
    assert_eq!(
        world.under_way(),
        (cost(0..7), cost(0..7)),
        "results in a payment that is not on disk yet are unpaid"
    );
    world.settle();
    assert_eq!(
        world.under_way(),
        (cost(4..7), cost(4..7)),
        "a slice is paid"
    );
    world.client().on_final(job, WORKER, 0);
    world.settle();
    assert_eq!(world.under_way(), (Credits(0), Credits(0)));
    assert_eq!(world.standings(), (cost(0..7), cost(0..7)));
}

#[test]
fn an_underpaying_client_is_disputed_and_gets_no_more_than_was_at_stake() {
    let (mut world, lease, job) = leased(0);
    let mut begun = BTreeSet::new();
    for task in 0..100 {
        if begin(&mut world, &lease, task) {
            begun.insert(task);
            world.worker().on_claimed(&lease, row(task), Instant(0));
            let mut understated = row(task);
            understated.fuel = Fuel(1);
            world.client().on_delivered(&lease, 0, understated);
            world.client().on_drawn(job, WORKER, 0, &[], false);
            world.perform();
            world.settle();
        }
    }
    assert_eq!(begun.len(), TERMS.exposure_tasks(None));
    let events = &world.nodes[&WORKER].events;
    assert!(
        matches!(events[..], [Event::Disputed { .. }, ..]),
        "{events:?}"
    );
    assert_eq!(world.standings().1, Credits(0));
}

#[test]
fn a_failed_journal_stops_payments_both_ways_and_nothing_else() {
    for failed in [CLIENT, WORKER] {
        let (mut world, lease, _) = leased(0);
        world
            .node(failed)
            .state
            .on_journal_failed("the journal could not be synced".into());
        for task in 0..7 {
            assert!(
                begin(&mut world, &lease, task),
                "work continues up to the unpaid limit"
            );
            world.worker().on_claimed(&lease, row(task), Instant(0));
            world.client().on_delivered(&lease, 0, row(task));
        }
        world.perform();
        world.settle();
        assert_eq!(world.standings().1, Credits(0));
        assert!(world.nodes[&failed].disk.is_empty());
        assert_eq!(
            world.nodes[&failed].state.accounts().halted(),
            Some("the journal could not be synced")
        );
    }
}

#[test]
fn invalid_statements_change_nothing() {
    let mut world = World::new(1);
    let junk = [
        vec![],
        vec![Bytes(vec![1, 2, 3])],
        vec![Bytes(vec![0; 4_096]); 3],
    ];
    for statements in junk {
        world
            .worker()
            .on_statements(CLIENT, statements, Instant(0), &open);
    }
    let ack = pocketmesh_types::PaymentAck {
        voucher: pocketmesh_types::VoucherId(Hash::of(b"v")),
        client: CLIENT,
        payee: WORKER,
        lane: Lane(0),
        cumulative: Credits(5),
    };
    let sealed = seal(&Statement::PaymentAck(ack));
    for from in [WORKER, PeerId([3; 32])] {
        let client = world.client();
        client.on_statements(from, vec![sealed.clone()], Instant(0), &open);
    }
    world.perform();
    for node in world.nodes.values() {
        assert!(node.waiting.is_empty());
        let is_refusal = |event: &Event| matches!(event, Event::Refused { .. });
        assert!(node.events.iter().all(is_refusal));
        assert_eq!(node.events.len(), 2);
    }
}

#[test]
fn work_counts_as_history_and_promises_do_not() {
    let mut world = World::serving(1, Unpaid::Allowance);
    let applicant = |peer| Applicant {
        peer,
        prefix: Some(Prefix::V6([9; 6])),
        has_history: true,
    };
    let ask = |state: &mut State, peer, amount| {
        state.priority(applicant(peer), Credits(amount), Instant(0))
    };
    let stranger = PeerId([3; 32]);
    assert_eq!(
        ask(world.client(), stranger, 1_000_000),
        Some(Priority::Trusted),
        "its prefix's allowance"
    );
    assert_eq!(
        ask(world.client(), PeerId([4; 32]), 1),
        None,
        "which it shares, whatever it says of its history"
    );
    let done = run_lease(&mut world, 0, false);
    world.settle();
    assert!(!done.is_empty());
    let owed = world.client().accounts().standing(&WORKER).owed_by_us.0;
    assert_eq!(
        ask(world.client(), WORKER, owed),
        Some(Priority::Covered),
        "we owe it as much"
    );
    assert_eq!(
        ask(world.client(), WORKER, owed + 1),
        Some(Priority::Trusted),
        "and beyond that its own allowance"
    );
    assert_eq!(
        ask(world.client(), WORKER, 1_000_000),
        None,
        "of which this much has been drawn"
    );
    let left = 1_000_000 - cost(done).0;
    let here = newcomer(CLIENT);
    let mut ask_worker = |amount| world.worker().priority(here, Credits(amount), Instant(0));
    assert_eq!(
        ask_worker(left + 1),
        None,
        "work for the client was drawn from the allowance, although it has promised to pay"
    );
    assert!(ask_worker(left / 2).is_some());
}

#[test]
fn a_client_that_never_pays_gets_its_allowance_and_then_loses_the_lease() {
    let mut world = World::serving(1, Unpaid::Allowance);
    let mut got = 0;
    for of in 0..100 {
        let (lease, job) = names(of);
        world.lease(lease, job);
        for task in 0.. {
            match world.worker().on_begin(&lease, task, Instant(0)) {
                Begin::Now => {
                    world.worker().on_claimed(&lease, row(task), Instant(0));
                    got += PRICE.cost(row(task).fuel).0;
                }
                Begin::Wait | Begin::Never => break,
            }
        }
        world.worker().on_lease_over(&lease);
    }
    // What a lease has drawn and not used is lost with it.
    assert!(got <= 1_000_000 && got > 500_000, "{got}");
    assert_eq!(
        world.worker().at_stake_with(&CLIENT).0,
        got,
        "and it is remembered as what it owes"
    );
}

#[test]
fn under_idle_a_debtor_is_served_beyond_its_limit() {
    let (mut world, lease, _) = leased(0);
    assert!(begin(&mut world, &lease, 0));
    world.worker().on_claimed(&lease, row(0), Instant(0));
    assert!(!world.worker().has_precedence(&CLIENT));
    assert!(begin(&mut world, &lease, 1));
    world.worker().on_lease_over(&lease);
    assert_eq!(
        world.worker().at_stake_with(&CLIENT),
        cost([0]),
        "leases end, debts do not"
    );
}

#[test]
fn a_lost_payment_is_resent_with_backoff_until_it_is_acknowledged() {
    let (mut world, lease, _) = leased(1);
    world.perform();
    assert!(begin(&mut world, &lease, 0));
    world.worker().on_claimed(&lease, row(0), Instant(0));
    world.client().on_accepted(&lease, row(0));
    world.client().on_pause(&lease);
    world.perform();
    world.node(CLIENT).store_one();
    world.perform();
    let said = std::mem::take(&mut world.network);
    assert_eq!(said.len(), 1, "and it is lost");
    let mut looks = Vec::new();
    for look in 1..=70 {
        assert!(
            !world.client().retransmit(|_| false),
            "no payee is connected"
        );
        let more = world.client().retransmit(|_| true);
        assert_eq!(more, look < 64);
        world.perform();
        if !world.network.is_empty() {
            assert_eq!(std::mem::take(&mut world.network), said, "the same bytes");
            looks.push(look);
        }
    }
    assert_eq!(looks, [1, 2, 4, 8, 16, 32, 64]);
    world.settle();
    assert!(!world.client().retransmit(|_| true));
    world.perform();
    assert!(world.network.is_empty(), "it is acknowledged");
}

#[test]
fn only_the_oldest_open_window_is_paid_across_a_workers_leases() {
    let mut world = World::new(2);
    let ((old, job), (new, _)) = (names(1), names(2));
    world.lease(old, job);
    world.lease(new, job);
    for task in 0..7 {
        for (lease, window, task) in [(old, 0, task), (new, 1, 100 + task)] {
            hand_in(&mut world, &lease, window, task);
        }
    }
    world.settle();
    let paid = cost(0..4);
    assert_eq!(
        world.standings().0,
        paid,
        "audits have confirmed four results of the first window"
    );
    world.client().on_final(job, WORKER, 0);
    world.settle();
    assert_eq!(
        world.standings().0.0,
        paid.0 + cost(4..7).0 + cost(100..104).0,
        "then the other's turn comes"
    );
}

#[test]
fn a_paid_window_holds_back_the_next_until_it_is_final_also_after_a_checkpoint() {
    let (old, job) = names(1);
    for new in [old, names(2).0] {
        let mut world = World::new(2);
        let replay = |world: &mut World| {
            for (lease, window, tasks) in [(old, 0, 0..3), (new, 1, 3..6)] {
                let client = world.client();
                client.on_granted(lease, job, WORKER, TARIFF, Credits(0), TERMS);
                tasks.for_each(|task| client.on_delivered(&lease, window, row(task)));
                client.on_drawn(job, WORKER, window, &[], true);
            }
            world.settle();
            world.client().paid_for(&job)
        };
        assert_eq!(replay(&mut world), cost(0..3));
        // A checkpoint states the paid assignments before the results that they belong to.
        let client = world.node(CLIENT);
        client.crash_after_checkpoint();
        assert_eq!(replay(&mut world), cost(0..3));
        world.client().on_final(job, WORKER, 0);
        world.settle();
        assert_eq!(world.client().paid_for(&job), cost(0..6));
    }
}

#[test]
fn payments_for_unknown_leases_do_not_fill_the_journal() {
    let mut world = World::new(3);
    let (lease, job) = names(1);
    world
        .client()
        .on_granted(lease, job, WORKER, TARIFF, Credits(0), TERMS);
    for task in 0..5_000 {
        world.client().on_accepted(&lease, row(task));
        world.client().on_pause(&lease);
        world.settle();
    }
    let node = &world.nodes[&WORKER];
    assert!(node.disk.len() <= 1 << 12, "{}", node.disk.len());
    assert!(node.events.iter().any(|event| matches!(
        event,
        Event::Refused {
            why: Refusal::UnknownLeases,
            ..
        }
    )));
}

#[test]
fn small_payments_are_batched_and_none_is_lost() {
    pay_each_result(200);
}

#[test]
#[ignore = "half a minute: just long million"]
fn a_million_small_payments_are_batched_and_none_is_lost() {
    pay_each_result(2_000);
}

/// A client pays each result separately, 500 times a second.
fn pay_each_result(seconds: u64) {
    let (mut world, lease, _) = leased(0);
    let (mut task, mut said) = (0, Vec::new());
    for message in 0..500 * seconds {
        if said.is_empty() {
            assert!(begin(&mut world, &lease, task));
            world.worker().on_claimed(&lease, row(task), Instant(0));
            world.client().on_accepted(&lease, row(task));
            world.client().on_pause(&lease);
            world.perform();
            world.node(CLIENT).store_one();
            world.perform();
            said = world.network.pop().unwrap().2;
            task += 1;
        }
        let now = Instant(message * 2_000);
        world
            .worker()
            .on_statements(CLIENT, said.clone(), now, &open);
        world.perform();
        if !world.nodes[&WORKER].waiting.is_empty() {
            world.node(WORKER).store_one();
            world.perform();
            world.deliver(0);
            world.node(CLIENT).store_one();
            said.clear();
        }
    }
    let records = world.nodes[&WORKER].disk.len() as u64;
    // 64 at once, and then one a second.
    assert!((seconds..=64 + seconds).contains(&records), "{records}");
    world.settle();
    assert_eq!(
        world.standings(),
        (cost(0..task), cost(0..task)),
        "rejected payments were made later"
    );
}

/// A payment for one result, by a client whose channel has reached the sum `before`.
fn payment_of(client: PeerId, before: Credits, task: u32) -> Vec<Bytes> {
    payment_on(Lane(0), client, before, task)
}

fn payment_on(lane: Lane, client: PeerId, before: Credits, task: u32) -> Vec<Bytes> {
    let (lease, job) = names(0);
    let row = row(task);
    let results = pocketmesh_types::merkle::results_root([(task, row.digest)]);
    let (fee, per_gib) = (Credits(0), PerGib(0));
    let (tasks, price) = (vec![(task, task + 1)], PRICE);
    let receipt = Statement::Receipt(pocketmesh_types::Receipt {
        client,
        payee: WORKER,
        lane,
        charge: Charge::Tasks(TaskCharge {
            job,
            lease,
            tasks,
            fuel: row.fuel,
            bytes: row.bytes,
            price,
            per_gib,
            fee,
            results,
        }),
    });
    let cumulative = Credits(before.0 + cost([task]).0);
    let receipts_root = [pocketmesh_wire::statement::id(&receipt)]
        .into_iter()
        .collect::<Frontier>()
        .root();
    let voucher = Statement::Voucher(Voucher {
        client,
        payee: WORKER,
        lane,
        cumulative,
        receipts_root,
    });
    vec![seal(&receipt), seal(&voucher)]
}

#[test]
fn clients_that_paid_once_make_room_for_new_ones_and_large_debtors_stay() {
    let mut world = World::new(1);
    let driver = Embedded {
        base: cost([1]),
        per_mille: 0,
        max: Credits(u128::MAX),
    };
    let rates = Rates {
        owner_max: Credits(0),
        owner_per_second: Credits(0),
        total_max: Credits(0),
        total_per_second: Credits(0),
    };
    let node = world.node(WORKER);
    node.state = State::new(
        WORKER,
        driver,
        Unpaid::Idle,
        Allowances::new(rates, Instant(0)),
    );
    let name = |number: usize| PeerId(Hash::of(&number.to_le_bytes()).0);
    let mut now = Instant(0);
    let mut pay = |node: &mut Node, client, before, task| {
        now = now + Duration::from_secs(1);
        // Each client was served before it pays. A payment for unknown leases would be another
        // case.
        let lease = LeaseId(Hash::of(&[7]));
        let applicant = newcomer(client);
        assert!(
            node.state
                .on_taken(lease, applicant, TARIFF, TERMS, Fuel(1_000))
        );
        assert_eq!(node.state.on_begin(&lease, task, Instant(0)), Begin::Now);
        node.state.on_claimed(&lease, row(task), Instant(0));
        node.state.on_lease_over(&lease);
        node.state
            .on_statements(client, payment_of(client, before, task), now, &open);
        for effect in node.state.take_effects(Instant(0)) {
            if let Effect::Store { id, content } = effect {
                node.disk.push(Record::new(content));
                node.state.on_stored(id);
            }
        }
        node.state.accounts().standing(&client).received
    };
    let node = world.node(WORKER);
    let (friend, debtor) = (name(0), name(1));
    assert_eq!(pay(node, friend, Credits(0), 1), cost([1]));
    assert_eq!(pay(node, debtor, Credits(0), 500), cost([500]));
    for number in 2..limits::COUNTERPARTIES_MAX + 20 {
        assert_eq!(
            pay(node, name(number), Credits(0), 1),
            cost([1]),
            "name {number}"
        );
    }
    let owed = |node: &Node, peer| node.state.accounts().standing(&peer).owes_us;
    assert_eq!(
        owed(node, debtor),
        cost([500]),
        "more than a stranger may owe"
    );
    assert_eq!(
        owed(node, friend),
        Credits(0),
        "it was the first client, and was forgotten"
    );
    assert_eq!(
        pay(node, friend, cost([1]), 2),
        cost([1, 2]),
        "it continues on its lane, and owes all that it has promised"
    );
    node.crash();
    assert_eq!(
        (owed(node, debtor), owed(node, friend)),
        (cost([500]), cost([1, 2])),
        "a restart gives the same accounts"
    );
}

/// Pays one payment batch under a lease, with the rows that the client reports. Returns how the
/// worker disputes that, if it does.
fn paid_by_bytes(tariffs: [Tariff; 2], told: impl Fn(Row) -> Row) -> (World, Option<Dispute>) {
    let mut world = World::new(1);
    let (lease, job) = names(0);
    world.lease_at(lease, job, tariffs);
    for task in 0..7 {
        assert!(begin(&mut world, &lease, task));
        let row = Row {
            bytes: 1 << 20,
            ..row(task)
        };
        world.worker().on_claimed(&lease, row, Instant(0));
        world.client().on_delivered(&lease, 0, told(row));
        if task == 3 {
            world.client().on_drawn(job, WORKER, 0, &[], false);
        }
        world.perform();
    }
    world.settle();
    let disputed = world.nodes[&WORKER]
        .events
        .iter()
        .find_map(|event| match event {
            Event::Disputed { why, .. } => Some(*why),
            _ => None,
        });
    (world, disputed)
}

#[test]
fn bytes_are_paid_and_a_receipt_for_others_or_at_another_rate_is_disputed() {
    let tariff = Tariff {
        per_gib: PerGib(1_024),
        ..TARIFF
    };
    let (world, disputed) = paid_by_bytes([tariff; 2], |row| row);
    // Audits have confirmed four tasks, and no audits are drawn from the other three yet. A MiB
    // costs one nano-credit.
    let paid = Credits(cost(0..4).0 + 4 * 1_000_000_000);
    assert_eq!((world.standings(), disputed), ((paid, paid), None));
    world.nodes.values().for_each(Node::audit);
    let cheaper = Tariff {
        per_gib: PerGib(1_023),
        ..tariff
    };
    let (world, disputed) = paid_by_bytes([cheaper, tariff], |row| row);
    assert_eq!(
        disputed,
        Some(Dispute::PerGib {
            found: cheaper.per_gib,
            leased: tariff.per_gib
        })
    );
    assert_eq!(world.standings().1, Credits(0));
    let (world, disputed) = paid_by_bytes([tariff; 2], |row| Row {
        bytes: row.bytes - 1,
        ..row
    });
    assert_eq!(
        disputed,
        Some(Dispute::Bytes {
            found: (4 << 20) - 4,
            moved: 4 << 20
        })
    );
    assert_eq!(world.standings().1, Credits(0));
}
