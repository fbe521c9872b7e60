//! Random things that actors do, and how each becomes a call of a contract.

use crate::model::Model;
use crate::world::{ACTORS, DAY, ONE, TREASURY, World, address, voucher};
use alloy_primitives::{
    B256, U256,
    aliases::{U40, U96},
};
use pocketmesh_chain::contracts::{
    FeeSplitter as Splitter, InvestorPackages as Packages, PACKAGES_DISCLOSURE,
    POSITIONS_DISCLOSURE, PaymentVault as Vault, PositionAuction as Auction,
    ReferralRegistry as Registry, Token, hash_of,
};
use pocketmesh_chain::devnet::machine::Execution;
use pocketmesh_chain::voucher::Voucher;
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng},
};

/// Beyond this, no further position, package or auction is made. Then actors meet more often.
const ITEMS_MAX: usize = 40;

/// A lane between two actors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lane {
    pub client: usize,
    pub payee: usize,
    pub number: u64,
}

#[derive(Debug, Clone, Copy)]
pub struct Promise {
    pub lane: Lane,
    pub cumulative: u128,
    pub signer: usize,
}

/// What one actor does. Amounts are in 10⁻¹⁸ tokens, unless they are called units.
#[derive(Debug, Clone)]
pub enum Step {
    Wait(u64),
    Transfer {
        to: usize,
        amount: u128,
    },
    Deposit(u128),
    Reserve(Lane, u128),
    RequestRelease(Lane),
    Release(Lane),
    RequestWithdraw(u128),
    Withdraw,
    Authorize {
        signer: usize,
        until: u64,
        cap: u128,
    },
    Cash(Promise),
    CashMany(Vec<Promise>),
    Buy {
        years: u8,
        units: u64,
    },
    ClaimPackage(u32),
    Expire(u32),
    Close(u32),
    Register {
        parent: u32,
    },
    Link(u32),
    Distribute(u32),
    ClaimReferral(u32),
    Give {
        position: u32,
        to: usize,
    },
    Open {
        position: u32,
        price: u128,
        duration: u32,
    },
    Bid {
        auction: u32,
        amount: u128,
    },
    Settle(u32),
    Refund,
    /// The treasury does this, for the actor.
    AnnounceGrant {
        units: u64,
    },
    PayGrant,
}

/// Draws steps. It looks at the model, so that most of them are possible and some just not.
pub struct Random(ChaCha8Rng);

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    pub fn below(&mut self, bound: u128) -> u128 {
        (u128::from(self.0.next_u64()) << 64 | u128::from(self.0.next_u64())) % bound.max(1)
    }

    fn actor(&mut self) -> usize {
        self.below(ACTORS as u128) as usize
    }

    /// An id up to one beyond those that exist.
    fn id(&mut self, count: usize) -> u32 {
        self.below(count as u128 + 2) as u32
    }

    /// Dust, an ordinary amount, or one at `edge`.
    fn amount(&mut self, edge: u128) -> u128 {
        match self.below(10) {
            0 => self.below(30_000_000_000),
            1 => (edge + self.below(3)).saturating_sub(1),
            _ => self.below(20 * ONE),
        }
    }

    fn lane(&mut self, client: usize) -> Lane {
        Lane {
            client,
            payee: self.actor(),
            number: self.below(2) as u64,
        }
    }

    fn promise(&mut self, model: &Model) -> Promise {
        let client = self.actor();
        let lane = self.lane(client);
        let state = model.lanes.get(&lane).copied().unwrap_or_default();
        let cumulative = match self.below(10) {
            0 => self.below(state.paid + 1),
            _ => state.paid + self.amount(state.reserved),
        };
        let signer = if self.below(4) == 0 {
            self.actor()
        } else {
            client
        };
        Promise {
            lane,
            cumulative,
            signer,
        }
    }

    /// An actor and its step.
    pub fn step(&mut self, model: &Model) -> (usize, Step) {
        let who = self.actor();
        match self.below(10) {
            0 => {
                let spans = [1, 899, 900, 3_300, DAY, 7 * DAY, 40 * DAY, 200 * DAY];
                let span = if self.below(3) == 0 {
                    self.below(8)
                } else {
                    self.below(5)
                };
                (who, Step::Wait(spans[span as usize]))
            }
            1 => (who, Step::Cash(self.promise(model))),
            2 => (
                who,
                Step::CashMany((0..self.below(4)).map(|_| self.promise(model)).collect()),
            ),
            3 | 4 => (who, self.in_vault(who, model)),
            5 => self.with_package(who, model),
            6..=8 => self.with_position(who, model),
            _ => (who, self.in_auction(model)),
        }
    }

    fn in_vault(&mut self, who: usize, model: &Model) -> Step {
        let free = model.accounts[who].free;
        match self.below(12) {
            0..=3 => Step::Deposit(self.amount(model.tokens[who] / 4)),
            4 | 5 => Step::Reserve(self.lane(who), self.amount(free)),
            6 => Step::RequestRelease(self.lane(who)),
            7 => Step::Release(self.lane(who)),
            8 => Step::RequestWithdraw(self.amount(free)),
            9 => Step::Withdraw,
            10 => Step::Transfer {
                to: self.actor(),
                amount: self.amount(0),
            },
            _ => Step::Authorize {
                signer: self.actor(),
                until: model.now + self.below(30 * u128::from(DAY)) as u64,
                cap: self.amount(0),
            },
        }
    }

    fn with_package(&mut self, who: usize, model: &Model) -> (usize, Step) {
        let id = self.id(model.packages.len());
        let owner = model.package(id).and_then(|package| package.owner);
        let who = owner.filter(|_| self.below(5) > 0).unwrap_or(who);
        let step = match self.below(7) {
            0 if model.packages.len() < ITEMS_MAX => Step::Buy {
                years: self.below(5) as u8,
                units: (self.amount(0) / 1_000_000_000) as u64,
            },
            0..=2 => Step::ClaimPackage(id),
            3 => Step::Expire(id),
            4 => Step::Close(id),
            5 => Step::AnnounceGrant {
                units: self.below(2 * u128::from(model.commons)) as u64,
            },
            _ => Step::PayGrant,
        };
        (who, step)
    }

    fn with_position(&mut self, who: usize, model: &Model) -> (usize, Step) {
        let count = model.positions.len();
        let id = self.id(count);
        let owner = model.position(id).and_then(|position| position.owner);
        let who = owner.filter(|_| self.below(5) > 0).unwrap_or(who);
        let step = match self.below(14) {
            // Mostly below the newest, so that the tree gets deeper than 21 levels.
            0..=2 if count < ITEMS_MAX => {
                let parent = if self.below(16) == 0 {
                    id
                } else {
                    count as u32
                };
                return (self.actor(), Step::Register { parent });
            }
            0..=4 => Step::Link(id),
            5..=9 => Step::Distribute(id),
            10 | 11 => Step::ClaimReferral(id),
            12 if model.auctions.len() < ITEMS_MAX => Step::Open {
                position: id,
                price: self.amount(0),
                duration: [3_599, 3_600, 3_600, 259_200][self.below(4) as usize],
            },
            _ => Step::Give {
                position: id,
                to: self.actor(),
            },
        };
        (who, step)
    }

    fn in_auction(&mut self, model: &Model) -> Step {
        let count = model.auctions.len();
        let auction = (count as u32).saturating_sub(self.below(3) as u32);
        match self.below(6) {
            0..=2 => {
                let lowest = model
                    .auction(auction)
                    .map_or(0, |auction| auction.lowest_bid());
                Step::Bid {
                    auction,
                    amount: (lowest + self.below(3)).saturating_sub(1),
                }
            }
            3 => Step::Settle(auction),
            4 => Step::Settle(self.id(count)),
            _ => Step::Refund,
        }
    }
}

impl World {
    /// Takes a step. `None` for one that is no call.
    pub fn take(&mut self, who: usize, step: &Step) -> Option<Execution> {
        let from = address(who);
        let at = self.at;
        let signed = |world: &Self, promise: &Promise| {
            let Lane {
                client,
                payee,
                number,
            } = promise.lane;
            let plain = voucher(client, address(payee), promise.cumulative);
            world.sign(
                promise.signer,
                Voucher {
                    lane: number,
                    ..plain
                },
            )
        };
        Some(match *step {
            Step::Wait(seconds) => {
                self.machine.time += seconds;
                return None;
            }
            Step::Transfer { to, amount } => self.call(
                from,
                at.token,
                Token::transferCall {
                    to: address(to),
                    value: U256::from(amount),
                },
            ),
            Step::Cash(ref promise) => self.cash(&signed(self, promise)),
            Step::CashMany(ref promises) => self.cash_many(
                &promises
                    .iter()
                    .map(|promise| signed(self, promise))
                    .collect::<Vec<_>>(),
            ),
            Step::AnnounceGrant { units } => {
                let call = Splitter::announceGrantCall {
                    purpose: B256::ZERO,
                    to: from,
                    units,
                };
                self.call(TREASURY, at.splitter, call)
            }
            Step::PayGrant => self.call(
                from,
                at.splitter,
                Splitter::payGrantCall {
                    purpose: B256::ZERO,
                },
            ),
            _ => self
                .take_in_vault(who, step)
                .or_else(|| self.take_in_role(who, step))?,
        })
    }

    fn take_in_vault(&mut self, who: usize, step: &Step) -> Option<Execution> {
        let from = address(who);
        let to = self.at.vault;
        Some(match *step {
            Step::Deposit(amount) => self.call(
                from,
                to,
                Vault::depositCall {
                    amount: U96::from(amount),
                },
            ),
            Step::Reserve(
                Lane {
                    payee,
                    number: lane,
                    ..
                },
                amount,
            ) => {
                let amount = U96::from(amount);
                self.call(
                    from,
                    to,
                    Vault::reserveCall {
                        payee: address(payee),
                        lane,
                        amount,
                    },
                )
            }
            Step::RequestRelease(Lane {
                payee,
                number: lane,
                ..
            }) => self.call(
                from,
                to,
                Vault::requestReleaseCall {
                    payee: address(payee),
                    lane,
                },
            ),
            Step::Release(Lane {
                payee,
                number: lane,
                ..
            }) => self.call(
                from,
                to,
                Vault::releaseCall {
                    payee: address(payee),
                    lane,
                },
            ),
            Step::RequestWithdraw(amount) => self.call(
                from,
                to,
                Vault::requestWithdrawCall {
                    amount: U96::from(amount),
                },
            ),
            Step::Withdraw => self.call(from, to, Vault::withdrawCall),
            Step::Authorize { signer, until, cap } => {
                let signer = address(signer);
                let call = Vault::authorizeSignerCall {
                    signer,
                    until: U40::from(until),
                    cap: U96::from(cap),
                };
                self.call(from, to, call)
            }
            _ => return None,
        })
    }

    fn take_in_role(&mut self, who: usize, step: &Step) -> Option<Execution> {
        let from = address(who);
        let at = self.at;
        Some(match *step {
            Step::Buy {
                years: term,
                units: principal,
            } => {
                let confirmed = hash_of(PACKAGES_DISCLOSURE);
                self.call(
                    from,
                    at.packages,
                    Packages::buyCall {
                        term,
                        principal,
                        confirmed,
                    },
                )
            }
            Step::ClaimPackage(id) => self.call(from, at.packages, Packages::claimCall { id }),
            Step::Expire(id) => self.call(from, at.packages, Packages::expireCall { id }),
            Step::Close(id) => self.call(from, at.packages, Packages::closeCall { id }),
            Step::Register { parent } => {
                self.call(from, at.registry, Registry::registerCall { parent })
            }
            Step::Link(id) => self.call(from, at.registry, Registry::linkCall { id }),
            Step::Distribute(id) => self.call(from, at.registry, Registry::distributeCall { id }),
            Step::ClaimReferral(id) => self.call(from, at.registry, Registry::claimCall { id }),
            Step::Give { position, to } => {
                let call = Registry::transferFromCall {
                    from,
                    to: address(to),
                    tokenId: U256::from(position),
                };
                self.call(from, at.registry, call)
            }
            Step::Open {
                position,
                price,
                duration,
            } => self.call(
                from,
                at.auction,
                Auction::openCall {
                    position,
                    price: U96::from(price),
                    duration,
                },
            ),
            Step::Bid {
                auction: id,
                amount,
            } => {
                let confirmed = hash_of(POSITIONS_DISCLOSURE);
                self.call(
                    from,
                    at.auction,
                    Auction::bidCall {
                        id,
                        amount: U96::from(amount),
                        confirmed,
                    },
                )
            }
            Step::Settle(id) => self.call(from, at.auction, Auction::settleCall { id }),
            Step::Refund => self.call(from, at.auction, Auction::withdrawRefundCall),
            _ => return None,
        })
    }
}
