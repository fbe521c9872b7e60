//! The promises of specs/protocol/settlement.md: how much each side can lose, and how much unpaid
//! work a stranger gets.

use pocketmesh_ledger::{
    accounts::Standing,
    driver::{Embedded, WithVault},
    payment_batches::{Dispute, Earner, Payer, PaymentBatch, Row, Terms},
    priority::{self, Allowances, Applicant, Credit, Priority, Rates, Unpaid},
};
use pocketmesh_types::{
    Credits, Fuel, Hash, Instant, JobId, LeaseId, PeerId, PerGib, Prefix, Price, Tariff,
    TaskCharge, limits,
};
use serde::{
    Deserialize,
    de::value::{Error, StrDeserializer},
};
use std::collections::{BTreeMap, BTreeSet};

const TARIFF: Tariff = Tariff {
    price: Price(7),
    per_gib: PerGib(1 << 30),
};

fn row(task: u32, fuel: u64) -> Row {
    Row {
        task,
        fuel: Fuel(fuel),
        bytes: 0,
        digest: Hash::of(&task.to_le_bytes()),
    }
}

/// The same, for a task that also moves this many bytes.
fn moving(task: u32, fuel: u64, bytes: u64) -> Row {
    let still = row(task, fuel);
    Row { bytes, ..still }
}

fn terms(slice_tasks: u32, slice_fuel: u64, hold_back_tasks: u32) -> Terms {
    Terms {
        slice_tasks,
        slice_fuel: Fuel(slice_fuel),
        hold_back_tasks,
    }
}

fn receipt_of(slice: &PaymentBatch) -> TaskCharge {
    TaskCharge {
        job: JobId(Hash::of(b"job")),
        lease: LeaseId(Hash::of(b"lease")),
        tasks: slice.tasks.clone(),
        fuel: slice.fuel,
        bytes: slice.bytes,
        price: TARIFF.price,
        per_gib: TARIFF.per_gib,
        fee: Credits(0),
        results: slice.results,
    }
}

/// Takes all payment batches that are due, and returns how many tasks each has.
fn all_due(payer: &mut Payer) -> Vec<u32> {
    std::iter::from_fn(|| payer.next_due().as_ref().map(count)).collect()
}

/// How many more tasks the earner would begin.
fn room(earner: &Earner) -> usize {
    let mut earner = earner.clone();
    (2_000..).take_while(|&task| earner.begin(task)).count()
}

fn count(slice: &PaymentBatch) -> u32 {
    slice.tasks.iter().map(|(start, end)| end - start).sum()
}

/// Draws no audit from the results delivered since the last draw, which makes them payable.
fn pass(payer: &mut Payer, window: u32) {
    payer.on_drawn(window, [], false);
}

#[test]
fn nothing_is_due_before_the_audits_drawn_from_it_agree() {
    let mut payer = Payer::new(terms(8, 0, 3), TARIFF);
    (0..7).for_each(|task| assert!(payer.deliver(0, row(task, 10))));
    assert_eq!(payer.next_due(), None, "no draw has covered them");
    payer.on_drawn(0, [0, 5], false);
    (7..9).for_each(|task| assert!(payer.deliver(0, row(task, 10))));
    payer.on_agreed(0, 5);
    payer.on_agreed(0, 8);
    assert_eq!(payer.next_due(), None, "one of their audits has not agreed");
    payer.on_agreed(0, 0);
    let first = payer.next_due().unwrap();
    assert_eq!((first.tasks, first.fuel), (vec![(0, 7)], Fuel(70)));
    payer.on_drawn(0, [3, 8], true);
    payer.on_agreed(0, 8);
    assert_eq!(
        payer.next_due(),
        None,
        "an open audit of a paid result delays the unpaid ones"
    );
    payer.on_final(0);
    assert_eq!(payer.next_due().map(|last| last.tasks), Some(vec![(7, 9)]));
    assert_eq!((payer.next_due(), payer.is_done()), (None, true));
}

#[test]
fn half_a_slice_of_short_tasks_is_due_at_once_in_several_receipts() {
    let mut payer = Payer::new(terms(4, 200, 3), TARIFF);
    for task in 0..10 {
        assert_eq!(payer.next_due(), None, "half a slice is ten results");
        assert!(payer.deliver(0, row(task, 10)));
        pass(&mut payer, 0);
    }
    (10..13).for_each(|task| assert!(payer.deliver(0, row(task, 10))));
    assert_eq!((all_due(&mut payer), payer.unpaid()), (vec![4, 4, 2], 3));
    (100..109).for_each(|task| assert!(payer.accept(row(task, 10))));
    assert_eq!(payer.next_due(), None);
    payer.accept(row(109, 10));
    assert_eq!((all_due(&mut payer), payer.unpaid()), (vec![4, 4, 2], 3));
}

#[test]
fn a_window_is_paid_only_when_those_before_it_are_final() {
    let mut payer = Payer::new(terms(4, 0, 1), TARIFF);
    for task in 0..6 {
        payer.deliver(task / 3, row(task, 1));
        pass(&mut payer, task / 3);
    }
    assert_eq!(payer.next_due().map(|slice| slice.window), Some(Some(0)));
    assert_eq!(payer.next_due(), None, "the second waits for the first");
    payer.on_final(0);
    assert_eq!(
        payer.next_due().map(|slice| (slice.window, slice.tasks)),
        Some((Some(1), vec![(3, 6)]))
    );
}

#[test]
fn a_refuted_claim_forfeits_only_results_that_are_neither_paid_nor_final() {
    let mut payer = Payer::new(terms(4, 0, 1), TARIFF);
    for task in 0..9 {
        payer.deliver(task / 3, row(task, 1));
    }
    payer.on_final(0);
    let forfeited: Vec<u32> = payer.on_invalidated().iter().map(|row| row.task).collect();
    assert_eq!(forfeited, [3, 4, 5, 6, 7, 8]);
    assert_eq!(
        payer.next_due().map(|slice| slice.tasks),
        Some(vec![(0, 3)]),
        "the first window was final"
    );
    assert!(payer.is_done());
}

#[test]
fn a_stopped_job_pays_for_what_was_delivered() {
    let mut payer = Payer::new(Terms::default(), TARIFF);
    for task in 0..100 {
        payer.deliver(task / 30, row(task, 1));
    }
    payer.on_stopped();
    let paid: u32 = all_due(&mut payer).iter().sum();
    assert_eq!((paid, payer.is_done()), (100, true));
}

#[test]
fn a_task_is_taken_once() {
    let mut payer = Payer::new(Terms::default(), TARIFF);
    assert!(
        payer.deliver(0, row(5, 1)) && !payer.deliver(0, row(5, 1)) && !payer.deliver(1, row(5, 1))
    );
    assert!(
        !payer.deliver(0, row(6, u64::MAX)),
        "no task takes as much fuel"
    );
    payer.on_final(0);
    assert!(!payer.deliver(0, row(7, 1)), "the window is final");
}

#[test]
fn a_receipt_that_does_not_match_the_delivered_results_is_disputed() {
    let mut earner = Earner::new(terms(4, 0, 2), TARIFF);
    let mut payer = Payer::new(terms(4, 0, 2), TARIFF);
    for task in [3, 1, 2, 9, 4, 5] {
        assert!(earner.begin(task));
        earner.deliver(row(task, 10));
        payer.deliver(0, row(task, 10));
    }
    assert!(!earner.begin(6), "a slice and the reserve are unpaid");
    pass(&mut payer, 0);
    let good = receipt_of(&payer.next_due().unwrap());
    assert_eq!(good.tasks, [(1, 4), (9, 10)]);
    assert_eq!(earner.check(&good), Ok(()));
    let of = |change: fn(&mut TaskCharge)| {
        let mut receipt = good.clone();
        change(&mut receipt);
        earner.check(&receipt).unwrap_err()
    };
    let cheaper = of(|receipt| receipt.price = Price(6));
    assert!(matches!(cheaper, Dispute::Price { .. }));
    let less_fuel = of(|receipt| receipt.fuel = Fuel(39));
    assert!(matches!(less_fuel, Dispute::Fuel { .. }));
    let other_task = of(|receipt| receipt.tasks = vec![(1, 4), (8, 9)]);
    assert_eq!(other_task, Dispute::Task(8));
    let other_results = of(|receipt| receipt.results = Hash::default());
    assert_eq!(other_results, Dispute::Results);
    let found = PerGib(2);
    let leased = TARIFF.per_gib;
    let other_rate = of(|receipt| receipt.per_gib = PerGib(2));
    assert_eq!(other_rate, Dispute::PerGib { found, leased });
    let more_bytes = of(|receipt| receipt.bytes = 3);
    assert_eq!(more_bytes, Dispute::Bytes { found: 3, moved: 0 });
    earner.on_paid(&good);
    assert_eq!(earner.check(&good), Err(Dispute::Task(1)), "paid once");
    assert_eq!(
        (earner.at_stake(), earner.exposed_tasks()),
        (Credits(140), 2)
    );
}

#[test]
fn a_slice_has_more_results_while_all_tasks_are_short() {
    let terms = terms(4, 1_000, 2);
    let mut earner = Earner::new(terms, TARIFF);
    assert_eq!(room(&earner), 6, "no result has shown their length");
    earner.begin(0);
    earner.deliver(row(0, 10));
    assert_eq!(
        room(&earner),
        100 + 2 - 1,
        "a hundred tasks burn the fuel of a slice"
    );
    (1..90).for_each(|task| {
        assert!(earner.begin(task));
        earner.deliver(row(task, 10));
    });
    earner.begin(90);
    earner.deliver(row(90, 500));
    assert_eq!(room(&earner), 0, "the next task may cost as much");
    assert_eq!(
        terms.exposure_tasks(Some(Fuel(0))),
        1_002,
        "a task that burns no fuel still counts as one unit"
    );
    let most = (limits::SLICE_SHORT_TASKS_MAX + limits::HOLD_BACK_TASKS) as usize;
    assert_eq!(Terms::default().exposure_tasks(Some(Fuel(1))), most);
    assert_eq!(
        Terms::default().exposure_tasks(Some(Fuel(limits::TASK_FUEL_MAX))),
        276
    );
}

#[test]
fn moved_bytes_are_at_stake_and_paid_like_fuel() {
    let tariff = Tariff {
        price: Price(7),
        per_gib: PerGib(1),
    };
    let mut earner = Earner::new(terms(2, 0, 1), tariff);
    let mut payer = Payer::new(terms(2, 0, 1), tariff);
    // The total is rounded once for the receipt, not once for each result.
    for (task, bytes) in [(0, 101), (1, 203), (2, 307)] {
        let row = moving(task, 10, bytes);
        assert!(earner.begin(task));
        earner.deliver(row);
        assert!(payer.deliver(0, row));
    }
    pass(&mut payer, 0);
    let each = |bytes| 70 + tariff.per_gib.cost(bytes).0;
    assert_eq!(
        earner.at_stake(),
        Credits(each(101) + each(203) + each(307))
    );
    let slice = payer.next_due().unwrap();
    assert_eq!((slice.fuel, slice.bytes), (Fuel(20), 304));
    let receipt = TaskCharge {
        per_gib: tariff.per_gib,
        ..receipt_of(&slice)
    };
    assert_eq!(
        receipt.total(),
        Some(Credits(140 + 304 * 1_000_000_000 / (1 << 30)))
    );
    assert_eq!(earner.check(&receipt), Ok(()));
    earner.on_paid(&receipt);
    assert_eq!(
        (earner.at_stake(), earner.exposed_tasks()),
        (Credits(each(307)), 1)
    );
    let too_many = moving(9, 10, u64::MAX);
    assert!(!payer.accept(too_many), "no task moves this many bytes");
}

#[test]
fn tasks_that_move_many_bytes_do_not_count_as_short() {
    let terms = terms(4, 1_000, 2);
    // A MiB costs as much as 250 units of fuel.
    let tariff = Tariff {
        price: Price(1_000_000_000),
        per_gib: PerGib(1_024 * 250),
    };
    let mut earner = Earner::new(terms, tariff);
    earner.begin(1_000);
    earner.deliver(row(1_000, 10));
    assert_eq!(room(&earner), 100 + 2 - 1);
    earner.begin(1_001);
    earner.deliver(moving(1_001, 10, 1 << 20));
    assert_eq!(room(&earner), 4 + 2 - 2);
}

/// Pseudo-random numbers that are the same in every run.
struct TestRng(u64);

impl TestRng {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}

/// One lease with random events, until one side aborts it.
struct Game {
    payer: Payer,
    earner: Earner,
    /// The fuel of each task.
    fuel: BTreeMap<u32, u64>,
    begun: Vec<u32>,
    next: u32,
    window: u32,
    in_window: u32,
    /// Audits that have not agreed, by audit batch.
    open: BTreeMap<u32, BTreeSet<u32>>,
    /// Tasks of the newest audit batch since its last draw.
    tasks: Vec<u32>,
    /// Vouchers that the client stored but the worker has not received yet. They will arrive.
    under_way: Vec<PaymentBatch>,
    finals: BTreeSet<u32>,
    /// The number of paid tasks in each audit batch that is not final.
    at_risk: BTreeMap<u32, u32>,
}

impl Game {
    fn new(terms: Terms) -> Self {
        Self {
            payer: Payer::new(terms, TARIFF),
            earner: Earner::new(terms, TARIFF),
            fuel: BTreeMap::new(),
            begun: Vec::new(),
            next: 0,
            window: 0,
            in_window: 0,
            open: BTreeMap::new(),
            tasks: Vec::new(),
            under_way: Vec::new(),
            finals: BTreeSet::new(),
            at_risk: BTreeMap::new(),
        }
    }

    fn step(&mut self, rng: &mut TestRng) {
        match rng.below(12) {
            0..=3 => {
                if self.earner.begin(self.next) {
                    self.fuel.insert(self.next, 1 + rng.below(1_000));
                    self.begun.push(self.next);
                    self.next += 1;
                }
            }
            4..=6 => self.deliver(rng),
            7..=8 => {
                let window = u32::try_from(rng.below(u64::from(self.window) + 1)).unwrap();
                if let Some(task) = self.open.get_mut(&window).and_then(BTreeSet::pop_first) {
                    self.payer.on_agreed(window, task);
                }
            }
            9 => {
                if let Some(slice) = self.payer.next_due() {
                    let window = slice.window.unwrap();
                    if !self.finals.contains(&window) {
                        assert!(
                            !self.is_audited(window, &slice),
                            "paid before its audit agreed"
                        );
                        *self.at_risk.entry(window).or_default() += count(&slice);
                    }
                    self.under_way.push(slice);
                }
            }
            10 => self.arrive(),
            _ => self.turn_window(rng),
        }
    }

    fn deliver(&mut self, rng: &mut TestRng) {
        if self.begun.is_empty() {
            return;
        }
        let task = self
            .begun
            .swap_remove(rng.below(self.begun.len() as u64) as usize);
        let row = moving(task, self.fuel[&task], self.fuel[&task]);
        self.earner.deliver(row);
        assert!(self.payer.deliver(self.window, row));
        self.in_window += 1;
        self.tasks.push(task);
    }

    fn is_audited(&self, window: u32, slice: &PaymentBatch) -> bool {
        let mut tasks = slice.tasks.iter().flat_map(|&(start, end)| start..end);
        let open = self.open.get(&window);
        open.is_some_and(|open| tasks.any(|task| open.contains(&task)))
    }

    fn arrive(&mut self) {
        if !self.under_way.is_empty() {
            let receipt = receipt_of(&self.under_way.remove(0));
            self.earner.check(&receipt).unwrap();
            self.earner.on_paid(&receipt);
        }
    }

    /// Draws audits from the newest audit batch and perhaps closes it, or makes a closed audit
    /// batch final.
    fn turn_window(&mut self, rng: &mut TestRng) {
        if self.in_window > 0 && rng.below(3) > 0 {
            let mut audits = std::mem::take(&mut self.tasks);
            let is_closed = rng.below(2) == 0;
            audits.retain(|_| rng.below(3) == 0);
            self.payer
                .on_drawn(self.window, audits.iter().copied(), is_closed);
            self.open.entry(self.window).or_default().extend(audits);
            if is_closed {
                self.window += 1;
                self.in_window = 0;
            }
        } else if self.window > 0 {
            let window = u32::try_from(rng.below(u64::from(self.window))).unwrap();
            self.payer.on_final(window);
            self.finals.insert(window);
            self.at_risk.remove(&window);
        }
    }

    /// The worker's loss if the client disappears now: all its work that no voucher covers.
    fn lost_by_worker(mut self) -> (usize, u128) {
        while !self.under_way.is_empty() {
            self.arrive();
        }
        let begun = self.begun.iter().map(|task| cost(self.fuel[task]));
        let lost = self.earner.at_stake().0 + begun.sum::<u128>();
        (self.earner.exposed_tasks(), lost)
    }
}

/// What a task of a game costs. It moves as many bytes as it burns fuel.
fn cost(fuel: u64) -> u128 {
    TARIFF.cost(moving(0, fuel, fuel).work()).0
}

#[test]
fn in_a_hundred_thousand_aborted_leases_neither_side_loses_more_than_agreed() {
    let mut rng = TestRng(1);
    let mut most_tasks = 0;
    let mut most_paid = 0;
    let mut voids = 0_u32;
    for _ in 0..100_000 {
        let terms = terms(1 + rng.below(16) as u32, 0, rng.below(21) as u32);
        let mut game = Game::new(terms);
        for _ in 0..rng.below(300) {
            game.step(&mut rng);
        }
        // One of three things ends the lease: the client disappears, the worker disappears, or a
        // result is wrong and everything that is not final is invalidated.
        let at_risk: Vec<u32> = game.at_risk.values().copied().collect();
        assert!(
            at_risk.len() <= 1,
            "paid for {} windows that are not final",
            at_risk.len()
        );
        if rng.below(3) == 0 {
            voids += 1;
            game.payer.on_invalidated();
            most_paid = most_paid.max(at_risk.first().copied().unwrap_or_default());
        }
        let exposure = terms.exposure_tasks(None);
        let mut costliest: Vec<u128> = game.fuel.values().copied().map(cost).collect();
        costliest.sort_unstable_by(|a, b| b.cmp(a));
        let bound: u128 = costliest.iter().take(exposure).sum();
        let (tasks, lost) = game.lost_by_worker();
        assert!(
            tasks <= exposure && lost <= bound,
            "{tasks} tasks worth {lost} lost, {exposure} worth {bound} agreed"
        );
        most_tasks = most_tasks.max(tasks);
    }
    assert!(
        voids > 30_000 && most_paid > 0,
        "{voids} voids, {most_paid} paid"
    );
    assert_eq!(most_tasks, 16 + 20, "the bound is reached");
}

fn rates() -> Rates {
    Rates {
        owner_max: Credits(1_000),
        owner_per_second: Credits(10),
        total_max: Credits(100_000),
        total_per_second: Credits(1_000),
    }
}

fn stranger(number: u32, prefix: Option<Prefix>) -> Applicant {
    let mut name = [0; 32];
    name[..4].copy_from_slice(&number.to_le_bytes());
    Applicant {
        peer: PeerId(name),
        prefix,
        has_history: false,
    }
}

/// Draws `amount` for each applicant ten times a second, and returns what they got in `seconds`.
fn drawn(allowances: &mut Allowances, who: &[Applicant], amount: u128, seconds: u64) -> u128 {
    let mut sum = 0;
    for tick in 0..seconds * 10 {
        for &applicant in who {
            if allowances.draw(applicant, Credits(amount), Instant(tick * 100_000)) {
                sum += amount;
            }
        }
    }
    sum
}

#[test]
fn a_client_that_never_pays_gets_the_allowances_of_fifty_workers_and_no_more() {
    let seconds = 600;
    let each = 1_000 + 10 * u128::from(seconds);
    let client = [stranger(1, Some(Prefix::V6([4; 6])))];
    let mut sum = 0;
    for worker in 0..50_u128 {
        let mut allowances = Allowances::new(rates(), Instant(0));
        sum += drawn(&mut allowances, &client, 7 + worker, seconds);
    }
    assert!(sum <= 50 * each, "{sum} of {}", 50 * each);
    assert!(
        sum > 49 * each,
        "the whole allowance is granted: {sum} of {}",
        50 * each
    );
}

#[test]
fn a_thousand_new_keys_behind_one_prefix_share_one_allowance() {
    let seconds = 60;
    let one = 1_000 + 10 * u128::from(seconds);
    let keys: Vec<Applicant> = (0..1_000)
        .map(|number| stranger(number, Some(Prefix::V6([4; 6]))))
        .collect();
    let mut allowances = Allowances::new(rates(), Instant(0));
    let sum = drawn(&mut allowances, &keys, 5, seconds);
    assert!(sum <= one && sum > one - 20, "{sum} of {one}");
}

#[test]
fn half_of_the_shared_allowance_is_kept_for_peers_with_history() {
    let still = Rates {
        total_per_second: Credits(0),
        owner_per_second: Credits(0),
        ..rates()
    };
    let mut allowances = Allowances::new(still, Instant(0));
    let prefixes: Vec<Applicant> = (0..200_u32)
        .map(|number| stranger(number, Some(Prefix::V6([number as u8; 6]))))
        .collect();
    assert_eq!(
        drawn(&mut allowances, &prefixes, 100, 1),
        50_000,
        "strangers from many prefixes get one half"
    );
    let known: Vec<Applicant> = (500..700)
        .map(|number| Applicant {
            has_history: true,
            ..stranger(number, Some(Prefix::V6([4; 6])))
        })
        .collect();
    assert_eq!(
        drawn(&mut allowances, &known, 100, 1),
        50_000,
        "peers with history get the other half, each with its own allowance"
    );
}

#[test]
fn neighbours_on_a_private_network_have_separate_allowances() {
    let mut allowances = Allowances::new(rates(), Instant(0));
    let neighbours = [stranger(1, None), stranger(2, None)];
    assert_eq!(
        neighbours.map(|neighbour| allowances.draw(neighbour, Credits(1_000), Instant(0))),
        [true, true]
    );
    assert!(!allowances.draw(neighbours[0], Credits(1), Instant(0)));
}

#[test]
fn buckets_are_bounded_and_full_ones_make_room() {
    let mut rates = rates();
    rates.total_max = Credits(u128::MAX);
    let mut allowances = Allowances::new(rates, Instant(0));
    let max = u32::try_from(limits::ALLOWANCE_BUCKETS_MAX).unwrap();
    for number in 0..max {
        assert!(allowances.draw(stranger(number, None), Credits(10), Instant(0)));
    }
    assert!(!allowances.draw(stranger(max, None), Credits(10), Instant(0)));
    assert!(
        allowances.draw(stranger(max, None), Credits(10), Instant(1_000_000)),
        "a second later the others are full"
    );
}

fn owing(amount: u128) -> Standing {
    Standing {
        owes_us: Credits(amount),
        ..Standing::default()
    }
}

#[test]
fn credit_decides_the_order_and_only_none_refuses_service() {
    let owed = Standing {
        owed_by_us: Credits(100),
        ..Standing::default()
    };
    let under_way = Standing {
        reserved_by_us: Credits(50),
        ..owed
    };
    let of = |unpaid, standing: &Standing, secured, cost, has_allowance: bool| {
        let credit = Credit {
            secured: Credits(secured),
            exposure_limit: Credits(60),
        };
        priority::priority(unpaid, standing, credit, Credits(cost), |_| has_allowance)
    };
    let in_debt = owing(100);
    let [covered, trusted, over_limit] =
        [Priority::Covered, Priority::Trusted, Priority::OverLimit].map(Some);
    for unpaid in [Unpaid::Idle, Unpaid::Allowance, Unpaid::None] {
        assert_eq!(of(unpaid, &owed, 0, 100, false), covered, "{unpaid:?}");
    }
    assert_eq!(of(Unpaid::Idle, &owed, 0, 160, false), trusted);
    assert_eq!(of(Unpaid::Idle, &in_debt, 0, 1, false), over_limit);
    assert_eq!(of(Unpaid::Allowance, &in_debt, 0, 1, true), trusted);
    assert_eq!(of(Unpaid::Allowance, &in_debt, 0, 1, false), None);
    assert_eq!(of(Unpaid::None, &in_debt, 0, 1, true), None);
    assert_eq!(of(Unpaid::None, &in_debt, 101, 1, false), covered);
    let beyond = of(Unpaid::None, &under_way, 0, 51, false);
    assert_eq!(beyond, None, "unpaid work counts as debt at once");
    let read = |text: &'static str| Unpaid::deserialize(StrDeserializer::<Error>::new(text));
    assert_eq!(read("idle"), Ok(Unpaid::Idle));
    assert!(read("free").is_err());
}

#[test]
fn the_embedded_driver_counts_work_and_not_promises() {
    let driver = Embedded {
        base: Credits(1_000),
        per_mille: 100,
        max: Credits(5_000),
    };
    let peer = PeerId([1; 32]);
    let limit = |change: fn(&mut Standing)| {
        let mut standing = Standing::default();
        change(&mut standing);
        driver.exposure_limit(&standing).0
    };
    assert_eq!(limit(|it| it.received = Credits(1 << 90)), 1_000);
    assert_eq!(limit(|it| it.given = Credits(20_000)), 3_000);
    assert_eq!(limit(|it| it.settled = Credits(1 << 90)), 5_000);
    let credit = WithVault::new(driver).credit(&peer, &Standing::default());
    assert_eq!(credit.secured, Credits(0));
}
