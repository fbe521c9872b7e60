//! Counts what happens in a run: messages, bytes, auctions, jobs. It also computes two
//! fingerprints, of the order of events and of the messages.
//!
//! Counting never changes what happens.

use crate::{
    engine::{self, Local, SECOND},
    seen::Observation,
    truth::Truth,
    world::Scheduled,
};
use pocketmesh_protocol::{
    Reply,
    compute::{Event, Record},
};
use pocketmesh_types::JobId;
use pocketmesh_wire::{Kind, Message};
use std::collections::BTreeMap;

/// How many samples of each measure are kept.
const SAMPLES_MAX: usize = 200_000;

/// The counts of one second.
#[derive(Debug, Clone, Copy, Default)]
pub struct Second {
    /// Bytes of direct messages sent.
    pub direct_bytes: u64,
    /// Bytes of gossip received, without duplicates.
    pub gossip_bytes: u64,
    /// Final tasks so far.
    pub tasks_final: u64,
    /// Jobs that are on disk and not closed.
    pub jobs_open: u64,
    pub up: u64,
}

/// The counts of a run.
#[derive(Debug, Default)]
pub struct Meter {
    pub events: u64,
    /// A fingerprint of when events happened, and at which peers.
    pub fingerprint: u64,
    /// A fingerprint of the bytes of all direct messages.
    pub contents: u64,
    /// Connections that broke because of a loss.
    pub lost: u64,
    pub replayed: u64,
    pub partitions: u64,
    pub crashes: u64,
    /// Credit journals that a peer refused at its start.
    pub journals_refused: u64,
    pub banned: u64,
    pub renamed: u64,
    /// Jobs that were never submitted because their requester was down.
    pub not_submitted: u64,
    pub refused: u64,
    /// Executions that finished.
    pub executions: u64,
    /// Executions that requesters ran themselves.
    pub own_runs: u64,
    /// Fuel burned for other peers.
    pub fuel_for_others: u64,
    pub fetched_bytes: u64,
    /// Traffic of look-ups, and of connections made for a bid.
    pub overhead_bytes: u64,
    /// Direct messages by kind: count and bytes.
    pub sent: BTreeMap<Kind, (u64, u64)>,
    /// Received gossip by kind: count and bytes.
    pub gossip: BTreeMap<Kind, (u64, u64)>,
    pub seconds: Vec<Second>,
    /// The time that all peers were up, in seconds.
    pub peer_seconds: u64,
    /// Samples of each measure, by name.
    pub samples: BTreeMap<&'static str, Vec<f64>>,
    now: Second,
    bids: u64,
    offers: u64,
    /// Those received by, or sent from, fair requesters.
    bids_honest: u64,
    offers_honest: u64,
    offered: BTreeMap<JobId, u64>,
}

/// Adds a word to a fingerprint like FNV. The rotation spreads the high bits, because a word is
/// wider than FNV's bytes.
fn mix(fingerprint: u64, word: u64) -> u64 {
    (fingerprint ^ word)
        .wrapping_mul(0x0000_0100_0000_01b3)
        .rotate_left(23)
}

impl Meter {
    /// Counts an event that is about to be processed.
    pub fn on_event(&mut self, at: u64, event: &engine::Event<Scheduled>) {
        self.events += 1;
        let who = match event {
            engine::Event::Message { to, from, .. } => u64::from(*to) << 32 | u64::from(*from),
            engine::Event::Local {
                at,
                event: Local::Written(_) | Local::Finished(_) | Local::Deadline,
                ..
            } => u64::from(*at),
            _ => u64::MAX,
        };
        self.fingerprint = mix(mix(self.fingerprint, at), who);
    }

    /// Counts a direct message; `bytes` includes the envelope.
    pub fn on_sent(&mut self, kind: Kind, body: &[u8], bytes: usize) {
        self.contents = body.chunks(8).fold(self.contents, |fingerprint, chunk| {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            mix(fingerprint, u64::from_le_bytes(word))
        });
        let count = self.sent.entry(kind).or_default();
        count.0 += 1;
        count.1 += bytes as u64;
        self.now.direct_bytes += bytes as u64;
    }

    /// Counts traffic that carries no message: look-ups and new connections.
    pub fn on_overhead(&mut self, bytes: u64) {
        self.overhead_bytes += bytes;
        self.now.direct_bytes += bytes;
    }

    /// Counts a received gossip message.
    pub fn on_gossip_received(&mut self, kind: Kind, bytes: u32) {
        let count = self.gossip.entry(kind).or_default();
        count.0 += 1;
        count.1 += u64::from(bytes);
        self.now.gossip_bytes += u64::from(bytes);
    }

    /// Counts the answer to a command.
    pub fn on_reply(&mut self, reply: &Reply) {
        self.refused += u64::from(matches!(reply, Reply::Refused(_)));
    }

    /// Counts the bytes of a fetch.
    pub fn on_fetch(&mut self, bytes: u64) {
        self.fetched_bytes += bytes;
    }

    /// Ends the current second.
    pub fn tick(&mut self, up: usize) {
        self.now.up = up as u64;
        self.peer_seconds += up as u64;
        self.seconds.push(self.now);
        self.now = Second {
            tasks_final: self.now.tasks_final,
            jobs_open: self.now.jobs_open,
            ..Second::default()
        };
    }

    fn sample(&mut self, name: &'static str, value: f64) {
        let samples = self.samples.entry(name).or_default();
        if samples.len() < SAMPLES_MAX {
            samples.push(value);
        }
    }

    /// Counts what the checkers see, too.
    pub fn observe(&mut self, truth: &Truth, now: u64, observation: &Observation<'_>) {
        match observation {
            Observation::Received {
                to,
                message: Message::Bid(_),
                ..
            } => {
                self.bids += 1;
                self.bids_honest +=
                    u64::from(truth.peers[*to as usize].behaviour.is_fair_requester());
            }
            Observation::ExecutionFinished { at, job, task, .. } => {
                self.executions += 1;
                let facts = &truth.jobs[*job as usize];
                if facts.requester == *at {
                    self.own_runs += 1;
                } else {
                    self.fuel_for_others += facts.work(*task).fuel.0;
                }
            }
            Observation::Notified { at, event } => {
                let is_fair = truth.peers[*at as usize].behaviour.is_fair_requester();
                self.offers_honest += u64::from(is_fair && matches!(event, Event::Offered { .. }));
                self.on_notice(now, event);
            }
            Observation::Stored { record, .. } => self.on_record(truth, now, record),
            Observation::Final { tasks, .. } => self.now.tasks_final += tasks.len() as u64,
            _ => {}
        }
    }

    fn on_notice(&mut self, now: u64, event: &Event) {
        match event {
            Event::Offered { job, .. } => {
                self.offers += 1;
                self.offered.entry(*job).or_insert(now);
            }
            Event::AuctionClosed { bids, .. } => self.sample("bids_counted", *bids as f64),
            Event::Leased { job, .. } => {
                // Only the first lease ends the wait of a job.
                if let Some(began) = self
                    .offered
                    .get_mut(job)
                    .filter(|began| **began != u64::MAX)
                {
                    let waited = now - *began;
                    *began = u64::MAX;
                    self.sample("offer_to_lease_ms", waited as f64 / 1e3);
                }
            }
            _ => {}
        }
    }

    fn on_record(&mut self, truth: &Truth, now: u64, record: &Record) {
        match record {
            Record::Submitted { .. } => self.now.jobs_open += 1,
            Record::Closed { job, .. } => {
                self.now.jobs_open = self.now.jobs_open.saturating_sub(1);
                self.offered.remove(job);
                if let Some(facts) = truth.job(job) {
                    self.sample("job_s", (now - facts.at) as f64 / SECOND as f64);
                }
            }
            _ => {}
        }
    }

    /// All counts, by name.
    pub fn figures(&self, overlay: &crate::overlay::Overlay) -> Vec<(&'static str, f64)> {
        let up = self.peer_seconds.max(1) as f64;
        let [direct, heard] = [&self.sent, &self.gossip].map(|kinds| {
            let counts = kinds.values();
            counts.fold((0, 0), |sum, kind| (sum.0 + kind.0, sum.1 + kind.1))
        });
        let copies = 1.0 + overlay.gossip.duplicates_per_peer_max;
        let finals = self
            .seconds
            .last()
            .map_or(0, |second| second.tasks_final)
            .max(self.now.tasks_final);
        let per_peer_s = |count: u64| count as f64 / up;
        let per = |count: u64, of: u64| count as f64 / of.max(1) as f64;
        let all_bytes = direct.1 + self.overhead_bytes + heard.1;
        vec![
            ("events", self.events as f64),
            ("peer_hours", up / 3_600.0),
            ("direct_messages_per_peer_s", per_peer_s(direct.0)),
            ("direct_bytes_per_peer_s", per_peer_s(direct.1)),
            (
                "lookup_and_connect_bytes_per_peer_s",
                per_peer_s(self.overhead_bytes),
            ),
            ("bytes_per_peer_s", per_peer_s(all_bytes)),
            ("gossip_messages_per_peer_s", per_peer_s(heard.0)),
            ("gossip_bytes_per_peer_s", per_peer_s(heard.1)),
            (
                "gossip_bytes_per_peer_s_with_copies",
                heard.1 as f64 * copies / up,
            ),
            ("bids_per_offer", per(self.bids, self.offers)),
            (
                "bids_per_honest_offer",
                per(self.bids_honest, self.offers_honest),
            ),
            ("offers", self.offers as f64),
            ("executions", self.executions as f64),
            ("own_runs", self.own_runs as f64),
            ("gigafuel_for_others", self.fuel_for_others as f64 / 1e9),
            ("credit_journals_refused", self.journals_refused as f64),
            ("executions_per_result", per(self.executions, finals)),
            ("own_runs_per_result", per(self.own_runs, finals)),
            ("fetched_bytes", self.fetched_bytes as f64),
            ("connections_lost", self.lost as f64),
            ("messages_replayed", self.replayed as f64),
            ("partitions", self.partitions as f64),
            ("crashes", self.crashes as f64),
            ("disconnected_on_purpose", self.banned as f64),
            ("new_names", self.renamed as f64),
            ("jobs_not_submitted", self.not_submitted as f64),
            ("jobs_refused", self.refused as f64),
        ]
    }
}
