//! What we owe as a client: the leases that we have granted, and what is due under each.
//!
//! [`State`](super::State) describes the functions that it calls here under the same names.

use super::bookkeeper::Bookkeeper;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_ledger::{
    payment_batches::{AuditBatchId, Payer, PaymentBatch, Row, Terms},
    record::Entry,
};
use pocketmesh_types::{
    Charge, Credits, Fuel, JobId, Lane, LeaseId, PeerId, RangeSet, Receipt, Tariff, TaskCharge,
    TaskIndex, limits,
};

/// Everything that has become due to workers, or may become due, until their jobs are closed.
#[derive(Debug, Default)]
pub(super) struct Granted {
    leases: BTreeMap<LeaseId, Paying>,
    /// What our unfinished jobs have cost, paid or due.
    costs: BTreeMap<JobId, Credits>,
    /// Workers to whom something may have become due.
    unsettled: BTreeSet<PeerId>,
    /// Our own jobs that have ended and still have payments due.
    closing: BTreeSet<JobId>,
}

/// A lease that we have granted.
#[derive(Debug)]
struct Paying {
    job: JobId,
    worker: PeerId,
    tariff: Tariff,
    /// The part of the fee that is still unpaid. The first receipt pays it.
    fee: Credits,
    payer: Payer,
    /// Invalidated assignments that the journal does not yet record as forfeited.
    void: BTreeSet<TaskIndex>,
    /// Whether it was granted before this start.
    is_inherited: bool,
}

/// The leases of a job, either of one worker or of all.
fn of_job(
    leases: &mut BTreeMap<LeaseId, Paying>,
    job: JobId,
    worker: Option<PeerId>,
) -> impl Iterator<Item = &mut Paying> {
    leases.values_mut().filter(move |paying| {
        paying.job == job && worker.is_none_or(|worker| paying.worker == worker)
    })
}

impl Granted {
    pub(super) fn on_granted(
        &mut self,
        lease: LeaseId,
        job: JobId,
        worker: PeerId,
        tariff: Tariff,
        fee: Credits,
        terms: Terms,
    ) {
        let paying = || Paying {
            job,
            worker,
            tariff,
            fee,
            payer: Payer::new(terms, tariff),
            void: BTreeSet::new(),
            is_inherited: false,
        };
        self.leases.entry(lease).or_insert_with(paying);
    }

    pub(super) fn on_delivered(
        &mut self,
        bookkeeper: &Bookkeeper,
        lease: &LeaseId,
        window: AuditBatchId,
        row: Row,
    ) {
        // The audit batch counts even if the assignment is paid. After a checkpoint, all its
        // assignments may be.
        if let Some(paying) = self.leases.get_mut(lease) {
            paying.payer.open(window);
        }
        self.take_row(bookkeeper, lease, row, |payer| payer.deliver(window, row));
    }

    /// Registers a result unless its assignment is already known. So an assignment is paid once,
    /// even if its result is accepted in two ways or under two leases.
    pub(super) fn take_row(
        &mut self,
        bookkeeper: &Bookkeeper,
        lease: &LeaseId,
        row: Row,
        take: impl FnOnce(&mut Payer) -> bool,
    ) {
        let Some(&Paying { job, worker, .. }) = self.leases.get(lease) else {
            return;
        };
        let is_due_or_void = |paying: &Paying| {
            paying.worker == worker
                && paying.job == job
                && (paying.void.contains(&row.task) || paying.payer.has(row.task))
        };
        if bookkeeper.is_seat_taken(&worker, job, row.task)
            || self.leases.values().any(is_due_or_void)
        {
            return;
        }
        if let Some(paying) = self.leases.get_mut(lease)
            && take(&mut paying.payer)
        {
            let cost = paying.tariff.bound(row.work());
            self.unsettled.insert(worker);
            self.add_cost(job, cost);
        }
    }

    /// Applies a change to the leases of a job, either of one worker or of all.
    pub(super) fn change(
        &mut self,
        job: JobId,
        worker: Option<PeerId>,
        mut change: impl FnMut(&mut Payer),
    ) {
        for paying in of_job(&mut self.leases, job, worker) {
            change(&mut paying.payer);
            self.unsettled.insert(paying.worker);
        }
    }

    pub(super) fn on_pause(&mut self, lease: &LeaseId) {
        if let Some(paying) = self.leases.get_mut(lease) {
            paying.payer.flush();
            self.unsettled.insert(paying.worker);
        }
    }

    pub(super) fn on_invalidated(&mut self, job: JobId, worker: PeerId) {
        let mut void = Credits::default();
        for paying in of_job(&mut self.leases, job, Some(worker)) {
            for row in paying.payer.on_invalidated() {
                void = Credits(void.0.saturating_add(paying.tariff.bound(row.work()).0));
                paying.void.insert(row.task);
            }
        }
        self.subtract_cost(job, void);
        self.unsettled.insert(worker);
    }

    pub(super) fn on_resumed(&mut self) {
        for paying in self.leases.values_mut() {
            paying.is_inherited = true;
        }
    }

    /// Invalidates all that the journal said we owe a worker when this peer started.
    pub(super) fn invalidate_inherited(&mut self, worker: PeerId) {
        let leases = self.leases.values_mut();
        for paying in leases.filter(|paying| paying.worker == worker && paying.is_inherited) {
            for row in paying.payer.on_taken(&[(0, TaskIndex::MAX)]) {
                paying.void.insert(row.task);
                if let Some(cost) = self.costs.get_mut(&paying.job) {
                    cost.0 = cost.0.saturating_sub(paying.tariff.bound(row.work()).0);
                }
            }
        }
    }

    /// Nothing more will be delivered for a job. `is_closed` says whether the journal has closed it
    /// already.
    pub(super) fn on_job_over(&mut self, job: JobId, is_closed: bool) {
        self.change(job, None, Payer::on_stopped);
        if is_closed {
            self.leases.retain(|_, paying| paying.job != job);
        } else {
            self.closing.insert(job);
        }
    }

    pub(super) fn cost_of(&self, job: &JobId) -> Credits {
        let leases = self.leases.values().filter(|paying| paying.job == *job);
        let cost = self.costs.get(job).copied().unwrap_or_default();
        Credits(leases.fold(cost.0, |sum, paying| sum.saturating_add(paying.fee.0)))
    }

    fn add_cost(&mut self, job: JobId, cost: Credits) {
        let sum = self.costs.entry(job).or_default();
        *sum = sum.checked_add(cost).unwrap_or(*sum);
    }

    fn subtract_cost(&mut self, job: JobId, cost: Credits) {
        if let Some(sum) = self.costs.get_mut(&job) {
            *sum = sum.checked_sub(cost).unwrap_or_default();
        }
    }

    pub(super) fn fee_due(&self, lease: &LeaseId) -> Credits {
        let paying = self.leases.get(lease);
        paying.map(|paying| paying.fee).unwrap_or_default()
    }

    /// The worker under a lease, and the number of its delivered results that are in no payment
    /// yet.
    pub(super) fn unpaid(&self, lease: &LeaseId) -> Option<(PeerId, usize)> {
        let paying = self.leases.get(lease)?;
        Some((paying.worker, paying.payer.unpaid()))
    }

    pub(super) fn costliest(&self, lease: &LeaseId) -> Option<Fuel> {
        self.leases.get(lease)?.payer.costliest()
    }

    /// Replays one record of the journal.
    pub(super) fn restore(&mut self, entry: &Entry) {
        match entry {
            Entry::Paid(opened) => {
                for charge in opened.tasks() {
                    self.drop_taken(charge.job, opened.voucher.payee, &charge.tasks);
                    if let Some(paying) = self.leases.get_mut(&charge.lease) {
                        paying.fee = paying.fee.checked_sub(charge.fee).unwrap_or_default();
                    }
                    self.add_cost(charge.job, charge.total().unwrap_or_default());
                }
            }
            Entry::Forfeited {
                job, payee, tasks, ..
            }
            | Entry::Taken {
                job, payee, tasks, ..
            } => self.drop_taken(*job, *payee, tasks),
            Entry::Closed(job) => self.close(*job),
            Entry::Spent(job, amount) => self.add_cost(*job, *amount),
            _ => {}
        }
    }

    /// Removes assignments that were paid or forfeited before the restart.
    fn drop_taken(&mut self, job: JobId, worker: PeerId, tasks: &[(TaskIndex, TaskIndex)]) {
        let mut taken = Credits::default();
        for paying in of_job(&mut self.leases, job, Some(worker)) {
            for row in paying.payer.on_taken(tasks) {
                taken = Credits(taken.0.saturating_add(paying.tariff.bound(row.work()).0));
            }
            paying.void.retain(|task| {
                !tasks
                    .iter()
                    .any(|(start, end)| (start..end).contains(&task))
            });
        }
        self.subtract_cost(job, taken);
    }

    /// Something may have become due to a worker, or may be paid now.
    pub(super) fn mark_unsettled(&mut self, worker: PeerId) {
        self.unsettled.insert(worker);
    }

    /// Takes the workers to whom something may have become due.
    pub(super) fn take_unsettled(&mut self) -> BTreeSet<PeerId> {
        core::mem::take(&mut self.unsettled)
    }

    /// Takes the invalidated assignments of a worker that the journal does not record yet, by
    /// lease.
    pub(super) fn take_invalidated(&mut self, worker: PeerId) -> Vec<(JobId, RangeSet)> {
        self.leases
            .values_mut()
            .filter(|paying| paying.worker == worker && !paying.void.is_empty())
            .map(|paying| {
                let void = core::mem::take(&mut paying.void);
                (paying.job, void.into_iter().collect())
            })
            .collect()
    }

    /// Takes what is due to a worker, as receipts for the next voucher.
    pub(super) fn take_due(&mut self, client: PeerId, payee: PeerId, lane: Lane) -> Vec<Receipt> {
        let mut receipts = Vec::new();
        // specs/protocol/settlement.md §4: an audit batch is paid only when all earlier audit
        // batches of this worker in the job are final, whichever of its leases they belong to.
        let mut oldest: BTreeMap<JobId, AuditBatchId> = BTreeMap::new();
        for paying in self.leases.values().filter(|paying| paying.worker == payee) {
            if let Some(open) = paying.payer.oldest_open() {
                oldest
                    .entry(paying.job)
                    .and_modify(|oldest| *oldest = open.min(*oldest))
                    .or_insert(open);
            }
        }
        for (&lease, paying) in self
            .leases
            .iter_mut()
            .filter(|(_, paying)| paying.worker == payee)
        {
            let last = oldest
                .get(&paying.job)
                .copied()
                .unwrap_or(AuditBatchId::MAX);
            while receipts.len() < limits::RECEIPTS_PER_VOUCHER_MAX
                && let Some(PaymentBatch {
                    tasks,
                    fuel,
                    bytes,
                    results,
                    ..
                }) = paying.payer.next_due_until(last)
            {
                let job = paying.job;
                let fee = core::mem::take(&mut paying.fee);
                let Tariff { price, per_gib } = paying.tariff;
                receipts.push(Receipt {
                    client,
                    payee,
                    lane,
                    charge: Charge::Tasks(TaskCharge {
                        job,
                        lease,
                        tasks,
                        fuel,
                        bytes,
                        price,
                        per_gib,
                        fee,
                        results,
                    }),
                });
            }
        }
        for charge in receipts.iter().filter_map(Receipt::tasks) {
            self.add_cost(charge.job, charge.fee);
        }
        receipts
    }

    /// The cost of a worker's results that are in no payment yet.
    pub(super) fn owed_to(&self, worker: &PeerId) -> Credits {
        let leases = self.leases.values();
        let owed = leases
            .filter(|paying| paying.worker == *worker)
            .map(|paying| paying.payer.owed().0);
        Credits(owed.fold(0, u128::saturating_add))
    }

    /// The workers to whom something may still become due for a job.
    pub(super) fn unpaid_workers(&self, job: &JobId) -> impl Iterator<Item = &PeerId> {
        let leases = self.leases.values();
        leases
            .filter(move |paying| paying.job == *job && !paying.payer.is_done())
            .map(|paying| &paying.worker)
    }

    /// Closes jobs that have ended, if nothing is due for them and no payment for them is being
    /// written to the journal. Returns these jobs.
    pub(super) fn close_paid_jobs(&mut self, bookkeeper: &Bookkeeper) -> Vec<JobId> {
        let leases = &self.leases;
        let is_due = |job| {
            let mut leases = leases.values();
            leases.any(|paying| paying.job == job && !paying.payer.is_done())
        };
        let is_paid = |job: &JobId| !is_due(*job) && !bookkeeper.is_paying_for(job);
        let paid: Vec<JobId> = self.closing.extract_if(.., |job| is_paid(job)).collect();
        paid.iter().for_each(|&job| self.close(job));
        paid
    }

    fn close(&mut self, job: JobId) {
        self.costs.remove(&job);
        self.leases.retain(|_, paying| paying.job != job);
    }
}
