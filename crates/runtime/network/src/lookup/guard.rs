//! Screens and counts what the nodes of the hash table send. They are strangers, and the library
//! would ask any address that one of them names, also inside our own network.

use super::allowance::Allowance;
use crate::is_public;
use n0_mainline::DatagramHook;
use pocketmesh_types::Bytes;
use serde::Deserialize;
use std::{
    net::{Ipv4Addr, SocketAddrV4},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// An id, an address and a port. Source: BEP 5.
const NODE_BYTES: usize = 26;
const ID_BYTES: usize = 20;
/// What is counted as sent for each answer, because the library shows only what arrives. A question
/// has about 150 bytes. *Guess*: half of all questions go to nodes that are gone.
const SENT_BYTES_PER_ANSWER: usize = 300;
/// Of IPv4 and UDP. With datagrams this short, they are a tenth of the traffic.
const HEADER_BYTES: usize = 28;

#[derive(Clone)]
pub(super) struct Guard {
    /// Whether the owner has named only private nodes, so that the whole table is a private one.
    is_private: bool,
    answers: Arc<AtomicU64>,
    allowance: Allowance,
}

/// The parts of a message that name addresses.
#[derive(Deserialize)]
struct Message {
    /// Where its sender sees us, which the library then pings. Source: BEP 42.
    ip: Option<Bytes>,
    r: Option<Response>,
    /// The arguments of a question.
    a: Option<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
struct Response {
    nodes: Option<Bytes>,
}

impl Guard {
    pub(super) fn new(named: &[SocketAddrV4], allowance: Allowance) -> Self {
        let is_private = |node: &SocketAddrV4| !is_public((*node.ip()).into());
        Self {
            is_private: !named.is_empty() && named.iter().all(is_private),
            answers: Arc::default(),
            allowance,
        }
    }

    /// How many answers have passed.
    pub(super) fn answers(&self) -> u64 {
        self.answers.load(Ordering::Relaxed)
    }

    pub(super) fn count_sent(&self, bytes: usize) {
        let upload = &self.allowance.meters.upload;
        upload.count(bytes as u64, self.is_private);
    }

    pub(super) fn hook(&self) -> DatagramHook {
        let guard = self.clone();
        DatagramHook::new(move |packet, _| {
            // Nodes can name further nodes endlessly. Dropping their answers ends the query.
            let passes = guard.allowance.bytes_left() > 0 && guard.passes(packet);
            let received = (HEADER_BYTES + packet.len()) as u64;
            let download = &guard.allowance.meters.download;
            download.count(received, guard.is_private);
            if passes {
                guard.answers.fetch_add(1, Ordering::Relaxed);
                guard.count_sent(SENT_BYTES_PER_ANSWER);
            }
            !passes
        })
    }

    /// Only answers pass, and only if each address in them is public.
    fn passes(&self, packet: &[u8]) -> bool {
        let Ok(message) = serde_bencode::from_bytes::<Message>(packet) else {
            return false;
        };
        let nodes = message.r.and_then(|it| it.nodes).unwrap_or_default();
        let (nodes, _) = nodes.as_chunks::<NODE_BYTES>();
        let named = nodes.iter().map(|it| &it[ID_BYTES..]);
        let mut addresses = named.chain(message.ip.as_ref().map(|it| &it[..]));
        let is_allowed = |address: &[u8]| {
            let ip = address.first_chunk().map(|&it| Ipv4Addr::from(it));
            ip.is_some_and(|ip| self.is_private || is_public(ip.into()))
        };
        message.a.is_none() && addresses.all(is_allowed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guard(named: &str) -> Guard {
        let (_, rules) = tokio::sync::watch::channel(crate::config::Rules::default());
        let allowance = Allowance::new(Arc::default(), rules);
        Guard::new(&[named.parse().unwrap()], allowance)
    }

    fn answer(seen_at: [u8; 4], node: [u8; 4]) -> Vec<u8> {
        let parts: [&[u8]; 7] = [
            b"d2:ip6:",
            &seen_at,
            b"pp1:rd2:id20:iiiiiiiiiiiiiiiiiiii5:nodes26:",
            &[7; ID_BYTES],
            &node,
            b"ppe",
            b"1:t2:aa1:y1:re",
        ];
        parts.concat()
    }

    #[test]
    fn a_node_cannot_send_us_into_our_own_network() {
        let guard = guard("11.0.0.9:6881");
        let public = [11, 0, 0, 1];
        assert!(guard.passes(&answer(public, public)));
        for inside in [[192, 168, 1, 1], [127, 0, 0, 1], [169, 254, 0, 9]] {
            assert!(!guard.passes(&answer(public, inside)));
            assert!(!guard.passes(&answer(inside, public)));
        }
        assert!(!guard.passes(b"d1:ad2:id20:iiiiiiiiiiiiiiiiiiiie1:q4:ping1:t2:aa1:y1:qe"));
        assert!(!guard.passes(b"d1:r"));
    }

    #[test]
    fn a_table_that_the_owner_has_named_may_be_private() {
        let guard = guard("10.0.0.9:6881");
        assert!(guard.passes(&answer([10, 0, 0, 2], [10, 0, 0, 3])));
    }
}
