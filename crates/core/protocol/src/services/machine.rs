//! What the machine of every service has to handle.

use crate::{context::Context, settlement::Paid};
use pocketmesh_types::{PeerId, Usage};

/// What concerns every service.
pub(super) trait Machine {
    /// A peer bills us. The meters take the bill only if the service passes it on.
    fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage);

    /// A client has paid a bill of ours.
    fn on_paid(&mut self, context: &mut Context, paid: Paid);

    /// The session with a peer has ended.
    fn on_disconnected(&mut self, context: &mut Context, peer: PeerId);
}
