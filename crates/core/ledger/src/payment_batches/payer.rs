//! The client's side: takes delivered results, and says which of them are due.

use super::{Row, Terms, largest};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use pocketmesh_types::{Credits, Fuel, Hash, RangeSet, Tariff, TaskIndex, Work, limits, merkle};

/// Numbers the audit batches of one worker, in order.
pub type AuditBatchId = u32;

/// Open audit batches of one lease. The first must become final before later ones are paid.
const WINDOWS_MAX: usize = 64;

/// What one lease is owed, and when it is due.
///
/// A result enters the payer in one of three ways:
///
/// - [`accept`](Self::accept): the result was final at once. It is due with the next payment batch.
/// - [`deliver`](Self::deliver): the result waits in an audit batch. It is due when the audits
///   drawn from its part of the audit batch have agreed ([`on_drawn`](Self::on_drawn),
///   [`on_agreed`](Self::on_agreed)) or the audit batch is final ([`on_final`](Self::on_final)).
/// - [`defer`](Self::defer): its audit batch is unknown. It is due when the job has ended.
///
/// [`next_due`](Self::next_due) returns one payment batch after another until nothing more is due.
/// A returned payment batch counts as paid. If a claim of the worker is refuted,
/// [`on_invalidated`](Self::on_invalidated) forfeits all results that are neither final nor paid.
#[derive(Debug, Clone)]
pub struct Payer {
    terms: Terms,
    tariff: Tariff,
    /// Final results that are not paid.
    accepted: BTreeMap<TaskIndex, Row>,
    /// Results that wait for the end of the job.
    deferred: BTreeMap<TaskIndex, Row>,
    due: Due,
    /// Audit batches with unpaid results or without a final verdict, oldest first.
    windows: VecDeque<AuditBatch>,
    /// The value of all unpaid results.
    owed: Credits,
    /// The most that one result has taken so far.
    costliest: Option<Work>,
    /// Whether everything payable is due now, although it is less than half a payment batch.
    is_flushing: bool,
}

/// Results that became due together and are not paid yet. They may need several receipts.
#[derive(Debug, Clone, Copy, Default)]
struct Due(usize);

impl Due {
    /// Returns how many of the `payable` results go into the next receipt. If `is_due`, all of them
    /// become due now.
    fn take(&mut self, payable: usize, is_due: bool, terms: Terms) -> usize {
        if is_due {
            self.0 = payable;
        }
        let count = self.0.min(payable).min(terms.slice_tasks as usize);
        self.0 -= count;
        count
    }
}

#[derive(Debug, Clone)]
struct AuditBatch {
    id: AuditBatchId,
    /// Delivered and not paid, in order of delivery, each with the number of its draw.
    unpaid: VecDeque<(u32, Row)>,
    due: Due,
    tasks: RangeSet,
    /// The number of draws so far. New results belong to the next draw.
    draws: u32,
    /// Whether the audit batch takes no more results. Then less than half a payment batch is due
    /// too.
    is_closed: bool,
    /// Audits that have not agreed yet, by their draw.
    open: BTreeMap<u32, BTreeSet<TaskIndex>>,
    is_final: bool,
}

/// Results that one receipt pays, in order of their tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PaymentBatch {
    /// `None` if the results were final when they arrived.
    pub window: Option<AuditBatchId>,
    /// Half-open ranges, in order.
    pub tasks: Vec<(TaskIndex, TaskIndex)>,
    /// The fuel of all its tasks.
    pub fuel: Fuel,
    /// The bytes moved for all its tasks.
    pub bytes: u64,
    /// The root over the results.
    pub results: Hash,
}

impl Payer {
    /// A lease before its first result.
    pub fn new(terms: Terms, tariff: Tariff) -> Self {
        Self {
            terms,
            tariff,
            accepted: BTreeMap::new(),
            deferred: BTreeMap::new(),
            due: Due::default(),
            windows: VecDeque::new(),
            owed: Credits::default(),
            costliest: None,
            is_flushing: false,
        }
    }

    /// Takes a result that is final already. Returns whether it was taken; a task is taken once.
    pub fn accept(&mut self, row: Row) -> bool {
        let is_new = row.is_possible() && !self.has(row.task);
        if is_new {
            self.take(&row);
            self.accepted.insert(row.task, row);
        }
        is_new
    }

    /// Takes a result that may still turn out to be wrong, and has no audit batch. Returns whether
    /// it was taken.
    pub fn defer(&mut self, row: Row) -> bool {
        let is_new = row.is_possible() && !self.has(row.task);
        if is_new {
            self.take(&row);
            self.deferred.insert(row.task, row);
        }
        is_new
    }

    /// Opens `window`, if it is newer than all others. Until it is final it holds back later
    /// audit batches, even if none of its results is owed.
    pub fn open(&mut self, window: AuditBatchId) {
        let is_next = self.windows.back().is_none_or(|newest| newest.id < window);
        if is_next && self.windows.len() < WINDOWS_MAX {
            self.windows.push_back(AuditBatch::new(window));
        }
    }

    /// Takes a result into `window`, which must be the newest audit batch or the one after it. The
    /// result may still turn out to be wrong.
    ///
    /// Returns whether it was taken. A task is taken once, and a closed or final audit batch takes
    /// none.
    pub fn deliver(&mut self, window: AuditBatchId, row: Row) -> bool {
        if !row.is_possible() || self.has(row.task) {
            return false;
        }
        self.open(window);
        let is_taken = match self.windows.back_mut() {
            Some(last) if last.takes(window) => {
                last.unpaid.push_back((last.draws, row));
                last.tasks.insert(row.task)
            }
            _ => false,
        };
        if is_taken {
            self.take(&row);
        }
        is_taken
    }

    fn take(&mut self, row: &Row) {
        self.costliest = largest(self.costliest, row);
        self.owed = Credits(self.owed.0.saturating_add(self.tariff.cost(row.work()).0));
    }

    /// Subtracts results that are paid or forfeited.
    fn release(&mut self, rows: &[Row]) {
        for row in rows {
            self.owed = Credits(self.owed.0.saturating_sub(self.tariff.cost(row.work()).0));
        }
    }

    /// Records that `audits` were drawn from the audit batch. The results delivered since the
    /// previous draw are due once all these audits agree. `is_closed` says that the audit batch
    /// takes no more results.
    pub fn on_drawn(
        &mut self,
        window: AuditBatchId,
        audits: impl IntoIterator<Item = TaskIndex>,
        is_closed: bool,
    ) {
        if let Some(window) = self.find(window) {
            // An audit may concern a result that the worker delivered under another lease. It
            // delays this lease's payment too.
            let audits: BTreeSet<TaskIndex> = audits.into_iter().collect();
            if !audits.is_empty() {
                window.open.insert(window.draws, audits);
            }
            window.draws += 1;
            window.is_closed |= is_closed;
        }
    }

    /// Records that the audit of `task` agreed with the worker's result.
    pub fn on_agreed(&mut self, window: AuditBatchId, task: TaskIndex) {
        if let Some(window) = self.find(window) {
            window.open.retain(|_, audits| {
                audits.remove(&task);
                !audits.is_empty()
            });
        }
    }

    /// Records that an audit batch is final. All its results are due.
    pub fn on_final(&mut self, window: AuditBatchId) {
        if let Some(window) = self.find(window) {
            window.is_final = true;
        }
        self.drop_paid();
    }

    /// Records that the job was stopped. All results that are not invalidated are due.
    pub fn on_stopped(&mut self) {
        self.accepted.append(&mut self.deferred);
        self.windows
            .iter_mut()
            .for_each(|window| window.is_final = true);
        self.flush();
        self.drop_paid();
    }

    /// Makes everything payable due now, although it is less than half a payment batch. Called when
    /// no more results are expected for a while.
    pub fn flush(&mut self) {
        self.is_flushing = true;
    }

    /// Forfeits all results that are neither final nor paid, because one of the worker's claims was
    /// refuted. Returns them.
    pub fn on_invalidated(&mut self) -> Vec<Row> {
        let (kept, void): (VecDeque<_>, VecDeque<_>) =
            self.windows.drain(..).partition(|window| window.is_final);
        self.windows = kept;
        let void: Vec<Row> = void
            .into_iter()
            .flat_map(|window| window.unpaid)
            .map(|(_, row)| row)
            .chain(core::mem::take(&mut self.deferred).into_values())
            .collect();
        self.release(&void);
        void
    }

    /// Removes assignments that were paid or forfeited according to the journal. Returns those that
    /// were here.
    pub fn on_taken(&mut self, tasks: &[(TaskIndex, TaskIndex)]) -> Vec<Row> {
        let mut taken = Vec::new();
        let mut is_left = |row: &Row| {
            let is_taken = tasks
                .iter()
                .any(|&(start, end)| (start..end).contains(&row.task));
            taken.extend(is_taken.then_some(*row));
            !is_taken
        };
        self.accepted.retain(|_, row| is_left(row));
        self.deferred.retain(|_, row| is_left(row));
        self.windows
            .iter_mut()
            .for_each(|window| window.unpaid.retain(|(_, row)| is_left(row)));
        self.release(&taken);
        self.drop_paid();
        taken
    }

    /// The next payment batch that is due, at most as much as one receipt takes. It counts as paid
    /// from now on.
    ///
    /// Of the audit batches that are not final, only the oldest is paid. So at most one audit batch
    /// of paid results can still turn out invalidated.
    pub fn next_due(&mut self) -> Option<PaymentBatch> {
        self.next_due_until(AuditBatchId::MAX)
    }

    /// Like [`next_due`](Self::next_due), but pays no audit batch after `last` unless it is final:
    /// the worker has an older open audit batch under another lease.
    pub fn next_due_until(&mut self, last: AuditBatchId) -> Option<PaymentBatch> {
        let is_due = self.is_flushing || self.accepted.len() >= self.batch();
        let count = self.due.take(self.accepted.len(), is_due, self.terms);
        if count > 0 {
            let rows = core::iter::from_fn(|| self.accepted.pop_first()).take(count);
            let rows: Vec<Row> = rows.map(|(_, row)| row).collect();
            self.release(&rows);
            return Some(slice_of(None, rows));
        }
        let slice = self.next_of_window(last);
        self.is_flushing &= slice.is_some();
        slice
    }

    /// The oldest audit batch that is not final.
    pub fn oldest_open(&self) -> Option<AuditBatchId> {
        self.windows
            .iter()
            .find(|window| !window.is_final)
            .map(|window| window.id)
    }

    fn next_of_window(&mut self, last: AuditBatchId) -> Option<PaymentBatch> {
        let batch = self.batch();
        let window = self
            .windows
            .front_mut()
            .filter(|window| window.is_final || window.id <= last)?;
        let payable = window.payable();
        let is_due = self.is_flushing || window.is_final || window.is_closed || payable >= batch;
        let count = window.due.take(payable, is_due, self.terms);
        if count == 0 {
            return None;
        }
        let rows: Vec<Row> = window.unpaid.drain(..count).map(|(_, row)| row).collect();
        let id = window.id;
        self.release(&rows);
        self.drop_paid();
        Some(slice_of(Some(id), rows))
    }

    /// The number of results that are paid together: half a payment batch, so that a worker never
    /// waits for the round trip of a payment.
    fn batch(&self) -> usize {
        self.terms.slice(self.costliest()).div_ceil(2)
    }

    /// The number of unpaid results.
    pub fn unpaid(&self) -> usize {
        self.accepted.len()
            + self.deferred.len()
            + self
                .windows
                .iter()
                .map(|window| window.unpaid.len())
                .sum::<usize>()
    }

    /// The value of all unpaid results.
    pub fn owed(&self) -> Credits {
        self.owed
    }

    /// The most that one result has taken, in fuel.
    pub fn costliest(&self) -> Option<Fuel> {
        self.costliest.map(|work| self.tariff.in_fuel(work))
    }

    /// Whether `task` is unpaid here, or belongs to an audit batch that is not final.
    pub fn has(&self, task: TaskIndex) -> bool {
        self.windows
            .iter()
            .any(|window| window.tasks.contains(task))
            || self.accepted.contains_key(&task)
            || self.deferred.contains_key(&task)
    }

    /// Whether everything final is paid and no audit batch is open.
    pub fn is_done(&self) -> bool {
        self.windows.is_empty() && self.accepted.is_empty() && self.deferred.is_empty()
    }

    fn find(&mut self, id: AuditBatchId) -> Option<&mut AuditBatch> {
        self.windows.iter_mut().find(|window| window.id == id)
    }

    fn drop_paid(&mut self) {
        while self
            .windows
            .front()
            .is_some_and(|window| window.is_final && window.unpaid.is_empty())
        {
            self.windows.pop_front();
        }
    }
}

impl AuditBatch {
    fn new(id: AuditBatchId) -> Self {
        Self {
            id,
            unpaid: VecDeque::new(),
            due: Due::default(),
            tasks: RangeSet::default(),
            draws: 0,
            is_closed: false,
            open: BTreeMap::new(),
            is_final: false,
        }
    }

    fn takes(&self, id: AuditBatchId) -> bool {
        self.id == id
            && !self.is_closed
            && !self.is_final
            && self.tasks.len() < limits::WINDOW_RESULTS_MAX
    }

    /// The number of unpaid results, from the first, that may be paid. A result may be paid only
    /// after the audits drawn from its part of the audit batch agree. So a worker earns nothing for
    /// results that it never computed.
    fn payable(&self) -> usize {
        if self.is_final {
            return self.unpaid.len();
        }
        let first_open = self.open.keys().next().copied().unwrap_or(self.draws);
        self.unpaid.partition_point(|&(draw, _)| draw < first_open)
    }
}

fn slice_of(window: Option<AuditBatchId>, mut rows: Vec<Row>) -> PaymentBatch {
    rows.sort_unstable_by_key(|row| row.task);
    let fuel = Fuel(rows.iter().map(|row| row.fuel.0).sum());
    let bytes = rows.iter().map(|row| row.bytes).sum();
    let tasks = rows
        .iter()
        .map(|row| row.task)
        .collect::<RangeSet>()
        .ranges()
        .collect();
    let results = merkle::results_root(rows.iter().map(|row| (row.task, row.digest)));
    PaymentBatch {
        window,
        tasks,
        fuel,
        bytes,
        results,
    }
}
