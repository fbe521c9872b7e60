//! Trims answers of the distributed hash table to the size that the asker accepts.
//!
//! libp2p writes answers of any size but refuses to read more than 16 KiB, so an oversized answer
//! is lost as a whole.

use crate::address::{ADDRESSES_PER_PEER_MAX, split_peer};
use libp2p::{
    kad::{Behaviour, KadPeer, store::MemoryStore},
    swarm::{ConnectionHandler, NetworkBehaviour},
};

/// libp2p keeps the name of this type private, but not its variants.
pub(crate) type Request = <Handler as ConnectionHandler>::FromBehaviour;
type Handler = <Behaviour<MemoryStore> as NetworkBehaviour>::ConnectionHandler;

/// The asker's limit, less room for the other fields of the message.
const PEERS_BYTES_MAX: usize = (16 << 10) - 256;
/// Size of a peer's id and connection type, with their framing.
const PEER_BYTES: usize = 48;
/// Framing per address.
const ADDRESS_BYTES: usize = 4;

/// Drops addresses from an answer until it fits; every peer in it stays.
pub(crate) fn fit(mut request: Request) -> Request {
    match &mut request {
        Request::FindNodeRes { closer_peers, .. } | Request::GetRecordRes { closer_peers, .. } => {
            trim_addresses(&mut [closer_peers]);
        }
        Request::GetProvidersRes {
            closer_peers,
            provider_peers,
            ..
        } => trim_addresses(&mut [closer_peers, provider_peers]),
        _ => {}
    }
    request
}

/// Leaves each peer the same number of addresses: the newest ones, at least one.
fn trim_addresses(lists: &mut [&mut Vec<KadPeer>]) {
    // libp2p repeats a peer's id in each address, doubling the answer. The asker adds it again.
    let peers = lists.iter_mut().flat_map(|list| list.iter_mut());
    for address in peers.flat_map(|peer| &mut peer.multiaddrs) {
        *address = split_peer(address.clone()).0;
    }
    for most in (1..=ADDRESSES_PER_PEER_MAX).rev() {
        let mut bytes = 0;
        for peer in lists.iter_mut().flat_map(|list| list.iter_mut()) {
            let surplus = peer.multiaddrs.len().saturating_sub(most);
            peer.multiaddrs.drain(..surplus);
            bytes += PEER_BYTES
                + peer
                    .multiaddrs
                    .iter()
                    .map(|address| ADDRESS_BYTES + address.len())
                    .sum::<usize>();
        }
        if bytes <= PEERS_BYTES_MAX {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libp2p::{Multiaddr, PeerId, kad::ConnectionType, multiaddr::Protocol};

    fn peer(addresses: u16) -> KadPeer {
        let node_id = PeerId::random();
        let host = "a".repeat(60);
        let at = |port| {
            let address: Multiaddr = format!("/dns/{host}/tcp/{port}")
                .parse()
                .expect("an address");
            address.with(Protocol::P2p(node_id))
        };
        let multiaddrs = (0..addresses).map(|port| at(10_000 + port)).collect();
        KadPeer {
            node_id,
            multiaddrs,
            connection_ty: ConnectionType::Connected,
        }
    }

    #[test]
    fn an_answer_fits_and_names_every_peer() {
        let few: Vec<_> = (0..20).map(|_| peer(3)).collect();
        let mut same = few.clone();
        trim_addresses(&mut [&mut same]);
        for peer in &mut same {
            for address in &mut peer.multiaddrs {
                address.push(Protocol::P2p(peer.node_id));
            }
        }
        assert_eq!(same, few, "an answer that fits loses only the repeated ids");

        let mut closer: Vec<_> = (0..20).map(|_| peer(1_000)).collect();
        let mut providers: Vec<_> = (0..20).map(|_| peer(8)).collect();
        trim_addresses(&mut [&mut closer, &mut providers]);
        let left = |peer: &KadPeer| peer.multiaddrs.len();
        for peer in closer.iter().chain(&providers) {
            assert!(left(peer) == left(&closer[0]) && left(peer) >= 4);
        }
        let last = closer[0].multiaddrs.last().expect("an address");
        assert!(last.to_string().ends_with("/10999"), "the newest");
    }
}
