//! How far each agreement is paid. A unit of a service is paid at most once.
//! specs/protocol/meters.md §3.

pub use crate::record::PaidUntil;

use crate::record::Debtor;
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::{AgreementId, PeerId, Service, Usage, limits};

/// The agreements with all counterparties. Those with one peer are in the order of their last
/// payments, the oldest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Agreements(BTreeMap<PeerId, Vec<PaidUntil>>);

impl Agreements {
    /// The first unit of an agreement that can still be paid.
    pub(crate) fn next(
        &self,
        other: &PeerId,
        by: Debtor,
        service: Service,
        id: AgreementId,
    ) -> u64 {
        let mut paid = self.with(other).iter();
        paid.find(|paid| (paid.by, paid.service, paid.agreement) == (by, service, id))
            .map_or(0, |paid| paid.next)
    }

    /// Records a payment for units from [`next`](Self::next) on.
    pub(crate) fn pay(&mut self, other: PeerId, by: Debtor, usage: &Usage) {
        if !usage.names_its_units() {
            return;
        }
        let all = self.0.entry(other).or_default();
        let is_alike = |paid: &PaidUntil| (paid.by, paid.service) == (by, usage.service);
        all.retain(|paid| !is_alike(paid) || paid.agreement != usage.agreement);
        // Both sides and an audit forget the same one, so none of them refuses what another takes.
        if all.iter().filter(|paid| is_alike(paid)).count() >= limits::AGREEMENTS_PER_PEER_MAX
            && let Some(oldest) = all.iter().position(is_alike)
        {
            all.remove(oldest);
        }
        all.push(PaidUntil {
            by,
            service: usage.service,
            agreement: usage.agreement,
            next: usage.units.end,
        });
    }

    pub(crate) fn with(&self, other: &PeerId) -> &[PaidUntil] {
        self.0.get(other).map_or(&[], Vec::as_slice)
    }

    /// Replaces the agreements with a peer.
    pub(crate) fn set(&mut self, other: PeerId, paid: &[PaidUntil]) {
        if paid.is_empty() {
            self.0.remove(&other);
        } else {
            self.0.insert(other, paid.to_vec());
        }
    }
}
