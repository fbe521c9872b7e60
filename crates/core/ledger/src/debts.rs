//! Which service a client's debt is for, so that each service can have its own limit.
//! specs/protocol/ledger.md §2.

use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::{Credits, PeerId, Service, Usage};

/// The parts of each client's debt that are for services. The rest of it is for computing.
#[derive(Debug, Clone, Default)]
pub(crate) struct Debts(BTreeMap<PeerId, BTreeMap<Service, Credits>>);

impl Debts {
    /// What a client owes for each service. No amount is zero.
    pub(crate) fn of(&self, client: &PeerId) -> impl Iterator<Item = (Service, Credits)> {
        let debts = self.0.get(client).into_iter().flatten();
        debts.map(|(&service, &debt)| (service, debt))
    }

    /// What a client owes for all services together.
    pub(crate) fn total(&self, client: &PeerId) -> Credits {
        let debts = self.of(client).map(|(_, debt)| debt.0);
        Credits(debts.fold(0, u128::saturating_add))
    }

    /// A client has promised to pay for these units.
    pub(crate) fn add(&mut self, client: PeerId, usage: &Usage) {
        if let Some(amount) = usage.total().filter(|amount| amount.0 > 0) {
            let debts = self.0.entry(client).or_default();
            let debt = debts.entry(usage.service).or_default();
            debt.0 = debt.0.saturating_add(amount.0);
        }
    }

    /// A client has repaid this much. It counts for services first, because these stop at their
    /// limits, and computing does not.
    pub(crate) fn repay(&mut self, client: &PeerId, mut amount: Credits) {
        let Some(debts) = self.0.get_mut(client) else {
            return;
        };
        debts.retain(|_, debt| {
            let repaid = debt.0.min(amount.0);
            amount.0 -= repaid;
            debt.0 -= repaid;
            debt.0 > 0
        });
        if debts.is_empty() {
            self.0.remove(client);
        }
    }

    /// A client's whole debt has fallen to `whole`. Its parts cannot be more.
    pub(crate) fn limit_to(&mut self, client: &PeerId, whole: Credits) {
        let excess = self.total(client).checked_sub(whole);
        self.repay(client, excess.unwrap_or_default());
    }

    /// Replaces what a client owes.
    pub(crate) fn set(&mut self, client: PeerId, debts: Vec<(Service, Credits)>) {
        if debts.is_empty() {
            self.0.remove(&client);
        } else {
            self.0.insert(client, debts.into_iter().collect());
        }
    }
}
