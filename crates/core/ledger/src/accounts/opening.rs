//! The accounts as a checkpoint states them, in place of all earlier records.
//! specs/protocol/ledger.md §4.

use super::{Accounts, Applied, Favours, Gift, Standing, Wrong};
use crate::{
    books::Sums,
    channels::Channel,
    record::{Content, Debtor, LaneState, Opening},
};
use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};
use pocketmesh_types::{Credits, PeerId, merkle::Frontier};

/// Ranges of tasks in one record. They take some 10 MiB at most; a journal record may have 64 MiB.
const RANGES_PER_RECORD: usize = 1 << 20;

impl Opening {
    /// The accounts with a peer with which nothing was posted.
    pub fn empty(peer: PeerId) -> Self {
        Self {
            peer,
            sums: Sums::default(),
            given: Vec::new(),
            received: Vec::new(),
            newest: None,
            newest_given: None,
            unacknowledged: None,
            agreements: Vec::new(),
            debts: Vec::new(),
            gifts: Vec::new(),
            favours: None,
        }
    }
}

impl LaneState {
    fn new(number: u32, lane: &Channel, acknowledged: Credits) -> Self {
        let frontier = lane.frontier();
        Self {
            lane: number,
            cumulative: lane.cumulative(),
            receipts: frontier.len(),
            peaks: frontier.peaks().to_vec(),
            root: lane.resumed_at(),
            acknowledged,
        }
    }

    /// The channel, or `None` if no channel can have this state.
    fn lane(&self) -> Option<Channel> {
        let receipts = Frontier::from_peaks(self.receipts, self.peaks.clone())?;
        Some(Channel::of(self.cumulative, receipts, self.root))
    }
}

impl Accounts {
    /// The records that restore these accounts. The peer with the oldest last transfer comes first.
    /// Reservations and the list of ended jobs are not included.
    pub fn openings(&self) -> Vec<Content> {
        let mut records: Vec<Content> = self
            .books
            .peers_by_age()
            .map(|peer| Content::Opening(Box::new(self.opening(peer))))
            .collect();
        for (other, job, worker, taken) in self.seats.taken() {
            let client = if worker == other { self.me } else { other };
            let ranges: Vec<_> = taken.ranges().collect();
            let pieces = ranges.chunks(RANGES_PER_RECORD);
            records.extend(pieces.map(|piece| Content::Taken {
                job,
                client,
                payee: worker,
                tasks: piece.to_vec(),
            }));
        }
        records
    }

    fn opening(&self, peer: PeerId) -> Opening {
        let given = self.given.get(&peer).into_iter().flatten();
        let received = self.received.get(&peer).into_iter().flatten();
        Opening {
            sums: self.books.sums(&peer),
            given: given
                .map(|(number, (lane, known))| LaneState::new(*number, lane, *known))
                .collect(),
            received: received
                .map(|(number, lane)| LaneState::new(*number, lane, Credits::default()))
                .collect(),
            agreements: self.agreements.with(&peer).to_vec(),
            debts: self.debts.of(&peer).collect(),
            gifts: self.gifts_with(peer).collect(),
            favours: Some(self.favours(&peer)),
            ..Opening::empty(peer)
        }
    }

    fn gifts_with(&self, peer: PeerId) -> impl Iterator<Item = (Debtor, Gift)> {
        let gifts = self.gifts.range((peer, Debtor::Us)..=(peer, Debtor::Them));
        gifts.map(|(&(_, debtor), &gift)| (debtor, gift))
    }

    pub(super) fn on_opening(&mut self, opening: &Opening) -> Result<Applied, Wrong> {
        let mut given = BTreeMap::new();
        for state in &opening.given {
            given.insert(
                state.lane,
                (state.lane().ok_or(Wrong::Opening)?, state.acknowledged),
            );
        }
        let mut received = BTreeMap::new();
        for state in &opening.received {
            received.insert(state.lane, state.lane().ok_or(Wrong::Opening)?);
        }
        if opening.peer == self.me {
            return Err(Wrong::Parties);
        }
        self.books.open(opening.peer, &opening.sums)?;
        self.agreements.set(opening.peer, &opening.agreements);
        self.debts.set(opening.peer, opening.debts.clone());
        let of_balance = Favours::of_balance(&self.standing(&opening.peer));
        self.favours
            .insert(opening.peer, opening.favours.unwrap_or(of_balance));
        for &(debtor, gift) in &opening.gifts {
            self.gifts.insert((opening.peer, debtor), gift);
        }
        if !given.is_empty() {
            self.given.insert(opening.peer, given);
        }
        if !received.is_empty() {
            self.received.insert(opening.peer, received);
        }
        Ok(Applied::Now)
    }

    /// Whether `peer` has accounts, or could get them while `entering` other peers get theirs.
    pub fn has_room_for(&self, peer: &PeerId, entering: usize) -> bool {
        self.books.has_room_for(peer, entering)
    }

    /// The client whose accounts may be closed to make room for another peer's, and what it owes
    /// us.
    ///
    /// It never did anything for us or got a gift, nothing is in progress with it, and it owes at
    /// most `waived`. Of several such clients, this is the one with the oldest last transfer.
    pub fn idlest(
        &self,
        waived: Credits,
        is_paying: impl Fn(&PeerId) -> bool,
    ) -> Option<(PeerId, Credits)> {
        let may_go = |peer: &PeerId| {
            let Standing {
                owes_us,
                owed_by_us,
                settled,
                ..
            } = self.standing(peer);
            let is_small = owes_us <= waived && owed_by_us == Credits::default();
            let is_busy = is_paying(peer) || self.books.has_reservations(peer);
            // A chain keeps its totals, and new accounts would book them again.
            let has_history = self.given.contains_key(peer) || settled > Credits::default();
            is_small && !is_busy && !has_history && self.gifts_with(*peer).next().is_none()
        };
        let peer = self.books.peers_by_age().find(may_go)?;
        Some((peer, self.standing(&peer).owes_us))
    }

    pub(super) fn on_forgotten(&mut self, peer: &PeerId) -> Result<Applied, Wrong> {
        if self.given.contains_key(peer) || self.gifts_with(*peer).next().is_some() {
            return Err(Wrong::Opening);
        }
        self.books.close(peer)?;
        self.received.remove(peer);
        self.favours.remove(peer);
        self.seats.forget(peer);
        self.agreements.set(*peer, &[]);
        Ok(Applied::Now)
    }
}
