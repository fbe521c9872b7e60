//! Applies what the owner has granted, and tells other peers the terms that follow from it.

use super::{Borrower, Consent};
use crate::{compute::Effect, context::Context, fleet::Fleet};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
};
use pocketmesh_types::{PeerId, Resources};
use pocketmesh_wire::message::{NativeConsent, NativeOffer, NativeTerms};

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
