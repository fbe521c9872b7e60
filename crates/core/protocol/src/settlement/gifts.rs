//! Gifts: a worker gives a project back what that has promised, and tells it so.
//! specs/protocol/support.md §3.

use super::{StoreId, bookkeeper::Bookkeeper};
use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;
use pocketmesh_ledger::{
    accounts::Gift,
    books::Series,
    record::{Debtor, Opened},
};
use pocketmesh_types::{Credits, LeaseId, PeerId, TaskCharge, limits};
use pocketmesh_wire::message;

/// Leases of projects that are remembered. Their last payments may arrive after the support has
/// ended.
const LEASES_MAX: usize = 4 * limits::LEASES_PER_WORKER_MAX;

/// What is given and received beyond what the accounts know.
#[derive(Debug, Default)]
pub(super) struct Gifts {
    /// Whether every service is a gift, for every client. specs/protocol/support.md §5.
    is_for_all: bool,
    /// The last leases that we accepted from projects, the oldest first.
    leases: VecDeque<LeaseId>,
    /// The processor time for each project since its last gift.
    time: BTreeMap<PeerId, Duration>,
    /// The record of our newest gift to each project, while it is being written.
    storing: BTreeMap<PeerId, StoreId>,
    /// The notices of each giver that were booked since the start.
    booked: BTreeMap<PeerId, u64>,
}

impl Gifts {
    pub(super) fn is_for_all(&self) -> bool {
        self.is_for_all
    }

    pub(super) fn set_for_all(&mut self, is_for_all: bool) {
        self.is_for_all = is_for_all;
    }

    /// We have accepted a lease of a project.
    pub(super) fn on_taken(&mut self, lease: LeaseId) {
        if self.leases.len() == LEASES_MAX {
            self.leases.pop_front();
        }
        self.leases.push_back(lease);
    }

    /// A task of a project has taken this much processor time.
    pub(super) fn on_executed(&mut self, project: PeerId, took: Duration) {
        let time = self.time.entry(project).or_default();
        *time = time.saturating_add(took);
    }

    /// A payment to us is on disk. Gives back what it pays for work that was a gift.
    pub(super) fn on_received(
        &mut self,
        bookkeeper: &mut Bookkeeper,
        payment: &Opened,
        is_supported: bool,
    ) {
        let project = payment.voucher.client;
        let charges = payment.tasks();
        let given = charges.filter(|charge| is_supported || self.leases.contains(&charge.lease));
        let amounts = given.filter_map(TaskCharge::total);
        let amount = match self.is_for_all {
            true => Some(payment.total()),
            false => amounts.reduce(|sum, amount| Credits(sum.0.saturating_add(amount.0))),
        };
        if let Some(amount) = amount {
            self.give(bookkeeper, project, amount);
        }
        if is_supported || self.is_for_all {
            self.forgive(bookkeeper, project);
        }
    }

    /// Gives back all that a project owes for computing, or for anything if all is a gift. That is
    /// a debt from before its support, or one whose gift was lost in a crash or a restore.
    pub(super) fn forgive(&mut self, bookkeeper: &mut Bookkeeper, project: PeerId) {
        let debt = match self.is_for_all {
            true => bookkeeper.accounts().standing(&project).owes_us,
            false => bookkeeper.accounts().owed_for(&project, None),
        };
        if debt > Credits::default() {
            self.give(bookkeeper, project, debt);
        }
    }

    fn give(&mut self, bookkeeper: &mut Bookkeeper, project: PeerId, amount: Credits) {
        let before = bookkeeper.accounts().gift(&project, Debtor::Them);
        let time = self.time.remove(&project).unwrap_or_default();
        let time_ms = u64::try_from(time.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX);
        let total = Gift {
            amount: Credits(before.amount.0.saturating_add(amount.0)),
            time_ms: before.time_ms.saturating_add(time_ms),
        };
        if let Some(id) = bookkeeper.record_gift(project, Debtor::Them, total) {
            self.storing.insert(project, id);
        }
    }

    /// A record is on disk. If it is a gift of ours, its project may learn of it now.
    pub(super) fn on_stored(&mut self, bookkeeper: &mut Bookkeeper, id: StoreId) {
        let stored = self.storing.extract_if(.., |_, of| *of == id).next();
        if let Some((project, _)) = stored {
            self.tell(bookkeeper, project);
        }
    }

    /// Tells a peer what we have given it, if that is on disk.
    pub(super) fn tell(&self, bookkeeper: &mut Bookkeeper, peer: PeerId) {
        let total = bookkeeper.accounts().gift(&peer, Debtor::Them);
        if total != Gift::default() && !self.storing.contains_key(&peer) {
            let Gift { amount, time_ms } = total;
            bookkeeper.tell(peer, message::Gift { amount, time_ms });
        }
    }

    /// A worker says what it has given us. The accounts refuse more than we have promised it.
    pub(super) fn on_notice(
        &mut self,
        bookkeeper: &mut Bookkeeper,
        giver: PeerId,
        notice: message::Gift,
    ) {
        let accounts = bookkeeper.accounts();
        // A notice costs a record. So a giver gets one for each of our payments to it, and one for
        // the debt that it forgives.
        let payments = accounts.books().next_id(giver, Series::Given).number;
        if payments == 0 || self.booked.get(&giver) > Some(&payments) {
            return;
        }
        // A lower total is an old notice, or one of a giver that was restored from a backup.
        let before = accounts.gift(&giver, Debtor::Us);
        let total = Gift {
            amount: notice.amount.max(before.amount),
            time_ms: notice.time_ms.max(before.time_ms),
        };
        if bookkeeper.record_gift(giver, Debtor::Us, total).is_some() {
            *self.booked.entry(giver).or_default() += 1;
        }
    }
}
