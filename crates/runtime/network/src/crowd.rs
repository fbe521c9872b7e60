//! Publishes a provider record around a crowd of peers that hides its key.
//! specs/protocol/discovery.md §4.
//!
//! Names are free, so an attacker can generate twenty that are nearer to a key than any honest
//! peer, take all its records, and deny them. But then the key's neighbourhood is far denser than
//! the rest of the mesh. If we see that, we give the record to the whole region, through which
//! every search has to pass. After Sridhar et al., "Content Censorship in the InterPlanetary File
//! System", 2024.

#[cfg(test)]
mod tests;

use crate::{answer::Request, position::Position};
use libp2p::{
    PeerId,
    kad::{self, KBucketKey, KadPeer, QueryId, RecordKey, store::MemoryStore},
};
use pocketmesh_types::limits::OFFER_DEPTH_MAX;
use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
};

/// A key's neighbourhood is the space that should hold this many peers. It has no honest one with a
/// probability of e⁻⁵, less than 1 %.
const EXPECTED: f64 = 5.0;
/// This many peers in it are a crowd. By chance that happens to one key in 200.
const CROWD: usize = 12;
/// Lookups around crowds that run at once.
const LOOKUPS_MAX: usize = 48;

/// The records that are being published.
#[derive(Debug, Default)]
pub(crate) struct Crowds {
    /// For each publication, how many of its receivers are in the key's neighbourhood.
    near: HashMap<QueryId, usize>,
    /// For each lookup around a crowd, the record for the peers that answer.
    lookups: HashMap<QueryId, (RecordKey, KadPeer)>,
}

impl Crowds {
    /// Looks at a request on its way to `receiver`, in a mesh of `peers`.
    pub(crate) fn on_request(
        &mut self,
        kademlia: &mut kad::Behaviour<MemoryStore>,
        receiver: PeerId,
        request: &Request,
        peers: usize,
    ) {
        let Request::AddProvider {
            key,
            provider,
            query_id,
        } = request
        else {
            return;
        };
        let position = Position::of(&KBucketKey::new(key.clone()));
        if position.distance(&Position::of_peer(receiver)) * peers as f64 > EXPECTED {
            return;
        }
        let near = self.near.entry(*query_id).or_default();
        *near += 1;
        if *near != CROWD || self.lookups.len() >= LOOKUPS_MAX {
            return;
        }
        // The subtrees beside the key's own that should hold about 20, 10 and 5 peers.
        for size in [20, 10, 5] {
            let bits = (peers / size).max(2).ilog2().min(OFFER_DEPTH_MAX.into()) - 1;
            let lookup = kademlia.get_closest_peers(random_key(&position, bits));
            self.lookups.insert(lookup, (key.clone(), provider.clone()));
        }
    }

    /// The record for a peer that has answered a query, if that is a lookup around a crowd.
    pub(crate) fn on_answer(&self, query_id: QueryId) -> Option<Request> {
        let (key, provider) = self.lookups.get(&query_id)?.clone();
        Some(Request::AddProvider {
            key,
            provider,
            query_id,
        })
    }

    /// Forgets a query that has ended.
    pub(crate) fn on_finished(&mut self, query: QueryId) {
        self.near.remove(&query);
        self.lookups.remove(&query);
    }
}

/// A key that shares exactly `bits` leading bits with `position`. The attacker cannot foresee it.
fn random_key(position: &Position, bits: u32) -> Vec<u8> {
    loop {
        let key = KBucketKey::new(RandomState::new().hash_one(bits).to_le_bytes().to_vec());
        if u32::from(Position::of(&key).common_bits(position)) == bits {
            return key.into_preimage();
        }
    }
}
