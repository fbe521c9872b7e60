//! What the control API and the services may ask of the event loop.
//!
//! A question only reads the driver. Each change that a request can make is a variant of
//! [`Request`] of its own.

use super::Driver;
use crate::{
    compute::{Compute, results::loss::Loss},
    credit::payments::Payments,
    device::{Enforcer, RulesReply},
    disk::Disk,
    grants::{GrantFiles, removals::Offer},
    services::Services,
    views::{earnings, facts::JobFacts, why::Observer},
};
use pocketmesh_api::SetMode;
use pocketmesh_home::Config;
use pocketmesh_host::View;
use pocketmesh_io::now;
use pocketmesh_network::Handle;
use pocketmesh_protocol::{Command, CommandId, Effect, Input, Peer, Reply};
use pocketmesh_types::{Instant, JobId, PeerId};
use pocketmesh_wire::{
    Key,
    message::{Needs, ProbeReply},
};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// A request of the control API, which the loop handles between two inputs.
pub enum Request {
    /// Reads the daemon's state.
    Question(Box<dyn FnOnce(&Driver) + Send>),
    /// Passes a command to the protocol: for a job, or for the fleet.
    Command {
        command: Command,
        reply: oneshot::Sender<Reply>,
    },
    /// Reports what the disk has lost of a finished job.
    Lost(JobId, Loss),
    /// Hands over the key that signs the list of this device's fleet.
    OwnFleet(Box<Key>),
    /// Checks the owner's rules, perhaps with a new mode.
    Rules {
        change: Option<SetMode>,
        reply: RulesReply,
    },
    /// Asks a neighbour whether it is there, and whether it would bid for a job.
    Probe {
        peer: PeerId,
        needs: Option<Needs>,
        reply: oneshot::Sender<ProbeReply>,
    },
    /// Stops the daemon.
    Stop,
}

/// Numbers the commands to the protocol, and brings each reply to its caller.
#[derive(Default)]
pub struct Commands {
    last_id: u64,
    waiting: BTreeMap<CommandId, oneshot::Sender<Reply>>,
}

impl Commands {
    /// Returns the protocol's input for a command.
    pub fn open(&mut self, command: Command, caller: Option<oneshot::Sender<Reply>>) -> Input {
        self.last_id += 1;
        let id = CommandId(self.last_id);
        self.waiting.extend(caller.map(|caller| (id, caller)));
        Input::Command { id, command }
    }

    pub fn reply(&mut self, id: CommandId, reply: Reply) {
        if let Some(caller) = self.waiting.remove(&id) {
            // The caller may have disconnected.
            let _ = caller.send(reply);
        }
    }

    pub fn refuse_all(&mut self, reason: &str) {
        for caller in std::mem::take(&mut self.waiting).into_values() {
            let _ = caller.send(Reply::Refused(reason.into()));
        }
    }
}

impl Driver {
    /// Handles a request. The caller has to carry out the returned effects.
    pub(super) fn on_request(&mut self, request: Request) -> Vec<Effect> {
        match request {
            Request::Question(ask) => {
                ask(self);
                Vec::new()
            }
            Request::Command { command, reply } => {
                // A command may hold a time of the wall clock, which may just have been set.
                let mut effects = self.handle(Input::WallClock(now()));
                let input = self.commands.open(command, Some(reply));
                effects.extend(self.handle(input));
                effects
            }
            Request::Lost(job, loss) => self.handle(loss.input(job).into()),
            Request::OwnFleet(key) => {
                self.peer.own_fleet(*key);
                Vec::new()
            }
            Request::Rules { change, reply } => {
                self.rules.on_request(change, reply);
                let mut effects = self.reload_settings();
                self.rules.read(self.home.config());
                effects.extend(self.enforce_rules());
                effects
            }
            Request::Probe { peer, needs, reply } => {
                // A denied peer does not learn which program a job has.
                let needs = needs.filter(|_| !self.peer.denied().contains(&peer));
                let probe = self.observer.probes.open(peer, needs, reply);
                self.send(peer, &probe.into(), Vec::new());
                Vec::new()
            }
            Request::Stop => self.begin_stop(),
        }
    }

    /// The same for a request of a service.
    pub(super) fn on_service(&mut self, request: pocketmesh_host::Request) -> Vec<Effect> {
        match request {
            pocketmesh_host::Request::Question(ask) => {
                ask(View {
                    peer: &self.peer,
                    config: self.config(),
                    space: self.disk.space(),
                    is_offline: self.rules.device().verdict().is_offline,
                    background_pause: self.rules.device().background_pause(),
                });
                Vec::new()
            }
            pocketmesh_host::Request::Input(input) => self.handle(*input),
            pocketmesh_host::Request::Wake => {
                self.rules.stay_online();
                self.enforce_rules()
            }
        }
    }
}

/// What a question can read.
impl Driver {
    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    pub fn config(&self) -> &Config {
        self.home.config()
    }

    pub fn now(&self) -> Instant {
        self.clock.now()
    }

    pub fn network(&self) -> &Handle {
        self.mesh.network()
    }

    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    pub fn payments(&self) -> &Payments {
        &self.payments
    }

    pub fn compute(&self) -> &Compute {
        &self.compute
    }

    pub(crate) fn grants(&self) -> &GrantFiles {
        &self.grants
    }

    /// The consents that await the owner's confirmation.
    pub fn offers(&self) -> &[Offer] {
        self.removals.offers()
    }

    pub fn rules(&self) -> &Enforcer {
        &self.rules
    }

    pub fn services(&self) -> &Services {
        &self.services
    }

    pub fn earning_facts(&self) -> earnings::Facts<'_> {
        earnings::Facts {
            peer: &self.peer,
            config: self.config(),
            measuring: &self.measuring,
            observer: &self.observer,
            device: self.rules.device(),
            network: self.network(),
            hours: self.grants.hours(),
        }
    }

    pub fn observer(&self) -> &Observer {
        &self.observer
    }

    pub fn job_facts(&self) -> JobFacts<'_> {
        JobFacts {
            peer: &self.peer,
            flows: &self.services.blobs.flows,
            compute: &self.compute,
            grants: &self.grants,
            network: self.network(),
            space: self.disk.space(),
            quota: self.config().storage.quota.0,
            cores: self.config().jobs.cores(),
        }
    }

    /// Why blobs find no room, if that is for the disk and not for the owner's quota.
    pub fn refusal_of_disk(&self) -> Option<String> {
        let used = self.compute.store_usage().used_bytes;
        let quota = self.config().storage.quota.0;
        self.disk.space().refusal(used, quota)
    }

    /// Why payments are stopped, if they are.
    pub fn credit_stopped(&self) -> Option<String> {
        let accounts = self.peer.settlement().accounts();
        accounts.halted().map(str::to_owned)
    }
}
