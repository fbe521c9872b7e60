//! Allowances for unpaid work. They refill over time, and peers that may be one person share one.

use pocketmesh_types::{
    Credits, Instant, PeerId, Prefix,
    fairness::{Bucket, Buckets, Rate},
    limits,
};

/// The size of the allowances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rates {
    /// The most that one owner can draw at once.
    pub owner_max: Credits,
    /// What flows back to each owner per second.
    pub owner_per_second: Credits,
    /// The most that all owners together can draw at once. Half of it is kept for peers with
    /// history.
    pub total_max: Credits,
    /// What flows back to all owners together per second.
    pub total_per_second: Credits,
}

/// A peer that asks for unpaid work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Applicant {
    pub peer: PeerId,
    /// The public prefix of its address, if it has one.
    pub prefix: Option<Prefix>,
    /// Whether it has ever done anything for us.
    pub has_history: bool,
}

/// The holder of one allowance. All peers without history behind one public prefix share an
/// allowance, so a new name gains nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// All peers without history behind this prefix.
    Prefix(Prefix),
    /// A peer with history, or on a private network.
    Peer(PeerId),
}

impl Owner {
    /// The owner that `applicant` draws for.
    pub fn of(applicant: Applicant) -> Self {
        match (applicant.has_history, applicant.prefix) {
            (false, Some(prefix)) => Self::Prefix(prefix),
            _ => Self::Peer(applicant.peer),
        }
    }
}

/// The allowances of all owners.
///
/// A draw counts against the owner's bucket and against a bucket that all owners share. Half of the
/// shared amount is kept for peers with history.
#[derive(Debug, Clone)]
pub struct Allowances {
    half: Rate,
    for_all: Bucket,
    for_known: Bucket,
    owners: Buckets<Owner>,
}

impl Allowances {
    /// Full buckets for everybody.
    pub fn new(rates: Rates, now: Instant) -> Self {
        let half = Rate {
            burst: rates.total_max.0 / 2,
            per_second: rates.total_per_second.0 / 2,
        };
        let owner = Rate {
            burst: rates.owner_max.0,
            per_second: rates.owner_per_second.0,
        };
        let bucket = Bucket::full(half, now);
        let owners = Buckets::new(owner, limits::ALLOWANCE_BUCKETS_MAX);
        Self {
            half,
            for_all: bucket,
            for_known: bucket,
            owners,
        }
    }

    /// Draws `amount` from the applicant's allowance. Returns `false`, and draws nothing, if it is
    /// too small.
    pub fn draw(&mut self, applicant: Applicant, amount: Credits, now: Instant) -> bool {
        if !self.holds(applicant, amount, now)
            || !self.owners.take(Owner::of(applicant), amount.0, now)
        {
            return false;
        }
        // Peers with history use the half that is kept for them first, which leaves the other half
        // to strangers.
        let from_known = amount.0.min(self.kept_for(applicant, now));
        self.for_known.take(from_known, self.half, now);
        self.for_all.take(amount.0 - from_known, self.half, now)
    }

    /// Whether `amount` could be drawn now.
    pub fn holds(&self, applicant: Applicant, amount: Credits, now: Instant) -> bool {
        let shared = self
            .for_all
            .level(self.half, now)
            .saturating_add(self.kept_for(applicant, now));
        amount.0 <= shared && amount.0 <= self.owners.level(&Owner::of(applicant), now)
    }

    fn kept_for(&self, applicant: Applicant, now: Instant) -> u128 {
        if applicant.has_history {
            self.for_known.level(self.half, now)
        } else {
            0
        }
    }
}
