//! Publishes messages into a swarm and follows each: which peers received it, from whom, and with
//! what delay.

use super::swarm::{Heard, Member, Swarm};
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use tokio::time::timeout;

/// The size of an offer. GossipSub announces only messages above 1,000 bytes to neighbours in order
/// to save copies, so this is the case with more duplicates.
const MESSAGE_BYTES: usize = 512;
/// Messages in flight at the same time.
const UNDER_WAY_MAX: usize = 4;
/// GossipSub offers a message to peers outside the mesh for 1.5 s. After this time without news,
/// nothing more will arrive.
const QUIET: Duration = Duration::from_secs(4);
/// After this time without a copy of any message, none is in flight.
const QUIET_COPIES: Duration = Duration::from_millis(400);
/// The path of one message through the swarm.
struct Trace {
    publisher: PeerId,
    published: Instant,
    /// For each peer: from whom it received the message, and when.
    heard: BTreeMap<PeerId, (PeerId, Instant)>,
}

impl Trace {
    /// The number of links between the publisher and `peer`, or `None` if the path leads through a
    /// peer that we do not follow.
    fn hops(&self, peer: PeerId) -> Option<usize> {
        let mut hops = 0;
        let mut at = peer;
        while at != self.publisher {
            at = self.heard.get(&at)?.0;
            hops += 1;
        }
        Some(hops)
    }

    /// The time between the receipt at the previous peer and at `peer`.
    fn hop_delay(&self, peer: PeerId) -> Option<Duration> {
        let (from, at) = self.heard[&peer];
        let told = if from == self.publisher {
            self.published
        } else {
            self.heard.get(&from)?.1
        };
        Some(at.saturating_duration_since(told))
    }
}

/// How a set of messages spread.
#[derive(Debug)]
pub struct Spread {
    /// The share of pairs (message, living peer) in which the peer received the message.
    pub delivery: f64,
    /// Copies beyond the first, per pair.
    pub duplicates: f64,
    /// Sorted.
    hops: Vec<usize>,
    /// Sorted.
    hop_delays: Vec<Duration>,
}

impl Spread {
    /// The hop count that is not exceeded by this many thousandths of the received messages.
    pub fn hops(&self, thousandths: usize) -> usize {
        self.hops[(self.hops.len() - 1) * thousandths / 1000]
    }

    pub fn hops_mean(&self) -> f64 {
        self.hops.iter().sum::<usize>() as f64 / self.hops.len() as f64
    }

    /// The delay per link in milliseconds that is not exceeded by this many thousandths of the
    /// links.
    pub fn hop_delay_ms(&self, thousandths: usize) -> f64 {
        self.hop_delays[(self.hop_delays.len() - 1) * thousandths / 1000].as_secs_f64() * 1e3
    }
}

/// The messages of one phase, and the peers that publish and receive them.
pub struct Spreading<'a> {
    swarm: &'a mut Swarm,
    /// First copies seen before this phase. Part of every message, because GossipSub spreads the
    /// same bytes only once.
    before: u64,
    listeners: BTreeSet<PeerId>,
    publishers: Vec<Member>,
    traces: BTreeMap<Vec<u8>, Trace>,
    /// Messages that some peer has not received yet but still may.
    under_way: BTreeSet<Vec<u8>>,
}

impl<'a> Spreading<'a> {
    /// Starts a phase in which `members` publish and receive.
    pub fn among(swarm: &'a mut Swarm, members: &[Member]) -> Self {
        let listeners = members.iter().map(|member| member.id).collect();
        let before = swarm.copies.seen().0;
        Self {
            swarm,
            before,
            listeners,
            publishers: members.to_vec(),
            traces: BTreeMap::new(),
            under_way: BTreeSet::new(),
        }
    }

    /// Publishes `messages` messages from random peers, and follows them until all have arrived or
    /// are lost.
    pub async fn publish_all(mut self, messages: usize) -> Spread {
        let again_before = self.swarm.copies.seen().1;
        for number in 0..messages {
            self.publish(number).await;
            self.until_under_way(UNDER_WAY_MAX).await;
        }
        self.until_under_way(0).await;
        self.until_quiet().await;
        let (first, again) = self.swarm.copies.seen();
        let heard: usize = self.traces.values().map(|trace| trace.heard.len()).sum();
        assert_eq!(
            first - self.before,
            heard as u64,
            "each first copy in the log is a message that a peer heard"
        );
        self.spread(again - again_before)
    }

    async fn publish(&mut self, number: usize) {
        let mut bytes = vec![0; MESSAGE_BYTES];
        let mut random = blake3::Hasher::new()
            .update(format!("{number} after {}", self.before).as_bytes())
            .finalize_xof();
        random.fill(&mut bytes);
        let pick = usize::from(bytes[0]) << 8 | usize::from(bytes[1]);
        let publisher = &self.publishers[pick % self.publishers.len()];
        let trace = Trace {
            publisher: publisher.id,
            published: Instant::now(),
            heard: BTreeMap::new(),
        };
        self.traces.insert(bytes.clone(), trace);
        self.under_way.insert(bytes.clone());
        publisher
            .handle
            .publish([0; 32], 0, bytes)
            .await
            .expect("published");
    }

    /// Waits until at most `most` messages are in flight. Gives up on all if nothing arrives any
    /// more.
    async fn until_under_way(&mut self, most: usize) {
        while self.under_way.len() > most {
            match timeout(QUIET, self.swarm.heard.recv()).await {
                Ok(heard) => self.on_heard(heard.expect("they run")),
                Err(_) => self.under_way.clear(),
            }
        }
    }

    fn on_heard(&mut self, heard: Heard) {
        let Some(trace) = self.traces.get_mut(&heard.bytes) else {
            return;
        };
        if !self.listeners.contains(&heard.by) {
            return;
        }
        let before = trace.heard.insert(heard.by, (heard.from, heard.at));
        assert!(before.is_none(), "a message is received once");
        if trace.heard.len() + 1 == self.listeners.len() {
            self.under_way.remove(&heard.bytes);
        }
    }

    /// Waits until no more duplicates arrive.
    async fn until_quiet(&mut self) {
        let mut seen = None;
        while seen != Some(self.swarm.copies.seen()) {
            seen = Some(self.swarm.copies.seen());
            while let Ok(heard) = timeout(QUIET_COPIES, self.swarm.heard.recv()).await {
                self.on_heard(heard.expect("they run"));
            }
        }
    }

    fn spread(&self, again: u64) -> Spread {
        let pairs = (self.traces.len() * (self.listeners.len() - 1)) as f64;
        let each = || {
            self.traces
                .values()
                .flat_map(|trace| trace.heard.keys().map(move |peer| (trace, *peer)))
        };
        let mut hops: Vec<_> = each()
            .filter_map(|(trace, peer)| trace.hops(peer))
            .collect();
        let mut hop_delays: Vec<_> = each()
            .filter_map(|(trace, peer)| trace.hop_delay(peer))
            .collect();
        hops.sort_unstable();
        hop_delays.sort_unstable();
        Spread {
            delivery: each().count() as f64 / pairs,
            duplicates: again as f64 / pairs,
            hops,
            hop_delays,
        }
    }
}
