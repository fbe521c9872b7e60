//! The three promises of storage, judged by what has really happened.
//!
//! - `rent`: no hour is paid twice, or without a passed challenge.
//! - `safe`: a safe commit is readable while enough of its keepers live.
//! - `grace`: nothing goes in its grace.

use super::{device::Device, mesh::SHARD_BYTES};
use pocketmesh_types::{
    Instant, PeerId,
    rental::{GRACE_MAX, GRACE_MIN, Set},
};
use std::{collections::BTreeMap, time::Duration};

/// A bug in the wiring around the peers, which one checker must find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// `rent`: every challenge is reported as passed.
    ChallengesPass,
    /// `rent`: a restarted custodian forgets which hours it has paid.
    TabsForgotten,
    /// `safe`: keepers acknowledge shards that they have not written.
    AckedEarly,
    /// `grace`: the keepers' clocks run twice as fast.
    ClocksRace,
}

#[derive(Default)]
pub struct Checkers {
    accounts: BTreeMap<PeerId, Account>,
    /// The first violation that each checker has found.
    pub found: BTreeMap<&'static str, String>,
}

/// One keeper's byte-hours.
#[derive(Default, Clone, Copy)]
pub struct Account {
    unchallenged: f64,
    pub earned: f64,
    pub paid: f64,
    /// When its rental began, and when it was last paid in full.
    began: Option<Instant>,
    paid_at: Instant,
    /// Whether it was hired again within one rental. Nobody pays for the time in between.
    has_gap: bool,
}

impl Checkers {
    pub fn verdict(&self, seed: u64) -> anyhow::Result<()> {
        anyhow::ensure!(self.found.is_empty(), "seed {seed}: {:?}", self.found);
        Ok(())
    }

    pub fn account(&mut self, keeper: PeerId) -> &mut Account {
        self.accounts.entry(keeper).or_default()
    }

    pub fn require(&mut self, checker: &'static str, holds: bool, otherwise: &str) {
        if !holds {
            self.found
                .entry(checker)
                .or_insert_with(|| otherwise.into());
        }
    }

    pub fn on_hired(&mut self, keeper: PeerId) {
        let account = self.account(keeper);
        account.has_gap = account.began.is_some();
    }

    pub fn on_kept(&mut self, keeper: PeerId, shards: usize, from: Instant, span: Duration) {
        let account = self.account(keeper);
        account.paid_at = account.paid_at.max(*account.began.get_or_insert(from));
        account.unchallenged += (shards as u64 * SHARD_BYTES) as f64 * span.as_secs_f64() / 3600.0;
    }

    pub fn on_challenged(&mut self, keeper: PeerId, has_passed: bool) {
        let account = self.account(keeper);
        account.earned += std::mem::take(&mut account.unchallenged) * f64::from(has_passed);
    }

    pub fn on_paid(&mut self, keeper: PeerId, units: u64, now: Instant) {
        let account = self.account(keeper);
        account.paid += units as f64;
        if !account.has_gap {
            account.paid_at = now;
        }
        let is_earned = account.paid <= account.earned + 1.0;
        self.require(
            "rent",
            is_earned,
            "a keeper is paid for more than it has proved",
        );
    }

    pub fn on_dropped(&mut self, keeper: PeerId, device: &Device, now: Instant) {
        let account = self.account(keeper);
        let Some(began) = account.began.take() else {
            return;
        };
        let grace = (GRACE_MIN + account.paid_at.since(began)).min(GRACE_MAX);
        let may = now.since(account.paid_at) >= grace || device.terms.is_leaving || device.cheats;
        self.require("grace", may, "a keeper has deleted a locker in its grace");
    }

    /// Looks at one safe pack.
    pub fn check_pack(&mut self, keepers: &BTreeMap<PeerId, Device>, set: &Set, serial: u64) {
        let promised = places_with(keepers, set, serial, |keeper, _| !keeper.cheats);
        let readable = places_with(keepers, set, serial, |_, is_intact| is_intact);
        self.require(
            "safe",
            readable >= promised.min(set.needed),
            "a safe pack is unreadable",
        );
    }
}

/// The number of places at which a living holder has acknowledged a pack, and counts.
pub fn places_with(
    keepers: &BTreeMap<PeerId, Device>,
    set: &Set,
    serial: u64,
    counts: impl Fn(&Device, bool) -> bool,
) -> usize {
    let has = |&at: &usize| {
        let mut holders = set.places[at]
            .holders()
            .filter_map(|peer| keepers.get(&peer));
        holders.any(|it| {
            it.shards
                .get(&(serial, at))
                .is_some_and(|&is_intact| counts(it, is_intact))
        })
    };
    (0..set.places.len()).filter(has).count()
}
