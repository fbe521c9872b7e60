//! Protocol and topic names of one network: `/pocketmesh/<network>/<protocol>/<version>`.

use crate::position::{self, Position};
use libp2p::{StreamProtocol, gossipsub::IdentTopic};
use std::hash::{BuildHasher, RandomState};

/// The prefix of all names.
const ROOT: &str = "/pocketmesh/";

/// The version of all that is not part of the base. A release raises it if any such message or
/// stream has changed, in its bytes or in its meaning. specs/protocol/network.md §9.
const PROTOCOL_NUMBER: u32 = 3;

/// Builds the protocol names of one network.
#[derive(Debug, Clone)]
pub(crate) struct Names {
    network: String,
    /// Differs between any two starts of a peer.
    instance: u64,
}

impl Names {
    /// `network` must have passed [`check_network_name`](crate::check_network_name).
    pub(crate) fn new(network: &str) -> Self {
        Self {
            network: network.into(),
            instance: RandomState::new().hash_one(network),
        }
    }

    pub(crate) fn network(&self) -> &str {
        &self.network
    }

    /// The protocol version that identify announces. It differs between networks and so tells them
    /// apart.
    pub(crate) fn identity(&self) -> String {
        format!("{ROOT}{}/1", self.network)
    }

    /// The prefix of GossipSub's protocol names. GossipSub appends its own version.
    pub(crate) fn gossip(&self) -> String {
        format!("{ROOT}{}/gossip", self.network)
    }

    /// The full name of a protocol. Its version is the protocol number, unless `name` has one of its
    /// own, as those of the base do.
    pub(crate) fn protocol(&self, name: &str) -> StreamProtocol {
        let mut full = format!("{ROOT}{}/{name}", self.network);
        if !name.contains('/') {
            full = format!("{full}/{PROTOCOL_NUMBER}");
        }
        StreamProtocol::try_from_owned(full).expect("the name starts with a slash")
    }

    /// The protocol of direct messages.
    pub(crate) fn direct(&self) -> StreamProtocol {
        self.protocol("direct/1")
    }

    /// The protocol by which peers behind routers find each other.
    pub(crate) fn introductions(&self) -> StreamProtocol {
        self.protocol("introductions/1")
    }

    /// An empty stream of this protocol tells a caller that its prefix has too many connections.
    pub(crate) fn crowded(&self) -> StreamProtocol {
        self.protocol("crowded/1")
    }

    /// The protocol by which a relay says that it has reached a limit.
    pub(crate) fn relay_limit(&self) -> StreamProtocol {
        self.protocol("relay-limit/1")
    }

    /// The protocol by which a relay says where the other end of a circuit is.
    pub(crate) fn origin(&self) -> StreamProtocol {
        self.protocol("origin/1")
    }

    /// The protocol by which a neighbour says how large the mesh is.
    pub(crate) fn size(&self) -> StreamProtocol {
        self.protocol("size")
    }

    /// The protocol by which the members of a closed mesh pass on where they are.
    pub(crate) fn listings(&self) -> StreamProtocol {
        self.protocol("listings/1")
    }

    /// The protocol that only this process announces.
    pub(crate) fn instance(&self) -> StreamProtocol {
        self.protocol(&format!("instance/{:016x}", self.instance))
    }

    /// Whether `protocol` is that of some process.
    pub(crate) fn is_instance(&self, protocol: &StreamProtocol) -> bool {
        let start = format!("{ROOT}{}/instance/", self.network);
        protocol.as_ref().starts_with(&start)
    }

    /// The protocol of the distributed hash table.
    pub(crate) fn kademlia(&self) -> StreamProtocol {
        self.protocol("kad/1")
    }

    /// The topic for offers at `depth` around `position`.
    pub(crate) fn offers(&self, position: &Position, depth: u8) -> IdentTopic {
        IdentTopic::new(format!(
            "{ROOT}{}/offers/{}/{PROTOCOL_NUMBER}",
            self.network,
            position.prefix(depth)
        ))
    }

    /// Whether `topic` has the form of our topic names.
    pub(crate) fn is_offers(&self, topic: &str) -> bool {
        let rest = topic
            .strip_prefix(ROOT)
            .and_then(|rest| rest.strip_prefix(&self.network));
        let prefix = rest
            .and_then(|rest| rest.strip_prefix("/offers/"))
            .and_then(|rest| rest.strip_suffix(&format!("/{PROTOCOL_NUMBER}")));
        prefix.is_some_and(position::is_prefix)
    }
}

/// The network in the protocol version of a foreign peer, if it has our form. The name is
/// validated, since it is shown to people.
pub(crate) fn network_of(identity: &str) -> Option<&str> {
    let name = identity.strip_prefix(ROOT)?.strip_suffix("/1")?;
    crate::check_network_name(name).is_ok().then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_carry_network_and_version() {
        let names = Names::new("test");
        assert_eq!(names.direct().as_ref(), "/pocketmesh/test/direct/1");
        let position = Position::of_key(&[7; 32]);
        for depth in 0..3 {
            let topic = names.offers(&position, depth).to_string();
            assert_eq!(
                topic,
                format!(
                    "/pocketmesh/test/offers/{}/{PROTOCOL_NUMBER}",
                    position.prefix(depth)
                )
            );
            assert!(names.is_offers(&topic) && !Names::new("other").is_offers(&topic));
        }
        assert!(!names.is_offers(&format!("/pocketmesh/test/offers/2/{PROTOCOL_NUMBER}")));
        assert!(!names.is_offers("/pocketmesh/test/offers/all/1"));
        assert_eq!(
            names.protocol("blobs").as_ref(),
            format!("/pocketmesh/test/blobs/{PROTOCOL_NUMBER}")
        );
        assert_eq!(
            names.protocol("storage/1").as_ref(),
            "/pocketmesh/test/storage/1"
        );
        assert_eq!(network_of(&names.identity()), Some("test"));
    }

    #[test]
    fn names_of_foreign_software_are_not_shown() {
        assert_eq!(network_of("ipfs/0.1.0"), None);
        assert_eq!(network_of("/pocketmesh/\u{1b}[31m/1"), None);
    }
}
