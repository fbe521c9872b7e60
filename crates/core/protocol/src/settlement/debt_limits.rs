//! Who has reached which limit of debt, so that both owners can see it.
//! specs/protocol/settlement.md §5.
//!
//! Nothing is decided here: a service learns of a limit with each payment.

use super::bookkeeper::Bookkeeper;
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_ledger::record::Debtor;
use pocketmesh_types::{Credits, PeerId, Service};
use pocketmesh_wire::message;

/// The limits that are reached between this peer and others. Computing is `None`.
#[derive(Debug, Default)]
pub struct DebtLimits {
    /// What we have told each connected client.
    told: BTreeMap<PeerId, Vec<Option<Service>>>,
    /// What each payee has told us last.
    heard: BTreeMap<PeerId, Vec<Option<Service>>>,
}

impl DebtLimits {
    /// The peers with which `debtor` has reached the limit of this service.
    pub fn reached(
        &self,
        debtor: Debtor,
        service: Option<Service>,
    ) -> impl Iterator<Item = PeerId> {
        let peers = match debtor {
            Debtor::Them => &self.told,
            Debtor::Us => &self.heard,
        };
        peers
            .iter()
            .filter_map(move |(&peer, reached)| reached.contains(&service).then_some(peer))
    }

    /// The clients that are at any limit.
    pub(super) fn clients(&self) -> Vec<PeerId> {
        self.told.keys().copied().collect()
    }

    /// A client is at these limits now. Tells it so, if that is news.
    pub(super) fn update(
        &mut self,
        bookkeeper: &mut Bookkeeper,
        client: PeerId,
        reached: Vec<Option<Service>>,
    ) {
        if self.told.remove(&client).unwrap_or_default() != reached {
            let reached = reached.clone();
            bookkeeper.tell(client, message::DebtLimits { reached });
        }
        if !reached.is_empty() {
            self.told.insert(client, reached);
        }
    }

    /// A payee says which limits we have reached. Only a peer that we have paid can have any.
    pub(super) fn on_notice(
        &mut self,
        bookkeeper: &Bookkeeper,
        payee: PeerId,
        notice: message::DebtLimits,
    ) {
        let is_paid = bookkeeper.accounts().standing(&payee).given > Credits::default();
        if is_paid && !notice.reached.is_empty() {
            self.heard.insert(payee, notice.reached);
        } else {
            self.heard.remove(&payee);
        }
    }

    /// Both sides begin a connection without limits, and say again which still hold. Until then a
    /// client remembers them: it visits its keepers only from time to time.
    pub(super) fn on_connected(&mut self, peer: &PeerId) {
        self.told.remove(peer);
        self.heard.remove(peer);
    }

    pub(super) fn on_disconnected(&mut self, peer: &PeerId) {
        self.told.remove(peer);
    }
}
