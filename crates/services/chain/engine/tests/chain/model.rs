//! What specs/protocol/chain.md §2 to §6 say, in plain Rust. It shares no code with the contracts.

use crate::steps::{Lane, Promise, Step};
use crate::world::{ACTORS, DAY, DRIP, START};
use alloy_primitives::U256;
use pocketmesh_chain::tokens::UNIT;
use std::collections::BTreeMap;

const THAW: u64 = 900;
pub const WEIGHTS: [u128; 21] = [
    201_873, 161_489, 129_191, 103_353, 82_682, 66_146, 52_916, 42_333, 33_866, 27_093, 21_674,
    17_339, 13_871, 11_097, 8_877, 7_102, 5_681, 4_545, 3_636, 2_909, 2_327,
];

#[derive(Debug, Clone, Default)]
pub struct Model {
    pub now: u64,
    /// The balances of the actors, and of four contracts.
    pub tokens: [u128; ACTORS + 4],
    pub accounts: [Account; ACTORS],
    pub lanes: BTreeMap<Lane, LaneState>,
    /// By client and signer: until when, and how much is left.
    signers: BTreeMap<(usize, usize), (u64, u128)>,
    pub investor_pool: u64,
    pub referral_pool: u64,
    pub commons: u64,
    /// To whom, how many units, and when.
    grant: Option<(usize, u64, u64)>,
    pub packages: Vec<Package>,
    share_per_weight: U256,
    pub positions: Vec<Position>,
    pub linked: [u32; ACTORS],
    pub owed: [u64; ACTORS],
    pub auctions: Vec<Auction>,
    pub refunds: [u128; ACTORS],
}

/// Indices into [`Model::tokens`].
pub const VAULT: usize = ACTORS;
pub const SPLITTER: usize = ACTORS + 1;
pub const PACKAGES: usize = ACTORS + 2;
pub const AUCTION: usize = ACTORS + 3;

#[derive(Debug, Clone, Copy, Default)]
pub struct Account {
    pub free: u128,
    /// How much, and when.
    request: Option<(u128, u64)>,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct LaneState {
    pub paid: u128,
    pub reserved: u128,
    release_at: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
pub struct Package {
    /// `None` once it is closed.
    pub owner: Option<usize>,
    pub principal: u64,
    unlock_at: u64,
    weight: u128,
    earned: u64,
    settled_at: U256,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Position {
    /// `None` while it is in an auction.
    pub owner: Option<usize>,
    pub parent: u32,
    /// The day of its last work.
    worked_on: Option<u64>,
    distributed_on: Option<u64>,
    pub headroom: u64,
    pub unclaimed: u64,
    pub pending: u64,
}

#[derive(Debug, Clone, Copy)]
pub struct Auction {
    /// `None` once it is settled.
    seller: Option<usize>,
    position: u32,
    end: u64,
    latest_end: u64,
    pub bidder: Option<usize>,
    pub price: u128,
}

impl Auction {
    pub fn lowest_bid(&self) -> u128 {
        match self.bidder {
            Some(_) => self.price + self.price.div_ceil(20).max(1),
            None => self.price,
        }
    }
}

fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}

fn precision() -> U256 {
    U256::from(10_u128.pow(27))
}

impl Model {
    pub fn new() -> Self {
        let mut model = Self {
            now: START,
            ..Self::default()
        };
        model.tokens[..ACTORS].fill(DRIP);
        model
    }

    pub fn package(&self, id: u32) -> Option<Package> {
        self.packages.get(id.checked_sub(1)? as usize).copied()
    }

    pub fn position(&self, id: u32) -> Option<Position> {
        self.positions.get(id.checked_sub(1)? as usize).copied()
    }

    pub fn auction(&self, id: u32) -> Option<Auction> {
        self.auctions.get(id.checked_sub(1)? as usize).copied()
    }

    /// Returns whether the step is possible. If not, nothing changes.
    pub fn take(&mut self, who: usize, step: &Step) -> bool {
        let mut next = self.clone();
        next.apply(who, step).map(|()| *self = next).is_some()
    }

    fn apply(&mut self, who: usize, step: &Step) -> Option<()> {
        match *step {
            Step::Wait(seconds) => self.now += seconds,
            Step::Transfer { to, amount } => self.transfer(who, to, amount)?,
            Step::Cash(promise) => self.cash(promise)?,
            Step::CashMany(ref promises) => promises.iter().for_each(|&one| _ = self.cash(one)),
            Step::Buy { years, units } => self.buy(who, years, units)?,
            Step::ClaimPackage(id) => self.claim_package(who, id)?,
            Step::Expire(id) => self.expire(id)?,
            Step::Close(id) => self.close(who, id)?,
            Step::Register { parent } => {
                require(parent as usize <= self.positions.len())?;
                self.positions.push(Position {
                    owner: Some(who),
                    parent,
                    ..Position::default()
                });
            }
            Step::Link(id) => {
                require(id == 0 || self.position(id)?.owner == Some(who))?;
                self.linked[who] = id;
            }
            Step::Distribute(id) => self.distribute(id)?,
            Step::ClaimReferral(id) => self.claim_referral(who, id)?,
            Step::Give { position, to } => self.give(position, Some(who), Some(to))?,
            Step::Open {
                position,
                price,
                duration,
            } => self.open(who, position, price, duration)?,
            Step::Bid { auction, amount } => self.bid(who, auction, amount)?,
            Step::Settle(id) => self.settle(who, id)?,
            Step::Refund => {
                let amount = std::mem::take(&mut self.refunds[who]);
                self.transfer(AUCTION, who, amount)?;
            }
            Step::AnnounceGrant { units } => self.grant = Some((who, units, self.now + 7 * DAY)),
            Step::PayGrant => {
                let (to, units, due) = self.grant.take()?;
                require(self.now >= due)?;
                self.commons = self.commons.checked_sub(units)?;
                self.transfer_units(SPLITTER, to, units)?;
            }
            _ => self.change_funds(who, step)?,
        }
        Some(())
    }

    fn transfer(&mut self, from: usize, to: usize, amount: u128) -> Option<()> {
        self.tokens[from] = self.tokens[from].checked_sub(amount)?;
        self.tokens[to] += amount;
        Some(())
    }

    fn transfer_units(&mut self, from: usize, to: usize, units: u64) -> Option<()> {
        self.transfer(from, to, u128::from(units) * UNIT)
    }

    fn change_funds(&mut self, who: usize, step: &Step) -> Option<()> {
        let now = self.now;
        let account = &mut self.accounts[who];
        match *step {
            Step::Deposit(amount) => {
                account.free += amount;
                self.transfer(who, VAULT, amount)?;
            }
            Step::Reserve(lane, amount) => {
                account.free = account.free.checked_sub(amount)?;
                let lane = self.lanes.entry(lane).or_default();
                lane.reserved += amount;
                lane.release_at = None;
            }
            Step::RequestRelease(lane) => {
                self.lanes.entry(lane).or_default().release_at = Some(now + THAW)
            }
            Step::Release(lane) => {
                let lane = self.lanes.get_mut(&lane)?;
                require(now >= lane.release_at.take()?)?;
                account.free += std::mem::take(&mut lane.reserved);
            }
            Step::RequestWithdraw(amount) => {
                require(amount <= account.free)?;
                account.request = (amount > 0).then_some((amount, now + THAW));
            }
            Step::Withdraw => {
                let (wanted, due) = account.request.take()?;
                require(now >= due)?;
                let amount = wanted.min(account.free);
                account.free -= amount;
                self.transfer(VAULT, who, amount)?;
            }
            Step::Authorize { signer, until, cap } => {
                self.signers.insert((who, signer), (until, cap));
            }
            _ => unreachable!("{step:?} is not about funds"),
        }
        Some(())
    }

    /// Whether the voucher is signed by somebody whom its client knows.
    pub fn is_signed(&self, promise: &Promise) -> bool {
        let client = promise.lane.client;
        promise.signer == client || self.signers.contains_key(&(client, promise.signer))
    }

    /// I14: requests to withdraw or to release play no part in this.
    fn cash(&mut self, promise: Promise) -> Option<()> {
        require(self.is_signed(&promise))?;
        let Lane { client, payee, .. } = promise.lane;
        let lane = self.lanes.entry(promise.lane).or_default();
        let owed = promise
            .cumulative
            .checked_sub(lane.paid)
            .filter(|&owed| owed > 0)?;
        let reserved = owed.min(lane.reserved);
        let mut free = (owed - reserved).min(self.accounts[client].free);
        let rights = self.signers.get_mut(&(client, promise.signer));
        if let Some((until, left)) = rights.filter(|_| promise.signer != client) {
            free = if self.now < *until {
                free.min(*left)
            } else {
                0
            };
            *left -= free;
        }
        let gross = reserved + free;
        lane.reserved -= reserved;
        lane.paid += gross;
        self.accounts[client].free -= free;
        let fee = (gross * 8 / 100 / UNIT) as u64;
        let net = gross - u128::from(fee) * UNIT;
        self.transfer(VAULT, payee, net)?;
        self.transfer_units(VAULT, SPLITTER, fee)?;
        self.split(payee, fee, (net / UNIT) as u64);
        Some(())
    }

    fn split(&mut self, payee: usize, fee: u64, work: u64) {
        let investor = fee * 3 / 10;
        let mut referral = 0;
        if self.linked[payee] != 0 && fee > 0 {
            referral = fee / 5;
            let position = &mut self.positions[self.linked[payee] as usize - 1];
            position.headroom += work;
            position.pending += referral;
            position.worked_on = Some(self.now / DAY);
        }
        self.investor_pool += investor;
        self.referral_pool += referral;
        self.commons += fee - investor - referral;
    }

    fn collect(&mut self) -> Option<()> {
        let units = std::mem::take(&mut self.investor_pool);
        let weight: u128 = self.packages.iter().map(|package| package.weight).sum();
        if weight == 0 {
            self.commons += units;
            return Some(());
        }
        self.share_per_weight += U256::from(units) * precision() / U256::from(weight);
        self.transfer_units(SPLITTER, PACKAGES, units)
    }

    fn buy(&mut self, who: usize, years: u8, units: u64) -> Option<()> {
        require((1..=3).contains(&years) && units > 0)?;
        self.collect()?;
        self.packages.push(Package {
            owner: Some(who),
            principal: units,
            unlock_at: self.now + u64::from(years) * 365 * DAY,
            weight: u128::from(units) * [4, 5, 6][usize::from(years) - 1],
            earned: 0,
            settled_at: self.share_per_weight,
        });
        self.transfer_units(who, PACKAGES, units)
    }

    /// Adds a package's share so far to what it has earned.
    fn accrue(&mut self, id: u32) -> Option<&mut Package> {
        self.collect()?;
        let package = &mut self.packages[id as usize - 1];
        let since = std::mem::replace(&mut package.settled_at, self.share_per_weight);
        let units = U256::from(package.weight) * (self.share_per_weight - since) / precision();
        package.earned += units.to::<u64>();
        Some(package)
    }

    fn claim_package(&mut self, who: usize, id: u32) -> Option<()> {
        require(self.package(id)?.owner == Some(who))?;
        let units = std::mem::take(&mut self.accrue(id)?.earned);
        self.transfer_units(PACKAGES, who, units)
    }

    fn expire(&mut self, id: u32) -> Option<()> {
        if let Some(package) = self.package(id).filter(|package| package.weight > 0) {
            require(self.now >= package.unlock_at)?;
            self.accrue(id)?.weight = 0;
        }
        Some(())
    }

    fn close(&mut self, who: usize, id: u32) -> Option<()> {
        self.expire(id)?;
        self.claim_package(who, id)?;
        let package = &mut self.packages[id as usize - 1];
        package.owner = None;
        let principal = std::mem::take(&mut package.principal);
        self.transfer_units(PACKAGES, who, principal)
    }

    fn distribute(&mut self, id: u32) -> Option<()> {
        let today = self.now / DAY;
        let source = self.position(id).unwrap_or_default();
        require(source.distributed_on.is_none_or(|day| today >= day + 7))?;
        if source.pending == 0 {
            return Some(());
        }
        self.positions[id as usize - 1].pending = 0;
        self.positions[id as usize - 1].distributed_on = Some(today);
        let mut left = source.pending;
        let mut above = source.parent;
        for weight in WEIGHTS {
            let Some(index) = above.checked_sub(1) else {
                break;
            };
            let position = &mut self.positions[index as usize];
            if position.worked_on.is_some_and(|day| today < day + 90) {
                let share = (u128::from(source.pending) * weight / 1_000_000) as u64;
                let units = share.min(position.headroom);
                position.headroom -= units;
                position.unclaimed += units;
                left -= units;
            }
            above = position.parent;
        }
        self.referral_pool -= left;
        self.commons += left;
        Some(())
    }

    fn claim_referral(&mut self, who: usize, id: u32) -> Option<()> {
        let mut units = std::mem::take(&mut self.owed[who]);
        if id != 0 {
            require(self.position(id)?.owner == Some(who))?;
            units += std::mem::take(&mut self.positions[id as usize - 1].unclaimed);
        }
        self.referral_pool -= units;
        self.transfer_units(SPLITTER, who, units)
    }

    fn give(&mut self, id: u32, from: Option<usize>, to: Option<usize>) -> Option<()> {
        let old = self
            .position(id)
            .filter(|position| position.owner == from)?;
        if let Some(from) = from {
            self.owed[from] += old.unclaimed;
            if self.linked[from] == id {
                self.linked[from] = 0;
            }
        }
        self.positions[id as usize - 1] = Position {
            owner: to,
            worked_on: None,
            headroom: 0,
            unclaimed: 0,
            ..old
        };
        Some(())
    }

    fn open(&mut self, who: usize, position: u32, price: u128, duration: u32) -> Option<()> {
        require((3_600..=30 * DAY).contains(&duration.into()))?;
        let end = self.now + u64::from(duration);
        let latest_end = end + DAY;
        self.auctions.push(Auction {
            seller: Some(who),
            position,
            end,
            latest_end,
            bidder: None,
            price,
        });
        self.give(position, Some(who), None)
    }

    fn bid(&mut self, who: usize, id: u32, amount: u128) -> Option<()> {
        let old = self.auction(id)?;
        require(old.seller? != who && self.now < old.end && amount >= old.lowest_bid())?;
        if let Some(outbid) = old.bidder {
            self.refunds[outbid] += old.price;
        }
        let end = old.end.max(old.latest_end.min(self.now + 600));
        self.auctions[id as usize - 1] = Auction {
            bidder: Some(who),
            price: amount,
            end,
            ..old
        };
        self.transfer(who, AUCTION, amount)
    }

    fn settle(&mut self, who: usize, id: u32) -> Option<()> {
        let old = self.auction(id)?;
        let seller = old.seller?;
        require(self.now >= old.end || (old.bidder.is_none() && who == seller))?;
        self.auctions[id as usize - 1] = Auction {
            seller: None,
            bidder: None,
            ..old
        };
        self.refunds[seller] += old.bidder.map_or(0, |_| old.price);
        self.give(old.position, None, Some(old.bidder.unwrap_or(seller)))
    }
}
