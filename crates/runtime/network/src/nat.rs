//! Whether others can reach this peer, and at which addresses. specs/protocol/nat.md.
//!
//! | file | what it does |
//! | --- | --- |
//! | `assessment.rs` | draws the conclusions from what neighbours see, without any IO |
//! | `autonat.rs` | has neighbours dial us back |
//! | `circuits.rs` | uses relays, and survives hostile ones |
//! | `mapping.rs` | asks the router to forward our ports, and gives them back |
//! | `public_only.rs` | keeps strangers from making us dial into a private network |
//! | `relay.rs` | carries connections between peers that cannot reach each other |

pub(crate) mod assessment;
pub(crate) mod autonat;
pub(crate) mod circuits;
pub(crate) mod mapping;
pub(crate) mod public_only;
pub(crate) mod relay;

use libp2p::swarm::derive_prelude::Either;

/// Names the left side of an `Either`. libp2p keeps the names of its handlers' events private, but
/// not their variants.
trait HasLeft {
    type Left;
}

impl<L, R> HasLeft for Either<L, R> {
    type Left = L;
}
