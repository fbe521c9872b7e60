//! All accounts of a peer, built from the journal's records one by one.
//! specs/protocol/ledger.md §3.
//!
//! The daemon applies records while it works and again when it starts, and an audit applies them
//! once more. All three run this code. So a restart restores exactly the earlier state, and an
//! audit finds every record that does not follow from those before it.

mod catching_up;
mod favours;
mod gifts;
mod opening;
mod standing;

pub use crate::record::{Favours, Gift, LaneState, Opening};
pub use favours::LEVERAGE;
pub use standing::Standing;

use crate::{
    agreements::Agreements,
    books::{Account, Book, Books, Refused, ReservationId, Series, Transfer},
    channels::{Broken, Channel, Step},
    debts::Debts,
    driver::Dealings,
    record::{Debtor, Entry, Opened},
    seats::{Seats, Taken},
};
use alloc::{collections::BTreeMap, string::String, vec::Vec};
use pocketmesh_types::{
    AgreementId, Credits, JobId, PaymentAck, PeerId, RangeSet, ReceiptId, Service, TaskIndex,
    Voucher, limits, payment::Invalid,
};

/// The accounts of one peer.
///
/// - [`apply`](Self::apply) takes the journal's entries in order. Each is applied whole, or refused
///   and nothing has changed.
/// - [`check_payment`](Self::check_payment) tells whether a payment would be accepted. It must be
///   called before the payment is stored.
/// - [`standing`](Self::standing) returns the balance with one peer.
/// - [`set_under_way`](Self::set_under_way) reserves amounts for delivered, unpaid results.
///   Reservations are in memory only.
///
/// After [`halt`](Self::halt) the accounts can be read, but no longer change.
#[derive(Debug, Clone)]
pub struct Accounts {
    me: PeerId,
    books: Books,
    /// Channels of vouchers that we gave, by payee and number, each with the amount that was
    /// acknowledged.
    given: BTreeMap<PeerId, BTreeMap<u32, (Channel, Credits)>>,
    /// Channels of vouchers that we received, by client and number.
    received: BTreeMap<PeerId, BTreeMap<u32, Channel>>,
    seats: Seats,
    agreements: Agreements,
    debts: Debts,
    favours: BTreeMap<PeerId, Favours>,
    /// By peer, and by the side whose debts they have cancelled.
    gifts: BTreeMap<(PeerId, Debtor), Gift>,
    /// The reservation for delivered, unpaid results with each peer, by the side that will pay.
    under_way: BTreeMap<(PeerId, Debtor), ReservationId>,
    halted: Option<String>,
}

/// Whether an entry changed the accounts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Applied {
    Now,
    /// The entry had been applied before.
    Before,
}

/// Why an entry does not follow from those before it. A refused entry changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Wrong {
    /// The journal has failed, and no credit moves until it is repaired.
    #[error("payments are stopped: {0}")]
    Halted(String),
    /// The entry is not between this peer and one other.
    #[error("it is not between this peer and another")]
    Parties,
    /// A receipt names other peers or another channel than the voucher that pays it.
    #[error("receipt {0} is of other peers, or of another lane, than the voucher")]
    OtherLane(usize),
    #[error("receipt {at} is wrong: {source}")]
    Receipt { at: usize, source: Invalid },
    #[error("receipt {at} cannot be paid: {source}")]
    Seat { at: usize, source: Taken },
    #[error("receipt {at} cannot be paid: the units before {next} were paid before")]
    Units { at: usize, next: u64 },
    #[error("forfeited tasks were paid or forfeited before, or are not valid ranges")]
    Forfeit,
    #[error("the voucher does not follow: {0}")]
    Voucher(#[from] Broken),
    #[error("there are {max} lanes with this peer already", max = limits::LANES_PER_PEER_MAX)]
    TooManyLanes,
    /// An acknowledgement covers more than our vouchers promised.
    #[error(
        "it acknowledges {found} atto-credits, but only {given} were promised",
        found = .found.0,
        given = .given.0
    )]
    PaymentAck { given: Credits, found: Credits },
    #[error("the sum of all gifts has decreased, or exceeds what was promised")]
    Gift,
    /// A checkpoint states impossible accounts, or a record closes accounts that are in use.
    #[error("the stated accounts are impossible")]
    Opening,
    #[error("it cannot be entered: {0}")]
    Books(#[from] Refused),
}

impl Accounts {
    /// Empty accounts of the peer `me`.
    pub fn new(me: PeerId) -> Self {
        Self {
            me,
            books: Books::default(),
            given: BTreeMap::new(),
            received: BTreeMap::new(),
            seats: Seats::forgetful(),
            agreements: Agreements::default(),
            debts: Debts::default(),
            favours: BTreeMap::new(),
            gifts: BTreeMap::new(),
            under_way: BTreeMap::new(),
            halted: None,
        }
    }

    /// Empty accounts for an audit, which remember every assignment and every job.
    pub fn for_audit(me: PeerId) -> Self {
        Self {
            seats: Seats::default(),
            ..Self::new(me)
        }
    }

    /// The peer that owns these accounts.
    pub fn me(&self) -> PeerId {
        self.me
    }

    /// The underlying books.
    pub fn books(&self) -> &Books {
        &self.books
    }

    /// Stops every change permanently, because the journal has failed or is damaged. The balances
    /// can still be read.
    pub fn halt(&mut self, reason: String) {
        self.halted.get_or_insert(reason);
    }

    /// The reason for [`halt`](Self::halt), if it was called.
    pub fn halted(&self) -> Option<&str> {
        self.halted.as_deref()
    }

    /// The balance with `peer`.
    pub fn standing(&self, peer: &PeerId) -> Standing {
        let of = |book| self.books.balance(Account::With(*peer, book));
        let receivable = of(Book::Receivable);
        let payable = of(Book::Payable);
        // A gift is booked like a voucher of its giver, but promises nothing.
        let without_gifts = |sum: Credits, debtor| {
            let promised = sum.checked_sub(self.gift(peer, debtor).amount);
            promised.unwrap_or_default()
        };
        Standing {
            owes_us: receivable.debit_balance(),
            owed_by_us: payable.credit_balance(),
            reserved_by_us: receivable.debits_reserved,
            reserved_for_it: payable.credits_reserved,
            received: without_gifts(receivable.debits, Debtor::Us),
            given: without_gifts(payable.credits, Debtor::Them),
            settled: of(Book::Settled).debits,
            settled_by_us: of(Book::Settled).credits,
        }
    }

    /// The part of what `client` owes us that is for this service, or for computing if that is
    /// `None`.
    pub fn owed_for(&self, client: &PeerId, service: Option<Service>) -> Credits {
        let owed = match service {
            Some(service) => {
                let mut debts = self.debts.of(client);
                debts.find_map(|(of, debt)| (of == service).then_some(debt))
            }
            None => (self.standing(client).owes_us).checked_sub(self.debts.total(client)),
        };
        owed.unwrap_or_default()
    }

    /// The balance with `peer`, and what our newest voucher to it pays for.
    pub fn dealings(&self, peer: &PeerId) -> Dealings {
        let newest = self.given.get(peer).and_then(BTreeMap::last_key_value);
        Dealings {
            standing: self.standing(peer),
            receipts_root: newest.map(|(_, (lane, _))| lane.root()).unwrap_or_default(),
        }
    }

    /// Our channel of vouchers to `payee`, and the amount that it has acknowledged.
    pub fn given(&self, payee: &PeerId, lane: pocketmesh_types::Lane) -> (Channel, Credits) {
        self.given
            .get(payee)
            .and_then(|lanes| lanes.get(&lane.0))
            .cloned()
            .unwrap_or_default()
    }

    /// The channel of vouchers that `client` gave us.
    pub fn received(&self, client: &PeerId, lane: pocketmesh_types::Lane) -> Channel {
        self.received
            .get(client)
            .and_then(|lanes| lanes.get(&lane.0))
            .cloned()
            .unwrap_or_default()
    }

    /// Whether an assignment of one of our workers was paid or forfeited. A delivered result whose
    /// assignment is neither is still owed after a restart.
    pub fn is_seat_taken(&self, worker: &PeerId, job: JobId, task: TaskIndex) -> bool {
        self.seats.is_taken(worker, job, *worker, task)
    }

    /// The first unit of an agreement with `other` that `by` can still pay.
    pub fn next_unit(&self, other: &PeerId, by: Debtor, service: Service, id: AgreementId) -> u64 {
        self.agreements.next(other, by, service, id)
    }

    /// Whether our job `job` has ended, so that no more of its results are paid.
    pub fn is_closed(&self, job: &JobId) -> bool {
        self.seats.is_closed(job)
    }

    /// Reserves `amount` for delivered, unpaid results, in place of the amount reserved before.
    /// `debtor` is the side that will pay. Reservations are in memory only and move no credit.
    pub fn set_under_way(&mut self, peer: PeerId, debtor: Debtor, amount: Credits) {
        let key = (peer, debtor);
        match self.under_way.get(&key) {
            Some(&id) if amount == Credits::default() => {
                self.books.void(id);
                self.under_way.remove(&key);
            }
            // An amount that overflows leaves the previous reservation in place.
            Some(&id) => drop(self.books.amend(id, amount)),
            None if amount == Credits::default() => {}
            None => {
                let (debit, credit) = match debtor {
                    Debtor::Us => (Account::Expense, Account::With(peer, Book::Payable)),
                    Debtor::Them => (Account::With(peer, Book::Receivable), Account::Revenue),
                };
                if let Ok(id) = self.books.reserve(peer, debit, credit, amount) {
                    self.under_way.insert(key, id);
                }
            }
        }
    }

    fn check_running(&self) -> Result<(), Wrong> {
        self.halted
            .clone()
            .map_or(Ok(()), |reason| Err(Wrong::Halted(reason)))
    }

    /// Applies an entry completely, or refuses it and changes nothing.
    pub fn apply(&mut self, entry: &Entry) -> Result<Applied, Wrong> {
        self.check_running()?;
        match entry {
            Entry::Paid(payment) => self.on_paid(payment),
            Entry::Received(payment) => self.on_received(payment),
            Entry::Acknowledged(ack) => self.on_acknowledged(ack),
            &Entry::WrittenOff(peer, amount) => {
                self.close_debt(peer, Book::WrittenOff, Debtor::Them, amount)
            }
            &Entry::Settled(peer, by, amount) => self.close_debt(peer, Book::Settled, by, amount),
            Entry::Forfeited {
                job,
                client,
                payee,
                tasks,
            } => self.on_forfeited(*job, *client, *payee, tasks),
            &Entry::Closed(job) => {
                self.seats.close(job);
                Ok(Applied::Now)
            }
            Entry::Opening(opening) => self.on_opening(opening),
            Entry::Taken {
                job,
                client,
                payee,
                tasks,
            } => self.on_forfeited(*job, *client, *payee, tasks),
            Entry::Spent(..) => Ok(Applied::Now),
            Entry::Forgotten(peer) => self.on_forgotten(peer),
            Entry::CaughtUp(payment) => self.on_caught_up(payment),
            &Entry::Gift(peer, debtor, total) => self.on_gift(peer, debtor, total),
        }
    }

    /// Whether a payment, by us or to us, would be accepted. Call this before the payment is
    /// stored, because every stored entry must follow from those before it.
    pub fn check_payment(&self, payment: &Opened) -> Result<Applied, Wrong> {
        self.check_running()?;
        Ok(match self.next_step(payment)? {
            Step::Next(..) => Applied::Now,
            Step::Same => Applied::Before,
        })
    }

    /// The channel of a voucher, by us or to us, as far as we know it.
    fn lane_of(&self, voucher: &Voucher) -> Result<Channel, Wrong> {
        let Voucher {
            client,
            payee,
            lane,
            ..
        } = voucher;
        // Nobody pays itself, and a payment between two others does not belong here.
        match (*client == self.me, *payee == self.me) {
            (true, false) => {
                check_lanes(self.given.get(payee), lane.0)?;
                Ok(self.given(payee, *lane).0)
            }
            (false, true) => {
                check_lanes(self.received.get(client), lane.0)?;
                Ok(self.received(client, *lane))
            }
            _ => Err(Wrong::Parties),
        }
    }

    fn on_paid(&mut self, payment: &Opened) -> Result<Applied, Wrong> {
        if payment.voucher.client != self.me {
            return Err(Wrong::Parties);
        }
        let Step::Next(next, added) = self.next_step(payment)? else {
            return Ok(Applied::Before);
        };
        let (_, acknowledged) = self.given(&payment.voucher.payee, payment.voucher.lane);
        self.enter_given(payment, (next, acknowledged), added)
    }

    fn on_received(&mut self, payment: &Opened) -> Result<Applied, Wrong> {
        if payment.voucher.payee != self.me {
            return Err(Wrong::Parties);
        }
        match self.next_step(payment)? {
            Step::Next(next, added) => self.enter_received(payment, next, added),
            Step::Same => Ok(Applied::Before),
        }
    }

    /// Books what a checked payment of ours adds. `next` is its channel after it, and the amount
    /// that is acknowledged.
    fn enter_given(
        &mut self,
        payment: &Opened,
        next: (Channel, Credits),
        added: Credits,
    ) -> Result<Applied, Wrong> {
        let Voucher { payee, lane, .. } = payment.voucher;
        let payable = Account::With(payee, Book::Payable);
        self.post(payee, Series::Given, Account::Expense, payable, added)?;
        self.given.entry(payee).or_default().insert(lane.0, next);
        self.take_charges(payee, payment);
        self.debts.repay(&payee, added);
        self.net(payee);
        Ok(Applied::Now)
    }

    /// The same for a payment to us.
    fn enter_received(
        &mut self,
        payment: &Opened,
        next: Channel,
        added: Credits,
    ) -> Result<Applied, Wrong> {
        let Voucher { client, lane, .. } = payment.voucher;
        let receivable = Account::With(client, Book::Receivable);
        self.post(
            client,
            Series::Received,
            receivable,
            Account::Revenue,
            added,
        )?;
        self.received
            .entry(client)
            .or_default()
            .insert(lane.0, next);
        self.take_charges(client, payment);
        for usage in payment.usages() {
            self.debts.add(client, usage);
        }
        self.net(client);
        Ok(Applied::Now)
    }

    /// How a payment relates to its channel, if everything in it can be paid.
    fn next_step(&self, payment: &Opened) -> Result<Step, Wrong> {
        let voucher = &payment.voucher;
        let mut lane = self.lane_of(voucher)?;
        let totals = totals_of(payment)?;
        let is_ours = voucher.client == self.me;
        if !is_ours && !self.received.contains_key(&voucher.client) {
            lane = Channel::resumed(voucher, &totals);
        }
        let step = lane.step(voucher, &totals)?;
        if let Step::Next(next, added) = &step {
            // A client that was restored from a backup has tasks run again, and pays for that. So
            // a payee refuses an assignment or a unit only while their common history is unbroken.
            if is_ours || (voucher.lane.0 == 0 && next.resumed_at().is_none()) {
                let other = if is_ours {
                    voucher.payee
                } else {
                    voucher.client
                };
                self.check_seats(other, payment)?;
                self.check_units(other, payment)?;
            }
            self.check_room(payment, *added)?;
        }
        Ok(step)
    }

    /// Checks that the books can take what a payment adds. Otherwise an absurd promise would be
    /// stored, and the next start would refuse the journal.
    fn check_room(&self, payment: &Opened, added: Credits) -> Result<(), Wrong> {
        let of = |peer, book| self.books.balance(Account::With(peer, book));
        let booked = match self.debtor_of(payment) {
            Debtor::Us => of(payment.voucher.payee, Book::Payable).credits,
            Debtor::Them => of(payment.voucher.client, Book::Receivable).debits,
        };
        if booked.0.saturating_add(added.0) > limits::BALANCE_MAX {
            return Err(Refused::Overflow.into());
        }
        Ok(())
    }

    fn check_seats(&self, other: PeerId, payment: &Opened) -> Result<(), Wrong> {
        // Two receipts of one payment may not name the same assignment either.
        let mut together: BTreeMap<JobId, RangeSet> = BTreeMap::new();
        for (at, (_, receipt)) in payment.receipts.iter().enumerate() {
            let Some(charge) = receipt.tasks() else {
                continue;
            };
            let job = charge.job;
            self.seats
                .check(other, job, receipt.payee, &charge.tasks)
                .map_err(|source| Wrong::Seat { at, source })?;
            let tasks = together.entry(job).or_default();
            for &(start, end) in &charge.tasks {
                if !tasks.insert_range(start..end) {
                    return Err(Wrong::Seat {
                        at,
                        source: Taken::Before { job, start, end },
                    });
                }
            }
        }
        Ok(())
    }

    fn check_units(&self, other: PeerId, payment: &Opened) -> Result<(), Wrong> {
        let by = self.debtor_of(payment);
        // Two receipts of one payment may not name the same unit either.
        let mut together = BTreeMap::new();
        for (at, (_, receipt)) in payment.receipts.iter().enumerate() {
            let Some(usage) = receipt.usage().filter(|usage| usage.names_its_units()) else {
                continue;
            };
            let next = together
                .insert((usage.service, usage.agreement), usage.units.end)
                .unwrap_or_else(|| self.next_unit(&other, by, usage.service, usage.agreement));
            if usage.units.start < next {
                return Err(Wrong::Units { at, next });
            }
        }
        Ok(())
    }

    /// Marks the assignments and the units of a payment as paid, and counts their work.
    fn take_charges(&mut self, other: PeerId, payment: &Opened) {
        for charge in payment.tasks() {
            self.seats
                .take(other, charge.job, payment.voucher.payee, &charge.tasks);
        }
        let by = self.debtor_of(payment);
        for usage in payment.usages() {
            self.agreements.pay(other, by, usage);
        }
        self.add_favours(other, by, payment);
    }

    fn debtor_of(&self, payment: &Opened) -> Debtor {
        if payment.voucher.client == self.me {
            Debtor::Us
        } else {
            Debtor::Them
        }
    }

    fn on_acknowledged(&mut self, ack: &PaymentAck) -> Result<Applied, Wrong> {
        let PaymentAck {
            client,
            payee,
            lane,
            cumulative,
            ..
        } = *ack;
        if client != self.me || payee == self.me {
            return Err(Wrong::Parties);
        }
        let wrong = |given| Wrong::PaymentAck {
            given,
            found: cumulative,
        };
        let known = self
            .given
            .get_mut(&payee)
            .and_then(|lanes| lanes.get_mut(&lane.0));
        let (given, acknowledged) = known.ok_or(wrong(Credits::default()))?;
        if cumulative > given.cumulative() {
            return Err(wrong(given.cumulative()));
        }
        // Acknowledgements may arrive out of order; an older one takes nothing back.
        let is_new = cumulative > *acknowledged;
        *acknowledged = cumulative.max(*acknowledged);
        Ok(if is_new {
            Applied::Now
        } else {
            Applied::Before
        })
    }

    fn on_forfeited(
        &mut self,
        job: JobId,
        client: PeerId,
        payee: PeerId,
        tasks: &[(u32, u32)],
    ) -> Result<Applied, Wrong> {
        let other = match (client == self.me, payee == self.me) {
            (true, false) => payee,
            (false, true) => client,
            _ => return Err(Wrong::Parties),
        };
        let mut distinct = RangeSet::default();
        let are_ranges = tasks.iter().all(|&(start, end)| {
            start < end && end <= limits::TASKS_PER_JOB_MAX && distinct.insert_range(start..end)
        });
        if !are_ranges || self.seats.check(other, job, payee, tasks).is_err() {
            return Err(Wrong::Forfeit);
        }
        self.seats.take(other, job, payee, tasks);
        Ok(Applied::Now)
    }

    fn close_debt(
        &mut self,
        peer: PeerId,
        book: Book,
        by: Debtor,
        amount: Credits,
    ) -> Result<Applied, Wrong> {
        let closed = Account::With(peer, book);
        let (debit, credit) = match by {
            Debtor::Them => (closed, Account::With(peer, Book::Receivable)),
            Debtor::Us => (Account::With(peer, Book::Payable), closed),
        };
        let before = self.standing(&peer);
        self.post(peer, Series::Closing, debit, credit, amount)?;
        self.shrink_favour(peer, by, &before);
        if by == Debtor::Them {
            self.debts.repay(&peer, amount);
        }
        Ok(Applied::Now)
    }

    /// Sets mutual debts off against each other. Both peers compute the same amount from the same
    /// vouchers, so this needs no message.
    fn net(&mut self, peer: PeerId) {
        let Standing {
            owes_us,
            owed_by_us,
            ..
        } = self.standing(&peer);
        let amount = owes_us.min(owed_by_us);
        if amount > Credits::default() {
            let debit = Account::With(peer, Book::Payable);
            let credit = Account::With(peer, Book::Receivable);
            self.post(peer, Series::Netting, debit, credit, amount)
                .expect("both accounts hold this amount, and no total can overflow");
            self.debts.limit_to(&peer, Credits(owes_us.0 - amount.0));
        }
    }

    fn post(
        &mut self,
        peer: PeerId,
        series: Series,
        debit: Account,
        credit: Account,
        amount: Credits,
    ) -> Result<(), Refused> {
        let id = self.books.next_id(peer, series);
        self.books
            .post(Transfer {
                id,
                debit,
                credit,
                amount,
            })
            .map(drop)
    }
}

/// Checks that the channel `number` is among those with a peer, or that there is room for it.
fn check_lanes<T>(lanes: Option<&BTreeMap<u32, T>>, number: u32) -> Result<(), Wrong> {
    match lanes {
        Some(lanes)
            if !lanes.contains_key(&number) && lanes.len() >= limits::LANES_PER_PEER_MAX =>
        {
            Err(Wrong::TooManyLanes)
        }
        _ => Ok(()),
    }
}

/// The id and the amount of each receipt of a payment, if all of them are valid.
fn totals_of(payment: &Opened) -> Result<Vec<(ReceiptId, Credits)>, Wrong> {
    let Voucher {
        client,
        payee,
        lane,
        ..
    } = payment.voucher;
    let mut totals = Vec::with_capacity(payment.receipts.len());
    for (at, (id, receipt)) in payment.receipts.iter().enumerate() {
        if (receipt.client, receipt.payee, receipt.lane) != (client, payee, lane) {
            return Err(Wrong::OtherLane(at));
        }
        let wrong = |source| Wrong::Receipt { at, source };
        receipt.check().map_err(wrong)?;
        totals.push((*id, receipt.total().ok_or(wrong(Invalid::TooMuch))?));
    }
    Ok(totals)
}
