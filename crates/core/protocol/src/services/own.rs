//! Which peers count as the owner's, and which may get the owner's data.

use crate::{context::Context, fleet::Fleet};
use pocketmesh_types::PeerId;

/// Whether a peer is this device or a member of its fleet.
pub(crate) fn is_own(context: &Context, fleet: &Fleet, peer: PeerId) -> bool {
    peer == context.config.me || fleet.is_member(context, &peer)
}

/// Whether a peer may get the owner's data without being named for it.
/// specs/protocol/admission.md §6.
pub(crate) fn may_receive(context: &Context, fleet: &Fleet, peer: PeerId) -> bool {
    !context.admission.lacks_mesh || is_own(context, fleet, peer) || context.consent.trusts(&peer)
}
