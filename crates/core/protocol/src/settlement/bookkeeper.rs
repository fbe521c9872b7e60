//! What all machines of settlement need: the accounts, payments on their way into the journal, and
//! the list of effects.

use super::{Agreement, Effect, Event, Refusal, StoreId};
use alloc::{boxed::Box, collections::BTreeMap, string::String, vec::Vec};
use pocketmesh_ledger::{
    Accounts, Entry,
    accounts::{Applied, Gift, Standing, Wrong},
    books::Refused,
    driver::{Backing, Embedded, WithVault},
    priority::{Applicant, Credit},
    record::{Content, Debtor, Opened, Payment},
};
use pocketmesh_types::{
    Bytes, Credits, JobId, Lane, LeaseId, PaymentAck, PeerId, RangeSet, Receipt, ReceiptId,
    Service, Statement, TaskCharge, TaskIndex, Voucher, VoucherId, limits,
};
use pocketmesh_wire::{Message, statement};

/// Keeps the accounts, and writes to the journal what changes them.
///
/// [`State`](super::State) owns it and lends it to the machine that acts. It holds each payment
/// until the journal has it. Nobody may rely on a payment before [`on_paid`](Self::on_paid) or
/// [`on_received`](Self::on_received) returns it.
#[derive(Debug)]
pub(super) struct Bookkeeper {
    accounts: Accounts,
    /// Our payments that are being written to the journal, at most one to each payee.
    giving: BTreeMap<PeerId, Giving>,
    /// Payments to us that are being written to the journal, at most one from each client.
    receiving: BTreeMap<PeerId, Receiving>,
    /// The newest voucher with each peer, sealed, by the side that has signed it.
    newest: BTreeMap<(PeerId, Debtor), Bytes>,
    effects: Vec<Effect>,
    next_id: u64,
    /// What backs the vouchers.
    driver: WithVault,
}

/// A payment of ours that is being signed and written to the journal.
#[derive(Debug)]
struct Giving {
    id: StoreId,
    opened: Opened,
}

/// A payment to us that is being written to the journal.
#[derive(Debug)]
struct Receiving {
    id: StoreId,
    opened: Opened,
    /// As its client has signed it.
    voucher: Bytes,
    /// If the channel catches up with it: what it adds beyond its receipts.
    missing: Option<Credits>,
}

impl Bookkeeper {
    /// The bookkeeper of a peer without any accounts.
    pub(super) fn new(me: PeerId, credit: Embedded) -> Self {
        Self {
            accounts: Accounts::new(me),
            giving: BTreeMap::new(),
            receiving: BTreeMap::new(),
            newest: BTreeMap::new(),
            effects: Vec::new(),
            next_id: 0,
            driver: WithVault::new(credit),
        }
    }

    /// The accounts, for reading.
    pub(super) fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// Replays one record of the journal.
    pub(super) fn restore(&mut self, content: &Content, entry: &Entry) -> Result<(), Wrong> {
        self.accounts.apply(entry)?;
        match (content, entry) {
            (
                Content::Paid(payment) | Content::Received(payment) | Content::CaughtUp(payment),
                Entry::Paid(opened) | Entry::Received(opened) | Entry::CaughtUp(opened),
            ) => self.set_newest(&opened.voucher, payment.voucher.clone()),
            (Content::Opening(opening), _) => {
                if let Some(theirs) = opening.newest.clone() {
                    self.newest.insert((opening.peer, Debtor::Them), theirs);
                }
                if let Some(ours) = opening.newest_given.clone() {
                    self.newest.insert((opening.peer, Debtor::Us), ours);
                }
            }
            (_, &Entry::Forgotten(peer)) => drop(self.newest.remove(&(peer, Debtor::Them))),
            _ => {}
        }
        Ok(())
    }

    /// The records that restore the accounts, with the newest vouchers.
    pub(super) fn openings(&self) -> Vec<Content> {
        let mut records = self.accounts.openings();
        for record in &mut records {
            if let Content::Opening(opening) = record {
                opening.newest = self.newest.get(&(opening.peer, Debtor::Them)).cloned();
                opening.newest_given = self.newest.get(&(opening.peer, Debtor::Us)).cloned();
            }
        }
        records
    }

    /// Stops every change of the accounts, because the journal failed or is damaged.
    pub(super) fn halt(&mut self, reason: String) {
        self.accounts.halt(reason);
    }

    /// Applies an entry that is in the journal already, or that the caller writes to it.
    pub(super) fn apply(&mut self, entry: &Entry) -> Result<Applied, Wrong> {
        self.accounts.apply(entry)
    }

    /// Applies an entry and writes it to the journal as `content`. Returns `false`, and does
    /// neither, if the accounts refuse the entry.
    pub(super) fn record(&mut self, entry: &Entry, content: Content) -> bool {
        let is_applied = self.accounts.apply(entry).is_ok();
        if is_applied {
            self.store(content);
        }
        is_applied
    }

    /// Books the new total of the gifts to `debtor`, and writes it to the journal. `None` if it is
    /// no news, or if the accounts refuse it.
    pub(super) fn record_gift(
        &mut self,
        peer: PeerId,
        debtor: Debtor,
        total: Gift,
    ) -> Option<StoreId> {
        // A payment that is being written comes first in the journal, but is applied later here. If
        // the accounts had room for only one of the two, a replay would refuse the gift.
        let receiving = self.receiving.get(&peer).map(|it| &it.opened);
        let written = self.being_paid(&peer).into_iter().chain(receiving);
        let standing = self.accounts.standing(&peer);
        let sums = written
            .map(|payment| payment.voucher.cumulative)
            .chain([standing.given, standing.received]);
        if sums.map(|sum| sum.0).fold(0, u128::saturating_add) > limits::BALANCE_MAX {
            return None;
        }
        let applied = self.accounts.apply(&Entry::Gift(peer, debtor, total));
        let content = Content::Gift {
            peer,
            debtor,
            total,
        };
        (applied == Ok(Applied::Now)).then(|| self.store(content))
    }

    /// Takes what a chain says about all peers, and books the payments that are new.
    pub(super) fn on_backings(&mut self, backings: BTreeMap<PeerId, Backing>) {
        for (&peer, backing) in &backings {
            self.book(peer, backing);
        }
        self.driver.backings = backings;
    }

    /// Books what a vault has paid between us and a peer, unless that is done already.
    fn book(&mut self, peer: PeerId, backing: &Backing) {
        // A payment that is being written comes first in the journal, but is applied later here. It
        // may set off the debt, and a replay would then refuse this record. The chain reports
        // again.
        if self.is_paying(&peer) || self.is_receiving(&peer) {
            return;
        }
        if let Some(paid) = backing.unbooked(&self.accounts.standing(&peer)) {
            let content = Content::Settled {
                peer,
                by: paid.by,
                amount: paid.amount,
                reference: paid.transaction,
            };
            self.record(&Entry::Settled(peer, paid.by, paid.amount), content);
        }
    }

    /// The peer's balance and its credit, as far as they decide on service.
    pub(super) fn standing_and_credit(&self, peer: &PeerId) -> (Standing, Credit) {
        let mut standing = self.accounts.standing(peer);
        // Otherwise a peer could order work for what we owe it, and cash that debt too.
        let signed_away = self.driver.signed_away(peer, &standing);
        standing.reserved_by_us.0 = standing.reserved_by_us.0.saturating_add(signed_away.0);
        (standing, self.driver.credit(peer, &standing))
    }

    /// The same for one service, or for computing if that is `None`. Its limit is raised by all
    /// other debts that nothing covers, so that these do not count against it.
    pub(super) fn credit_for(&self, peer: &PeerId, service: Option<Service>) -> (Standing, Credit) {
        let (standing, mut credit) = self.standing_and_credit(peer);
        // Unpaid results are for computing. A debt that is signed away counts against every limit.
        let unbooked = match service {
            None => standing.reserved_by_us,
            Some(_) => self.driver.signed_away(peer, &standing),
        };
        let own = self.accounts.owed_for(peer, service);
        let others = [own, unbooked, standing.owed_by_us, credit.secured]
            .iter()
            .fold(standing.debt().0, |rest, part| rest.saturating_sub(part.0));
        credit.exposure_limit.0 = credit.exposure_limit.0.saturating_add(others);
        (standing, credit)
    }

    pub(super) fn cover(&self, peer: &PeerId) -> Credits {
        let (standing, _) = self.standing_and_credit(peer);
        Credits(self.assets(peer).0.saturating_sub(standing.debt().0))
    }

    /// Our debt to a peer, and its reserve for us in a vault.
    pub(super) fn assets(&self, peer: &PeerId) -> Credits {
        let (standing, _) = self.standing_and_credit(peer);
        let reserved = self.driver.backings.get(peer).map_or(0, |it| it.reserved.0);
        Credits(standing.owed_by_us.0.saturating_add(reserved))
    }

    /// The applicant, with what the accounts say about its history.
    pub(super) fn with_history(&self, applicant: Applicant) -> Applicant {
        let standing = self.accounts.standing(&applicant.peer);
        Applicant {
            has_history: standing.contributed() > Credits::default(),
            ..applicant
        }
    }

    /// Sets what we owe a payee beyond what the journal says: `unpaid`, and the payment that is
    /// being written.
    pub(super) fn set_owed_to(&mut self, payee: PeerId, unpaid: Credits) {
        let storing = self.being_paid(&payee).map(Opened::total);
        let owed = unpaid.0.saturating_add(storing.unwrap_or_default().0);
        self.accounts
            .set_under_way(payee, Debtor::Us, Credits(owed));
    }

    /// Adjusts what a client owes us beyond what the journal says, after one part of it changed
    /// from `before` to `after`.
    pub(super) fn update_stake(&mut self, client: PeerId, before: Credits, after: Credits) {
        if before != after {
            let stake = self
                .accounts
                .standing(&client)
                .reserved_by_us
                .0
                .saturating_add(after.0)
                .saturating_sub(before.0);
            self.accounts
                .set_under_way(client, Debtor::Them, Credits(stake));
        }
    }

    /// Has a payment signed and written to the journal, if there are receipts and the accounts
    /// accept it.
    pub(super) fn pay(&mut self, payee: PeerId, lane: Lane, receipts: Vec<Receipt>) {
        let named: Vec<(ReceiptId, Receipt)> = receipts
            .iter()
            .map(|receipt| {
                let id = statement::id(&Statement::Receipt(receipt.clone()));
                (ReceiptId(id), receipt.clone())
            })
            .collect();
        let totals = named
            .iter()
            .map(|(id, receipt)| (*id, receipt.total().unwrap_or_default()));
        let next = self.accounts.given(&payee, lane).0.with(totals);
        let Some(next) = next.ok().filter(|_| !named.is_empty()) else {
            return;
        };
        let voucher = Voucher {
            client: self.accounts.me(),
            payee,
            lane,
            cumulative: next.cumulative(),
            receipts_root: next.root(),
        };
        let opened = Opened {
            receipts: named,
            voucher,
        };
        if let Err(wrong) = self.accounts.check_payment(&opened) {
            return self.refuse(payee, wrong.into());
        }
        if !self.make_room_for(payee) {
            return self.refuse(payee, Wrong::Books(Refused::TooManyPeers).into());
        }
        let id = self.fresh_id();
        self.giving.insert(payee, Giving { id, opened });
        self.emit(Effect::Pay {
            id,
            receipts,
            voucher,
        });
    }

    /// Records that invalidated assignments of a worker are forfeited, so that a restart does not
    /// pay them.
    pub(super) fn forfeit(&mut self, payee: PeerId, job: JobId, void: &RangeSet) {
        let client = self.accounts.me();
        let tasks: Vec<_> = void.ranges().collect();
        let entry = Entry::Forfeited {
            job,
            client,
            payee,
            tasks: tasks.clone(),
        };
        let content = Content::Forfeited {
            job,
            client,
            payee,
            tasks,
        };
        // These assignments were never paid, so the accounts refuse this only if the journal has
        // failed.
        self.record(&entry, content);
    }

    /// Whether a payment to this payee is being written to the journal.
    pub(super) fn is_paying(&self, payee: &PeerId) -> bool {
        self.giving.contains_key(payee)
    }

    /// Whether the assignment of this worker at this task is paid, forfeited, or in a payment that
    /// is being written to the journal.
    pub(super) fn is_seat_taken(&self, worker: &PeerId, job: JobId, task: TaskIndex) -> bool {
        let is_named = |charge: &TaskCharge| {
            charge.job == job
                && charge
                    .tasks
                    .iter()
                    .any(|&(start, end)| (start..end).contains(&task))
        };
        let mut charges = self.being_paid(worker).into_iter().flat_map(Opened::tasks);
        charges.any(is_named) || self.accounts.is_seat_taken(worker, job, task)
    }

    /// The first unit of an agreement that `by` has not paid, not even in a payment that is being
    /// written to the journal.
    pub(super) fn next_unit(&self, agreement: &Agreement, by: Debtor) -> u64 {
        let Agreement { peer, service, id } = *agreement;
        let written = match by {
            Debtor::Us => self.being_paid(&peer),
            Debtor::Them => self.receiving.get(&peer).map(|receiving| &receiving.opened),
        };
        let usages = written.into_iter().flat_map(Opened::usages);
        usages
            .filter(|usage| Agreement::of(peer, usage) == *agreement)
            .map(|usage| usage.units.end)
            .fold(self.accounts.next_unit(&peer, by, service, id), u64::max)
    }

    /// The payment to this payee that is being written to the journal.
    fn being_paid(&self, payee: &PeerId) -> Option<&Opened> {
        self.giving.get(payee).map(|giving| &giving.opened)
    }

    /// The number of tasks that this payment pays for under a lease.
    pub(super) fn tasks_of(&self, payee: &PeerId, lease: &LeaseId) -> u64 {
        let charges = self.being_paid(payee).into_iter().flat_map(Opened::tasks);
        charges
            .filter(|charge| charge.lease == *lease)
            .map(TaskCharge::count)
            .sum()
    }

    /// Whether a payment for this job is being written to the journal.
    pub(super) fn is_paying_for(&self, job: &JobId) -> bool {
        let mut charges = self
            .giving
            .values()
            .flat_map(|giving| giving.opened.tasks());
        charges.any(|charge| charge.job == *job)
    }

    /// Returns the payment of ours that had this id, which is on disk now. The caller applies it.
    pub(super) fn on_paid(&mut self, id: StoreId) -> Option<Opened> {
        self.giving
            .extract_if(.., |_, giving| giving.id == id)
            .next()
            .map(|(_, giving)| giving.opened)
    }

    /// A payee acknowledges our voucher. Returns whether the accounts accept that.
    pub(super) fn on_ack(&mut self, from: PeerId, ack: &PaymentAck, sealed: Bytes) -> bool {
        if ack.payee != from {
            self.refuse(from, Refusal::Sender);
            return false;
        }
        match self.accounts.apply(&Entry::Acknowledged(*ack)) {
            Ok(Applied::Now) => {
                self.store(Content::Acknowledged(sealed));
            }
            Ok(Applied::Before) => {}
            Err(wrong) => {
                self.refuse(from, wrong.into());
                return false;
            }
        }
        true
    }

    /// Has a client's payment written to the journal. If its channel has to catch up with it,
    /// `missing` is what it adds beyond its receipts.
    pub(super) fn receive(&mut self, payment: Payment, opened: Opened, missing: Option<Credits>) {
        let voucher = payment.voucher.clone();
        let id = self.store(match missing {
            Some(_) => Content::CaughtUp(payment),
            None => Content::Received(payment),
        });
        self.receiving.insert(
            opened.voucher.client,
            Receiving {
                id,
                opened,
                voucher,
                missing,
            },
        );
    }

    /// Whether a payment of this client is being written to the journal.
    pub(super) fn is_receiving(&self, client: &PeerId) -> bool {
        self.receiving.contains_key(client)
    }

    /// Applies the payment to us that had this id, which is on disk now, and returns it. `None` if
    /// the id belongs to another record, or if the accounts refuse the payment.
    pub(super) fn on_received(&mut self, id: StoreId) -> Option<Opened> {
        let (client, receiving) = self
            .receiving
            .extract_if(.., |_, receiving| receiving.id == id)
            .next()?;
        let Receiving {
            opened,
            voucher,
            missing,
            ..
        } = receiving;
        let entry = match missing {
            Some(_) => Entry::CaughtUp(opened.clone()),
            None => Entry::Received(opened.clone()),
        };
        if let Err(wrong) = self.accounts.apply(&entry) {
            self.refuse(client, wrong.into());
            return None;
        }
        if let Some(missing) = missing {
            self.emit(Effect::Notify(Event::CaughtUp { client, missing }));
        }
        self.set_newest(&opened.voucher, voucher);
        Some(opened)
    }

    /// Acknowledges a payment to its client.
    pub(super) fn acknowledge(&mut self, opened: &Opened) {
        let voucher = VoucherId(statement::id(&Statement::Voucher(opened.voucher)));
        let Voucher {
            client,
            payee,
            lane,
            cumulative,
            ..
        } = opened.voucher;
        self.emit(Effect::AckPayment(PaymentAck {
            voucher,
            client,
            payee,
            lane,
            cumulative,
        }));
    }

    /// Keeps a voucher, by us or to us, that the accounts have just taken.
    pub(super) fn set_newest(&mut self, voucher: &Voucher, sealed: Bytes) {
        let with = if voucher.client == self.accounts.me() {
            (voucher.payee, Debtor::Us)
        } else {
            (voucher.client, Debtor::Them)
        };
        self.newest.insert(with, sealed);
    }

    /// Shows a peer the newest voucher between us that `by` has signed.
    pub(super) fn show_newest(&mut self, to: PeerId, by: Debtor) {
        if let Some(voucher) = self.newest.get(&(to, by)) {
            let statements = alloc::vec![voucher.clone()];
            self.emit(Effect::Send { to, statements });
        }
    }

    /// Makes sure that `peer` can have an account. Returns whether it can.
    ///
    /// If there are as many accounts as allowed, this closes that of the client that has been idle
    /// longest. Its debt is written off. That debt is never more than we trust an unknown name
    /// with, so an attacker gains nothing by pushing others out.
    pub(super) fn make_room_for(&mut self, peer: PeerId) -> bool {
        let entering = self.receiving.len() + self.giving.len();
        if self.accounts.has_room_for(&peer, entering) {
            return true;
        }
        let waived = self.driver.credit.exposure_limit(&Standing::default());
        let is_paying = |client: &PeerId| self.receiving.contains_key(client);
        let Some((idle, amount)) = self.accounts.idlest(waived, is_paying) else {
            return false;
        };
        // An account can only be closed without debts.
        if amount > Credits::default() {
            let content = Content::WrittenOff { peer: idle, amount };
            self.record(&Entry::WrittenOff(idle, amount), content);
        }
        let is_closed = self.record(&Entry::Forgotten(idle), Content::Forgotten(idle));
        if is_closed {
            self.newest.remove(&(idle, Debtor::Them));
        }
        is_closed
    }

    /// Rejects a payment, and reports why.
    pub(super) fn refuse(&mut self, peer: PeerId, why: Refusal) {
        self.emit(Effect::Notify(Event::Refused { peer, why }));
    }

    /// Sends a peer a notice about our accounts with it.
    pub(super) fn tell(&mut self, to: PeerId, notice: impl Into<Message>) {
        let message = Box::new(notice.into());
        self.emit(Effect::Tell { to, message });
    }

    /// Writes a record to the journal.
    pub(super) fn store(&mut self, content: Content) -> StoreId {
        let id = self.fresh_id();
        self.emit(Effect::Store { id, content });
        id
    }

    fn fresh_id(&mut self) -> StoreId {
        self.next_id += 1;
        StoreId(self.next_id)
    }

    pub(super) fn emit(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// Takes out all effects, in order.
    pub(super) fn take_effects(&mut self) -> Vec<Effect> {
        core::mem::take(&mut self.effects)
    }
}
