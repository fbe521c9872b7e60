//! Runs the services that the binary lists. [`pocketmesh_host`] says what a service is.
//!
//! The open mesh needs [`relay`] and [`custody`], so they are in this crate and in every list.

pub mod custody;
mod inbox;
pub mod relay;

use crate::blobs::{self, Exchange};
use custody::Custody;
use futures::{
    FutureExt,
    future::{BoxFuture, try_join_all},
};
use inbox::Inbox;
use pocketmesh_api::{Answer, Api, Finding, status::ServiceProblem};
use pocketmesh_device::Reason;
use pocketmesh_home::{Config, grants::Rows};
use pocketmesh_host::{
    Activity, Context, Declaration, Grants, Health, Offering, Rules, Service, Shared,
    admission::{Admitted, Gate},
};
use pocketmesh_native::sent;
use pocketmesh_network::{Event, Stream};
use pocketmesh_protocol::{Input, Peer, services::Effect};
use pocketmesh_types::PeerId;
use relay::Relay;
use serde_json::{Map, Value};
use std::{any::Any, collections::BTreeSet, sync::Arc};

/// A name without streams. The network adds our protocol number, and so announces it.
const NUMBER: &str = "number";

/// The names that the network accepts and announces.
pub fn protocols(services: &[Declaration]) -> Vec<&'static str> {
    let mut names = BTreeSet::from([NUMBER, blobs::PROTOCOL, sent::PROTOCOL]);
    let announced = services.iter().filter(|service| service.is_announced);
    names.extend(announced.map(|service| service.protocol));
    names.into_iter().collect()
}

/// Whether a peer that accepts these protocols has our protocol number.
pub fn is_compatible(protocols: &[&str]) -> bool {
    protocols.contains(&NUMBER)
}

/// All services of a daemon, and the exchange of blobs, whose streams pass the same gate.
pub struct Services {
    pub blobs: Exchange,
    running: Vec<Running>,
    gate: Gate,
}

struct Running {
    declaration: Declaration,
    service: Box<dyn Service>,
    inbox: Inbox,
}

impl Services {
    /// Starts all services. They give nothing before the first call of [`enforce`](Self::enforce).
    pub fn new(services: &[Declaration], shared: Shared, blobs: Exchange) -> Self {
        // A service may dial before the protocol has heard of the list.
        shared
            .gate
            .set_denied(&shared.home.lock().config().deny.requesters);
        let start = |&declaration: &Declaration| {
            let mut shared = shared.clone();
            if !declaration.heeds_denials {
                shared.gate = Gate::default();
            }
            let context = Context::new(declaration.protocol, declaration.data.entries, shared);
            Running {
                declaration,
                inbox: Inbox::new(Arc::clone(&context.directory), declaration.streams),
                service: (declaration.start)(context),
            }
        };
        Self {
            blobs,
            running: services.iter().map(start).collect(),
            gate: shared.gate,
        }
    }

    fn all(&self) -> impl Iterator<Item = (&'static str, &dyn Service)> {
        let running = self.running.iter();
        running.map(|one| (one.declaration.data.name, &*one.service))
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut dyn Service> {
        self.running.iter_mut().map(|one| &mut *one.service)
    }

    pub fn custody(&self) -> &Custody {
        let found = self
            .all()
            .find_map(|(_, service)| (service as &dyn Any).downcast_ref());
        found.expect("every list has custody")
    }

    pub fn relay(&mut self) -> &mut Relay {
        let found = self
            .all_mut()
            .find_map(|service| (service as &mut dyn Any).downcast_mut());
        found.expect("every list has the relay")
    }

    /// Adds the handlers of all services to those of the core, which custody lends to other devices.
    pub fn register(&self, api: &mut Api, jobs: Arc<dyn custody::Jobs>) {
        self.custody().lend(api.local(), jobs);
        for (_, service) in self.all() {
            service.register(api);
        }
    }

    /// Passes an incoming stream on, or drops it.
    /// Returns one for sent folders, which belong to computing.
    pub fn accept(&mut self, protocol: &str, peer: PeerId, stream: Stream) -> Option<Admitted> {
        let mut running = self.running.iter_mut();
        if let Some(one) = running.find(|one| one.declaration.protocol == protocol) {
            one.inbox.accept(&*one.service, peer, stream);
        } else if protocol == blobs::PROTOCOL {
            self.blobs.accept(self.gate.admit(peer, stream).ok()?);
        } else if protocol == sent::PROTOCOL {
            return self.gate.admit(peer, stream).ok();
        }
        None
    }

    pub fn perform(&mut self, effect: &Effect, peer: &Peer) {
        for service in self.all_mut() {
            service.perform(effect, peer);
        }
    }

    /// Returns what the protocol has to know before it hears of this event.
    pub fn on_network(&mut self, event: &Event, config: &Config) -> Option<Input> {
        self.blobs.on_network(event);
        for one in &self.running {
            one.inbox.on_network(event);
        }
        self.relay().on_network(event, config)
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
        self.all_mut()
            .filter_map(|service| service.enforce(rules))
            .collect()
    }

    /// A closed mesh has removed these devices.
    pub fn on_removed(&mut self, devices: &BTreeSet<PeerId>) {
        for service in self.all_mut().filter(|_| !devices.is_empty()) {
            service.on_removed(devices);
        }
    }

    /// What all services together are doing.
    pub fn activity(&self) -> Activity {
        let mut all = Activity::default();
        for (_, service) in self.all() {
            let one = service.activity();
            all.partners.extend(one.partners);
            all.engagements.extend(one.engagements);
            all.needs_network |= one.needs_network;
            all.needs_seclusion |= one.needs_seclusion;
        }
        all
    }

    pub fn offerings(&self, config: &Config) -> Vec<Offering> {
        self.all()
            .filter_map(|(_, service)| service.offering(config))
            .collect()
    }

    /// The fields that services add to the daemon's status.
    pub fn status(&self) -> Map<String, Value> {
        self.all()
            .filter_map(|(name, service)| Some((name.into(), service.status()?)))
            .collect()
    }

    /// What is wrong with any service. The future asks the event loop, so it must run outside it.
    pub fn problems(&self) -> BoxFuture<'static, Answer<Vec<ServiceProblem>>> {
        let checks = Vec::from_iter(self.all().map(|(name, service)| (name, service.health())));
        let gather = async move {
            let mut problems = Vec::new();
            for (name, health) in checks {
                let Health { failures, warnings } = health.await?;
                for (findings, is_failure) in [(failures, true), (warnings, false)] {
                    problems.extend(findings.into_iter().map(|finding| ServiceProblem {
                        service: name.into(),
                        is_failure,
                        finding,
                    }));
                }
            }
            Ok(problems)
        };
        gather.boxed()
    }

    /// What the disk has lost of any service. The future must run outside the event loop.
    pub fn damage(&self) -> BoxFuture<'static, Answer<Vec<Finding>>> {
        let lists = Vec::from_iter(self.all().map(|(_, service)| service.damage()));
        Box::pin(async { Ok(try_join_all(lists).await?.concat()) })
    }

    /// The grants of all services. The future must run outside the event loop.
    pub fn grants(&self, peer: &Peer, config: &Config) -> Grants {
        let lists = Vec::from_iter(
            self.all()
                .map(|(name, service)| (name, service.grants(peer, config))),
        );
        let gather = async move {
            let mut all = Vec::new();
            for (name, grants) in lists {
                all.extend(grants.await?.into_iter().map(|it| it.of(name)));
            }
            Ok(all)
        };
        gather.boxed()
    }

    /// Returns what was counted outside the protocol. The loop asks at regular times.
    pub fn report(&mut self, config: &Config) -> Vec<Input> {
        let mut inputs = Vec::new();
        inputs.extend(self.blobs.report());
        inputs.push(self.relay().report(config));
        inputs
    }
}
