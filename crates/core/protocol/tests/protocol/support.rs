//! Gifts: a project gets its share of a device, and owes nothing for it. specs/protocol/support.md.

use crate::{
    scheduler::{assert_about, parts_of, patient, shared},
    steps::crashes,
    world::{World, id_of, job, millis, sealing, seconds},
};
use pocketmesh_ledger::{Audit, accounts::Gift, priority::Unpaid, record::Debtor};
use pocketmesh_protocol::{Input, support::Support};
use pocketmesh_types::{Credits, NoBidReason, PeerId, PerGib, Price};
use pocketmesh_wire::{Message, message};

/// Replaces what a worker gives, at once and for its later starts.
fn support(world: &mut World, worker: PeerId, shares: &[(PeerId, u8)]) {
    let support = |&(project, share): &(PeerId, u8)| Support {
        project,
        share,
        long_tasks: false,
    };
    world.node_mut(worker).admission.support = shares.iter().map(support).collect();
    apply(world, worker);
}

fn apply(world: &mut World, worker: PeerId) {
    let admission = world.node(worker).admission.clone();
    world.tell(worker, Input::AdmissionChanged(admission));
}

/// A volunteer and its project.
struct Pair {
    world: World,
    volunteer: PeerId,
    project: PeerId,
    jobs: u32,
}

impl Pair {
    fn new() -> Self {
        let (mut world, volunteer, requesters) = shared(1, 1);
        support(&mut world, volunteer, &[(requesters[0], 50)]);
        Self {
            world,
            volunteer,
            project: requesters[0],
            jobs: 0,
        }
    }

    fn work(&mut self) {
        self.jobs += 1;
        let job = job(&format!("count {}", self.jobs), 20, 1);
        self.world.run_complete(self.project, &job, seconds(60));
        self.world.run_for(seconds(5));
    }

    /// What the project owes, if both sides agree on that and both journals are sound.
    #[track_caller]
    fn debt(&self) -> Credits {
        for peer in [self.volunteer, self.project] {
            let mut audit = Audit::new(peer);
            for (sequence, record) in (0..).zip(&self.world.host(peer).credit) {
                audit.take(sequence, record, &sealing::open).unwrap();
            }
        }
        let accounts = |peer| self.world.peer(peer).settlement().accounts();
        let theirs = accounts(self.volunteer).standing(&self.project);
        let ours = accounts(self.project).standing(&self.volunteer);
        assert_eq!(
            [ours.owed_by_us, ours.owes_us],
            [theirs.owes_us, theirs.owed_by_us]
        );
        ours.owed_by_us
    }

    /// The gift, as the project knows it.
    fn gift(&self) -> Gift {
        let accounts = self.world.peer(self.project).settlement().accounts();
        accounts.gift(&self.volunteer, Debtor::Us)
    }

    /// Asserts that all that the project has promised was given back.
    #[track_caller]
    fn assert_all_given(&self) {
        assert_eq!(self.debt(), Credits(0));
        let amount = self.gift().amount.0;
        assert!(amount > 0);
        assert_eq!(
            self.world.paid(self.project, self.volunteer),
            (amount, amount)
        );
    }
}

#[test]
fn a_project_gets_its_share_and_the_rest_goes_to_waiting_requesters() {
    for (shares, expected) in [
        (&[70][..], &[70, 15, 15][..]),
        (&[10], &[10, 45, 45]),
        (&[100], &[99, 1]),
        (&[50, 30], &[50, 30, 20]),
        (&[30, 10], &[75, 25]),
    ] {
        let (mut world, worker, requesters) = shared(2, expected.len());
        let shares = Vec::from_iter(requesters.iter().copied().zip(shares.iter().copied()));
        support(&mut world, worker, &shares);
        assert_about(&parts_of(&mut world, &requesters), expected);
    }
}

#[test]
fn the_share_of_a_project_without_work_is_not_kept_free() {
    let (mut world, worker, requesters) = shared(3, 2);
    support(&mut world, worker, &[(requesters[0], 100)]);
    world.run_complete(requesters[1], &job("count", 200, 1), seconds(15));
}

#[test]
fn a_long_task_of_a_project_is_never_returned_for_strangers() {
    let (mut world, worker, requesters) = shared(4, 3);
    world.set_speed([&worker], millis(500));
    support(&mut world, worker, &[(requesters[0], 50)]);
    let job = patient("long gift", 2);
    world.submit_plain(requesters[0], &job);
    for &stranger in &requesters[1..] {
        world.submit_plain(stranger, &patient(&format!("endless {stranger}"), 50));
    }
    world.complete(requesters[0], id_of(&job), seconds(600));
    assert!(world.executions("long gift").values().eq(&[1, 1]));
}

#[test]
fn a_gift_needs_no_credit_no_price_and_no_place_on_the_allow_list() {
    for unpaid in [Unpaid::Idle, Unpaid::Allowance, Unpaid::None] {
        let mut pair = Pair::new();
        let node = pair.world.node_mut(pair.volunteer);
        node.unpaid = unpaid;
        node.ask = Price(1_000_000);
        node.floor_per_gib = PerGib(1_000_000);
        node.admission.allow.requesters.insert(PeerId([9; 32]));
        pair.world.restart(pair.volunteer, millis(1));
        pair.work();
        pair.assert_all_given();
        assert_eq!(pair.gift().time_ms, 20);
    }
}

#[test]
fn long_tasks_must_be_allowed_and_a_denial_wins() {
    let Pair {
        mut world,
        volunteer,
        project,
        ..
    } = Pair::new();
    let mut long = job("count", 5, 1);
    long.limits.wall_ms = 3_600_000;
    let id = world.submit_plain(project, &long);
    world.run_for(seconds(1));
    let admission = &mut world.node_mut(volunteer).admission;
    admission.support[0].long_tasks = true;
    admission.deny.requesters.insert(project);
    apply(&mut world, volunteer);
    world.run_for(seconds(10));
    let reasons = [NoBidReason::Denied, NoBidReason::TimeTooLong];
    assert!(world.peer(volunteer).not_bid().keys().eq(&reasons));
    world.node_mut(volunteer).admission.deny.requesters.clear();
    apply(&mut world, volunteer);
    world.complete(project, id, seconds(60));
}

#[test]
fn support_forgives_an_earlier_debt_and_its_end_restores_the_price() {
    let mut pair = Pair::new();
    support(&mut pair.world, pair.volunteer, &[]);
    pair.work();
    let cost = pair.debt();
    support(&mut pair.world, pair.volunteer, &[(pair.project, 50)]);
    pair.world.run_for(seconds(1));
    pair.assert_all_given();

    // Its payments arrive only after the support has ended.
    pair.world.lose = |message| matches!(message, Message::Payment(_));
    pair.work();
    support(&mut pair.world, pair.volunteer, &[]);
    pair.world.lose = |_| false;
    pair.world.run_for(seconds(60));
    pair.assert_all_given();
    pair.work();
    assert_eq!(pair.debt(), cost);
}

#[test]
fn no_crash_leaves_a_debt() {
    for (crash, is_of_project) in crashes(1..=10).flat_map(|it| [(it, false), (it, true)]) {
        let mut pair = Pair::new();
        let peer = [pair.volunteer, pair.project][usize::from(is_of_project)];
        pair.world.node_mut(peer).crash = Some(crash);
        pair.world.submit_plain(pair.project, &job("count", 20, 1));
        pair.world.run_to_crash(peer, seconds(20));
        pair.world.node_mut(peer).crash = None;
        pair.world.restart(peer, millis(100));
        pair.world.connect(pair.volunteer, pair.project);
        pair.world.run_for(seconds(60));
        assert_eq!(pair.debt(), Credits(0), "{crash:?}");
    }
}

#[test]
fn the_books_agree_again_after_either_side_is_restored() {
    for is_project in [false, true] {
        let mut pair = Pair::new();
        let peer = [pair.volunteer, pair.project][usize::from(is_project)];
        pair.work();
        let credit = pair.world.host(peer).credit.clone();
        let disk = pair.world.host(peer).disk.clone();
        pair.work();
        let host = pair.world.host_mut(peer);
        host.credit = credit;
        host.disk = disk;
        pair.world.restart(peer, millis(100));
        pair.world.run_for(seconds(5));
        pair.assert_all_given();
        pair.work();
        pair.assert_all_given();
    }
}

#[test]
fn false_notices_neither_make_the_giver_a_debtor_nor_fill_the_journal() {
    let mut pair = Pair::new();
    pair.work();
    let Gift { amount, time_ms } = pair.gift();
    let too_much = message::Gift {
        amount: Credits(amount.0 + 1),
        time_ms,
    };
    pair.world.send(pair.volunteer, pair.project, too_much);
    let stored = pair.world.stored(pair.project);
    for time_ms in time_ms..time_ms + 100 {
        for from in [pair.volunteer, PeerId([9; 32])] {
            let notice = message::Gift { amount, time_ms };
            pair.world.send(from, pair.project, notice);
        }
    }
    pair.world.run_for(seconds(1));
    pair.assert_all_given();
    assert!(pair.world.stored(pair.project) <= stored + 1);
}
