//! Shows the owner what the protocol has done, and why. specs/reasons.md.
//!
//! The protocol forgets an auction or a seat as soon as it can. So the daemon watches the messages
//! that pass, and keeps the recent ones in memory. Nothing here decides anything.

pub mod auctions;
pub mod earning;
pub mod found;
pub mod grid;
pub mod probes;
pub mod seats;
pub mod story;
mod timeline;

use super::job_log::JobLog;
use pocketmesh_io::now;
use pocketmesh_protocol::{
    Peer, RunId,
    compute::{Effect, Event},
};
use pocketmesh_types::{LeaseId, Outcome, PeerId, UnixTime};
use pocketmesh_wire::Message;
use std::collections::BTreeMap;

/// Watches the direct messages of a peer, and its own executions.
#[derive(Debug, Default)]
pub struct Observer {
    pub auctions: auctions::Auctions,
    pub seats: seats::Seats,
    pub probes: probes::Probes,
    pub found: found::Found,
    pub log: JobLog,
    /// When this device has taken each of its leases.
    pub taken: BTreeMap<LeaseId, UnixTime>,
}

impl Observer {
    /// `peer` has reported an event.
    pub fn on_event(&mut self, peer: &Peer, event: &Event) {
        self.auctions.on_event(now(), peer.me(), event);
        if let Event::LeaseTaken { .. } = event {
            let since = |lease| self.taken.get(lease).copied().unwrap_or_else(now);
            self.taken = peer
                .taken_leases()
                .map(|(lease, _)| (*lease, since(lease)))
                .collect();
        }
    }

    /// `peer` sends a message.
    pub fn on_sent(&mut self, peer: &Peer, to: PeerId, message: &Message) {
        timeline::on_sent(message);
        self.log.on_message("sent", to, message, peer);
        self.auctions.on_message(peer.me(), to, message);
        if let Message::Assign(assign) = message
            && let Some(job) = peer.jobs().of_lease(&assign.lease)
        {
            for assigned in &assign.tasks {
                self.seats.on_assigned(job, assigned.task, to);
            }
        }
    }

    /// `peer` may begin a task of its own.
    pub fn on_effect(&mut self, peer: &Peer, effect: &Effect) {
        let run = match effect {
            Effect::Execute(run) => run,
            Effect::ExecuteNative(native) => &native.run,
            _ => return,
        };
        if let Some((job, task)) = peer.jobs().task_of(&run.run)
            && let Some(job) = peer.jobs().get(&job)
        {
            self.seats.on_assigned(job, task, peer.me());
        }
    }

    /// `peer` is about to learn the outcome of an execution.
    pub fn on_executed(&mut self, peer: &Peer, run: RunId, outcome: &Outcome) {
        if let Some((job, task)) = peer.jobs().task_of(&run) {
            self.seats.on_claimed((task, job), peer.me(), outcome);
        }
    }

    /// `peer` is about to handle a message, and has not checked it yet.
    pub fn on_received(&mut self, peer: &Peer, from: PeerId, message: &Message) {
        self.log.on_message("received", from, message, peer);
        match message {
            Message::Commit(commit) => {
                for row in &commit.commits {
                    self.seats.on_committed((row.task, commit.job), from);
                }
            }
            Message::Claim(claim) => {
                for row in &claim.results {
                    self.seats
                        .on_claimed((row.task, claim.job), from, &row.outcome);
                }
            }
            Message::ProbeReply(reply) => self.probes.on_reply(from, reply),
            _ => self.auctions.on_message(from, peer.me(), message),
        }
    }
}
