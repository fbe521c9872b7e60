//! The list of the services that are sold by the unit. Each is a machine in a module of its own,
//! and knows credit only through the [meters](crate::settlement::Meters).

pub mod answers;
mod carry_over;
pub mod deliveries;
pub mod exit;
mod gauge;
pub mod relay;
pub mod sites;
pub mod storage;
pub mod studies;

pub use carry_over::CarryOver;

use crate::{context::Context, fleet::Fleet, settlement::Paid};
use core::time::Duration;
use pocketmesh_types::{PeerId, Service, Usage, rental::HOUR};

/// How the CBOR of a [`Record`](crate::Record) begins that a later one will make needless.
pub const PASSING_PREFIX: &[u8] = b"\xa1\x67Storage";

macro_rules! effects {
    ($($service:ident($effect:ty),)+) => {
        /// What the driver is to do for one service.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Effect {
            $($service($effect),)+
        }

        $(impl From<$effect> for crate::Effect {
            fn from(effect: $effect) -> Self {
                Self::Service(Effect::$service(effect))
            }
        })+
    };
}

effects! {
    Relay(relay::Effect),
    Storage(storage::Effect),
    Sites(sites::Effect),
    Studies(studies::Effect),
    Exit(exit::Effect),
}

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

/// How a visit to a denied keeper or edge ends. It never reaches the driver.
const DENIED: &str = "you have denied it, or the mesh has removed it: see `pocketmesh deny list`";

/// The pause after a first failure. It doubles, up to the usual hour.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The pause after this many attempts in vain.
fn backoff(failures: u32) -> Duration {
    RETRY_AFTER.saturating_mul(1 << failures.min(16)).min(HOUR)
}

/// Whether a peer is this device or a member of its fleet.
pub(crate) fn is_own(context: &Context, fleet: &Fleet, peer: PeerId) -> bool {
    peer == context.config.me || fleet.is_member(context, &peer)
}

/// Whether a peer may get the owner's data without being named for it.
/// specs/protocol/admission.md §6.
pub(crate) fn may_receive(context: &Context, fleet: &Fleet, peer: PeerId) -> bool {
    !context.admission.lacks_mesh || is_own(context, fleet, peer) || context.consent.trusts(&peer)
}
