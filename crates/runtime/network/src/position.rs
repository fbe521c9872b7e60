//! Positions in Kademlia's key space. They decide which peers a message is for, and give an
//! estimate of the size of the mesh.
//!
//! Every key and every peer has a position: its SHA-256. A message at depth d is for the peers
//! whose position shares the first d bits with that of the message's key. These are 2^-d of the
//! mesh, and the ones that a lookup of the key finds. Every peer subscribes to one topic per depth,
//! named by its own position. So the publisher alone decides how many peers receive a message, and
//! nobody has to agree on the number of topics. specs/protocol/network.md §5.

use libp2p::kad::KBucketKey;
use pocketmesh_types::{PeerId, limits::OFFER_DEPTH_MAX};

use crate::identity;

/// The prefix for depth 0: the whole mesh.
const WHOLE_MESH: &str = "all";

/// A point in Kademlia's 256-bit key space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position([u8; 32]);

impl Position {
    pub(crate) fn of_key(key: &[u8; 32]) -> Self {
        Self::of(&KBucketKey::new(key.to_vec()))
    }

    pub(crate) fn of_peer(peer: libp2p::PeerId) -> Self {
        Self::of(&KBucketKey::from(peer))
    }

    /// The position of a key that Kademlia has hashed already.
    pub(crate) fn of<T>(key: &KBucketKey<T>) -> Self {
        let mut position = [0; 32];
        position.copy_from_slice(key.hashed_bytes());
        Self(position)
    }

    /// The number of leading bits that two positions share, at most [`OFFER_DEPTH_MAX`].
    pub(crate) fn common_bits(&self, other: &Self) -> u8 {
        let differ = self.head() ^ other.head();
        (differ.leading_zeros() as u8).min(OFFER_DEPTH_MAX)
    }

    /// The first `depth` bits, as they appear in the name of a topic.
    pub(crate) fn prefix(&self, depth: u8) -> String {
        if depth == 0 {
            return WHOLE_MESH.into();
        }
        let head = format!("{:064b}", self.head());
        head[..usize::from(depth.min(OFFER_DEPTH_MAX))].to_owned()
    }

    /// The share of the key space that is at least as near to this position as `other`.
    pub(crate) fn distance(&self, other: &Self) -> f64 {
        ((self.head() ^ other.head()) as f64 + 1.0) / 2.0_f64.powi(64)
    }

    fn head(&self) -> u64 {
        u64::from_be_bytes(self.0[..8].try_into().expect("eight bytes of thirty-two"))
    }

    /// Estimates the number of peers in the mesh. `nearest` must hold all peers up to the distance
    /// of the farthest of them.
    ///
    /// n peers within a share s of the key space make a mesh of n/s. The relative error is about
    /// 1/√n. An attacker can raise the estimate at will by generating ids near us;
    /// specs/protocol/discovery.md §2 says why that is harmless.
    pub(crate) fn estimate_mesh_size(&self, nearest: &[Self]) -> usize {
        let distances = nearest.iter().map(|position| self.distance(position));
        let share = distances.reduce(f64::max).unwrap_or(1.0);
        (nearest.len() as f64 / share) as usize
    }
}

/// Whether [`Position::prefix`] can produce `text`.
pub(crate) fn is_prefix(text: &str) -> bool {
    let bits = (1..=usize::from(OFFER_DEPTH_MAX)).contains(&text.len())
        && text.bytes().all(|bit| matches!(bit, b'0' | b'1'));
    bits || text == WHOLE_MESH
}

/// The greatest depth at which a message about `key` is still for `peer`.
pub fn max_depth(key: &[u8; 32], peer: PeerId) -> u8 {
    Position::of_key(key).common_bits(&Position::of_peer(identity::libp2p_of(peer)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(number: u32) -> Position {
        let mut key = [0; 32];
        key[..4].copy_from_slice(&number.to_le_bytes());
        Position::of_key(&key)
    }

    #[test]
    fn two_positions_share_topics_up_to_their_common_prefix() {
        let one = position(1);
        for number in 2..2_000 {
            let other = position(number);
            let depth = one.common_bits(&other);
            assert_eq!(one.prefix(depth), other.prefix(depth));
            assert!(depth == OFFER_DEPTH_MAX || one.prefix(depth + 1) != other.prefix(depth + 1));
        }
    }

    #[test]
    fn only_valid_prefixes_are_recognised() {
        assert!((0..=OFFER_DEPTH_MAX).all(|depth| is_prefix(&position(1).prefix(depth))));
        for bad in ["", "2", "01a", "00000000000000000", "ALL"] {
            assert!(!is_prefix(bad), "{bad}");
        }
    }

    #[test]
    fn the_mesh_size_is_estimated_from_twenty_neighbours() {
        for peers in [100, 1_000, 30_000_u32] {
            let mut ratios: Vec<f64> = (0..40)
                .map(|me| {
                    let me = position(1_000_000 + me);
                    let mut positions: Vec<Position> = (0..peers).map(position).collect();
                    positions.sort_by_key(|position| position.head() ^ me.head());
                    me.estimate_mesh_size(&positions[..20]) as f64 / f64::from(peers)
                })
                .collect();
            ratios.sort_by(f64::total_cmp);
            let [least, median, most] = [ratios[0], ratios[20], ratios[39]];
            assert!((0.85..1.25).contains(&median), "{peers} peers: {median}");
            assert!(
                least > 0.5 && most < 2.2,
                "{peers} peers: {least} to {most}"
            );
        }
    }
}
