//! What the daemon does with other peers beside batch computing.
//!
//! A service is a folder with an `impl` of [`Service`], and a line in `list.rs`. The files in each
//! folder have the same names:
//!
//! | file | contents |
//! | --- | --- |
//! | `entries.rs` | what the service keeps in the data folder |
//! | `settings.rs` | its tables in `config.toml`; `home` reads them, so they import nothing of this crate |
//! | `host.rs` | what the service's crate needs of the daemon |
//! | `handlers.rs` | the owner's requests |
//! | `grants.rs` | what the owner lets others do, and the commands that revoke it |
//! | `views.rs` | what the owner is shown, and the service's health |
//!
//! Its reason codes are in [`pocketmesh_api::reason`], because clients need them too.

pub mod chain;
mod context;
mod contract;
pub mod custody;
mod directory;
mod event_loop;
pub mod exit;
mod inbox;
mod list;
pub mod relay;
pub mod sharing;
pub mod sites;
pub mod storage;
pub mod studies;

pub use context::Shared;
pub use context::site_words;
pub use event_loop::{EventLoop, Request, View};
pub use list::ServiceKind;

use crate::{
    admission::Admitted,
    admission::Gate,
    blobs::{self, Exchange},
    grants::Rows,
    home::{Config, layout::Entry},
};
use chain::Plugin;
use context::Context;
use contract::{Activity, Declaration, Grants, Health, Rules, Service, StreamLimits};
use futures::{FutureExt, future::BoxFuture};
use inbox::Inbox;
use list::Running;
use pocketmesh_api::{Answer, Api, status::ServiceProblem};
use pocketmesh_device::Reason;
use pocketmesh_native::sent;
use pocketmesh_network::{Event, Stream};
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::Arc,
};

/// All that the services keep in the data folder.
pub fn entries() -> impl Iterator<Item = &'static Entry> {
    ServiceKind::ALL.into_iter().flat_map(ServiceKind::entries)
}

/// A name without streams. The network adds our protocol number, and so announces it.
const NUMBER: &str = "number";

/// The names that the network accepts and announces.
pub fn protocols(has_chain: bool) -> Vec<&'static str> {
    let mut names = BTreeSet::from([NUMBER, blobs::PROTOCOL, sent::PROTOCOL]);
    for kind in ServiceKind::ALL {
        if has_chain || kind != ServiceKind::Chain {
            names.insert(kind.declaration().protocol);
        }
    }
    names.into_iter().collect()
}

/// Whether a peer that accepts these protocols has our protocol number.
pub fn is_compatible(protocols: &[&str]) -> bool {
    protocols.contains(&NUMBER)
}

/// Withdraws the consents whose limits were in a journal that is lost. `dir` is the data folder.
pub fn on_journal_lost(dir: &Path) -> io::Result<()> {
    studies::on_journal_lost(dir)
}

/// Prepares a backup for the day on which it is used, when its journal will be outdated.
pub fn on_copied(copy: &Path) -> io::Result<()> {
    studies::set_outdated(copy, copy, true)
}

/// The `copy` of a backup is about to enter the data folder `dir`. If that `had_journal`, the copy
/// has learned what `dir` knows.
pub fn on_restoring(dir: &Path, copy: &Path, had_journal: bool) -> io::Result<()> {
    studies::set_outdated(dir, copy, !had_journal)
}

/// All services of a daemon, and the exchange of blobs, whose streams pass the same gate.
pub struct Services {
    pub blobs: Exchange,
    pub running: Running,
    gate: Gate,
    inboxes: BTreeMap<ServiceKind, Inbox>,
}

impl Services {
    /// Starts all services. They give nothing before the first call of [`enforce`](Self::enforce).
    pub fn new(shared: Shared, blobs: Exchange, plugin: Option<Arc<dyn Plugin>>) -> Self {
        // A service may dial before the protocol has heard of the list.
        shared
            .gate
            .set_denied(&shared.home.lock().config().deny.requesters);
        let mut inboxes = BTreeMap::new();
        let mut context = |kind: ServiceKind| {
            let mut shared = shared.clone();
            if kind == ServiceKind::Chain {
                // Its streams carry vouchers, and a denial cancels no debt in either direction.
                shared.gate = Gate::default();
            }
            let declaration = kind.declaration();
            let context = Context::new(declaration, shared);
            inboxes.insert(
                kind,
                Inbox::new(Arc::clone(&context.directory), declaration.streams),
            );
            context
        };
        let running = Running {
            storage: storage::Storage::new(context(ServiceKind::Storage)),
            sites: sites::Sites::new(context(ServiceKind::Sites)),
            exit: exit::Exits::new(context(ServiceKind::Exit)),
            studies: studies::Studies::new(context(ServiceKind::Studies)),
            models: sharing::Sharing::new(context(ServiceKind::Models), shared.runner.clone()),
            relay: relay::Relay::new(context(ServiceKind::Relay)),
            custody: custody::Custody::new(context(ServiceKind::Custody)),
            chain: chain::Chain::new(context(ServiceKind::Chain), plugin),
        };
        Self {
            blobs,
            running,
            gate: shared.gate,
            inboxes,
        }
    }

    /// Adds the handlers of all services to those of the core, which custody lends to other devices.
    pub fn register(&self, api: &mut Api, jobs: Arc<dyn custody::Jobs>) {
        self.running.custody.lend(api.local(), jobs);
        for kind in ServiceKind::ALL {
            self.running.get(kind).register(api);
        }
    }

    /// Passes an incoming stream on, or drops it.
    /// Returns one for sent folders, which belong to computing.
    pub fn accept(&mut self, protocol: &str, peer: PeerId, stream: Stream) -> Option<Admitted> {
        let mut inboxes = self.inboxes.iter_mut();
        if let Some((&kind, inbox)) =
            inboxes.find(|(kind, _)| kind.declaration().protocol == protocol)
        {
            inbox.accept(self.running.get(kind), peer, stream);
        } else if protocol == blobs::PROTOCOL {
            self.blobs.accept(self.gate.admit(peer, stream).ok()?);
        } else if protocol == sent::PROTOCOL {
            return self.gate.admit(peer, stream).ok();
        }
        None
    }

    /// Returns what the protocol has to know before it hears of this event.
    pub fn on_network(&mut self, event: &Event, config: &Config) -> Option<Input> {
        self.blobs.on_network(event);
        for inbox in self.inboxes.values() {
            inbox.on_network(event);
        }
        self.running.relay.on_network(event, config)
    }

    /// Passes the owner's settings and rules on. Returns what is news to the protocol.
    pub fn enforce(
        &mut self,
        peer: &Peer,
        (config, grants): (&Config, &Rows),
        pause: Option<Reason>,
    ) -> Vec<Input> {
        self.gate.set_denied(peer.denied());
        // The rules on processor time and memory let services go on: they take little, or the owner
        // has agreed to each use.
        let is_paused = pause.is_some_and(|reason| reason <= Reason::Hours);
        let rules = Rules {
            config,
            grants,
            peer,
            is_paused,
            pause,
        };
        let kinds = ServiceKind::ALL.into_iter();
        kinds
            .filter_map(|kind| self.running.get_mut(kind).enforce(rules))
            .collect()
    }

    /// A closed mesh has removed these devices.
    pub fn on_removed(&mut self, devices: &BTreeSet<PeerId>) {
        for kind in ServiceKind::ALL.into_iter().filter(|_| !devices.is_empty()) {
            self.running.get_mut(kind).on_removed(devices);
        }
    }

    /// What all services together are doing.
    pub fn activity(&self) -> Activity {
        let mut all = Activity::default();
        for kind in ServiceKind::ALL {
            let one = self.running.get(kind).activity();
            all.partners.extend(one.partners);
            all.engagements.extend(one.engagements);
            all.needs_network |= one.needs_network;
            all.needs_seclusion |= one.needs_seclusion;
        }
        all
    }

    /// What is wrong with any service. The future asks the event loop, so it must run outside it.
    pub fn problems(&self) -> BoxFuture<'static, Answer<Vec<ServiceProblem>>> {
        let checks = ServiceKind::ALL.map(|kind| (kind, self.running.get(kind).health()));
        let gather = async move {
            let mut problems = Vec::new();
            for (kind, health) in checks {
                let Health { failures, warnings } = health.await?;
                for (findings, is_failure) in [(failures, true), (warnings, false)] {
                    problems.extend(findings.into_iter().map(|finding| ServiceProblem {
                        service: kind.name().into(),
                        is_failure,
                        finding,
                    }));
                }
            }
            Ok(problems)
        };
        gather.boxed()
    }

    /// The grants of all services. The future must run outside the event loop.
    pub fn grants(&self, peer: &Peer, config: &Config) -> Grants {
        let lists =
            ServiceKind::ALL.map(|kind| (kind, self.running.get(kind).grants(peer, config)));
        let gather = async move {
            let mut all = Vec::new();
            for (kind, grants) in lists {
                all.extend(grants.await?.into_iter().map(|it| it.of(kind.name())));
            }
            Ok(all)
        };
        gather.boxed()
    }

    /// Returns what was counted outside the protocol. The loop asks at regular times.
    pub fn report(&mut self, config: &Config) -> Vec<Input> {
        let mut inputs = Vec::new();
        inputs.extend(self.blobs.report());
        inputs.push(self.running.relay.report(config));
        inputs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_base_has_versions_and_the_chain_needs_its_plugin() {
        let mut names = vec![
            "blobs",
            "custody",
            "edge",
            "exit",
            "folders",
            "model",
            "number",
            "relay/1",
            "storage/1",
            "study",
        ];
        assert_eq!(protocols(false), names);
        names.insert(1, "chain/1");
        assert_eq!(protocols(true), names);
    }

    #[test]
    fn no_two_services_share_a_protocol() {
        let protocols = ServiceKind::ALL.map(|kind| kind.declaration().protocol);
        assert_eq!(BTreeSet::from(protocols).len(), protocols.len());
    }
}
