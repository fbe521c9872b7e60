//! Shares the load of a single source between peers that fetch the same blob at the same time.
//!
//! Each part has one of the fetchers as its *home*; all of them compute the same one. A fetcher
//! requests only its own parts from the source, and the others from its co-fetchers. It does not
//! even request its own part from the source if somebody else has it already. So the source sends
//! each part about once, however fast it is. If no part arrives for too long, we request everything
//! that is missing from the source.

use super::picker::mix;
use pocketmesh_types::PeerId;
use std::{collections::BTreeSet, time::Duration};
use tokio::time::Instant;

/// The least time without a new part after which we stop relying on the co-fetchers.
const QUIET_MIN: Duration = Duration::from_secs(2);
/// Co-fetchers may take this many times as long for a part as the source took for one of ours.
const QUIET_FACTOR: u32 = 3;

/// Peers that fetch the same blob at the same time from one source.
#[derive(Debug, Clone)]
pub struct Sharing {
    pub me: PeerId,
    /// The peer that has the whole blob.
    pub source: PeerId,
    pub co_fetchers: Vec<PeerId>,
}

/// Our share in a common fetch.
#[derive(Debug)]
pub struct Share {
    source: PeerId,
    /// The parts whose home we are.
    mine: BTreeSet<u32>,
    /// How many of our own parts have arrived, and when the last one did.
    arrived: u32,
    latest: Instant,
    started: Instant,
    /// When any part last arrived.
    last: Instant,
    given_up: bool,
}

impl Share {
    /// Computes the share of `sharing.me` in `parts`.
    pub fn of(sharing: &Sharing, parts: impl Iterator<Item = u32>, now: Instant) -> Self {
        let mine = parts
            .filter(|&part| home(sharing, part) == sharing.me)
            .collect();
        Self {
            source: sharing.source,
            mine,
            arrived: 0,
            latest: now,
            started: now,
            last: now,
            given_up: false,
        }
    }

    /// `part` has arrived.
    pub fn done(&mut self, part: u32, now: Instant) {
        self.last = now;
        if self.mine.contains(&part) {
            self.arrived += 1;
            self.latest = now;
        }
    }

    /// Gives up on the co-fetchers if no part has arrived for longer than it should take.
    pub fn update(&mut self, now: Instant) {
        let usual = self.latest.duration_since(self.started) / self.arrived.max(1);
        self.given_up |= now.duration_since(self.last) >= QUIET_MIN.max(usual * QUIET_FACTOR);
    }

    /// Whether we request as little as possible from `peer`, however fast it is.
    pub fn spares(&self, peer: PeerId) -> bool {
        peer == self.source && !self.given_up
    }

    /// Whether `part` may be requested from `peer`. `elsewhere` tells whether another peer is known
    /// to have it.
    pub fn allows(&self, peer: PeerId, part: u32, elsewhere: bool) -> bool {
        !self.spares(peer) || (self.mine.contains(&part) && !elsewhere)
    }
}

/// The fetcher with the highest hash for this part (rendezvous hashing).
fn home(sharing: &Sharing, part: u32) -> PeerId {
    let draw = |peer: &PeerId| {
        mix(
            u64::from_be_bytes(std::array::from_fn(|at| peer.0[at])),
            part,
        )
    };
    let fetchers = sharing.co_fetchers.iter().chain([&sharing.me]);
    fetchers
        .copied()
        .max_by_key(|peer| (draw(peer), *peer))
        .unwrap_or(sharing.me)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: PeerId = PeerId([9; 32]);

    fn peer(number: u8) -> PeerId {
        PeerId([number; 32])
    }

    fn share(me: u8, parts: u32, now: Instant) -> Share {
        let sharing = Sharing {
            me: peer(me),
            source: SOURCE,
            co_fetchers: (1..=4).filter(|&number| number != me).map(peer).collect(),
        };
        Share::of(&sharing, 0..parts, now)
    }

    #[test]
    fn every_part_has_the_same_home_for_all_fetchers() {
        let now = Instant::now();
        let shares: Vec<Share> = (1..=4).map(|me| share(me, 400, now)).collect();
        for part in 0..400 {
            let is_home = |share: &&Share| share.allows(SOURCE, part, false);
            assert_eq!(shares.iter().filter(is_home).count(), 1, "part {part}");
        }
        for share in &shares {
            assert!((60..140).contains(&share.mine.len()), "{share:?}");
        }
        assert!(
            (0..400).all(|part| shares[0].allows(peer(2), part, false)),
            "co-fetchers may be asked for any part"
        );
        assert!(
            (0..400).all(|part| !shares[0].allows(SOURCE, part, true)),
            "the source is not asked for parts that others have"
        );
    }

    #[test]
    fn the_source_is_asked_for_everything_when_no_part_arrives() {
        let now = Instant::now();
        let mut share = share(1, 8, now);
        let (mine, others): (Vec<u32>, Vec<u32>) =
            (0..8).partition(|&part| share.allows(SOURCE, part, false));
        let arrived = now + Duration::from_secs(2) * mine.len() as u32;
        mine.iter().for_each(|&part| share.done(part, arrived));
        share.update(arrived + Duration::from_secs(5));
        assert!(
            !share.allows(SOURCE, others[0], false),
            "co-fetchers of a slow source get more time"
        );
        share.update(arrived + Duration::from_secs(6));
        assert!(share.allows(SOURCE, others[0], true));
        share.done(others[0], arrived + Duration::from_secs(6));
        assert!(
            share.allows(SOURCE, others[1], true),
            "co-fetchers are given up for the whole fetch"
        );
    }
}
