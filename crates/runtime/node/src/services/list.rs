//! The one list of services. All other lists, in the daemon and in its commands, follow from it.

use super::{Declaration, Service, chain, custody, exit, relay, sharing, sites, storage, studies};
use crate::home::layout::Entry;
use pocketmesh_api::Reason;

macro_rules! services {
    ($($kind:ident => $field:ident: $service:ty,)+) => {
        /// Names a service. A `match` on it shows every place that has to know a new one.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ServiceKind {
            $($kind,)+
        }

        impl ServiceKind {
            /// In the order in which `status` shows them.
            pub const ALL: [Self; [$(Self::$kind),+].len()] = [$(Self::$kind),+];

            pub(super) fn declaration(self) -> Declaration {
                match self {
                    $(Self::$kind => <$service>::declaration(),)+
                }
            }
        }

        /// The services of a daemon.
        pub struct Running {
            $(pub $field: $service,)+
        }

        impl Running {
            pub(super) fn get(&self, kind: ServiceKind) -> &dyn Service {
                match kind {
                    $(ServiceKind::$kind => &self.$field,)+
                }
            }

            pub(super) fn get_mut(&mut self, kind: ServiceKind) -> &mut dyn Service {
                match kind {
                    $(ServiceKind::$kind => &mut self.$field,)+
                }
            }
        }
    };
}

services! {
    Storage => storage: storage::Storage,
    Sites => sites: sites::Sites,
    Exit => exit: exit::Exits,
    Studies => studies: studies::Studies,
    Relay => relay: relay::Relay,
    Custody => custody: custody::Custody,
    Chain => chain: chain::Chain,
    Models => models: sharing::Sharing,
}

impl ServiceKind {
    /// The name in `status` and `doctor`.
    pub fn name(self) -> &'static str {
        self.declaration().name
    }

    /// All that the service keeps in the data folder.
    pub fn entries(self) -> &'static [Entry] {
        self.declaration().entries
    }

    /// All that the service may report to the owner.
    pub fn reasons(self) -> &'static [Reason] {
        self.declaration().reasons
    }
}
