//! Each requester's share of the slots, and whose turn it is. specs/protocol/leases.md §4.
//!
//! Requesters are in [`Tier`]s. The fleet goes first. In every other tier, its owners divide the
//! time by their weights, and all tiers below it count as one more party:
//!
//! ```text
//! all time ─┬─ each project: its share
//!           └─ the rest ─┬─ each requester with precedence: 4
//!                        └─ all strangers: 1 ─── each owner: 1
//! ```
//!
//! So no number of new keys takes anything from a project, or from a peer that has worked for us.

use super::lease::terms::LeaseTerms;
use crate::{context::Context, support};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use pocketmesh_ledger::priority::Owner;
use pocketmesh_types::PeerId;

/// A party takes a slot from another whose lead is this much greater. This is also the interval
/// between comparisons.
pub const QUANTUM: Duration = Duration::from_secs(1);
/// The weight of a requester with precedence. Guess.
const KNOWN: u64 = 4;
/// That of all others together, and of each equal in a tier.
const LEAST: u64 = 1;
/// Parties of one tier whose leads are remembered.
const PARTIES_MAX: usize = 1024;

/// With whom a requester divides its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    Member,
    Project,
    /// It is a borrower, or has earned precedence by its work or its tokens.
    Known,
    /// Everybody else. Debt makes no difference, because a new key would shed it.
    Stranger,
}

const TIERS: [Tier; 4] = [Tier::Member, Tier::Project, Tier::Known, Tier::Stranger];

/// Who has a part of a tier's time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Party {
    Owner(Owner),
    /// All lower tiers together.
    Below,
}

/// A requester with a lease.
#[derive(Debug, Clone, Copy)]
struct Contender {
    tier: Tier,
    owner: Owner,
    weight: u64,
    /// Whether one of its tasks lacks only a slot.
    waits: bool,
}

impl Contender {
    /// The requester of a lease, as it stands now.
    fn new(context: &Context, terms: &LeaseTerms) -> Self {
        let requester = terms.requester();
        let (tier, weight) = if terms.is_for_member() {
            (Tier::Member, LEAST)
        } else if let Some(support) = context.admission.support_of(&requester) {
            (Tier::Project, u64::from(support.share).max(LEAST))
        } else if context.consent.lends_to(&requester)
            || context.settlement.has_precedence(&requester)
        {
            (Tier::Known, KNOWN)
        } else {
            (Tier::Stranger, LEAST)
        };
        let owner = match tier {
            Tier::Stranger => terms.owner(),
            Tier::Member | Tier::Project | Tier::Known => Owner::Peer(requester),
        };
        Self {
            tier,
            owner,
            weight,
            waits: false,
        }
    }

    /// The party to which it belongs in a tier, if it has a part in that one's time.
    fn party_in(&self, tier: Tier) -> Option<Party> {
        if tier == self.tier {
            Some(Party::Owner(self.owner))
        } else {
            (Tier::Member < tier && tier < self.tier).then_some(Party::Below)
        }
    }
}

/// All requesters with leases.
#[derive(Debug, Default)]
pub struct Contenders(BTreeMap<PeerId, Contender>);

impl Contenders {
    /// The requesters of these leases. None of them waits yet.
    pub fn new<'a>(context: &Context, leases: impl Iterator<Item = &'a LeaseTerms>) -> Self {
        let mut all = BTreeMap::new();
        for terms in leases {
            // A member may also have a lease from before it joined.
            if terms.is_for_member() || !all.contains_key(&terms.requester()) {
                all.insert(terms.requester(), Contender::new(context, terms));
            }
        }
        Self(all)
    }

    /// A task of this requester lacks only a slot.
    pub fn set_waiting(&mut self, requester: &PeerId) {
        if let Some(contender) = self.0.get_mut(requester) {
            contender.waits = true;
        }
    }

    /// The parties that divide the time of a tier, and what they have had of these `uses`.
    fn parts(&self, tier: Tier, uses: &[Use]) -> BTreeMap<Party, Part> {
        let mut parts: BTreeMap<Party, Part> = BTreeMap::new();
        for (requester, contender) in &self.0 {
            let Some(party) = contender.party_in(tier) else {
                continue;
            };
            let part = parts.entry(party).or_default();
            part.weight = match party {
                Party::Owner(_) => contender.weight,
                Party::Below => self.weight_below(tier),
            };
            part.waits |= contender.waits;
            // A long task costs only its own owner more, and a project's share is exact.
            let minds_length = party != Party::Below && tier != Tier::Project;
            for used in uses.iter().filter(|used| used.requester == *requester) {
                let factor = 1 + u64::from(minds_length && used.is_very_long);
                part.used = part.used.saturating_add(factor * micros(used.time));
            }
        }
        parts
    }

    fn weight_below(&self, tier: Tier) -> u64 {
        if tier != Tier::Project {
            return LEAST;
        }
        let projects = self.0.values().filter(|it| it.tier == Tier::Project);
        let promised = projects.map(|project| project.weight).sum();
        // Even if all is promised, a task that has begun must be able to end.
        u64::from(support::WHOLE)
            .saturating_sub(promised)
            .max(LEAST)
    }
}

/// The time for which one run has had a slot since the last count.
#[derive(Debug, Clone, Copy)]
pub struct Use {
    pub requester: PeerId,
    pub time: Duration,
    /// Such a run counts twice, so that a short task waits less for a long one than the other way
    /// round.
    pub is_very_long: bool,
}

/// One party of a tier, since the last count.
#[derive(Debug, Clone, Copy, Default)]
struct Part {
    weight: u64,
    waits: bool,
    /// In microseconds of a slot.
    used: u64,
}

/// How far the parties of one tier are ahead of their shares, in microseconds of a slot at the
/// greatest weight.
///
/// No lead is below zero, and that is where a newcomer begins. So nobody saves up time by staying
/// away, and a new key has no head start on the party whose turn it is.
#[derive(Debug, Default)]
struct Leads(BTreeMap<Party, u64>);

impl Leads {
    fn of(&self, party: &Party) -> u64 {
        self.0.get(party).copied().unwrap_or(0)
    }

    fn advance(&mut self, parts: &BTreeMap<Party, Part>) {
        let Some(heaviest) = parts.values().map(|part| part.weight).max() else {
            return;
        };
        let mut step = 0;
        for (&party, part) in parts {
            let gained = part.used.saturating_mul(heaviest) / part.weight;
            self.0.insert(party, self.of(&party).saturating_add(gained));
            step = step.max(gained);
        }
        // Only time that is taken from a waiting party makes a lead. So a share that is not used
        // goes to the others for free.
        let waiting = parts.iter().filter(|(_, part)| part.waits);
        let free = waiting.fold(step, |free, (party, _)| free.min(self.of(party)));
        let common = parts.keys().map(|party| self.of(party)).min();
        let shift = free.max(common.unwrap_or(0));
        self.0.retain(|_, lead| {
            *lead = lead.saturating_sub(shift);
            *lead > 0
        });
        while self.0.len() > PARTIES_MAX
            && let Some((&least, _)) = self.0.iter().min_by_key(|(_, lead)| **lead)
        {
            self.0.remove(&least);
        }
    }
}

/// Counts the time of all slots against the shares of their requesters.
#[derive(Debug, Default)]
pub struct Shares {
    /// As they were when the slots were last filled.
    contenders: Contenders,
    /// By [`Tier`].
    leads: [Leads; 4],
}

impl Shares {
    /// From now on, these requesters divide the time.
    pub fn set_contenders(&mut self, contenders: Contenders) {
        self.contenders = contenders;
    }

    /// Counts what the running tasks have had.
    pub fn count(&mut self, uses: impl Iterator<Item = Use>) {
        // The usual case costs nothing: a single requester gains no lead.
        if self.contenders.0.len() < 2 && self.leads.iter().all(|leads| leads.0.is_empty()) {
            return;
        }
        let uses: Vec<Use> = uses.collect();
        for tier in TIERS {
            self.leads[tier as usize].advance(&self.contenders.parts(tier, &uses));
        }
    }

    /// Ranks these requesters. A single one needs no rank.
    pub fn ranks(&self, Contenders(contenders): &Contenders) -> Ranks {
        if contenders.len() < 2 {
            return Ranks::default();
        }
        let ranks = contenders.iter().map(|(&requester, contender)| {
            let leads = TIERS.map(|tier| {
                let party = contender.party_in(tier);
                party.map_or(0, |party| self.leads[tier as usize].of(&party))
            });
            let tier = contender.tier;
            (requester, Rank { tier, leads })
        });
        Ranks(ranks.collect())
    }
}

/// Whose turn it is. The least goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rank {
    tier: Tier,
    /// The lead of its party in each [`Tier`].
    leads: [u64; 4],
}

impl Rank {
    pub fn tier(self) -> Tier {
        self.tier
    }

    /// Whether this rank goes first even if a run of the other has already begun.
    pub fn precedes(self, other: Self) -> bool {
        // Above the higher of their tiers, both belong to the same party.
        let tier = self.tier.min(other.tier) as usize;
        let is_behind = self.leads[tier].saturating_add(micros(QUANTUM)) < other.leads[tier];
        self.always_precedes(other) || (is_behind && !other.always_precedes(self))
    }

    /// Whether it does so whatever time both have had: only the fleet does.
    pub fn always_precedes(self, other: Self) -> bool {
        self.tier == Tier::Member && other.tier != Tier::Member
    }

    /// A sort key. Ranks with about the same leads are equal.
    pub fn key(self) -> (bool, [u64; 4]) {
        let leads = self.leads.map(|lead| lead / micros(QUANTUM));
        (self.tier != Tier::Member, leads)
    }
}

/// The current ranks of all requesters with leases.
#[derive(Debug, Default)]
pub struct Ranks(BTreeMap<PeerId, Rank>);

impl Ranks {
    /// Whether there is more than one requester.
    pub fn are_several(&self) -> bool {
        !self.0.is_empty()
    }

    /// The rank of a requester.
    pub fn of(&self, requester: &PeerId) -> Rank {
        self.0.get(requester).copied().unwrap_or(Rank {
            tier: Tier::Stranger,
            leads: [0; 4],
        })
    }
}

fn micros(span: Duration) -> u64 {
    u64::try_from(span.as_micros()).unwrap_or(u64::MAX)
}
