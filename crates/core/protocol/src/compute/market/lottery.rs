//! The bidding lottery decides which peers may bid when. So an offer gets about as many bids from
//! ten peers as from ten million, and no peer has to know the size of the mesh.
//! specs/protocol/lottery.md.
//!
//! ```text
//! round      0            1            2            3
//!            │ fraction   │ × 4        │ × 16       │ × 64        share of the peers that may bid
//!            ├────────────┼────────────┼────────────┼──────►
//!          offer         1 s          2 s          3 s            unless `closed` is heard before
//! ```
//!
//! The lottery only spares honest peers useless bids. It defends nothing: a peer can create names
//! until one of them may bid first, or ignore its round. The auction protects the seats.

use alloc::collections::BTreeSet;
use core::time::Duration;
use pocketmesh_types::{Hash, OfferId, PeerId, Prefix, limits};

/// The length of a round. After each round, four times as many peers may bid.
///
/// A round must outlast the way of the offer, of the bids and of the `closed` notice. Otherwise the
/// next round's bids are already on their way. Most bidders must connect first. Measured with 5 to
/// 75 ms a hop and eleven hops for a bid, among 1,000 peers: 348 bids are sent with rounds of
/// 600 ms, 99 with 1 s, 98 with 2 s.
pub const ROUND: Duration = Duration::from_millis(1000);

/// How long after the start of a round an auction with enough bids closes. Its notice then reaches
/// most peers before the next round does.
pub const ROUND_CLOSES: Duration = Duration::from_millis(850);

/// The fraction that lets everybody bid in round 0.
pub const EVERYBODY: u64 = u64::MAX;

/// The share of the peers that may bid grows by this power of 2 each round.
const GROWTH_BITS: u32 = 2;
/// After this number of rounds everybody may bid, however small the fraction.
const ROUNDS_MAX: u32 = 64 / GROWTH_BITS;

/// The place of `peer` in the lottery of this offer. Tickets are uniform over `u64`; low ones bid
/// early.
pub fn ticket(offer: OfferId, peer: PeerId) -> u64 {
    Hash::of_parts("pocketmesh lottery 1", &[offer.as_bytes(), &peer.0]).to_u64()
}

/// The first round in which a ticket may bid: the least r with `ticket < fraction · 4^r`.
/// `fraction` is the offer's, in units of 2⁻⁶⁴; zero counts as one.
pub fn round_of(ticket: u64, fraction: u64) -> u32 {
    let may_bid =
        |round: &u32| u128::from(ticket) < u128::from(fraction.max(1)) << (round * GROWTH_BITS);
    (0..=ROUNDS_MAX)
        .find(may_bid)
        .expect("in the last round the share is at least 1, so that every ticket may bid")
}

/// How long after hearing an offer a ticket may bid, unless `closed` is heard first.
pub fn wait(ticket: u64, fraction: u64) -> Duration {
    ROUND * round_of(ticket, fraction)
}

/// The longest time for which a requester accepts bids once it has one: four rounds, and 3 s more
/// if most of the mesh are strangers, which must be found first.
pub const WINDOW_MAX: Duration = Duration::from_secs(7);

/// How long a requester should accept bids for an offer with this fraction: until all but one peer
/// in 64 have had a turn and their bids have arrived, but at most four rounds.
pub fn window(fraction: u64) -> Duration {
    const ROUNDS_WAITED_MAX: u32 = 4;
    ROUND * (round_of(EVERYBODY / 64 * 63, fraction) + 1).min(ROUNDS_WAITED_MAX)
}

/// How many bids a requester aims for in round 0. It is half more than `wanted`, because a second
/// round quadruples the bids. Measured: a second round is needed in 47 of 100 auctions without this
/// margin, in 7 with a quarter more, in none with half more.
fn aim(wanted: u16) -> u64 {
    u64::from(wanted) * 3 / 2
}

/// The share of the mesh that may bid first, for a requester that has held no auction yet and has
/// heard of `peers` others.
pub fn first_share(wanted: u16, peers: usize) -> u64 {
    share(u128::from(EVERYBODY), aim(wanted), peers as u64)
}

/// How far an offer spreads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reach {
    /// 2^-depth of the mesh hears it.
    pub depth: u8,
    /// The share of these peers that may bid in round 0, in units of 2⁻⁶⁴.
    pub fraction: u64,
}

/// The number of peers that hear an offer, for each peer that may bid first. It is just enough for
/// the second round, which is four times the first.
const HEARD: u64 = 5;

impl Reach {
    /// The reach of an offer for which this share of the whole mesh is to bid first. `draw` is a
    /// uniform random number. It decides between two depths so that, on average, exactly `HEARD`
    /// times that share hears the offer, whatever the size of the mesh.
    pub fn of(share: u64, draw: u64) -> Self {
        let Some(heard) = share.max(1).checked_mul(HEARD) else {
            return Self {
                depth: 0,
                fraction: share,
            };
        };
        // 2^-upper ≥ heard > 2^-(upper + 1). In between, the chance of the greater depth grows from
        // 0 to 1.
        let upper = heard.leading_zeros();
        let chance = heard << upper << 1;
        let depth = (upper + u32::from(draw >= chance)).min(u32::from(limits::OFFER_DEPTH_MAX));
        Self {
            depth: depth as u8,
            fraction: share.max(1).saturating_mul(1 << depth),
        }
    }

    /// Whether this offer could not have been published deeper. Offers that fail this make many
    /// peers listen for the sake of few, and are not passed on.
    pub fn is_deep_enough(self) -> bool {
        // Apart from rounding, `of` never yields less than 1 / (2 · HEARD).
        self.depth == limits::OFFER_DEPTH_MAX || self.fraction >= EVERYBODY / (2 * HEARD + 1)
    }
}

/// The fraction that would have suited the last offer. That offer had the fraction `used`,
/// `answered` peers of round 0 bid for it, and `wanted` bids were wanted.
///
/// It changes by at most the factor of one round. So an odd auction (a partition, a flood) costs at
/// most one extra round.
pub fn next_fraction(used: u64, answered: usize, wanted: u16) -> u64 {
    let used = used.max(1);
    let least = used >> GROWTH_BITS;
    let most = used.saturating_mul(1 << GROWTH_BITS);
    share(u128::from(used), aim(wanted), answered as u64).clamp(least.max(1), most)
}

/// `whole · part / of`, at most [`EVERYBODY`].
fn share(whole: u128, part: u64, of: u64) -> u64 {
    u64::try_from(whole * u128::from(part) / u128::from(of.max(1))).unwrap_or(EVERYBODY)
}

/// Counts the peers that answered an offer in round 0, to estimate how many there are.
///
/// The requester also counts bids that arrive after the auction has closed, until its next offer.
///
/// One peer and one public prefix count once. Otherwise a flood of names from
/// one place could persuade the requester that the mesh is large, and so keep honest peers waiting.
#[derive(Debug, Clone)]
pub struct Turnout {
    offer: OfferId,
    reach: Reach,
    wanted: u16,
    peers: BTreeSet<PeerId>,
    prefixes: BTreeSet<Prefix>,
}

impl Turnout {
    /// The turnout of a new offer.
    pub fn new(offer: OfferId, reach: Reach, wanted: u16) -> Self {
        let wanted = wanted.min(limits::BIDS_PER_OFFER_MAX as u16);
        Self {
            offer,
            reach,
            wanted,
            peers: BTreeSet::new(),
            prefixes: BTreeSet::new(),
        }
    }

    /// Counts a bid, whether or not it counted in the auction.
    pub fn on_bid(&mut self, bidder: PeerId, prefix: Option<Prefix>) {
        let is_known = self.peers.contains(&bidder)
            || prefix.is_some_and(|prefix| self.prefixes.contains(&prefix));
        let is_first_round = round_of(ticket(self.offer, bidder), self.reach.fraction) == 0;
        if is_first_round && !is_known && !self.is_enough() {
            self.peers.insert(bidder);
            self.prefixes.extend(prefix);
        }
    }

    /// Whether further bidders would no longer change the next fraction.
    fn is_enough(&self) -> bool {
        self.answered() as u64 >= aim(self.wanted) << GROWTH_BITS
    }

    /// How far the offer spread.
    pub fn reach(&self) -> Reach {
        self.reach
    }

    /// The number of peers that answered in round 0.
    pub fn answered(&self) -> usize {
        self.peers.len()
    }

    /// The share of the mesh that may bid first for the next offer.
    pub fn next_share(&self) -> u64 {
        next_fraction(self.reach.fraction, self.answered(), self.wanted) >> self.reach.depth
    }
}
