//! One owner and its keepers. It carries out their effects, with numbers in the place of shards.

use super::{
    checkers::{Checkers, Plant, places_with},
    device::{Device, Shard},
};
use crate::{engine::disk::Entry, rng::SimRng, truth::identity_of};
use pocketmesh_protocol::{
    Effect, Input,
    services::storage::{self, Client, KeepTerms},
};
use pocketmesh_types::{
    Hash, Instant, LockerId, PeerId, Prefix, ServiceSet, limits,
    rental::{
        Candidate, Challenge, Depth, Head, Holding, Outline, Report, SAMPLE_GROUPS, Set, Visit,
        Visited, holders,
    },
};
use pocketmesh_wire::{Message, Verified};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

pub const LOCKER: LockerId = LockerId(Hash([7; 32]));
pub const SHARD_BYTES: u64 = limits::SHARD_BYTES_MAX;

pub struct Mesh {
    seed: u64,
    plant: Option<Plant>,
    now: Instant,
    /// The writer and custodian.
    pub owner: Device,
    /// The living peers that would keep.
    pub keepers: BTreeMap<PeerId, Device>,
    arrivals: u32,
    pub outline: Outline,
    /// The set of each pack. Each head adds one, so their serials count from 1.
    packs: Vec<usize>,
    pub safe: u64,
    /// What repairs have written, in multiples of the data at their time.
    pub repaired: f64,
    pub checkers: Checkers,
    effects: VecDeque<(PeerId, Effect)>,
}

impl Mesh {
    pub fn new(seed: u64, plant: Option<Plant>) -> Self {
        let me = identity_of(seed, 0, 0);
        Self {
            seed,
            plant,
            now: Instant::default(),
            owner: Device::new(me, KeepTerms::default()),
            keepers: BTreeMap::new(),
            arrivals: 0,
            outline: Outline {
                term: 1,
                writer: me,
                custodian: me,
                chosen: Vec::new(),
                head: None,
                sets: Vec::new(),
                roster_term: 0,
                bytes: Vec::new(),
            },
            packs: Vec::new(),
            safe: 0,
            repaired: 0.0,
            checkers: Checkers::default(),
            effects: VecDeque::new(),
        }
    }

    pub fn me(&self) -> PeerId {
        self.owner.peer.me()
    }

    pub fn client(&self) -> &Client {
        &self.owner.peer.services().storage.clients()[&LOCKER]
    }

    pub fn keeper(&mut self, peer: PeerId) -> &mut Device {
        self.keepers.get_mut(&peer).expect("a living keeper")
    }

    pub fn add_keeper(&mut self) -> PeerId {
        self.arrivals += 1;
        let peer = identity_of(self.seed, self.arrivals, 0);
        let terms = KeepTerms {
            space: 100 << 30,
            price: 50,
            ..KeepTerms::default()
        };
        self.keepers.insert(peer, Device::new(peer, terms));
        self.restart(peer);
        peer
    }

    pub fn kill(&mut self, peer: PeerId) {
        self.keepers.remove(&peer);
        self.tell(self.me(), Input::PeerDisconnected { peer });
    }

    /// Starts a keeper from its journal, with its present terms.
    pub fn restart(&mut self, peer: PeerId) {
        let now = self.now;
        for input in self.keeper(peer).restart(now, |_| false) {
            self.tell(peer, input);
        }
        self.connect(peer, None);
    }

    pub fn restart_owner(&mut self) {
        let forgets = self.plant == Some(Plant::TabsForgotten);
        for input in self.owner.restart(self.now, |entry| {
            forgets && matches!(entry, Entry::Record(..))
        }) {
            self.tell(self.me(), input);
        }
        for peer in Vec::from_iter(self.keepers.keys().copied()) {
            self.connect(peer, None);
        }
        self.open(self.outline.chosen.clone());
    }

    /// A new device takes over, with nothing but the words.
    pub fn restore(&mut self) {
        self.outline.term += 1;
        let me = identity_of(self.seed, 0, self.outline.term as u32);
        self.outline.writer = me;
        self.outline.custodian = me;
        self.owner = Device::new(me, KeepTerms::default());
        self.restart_owner();
    }

    pub fn connect(&mut self, keeper: PeerId, prefix: Option<Prefix>) {
        for (to, peer) in [(keeper, self.me()), (self.me(), keeper)] {
            self.push(
                to,
                Input::PeerConnected {
                    peer,
                    prefix,
                    services: ServiceSet::all(),
                },
            );
        }
        self.settle();
    }

    pub fn open(&mut self, chosen: Vec<PeerId>) {
        self.outline.chosen = chosen;
        self.announce();
        self.settle();
    }

    fn announce(&mut self) {
        let count = |set| self.packs.iter().filter(|&&it| it == set).count() as u64;
        self.outline.bytes = (0..self.outline.sets.len())
            .map(|set| count(set) * SHARD_BYTES)
            .collect();
        self.push(
            self.me(),
            storage::Input::Outlined(LOCKER, self.outline.clone()),
        );
    }

    /// Stores one pack, if a quorum takes its shards.
    pub fn write(&mut self) {
        self.sign();
        self.settle();
    }

    /// The same, but nobody has heard of its head yet.
    pub fn sign(&mut self) {
        let Some(set) = self.outline.sets.last().filter(|_| self.owner.is_online) else {
            return;
        };
        let is_online =
            |(_, peer): &(usize, PeerId)| self.keepers.get(peer).is_some_and(|it| it.is_online);
        let takers: Vec<_> = set.keepers().enumerate().filter(is_online).collect();
        if takers.len() < set.quorum() {
            return;
        }
        self.packs.push(self.outline.sets.len() - 1);
        let serial = self.packs.len() as u64;
        let is_written = self.plant != Some(Plant::AckedEarly) || !serial.is_multiple_of(10);
        for (place, peer) in takers {
            self.keeper(peer).shards.insert((serial, place), is_written);
        }
        self.outline.head = Some(Head {
            term: self.outline.term,
            serial,
            commit: Hash::default(),
        });
        self.announce();
    }

    /// Lets time pass in one step.
    pub fn pass(&mut self, span: Duration) {
        for (&peer, keeper) in self.keepers.iter().filter(|(_, it)| !it.shards.is_empty()) {
            self.checkers
                .on_kept(peer, keeper.shards.len(), self.now, span);
        }
        for (serial, &set) in (1..=self.safe).zip(&self.packs) {
            self.checkers
                .check_pack(&self.keepers, &self.outline.sets[set], serial);
        }
        self.now = self.now + span;
        let waiting = self
            .keepers
            .iter()
            .filter(|(_, it)| it.peer.next_deadline().is_some());
        for peer in Vec::from_iter(waiting.map(|(&peer, _)| peer).chain([self.me()])) {
            self.tell(peer, Input::DeadlineReached);
        }
    }

    pub fn is_lost(&self) -> bool {
        (1..=self.safe).zip(&self.packs).any(|(serial, &set)| {
            let set = &self.outline.sets[set];
            places_with(&self.keepers, set, serial, |_, is_intact| is_intact) < set.needed
        })
    }

    pub fn tell(&mut self, to: PeerId, input: impl Into<Input>) {
        self.push(to, input);
        self.settle();
    }

    fn push(&mut self, to: PeerId, input: impl Into<Input>) {
        let pace = if self.plant == Some(Plant::ClocksRace) {
            2
        } else {
            1
        };
        let effects = match self.keepers.get_mut(&to) {
            Some(keeper) => keeper.handle(Instant(self.now.0 * pace), input.into()),
            None if to == self.owner.peer.me() && self.owner.is_online => {
                self.owner.handle(self.now, input.into())
            }
            None => return,
        };
        self.effects
            .extend(effects.into_iter().map(|effect| (to, effect)));
    }

    fn settle(&mut self) {
        while let Some((from, effect)) = self.effects.pop_front() {
            match effect {
                Effect::Send {
                    to,
                    message: mut content,
                    attached,
                } => {
                    if let Message::Bill(bill) = &mut content
                        && self.keeper(from).cheats
                    {
                        bill.0.units.end *= 2;
                    }
                    let message = Verified {
                        signer: from,
                        id: Hash::default(),
                        content,
                        attached,
                    };
                    self.push(to, Input::MessageReceived { from, message });
                }
                Effect::Pay {
                    receipts, voucher, ..
                } => {
                    let units = receipts
                        .iter()
                        .filter_map(|it| it.usage())
                        .map(|it| it.count())
                        .sum();
                    self.checkers.on_paid(voucher.payee, units, self.now);
                }
                Effect::Storage(effect) => self.perform(from, effect),
                _ => {}
            }
        }
    }

    fn perform(&mut self, at: PeerId, effect: storage::Effect) {
        match effect {
            storage::Effect::Sweep { .. } => {}
            storage::Effect::Drop(_) => {
                self.checkers.on_dropped(at, &self.keepers[&at], self.now);
                self.keeper(at).shards.clear();
                self.push(at, storage::Input::Dropped(LOCKER));
            }
            storage::Effect::Canvass(_) => {
                let candidate = |(&peer, keeper): (_, &Device)| {
                    let quote = keeper
                        .peer
                        .quote_rental(LOCKER, at)
                        .ok()
                        .filter(|_| keeper.is_online)?;
                    Some(Candidate {
                        peer,
                        quote,
                        is_relayed: false,
                    })
                };
                self.push(
                    at,
                    storage::Input::Canvassed(
                        LOCKER,
                        self.keepers.iter().filter_map(candidate).collect(),
                    ),
                );
            }
            storage::Effect::Enrol(_, before, sets) if before == self.outline.sets => {
                self.enrol(sets)
            }
            storage::Effect::Enrol(..) => {}
            storage::Effect::Visit(_, visit) => {
                let visited = self.visit(visit);
                self.push(at, storage::Input::Visited(LOCKER, visit, visited));
            }
            storage::Effect::Safe(_, head) => {
                let set = &self.outline.sets[self.outline.sets.len() - 1];
                let has_head = |peer: &PeerId| {
                    self.keepers
                        .get(peer)
                        .is_none_or(|it| it.head >= Some(head))
                };
                let has_two_thirds =
                    3 * set.keepers().filter(has_head).count() >= 2 * set.places.len();
                self.checkers
                    .require("safe", has_two_thirds, "too few keepers have a safe head");
                self.checkers.check_pack(
                    &self.keepers,
                    &self.outline.sets[self.packs[head.serial as usize - 1]],
                    head.serial,
                );
                self.safe = head.serial;
            }
        }
    }

    fn enrol(&mut self, sets: Vec<Set>) {
        for (serial, &set) in (1..=self.safe).zip(&self.packs) {
            for (at, (old, new)) in self.outline.sets[set]
                .places
                .iter()
                .zip(&sets[set].places)
                .enumerate()
            {
                let has = |peer| {
                    self.keepers
                        .get(&peer)
                        .is_some_and(|it| it.shards.contains_key(&(serial, at)))
                };
                let stays = !old.holders().last().is_some_and(has) || new.holders().any(has);
                self.checkers.require(
                    "safe",
                    stays,
                    "a keeper is released before its successor has all",
                );
            }
        }
        for &keeper in holders(&sets).difference(&holders(&self.outline.sets)) {
            self.checkers.on_hired(keeper);
        }
        self.outline.sets = sets;
        self.outline.roster_term = self.outline.term;
        self.announce();
    }

    fn visit(&mut self, visit: Visit) -> Visited {
        let me = self.me();
        let peer = visit.keeper;
        let keeper = self
            .keepers
            .get_mut(&peer)
            .filter(|it| it.is_online)
            .ok_or("it is away")?;
        let mut quote = keeper
            .peer
            .quote_rental(LOCKER, me)
            .map_err(|refusal| refusal.to_string())?;
        if keeper.cheats {
            quote.arrears = u64::MAX;
        }
        keeper.head = self.outline.head;
        let places: Vec<_> = self
            .outline
            .sets
            .iter()
            .map(|set| set.place_of(peer))
            .collect();
        let wanted: Vec<Shard> = (1..)
            .zip(&self.packs)
            .filter_map(|(serial, &set)| Some((serial, places[set]?)))
            .collect();
        let is_owed =
            |shard: &&Shard| shard.0 <= visit.whole_at || keeper.shards.contains_key(shard);
        let owed: Vec<_> = wanted.iter().filter(is_owed).collect();
        let held = owed
            .iter()
            .filter(|shard| keeper.shards.contains_key(shard))
            .count();
        let [held, lacking, lost, used] = [
            held,
            wanted.len() - held,
            owed.len() - held,
            keeper.shards.len(),
        ]
        .map(|count| count as u64 * SHARD_BYTES);
        let mut report = Report {
            quote,
            head: keeper.head,
            held,
            lacking,
            lost,
            ..Report::default()
        };
        if let Some(challenge) = visit.challenge {
            self.challenge(peer, challenge, &owed, &mut report);
        }
        let is_released = places.iter().all(Option::is_none);
        self.push(
            peer,
            storage::Input::Held(
                LOCKER,
                Holding {
                    visitor: me,
                    custodian: me,
                    rented: held,
                    used,
                    is_released,
                },
            ),
        );
        self.push(peer, storage::Input::Asked(LOCKER, me));
        report.is_starved = visit.supplies && !self.supply(peer, wanted) && lacking > 0;
        Ok(report)
    }

    fn challenge(
        &mut self,
        peer: PeerId,
        challenge: Challenge,
        owed: &[&Shard],
        report: &mut Report,
    ) {
        let keeper = self.keeper(peer);
        let mut drawn = owed.to_vec();
        if challenge.depth == Depth::Sample && !owed.is_empty() {
            let mut rng = SimRng::new(challenge.seed.to_u64(), "challenge");
            drawn = (0..SAMPLE_GROUPS)
                .map(|_| owed[rng.index(owed.len())])
                .collect();
        }
        drawn.retain(|shard| keeper.shards.get(shard) != Some(&true));
        let bad = keeper
            .shards
            .extract_if(.., |shard, _| drawn.contains(&shard))
            .count() as u64;
        if bad > 1 && self.plant != Some(Plant::ChallengesPass) {
            report.held -= bad * SHARD_BYTES;
            report.lacking += bad * SHARD_BYTES;
            report.lost += bad * SHARD_BYTES;
        }
        self.checkers.on_challenged(peer, drawn.is_empty());
        report.has_passed = Some(drawn.is_empty() || self.plant == Some(Plant::ChallengesPass));
    }

    /// Returns whether it got any shard.
    fn supply(&mut self, peer: PeerId, mut wanted: Vec<Shard>) -> bool {
        wanted.retain(|shard @ &(serial, place)| {
            let set = &self.outline.sets[self.packs[serial as usize - 1]];
            let before = set.places[place]
                .before
                .and_then(|peer| self.keepers.get(&peer));
            let can_copy =
                before.is_some_and(|it| it.is_online && it.shards.get(shard) == Some(&true));
            let sources = || {
                places_with(&self.keepers, set, serial, |it, is_intact| {
                    it.is_online && is_intact
                })
            };
            let is_sent = !self.keepers[&peer].shards.contains_key(shard)
                && (can_copy || sources() >= set.needed);
            self.repaired += f64::from(is_sent) / (self.packs.len() * set.needed) as f64;
            is_sent
        });
        self.keeper(peer)
            .shards
            .extend(wanted.iter().map(|&shard| (shard, true)));
        !wanted.is_empty()
    }
}
