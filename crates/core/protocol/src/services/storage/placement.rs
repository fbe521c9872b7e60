//! Chooses the code and the keepers of a set. specs/protocol/storage.md §5.

use crate::{context::Context, fleet::Fleet, services::own::is_own};
use alloc::vec::Vec;
use pocketmesh_types::{
    Hash, PeerId, limits,
    rental::{Candidate, EXPANSION, Place, Set},
};
use pocketmesh_wire::cbor;

/// The needed shards of each code, and the candidates from which on it is used. The candidates
/// beyond its places are the spares.
const CODES: [(usize, usize); 2] = [(6, 24), (2, 7)];
/// A keeper with less room counts as full: it cannot take a shard and the commit that names it.
pub(super) const ROOM_MIN: u64 = 2 * limits::SHARD_BYTES_MAX;

/// One draw among candidates.
pub(super) struct Draw<'a> {
    pub context: &'a Context,
    pub fleet: &'a Fleet,
    pub chosen: &'a [PeerId],
    pub candidates: Vec<Candidate>,
    pub seed: Hash,
}

fn fits(candidate: &Candidate, set: &Set, bytes: u64) -> bool {
    set.place_of(candidate.peer).is_none() && candidate.quote.room >= bytes.saturating_add(ROOM_MIN)
}

impl Draw<'_> {
    /// The best set of these candidates. It has fewer than three places only if the owner has
    /// chosen its keepers.
    pub fn new_set(&mut self) -> Option<Set> {
        self.candidates.retain(|it| it.quote.room >= ROOM_MIN);
        let chosen = self
            .candidates
            .iter()
            .filter(|it| self.chosen.contains(&it.peer))
            .count();
        let fits =
            |&(needed, from): &_| self.candidates.len() >= from || chosen >= needed * EXPANSION;
        let (needed, _) = CODES.into_iter().find(fits).unwrap_or((1, EXPANSION));
        let mut set = Set {
            needed,
            places: Vec::new(),
        };
        self.fill(&mut set, 0);
        let has_all_chosen = chosen > 0 && chosen == self.chosen.len();
        (set.places.len() == needed * EXPANSION || has_all_chosen).then_some(set)
    }

    /// Adds the places that a set lacks, each for `bytes`.
    pub fn fill(&mut self, set: &mut Set, bytes: u64) {
        while set.places.len() < set.needed * EXPANSION
            && let Some(keeper) = self.pick(set, bytes)
        {
            set.places.push(Place {
                keeper,
                before: None,
            });
        }
    }

    /// Gives chosen keepers the places of strangers.
    pub fn seat_chosen(&mut self, set: &mut Set, bytes: u64) {
        for at in 0..set.places.len() {
            let Place {
                keeper: stranger,
                before,
            } = set.places[at];
            let is_known =
                self.chosen.contains(&stranger) || is_own(self.context, self.fleet, stranger);
            let waits = |it: &Candidate| self.chosen.contains(&it.peer) && fits(it, set, bytes);
            if !is_known
                && before.is_none()
                && self.candidates.iter().any(waits)
                && let Some(keeper) = self.pick(set, bytes)
            {
                set.places[at] = Place {
                    keeper,
                    before: Some(stranger),
                };
            }
        }
    }

    /// A further keeper for a set, with room for `bytes`.
    pub fn pick(&mut self, set: &Set, bytes: u64) -> Option<PeerId> {
        let is_own = |peer| is_own(self.context, self.fleet, peer);
        let prefix_of = |peer| self.context.mesh.prefix_of(&peer);
        let lacks_own = set.keepers().filter(|&peer| is_own(peer)).count() < set.needed;
        let rank = |peer: PeerId| {
            let prefix = prefix_of(peer);
            let has_twin =
                prefix.is_some() && set.keepers().any(|other| prefix_of(other) == prefix);
            // The fleet should be able to restore the data alone. More of it would burn together.
            let is_second_choice = is_own(peer) != lacks_own;
            // Keys are free, so a prefix has one lot however many of them it has.
            let owner = prefix.map_or_else(|| peer.0.to_vec(), |prefix| cbor::encode(&prefix));
            let lot = Hash::of_parts("pocketmesh placement 1", &[&self.seed.0, &owner]);
            (
                !self.chosen.contains(&peer),
                has_twin,
                is_second_choice,
                lot,
            )
        };

        let best = self
            .candidates
            .iter_mut()
            .filter(|it| fits(it, set, bytes))
            .min_by_key(|it| rank(it.peer))?;
        best.quote.room -= bytes;
        Some(best.peer)
    }
}
