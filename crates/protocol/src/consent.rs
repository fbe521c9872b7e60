//! Whose native tasks this device runs, and which members run ours. specs/native.md §1.

use crate::{compute::Effect, context::Context, fleet::Fleet};
use alloc::collections::BTreeSet;
use pocketmesh_types::{JobSpec, PeerId};
use pocketmesh_wire::message::NativeConsent;

/// The consent to native tasks, in both directions.
///
/// Only [`Input::ConsentChanged`](crate::Input::ConsentChanged) names a peer. Messages and lists of
/// the fleet can only take names away.
#[derive(Debug, Default)]
pub struct Consent {
    /// The peers that the owner has named, perhaps also this one.
    named: BTreeSet<PeerId>,
    /// Those of them that are this device, or members by an unexpired list.
    allowed: BTreeSet<PeerId>,
    /// Those of them that have heard so, on their current connection.
    told: BTreeSet<PeerId>,
    /// The connected members that allow us.
    willing: BTreeSet<PeerId>,
}

impl Consent {
    /// The peers that the owner has named.
    pub fn named(&self) -> &BTreeSet<PeerId> {
        &self.named
    }

    /// Whether this device runs the native tasks of `requester` now.
    pub fn allows(&self, requester: &PeerId) -> bool {
        self.allowed.contains(requester)
    }

    /// Whether a member has said that it runs our native tasks.
    pub fn is_given_by(&self, member: &PeerId) -> bool {
        self.willing.contains(member)
    }

    /// Whether this device may run the tasks of a job, as far as consent matters.
    pub fn covers(&self, requester: &PeerId, job: &JobSpec) -> bool {
        !job.is_native() || self.allows(requester)
    }

    pub(crate) fn set_named(&mut self, named: BTreeSet<PeerId>) {
        self.named = named;
    }

    /// A peer gives its consent, or takes it back. Returns whether that is news.
    pub(crate) fn on_message(&mut self, from: PeerId, is_given: bool) -> bool {
        if is_given {
            self.willing.insert(from)
        } else {
            self.willing.remove(&from)
        }
    }

    pub(crate) fn on_disconnected(&mut self, peer: &PeerId) {
        self.told.remove(peer);
        self.willing.remove(peer);
    }
}

/// Applies a change of the names or of the fleet, and tells those whom it concerns.
pub(crate) fn review(context: &mut Context, fleet: &Fleet) {
    let me = context.config.me;
    let mut consent = core::mem::take(&mut context.consent);

    // Otherwise a device that joins again would be allowed without anybody being asked.
    let has_left =
        |peer: &PeerId| *peer != me && !fleet.list().is_some_and(|list| list.names(peer));
    for peer in consent.named.extract_if(.., has_left) {
        context.emit(Effect::ForgetConsent(peer));
    }

    let mut allowed = consent.named.clone();
    allowed.retain(|peer| *peer == me || fleet.is_member(context, peer));
    for &peer in consent.allowed.difference(&allowed) {
        context.emit(Effect::EndNative(peer));
    }

    // A member that has not sent its list yet may still take us for a stranger.
    let mut told = allowed.clone();
    told.retain(|peer| fleet.has_heard(peer));
    for &peer in told.symmetric_difference(&consent.told) {
        let is_given = told.contains(&peer);
        context.send(peer, NativeConsent { is_given });
    }
    context.consent = Consent {
        allowed,
        told,
        ..consent
    };
}
