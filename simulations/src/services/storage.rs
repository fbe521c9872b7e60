//! A locker and its keepers, with numbers in the place of shards. specs/protocol/storage.md §4
//! to §6.
//!
//! A keeper has served the byte-hours before each challenge that it passes.

mod keeper;

pub use keeper::{Keeper, SHARD_BYTES, Shard};

use super::Context;
use crate::{plant::Plant, seen::Observation};
use pocketmesh_protocol::{
    Peer,
    services::storage::{Effect, Input, KeepTerms},
};
use pocketmesh_types::{
    Hash, LockerId, PeerId, Service,
    rental::{Candidate, Depth, Head, Holding, Outline, Quote, Report, Set, Visit, Visited},
};
use std::collections::BTreeMap;

/// What every keeper offers at first.
pub(crate) fn keep_terms() -> KeepTerms {
    KeepTerms {
        space: 100 << 30,
        price: 50,
        ..KeepTerms::default()
    }
}

/// What happens to a locker. Checkers see it before it takes effect.
#[derive(Debug, Clone, Copy)]
pub enum Change<'a> {
    /// The keepers have had their present shards since this time.
    Kept { since: u64 },
    /// These sets become the roster.
    Enrolled(&'a [Set]),
    /// The writer takes this head for safe.
    Safe(Head),
    /// A keeper deletes all its shards.
    Dropped { keeper: PeerId, is_leaving: bool },
}

/// One locker. Its writer is also its custodian.
#[derive(Debug)]
pub struct Locker {
    pub id: LockerId,
    pub outline: Outline,
    /// The living peers that would keep it.
    pub keepers: BTreeMap<PeerId, Keeper>,
    /// The set of each pack. Each head adds one, so their serials count from 1.
    packs: Vec<usize>,
    /// The serial of the newest safe head.
    pub safe: u64,
    /// What repairs have written, in multiples of the data at their time.
    pub repaired: f64,
    /// Until when the keepers' byte-hours are counted.
    counted_at: u64,
}

impl Locker {
    pub(super) fn new(owner: PeerId, candidates: &[PeerId]) -> Self {
        Self {
            id: LockerId(Hash(owner.0)),
            outline: Outline {
                term: 1,
                writer: owner,
                custodian: owner,
                chosen: Vec::new(),
                head: None,
                sets: Vec::new(),
                roster_term: 0,
                bytes: Vec::new(),
            },
            keepers: candidates
                .iter()
                .map(|&peer| (peer, Keeper::default()))
                .collect(),
            packs: Vec::new(),
            safe: 0,
            repaired: 0.0,
            counted_at: 0,
        }
    }

    /// The device that writes and pays.
    pub fn owner(&self) -> PeerId {
        self.outline.custodian
    }

    /// The position in the roster of the set that has a pack.
    pub fn set_index(&self, serial: u64) -> usize {
        self.packs[serial as usize - 1]
    }

    /// The set that has a pack.
    pub fn set_of(&self, serial: u64) -> &Set {
        &self.outline.sets[self.set_index(serial)]
    }

    /// The number of places at which a living holder has acknowledged a pack, and `counts`. That
    /// also gets whether the shard is intact.
    pub fn places_with(&self, serial: u64, counts: impl Fn(&Keeper, bool) -> bool) -> usize {
        let places = self.set_of(serial).places.iter().enumerate();
        places
            .filter(|&(at, place)| {
                let mut holders = place.holders().filter_map(|peer| self.keepers.get(&peer));
                holders.any(|keeper| {
                    let shard = keeper.shards.get(&(serial, at));
                    shard.is_some_and(|&is_intact| counts(keeper, is_intact))
                })
            })
            .count()
    }

    /// Whether a safe pack has too few intact shards to be read.
    pub fn is_lost(&self) -> bool {
        (1..=self.safe).any(|serial| {
            self.places_with(serial, |_, is_intact| is_intact) < self.set_of(serial).needed
        })
    }

    pub(super) fn at_start(&self, peer: PeerId) -> Option<Input> {
        if peer == self.owner() {
            return Some(Input::Outlined(self.id, self.outline.clone()));
        }
        Some(Input::Held(self.id, self.keepers.get(&peer)?.holding?))
    }

    /// Tells the owner how the locker stands.
    pub(crate) fn announce(&mut self, context: &mut Context<'_>) {
        self.outline.bytes = vec![0; self.outline.sets.len()];
        for &set in &self.packs {
            self.outline.bytes[set] += SHARD_BYTES;
        }
        context.tell(self.owner(), Input::Outlined(self.id, self.outline.clone()));
    }

    /// Stores one pack and signs its head, if a quorum takes its shards.
    pub(crate) fn write(&mut self, context: &mut Context<'_>) {
        self.count_time(context);
        let Some(set) = self.outline.sets.last() else {
            return;
        };
        let mut takers = Vec::from_iter(set.keepers().enumerate());
        takers.retain(|&(_, peer)| self.reach(context, peer).is_some());
        if takers.len() < set.quorum() {
            return;
        }
        self.packs.push(self.outline.sets.len() - 1);
        let serial = self.packs.len() as u64;
        let is_written = context.plant != Some(Plant::AckedEarly) || !serial.is_multiple_of(10);
        for (place, peer) in takers {
            self.keeper(peer).shards.insert((serial, place), is_written);
        }
        self.outline.head = Some(Head {
            term: self.outline.term,
            serial,
            commit: Hash::default(),
        });
        self.announce(context);
    }

    /// The owner wants all keepers challenged now.
    pub(super) fn check(&self, context: &mut Context<'_>) {
        let check = Input::Check {
            depth: Some(Depth::Sample),
            replaces: false,
        };
        context.tell(self.owner(), check);
    }

    /// Counts the byte-hours until now. This must precede every change of the shards.
    pub(crate) fn count_time(&mut self, context: &mut Context<'_>) {
        let now = context.core.now;
        let since = std::mem::replace(&mut self.counted_at, now);
        if since < now {
            self.show(context, Change::Kept { since });
            for keeper in self.keepers.values_mut() {
                keeper.keep_for(now - since);
            }
        }
    }

    pub(super) fn perform(&mut self, context: &mut Context<'_>, at: PeerId, effect: Effect) {
        self.count_time(context);
        match effect {
            // Every head names all packs.
            Effect::Sweep { .. } => {}
            Effect::Drop(_) => self.delete(context, at),
            Effect::RequestQuotes(_) => {
                let candidates = self.keepers.keys().filter_map(|&peer| {
                    Some(Candidate {
                        peer,
                        quote: self.quote(context, peer).ok()?,
                        is_relayed: false,
                    })
                });
                let quotes = Input::Quotes(self.id, candidates.collect());
                context.tell(at, quotes);
            }
            Effect::Enrol(_, before, sets) if before == self.outline.sets => {
                self.show(context, Change::Enrolled(&sets));
                self.outline.sets = sets;
                self.outline.roster_term = self.outline.term;
                self.announce(context);
            }
            Effect::Enrol(..) => {}
            Effect::Visit(_, visit) => {
                let visited = self.visit(context, visit);
                context.tell(at, Input::Visited(self.id, visit, visited));
            }
            Effect::Safe(_, head) => {
                self.show(context, Change::Safe(head));
                self.safe = self.safe.max(head.serial);
            }
        }
    }

    /// # Panics
    ///
    /// If the peer is dead, or keeps nothing for others.
    pub fn keeper(&mut self, peer: PeerId) -> &mut Keeper {
        self.keepers.get_mut(&peer).expect("the keeper lives")
    }

    fn show(&self, context: &mut Context<'_>, change: Change<'_>) {
        context.observe(&Observation::Locker {
            locker: self,
            change,
        });
    }

    fn reach<'a>(&self, context: &Context<'a>, peer: PeerId) -> Option<&'a Peer> {
        self.keepers.get(&peer).filter(|keeper| !keeper.is_away)?;
        context.reach(self.owner(), peer)
    }

    /// The error is that of a [`Visited`].
    fn quote(&self, context: &Context<'_>, peer: PeerId) -> Result<Quote, String> {
        let peer = self.reach(context, peer).ok_or("it is away")?;
        let quote = peer.quote_rental(self.id, self.owner());
        quote.map_err(|refusal| refusal.to_string())
    }

    fn delete(&mut self, context: &mut Context<'_>, keeper: PeerId) {
        let is_leaving = context
            .peer(keeper)
            .is_some_and(|peer| peer.services().storage.keeper().terms().is_leaving);
        self.show(context, Change::Dropped { keeper, is_leaving });
        self.keeper(keeper).shards.clear();
        self.keeper(keeper).holding = None;
        context.tell(keeper, Input::Dropped(self.id));
    }

    fn visit(&mut self, context: &mut Context<'_>, visit: Visit) -> Visited {
        let owner = self.owner();
        let peer = visit.keeper;
        let mut quote = self.quote(context, peer)?;
        let head = self.outline.head;
        let places = Vec::from_iter(self.outline.sets.iter().map(|set| set.place_of(peer)));
        let wanted: Vec<Shard> = (1..)
            .zip(&self.packs)
            .filter_map(|(serial, &set)| Some((serial, places[set]?)))
            .collect();

        let keeper = self.keeper(peer);
        keeper.head = head;
        if keeper.cheats {
            quote.arrears = u64::MAX;
        }
        let mut owed = wanted.clone();
        owed.retain(|shard| shard.0 <= visit.whole_at || keeper.shards.contains_key(shard));
        let present = owed
            .iter()
            .filter(|shard| keeper.shards.contains_key(shard))
            .count();
        let holding = Holding {
            visitor: owner,
            custodian: owner,
            rented: present as u64 * SHARD_BYTES,
            used: keeper.bytes(),
            is_released: places.iter().all(Option::is_none),
        };
        keeper.holding = Some(holding);

        let mut held = holding.rented;
        let mut has_passed = None;
        if let Some(challenge) = visit.challenge {
            let found = keeper.challenge(challenge, &owed);
            let is_blind = context.plant == Some(Plant::ChallengesPass);
            has_passed = Some(found.earned.is_some() || is_blind);
            // One damaged shard may be a flipped bit, and does not count as lost.
            if found.damaged > 1 && !is_blind {
                held -= found.damaged * SHARD_BYTES;
            }
            context.served(Service::Storage, peer, owner, found.earned.unwrap_or(0));
        }
        context.tell(peer, Input::Held(self.id, holding));
        context.tell(peer, Input::Asked(self.id, owner));

        let is_supplied = visit.supplies && self.supply(peer, &wanted);
        Ok(Report {
            quote,
            head,
            held,
            lacking: wanted.len() as u64 * SHARD_BYTES - held,
            lost: owed.len() as u64 * SHARD_BYTES - held,
            is_starved: visit.supplies && !is_supplied && present < wanted.len(),
            has_passed,
        })
    }

    /// Sends a keeper the shards that it lacks. Returns whether it got any.
    fn supply(&mut self, peer: PeerId, wanted: &[Shard]) -> bool {
        let mut is_supplied = false;
        for &shard in wanted {
            if !self.keepers[&peer].shards.contains_key(&shard) && self.is_available(shard) {
                self.keeper(peer).shards.insert(shard, true);
                self.repaired += 1.0 / (self.packs.len() * self.set_of(shard.0).needed) as f64;
                is_supplied = true;
            }
        }
        is_supplied
    }

    /// Whether a shard can be copied from the former keeper of its place, or rebuilt from others.
    fn is_available(&self, shard: Shard) -> bool {
        let (serial, place) = shard;
        let set = self.set_of(serial);
        let former = set.places[place]
            .before
            .and_then(|peer| self.keepers.get(&peer));
        let sources = self.places_with(serial, |keeper, is_intact| !keeper.is_away && is_intact);
        sources >= set.needed
            || former.is_some_and(|keeper| !keeper.is_away && keeper.has_intact(&shard))
    }
}
