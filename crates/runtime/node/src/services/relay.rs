//! Paid relaying: the network counts the bytes of circuits, and the protocol bills and pays them.
//! This module carries values between the two, and keeps the counts of the day on disk.
//! specs/protocol/nat.md §4.

pub mod entries;

use crate::device::connects_members;
use futures::{
    FutureExt,
    future::{self, BoxFuture},
};
use pocketmesh_api::{Answer, Api, Finding, Grant, reason};
use pocketmesh_home::Config;
use pocketmesh_home::services::ServiceData;
use pocketmesh_host::{
    Activity, Context, Declaration, Grants, Health, Rules, Service, StreamLimits,
    admission::Admitted, admitted, audience,
};
use pocketmesh_io::{OnDamage, StateFile, atomic_file, now};
use pocketmesh_network::{Event, Handle, ReachedLimit, RelayDay, RelayLimits};
use pocketmesh_protocol::services::Effect as ServiceEffect;
use pocketmesh_protocol::{
    Input, Peer,
    services::relay::{self, Effect},
};
use pocketmesh_types::{PeerId, rental::DAY, text::count};
use std::{collections::BTreeSet, time::Instant};

/// What a relay carries for a peer in a day without payment: enough to keep a transfer going while
/// payments are under way.
const FREE_BYTES: u64 = 16 << 20;
/// The counts are saved after this many bytes, so a kill forgets no more of them. Guess.
const SAVE_BYTES: u64 = 32 << 20;

/// The limits of this device as a relay. `None` if it is none.
pub fn limits(config: &Config) -> Option<RelayLimits> {
    config.provide.relay.then_some(RelayLimits {
        free: FREE_BYTES,
        per_peer: config.provide.relay_per_peer.0,
        total: config.provide.relay_per_day.0,
    })
}

/// The allow list, and the fleet, which needs no entry. `None` if the list admits everybody.
fn allowed_clients(peer: &Peer, config: &Config) -> Option<BTreeSet<PeerId>> {
    // The list that is in force has only this device while that is private.
    let list = if connects_members(peer, config) {
        &config.allow
    } else {
        &peer.admission().allow
    };
    let mut allowed = list.requesters.clone();
    if allowed.is_empty() {
        return None;
    }
    if let Some(fleet) = peer.fleet().list() {
        let listed = fleet.members.iter().map(|member| member.peer);
        // The fleet's list may have expired.
        allowed.extend(listed.filter(|member| peer.is_member(member)));
    }
    Some(allowed)
}

/// What the owner of the device `me` reads about a limit of another relay.
fn finding_of(limit: &ReachedLimit, me: PeerId) -> Finding {
    let client = if limit.client == me {
        "this device".to_owned()
    } else {
        limit.client.to_string()
    };
    let left = limit.until.saturating_duration_since(Instant::now());
    let text = format!(
        "the relay {} has reached its daily limit for {client}; its next day begins within {}",
        limit.relay,
        count(left.as_secs() / 3600 + 1, "hour"),
    );
    reason::relay::RELAY_LIMIT.saying(text)
}

/// This device as a relay, and as the client of relays.
pub struct Relay {
    network: Handle,
    file: StateFile<Option<RelayDay>>,
    /// Set while today's counts are unknown. The limits may be used up, so nothing is relayed.
    damaged_since: Option<Instant>,
    /// Bytes that were relayed since the counts were last saved.
    unsaved: u64,
}

impl Relay {
    /// Goes on with the counts of the day.
    pub fn new(context: Context) -> Self {
        let on_damage = OnDamage::Refuse {
            remedy: reason::relay::RELAY_DAMAGED.remedy(),
        };
        let file = StateFile::new(context.path(entries::COUNTS), on_damage);
        let mut damaged_since = None;
        match file.load() {
            Ok(Some(day)) => context.network.relayed().resume(day, now()),
            Ok(None) => {}
            Err(damage) => {
                tracing::warn!("nothing is relayed: {damage}");
                damaged_since = Some(Instant::now());
            }
        }
        Self {
            network: context.network,
            file,
            damaged_since,
            unsaved: 0,
        }
    }

    /// The protocol counts bytes only while their peer is connected. So it gets the readings before
    /// it hears that a peer has come or gone.
    pub fn on_network(&mut self, event: &Event, config: &Config) -> Option<Input> {
        let is_due = matches!(
            event,
            Event::Relayed | Event::Connected { .. } | Event::Disconnected { .. }
        );
        is_due.then(|| self.read(config, SAVE_BYTES))
    }

    /// The bytes that were relayed since the last reading.
    pub fn report(&mut self, config: &Config) -> Input {
        self.read(config, 1)
    }

    fn read(&mut self, config: &Config, save_after: u64) -> Input {
        let readings = self.network.relayed().take();
        self.unsaved += readings.values().map(|bytes| bytes.by_us).sum::<u64>();
        if self.unsaved >= save_after {
            self.save();
        }
        let per_gib = config.provide.relay_price;
        relay::Input::Counted { readings, per_gib }.into()
    }

    /// Puts the limits in force. The loop calls this after each report.
    pub async fn configure(&mut self, config: &Config) {
        if let Some(since) = self.damaged_since {
            // After a day, the lost counts would have expired.
            let has_expired =
                since.elapsed() >= DAY && atomic_file::remove(self.file.path()).is_ok();
            if has_expired || !self.file.path().exists() {
                self.damaged_since = None;
            }
        }
        let limits = limits(config).filter(|_| self.damaged_since.is_none());
        // This fails only when the network has stopped, which the loop notices by itself.
        let _ = self.network.set_relay(limits).await;
    }

    /// Saves the counts of the day. A failure is no reason to stop relaying.
    pub fn save(&mut self) {
        self.unsaved = 0;
        let Some(day) = self.network.relayed().day(now()) else {
            return;
        };
        if let Err(error) = self.file.save(&Some(day)) {
            tracing::warn!(%error, "failed to save what was relayed today");
        }
    }
}

impl Service for Relay {
    fn declaration() -> Declaration {
        Declaration {
            data: ServiceData::new("relay", entries::ALL),
            reasons: reason::relay::ALL,
            // It has no streams, but announcing it is part of the base.
            protocol: "relay/1",
            is_announced: true,
            heeds_denials: true,
            streams: StreamLimits::per_peer(0),
            access: None,
            start: |context| Box::new(Self::new(context)),
        }
    }

    fn register(&self, _: &mut Api) {
        // The status of the daemon has its figures.
    }

    fn enforce(&mut self, rules: Rules<'_>) -> Option<Input> {
        // The network pauses relaying by its own rules.
        self.network.set_denied(rules.peer.denied().clone());
        self.network
            .set_allowed(allowed_clients(rules.peer, rules.config));
        None
    }

    fn accept(&self, _: Admitted) -> BoxFuture<'static, ()> {
        // libp2p carries the circuits, so the inbox passes no stream on.
        future::ready(()).boxed()
    }

    fn activity(&self) -> Activity {
        // The protocol knows the peers of this service.
        Activity::default()
    }

    fn health(&self) -> BoxFuture<'static, Answer<Health>> {
        let mut health = Health::default();
        if self.damaged_since.is_some() {
            let text = format!(
                "nothing is relayed, because {} is damaged",
                self.file.path().display()
            );
            health
                .failures
                .push(reason::relay::RELAY_DAMAGED.saying(text));
        }
        let me = self.network.peer_id();
        let limits = self.network.reached_limits();
        health
            .warnings
            .extend(limits.iter().map(|limit| finding_of(limit, me)));
        future::ok(health).boxed()
    }

    fn grants(&self, peer: &Peer, config: &Config) -> Grants {
        let who = if connects_members(peer, config) {
            admitted(peer, config)
        } else {
            audience(peer, config)
        };
        let limit = config.provide.relay_per_day;
        let may = format!("relay traffic through this device, up to {limit} a day in total");
        let grant = Grant::by_setting(who, may, "provide.relay", false);
        future::ok(Vec::from_iter(config.provide.relay.then_some(grant))).boxed()
    }

    fn on_removed(&mut self, _: &BTreeSet<PeerId>) {}

    fn perform(&mut self, effect: &ServiceEffect, _: &Peer) {
        if let ServiceEffect::Relay(Effect::Extend { client, bytes }) = *effect {
            self.network.relayed().on_paid(&client, bytes);
        }
    }
}
