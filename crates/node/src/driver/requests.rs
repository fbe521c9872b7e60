//! What the control API may ask of the event loop.
//!
//! A question only reads the driver. Each change that a request can make is a variant of
//! [`Request`] of its own.

use super::{Driver, rules::RulesReply};
use pocketmesh_api::SetMode;
use pocketmesh_ledger::driver::Backing;
use pocketmesh_protocol::{Command, Effect, Input, Reply};
use pocketmesh_types::PeerId;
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
    /// Submits or stops a job.
    Command {
        command: Command,
        reply: oneshot::Sender<Reply>,
    },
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
    /// Connects a device that its rules keep offline, for a few seconds.
    GoOnline,
    /// Reports what a chain says.
    Backings(BTreeMap<PeerId, Backing>),
    /// Stops the daemon.
    Stop,
}

impl Driver {
    /// Handles a request. The caller has to carry out the returned effects.
    pub(super) fn on_request(&mut self, request: Request) -> Vec<Effect> {
        match request {
            Request::Question(ask) => {
                ask(self);
                Vec::new()
            }
            Request::Command { command, reply } => self.command(command, reply),
            Request::OwnFleet(key) => {
                self.peer.own_fleet(*key);
                Vec::new()
            }
            Request::Rules { change, reply } => self.on_rules_request(change, reply),
            Request::Probe { peer, needs, reply } => {
                let probe = self.observer.probes.open(peer, needs, reply);
                self.send(peer, &probe.into(), Vec::new());
                Vec::new()
            }
            Request::GoOnline => {
                self.device.stay_online();
                self.enforce_rules()
            }
            Request::Backings(backings) => self
                .peer
                .handle(self.clock.now(), Input::Backings(backings)),
            Request::Stop => {
                self.stopping = true;
                Vec::new()
            }
        }
    }
}
