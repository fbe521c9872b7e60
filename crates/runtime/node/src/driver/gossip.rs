//! Opens incoming messages: decodes them, and checks their signatures.
//!
//! Checking a signature is the expensive part. So gossip passes all cheap checks first, and each
//! neighbour may cause only a limited number of signature checks. specs/protocol/network.md §5.

use pocketmesh_network::GossipToken;
use pocketmesh_protocol::Peer;
use pocketmesh_types::{
    Acceptance, Hash, Instant, PeerId,
    fairness::{Buckets, Rate},
};
use pocketmesh_wire::{Envelope, Message, OpenError, Strict, Verified};

/// The signature checks that one neighbour may cause with statements of unknown authors. In a mesh
/// of 100,000 peers, all neighbours together bring one in three seconds
/// (specs/protocol/network.md §7). The burst allows for many peers that join at once.
const NEWCOMERS: Rate = Rate {
    burst: 64,
    per_second: 4,
};
/// The signature checks that one neighbour may cause with statements of any author. They take 1 %
/// of a core.
const STATEMENTS: Rate = Rate {
    burst: 1_024,
    per_second: 200,
};
/// Neighbours whose checks are counted: all connections, and former ones whose counts have not
/// expired.
const NEIGHBOURS_MAX: usize = 4 * pocketmesh_types::limits::CONNECTIONS_MAX as usize;

/// Opens a direct message.
pub fn open_direct(from: PeerId, bytes: &[u8]) -> Result<Verified<Message>, OpenError> {
    Envelope::decode(bytes)?.open_direct(from, &Strict)
}

/// Describes the fault of a message's sender, for the log.
pub fn fault_of(error: &OpenError) -> &'static str {
    match error {
        OpenError::Decode(_) => "sent bytes that cannot be decoded",
        OpenError::Version(_) => "speaks another version of the wire format",
        OpenError::Seal(_) => "sent a message without the seal of its kind",
        OpenError::Signature => "sent a wrong signature",
        OpenError::Signer => "sent a message sealed by another peer",
        OpenError::Bounds(_) => "sent a message out of bounds",
    }
}

/// Counts the signatures inside a message, without the message's own.
pub fn further_signatures(message: &Message) -> usize {
    match message {
        Message::Payment(payment) => payment.statements.len(),
        Message::FleetList(_) => 1,
        _ => 0,
    }
}

/// Gossip as a neighbour delivered it.
#[derive(Debug, Clone, Copy)]
pub struct RawGossip<'a> {
    pub source: PeerId,
    /// The depth of the topic on which it arrived.
    pub depth: u8,
    pub bytes: &'a [u8],
}

/// Decides which gossip is worth a signature check, and limits the checks that each neighbour may
/// cause.
#[derive(Debug)]
pub struct GossipFilter {
    newcomers: Buckets<PeerId>,
    statements: Buckets<PeerId>,
}

impl Default for GossipFilter {
    fn default() -> Self {
        Self {
            newcomers: Buckets::new(NEWCOMERS, NEIGHBOURS_MAX),
            statements: Buckets::new(STATEMENTS, NEIGHBOURS_MAX),
        }
    }
}

impl GossipFilter {
    /// Opens gossip, or returns the verdict for the network.
    ///
    /// A statement is identified by its author and its id. If the same statement arrives in other
    /// bytes, it is a duplicate, and its signature is not checked.
    pub fn open(
        &mut self,
        peer: &Peer,
        now: Instant,
        gossip: RawGossip<'_>,
    ) -> Result<Verified<Message>, Acceptance> {
        let RawGossip {
            source,
            depth,
            bytes,
        } = gossip;
        let envelope = Envelope::decode(bytes).map_err(|_| Acceptance::Reject)?;
        // No signature covers attachments. With them, anybody could turn one statement into new
        // messages for every neighbour.
        if envelope.has_attachments() {
            return Err(Acceptance::Reject);
        }
        let preview = envelope.preview().map_err(|_| Acceptance::Reject)?;
        if !is_for(peer.me(), depth, preview.id, &preview.content) {
            return Err(Acceptance::Reject);
        }
        match peer.judge_unverified(depth, preview.signer, preview.id, &preview.content) {
            Acceptance::Accept => {}
            // The protocol will not pass it on either, but it compares the clocks.
            Acceptance::Ignore if peer.contradicts_clock(&preview.signer, &preview.content) => {}
            verdict => return Err(verdict),
        }
        let is_known = peer.has_heard(&preview.signer);
        let has_room = self.statements.take(source, 1, now)
            && (is_known || self.newcomers.take(source, 1, now));
        if !has_room {
            // The author may be honest, and so may the neighbour, which only forwards what it
            // received.
            return Err(Acceptance::Ignore);
        }
        envelope
            .open_sealed(&Strict)
            .map_err(|_| Acceptance::Reject)
    }
}

/// Whether gossip belongs on the topic of this depth. If not, somebody republished it where its
/// author did not send it.
fn is_for(me: PeerId, depth: u8, id: Hash, content: &Message) -> bool {
    let offer = match content {
        Message::OfferClosed(closed) => closed.offer.0,
        _ => id,
    };
    pocketmesh_network::max_depth(&offer.0, me) >= depth
}

/// The gossip that the protocol is judging. The protocol answers within the same step, so there is
/// at most one.
#[derive(Debug, Default)]
pub struct PendingGossip {
    /// The number of the last gossip. The protocol knows gossip by its number.
    number: u64,
    token: Option<GossipToken>,
}

impl PendingGossip {
    /// Stores the network's token, and returns the gossip's number.
    pub fn put(&mut self, token: GossipToken) -> u64 {
        self.number += 1;
        self.token = Some(token);
        self.number
    }

    /// Takes the network's token back.
    pub fn take(&mut self, number: u64) -> Option<GossipToken> {
        self.token.take_if(|_| self.number == number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::pins::tests::peer;
    use pocketmesh_protocol::Input;
    use pocketmesh_types::{Bytes, OfferId, UnixTime};
    use pocketmesh_wire::{Key, Signer, message::OfferClosed};

    const NEIGHBOUR: PeerId = PeerId([7; 32]);

    fn author(number: u16) -> Key {
        let mut seed = [3; 32];
        seed[..2].copy_from_slice(&number.to_be_bytes());
        Key::from_seed(&seed)
    }

    fn closed(number: u16, attached: Vec<Bytes>, author: &Key) -> Vec<u8> {
        let offer = OfferId(Hash::of(&number.to_be_bytes()));
        Envelope::seal(
            &OfferClosed {
                offer,
                depth: 0,
                expires: UnixTime(60_000),
            }
            .into(),
            attached,
            author,
        )
        .encode()
    }

    /// The same statement with a wrong signature.
    fn forged(mut bytes: Vec<u8>) -> Vec<u8> {
        // The field's name with its length, because `signer` begins with the same letters.
        let at = bytes
            .windows(4)
            .position(|window| window == b"\x63sig")
            .expect("a signature")
            + 20;
        bytes[at] ^= 1;
        bytes
    }

    /// A peer with its filter.
    struct Rig {
        peer: Peer,
        gossip_filter: GossipFilter,
    }

    impl Rig {
        fn new() -> Self {
            Self {
                peer: peer(),
                gossip_filter: GossipFilter::default(),
            }
        }

        fn hear(&mut self, source: PeerId, bytes: &[u8]) -> Result<(), Acceptance> {
            let message = self.gossip_filter.open(
                &self.peer,
                Instant(0),
                RawGossip {
                    source,
                    depth: 0,
                    bytes,
                },
            )?;
            drop(self.peer.handle(
                Instant(0),
                Input::GossipHeard {
                    token: 0,
                    depth: 0,
                    message,
                },
            ));
            Ok(())
        }
    }

    #[test]
    fn gossip_with_attachments_is_rejected() {
        let mut rig = Rig::new();
        let padded = closed(1, vec![Bytes(vec![0; 9])], &author(1));
        assert_eq!(rig.hear(NEIGHBOUR, &padded), Err(Acceptance::Reject));
        assert_eq!(rig.hear(NEIGHBOUR, &closed(1, vec![], &author(1))), Ok(()));
    }

    #[test]
    fn a_duplicate_costs_no_signature_check_and_a_forgery_does_not_hide_the_original() {
        let mut rig = Rig::new();
        let original = closed(1, vec![], &author(1));
        assert_eq!(
            rig.hear(NEIGHBOUR, &forged(original.clone())),
            Err(Acceptance::Reject)
        );
        assert_eq!(rig.hear(NEIGHBOUR, &original), Ok(()));
        assert_eq!(rig.hear(NEIGHBOUR, &original), Err(Acceptance::Ignore));
        assert_eq!(
            rig.hear(NEIGHBOUR, &forged(original)),
            Err(Acceptance::Ignore),
            "or it would be rejected"
        );
    }

    #[test]
    fn new_authors_from_one_neighbour_block_neither_known_authors_nor_other_neighbours() {
        let mut rig = Rig::new();
        let known = author(0);
        assert_eq!(rig.hear(NEIGHBOUR, &closed(0, vec![], &known)), Ok(()));
        let heard: Vec<_> = (1..1_000)
            .map(|number| rig.hear(NEIGHBOUR, &closed(number, vec![], &author(number))))
            .collect();
        assert_eq!(heard.iter().filter(|heard| heard.is_ok()).count(), 63);
        assert!(
            heard.iter().all(|heard| *heard != Err(Acceptance::Reject)),
            "it may only pass on what it heard"
        );
        assert_eq!(rig.hear(NEIGHBOUR, &closed(1_001, vec![], &known)), Ok(()));
        assert_eq!(
            rig.hear(PeerId([8; 32]), &closed(1_002, vec![], &author(1_002))),
            Ok(())
        );
    }

    #[test]
    fn a_direct_message_is_rejected_as_gossip() {
        let misplaced = Envelope::seal(
            &crate::compute::pins::tests::job(1).into(),
            vec![],
            &author(1),
        )
        .encode();
        assert_eq!(
            Rig::new().hear(author(1).peer(), &misplaced),
            Err(Acceptance::Reject)
        );
    }
}
