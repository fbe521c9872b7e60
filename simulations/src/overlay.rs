//! The overlay: the connection graph, and how gossip spreads. The numbers come from `overlay.toml`.
//!
//! A test in `crates/runtime/network` measures the same numbers on real swarms.

use crate::rng::SimRng;
use pocketmesh_types::Hash;
use serde::Deserialize;

/// The assumptions about discovery and gossip.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Overlay {
    pub gossip: Gossip,
    pub lookup: Lookup,
}

/// The assumptions about gossip.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Gossip {
    /// How many neighbours a peer forwards a message to.
    pub degree: u32,
    /// The smallest share of a topic's subscribers that receive a message.
    pub delivery_min: f64,
    /// The median delay from one peer to the next.
    pub hop_delay_ms_p50: f64,
    /// The 99th percentile of that delay.
    pub hop_delay_ms_p99: f64,
    /// How many copies a peer receives beyond the first, on average.
    pub duplicates_per_peer_max: f64,
    /// The most hops to ninety-nine peers in a hundred.
    pub hops_max: u32,
}

/// The assumptions about look-ups.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lookup {
    /// The smallest share of look-ups that find a peer.
    pub success_min: f64,
    /// The smallest share of provider look-ups that find a provider.
    pub provider_success_min: f64,
    pub rounds_max: u32,
}

impl Overlay {
    /// Reads `overlay.toml`.
    pub fn assumed() -> Self {
        toml::from_str(include_str!("../overlay.toml"))
            .expect("`overlay.toml` is part of this crate")
    }
}

/// Draws a random graph in which every peer has about `degree` neighbours. A ring keeps everybody
/// connected; random chords do the rest. Neighbours are mutual.
pub fn graph(peers: u32, degree: u32, rng: &mut SimRng) -> Vec<Vec<u32>> {
    if peers <= degree + 1 {
        return (0..peers)
            .map(|one| (0..peers).filter(|&other| other != one).collect())
            .collect();
    }
    let mut edges: Vec<Vec<u32>> = vec![Vec::with_capacity(degree as usize); peers as usize];
    for one in 0..peers {
        link(one, (one + 1) % peers, &mut edges);
    }
    for one in 0..peers {
        let mut tries = 4 * degree;
        while edges[one as usize].len() < degree as usize && tries > 0 {
            tries -= 1;
            let other = rng.index(peers as usize) as u32;
            let full = edges[other as usize].len() >= 2 * degree as usize;
            if other != one && !full && !edges[one as usize].contains(&other) {
                link(one, other, &mut edges);
            }
        }
    }
    edges
}

fn link(one: u32, other: u32, edges: &mut [Vec<u32>]) {
    edges[one as usize].push(other);
    edges[other as usize].push(one);
}

/// The position of each peer in the key space. It stands for Kademlia's distance, which the daemon
/// uses to choose who hears an offer.
#[derive(Debug, Default)]
pub struct KeySpace(Vec<(u64, u32)>);

impl KeySpace {
    /// Draws a position for each peer.
    pub fn new(seed: u64, peers: u32) -> Self {
        let place = |peer: u32| {
            Hash::of_parts(
                "simulated place",
                &[&seed.to_le_bytes(), &peer.to_le_bytes()],
            )
            .to_u64()
        };
        let mut places: Vec<_> = (0..peers).map(|peer| (place(peer), peer)).collect();
        places.sort_unstable();
        Self(places)
    }

    /// The peers nearest to a key, a share of 2^-`depth` of all: those whose position begins with
    /// the same bits.
    pub fn near(&self, key: u64, depth: u8) -> Vec<u32> {
        let shift = 64 - u32::from(depth);
        let prefix = |place: u64| place.checked_shr(shift).unwrap_or_default();
        let first = self
            .0
            .partition_point(|&(place, _)| prefix(place) < prefix(key));
        let near = self.0[first..]
            .iter()
            .take_while(|&&(place, _)| prefix(place) == prefix(key));
        near.map(|&(_, peer)| peer).collect()
    }
}

/// Draws when each member of `audience` receives a message that `origin` publishes now. Times are
/// microseconds from now, earliest first. The number of hops grows with the logarithm of the
/// audience.
pub fn draw_arrivals(
    gossip: &Gossip,
    audience: &[u32],
    origin: u32,
    rng: &mut SimRng,
) -> Vec<(u32, u32)> {
    let others = audience.len().saturating_sub(1).max(1) as f64;
    let base = f64::from(gossip.degree.max(2));
    let reach = |hop: i32| base.powi(hop).min(others);
    let mut arrivals = Vec::with_capacity(audience.len());
    for &peer in audience {
        if peer == origin || !rng.chance(gossip.delivery_min) {
            continue;
        }
        // A message spreads like a tree that fans out by the degree, which gives the share of the
        // audience reached after each hop.
        let place = rng.unit() * others;
        let hops = (1..gossip.hops_max as i32)
            .find(|&hop| place < reach(hop))
            .unwrap_or(gossip.hops_max as i32);
        let ms: f64 = (0..hops)
            .map(|_| rng.log_normal(gossip.hop_delay_ms_p50, gossip.hop_delay_ms_p99))
            .sum();
        arrivals.push(((ms * 1e3) as u32, peer));
    }
    arrivals.sort_unstable();
    arrivals
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_peer_has_mutual_neighbours() {
        let edges = graph(1_000, 12, &mut SimRng::new(3, "graph"));
        for (one, others) in edges.iter().enumerate() {
            assert!((12..=24).contains(&others.len()), "{}", others.len());
            assert!(
                others
                    .iter()
                    .all(|&other| edges[other as usize].contains(&(one as u32)))
            );
        }
    }

    #[test]
    fn an_offer_reaches_the_part_of_the_mesh_nearest_to_it() {
        let places = KeySpace::new(1, 10_000);
        assert_eq!(places.near(7, 0).len(), 10_000);
        let parts: Vec<usize> = (0..8)
            .map(|part| places.near(part << 61 | 9, 3).len())
            .collect();
        assert_eq!(
            parts.iter().sum::<usize>(),
            10_000,
            "every peer is in one part"
        );
        assert!(
            parts.iter().all(|part| (1_100..1_400).contains(part)),
            "{parts:?}"
        );
    }

    #[test]
    fn gossip_delay_grows_logarithmically_with_the_mesh() {
        let gossip = Overlay::assumed().gossip;
        let mut rng = SimRng::new(4, "spread");
        let mut median = |peers: u32| {
            let audience: Vec<u32> = (0..peers).collect();
            let arrivals = draw_arrivals(&gossip, &audience, 0, &mut rng);
            arrivals[arrivals.len() / 2].0
        };
        let small = median(100);
        let large = median(10_000);
        assert!(small < large && large < 4 * small, "{small} {large}");
    }
}
