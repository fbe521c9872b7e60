//! The worker's half: how much a client may owe, and whether its payments match the delivered
//! results.
//!
//! [`State`](super::State) describes the functions that it calls here under the same names.

use super::{Effect, Event, Refusal, bookkeeper::Bookkeeper, meters::Meters, priority::Priorities};
use alloc::collections::BTreeMap;
use pocketmesh_ledger::{
    Accounts,
    accounts::{Applied, Wrong},
    books::Refused,
    channels::Broken,
    payment_batches::{Earner, Row, Terms},
    priority::{self, Applicant},
    record::{Debtor, Open, Opened, Payment},
};
use pocketmesh_types::{
    Credits, Fuel, Instant, LeaseId, PeerId, Tariff, TaskCharge, TaskIndex, Work,
    fairness::{Buckets, Rate},
    limits,
};

/// Clients that owe us for ended leases: as many as there may be accounts.
const DEBTORS_MAX: usize = limits::COUNTERPARTIES_MAX;
/// Payments for unknown leases that are accepted between two starts. A restart forgets leases, and
/// clients still pay for them. Guess.
const UNKNOWN_LEASE_PAYMENTS_MAX: u32 = 1 << 12;
/// A payment for this many tasks is always accepted: it costs the journal less than 30 bytes a
/// task.
const LARGE_PAYMENT_TASKS: u64 = 32;
/// So is a payment for this much work, a second of one core.
const LARGE_PAYMENT_FUEL: Fuel = Fuel(limits::SLICE_FUEL);
/// How many smaller payments are accepted from one client. A client pays less than half a payment
/// batch only every 10 s, and after an audit batch is drawn once for each audit. It resends a
/// payment that was not accepted a second later. Guess.
const SMALL_PAYMENTS: Rate = Rate {
    burst: 64,
    per_second: 1,
};
/// Clients whose smaller payments are counted at the same time. Smaller payments of further clients
/// are not accepted meanwhile, and are resent.
const SMALL_PAYERS_MAX: usize = 1 << 14;
/// The fuel that a task is assumed to burn before one of its lease has run. Guess.
const FUEL_AT_FIRST: Fuel = Fuel(1_000_000_000);
/// The bytes that are assumed to be moved for it. Guess.
const BYTES_AT_FIRST: u64 = 1 << 20;

/// Everything that others pay this peer for.
#[derive(Debug)]
pub(super) struct Worker {
    /// Leases that we work under.
    earning: BTreeMap<LeaseId, Earning>,
    /// What clients owe us for leases that have ended.
    ended: BTreeMap<PeerId, Unpaid>,
    /// The fuel that each client has not paid for. A payment for an ended lease is not checked, so
    /// only the fuel that it names counts here.
    unpaid_fuel: BTreeMap<PeerId, u64>,
    /// How many more payments for unknown leases we accept.
    unknown_lease_payments_left: u32,
    /// Limits how many payments of less than a payment batch we accept.
    small_payments: Buckets<PeerId>,
}

/// A lease that we work under.
#[derive(Debug)]
struct Earning {
    applicant: Applicant,
    earner: Earner,
    /// The fuel limit of its tasks.
    fuel_max: Fuel,
    /// What each running execution has drawn from the client's allowance.
    drawn: BTreeMap<TaskIndex, Credits>,
    /// What was drawn from the allowance and has not been used.
    unused_draw: Credits,
    /// Since when the lease has been waiting for a payment.
    waiting_since: Option<Instant>,
}

/// What a client owes for ended leases. We keep no details of them, and accept any payment for
/// them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Unpaid {
    /// The number of unpaid results.
    tasks: u64,
    /// Their total cost, in atto-credits.
    cost: Credits,
}

/// Whether an execution may begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begin {
    Now,
    /// Only after a payment.
    Wait,
    /// The client has no credit left.
    Never,
}

/// The assumed cost of the first execution under a lease.
pub fn first_cost(tariff: Tariff, fuel_max: Fuel) -> Credits {
    tariff.cost(first_work(fuel_max))
}

fn first_work(fuel_max: Fuel) -> Work {
    Work {
        fuel: FUEL_AT_FIRST.min(fuel_max),
        bytes: BYTES_AT_FIRST,
    }
}

/// Checks a payment that does not follow from its channel. Returns what it adds beyond its
/// receipts.
///
/// A voucher may be the highest of its channel, and still add less than its receipts say. Then its
/// sum counts, and its receipts are removed: they pay for nothing.
fn check_skipping(
    accounts: &Accounts,
    payment: &mut Payment,
    opened: &mut Opened,
) -> Result<Credits, Wrong> {
    if let Err(Wrong::Voucher(Broken::Sum { .. })) = accounts.check_catch_up(opened) {
        payment.receipts.clear();
        opened.receipts.clear();
    }
    let added = accounts.check_catch_up(opened)?;
    Ok(added.checked_sub(opened.total()).unwrap_or_default())
}

impl Earning {
    /// The assumed cost of the next execution: that of the most expensive one so far.
    fn next_cost(&self) -> Credits {
        let work = self
            .earner
            .costliest()
            .unwrap_or_else(|| first_work(self.fuel_max));
        self.earner.tariff().cost(work)
    }
}

impl Default for Worker {
    fn default() -> Self {
        Self {
            earning: BTreeMap::new(),
            ended: BTreeMap::new(),
            unpaid_fuel: BTreeMap::new(),
            unknown_lease_payments_left: UNKNOWN_LEASE_PAYMENTS_MAX,
            small_payments: Buckets::new(SMALL_PAYMENTS, SMALL_PAYERS_MAX),
        }
    }
}

impl Worker {
    pub(super) fn on_taken(
        &mut self,
        bookkeeper: &mut Bookkeeper,
        lease: LeaseId,
        applicant: Applicant,
        tariff: Tariff,
        terms: Terms,
        fuel_max: Fuel,
    ) -> bool {
        if terms.are_fair() {
            bookkeeper.make_room_for(applicant.peer);
            // If the client's journal is an older copy, it learns so before it makes a new payment.
            bookkeeper.show_newest(applicant.peer, Debtor::Them);
            self.earning.entry(lease).or_insert_with(|| Earning {
                applicant,
                earner: Earner::new(terms, tariff),
                fuel_max,
                drawn: BTreeMap::new(),
                unused_draw: Credits::default(),
                waiting_since: None,
            });
        }
        terms.are_fair()
    }

    pub(super) fn on_begin(
        &mut self,
        priorities: &mut Priorities,
        bookkeeper: &Bookkeeper,
        lease: &LeaseId,
        task: TaskIndex,
        now: Instant,
    ) -> Begin {
        let Some(earning) = self.earning.get_mut(lease) else {
            return Begin::Never;
        };
        if !earning.earner.may_begin() {
            earning.waiting_since.get_or_insert(now);
            return Begin::Wait;
        }
        let applicant = earning.applicant;
        let cost = earning.next_cost();
        let unused_draw = earning.unused_draw;
        let draws = cost.checked_sub(unused_draw).unwrap_or_default();
        // specs/protocol/settlement.md §5: only work that is not covered draws from the allowance,
        // and only where this device grants one.
        let is_free = priorities.is_unlimited(&applicant.peer)
            || self.is_covered(bookkeeper, &applicant.peer, cost);
        if !is_free && !priorities.draw(bookkeeper, applicant, draws, now) {
            return Begin::Never;
        }
        let Some(earning) = self.earning.get_mut(lease) else {
            return Begin::Never;
        };
        if earning.earner.begin(task) && !is_free {
            earning.unused_draw = unused_draw.checked_sub(cost).unwrap_or_default();
            earning.drawn.insert(task, cost);
        }
        Begin::Now
    }

    /// Whether a client's debt, with this execution and all that are running for it, is covered by
    /// what we owe it or by what is secured for us.
    fn is_covered(&self, bookkeeper: &Bookkeeper, client: &PeerId, cost: Credits) -> bool {
        let under_way = self
            .earning
            .values()
            .filter(|earning| earning.applicant.peer == *client);
        let under_way = under_way.map(|earning| {
            earning
                .next_cost()
                .0
                .saturating_mul(earning.earner.begun() as u128)
        });
        let cost = cost
            .0
            .saturating_add(under_way.fold(0, u128::saturating_add));
        let (standing, credit) = bookkeeper.standing_and_credit(client);
        priority::is_covered(&standing, credit, Credits(cost))
    }

    pub(super) fn may_begin(&self, lease: &LeaseId) -> bool {
        self.earning
            .get(lease)
            .is_some_and(|earning| earning.earner.may_begin())
    }

    pub(super) fn waits_since(&self, lease: &LeaseId) -> Option<Instant> {
        self.earning.get(lease)?.waiting_since
    }

    /// Changes a lease, and updates what its client owes us accordingly.
    fn change_earning<T>(
        &mut self,
        bookkeeper: &mut Bookkeeper,
        lease: &LeaseId,
        change: impl FnOnce(&mut Earning) -> T,
    ) -> Option<T> {
        let earning = self.earning.get_mut(lease)?;
        let before = earning.earner.at_stake();
        let value = change(earning);
        let after = earning.earner.at_stake();
        let client = earning.applicant.peer;
        bookkeeper.update_stake(client, before, after);
        Some(value)
    }

    pub(super) fn on_abandoned(&mut self, lease: &LeaseId, task: TaskIndex) {
        if let Some(earning) = self.earning.get_mut(lease) {
            earning.earner.abandon(task);
            let drawn = earning.drawn.remove(&task).unwrap_or_default();
            earning.unused_draw = earning
                .unused_draw
                .checked_add(drawn)
                .unwrap_or(earning.unused_draw);
        }
    }

    pub(super) fn on_claimed(
        &mut self,
        priorities: &mut Priorities,
        bookkeeper: &mut Bookkeeper,
        lease: &LeaseId,
        row: Row,
        now: Instant,
    ) {
        if let Some(client) = self.earning.get(lease).map(|it| it.applicant.peer) {
            self.set_unpaid_fuel(
                client,
                self.unpaid_fuel(&client).0.saturating_add(row.fuel.0),
            );
        }
        let missing = self.change_earning(bookkeeper, lease, |earning| {
            earning.earner.deliver(row);
            let drawn = earning.drawn.remove(&row.task)?;
            let cost = earning.earner.tariff().cost(row.work());
            if let Some(saved) = drawn.checked_sub(cost) {
                earning.unused_draw = earning
                    .unused_draw
                    .checked_add(saved)
                    .unwrap_or(earning.unused_draw);
            }
            Some((earning.applicant, cost.checked_sub(drawn)?))
        });
        if let Some((applicant, missing)) = missing.flatten() {
            // The work is already done. If the allowance is too small for it, the next task will
            // not begin.
            priorities.draw(bookkeeper, applicant, missing, now);
        }
    }

    pub(super) fn unpaid_fuel(&self, client: &PeerId) -> Fuel {
        Fuel(self.unpaid_fuel.get(client).copied().unwrap_or(0))
    }

    fn set_unpaid_fuel(&mut self, client: PeerId, fuel: u64) {
        if fuel == 0 {
            self.unpaid_fuel.remove(&client);
            return;
        }
        self.unpaid_fuel.insert(client, fuel);
        if self.unpaid_fuel.len() > DEBTORS_MAX
            && let Some((&least, _)) = self.unpaid_fuel.iter().min_by_key(|(_, fuel)| **fuel)
        {
            self.unpaid_fuel.remove(&least);
        }
    }

    pub(super) fn on_lease_over(&mut self, bookkeeper: &mut Bookkeeper, lease: &LeaseId) {
        let Some(Earning {
            applicant, earner, ..
        }) = self.earning.remove(lease)
        else {
            return;
        };
        let client = applicant.peer;
        let tasks = earner.unpaid_tasks();
        let cost = earner.at_stake();
        if tasks == 0 {
            return bookkeeper.update_stake(client, cost, Credits::default());
        }
        if self.ended.len() >= DEBTORS_MAX && !self.ended.contains_key(&client) {
            self.forget_smallest_debtor(bookkeeper);
        }
        let unpaid = self.ended.entry(client).or_default();
        unpaid.tasks = unpaid.tasks.saturating_add(tasks as u64);
        unpaid.cost = Credits(unpaid.cost.0.saturating_add(cost.0));
    }

    /// Forgets the client that owes least for ended leases.
    fn forget_smallest_debtor(&mut self, bookkeeper: &mut Bookkeeper) {
        let least = self
            .ended
            .iter()
            .min_by_key(|(_, unpaid)| unpaid.cost)
            .map(|(client, _)| *client);
        if let Some((client, unpaid)) = least.and_then(|client| self.ended.remove_entry(&client)) {
            bookkeeper.update_stake(client, unpaid.cost, Credits::default());
        }
    }

    /// A client has paid for an ended lease. The payment for its last result clears the debt,
    /// whatever rounding has left.
    fn on_ended_paid(&mut self, bookkeeper: &mut Bookkeeper, client: PeerId, charge: &TaskCharge) {
        let Some(unpaid) = self.ended.get_mut(&client) else {
            return;
        };
        let before = unpaid.cost;
        unpaid.tasks = unpaid.tasks.saturating_sub(charge.count());
        let remaining = before
            .checked_sub(charge.total().unwrap_or_default())
            .unwrap_or_default();
        unpaid.cost = if unpaid.tasks == 0 {
            Credits::default()
        } else {
            remaining
        };
        let after = unpaid.cost;
        if unpaid.tasks == 0 {
            self.ended.remove(&client);
        }
        bookkeeper.update_stake(client, before, after);
    }

    /// Whether to accept a payment, which costs a record in the journal. We do if it pays for
    /// enough work, or if its client has not sent many small ones recently. A client resends what
    /// we do not accept, so nothing is lost.
    fn is_worth_recording(&mut self, client: PeerId, opened: &Opened, now: Instant) -> bool {
        let tasks: u64 = opened.tasks().map(TaskCharge::count).sum();
        let fuel = opened
            .tasks()
            .map(|charge| charge.fuel.0)
            .fold(0, u64::saturating_add);
        tasks >= LARGE_PAYMENT_TASKS
            || fuel >= LARGE_PAYMENT_FUEL.0
            || self.small_payments.take(client, 1, now)
    }

    /// Handles a payment from a client. If it follows from those before it, or promises more than
    /// they do, and matches the delivered results, it is written to the journal.
    pub(super) fn on_payment(
        &mut self,
        bookkeeper: &mut Bookkeeper,
        meters: &Meters,
        from: PeerId,
        mut payment: Payment,
        now: Instant,
        open: &impl Open,
    ) {
        let mut opened = match payment.open(open) {
            Ok(opened) => opened,
            Err(unreadable) => return bookkeeper.refuse(from, unreadable.into()),
        };
        if opened.voucher.client != from {
            return bookkeeper.refuse(from, Refusal::Sender);
        }
        let accounts = bookkeeper.accounts();
        let checked = if accounts.skips(&opened) {
            check_skipping(accounts, &mut payment, &mut opened).map(Some)
        } else if opened.receipts.is_empty() {
            // The client only shows its newest voucher, and we have not lost it.
            return;
        } else {
            match accounts.check_payment(&opened) {
                // The client has missed our acknowledgement.
                Ok(Applied::Before) => return bookkeeper.acknowledge(&opened),
                checked => checked.map(|_| None),
            }
        };
        let missing = match checked {
            Ok(missing) => missing,
            Err(wrong) => {
                // The client's journal may be an older copy: our newest voucher of it proves that.
                if let Wrong::Voucher(Broken::NotMonotone { .. } | Broken::Sum { .. }) = wrong {
                    bookkeeper.show_newest(from, Debtor::Them);
                }
                return bookkeeper.refuse(from, wrong.into());
            }
        };
        // The client has resent this payment while it is still being written.
        if bookkeeper.is_receiving(&from) || !self.is_for_our_work(bookkeeper, from, &opened) {
            return;
        }
        let is_billed = meters.is_billed(&opened);
        if !is_billed && !self.is_worth_recording(from, &opened, now) {
            return;
        }
        let is_expected = is_billed
            || self.ended.contains_key(&from)
            || opened
                .tasks()
                .any(|charge| self.earning.contains_key(&charge.lease));
        // A restart forgets leases, so such payments can be honest. Their number is bounded,
        // because each costs a record.
        if !is_expected {
            let Some(left) = self.unknown_lease_payments_left.checked_sub(1) else {
                return bookkeeper.refuse(from, Refusal::UnknownLeases);
            };
            self.unknown_lease_payments_left = left;
        }
        if !bookkeeper.make_room_for(from) {
            return bookkeeper.refuse(from, Wrong::Books(Refused::TooManyPeers).into());
        }
        bookkeeper.receive(payment, opened, missing);
    }

    /// Whether every receipt matches the results that we have delivered. Receipts of leases that
    /// have ended, or that a restart made us forget, are not checked: a payment for them does us no
    /// harm.
    fn is_for_our_work(
        &self,
        bookkeeper: &mut Bookkeeper,
        client: PeerId,
        opened: &Opened,
    ) -> bool {
        for charge in opened.tasks() {
            let Some(earning) = self.earning.get(&charge.lease) else {
                continue;
            };
            if earning.applicant.peer != client {
                bookkeeper.refuse(client, Refusal::Sender);
                return false;
            }
            if let Err(why) = earning.earner.check(charge) {
                bookkeeper.emit(Effect::Notify(Event::Disputed {
                    client,
                    lease: charge.lease,
                    why,
                }));
                return false;
            }
        }
        true
    }

    /// A payment to us is on disk. We rely on it now, and acknowledge it.
    pub(super) fn on_received(&mut self, bookkeeper: &mut Bookkeeper, opened: &Opened) {
        let client = opened.voucher.client;
        for charge in opened.tasks() {
            self.set_unpaid_fuel(
                client,
                self.unpaid_fuel(&client).0.saturating_sub(charge.fuel.0),
            );
            let known = self.change_earning(bookkeeper, &charge.lease, |earning| {
                earning.earner.on_paid(charge);
                earning.waiting_since = None;
            });
            if known.is_none() {
                self.on_ended_paid(bookkeeper, client, charge);
            }
        }
        bookkeeper.acknowledge(opened);
    }
}
