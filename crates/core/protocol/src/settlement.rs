//! Payments between peers: what is due, and which record must be on disk before anybody relies on
//! it. specs/protocol/settlement.md.
//!
//! This module neither signs anything nor opens a file nor knows the time: its effects say what to
//! sign and what to store. [`State`] composes machines that each have a file of their own, and
//! carries values between them:
//!
//! | file | what it knows |
//! | --- | --- |
//! | `bookkeeper.rs` | the accounts, and payments that are being written to the journal |
//! | `granted.rs` | as a client: what is due under the leases that it has granted |
//! | `outgoing.rs` | as a client: payments that are not acknowledged yet |
//! | `shown.rs` | as a client: whether payees hold what its journal says, or one side was restored |
//! | `spent.rs` | as a client: what its jobs have cost |
//! | `worker.rs` | as a worker: what is unpaid, and which payments match its results |
//! | `priority.rs` | as a worker: whom it serves without payment, and how far credit goes |
//! | `gifts.rs` | as a worker or a project: which work leaves no debt |
//! | `debt_limits.rs` | on both sides: who has reached a limit of debt |
//! | `meters.rs` | as the payee or the client of a service: what was served, billed and paid |

mod agreement;
mod bookkeeper;
mod config;
mod debt_limits;
mod effect;
mod gifts;
mod granted;
mod meters;
mod outgoing;
mod priority;
mod shown;
mod spent;
mod worker;

pub use agreement::Agreement;
pub use config::SettlementConfig;
pub use debt_limits::DebtLimits;
pub use effect::{Effect, Event, Overbilled, Refusal, StoreId};
pub use meters::{Meters, Paid, PurchaseTerms, SaleTerms, Turnover};
pub use worker::{Begin, first_cost};

use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};
use bookkeeper::Bookkeeper;
use core::time::Duration;
use gifts::Gifts;
use granted::Granted;
use outgoing::{Outgoing, Sent};
use pocketmesh_ledger::{
    Accounts, Entry, Record,
    driver::{Backing, Embedded},
    payment_batches::{AuditBatchId, Payer, Row, Terms},
    priority::{Allowances, Applicant, Owner, Priority, Unpaid},
    record::{Content, Debtor, Open, Payment, Unreadable},
};
use pocketmesh_types::{
    Bytes, Credits, Fuel, Instant, JobId, LeaseId, PeerId, Statement, Tariff, TaskIndex, limits,
};
use pocketmesh_wire::message;
use priority::Priorities;
use shown::Shown;
use spent::Spent;
use worker::Worker;

/// All payments of one peer, in both directions.
///
/// # How it is driven
///
/// Other machines report what they did: the requester's side calls
/// [`on_granted`](Self::on_granted), [`on_delivered`](Self::on_delivered),
/// [`on_accepted`](Self::on_accepted) and so on; the worker's side calls
/// [`on_taken`](Self::on_taken), [`on_begin`](Self::on_begin) and [`on_claimed`](Self::on_claimed).
/// A service opens its agreements with [`sell`](Self::sell) and [`buy`](Self::buy), and reports to
/// the [`Meters`].
/// Messages of other peers arrive through [`on_statements`](Self::on_statements).
/// [`take_effects`](Self::take_effects) then pays what has become due, and returns what the caller
/// has to do.
///
/// # The way of a payment
///
/// ```text
/// client                                              worker
/// results due → receipts, voucher
/// Pay  → on disk → on_paid
///                  Send                     →         on_statements: check against deliveries
///                                                     Store → on disk → on_stored
/// on_statements                             ←         AckPayment
/// ```
///
/// Each side writes a payment to its journal before it relies on it. One payment to each payee is
/// on its way at a time. The client resends it until the payee acknowledges it.
///
/// # What it never does
///
/// It never pays an assignment or a unit twice. Unless a job is stopped, it pays for no result
/// before the audits drawn with it have agreed. It never executes more than one payment batch and
/// the reserve without being paid. If the journal fails, it makes and accepts no more payments
/// ([`on_journal_failed`](Self::on_journal_failed)).
#[derive(Debug)]
pub struct State {
    bookkeeper: Bookkeeper,
    granted: Granted,
    outgoing: Outgoing,
    shown: Shown,
    spent: Spent,
    worker: Worker,
    priorities: Priorities,
    meters: Meters,
    gifts: Gifts,
    debt_limits: DebtLimits,
}

impl State {
    /// The state of a peer without any accounts.
    pub fn new(me: PeerId, driver: Embedded, unpaid: Unpaid, allowances: Allowances) -> Self {
        Self {
            bookkeeper: Bookkeeper::new(me, driver),
            granted: Granted::default(),
            outgoing: Outgoing::default(),
            shown: Shown::default(),
            spent: Spent::default(),
            worker: Worker::default(),
            priorities: Priorities::new(unpaid, allowances),
            meters: Meters::default(),
            gifts: Gifts::default(),
            debt_limits: DebtLimits::default(),
        }
    }

    /// Takes what a chain says about all peers, and books the payments that are new.
    pub fn on_backings(&mut self, backings: BTreeMap<PeerId, Backing>) {
        self.bookkeeper.on_backings(backings);
        self.review_all_limits();
    }

    /// The accounts, for reading.
    pub fn accounts(&self) -> &Accounts {
        self.bookkeeper.accounts()
    }

    /// Pays what has become due, and returns the effects since the last call.
    #[must_use]
    pub fn take_effects(&mut self, now: Instant) -> Vec<Effect> {
        if self.accounts().halted().is_none() {
            self.settle(now);
        }
        self.bookkeeper.take_effects()
    }

    /// Pays everybody to whom something is due, and closes jobs that have ended and are fully paid.
    fn settle(&mut self, now: Instant) {
        let me = self.accounts().me();
        let mut unsettled = self.granted.take_unsettled();
        unsettled.append(&mut self.meters.take_unsettled());
        for worker in unsettled {
            let lost = self.shown.take_lost(&self.bookkeeper, &worker);
            if lost.is_some() {
                // A voucher that we have lost may pay these debts. They go first, or else a crash
                // could leave them in a journal that agrees with the payee.
                self.granted.invalidate_inherited(worker);
            }
            for (job, void) in self.granted.take_invalidated(worker) {
                self.bookkeeper.forfeit(worker, job, &void);
            }
            if let Some(lost) = lost {
                lost.book(&mut self.bookkeeper, &mut self.outgoing);
            }
            // One payment to each payee is on its way at a time.
            if !self.bookkeeper.is_paying(&worker) && !self.outgoing.is_paying(&worker) {
                let lane = self.outgoing.lane(&worker);
                let mut receipts = self.granted.take_due(me, worker, lane);
                let room = limits::RECEIPTS_PER_VOUCHER_MAX - receipts.len();
                receipts.extend(
                    self.meters
                        .take_due(&self.bookkeeper, worker, lane, room, now),
                );
                self.bookkeeper.pay(worker, lane, receipts);
            }
            let unpaid = self.granted.owed_to(&worker);
            self.bookkeeper.set_owed_to(worker, unpaid);
        }
        for job in self.granted.close_paid_jobs(&self.bookkeeper) {
            self.spent.on_closed(job);
            self.bookkeeper
                .record(&Entry::Closed(job), Content::Closed(job));
        }
    }

    /// Replays one record of the journal. Call this for all records in order, at the start.
    pub fn restore(&mut self, record: &Record, open: &impl Open) -> Result<(), Refusal> {
        let entry = record.open(open)?;
        self.bookkeeper.restore(&record.content, &entry)?;
        self.granted.restore(&entry);
        self.spent.restore(&entry);
        self.outgoing.restore(&record.content, &entry, open)?;
        Ok(())
    }

    /// The journal is replayed. The leases that are known by now are from before this start.
    pub fn on_resumed(&mut self) {
        self.granted.on_resumed();
    }

    /// The records that replace all earlier ones. They describe the accounts, and payments for
    /// `jobs` but for no other jobs.
    ///
    /// Call this only on a state that [`restore`](State::restore) alone has filled. Anything that
    /// is still being written to the journal would be missing.
    pub fn checkpoint(&self, jobs: &BTreeSet<JobId>) -> Vec<Content> {
        let mut records = self.bookkeeper.openings();
        self.outgoing.add_unacknowledged(&mut records);
        records.extend(self.spent.records(jobs));
        records
    }

    /// Stops all payments, because the journal failed or is damaged. Everything else goes on.
    pub fn on_journal_failed(&mut self, reason: String) {
        self.bookkeeper.halt(reason);
    }

    /// Resends the payment that a reconnected peer may have missed. Returns whether there is one.
    ///
    /// The peer also gets to see the newest voucher of each direction, in case it was restored from
    /// a backup. Ours goes first, because it sets the other off. Our gifts and limits follow.
    pub fn on_connected(&mut self, peer: PeerId) -> bool {
        let is_resent = self.outgoing.on_connected(&mut self.bookkeeper, peer);
        if !is_resent {
            self.bookkeeper.show_newest(peer, Debtor::Us);
        }
        self.bookkeeper.show_newest(peer, Debtor::Them);
        if self.priorities.is_project(&peer) || self.gifts.is_for_all() {
            self.gifts.forgive(&mut self.bookkeeper, peer);
        }
        self.gifts.tell(&mut self.bookkeeper, peer);
        self.debt_limits.on_connected(&peer);
        self.review_limits(peer);
        is_resent
    }

    /// The connection to a peer has ended.
    pub fn on_disconnected(&mut self, peer: PeerId) {
        self.debt_limits.on_disconnected(&peer);
    }

    /// Handles the statements in a message from another peer. Their number and length were already
    /// checked.
    pub fn on_statements(
        &mut self,
        from: PeerId,
        mut statements: Vec<Bytes>,
        now: Instant,
        open: &impl Open,
    ) {
        // specs/protocol/settlement.md §2: the last statement says what the message is. It is an
        // acknowledgement, our own voucher shown to us, or a client's voucher after any receipts
        // that it pays.
        let Some(last) = statements.pop() else { return };
        match open.open(&last).map(|signed| signed.statement) {
            Ok(Statement::PaymentAck(ack)) if statements.is_empty() => {
                if self.bookkeeper.on_ack(from, &ack, last) {
                    self.outgoing.on_ack(&ack);
                    self.granted.mark_unsettled(from);
                }
            }
            Ok(Statement::Voucher(voucher))
                if statements.is_empty() && voucher.client == self.accounts().me() =>
            {
                if voucher.payee == from {
                    self.shown.insert(voucher, last);
                    self.granted.mark_unsettled(from);
                }
            }
            Ok(Statement::Voucher(_)) => {
                let payment = Payment {
                    receipts: statements,
                    voucher: last,
                };
                self.worker.on_payment(
                    &mut self.bookkeeper,
                    &self.meters,
                    from,
                    payment,
                    now,
                    open,
                );
            }
            Ok(_) => self.bookkeeper.refuse(from, Refusal::Sender),
            Err(reason) => self.bookkeeper.refuse(
                from,
                Unreadable::Statement {
                    what: "statement",
                    at: statements.len(),
                    reason,
                }
                .into(),
            ),
        }
    }

    /// A worker says what it has given us.
    pub fn on_gift(&mut self, from: PeerId, notice: message::Gift) {
        self.gifts.on_notice(&mut self.bookkeeper, from, notice);
    }

    /// A payee says which of its limits of debt we have reached.
    pub fn on_debt_limits(&mut self, from: PeerId, notice: message::DebtLimits) {
        self.debt_limits.on_notice(&self.bookkeeper, from, notice);
    }

    /// The limits of debt that are reached, in both directions.
    pub fn debt_limits(&self) -> &DebtLimits {
        &self.debt_limits
    }

    fn review_limits(&mut self, client: PeerId) {
        let unpaid = self.worker.unpaid_fuel(&client);
        let reached = self.priorities.reached(&self.bookkeeper, &client, unpaid);
        self.debt_limits
            .update(&mut self.bookkeeper, client, reached);
    }

    /// Something has changed that may lift limits without a payment.
    fn review_all_limits(&mut self) {
        for client in self.debt_limits.clients() {
            self.review_limits(client);
        }
    }

    /// Whether a payee has shown a voucher that our journal lacks, and that is not booked yet.
    pub fn is_behind(&self, payee: &PeerId) -> bool {
        self.shown.is_lost(self.accounts(), payee)
    }

    /// A payment that [`Effect::Pay`] asked for is signed and on disk. Now it may leave.
    /// Returns its payee, if it does.
    pub fn on_paid(&mut self, id: StoreId, payment: Payment) -> Option<PeerId> {
        let opened = self.bookkeeper.on_paid(id)?;
        let voucher = opened.voucher;
        let payee = voucher.payee;
        let sealed = payment.voucher.clone();
        let sent = Sent::new(payment, &opened);
        self.spent.on_paid(&opened);
        opened.usages().for_each(|usage| self.meters.on_paid(usage));
        if let Err(wrong) = self.bookkeeper.apply(&Entry::Paid(opened)) {
            self.bookkeeper.refuse(payee, wrong.into());
            return None;
        }
        self.bookkeeper.set_newest(&voucher, sealed);
        self.outgoing.send(&mut self.bookkeeper, sent);
        self.granted.mark_unsettled(payee);
        self.review_limits(payee);
        Some(payee)
    }

    /// A record that [`Effect::Store`] asked for is on disk. If it is a payment to us, we can rely
    /// on it now. Returns the bills that it pays.
    pub fn on_stored(&mut self, id: StoreId) -> Vec<Paid> {
        self.gifts.on_stored(&mut self.bookkeeper, id);
        let Some(opened) = self.bookkeeper.on_received(id) else {
            return Vec::new();
        };
        self.worker.on_received(&mut self.bookkeeper, &opened);
        let client = opened.voucher.client;
        let is_project = self.priorities.is_project(&client);
        self.gifts
            .on_received(&mut self.bookkeeper, &opened, is_project);
        self.review_limits(client);
        if self.shown.is_waiting(&client) {
            self.granted.mark_unsettled(client);
        }
        let paid = opened.usages().filter_map(|usage| {
            Some(Paid {
                agreement: Agreement::of(client, usage),
                units: self.meters.on_received(client, usage)?,
                is_trusted: self
                    .priorities
                    .trusts(&self.bookkeeper, &client, usage.service),
            })
        });
        paid.collect()
    }

    /// Opens the meter of an agreement under which we serve, unless it is open.
    pub fn sell(&mut self, agreement: Agreement, terms: SaleTerms) {
        let next = self.bookkeeper.next_unit(&agreement, Debtor::Them);
        self.meters.sell(agreement, terms, next);
    }

    /// Opens the meter of an agreement under which we pay, unless it is open.
    pub fn buy(&mut self, agreement: Agreement, terms: PurchaseTerms) {
        let next = self.bookkeeper.next_unit(&agreement, Debtor::Us);
        self.meters.buy(agreement, terms, next);
    }

    /// What a client can pay without any trust: our debt to it, and its whole reserve in a vault.
    pub fn cover(&self, client: &PeerId) -> Credits {
        self.bookkeeper.cover(client)
    }

    /// The part of a client's debt that these pay.
    pub fn covered(&self, client: &PeerId) -> Credits {
        self.bookkeeper
            .assets(client)
            .min(self.accounts().standing(client).owes_us)
    }

    /// The meters, for reading.
    pub fn meters(&self) -> &Meters {
        &self.meters
    }

    /// The meters, for a service that reports to them.
    pub fn meters_mut(&mut self) -> &mut Meters {
        &mut self.meters
    }

    /// Resends unacknowledged payments to connected payees: after one interval, then after two,
    /// four and so on. Returns whether any payment will be resent later.
    pub fn retransmit(&mut self, is_here: impl Fn(&PeerId) -> bool) -> bool {
        self.outgoing.retransmit(&mut self.bookkeeper, is_here)
    }

    /// Registers a lease that we grant.
    pub fn on_granted(
        &mut self,
        lease: LeaseId,
        job: JobId,
        worker: PeerId,
        tariff: Tariff,
        fee: Credits,
        terms: Terms,
    ) {
        self.granted
            .on_granted(lease, job, worker, tariff, fee, terms);
    }

    /// Registers a result that was delivered and belongs to an audit batch. Its record reaches the
    /// disk before the payment for it.
    pub fn on_delivered(&mut self, lease: &LeaseId, window: AuditBatchId, row: Row) {
        self.granted
            .on_delivered(&self.bookkeeper, lease, window, row);
    }

    /// Registers a result that is final, or an audit that has agreed. It is due at once.
    pub fn on_accepted(&mut self, lease: &LeaseId, row: Row) {
        let accept = |payer: &mut Payer| payer.accept(row);
        self.granted.take_row(&self.bookkeeper, lease, row, accept);
    }

    /// Registers a result that was claimed beside another worker's before the restart. The journal
    /// does not say which audits it waited for, so it waits for all of them: for the end of its job.
    pub fn on_beside(&mut self, lease: &LeaseId, row: Row) {
        let defer = |payer: &mut Payer| payer.defer(row);
        self.granted.take_row(&self.bookkeeper, lease, row, defer);
    }

    /// Results of an audit batch were drawn for audits. If `is_closed`, the audit batch accepts no
    /// more results.
    pub fn on_drawn(
        &mut self,
        job: JobId,
        worker: PeerId,
        window: AuditBatchId,
        audits: &[TaskIndex],
        is_closed: bool,
    ) {
        self.granted.change(job, Some(worker), |payer| {
            payer.on_drawn(window, audits.iter().copied(), is_closed)
        });
    }

    /// An audit agreed with a result in an audit batch.
    pub fn on_agreed(&mut self, job: JobId, worker: PeerId, window: AuditBatchId, task: TaskIndex) {
        self.granted
            .change(job, Some(worker), |payer| payer.on_agreed(window, task));
    }

    /// An audit batch became final.
    pub fn on_final(&mut self, job: JobId, worker: PeerId, window: AuditBatchId) {
        self.granted
            .change(job, Some(worker), |payer| payer.on_final(window));
    }

    /// The job was stopped. Everything delivered becomes due.
    pub fn on_stopped(&mut self, job: JobId) {
        self.granted.change(job, None, Payer::on_stopped);
    }

    /// No more results are expected under this lease for now. What is due is paid, even if it is
    /// less than a payment batch.
    pub fn on_pause(&mut self, lease: &LeaseId) {
        self.granted.on_pause(lease);
    }

    /// A claim of this worker was refuted. It forfeits everything that is neither final nor paid.
    pub fn on_invalidated(&mut self, job: JobId, worker: PeerId) {
        self.granted.on_invalidated(job, worker);
    }

    /// Nothing more will be delivered for a job. It is closed once everything due is paid.
    pub fn on_job_over(&mut self, job: JobId) {
        let is_closed = self.accounts().is_closed(&job);
        self.granted.on_job_over(job, is_closed);
    }

    /// Forgets one of our own jobs.
    pub fn forget_job(&mut self, job: &JobId) {
        self.spent.forget_job(job);
    }

    /// What one of our own jobs has cost so far, paid or due, with the fees of its leases.
    pub fn cost_of(&self, job: &JobId) -> Credits {
        self.granted.cost_of(job)
    }

    /// What we have paid for one of our own jobs, in atto-credits.
    pub fn paid_for(&self, job: &JobId) -> Credits {
        self.spent.paid_for(job)
    }

    /// Whether everything due for one of our own jobs is paid, and nothing more can become due.
    pub fn is_settled(&self, job: &JobId) -> bool {
        self.spent.is_settled(job)
    }

    /// Whether a payment for one of our own jobs that has ended is on its way into the journal, or
    /// due to a worker for which `is_here` holds and which acknowledges payments. Others are paid
    /// when they return, which may be never.
    pub fn pays_soon(&self, job: &JobId, is_here: impl Fn(&PeerId) -> bool) -> bool {
        let answers = |worker| is_here(worker) && !self.outgoing.is_overdue(worker);
        self.bookkeeper.is_paying_for(job) || self.granted.unpaid_workers(job).any(answers)
    }

    /// The unpaid fee of a lease.
    pub fn fee_due(&self, lease: &LeaseId) -> Credits {
        self.granted.fee_due(lease)
    }

    /// The number of delivered results under a lease for which the worker has not acknowledged a
    /// payment.
    pub fn unpaid(&self, lease: &LeaseId) -> usize {
        let Some((worker, unpaid)) = self.granted.unpaid(lease) else {
            return 0;
        };
        let under_way =
            self.bookkeeper.tasks_of(&worker, lease) + self.outgoing.tasks_of(&worker, lease);
        unpaid + usize::try_from(under_way).unwrap_or(usize::MAX)
    }

    /// The most expensive result under a lease so far, as the fuel that costs the same.
    pub fn costliest(&self, lease: &LeaseId) -> Option<Fuel> {
        self.granted.costliest(lease)
    }

    /// Registers a lease that we accept, whose tasks burn at most `fuel_max` each. Returns whether
    /// its terms are fair; if not, nothing is registered.
    pub fn on_taken(
        &mut self,
        lease: LeaseId,
        applicant: Applicant,
        tariff: Tariff,
        terms: Terms,
        fuel_max: Fuel,
    ) -> bool {
        if self.priorities.is_project(&applicant.peer) {
            self.gifts.on_taken(lease);
        }
        let bookkeeper = &mut self.bookkeeper;
        self.worker
            .on_taken(bookkeeper, lease, applicant, tariff, terms, fuel_max)
    }

    /// Asks whether a task may begin under a lease. It may not while one payment batch and the
    /// reserve are unpaid, nor beyond what we do for this client without payment.
    pub fn on_begin(&mut self, lease: &LeaseId, task: TaskIndex, now: Instant) -> Begin {
        self.worker
            .on_begin(&mut self.priorities, &self.bookkeeper, lease, task, now)
    }

    /// Whether another execution may begin under this lease without a further payment.
    pub fn may_begin(&self, lease: &LeaseId) -> bool {
        self.worker.may_begin(lease)
    }

    /// Since when a lease has been waiting for a payment.
    pub fn waits_since(&self, lease: &LeaseId) -> Option<Instant> {
        self.worker.waits_since(lease)
    }

    /// An execution produced no outcome, or its task was handed back.
    pub fn on_abandoned(&mut self, lease: &LeaseId, task: TaskIndex) {
        self.worker.on_abandoned(lease, task);
    }

    /// A task of a client has taken this much processor time. That counts if it is a gift.
    pub fn on_executed(&mut self, client: PeerId, took: Duration) {
        if self.priorities.is_project(&client) || self.gifts.is_for_all() {
            self.gifts.on_executed(client, took);
        }
    }

    /// The outcome of a task was claimed. Corrects what its execution has drawn from the allowance.
    pub fn on_claimed(&mut self, lease: &LeaseId, row: Row, now: Instant) {
        self.worker
            .on_claimed(&mut self.priorities, &mut self.bookkeeper, lease, row, now);
    }

    /// A lease that we work under has ended. Only the sum of its unpaid results is kept.
    pub fn on_lease_over(&mut self, lease: &LeaseId) {
        self.worker.on_lease_over(&mut self.bookkeeper, lease);
    }

    /// The cost of unpaid work that we have done for a client, in atto-credits.
    pub fn at_stake_with(&self, client: &PeerId) -> Credits {
        self.accounts().standing(client).reserved_by_us
    }

    /// What backs work of this cost for a peer; `None` if we refuse it. Work that we have done
    /// for the peer and that is unpaid counts as its debt.
    ///
    /// This draws the cost from the peer's allowance. [`would_serve`](Self::would_serve) does not.
    pub fn priority(
        &mut self,
        applicant: Applicant,
        cost: Credits,
        now: Instant,
    ) -> Option<Priority> {
        self.priorities
            .priority(&self.bookkeeper, applicant, cost, now)
    }

    /// The same as [`priority`](Self::priority), but without drawing from the allowance.
    pub fn would_serve(
        &self,
        applicant: Applicant,
        cost: Credits,
        now: Instant,
    ) -> Option<Priority> {
        self.priorities
            .would_serve(&self.bookkeeper, applicant, cost, now)
    }

    /// Whether the tasks of a client go before those of strangers now.
    pub fn has_precedence(&self, client: &PeerId) -> bool {
        let unpaid = self.worker.unpaid_fuel(client);
        self.priorities
            .has_precedence(&self.bookkeeper, client, unpaid)
    }

    /// Changes how peers without credit are served.
    pub fn set_unpaid(&mut self, unpaid: Unpaid) {
        self.priorities.set_unpaid(unpaid);
        self.review_all_limits();
    }

    /// Changes whose tasks are gifts. The debt of a project is forgiven when it is connected, for
    /// which `is_here` holds.
    pub fn set_projects(&mut self, projects: BTreeSet<PeerId>, is_here: impl Fn(&PeerId) -> bool) {
        for &project in projects.iter().filter(|project| is_here(project)) {
            self.gifts.forgive(&mut self.bookkeeper, project);
        }
        self.priorities.set_projects(projects);
        self.review_all_limits();
    }

    /// Changes whether all that this device does for others is a gift.
    pub fn set_giving(&mut self, is_giving: bool) {
        self.gifts.set_for_all(is_giving);
    }

    /// Whether it is.
    pub fn is_giving(&self) -> bool {
        self.gifts.is_for_all()
    }

    /// Whether a peer is no project, has never worked for us, and has no credit with us.
    pub fn is_stranger(&self, peer: &PeerId) -> bool {
        self.priorities.is_stranger(&self.bookkeeper, peer)
    }

    /// The owner to whom work for a peer is attributed.
    pub fn owner(&self, applicant: Applicant) -> Owner {
        self.priorities.owner(&self.bookkeeper, applicant)
    }
}
