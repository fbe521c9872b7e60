//! The span in which a connection is logged, from its dial to its end.

use crate::identity;
use libp2p::{PeerId, swarm::ConnectionId};
use tracing::{debug_span, field::display, span::EnteredSpan};

/// The span has no parent, because the event of one connection often causes the dial of another.
pub(super) fn enter(id: Option<ConnectionId>, peer: Option<PeerId>) -> EnteredSpan {
    let id = id.map(display);
    let short = |peer| Some(display(identity::ours_of(&peer)?.short()));
    debug_span!(parent: None, "connection", id, peer = peer.and_then(short)).entered()
}
