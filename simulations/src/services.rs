//! What surrounds storage, sites and studies. The peers decide, bill and pay as in the daemon. The
//! models here carry out their effects, and tell the checkers what was really served.
//!
//! Shards, rosters and the rounds of a study are in no journal, so they outlast a restore.

pub mod sites;
pub mod storage;
pub mod studies;

use crate::{
    checkers::Checkers,
    engine::{self, Core, MS, SECOND},
    node::Node,
    plant::Plant,
    sandbox::Task,
    seen::Observation,
    truth::{Truth, index_of},
    world::{Scheduled, World},
};
use pocketmesh_protocol::services::Effect as ServiceEffect;
use pocketmesh_protocol::{
    Effect, Input, Peer,
    services::storage::{Effect as StorageEffect, Input as StorageInput, RentTerms},
};
use pocketmesh_types::{PeerId, Service};
use serde::Deserialize;
use sites::Site;
use std::collections::BTreeMap;
use storage::Locker;
use studies::Study;

/// How long the driver takes for an effect of a service, at most. After a start, a visit may so
/// come before or after the vouchers that the payee shows.
const EFFECT_WITHIN: u64 = SECOND;
/// Wall clocks count milliseconds, so a client may measure a span as this much longer.
const CLOCK_ERROR_MAX: u64 = 2 * MS;

/// What a client has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// At each use, its owner writes a pack and challenges all keepers.
    Locker,
    /// At each use, its publisher challenges all edges.
    Site,
    /// Each use is a round.
    Study,
}

/// Each peer of one group has a locker, a site or a study.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Demand {
    pub kind: Kind,
    pub clients: String,
    /// The groups that offer the service.
    pub payees: Vec<String>,
    /// The time from one use to the next.
    pub every_s: std::num::NonZeroU64,
}

/// The lockers, sites and studies of a run, by their clients.
#[derive(Debug, Default)]
pub struct Services {
    pub lockers: BTreeMap<u32, Locker>,
    pub sites: BTreeMap<u32, Site>,
    pub studies: BTreeMap<u32, Study>,
}

impl Services {
    fn perform(&mut self, context: &mut Context<'_>, at: u32, effect: Effect) {
        let peer = context.core.host(at).id;
        match effect {
            Effect::Service(ServiceEffect::Storage(effect)) => {
                let locker = match effect {
                    StorageEffect::Drop(id) => self.lockers.values_mut().find(|it| it.id == id),
                    _ => self.lockers.get_mut(&at),
                };
                if let Some(locker) = locker {
                    locker.perform(context, peer, effect);
                }
            }
            Effect::Service(ServiceEffect::Sites(effect)) => {
                if let Some(site) = self.sites.get_mut(&at) {
                    site.perform(context, effect);
                }
            }
            Effect::Service(ServiceEffect::Studies(effect)) => {
                let mut studies = self.studies.values_mut();
                if let Some(study) = studies.find(|study| study.ticket() == effect.ticket) {
                    study.on_verdict(context, peer, effect.verdict);
                }
            }
            _ => {}
        }
    }
}

/// The rest of the world, as the model of a service sees it.
pub(crate) struct Context<'a> {
    core: &'a Core<Task, Scheduled>,
    nodes: &'a [Node],
    truth: &'a Truth,
    checkers: &'a mut Checkers,
    plant: Option<Plant>,
    inputs: Vec<(PeerId, Input)>,
}

impl<'a> Context<'a> {
    /// `None` while the peer is down.
    fn peer(&self, id: PeerId) -> Option<&'a Peer> {
        let host = self.core.host(index_of(&id));
        host.peer.as_deref().filter(|_| host.id == id)
    }

    /// The peer `to`, if `from` can open a stream to it.
    fn reach(&self, from: PeerId, to: PeerId) -> Option<&'a Peer> {
        self.core.host(index_of(&from)).link(index_of(&to))?;
        self.peer(to)
    }

    /// The peer gets the input when the model has returned.
    fn tell(&mut self, to: PeerId, input: impl Into<Input>) {
        self.inputs.push((to, input.into()));
    }

    fn observe(&mut self, observation: &Observation<'_>) {
        self.checkers
            .observe(self.truth, self.core.now, observation);
    }

    fn served(&mut self, service: Service, payee: PeerId, client: PeerId, units: u64) {
        let is_honest = self.nodes[index_of(&payee) as usize].bill_factor.is_none();
        self.observe(&Observation::Served {
            service,
            payee,
            client,
            units,
            is_honest,
        });
    }
}

/// The byte-hours of `bytes` in `span` microseconds, rounded up.
fn byte_hours(bytes: u64, span: u64) -> u64 {
    (u128::from(bytes) * u128::from(span)).div_ceil(u128::from(3_600 * SECOND)) as u64
}

impl World {
    /// Sets up the services of the scenario, and schedules their first use.
    pub(crate) fn plan_services(&mut self) {
        for (number, demand) in self.plan.services.clone().into_iter().enumerate() {
            for client in self.peers_of(&demand.clients) {
                let payees = demand.payees.iter().flat_map(|group| self.peers_of(group));
                let payees = Vec::from_iter(payees.filter(|&payee| payee != client));
                self.add_service(demand.kind, client, &payees);
            }
            let event = Scheduled::UseServices { demand: number };
            self.core.schedule(demand.every_s.get() * SECOND, event);
        }
    }

    fn peers_of(&self, group: &str) -> Vec<PeerId> {
        (0..self.nodes.len() as u32)
            .filter(|&at| self.group(at).name == group)
            .map(|at| self.core.host(at).id)
            .collect()
    }

    /// Gives a client a locker, a site or a study, and makes the payees its neighbours. They all
    /// learn of it at their next start.
    pub fn add_service(&mut self, kind: Kind, client: PeerId, payees: &[PeerId]) {
        let at = index_of(&client);
        for payee in payees.iter().map(index_of) {
            self.make_neighbours(at, payee);
            if kind == Kind::Locker {
                self.nodes[payee as usize].keep_terms = Some(storage::keep_terms());
            }
        }
        let services = &mut self.services;
        match kind {
            Kind::Locker => drop(services.lockers.insert(at, Locker::new(client, payees))),
            Kind::Site => drop(services.sites.insert(at, Site::new(client, payees))),
            Kind::Study => drop(services.studies.insert(at, Study::new(client, payees))),
        }
    }

    /// All clients of a demand use their service, until the phases are over.
    pub(crate) fn use_services(&mut self, number: usize) {
        if !self.jobs_wanted {
            return;
        }
        let demand = self.plan.services[number].clone();
        for client in self.peers_of(&demand.clients) {
            self.use_service(demand.kind, client);
        }
        let event = Scheduled::UseServices { demand: number };
        self.core.schedule(demand.every_s.get() * SECOND, event);
    }

    /// A client uses what [`add_service`](Self::add_service) has given it.
    pub fn use_service(&mut self, kind: Kind, client: PeerId) {
        const ADDED: &str = "the service was added";
        let at = index_of(&client);
        self.with_services(|services, context| match kind {
            Kind::Locker => {
                let locker = services.lockers.get_mut(&at).expect(ADDED);
                locker.write(context);
                locker.check(context);
            }
            Kind::Site => services.sites.get(&at).expect(ADDED).check(context),
            Kind::Study => services
                .studies
                .get_mut(&at)
                .expect(ADDED)
                .begin_round(context),
        });
    }

    /// What the driver finds on a peer's disk at its start, beside the journal.
    pub(crate) fn service_inputs(&self, at: u32) -> Vec<Input> {
        let peer = self.core.host(at).id;
        let terms = self.nodes[at as usize].keep_terms.clone();
        let terms = terms.map(|terms| StorageInput::Terms(terms, RentTerms::default()));
        let lockers = self.services.lockers.values();
        let sites = self.services.sites.values();
        terms
            .into_iter()
            .chain(lockers.filter_map(|locker| locker.at_start(peer)))
            .map(Input::from)
            .chain(
                sites
                    .filter_map(|site| site.at_start(peer))
                    .map(Input::from),
            )
            .collect()
    }

    /// Schedules an effect of a service.
    pub(crate) fn begin_service_effect(&mut self, at: u32, effect: Effect) {
        let span = if self.is_scripted {
            0
        } else {
            self.rng.links.below(EFFECT_WITHIN)
        };
        let event = Scheduled::ServiceEffect {
            at,
            incarnation: self.core.host(at).incarnation,
            effect: Box::new(effect),
        };
        self.core.schedule(span, event);
    }

    pub(crate) fn finish_service_effect(&mut self, at: u32, effect: Effect) {
        self.with_services(|services, context| services.perform(context, at, effect));
    }

    /// Lets the models act, and then passes their inputs to the peers.
    pub(crate) fn with_services(&mut self, act: impl FnOnce(&mut Services, &mut Context<'_>)) {
        let mut context = Context {
            core: &self.core,
            nodes: &self.nodes,
            truth: &self.truth,
            checkers: &mut self.checkers,
            plant: self.plant,
            inputs: Vec::new(),
        };
        act(&mut self.services, &mut context);
        for (to, input) in context.inputs {
            engine::handle_input(self, index_of(&to), input);
        }
    }
}
