//! Looks up peers and provider records as a newcomer does: as a Kademlia client that knows one
//! address of the mesh.
//!
//! This uses a plain libp2p swarm, because our own peers have no API for single lookups.

use super::swarm::Member;
use crate::{
    bare::{self, Behaviour, BehaviourEvent},
    node::{in_time, libp2p_id, parsed},
};
use futures::StreamExt;
use libp2p::{
    Multiaddr, Swarm,
    kad::{self, QueryId, QueryResult},
    swarm::SwarmEvent,
};

/// Kademlia's α.
const REQUESTS_AT_ONCE: u32 = kad::ALPHA_VALUE.get() as u32;

/// The result and the cost of a lookup.
#[derive(Debug, Clone, Copy)]
pub struct Lookup {
    pub found: bool,
    /// The number of requests in sequence, if all take equally long: Kademlia keeps three pending.
    pub rounds: u32,
}

/// A Kademlia client.
pub struct Newcomer(Swarm<Behaviour>);

impl Newcomer {
    /// A newcomer that knows only `entry`.
    pub fn at(entry: &Member) -> Self {
        let mut swarm = bare::swarm("test");
        let kademlia = &mut swarm.behaviour_mut().kademlia;
        kademlia.add_address(&libp2p_id(entry.id), entry.address.clone());
        Self(swarm)
    }

    /// Looks up a peer. Succeeds if the peer is found with an address at which it answers.
    pub async fn look_up(&mut self, peer: &Member) -> Lookup {
        let wanted = libp2p_id(peer.id);
        let query = self.0.behaviour_mut().kademlia.get_closest_peers(wanted);
        self.until_found(query, |result| match result {
            QueryResult::GetClosestPeers(Ok(found)) => {
                found.peers.iter().any(|info| info.peer_id == wanted)
            }
            QueryResult::GetClosestPeers(Err(kad::GetClosestPeersError::Timeout {
                peers, ..
            })) => peers.iter().any(|info| info.peer_id == wanted),
            _ => false,
        })
        .await
    }

    /// Announces at the peers nearest to `key` that we provide it, with our address.
    pub async fn provide(&mut self, key: &[u8]) {
        let address = self.listen().await;
        self.0.add_external_address(address);
        let kademlia = &mut self.0.behaviour_mut().kademlia;
        let query = kademlia.start_providing(key.to_vec().into());
        let query = query.expect("there is room");
        self.until_found(query, |_| false).await;
    }

    async fn listen(&mut self) -> Multiaddr {
        let any_port = parsed("/ip4/127.0.0.1/tcp/0");
        self.0.listen_on(any_port).expect("it listens");
        loop {
            let event = in_time("an event", self.0.select_next_some()).await;
            if let SwarmEvent::NewListenAddr { address, .. } = event {
                return address;
            }
        }
    }

    /// Searches for a provider of `key`.
    pub async fn find_provider(&mut self, key: &[u8]) -> Lookup {
        let kademlia = &mut self.0.behaviour_mut().kademlia;
        let query = kademlia.get_providers(key.to_vec().into());
        self.until_found(query, |result| match result {
            QueryResult::GetProviders(Ok(kad::GetProvidersOk::FoundProviders {
                providers,
                ..
            })) => !providers.is_empty(),
            _ => false,
        })
        .await
    }

    /// Waits until the query has ended. It succeeded if `wanted` accepts one of its results.
    async fn until_found(
        &mut self,
        query: QueryId,
        wanted: impl Fn(&QueryResult) -> bool,
    ) -> Lookup {
        let mut found = false;
        loop {
            let event = in_time("an event", self.0.select_next_some()).await;
            let SwarmEvent::Behaviour(BehaviourEvent::Kademlia(event)) = event else {
                continue;
            };
            let kad::Event::OutboundQueryProgressed {
                id,
                result,
                stats,
                step,
            } = event
            else {
                continue;
            };
            if id != query {
                continue;
            }
            found |= wanted(&result);
            if step.last {
                return Lookup {
                    found,
                    rounds: stats.num_requests().div_ceil(REQUESTS_AT_ONCE),
                };
            }
        }
    }
}
