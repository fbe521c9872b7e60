//! The list of the services that are sold by the unit. Each is a machine in a module of its own,
//! and knows credit only through the [meters](crate::settlement::Meters).

pub mod relay;
pub mod storage;

use crate::{context::Context, settlement::Paid};
use pocketmesh_types::{PeerId, Service, Usage};

/// What concerns every service.
trait Machine {
    /// A peer bills us. The meters take the bill only if the service passes it on.
    fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage);

    /// A client has paid a bill of ours.
    fn on_paid(&mut self, context: &mut Context, paid: Paid);

    /// The session with a peer has ended.
    fn on_disconnected(&mut self, context: &mut Context, peer: PeerId);
}

/// The machines of all services.
#[derive(Debug, Default)]
pub struct Services {
    pub relay: relay::State,
    pub storage: storage::State,
}

impl Services {
    fn machine(&mut self, service: Service) -> &mut dyn Machine {
        match service {
            Service::Relay => &mut self.relay,
            Service::Storage => &mut self.storage,
        }
    }

    pub(crate) fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage) {
        self.machine(bill.service).on_bill(context, from, bill);
    }

    pub(crate) fn on_paid(&mut self, context: &mut Context, paid: Paid) {
        self.machine(paid.agreement.service).on_paid(context, paid);
    }

    pub(crate) fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        for &service in Service::ALL {
            self.machine(service).on_disconnected(context, peer);
        }
    }
}
