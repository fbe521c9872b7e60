//! What this peer has observed of others. It decides in which order bids are ranked and whom this
//! peer serves, but never whether a result is right.

pub mod deliveries;
mod pauses;

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use deliveries::Deliveries;
use pauses::Pauses;
use pocketmesh_types::PeerId;
use serde::{Deserialize, Serialize};

/// What this peer has observed of one other peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Seen {
    /// Leases that it served until they ended.
    pub served: u32,
    /// Leases under which it fell silent, or withheld a result that it had committed to.
    pub failed: u32,
    /// How many of its claims our own runs refuted, without those of which it was acquitted.
    pub refuted: u32,
    /// Claims of ours that it rejected although our second run confirmed them.
    pub contested: u32,
    /// Executions that it has claimed or committed to.
    pub claimed: u64,
    /// Those that were accepted. This count survives a restart.
    pub accepted: u64,
    /// Accepted ones that arrived after the task had become final without them.
    pub late: u64,
    /// The total time from assignment to claim or commitment.
    pub busy: Duration,
    /// Bytes of programs, inputs and files that we ourselves have sent to it since the start.
    pub sent: u64,
    /// Its audit batches that became final.
    pub windows_final: u32,
    /// Its audit batches that were invalidated.
    pub windows_voided: u32,
}

/// What this peer has observed of all others.
///
/// The state machines report what they see; [`delivery_ppm`](Self::delivery_ppm) is what auctions
/// make of it. It remembers a bounded number of peers. It forgets first those of whom it has seen
/// least, and those that did wrong last.
#[derive(Debug, Default)]
pub struct Reputation {
    peers: BTreeMap<PeerId, Known>,
    /// Counts observations, to know which peer was seen last.
    clock: u64,
    windows: BatchCounts,
    all: Totals,
    deliveries: Deliveries,
    /// The debtors that were sought in vain, and those that do not work for us.
    pub(crate) absent: Pauses,
    pub(crate) unwilling: Pauses,
}

#[derive(Debug, Clone, Copy, Default)]
struct Known {
    seen: Seen,
    /// The value of `clock` when this peer was last seen.
    last: u64,
    /// Sent bytes that do not lower its chance.
    excused: u64,
}

impl Seen {
    /// Whether we have proof that it did something wrong.
    fn is_accused(&self) -> bool {
        self.refuted > 0 || self.contested > 0
    }

    /// The logarithm of the number of observations, to base 2.
    fn magnitude(&self) -> u32 {
        let leases = u64::from(self.served) + u64::from(self.failed);
        leases
            .saturating_add(self.claimed.max(self.accepted))
            .saturating_add(1)
            .ilog2()
    }
}

/// What a checkpoint records about one peer. specs/protocol/journal.md §6.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remembered {
    pub peer: PeerId,
    /// Its executions that were accepted.
    pub accepted: u64,
    /// Its claims that were refuted.
    pub refuted: u32,
    /// Unused. Stored records have it.
    pub convicted: u32,
    /// Correct claims of ours that it rejected.
    pub contested: u32,
    /// The number of its audit batches that became final, and of those that were invalidated.
    pub windows: (u32, u32),
}

impl Remembered {
    fn of(peer: PeerId, seen: &Seen) -> Self {
        let &Seen {
            accepted,
            refuted,
            contested,
            windows_final,
            windows_voided,
            ..
        } = seen;
        Self {
            peer,
            accepted,
            refuted,
            convicted: 0,
            contested,
            windows: (windows_final, windows_voided),
        }
    }

    fn seen(&self) -> Seen {
        let &Self {
            accepted,
            refuted,
            contested,
            windows: (windows_final, windows_voided),
            ..
        } = self;
        Seen {
            accepted,
            refuted,
            contested,
            windows_final,
            windows_voided,
            ..Seen::default()
        }
    }
}

/// The claims of all peers together, and the bytes sent to them. They say what is usual.
#[derive(Debug, Default)]
struct Totals {
    claimed: u64,
    sent: u64,
}

/// How the audit batches of all peers ended, in thousandths of a full audit batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchCounts {
    pub ended: u64,
    /// The part of them that was invalidated.
    pub voided: u64,
}

impl BatchCounts {
    /// The weight of an audit batch with `results`, where a full one has `size`.
    pub fn weight(results: u32, size: u32) -> u64 {
        (u64::from(results) * 1_000 / u64::from(size.max(1))).min(1_000)
    }

    /// The number of ended audit batches, counted as full ones.
    pub fn ended(&self) -> u64 {
        self.ended / 1_000
    }

    /// The number of invalidated audit batches, counted as full ones.
    pub fn voided(&self) -> u64 {
        self.voided / 1_000
    }
}

/// Peers remembered. Names are free, so memory must not grow with them. A forgotten peer counts as
/// unknown again.
const PEERS_MAX: usize = 1 << 16;
/// How many peers are forgotten at once, so that not every new name costs a search through all of
/// them.
const FORGOTTEN_AT_ONCE: usize = PEERS_MAX / 16;
/// An unknown peer counts like one that has served nine out of ten leases. Guess.
const PRIOR: (u64, u64) = (9, 10);

impl Reputation {
    /// It served a lease to its end.
    pub fn served(&mut self, peer: PeerId) {
        self.change(peer, |seen| seen.served = seen.served.saturating_add(1));
    }

    /// It failed to serve a lease.
    pub fn failed(&mut self, peer: PeerId) {
        self.change(peer, |seen| seen.failed = seen.failed.saturating_add(1));
    }

    /// We refuted one of its claims.
    pub fn refuted(&mut self, peer: PeerId) {
        self.change(peer, |seen| seen.refuted = seen.refuted.saturating_add(1));
    }

    /// An audit batch of a peer has ended. `weight` is in thousandths of a full audit batch.
    pub fn batch_ended(&mut self, owner: PeerId, voided: bool, weight: u64) {
        self.windows.ended += weight;
        self.windows.voided += if voided { weight } else { 0 };
        self.change(owner, |seen| {
            let count = if voided {
                &mut seen.windows_voided
            } else {
                &mut seen.windows_final
            };
            *count = count.saturating_add(1);
        });
    }

    /// It has claimed an execution, or committed to one, `took` after the assignment.
    pub fn claimed(&mut self, peer: PeerId, took: Duration) {
        self.all.claimed = self.all.claimed.saturating_add(1);
        self.change(peer, |seen| {
            seen.claimed = seen.claimed.saturating_add(1);
            seen.busy = seen.busy.saturating_add(took);
        });
    }

    /// Records the total bytes that we have sent to `peer`. Ignored for peers without other
    /// history, because anybody can request a blob.
    pub fn sent(&mut self, peer: PeerId, bytes: u64) {
        if let Some(Known { seen, .. }) = self.peers.get_mut(&peer) {
            self.all.sent = self
                .all
                .sent
                .saturating_sub(seen.sent)
                .saturating_add(bytes);
            seen.sent = bytes;
        }
    }

    /// How fast workers have delivered jobs with files.
    pub(crate) fn deliveries(&mut self) -> &mut Deliveries {
        &mut self.deliveries
    }

    /// It had to fetch up to `bytes` for a few tasks. That is not held against it.
    pub fn excuse(&mut self, peer: PeerId, bytes: u64) {
        if let Some(known) = self.peers.get_mut(&peer) {
            // A warm worker fetches nothing, and must not save up its excuses.
            known.excused = known.excused.min(known.seen.sent).saturating_add(bytes);
        }
    }

    /// We accepted `count` of its executions.
    pub fn accepted(&mut self, peer: PeerId, count: u64, late: bool) {
        self.change(peer, |seen| {
            seen.accepted = seen.accepted.saturating_add(count);
            seen.late = seen.late.saturating_add(if late { count } else { 0 });
        });
    }

    /// All peers with observations.
    pub fn peers(&self) -> impl Iterator<Item = (&PeerId, &Seen)> {
        self.peers.iter().map(|(peer, known)| (peer, &known.seen))
    }

    /// How audit batches have ended so far.
    pub fn batch_counts(&self) -> BatchCounts {
        self.windows
    }

    /// We refuted one of its claims by mistake: takes that back.
    pub fn acquitted(&mut self, peer: PeerId) {
        self.change(peer, |seen| seen.refuted = seen.refuted.saturating_sub(1));
    }

    /// It rejected a claim of ours that our second run confirmed.
    pub fn contested(&mut self, peer: PeerId) {
        self.change(peer, |seen| {
            seen.contested = seen.contested.saturating_add(1)
        });
    }

    /// Whether we serve it. We do not if it has ever rejected a correct result.
    pub fn is_served(&self, peer: &PeerId) -> bool {
        self.of(peer).contested == 0
    }

    /// What we have observed of `peer`.
    pub fn of(&self, peer: &PeerId) -> Seen {
        self.peers
            .get(peer)
            .map(|known| known.seen)
            .unwrap_or_default()
    }

    /// Whether we have ever refuted a claim of `peer`.
    pub fn is_distrusted(&self, peer: &PeerId) -> bool {
        self.of(peer).refuted > 0
    }

    /// The chance that `peer` delivers, in parts per million. specs/protocol/auction.md §2.
    ///
    /// This is without any premium.
    ///
    /// It is rounded down to whole tenths, so an unknown peer ties with the reliable ones, and at
    /// equal prices each of them is drawn equally often. Otherwise those that had work once would
    /// keep it forever, by a thousandth of a point.
    ///
    /// A peer that takes more than twice the usual bytes from us for each execution has its chance
    /// lowered in that proportion. It does not fetch data from other peers, and our own upload is
    /// what limits a large job.
    pub fn delivery_ppm(&self, peer: &PeerId) -> u32 {
        let seen = self.of(peer);
        let good = u64::from(seen.served) + PRIOR.0;
        let all = u64::from(seen.served) + u64::from(seen.failed) + PRIOR.1;
        let tenths = u128::from(good * 10 / all);
        let usual = self.usual_bytes(seen.claimed);
        let excused = self.peers.get(peer).map_or(0, |known| known.excused);
        let taken = u128::from(seen.sent.saturating_sub(excused));
        // This peer takes more from us than others do, and fetches less from other peers.
        let tenths = if taken > usual {
            tenths * usual / taken
        } else {
            tenths
        };
        u32::try_from(tenths.clamp(1, 9) * 100_000).expect("a share of a million")
    }

    /// Twice the bytes that we send on average for this number of executions. An unknown peer's
    /// first execution counts as one.
    fn usual_bytes(&self, claimed: u64) -> u128 {
        let executions = u128::from(claimed.max(1));
        2 * u128::from(self.all.sent) * executions / u128::from(self.all.claimed.max(1))
    }

    fn change(&mut self, peer: PeerId, change: impl FnOnce(&mut Seen)) {
        if self.peers.len() >= PEERS_MAX && !self.peers.contains_key(&peer) {
            self.forget_some();
        }
        self.clock += 1;
        let known = self.peers.entry(peer).or_default();
        known.last = self.clock;
        change(&mut known.seen);
    }

    /// Forgets the peers with the fewest observations, and among these the ones seen longest ago.
    /// Peers that did wrong are kept longer than all others. Otherwise they could flood us with new
    /// names to be forgiven.
    fn forget_some(&mut self) {
        let rank = |known: &Known| (known.seen.is_accused(), known.seen.magnitude(), known.last);
        let mut ranks: Vec<_> = self.peers.values().map(rank).collect();
        let (_, &mut last, _) = ranks.select_nth_unstable(FORGOTTEN_AT_ONCE - 1);
        self.peers.retain(|_, known| rank(known) > last);
    }

    /// What a checkpoint records: as much as a restart learns from the records before it, in the
    /// order in which the peers were last seen.
    pub(crate) fn remembered(&self) -> Vec<Remembered> {
        let mut peers: Vec<(u64, Remembered)> = self
            .peers
            .iter()
            .map(|(peer, Known { seen, last, .. })| (*last, Remembered::of(*peer, seen)))
            .collect();
        peers.sort_unstable_by_key(|(last, _)| *last);
        peers.into_iter().map(|(_, peer)| peer).collect()
    }

    /// Replaces everything restored so far by what a checkpoint has recorded.
    pub(crate) fn restore(&mut self, windows: BatchCounts, peers: &[Remembered]) {
        self.peers.clear();
        self.windows = windows;
        for peer in peers {
            self.change(peer.peer, |seen| *seen = peer.seen());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_takes_far_more_of_our_bytes_than_others_is_scored_lower() {
        let mut reputation = Reputation::default();
        let [one, other, greedy] = [1, 2, 3].map(|name| PeerId([name; 32]));
        for peer in [one, other, greedy] {
            (0..100).for_each(|_| reputation.claimed(peer, Duration::from_secs(1)));
        }
        for (peer, bytes) in [(one, 1_000), (one, 3_000), (other, 1_000), (greedy, 26_000)] {
            reputation.sent(peer, bytes);
        }
        assert_eq!(
            reputation.of(&one).sent,
            3_000,
            "the driver reports the total"
        );
        assert_eq!(
            [one, other, greedy].map(|peer| reputation.delivery_ppm(&peer)),
            [900_000, 900_000, 600_000]
        );
        assert_eq!(reputation.delivery_ppm(&PeerId([4; 32])), 900_000);
    }

    #[test]
    fn a_newcomer_ties_with_reliable_peers_and_ranks_above_those_that_fail() {
        let mut reputation = Reputation::default();
        let [old, faulty, new] = [1, 2, 3].map(|name| PeerId([name; 32]));
        (0..100).for_each(|_| reputation.served(old));
        reputation.failed(faulty);
        assert_eq!(reputation.delivery_ppm(&new), reputation.delivery_ppm(&old));
        assert!(reputation.delivery_ppm(&faulty) < reputation.delivery_ppm(&new));
        (0..1_000).for_each(|_| reputation.failed(faulty));
        assert_eq!(
            reputation.delivery_ppm(&faulty),
            100_000,
            "never zero, because a price is divided by it"
        );
    }

    fn name(number: usize) -> PeerId {
        PeerId(pocketmesh_types::Hash::of(&number.to_le_bytes()).0)
    }

    #[test]
    fn new_names_displace_neither_accused_nor_well_known_peers() {
        let mut reputation = Reputation::default();
        let [first, last] = [PeerId([0; 32]), PeerId([255; 32])];
        reputation.refuted(first);
        (0..100).for_each(|_| reputation.served(last));
        let [least, most] = [PeerId([0; 32].map(|_| 1)), PeerId([254; 32])];
        [least, most]
            .into_iter()
            .for_each(|peer| reputation.served(peer));
        (0..3 * PEERS_MAX).for_each(|number| reputation.served(name(number)));
        assert!(
            reputation.is_distrusted(&first),
            "the smallest name, and the first that was seen"
        );
        assert_eq!(reputation.of(&last).served, 100);
        assert_eq!(
            [least, most].map(|peer| reputation.of(&peer).served),
            [0, 0],
            "seen once, long ago"
        );
        assert_eq!(
            reputation.of(&name(3 * PEERS_MAX - 1)).served,
            1,
            "seen just now"
        );
        assert!(reputation.peers().count() <= PEERS_MAX);
    }
}
