//! Provider records: those that we store for others, and searches for them.
//!
//! libp2p's store accepts records from anybody for any key, and drops expired ones only when they
//! are queried. So we check each record first. Its key must be a hash, its provider must be the
//! peer that sent it (libp2p's Kademlia ensures that), and its addresses must pass the filter for
//! third-party addresses. We keep it for an hour, and bound the records per peer.

use crate::{address::DialFilter, identity};
use libp2p::{
    Multiaddr, PeerId,
    kad::{
        KadPeer, ProviderRecord, QueryId, RecordKey,
        store::{MemoryStore, MemoryStoreConfig, RecordStore},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::{Duration, Instant},
};
use tokio::sync::mpsc;

/// How long a record is kept. A provider that disappears is listed for at most this long.
pub(crate) const RECORD_TTL: Duration = Duration::from_secs(3600);
/// Records stored for others. Each takes some 300 bytes with two addresses.
const RECORDS_MAX: usize = 4096;
const RECORDS_PER_PEER_MAX: usize = 256;
/// Our own records. Announcing one takes a lookup every 20 minutes.
pub(crate) const OWN_MAX: usize = 256;
/// Addresses stored per record.
const ADDRESSES_MAX: usize = 8;
/// Concurrent searches.
const LOOKUPS_MAX: usize = 16;
/// Providers reported per search.
pub(crate) const FOUND_MAX: usize = 32;

/// A peer that claims to have the blob that was searched for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Provider {
    pub peer: pocketmesh_types::PeerId,
    /// Its addresses, if it gave any. They have passed the filter for third-party addresses.
    pub addresses: Vec<Multiaddr>,
}

/// Accounts for the stored records, and forwards the results of searches.
#[derive(Debug, Default)]
pub(crate) struct Providers {
    /// The records of each peer, with their expiry.
    records: BTreeMap<PeerId, HashMap<RecordKey, Instant>>,
    count: usize,
    lookups: HashMap<QueryId, Lookup>,
}

#[derive(Debug)]
struct Lookup {
    found: mpsc::Sender<Provider>,
    reported: BTreeSet<PeerId>,
}

/// A store large enough for every record that [`Providers`] admits.
pub(crate) fn store(me: PeerId) -> MemoryStore {
    let config = MemoryStoreConfig {
        max_records: 0,
        max_provided_keys: RECORDS_MAX + OWN_MAX,
        ..Default::default()
    };
    MemoryStore::with_config(me, config)
}

impl Providers {
    /// Stores a record that its provider has sent, if there is room. Returns whether it was stored.
    pub(crate) fn admit(
        &mut self,
        mut record: ProviderRecord,
        dial_filter: &DialFilter,
        store: &mut MemoryStore,
        now: Instant,
    ) -> bool {
        if record.key.as_ref().len() != 32 || !self.has_room(&record, store, now) {
            return false;
        }
        record.addresses = dial_filter
            .filter(record.addresses)
            .into_iter()
            .take(ADDRESSES_MAX)
            .collect();
        let expires = now + RECORD_TTL;
        record.expires = Some(expires);
        let peer = record.provider;
        let key = record.key.clone();
        if store.add_provider(record).is_err() {
            return false;
        }
        if self
            .records
            .entry(peer)
            .or_default()
            .insert(key, expires)
            .is_none()
        {
            self.count += 1;
        }
        true
    }

    /// Whether there is room for `record`. A renewal always has room.
    fn has_room(&mut self, record: &ProviderRecord, store: &mut MemoryStore, now: Instant) -> bool {
        let of_peer = self.records.get(&record.provider);
        if of_peer.is_some_and(|keys| keys.contains_key(&record.key)) {
            return true;
        }
        if self.count >= RECORDS_MAX
            || of_peer.is_some_and(|keys| keys.len() >= RECORDS_PER_PEER_MAX)
        {
            self.forget_expired(store, now);
        }
        let of_peer = self.records.get(&record.provider).map_or(0, HashMap::len);
        self.count < RECORDS_MAX && of_peer < RECORDS_PER_PEER_MAX
    }

    fn forget_expired(&mut self, store: &mut MemoryStore, now: Instant) {
        for (peer, keys) in &mut self.records {
            keys.retain(|key, expires| {
                let keep = *expires > now;
                if !keep {
                    store.remove_provider(key, peer);
                }
                keep
            });
        }
        self.records.retain(|_, keys| !keys.is_empty());
        self.count = self.records.values().map(HashMap::len).sum();
    }

    /// Whether another search may start.
    pub(crate) fn may_search(&self) -> bool {
        self.lookups.len() < LOOKUPS_MAX
    }

    /// Sends the results of `query` to `found`.
    pub(crate) fn search(&mut self, query: QueryId, found: mpsc::Sender<Provider>) {
        self.lookups.insert(
            query,
            Lookup {
                found,
                reported: BTreeSet::new(),
            },
        );
    }

    /// A peer answered `query` with these providers.
    pub(crate) fn found(
        &mut self,
        query: QueryId,
        peers: &[KadPeer],
        me: PeerId,
        dial_filter: &DialFilter,
    ) {
        for peer in peers {
            self.report(
                query,
                peer.node_id,
                me,
                dial_filter.filter(peer.multiaddrs.iter().cloned()),
            );
        }
    }

    /// Reports one provider for `query`, from an answer or from our own store.
    pub(crate) fn report(
        &mut self,
        query: QueryId,
        peer: PeerId,
        me: PeerId,
        addresses: Vec<Multiaddr>,
    ) {
        let Some(lookup) = self.lookups.get_mut(&query) else {
            return;
        };
        let Some(ours) = identity::ours_of(&peer) else {
            return;
        };
        if peer != me && lookup.reported.len() < FOUND_MAX && lookup.reported.insert(peer) {
            let addresses = addresses.into_iter().take(ADDRESSES_MAX).collect();
            // The receiver may be gone. The channel has room for [`FOUND_MAX`] providers, so it is
            // never full.
            let _ = lookup.found.try_send(Provider {
                peer: ours,
                addresses,
            });
        }
    }

    /// The query has ended. Closes the channel of its search.
    pub(crate) fn finish(&mut self, query: QueryId) {
        self.lookups.remove(&query);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8) -> PeerId {
        identity::keypair(zeroize::Zeroizing::new([number; 32]))
            .public()
            .to_peer_id()
    }

    fn key(number: usize) -> RecordKey {
        RecordKey::new(&blake3::hash(&number.to_le_bytes()).as_bytes())
    }

    /// The records that peer 1 keeps for others.
    struct Kept {
        providers: Providers,
        store: MemoryStore,
    }

    impl Kept {
        fn new() -> Self {
            Self {
                providers: Providers::default(),
                store: store(peer(1)),
            }
        }

        fn admit(&mut self, key: RecordKey, provider: u8, now: Instant) -> bool {
            let Self { providers, store } = self;
            let record = ProviderRecord::new(key, peer(provider), Vec::new());
            providers.admit(record, &DialFilter::default(), store, now)
        }
    }

    #[test]
    fn keys_must_be_hashes() {
        let mut kept = Kept::new();
        for len in [0, 1, 31, 33, 64] {
            let odd = RecordKey::new(&vec![7; len]);
            assert!(!kept.admit(odd, 2, Instant::now()), "{len} bytes");
        }
        assert!(kept.admit(key(0), 2, Instant::now()));
        assert_eq!(kept.store.providers(&key(0)).len(), 1);
    }

    #[test]
    fn records_are_bounded_per_peer_and_in_total() {
        let mut kept = Kept::new();
        let now = Instant::now();
        let mut admit = |number, provider| kept.admit(key(number), provider, now);
        let taken = (0..1000).filter(|number| admit(*number, 2)).count();
        assert_eq!(taken, RECORDS_PER_PEER_MAX);
        assert!(admit(0, 2), "a stored record can be renewed");
        let others = (3_000..40_000).filter(|&number| admit(number, (number / 1000) as u8));
        assert_eq!(others.count(), RECORDS_MAX - RECORDS_PER_PEER_MAX);
    }

    #[test]
    fn expired_records_make_room() {
        let mut kept = Kept::new();
        let now = Instant::now();
        for number in 0..RECORDS_PER_PEER_MAX {
            assert!(kept.admit(key(number), 2, now));
        }
        assert!(kept.store.providers(&key(0))[0].is_expired(now + RECORD_TTL));
        assert!(!kept.admit(key(9999), 2, now));
        assert!(kept.admit(key(9999), 2, now + RECORD_TTL));
        assert!(kept.store.providers(&key(0)).is_empty());
    }
}
