//! Wraps libp2p's Kademlia and adds these things:
//!
//! - a report of which peer named which others,
//! - a filter for the addresses that third parties advertise,
//! - bounds on the provider records that others store here ([`providers`](crate::providers)),
//! - a bound on the addresses per peer, in the table and in answers ([`answer`](crate::answer)),
//! - a bound on the peers of one prefix in each bucket,
//! - a defence against peers that crowd around a key ([`crowd`](crate::crowd)),
//! - silence while no peer is known.
//!
//! libp2p reports what a query found, but not which peer said so. This wrapper sees every answer on
//! its way to the inner behaviour and extracts that. It never changes how a query runs.

use crate::{
    address::{self, ADDRESSES_PER_PEER_MAX, DialFilter, split_peer},
    announcements::Announcements,
    answer,
    crowd::Crowds,
    forward::forward,
    position::Position,
    providers::{self, Provider, Providers},
};
use libp2p::{
    Multiaddr, PeerId, StreamProtocol,
    core::Endpoint,
    kad::{
        self, KadPeer, RecordKey,
        store::{MemoryStore, RecordStore},
    },
    swarm::{
        ConnectionDenied, ConnectionHandler, ConnectionId, FromSwarm, NetworkBehaviour,
        NotifyHandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
    },
};
use pocketmesh_types::Prefix;
use std::{
    collections::{BTreeSet, HashMap, HashSet, VecDeque},
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};
use tokio::sync::mpsc;

type Inner = kad::Behaviour<MemoryStore>;
/// libp2p keeps the name of this type private, but not its variants.
type HandlerEvent =
    <<Inner as NetworkBehaviour>::ConnectionHandler as ConnectionHandler>::ToBehaviour;

/// Peers answer in milliseconds or not at all, so a longer query will not succeed.
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);
/// Concurrent queries. Queries that wait for dead peers must not accumulate.
const QUERIES_MAX: usize = 4;
/// Further queries, which announce our records.
const ANNOUNCING_MAX: usize = 4;
/// Peers of one public /24 or /48 in one bucket. Filling a bucket then takes ten networks.
const PER_PREFIX_MAX: usize = 2;
/// Reports that wait for the driver, which normally takes them at once.
const REPORTS_MAX: usize = 64;

/// An event for the driver.
#[derive(Debug)]
pub(crate) enum Event {
    /// `from` named these peers. Their addresses have passed the filter, and peers without a usable
    /// address are omitted.
    Reported {
        from: PeerId,
        peers: Vec<(PeerId, Vec<Multiaddr>)>,
    },
    /// An event of libp2p's Kademlia.
    Kad(Box<kad::Event>),
}

/// The wrapped behaviour, with the filter and the reports that wait for the driver.
pub(crate) struct Behaviour {
    pub(crate) announcements: Announcements,
    /// Whether queries dial by [`address::prefer_tcp`].
    pub(crate) prefers_tcp: bool,
    announcing: HashSet<kad::QueryId>,
    inner: Inner,
    me: PeerId,
    dial_filter: DialFilter,
    /// The prefix from which each peer in the table was connected, if it is public.
    prefixes: HashMap<PeerId, Prefix>,
    /// `None` if this defence is switched off.
    crowds: Option<Crowds>,
    reports: VecDeque<Event>,
    /// Records for peers around a crowd.
    records: VecDeque<(PeerId, answer::Request)>,
    providers: Providers,
    refreshes: u64,
}

impl Behaviour {
    /// A routing table for `me` that speaks `protocol`. Only a test switches `resists_eclipse` off.
    pub(crate) fn new(me: PeerId, protocol: StreamProtocol, resists_eclipse: bool) -> Self {
        let mut config = kad::Config::new(protocol);
        config
            .set_query_timeout(QUERY_TIMEOUT)
            .disjoint_query_paths(resists_eclipse)
            // Only `admit` decides who enters the table.
            .set_kbucket_inserts(kad::BucketInserts::Manual)
            // `on_kad` checks every record before it is stored.
            .set_record_filtering(kad::StoreInserts::FilterBoth)
            .set_provider_record_ttl(Some(providers::RECORD_TTL))
            // `announcements` schedules our records.
            .set_provider_publication_interval(None)
            // `discovery` schedules the queries.
            .set_periodic_bootstrap_interval(None);
        let mut inner = Inner::with_config(me, providers::store(me), config);
        inner.set_mode(Some(kad::Mode::Client));
        Self {
            announcements: Announcements::new(Instant::now()),
            prefers_tcp: false,
            announcing: HashSet::new(),
            inner,
            me,
            dial_filter: DialFilter::default(),
            prefixes: HashMap::new(),
            crowds: resists_eclipse.then(Crowds::default),
            reports: VecDeque::new(),
            records: VecDeque::new(),
            providers: Providers::default(),
            refreshes: 0,
        }
    }

    /// The filter for addresses advertised by third parties.
    pub(crate) fn dial_filter(&self) -> &DialFilter {
        &self.dial_filter
    }

    /// Sets whether third parties may name addresses in other private subnets.
    pub(crate) fn allow_private(&mut self, is_allowed: bool) {
        self.dial_filter.allows_private = is_allowed;
    }

    /// Sets whether this peer answers queries.
    pub(crate) fn set_server(&mut self, is_server: bool) {
        let mode = if is_server {
            kad::Mode::Server
        } else {
            kad::Mode::Client
        };
        self.inner.set_mode(Some(mode));
    }

    /// Enters a server that is connected from `prefix` into the table, unless its bucket has enough
    /// peers from there.
    pub(crate) fn admit(&mut self, peer: PeerId, prefix: Option<Prefix>, addresses: &[Multiaddr]) {
        if let Some(prefix) = prefix
            && let Some(bucket) = self.inner.kbucket(peer)
        {
            let members: Vec<PeerId> = bucket
                .iter()
                .map(|entry| *entry.node.key.preimage())
                .collect();
            // While a peer waits for a place in this bucket, libp2p lets no other one enter.
            if bucket.has_pending() && !members.contains(&peer) {
                return;
            }
            let me = kad::KBucketKey::from(self.me);
            let is_here =
                |other: PeerId| bucket.contains(&me.distance(&kad::KBucketKey::from(other)));
            if !bucket.has_pending() {
                self.prefixes
                    .retain(|other, _| members.contains(other) || !is_here(*other));
            }
            let others = members.iter().filter(|other| **other != peer);
            let alike = others.filter(|other| self.prefixes.get(other) == Some(&prefix));
            if alike.count() >= PER_PREFIX_MAX {
                return self.remove(&peer);
            }
            self.prefixes.insert(peer, prefix);
        }
        self.set_addresses(peer, addresses);
    }

    /// Removes a peer from the table.
    pub(crate) fn remove(&mut self, peer: &PeerId) {
        self.inner.remove_peer(peer);
    }

    /// Replaces the addresses of `peer` by those that it has just advertised itself. An empty list
    /// changes nothing.
    fn set_addresses(&mut self, peer: PeerId, addresses: &[Multiaddr]) {
        let addresses = &addresses[..addresses.len().min(ADDRESSES_PER_PEER_MAX)];
        if addresses.is_empty() {
            return;
        }
        let before = self.addresses_of(peer);
        if before.is_empty() {
            // The peer may be pending for a full bucket, where its addresses cannot be read.
            // Removing it makes sure that no old address survives.
            self.inner.remove_peer(&peer);
        }
        for address in addresses {
            self.inner.add_address(&peer, address.clone());
        }
        // Remove old addresses last: removing the only address would remove the peer.
        for old in before
            .iter()
            .filter(|old| !addresses.contains(&split_peer((*old).clone()).0))
        {
            self.inner.remove_address(&peer, old);
        }
    }

    /// The addresses of a peer in the table, oldest first.
    fn addresses_of(&mut self, peer: PeerId) -> Vec<Multiaddr> {
        let Some(bucket) = self.inner.kbucket(peer) else {
            return Vec::new();
        };
        let entry = bucket
            .iter()
            .find(|entry| *entry.node.key.preimage() == peer);
        entry
            .map(|entry| entry.node.value.iter().cloned().collect())
            .unwrap_or_default()
    }

    /// Removes the oldest surplus addresses of a peer. libp2p adds every address that answers a
    /// dial.
    fn trim(&mut self, peer: PeerId) {
        let addresses = self.addresses_of(peer);
        let surplus = addresses.len().saturating_sub(ADDRESSES_PER_PEER_MAX);
        for old in &addresses[..surplus] {
            self.inner.remove_address(&peer, old);
        }
    }

    /// The peers in our table that are nearest to us. Lookups find us through them.
    pub(crate) fn neighbours(&mut self) -> BTreeSet<PeerId> {
        let me = kad::KBucketKey::from(self.me);
        self.inner
            .get_closest_local_peers(&me)
            .take(kad::K_VALUE.get())
            .map(|peer| *peer.preimage())
            .collect()
    }

    /// Looks up our own name and a random one in turns, unless too many queries are running.
    ///
    /// While the table is small, libp2p queries every region of the key space by itself. That opens
    /// well over a hundred connections, so we do not repeat it.
    pub(crate) fn refresh(&mut self) {
        if self.may_query() {
            self.refreshes += 1;
            let key = if self.refreshes % 2 == 1 {
                self.me
            } else {
                PeerId::random()
            };
            self.inner.get_closest_peers(key);
        }
    }

    /// If the table is empty, cancels the query that libp2p schedules for each new address on which
    /// we listen. It would only log a warning. libp2p schedules it again for the first peer.
    fn cancel_futile_query(&mut self) {
        if self.inner.kbuckets().next().is_none() {
            // With an empty table, this starts no query and stops libp2p's timer.
            let _ = self.inner.bootstrap();
        }
    }

    /// Peers in our table that must subscribe to the topic of `key` at `depth`, nearest first.
    pub(crate) fn subscribers(&mut self, key: &[u8; 32], depth: u8) -> Vec<PeerId> {
        let key = kad::KBucketKey::new(key.to_vec());
        let position = Position::of(&key);
        let near = self
            .inner
            .get_closest_local_peers(&key)
            .take(kad::K_VALUE.get());
        near.filter(|peer| Position::of(peer).common_bits(&position) >= depth)
            .map(|peer| *peer.preimage())
            .collect()
    }

    /// Looks up the peers nearest to `key`, unless too many queries are running.
    pub(crate) fn look_up(&mut self, key: &[u8; 32]) {
        if self.may_query() {
            self.inner.get_closest_peers(key.to_vec());
        }
    }

    /// The estimated number of other peers in the mesh. Exact if the table holds fewer than twenty.
    pub(crate) fn estimate_mesh_size(&mut self) -> usize {
        let me = kad::KBucketKey::from(self.me);
        let near = self
            .inner
            .get_closest_local_peers(&me)
            .take(kad::K_VALUE.get());
        let near: Vec<Position> = near.map(|peer| Position::of(&peer)).collect();
        if near.len() < kad::K_VALUE.get() {
            near.len()
        } else {
            Position::of(&me).estimate_mesh_size(&near)
        }
    }

    fn may_query(&self) -> bool {
        self.inner.iter_queries().count() < QUERIES_MAX + self.announcing.len()
    }

    /// Stores our waiting records at the peers nearest to their keys, a few at a time.
    fn announce(&mut self) {
        while self.announcing.len() < ANNOUNCING_MAX
            && let Some(key) = self.announcements.take_unsent()
        {
            // The store has room for all of our own records.
            let query = self.inner.start_providing(RecordKey::new(&key));
            self.announcing.extend(query);
        }
    }

    /// Stops announcing `key`. Other peers may keep the record for up to an hour.
    pub(crate) fn withdraw(&mut self, key: [u8; 32]) {
        self.announcements.remove(&key);
        self.inner.stop_providing(&RecordKey::new(&key));
    }

    /// Searches for providers of `key`. The channel closes when the search ends.
    pub(crate) fn search(&mut self, key: [u8; 32], found: mpsc::Sender<Provider>) {
        if self.providers.may_search() {
            let query = self.inner.get_providers(RecordKey::new(&key));
            self.providers.search(query, found);
        }
    }

    /// Handles the events about provider records, and passes all events on to the driver.
    fn on_kad(&mut self, event: kad::Event) -> Event {
        if let kad::Event::OutboundQueryProgressed { id, step, .. } = &event
            && step.last
        {
            self.announcing.remove(id);
            if let Some(crowds) = &mut self.crowds {
                crowds.on_finished(*id);
            }
        }
        match &event {
            kad::Event::InboundRequest {
                request:
                    kad::InboundRequest::AddProvider {
                        record: Some(record),
                    },
            } => {
                let kept = self.providers.admit(
                    record.clone(),
                    &self.dial_filter,
                    self.inner.store_mut(),
                    Instant::now(),
                );
                tracing::trace!(provider = %record.provider, kept, "received a provider record");
            }
            kad::Event::OutboundQueryProgressed {
                id,
                result: kad::QueryResult::GetProviders(result),
                step,
                ..
            } => {
                if let Ok(kad::GetProvidersOk::FoundProviders { key, providers }) = result {
                    let stored = self.inner.store_mut().providers(key);
                    for peer in providers {
                        let record = stored.iter().find(|record| record.provider == *peer);
                        let addresses = record
                            .map(|record| record.addresses.clone())
                            .unwrap_or_default();
                        self.providers.report(*id, *peer, self.me, addresses);
                    }
                }
                if step.last {
                    self.providers.finish(*id);
                }
            }
            _ => {}
        }
        Event::Kad(Box::new(event))
    }

    /// Queues a report of the peers that `from` named in an answer.
    fn report(&mut self, from: PeerId, peers: &[KadPeer]) {
        let named = peers
            .iter()
            .filter(|peer| peer.node_id != self.me && peer.node_id != from);
        let peers: Vec<_> = named
            .map(|peer| {
                (
                    peer.node_id,
                    self.dial_filter.filter(peer.multiaddrs.iter().cloned()),
                )
            })
            .filter(|(_, addresses)| !addresses.is_empty())
            .take(kad::K_VALUE.get())
            .collect();
        if !peers.is_empty() && self.reports.len() < REPORTS_MAX {
            self.reports.push_back(Event::Reported { from, peers });
        }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = <Inner as NetworkBehaviour>::ConnectionHandler;
    type ToSwarm = Event;

    forward!(inner: pending_inbound, established);

    fn handle_pending_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        role: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        let found = self
            .inner
            .handle_pending_outbound_connection(connection, peer, addresses, role)?;
        let mut found = self.dial_filter.filter(found);
        if self.prefers_tcp {
            address::prefer_tcp(&mut found);
        }
        Ok(found)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match &event {
            // A relay chooses these addresses, so they say nothing about our own subnets.
            FromSwarm::NewListenAddr(new) if address::is_circuit(new.addr) => return,
            FromSwarm::NewListenAddr(new) => self.dial_filter.add(new.addr.clone()),
            FromSwarm::ExpiredListenAddr(expired) => self.dial_filter.remove(expired.addr),
            _ => {}
        }
        let is_new_address = matches!(event, FromSwarm::NewListenAddr(_));
        self.inner.on_swarm_event(event);
        if is_new_address {
            self.cancel_futile_query();
        }
    }

    fn on_connection_handler_event(
        &mut self,
        from: PeerId,
        connection: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        if let HandlerEvent::FindNodeRes {
            closer_peers,
            query_id,
        } = &event
        {
            self.report(from, closer_peers);
            let record = self
                .crowds
                .as_ref()
                .and_then(|crowds| crowds.on_answer(*query_id));
            self.records.extend(record.map(|record| (from, record)));
        }
        if let HandlerEvent::GetProvidersRes {
            provider_peers,
            query_id,
            ..
        } = &event
        {
            self.providers
                .found(*query_id, provider_peers, self.me, &self.dial_filter);
        }
        let is_confirmed = matches!(event, HandlerEvent::ProtocolConfirmed { .. });
        self.inner
            .on_connection_handler_event(from, connection, event);
        if is_confirmed {
            self.trim(from);
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<Event, THandlerInEvent<Self>>> {
        if let Some(report) = self.reports.pop_front() {
            return Poll::Ready(ToSwarm::GenerateEvent(report));
        }
        if let Some((peer_id, event)) = self.records.pop_front() {
            let handler = NotifyHandler::Any;
            return Poll::Ready(ToSwarm::NotifyHandler {
                peer_id,
                handler,
                event,
            });
        }
        self.announce();
        let action = ready!(self.inner.poll(cx));
        if let ToSwarm::NotifyHandler { peer_id, event, .. } = &action
            && matches!(event, answer::Request::AddProvider { .. })
        {
            let peers = self.estimate_mesh_size();
            if let Some(crowds) = &mut self.crowds {
                crowds.on_request(&mut self.inner, *peer_id, event, peers);
            }
        }
        Poll::Ready(
            action
                .map_out(|event| self.on_kad(event))
                .map_in(answer::fit),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ports: std::ops::Range<u16>) -> Vec<Multiaddr> {
        let address = |port| format!("/ip4/8.8.8.8/tcp/{port}").parse();
        ports
            .map(|port| address(port).expect("an address"))
            .collect()
    }

    fn table() -> Behaviour {
        Behaviour::new(PeerId::random(), StreamProtocol::new("/test/kad/1"), true)
    }

    fn known(table: &mut Behaviour, peer: PeerId) -> Vec<Multiaddr> {
        table
            .addresses_of(peer)
            .into_iter()
            .map(|address| split_peer(address).0)
            .collect()
    }

    #[test]
    fn new_addresses_replace_the_old_ones() {
        let mut table = table();
        let peer = PeerId::random();
        for first in 0..1_000 {
            table.set_addresses(peer, &at(first..first + 20));
            assert_eq!(known(&mut table, peer).len(), ADDRESSES_PER_PEER_MAX);
        }
        table.set_addresses(peer, &at(1_004..1_006));
        table.set_addresses(peer, &[]);
        assert_eq!(known(&mut table, peer), at(1_004..1_006));
    }

    #[test]
    fn a_bucket_takes_two_peers_of_each_prefix() {
        let mut table = table();
        for n in 0..999 {
            let prefix = Prefix::V4([(n % 3) as u8; 3]);
            table.admit(PeerId::random(), Some(prefix), &at(1..2));
        }
        let sizes = table.inner.kbuckets().map(|bucket| bucket.num_entries());
        assert_eq!(sizes.max(), Some(6));
    }

    #[test]
    fn addresses_added_by_dials_are_bounded_too() {
        let mut table = table();
        let peer = PeerId::random();
        for address in at(0..100) {
            table.inner.add_address(&peer, address);
            table.trim(peer);
        }
        assert_eq!(known(&mut table, peer), at(92..100));
    }
}
