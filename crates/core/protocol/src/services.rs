//! The list of the services that are sold by the unit. Each is a machine in a module of its own,
//! and knows credit only through the [meters](crate::settlement::Meters).

pub mod answers;
mod carry_over;
pub mod deliveries;
pub mod exit;
mod gauge;
mod machine;
pub(crate) mod own;
pub mod relay;
mod retries;
pub mod sites;
pub mod storage;
pub mod studies;

pub use crate::effect::ServiceEffect as Effect;
pub use carry_over::CarryOver;

use crate::{context::Context, settlement::Paid};
use machine::Machine;
use pocketmesh_types::{PeerId, Service, Usage};

/// How the CBOR of a [`Record`](crate::Record) begins that a later one will make needless.
pub const PASSING_PREFIX: &[u8] = b"\xa1\x67Storage";

/// The machines of all services.
#[derive(Debug, Default)]
pub struct Services {
    pub relay: relay::State,
    pub storage: storage::State,
    pub sites: sites::State,
    pub exit: exit::State,
    pub studies: studies::State,
    pub deliveries: deliveries::State,
}

impl Services {
    fn machine(&mut self, service: Service) -> &mut dyn Machine {
        match service {
            Service::Relay => &mut self.relay,
            Service::Storage => &mut self.storage,
            Service::Edge | Service::SiteRent => &mut self.sites,
            Service::Exit => &mut self.exit,
            Service::Study | Service::Model => &mut self.deliveries,
        }
    }

    /// The peers on which this device relies: its keepers, and the edges of its sites.
    pub fn partners(&self) -> impl Iterator<Item = PeerId> {
        let clients = self.storage.clients().values();
        let keepers = clients.flat_map(|client| client.contacts().keys().copied());
        let publishers = self.sites.publishers().values();
        keepers.chain(publishers.flat_map(sites::Publisher::edges))
    }

    pub(crate) fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage) {
        self.machine(bill.service).on_bill(context, from, bill);
    }

    pub(crate) fn on_paid(&mut self, context: &mut Context, paid: Paid) {
        self.machine(paid.agreement.service).on_paid(context, paid);
    }

    /// Forfeits the rent that a payee has accrued, because a voucher that we have lost may pay it.
    /// These records reach the journal before that voucher. specs/protocol/settlement.md §8.
    pub(crate) fn forfeit_rent(&mut self, context: &mut Context, payee: PeerId) {
        self.storage.forfeit_rent(context, payee);
        self.sites.forfeit_rent(context, payee);
    }

    /// Other peers are denied now. The driver ends their streams and circuits, which is all that
    /// relays, exits and studies need. Keepers and edges need successors.
    pub(crate) fn on_denied_changed(&mut self, context: &mut Context) {
        self.storage.check(context, None, false);
        self.sites.check_all(context);
    }

    pub(crate) fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        for &service in Service::ALL {
            self.machine(service).on_disconnected(context, peer);
        }
    }
}
