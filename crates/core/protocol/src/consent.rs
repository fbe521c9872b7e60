//! What the owner has granted to other peers, and which of them run our native tasks.
//! specs/protocol/native.md §1, specs/protocol/trust.md.

use crate::{
    compute::{Effect, strategy::Strategy},
    context::Context,
    fleet::Fleet,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
};
use pocketmesh_types::{JobSpec, PeerId, Resources};
use pocketmesh_wire::message::{NativeConsent, NativeOffer, NativeTerms};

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

/// Applies a change of the consents, the fleet or this device, and tells those whom it concerns.
pub(crate) fn review(context: &mut Context, fleet: &Fleet) {
    let me = context.config.me;
    let mut consent = core::mem::take(&mut context.consent);

    // Otherwise a device that joins again would be allowed without anybody being asked.
    let has_left = |peer: &PeerId| *peer != me && !fleet.is_listed(peer);
    for peer in consent.named.extract_if(.., has_left) {
        context.emit(Effect::ForgetConsent(peer));
    }

    let is_own = |peer: &PeerId| *peer == me || fleet.is_member(context, peer);
    let is_valid = |peer: &PeerId| !is_own(peer) && !context.denied.contains(peer);
    let allowed = BTreeSet::from_iter(consent.named.iter().copied().filter(is_own));
    let trusted = BTreeSet::from_iter(consent.grants.trusted.iter().copied().filter(is_valid));
    let borrowers = BTreeSet::from_iter(consent.grants.borrowers.keys().copied().filter(is_valid));
    let no_longer_allowed = consent.allowed.difference(&allowed);
    for &peer in no_longer_allowed.chain(consent.borrowers.difference(&borrowers)) {
        context.emit(Effect::EndNative(peer));
    }

    // A member that has not sent its list yet may still take us for a stranger.
    let mut told = allowed.clone();
    told.retain(|peer| fleet.has_heard(peer));
    let mut sent = BTreeMap::from_iter(told.iter().map(|&peer| (peer, terms(context, None))));
    for peer in borrowers.iter().filter(|it| context.mesh.is_compatible(it)) {
        sent.insert(*peer, terms(context, consent.grants.borrowers.get(peer)));
    }
    for peer in BTreeSet::from_iter(sent.keys().chain(consent.sent.keys())) {
        if sent.get(peer) != consent.sent.get(peer) {
            let terms = sent.get(peer).cloned();
            context.send(*peer, NativeOffer { terms });
        }
    }
    for &peer in told.symmetric_difference(&consent.told) {
        let is_given = told.contains(&peer);
        context.send(peer, NativeConsent { is_given });
    }
    context.consent = Consent {
        allowed,
        told,
        trusted,
        borrowers,
        sent,
        ..consent
    };
}

/// What this device has for the tasks of a requester, and its labels for them.
pub(crate) fn resources_for<'a>(
    context: &'a Context,
    requester: &PeerId,
) -> (Resources, &'a BTreeSet<String>) {
    let borrower = context.consent.grants.borrowers.get(requester);
    let borrower = borrower.filter(|_| context.consent.lends_to(requester));
    let resources = Resources {
        cores: context.capacity.slots(),
        memory: context.config.memory_max,
        gpus: cards_for(context, borrower),
    };
    let labels = borrower.map_or(&context.capacity.equipment().labels, |it| &it.labels);
    (resources, labels)
}

fn cards_for(context: &Context, borrower: Option<&Borrower>) -> u16 {
    if borrower.is_none_or(|it| it.has_gpu) {
        context.capacity.equipment().own.gpus
    } else {
        0
    }
}

/// What this device offers to a borrower, or else to a member of its fleet.
fn terms(context: &Context, borrower: Option<&Borrower>) -> NativeTerms {
    let equipment = context.capacity.equipment();
    NativeTerms {
        is_loan: borrower.is_some(),
        cores: context.capacity.open_slots(),
        memory: context.config.memory_max,
        speed: equipment.speed,
        labels: borrower.map_or(&equipment.labels, |it| &it.labels).clone(),
        lent_seconds: borrower.map_or(0, |it| it.lent_seconds),
        gpus: cards_for(context, borrower),
        platform: equipment.platform.clone(),
        can_mount: equipment.can_mount,
        disk: borrower.and_then(|it| it.disk),
    }
}
