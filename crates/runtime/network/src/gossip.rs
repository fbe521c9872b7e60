//! Configures GossipSub: validation before forwarding, peer scores, and the filter for topics.
//!
//! Offers carry their own signature, so GossipSub's signatures are off. A message id is the hash of
//! the message's bytes.

use crate::{names::Names, position::Position};
use libp2p::gossipsub::{
    self, Behaviour, ConfigBuilder, MaxCountSubscriptionFilter, MessageAuthenticity, MessageId,
    PeerScoreParams, PeerScoreThresholds, TopicHash, TopicScoreParams, TopicSubscriptionFilter,
    ValidationMode,
};
use pocketmesh_types::limits::{OFFER_BYTES_MAX, OFFER_DEPTH_MAX};
use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

/// Room for GossipSub's own fields around an offer.
const ENVELOPE_BYTES_MAX: usize = 1 << 10;
/// GossipSub's default. A heartbeat repairs the mesh, and advertises messages to peers that may
/// have missed them. *Measured*: each costs three wake-ups.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// The same for a frugal peer.
const HEARTBEAT_FRUGAL: Duration = Duration::from_secs(5);
/// Until its first heartbeat, a peer forwards only to neighbours that happen to have grafted it.
const FIRST_HEARTBEAT: Duration = Duration::from_millis(300);
/// Heartbeats for which a message waits for its verdict.
const HISTORY: usize = 6;
/// How often scores decay. They last for many minutes, so finer steps would only cost wake-ups.
const DECAY_INTERVAL: Duration = Duration::from_secs(15);
/// How long copies of a message are recognised as duplicates. Older copies do no harm: offers live
/// ten minutes at most and expire by themselves.
const SEEN_TIME: Duration = Duration::from_secs(120);
/// Messages queued for one slow neighbour: 4 MiB.
const QUEUE_PER_PEER: usize = 256;
/// Own messages kept until a subscriber is connected.
const UNSENT_MAX: usize = 64;

/// Below this score a peer is ignored. A peer that breaks the rules is put there at once.
pub(crate) const GRAYLIST: f64 = -2500.0;

/// The topics that a peer subscribes to: one per depth.
const TOPICS: usize = OFFER_DEPTH_MAX as usize + 1;

/// Ignores subscriptions to topics that are not ours by name. We do track topics of positions other
/// than our own, since we may want to publish there.
#[derive(Debug)]
pub(crate) struct OurTopics(Names);

impl TopicSubscriptionFilter for OurTopics {
    fn can_subscribe(&mut self, topic: &TopicHash) -> bool {
        self.0.is_offers(topic.as_str())
    }
}

/// GossipSub with our topic filter.
pub(crate) type Gossip =
    Behaviour<gossipsub::IdentityTransform, MaxCountSubscriptionFilter<OurTopics>>;

/// GossipSub, subscribed to the topic of `me` at every depth.
pub(crate) fn build(names: &Names, me: libp2p::PeerId, frugal: bool) -> Result<Gossip, String> {
    let position = Position::of_peer(me);
    let topics: Vec<_> = (0..=OFFER_DEPTH_MAX)
        .map(|depth| names.offers(&position, depth))
        .collect();
    let filter = MaxCountSubscriptionFilter {
        filter: OurTopics(names.clone()),
        max_subscribed_topics: TOPICS,
        max_subscriptions_per_request: TOPICS,
    };
    let config = config(names, if frugal { HEARTBEAT_FRUGAL } else { HEARTBEAT })?;
    let mut gossip =
        Gossip::new_with_subscription_filter(MessageAuthenticity::Anonymous, config, filter)?;
    let scores = scores(topics.iter().map(|topic| topic.hash()));
    gossip.with_peer_score(scores, thresholds())?;
    for topic in &topics {
        gossip.subscribe(topic).map_err(|error| error.to_string())?;
    }
    Ok(gossip)
}

fn config(names: &Names, heartbeat: Duration) -> Result<gossipsub::Config, String> {
    ConfigBuilder::default()
        .protocol_id_prefix(names.gossip())
        .heartbeat_interval(heartbeat)
        .heartbeat_initial_delay(FIRST_HEARTBEAT)
        .history_length(HISTORY)
        .duplicate_cache_time(SEEN_TIME)
        .max_transmit_size(OFFER_BYTES_MAX + ENVELOPE_BYTES_MAX)
        .connection_handler_queue_len(QUEUE_PER_PEER)
        .validation_mode(ValidationMode::Anonymous)
        .validate_messages()
        .flood_publish(true)
        .message_id_fn(|message| MessageId::new(blake3::hash(&message.data).as_bytes()))
        .build()
        .map_err(|error| error.to_string())
}

/// The scoring of Filecoin's network: the first delivery of a message earns a little, an invalid
/// message costs a lot for a long time. Low traffic is no misbehaviour here, so P3 is off.
/// Connections per address are limited in [`crate::gate`], so P6 is off too.
fn scores(topics: impl Iterator<Item = TopicHash>) -> PeerScoreParams {
    PeerScoreParams {
        topics: topics.map(|topic| (topic, topic_scores())).collect(),
        topic_score_cap: 100.0,
        app_specific_weight: 1.0,
        ip_colocation_factor_weight: 0.0,
        behaviour_penalty_weight: -10.0,
        behaviour_penalty_threshold: 6.0,
        behaviour_penalty_decay: decay(Duration::from_secs(3600)),
        decay_interval: DECAY_INTERVAL,
        retain_score: Duration::from_secs(600),
        ..PeerScoreParams::default()
    }
}

/// The factor for each [`DECAY_INTERVAL`] that leaves 1 % of a counter after `time`.
fn decay(time: Duration) -> f64 {
    gossipsub::score_parameter_decay_with_base(time, DECAY_INTERVAL, 0.01)
}

fn topic_scores() -> TopicScoreParams {
    TopicScoreParams {
        topic_weight: 0.5,
        time_in_mesh_weight: 0.001,
        time_in_mesh_quantum: Duration::from_secs(1),
        time_in_mesh_cap: 3600.0,
        first_message_deliveries_weight: 0.5,
        first_message_deliveries_decay: decay(Duration::from_secs(600)),
        first_message_deliveries_cap: 100.0,
        mesh_message_deliveries_weight: 0.0,
        mesh_failure_penalty_weight: 0.0,
        // The penalty grows with the square: the fifth invalid message within an hour reaches the
        // graylist.
        invalid_message_deliveries_weight: -200.0,
        invalid_message_deliveries_decay: decay(Duration::from_secs(3600)),
        ..TopicScoreParams::default()
    }
}

fn thresholds() -> PeerScoreThresholds {
    PeerScoreThresholds {
        gossip_threshold: -500.0,
        publish_threshold: -1000.0,
        graylist_threshold: GRAYLIST,
        accept_px_threshold: 1000.0,
        opportunistic_graft_threshold: 3.5,
    }
}

/// An own message that waits for subscribers.
#[derive(Debug)]
pub(crate) struct UnsentMessage {
    /// The position of its key. Peers around it subscribe to the topic.
    pub(crate) position: Position,
    pub(crate) depth: u8,
    pub(crate) bytes: Vec<u8>,
    /// When to stop searching for subscribers. `None` if the first neighbour will do (depth 0).
    pub(crate) until: Option<Instant>,
    /// Peers dialled for this message.
    pub(crate) dialled: usize,
}

/// Own messages that wait for subscribers.
#[derive(Debug, Default)]
pub(crate) struct Unsent(VecDeque<UnsentMessage>);

impl Unsent {
    /// Adds a message. If the queue is full, the oldest is dropped.
    pub(crate) fn keep(&mut self, message: UnsentMessage) {
        if self.0.len() == UNSENT_MAX {
            self.0.pop_front();
        }
        self.0.push_back(message);
    }

    /// Removes and returns all messages.
    pub(crate) fn take(&mut self) -> VecDeque<UnsentMessage> {
        std::mem::take(&mut self.0)
    }

    /// Whether any message is searching for subscribers.
    pub(crate) fn is_searching(&self) -> bool {
        self.0.iter().any(|message| message.until.is_some())
    }

    /// The messages that are searching for subscribers.
    pub(crate) fn searching(&mut self) -> impl Iterator<Item = &mut UnsentMessage> {
        self.0.iter_mut().filter(|message| message.until.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parameters_are_consistent() {
        assert!(build(&Names::new("test"), libp2p::PeerId::random(), false).is_ok());
    }

    #[test]
    fn the_mesh_has_gossipsubs_own_degree() {
        let config = config(&Names::new("test"), HEARTBEAT).expect("consistent");
        // The simulator assumes this degree: simulations/overlay.toml.
        assert_eq!(config.mesh_n(), gossipsub::Config::default().mesh_n());
    }

    #[test]
    fn five_invalid_messages_reach_the_graylist_and_two_do_not() {
        let score = |invalid: f64| {
            let topic = topic_scores();
            topic.topic_weight * topic.invalid_message_deliveries_weight * invalid * invalid
        };
        assert!(score(5.0) <= GRAYLIST);
        assert!(score(2.0) > thresholds().gossip_threshold);
    }

    #[test]
    fn unsent_messages_are_bounded_and_the_newest_stay() {
        let mut unsent = Unsent::default();
        let position = Position::of_key(&[1; 32]);
        (0..100u8).for_each(|n| {
            unsent.keep(UnsentMessage {
                position,
                depth: 0,
                bytes: vec![n],
                until: None,
                dialled: 0,
            })
        });
        let kept = unsent.take();
        assert_eq!(kept.len(), UNSENT_MAX);
        assert_eq!(kept.back().map(|message| &message.bytes), Some(&vec![99]));
    }
}
