//! What the owner has granted to other peers, and which of them run our native tasks.
//! specs/protocol/native.md §1, specs/protocol/trust.md.

mod review;

pub(crate) use review::{resources_for, review};

use crate::compute::strategy::Strategy;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
};
use pocketmesh_types::{JobSpec, PeerId};
use pocketmesh_wire::message::{NativeOffer, NativeTerms};

/// What the owner has granted to devices outside the fleet. Neither list implies the other.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Grants {
    /// Their results need no checks.
    pub trusted: BTreeSet<PeerId>,
    /// Their native tasks run here, confined.
    pub borrowers: BTreeMap<PeerId, Borrower>,
}

/// What a borrower is told about its loan.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Borrower {
    pub labels: BTreeSet<String>,
    /// The time that it has had so far, all cores together.
    pub lent_seconds: u64,
    /// Whether its tasks may use the cards.
    pub has_gpu: bool,
    /// The room for the folders that it sends, in bytes.
    pub disk: Option<u64>,
}

/// The owner's consents, and those that others give to this device.
///
/// Only [`ConsentChanged`](crate::Input::ConsentChanged) and
/// [`GrantsChanged`](crate::Input::GrantsChanged) name a peer. Messages, lists of the fleet and
/// removals from the mesh can only take names away.
#[derive(Debug, Default)]
pub struct Consent {
    /// The peers whose commands the owner allows without confinement, perhaps also this one.
    named: BTreeSet<PeerId>,
    /// Those of them that are this device, or members by an unexpired list.
    allowed: BTreeSet<PeerId>,
    /// Those of them that have heard so, on their current connection.
    told: BTreeSet<PeerId>,
    /// The connected members that allow us.
    willing: BTreeSet<PeerId>,
    grants: Grants,
    /// The peers of `grants` that are neither denied nor in the fleet.
    trusted: BTreeSet<PeerId>,
    borrowers: BTreeSet<PeerId>,
    /// What we have offered to connected peers, and they to us.
    sent: BTreeMap<PeerId, NativeTerms>,
    offers: BTreeMap<PeerId, NativeTerms>,
}

impl Consent {
    /// The peers that the owner has named with `native allow`.
    pub fn named(&self) -> &BTreeSet<PeerId> {
        &self.named
    }

    /// Whether this device runs the native tasks of `requester` now, without confinement.
    pub fn allows(&self, requester: &PeerId) -> bool {
        self.allowed.contains(requester)
    }

    /// Whether a member has said that it runs our native tasks.
    pub fn is_given_by(&self, member: &PeerId) -> bool {
        self.willing.contains(member)
    }

    /// The grants as the driver has reported them, without trust that was suspended since.
    pub fn grants(&self) -> &Grants {
        &self.grants
    }

    /// The peers outside the fleet whose results need no checks now.
    pub fn trusted(&self) -> &BTreeSet<PeerId> {
        &self.trusted
    }

    pub fn trusts(&self, worker: &PeerId) -> bool {
        self.trusted.contains(worker)
    }

    /// Whether this device runs the native tasks of `requester` now, confined.
    pub fn lends_to(&self, requester: &PeerId) -> bool {
        self.borrowers.contains(requester)
    }

    /// What connected peers offer for our native tasks, whether we trust them or not.
    pub fn offers(&self) -> &BTreeMap<PeerId, NativeTerms> {
        &self.offers
    }

    /// The connected lenders that we trust.
    pub fn lenders(&self) -> impl Iterator<Item = (&PeerId, &NativeTerms)> {
        let offers = self.offers.iter();
        offers.filter(|(peer, terms)| terms.is_loan && self.trusts(peer))
    }

    /// Whether this device may run the tasks of a job, as far as consent matters.
    pub fn covers(&self, requester: &PeerId, job: &JobSpec) -> bool {
        !Strategy::of(job).needs_consent || self.allows(requester) || self.lends_to(requester)
    }

    pub(crate) fn set_named(&mut self, named: BTreeSet<PeerId>) {
        self.named = named;
    }

    pub(crate) fn set_grants(&mut self, grants: Grants) {
        self.grants = grants;
    }

    /// A result of this worker was wrong. Returns whether it was trusted.
    pub(crate) fn suspend_trust(&mut self, worker: &PeerId) -> bool {
        self.trusted.remove(worker);
        self.grants.trusted.remove(worker)
    }

    /// A peer gives its consent, or takes it back. Returns whether that is news.
    pub(crate) fn on_message(&mut self, from: PeerId, is_given: bool) -> bool {
        if is_given {
            self.willing.insert(from)
        } else {
            self.willing.remove(&from)
        }
    }

    pub(crate) fn on_offer(&mut self, from: PeerId, offer: NativeOffer) {
        match offer.terms {
            Some(terms) => self.offers.insert(from, terms),
            None => self.offers.remove(&from),
        };
    }

    pub(crate) fn on_disconnected(&mut self, peer: &PeerId) {
        self.told.remove(peer);
        self.willing.remove(peer);
        self.sent.remove(peer);
        self.offers.remove(peer);
    }
}
