//! No keeper deletes a locker in its grace, unless it has given notice.
//! specs/protocol/storage.md §6.

use super::{Checker, Violations};
use crate::{
    sealing::receipts,
    seen::Observation,
    services::storage::{Change, Locker},
    truth::{Truth, index_of},
};
use pocketmesh_ledger::record::{Content, Payment};
use pocketmesh_types::{
    Instant, LockerId, PeerId, Service,
    rental::{GRACE_MAX, GRACE_MIN, holders},
};
use std::collections::BTreeMap;

/// The rentals, by locker and keeper.
#[derive(Debug, Default)]
pub struct Grace(BTreeMap<(LockerId, PeerId), Rental>);

#[derive(Debug)]
struct Rental {
    began: Instant,
    /// When it was last paid in full.
    paid_at: Instant,
    /// Whether its keeper was released and hired again. Nobody pays for the time in between.
    has_gap: bool,
}

impl Rental {
    fn grace_ends(&self) -> Instant {
        self.paid_at + (GRACE_MIN + self.paid_at.since(self.began)).min(GRACE_MAX)
    }
}

impl Grace {
    fn on_change(&mut self, locker: &Locker, change: Change<'_>, violations: &mut Violations) {
        match change {
            Change::Kept { since } => {
                let keepers = locker.keepers.iter();
                for (&peer, _) in keepers.filter(|(_, keeper)| !keeper.shards.is_empty()) {
                    self.0.entry((locker.id, peer)).or_insert(Rental {
                        began: Instant(since),
                        paid_at: Instant(since),
                        has_gap: false,
                    });
                }
            }
            Change::Enrolled(sets) => {
                for &hired in holders(sets).difference(&holders(&locker.outline.sets)) {
                    if let Some(rental) = self.0.get_mut(&(locker.id, hired)) {
                        rental.has_gap = true;
                    }
                }
            }
            Change::Dropped { keeper, is_leaving } => {
                if let Some(rental) = self.0.remove(&(locker.id, keeper))
                    && Instant(violations.now) < rental.grace_ends()
                    && !is_leaving
                    && !locker.keepers[&keeper].cheats
                {
                    let keeper = index_of(&keeper);
                    violations.add(|| format!("peer {keeper} has deleted a locker in its grace"));
                }
            }
            Change::Safe(_) => {}
        }
    }

    fn on_paid(&mut self, payment: &Payment, now: Instant) {
        for receipt in receipts(payment) {
            if let Some(usage) = receipt.usage()
                && usage.service == Service::Storage
                && let Some(rental) = self
                    .0
                    .get_mut(&(LockerId(usage.agreement.0), receipt.payee))
                && !rental.has_gap
            {
                rental.paid_at = now;
            }
        }
    }
}

impl Checker for Grace {
    fn name(&self) -> &'static str {
        "grace"
    }

    fn observe(&mut self, _: &Truth, observation: &Observation<'_>, violations: &mut Violations) {
        match *observation {
            Observation::Locker { locker, change } => self.on_change(locker, change, violations),
            Observation::CreditStored { record, .. } if !self.0.is_empty() => {
                if let Content::Paid(payment) = &record.content {
                    self.on_paid(payment, Instant(violations.now));
                }
            }
            _ => {}
        }
    }
}
