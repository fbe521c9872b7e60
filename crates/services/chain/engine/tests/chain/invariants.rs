//! The invariants of specs/protocol/chain.md §10, over random steps. The contracts and the model
//! take each step, and must agree. `just long invariants` runs the long versions.

use crate::model::{AUCTION, Model, PACKAGES, SPLITTER, VAULT, WEIGHTS};
use crate::steps::{Lane, Promise, Random, Step};
use crate::world::{ACTORS, DAY, DRIP, ONE, World, address, events};
use alloy_primitives::{Address, U256};
use pocketmesh_chain::contracts::{
    FeeSplitter as Splitter, InvestorPackages as Packages, PaymentVault as Vault,
    PositionAuction as Auction, ReferralRegistry as Registry, Token,
};
use pocketmesh_chain::devnet::machine::Execution;
use pocketmesh_chain::tokens::UNIT;
use std::collections::{BTreeMap, HashMap};
use std::mem::{Discriminant, discriminant};

const STEPS_PER_WALK: u64 = 2_000;
/// Balances are compared after each step, by the token's events. The whole state is read this
/// often.
const READ_EVERY: u64 = 100;

/// The contracts beside the model, and totals from the contracts' events.
#[derive(Clone)]
struct Pair {
    world: World,
    model: Model,
    balances: [u128; ACTORS + 4],
    /// In units, like the next three.
    fees: u128,
    granted: u128,
    paid_to_packages: u128,
    paid_to_positions: u128,
    /// The work and the income of each position, in units.
    lifetimes: BTreeMap<u32, (u128, u128)>,
}

impl Pair {
    fn new() -> Self {
        let model = Model::new();
        Self {
            world: World::new(),
            balances: model.tokens,
            model,
            fees: 0,
            granted: 0,
            paid_to_packages: 0,
            paid_to_positions: 0,
            lifetimes: BTreeMap::new(),
        }
    }

    fn holders(&self) -> Vec<Address> {
        let at = self.world.at;
        (0..ACTORS)
            .map(address)
            .chain([at.vault, at.splitter, at.packages, at.auction])
            .collect()
    }

    /// Returns whether the step was possible.
    fn take(&mut self, who: usize, step: &Step) -> bool {
        let is_covered = matches!(step, Step::Cash(promise) if self.is_covered(promise));
        let is_possible = self.model.take(who, step);
        let Some(execution) = self.world.take(who, step) else {
            return true;
        };
        // I16: nothing that others have done makes a step fail that the rules allow.
        assert_eq!(execution.is_success, is_possible, "{who} {step:?}");
        if is_covered {
            assert!(
                is_possible && events::<Vault::Bounced>(&execution).is_empty(),
                "I13 {step:?}"
            );
        }
        self.count(&execution);
        assert_eq!(self.balances, self.model.tokens, "{who} {step:?}");
        self.check_sums();
        is_possible
    }

    fn is_covered(&self, promise: &Promise) -> bool {
        let lane = self
            .model
            .lanes
            .get(&promise.lane)
            .copied()
            .unwrap_or_default();
        self.model.is_signed(promise)
            && (lane.paid + 1..=lane.paid + lane.reserved).contains(&promise.cumulative)
    }

    fn count(&mut self, execution: &Execution) {
        let holders = self.holders();
        let index = |holder| {
            holders
                .iter()
                .position(|&known| known == holder)
                .expect("a holder")
        };
        for Token::Transfer { from, to, value } in token_transfers(execution, self.world.at.token) {
            self.balances[index(from)] -= value.to::<u128>();
            self.balances[index(to)] += value.to::<u128>();
        }
        for cashed in events::<Vault::Cashed>(execution) {
            let gross: u128 = cashed.gross.to();
            let fee: u128 = cashed.fee.to();
            assert!(
                fee <= gross * 8 / 100 && gross * 8 / 100 < fee + UNIT,
                "I15"
            );
            let lane = Lane {
                client: index(cashed.client),
                payee: index(cashed.payee),
                number: cashed.lane,
            };
            assert!(
                gross > 0 && gross <= cashed.cumulative && gross <= self.model.lanes[&lane].paid,
                "I12"
            );
            self.fees += fee / UNIT;
            self.lifetimes
                .entry(self.model.linked[lane.payee])
                .or_default()
                .0 += (gross - fee) / UNIT;
        }
        for credit in events::<Registry::Credited>(execution) {
            let (work, income) = self.lifetimes.entry(credit.id).or_default();
            *income += u128::from(credit.units);
            assert!(income <= work, "I6");
        }
        let units = |units: u64| u128::from(units);
        self.granted += events::<Splitter::GrantPaid>(execution)
            .iter()
            .map(|one| units(one.units))
            .sum::<u128>();
        self.paid_to_packages += events::<Packages::Claimed>(execution)
            .iter()
            .map(|one| units(one.units))
            .sum::<u128>();
        self.paid_to_positions += events::<Registry::Claimed>(execution)
            .iter()
            .map(|one| units(one.units))
            .sum::<u128>();
    }

    /// These hold for the contracts too, because [`compare`](Self::compare) finds the same state.
    fn check_sums(&self) {
        let model = &self.model;
        let free: u128 = model.accounts.iter().map(|account| account.free).sum();
        let reserved: u128 = model.lanes.values().map(|lane| lane.reserved).sum();
        assert_eq!(self.balances[VAULT], free + reserved, "I1");
        let pools = u128::from(model.investor_pool + model.referral_pool + model.commons);
        assert_eq!(self.balances[SPLITTER], pools * UNIT, "I2");
        let principal: u128 = model
            .packages
            .iter()
            .map(|package| u128::from(package.principal))
            .sum();
        let unclaimed = (self.balances[PACKAGES] / UNIT)
            .checked_sub(principal)
            .expect("I4");
        let paid_out = self.paid_to_packages + self.paid_to_positions;
        assert_eq!(self.fees, pools + unclaimed + paid_out + self.granted, "I3");
        let bids = model
            .auctions
            .iter()
            .filter(|auction| auction.bidder.is_some());
        let held = bids.map(|auction| auction.price).chain(model.refunds).sum();
        assert_eq!(self.balances[AUCTION], held, "I5");
        assert!(
            (1..)
                .zip(&model.positions)
                .all(|(id, position)| position.parent < id),
            "I7"
        );
        let due = model
            .positions
            .iter()
            .map(|position| position.unclaimed + position.pending);
        assert_eq!(
            model.referral_pool,
            due.chain(model.owed).sum::<u64>(),
            "I8"
        );
        assert!(self.paid_to_packages * 10 <= self.fees * 3, "I10");
        assert!(self.paid_to_positions * 10 <= self.fees * 2, "I10");
    }

    /// Reads the state of the contracts, which must be that of the model.
    fn compare(&self) {
        let Self { world, model, .. } = self;
        let at = world.at;
        let balances: Vec<_> = self
            .holders()
            .into_iter()
            .map(|holder| world.balance(holder))
            .collect();
        assert_eq!(balances, model.tokens);
        assert_eq!(
            world.view(at.token, Token::totalSupplyCall),
            U256::from(1_000_000_000 * ONE),
            "I9"
        );
        for (actor, client) in (0..ACTORS).map(address).enumerate() {
            let free: u128 = world
                .view(at.vault, Vault::accountsCall { client })
                .free
                .to();
            assert_eq!(free, model.accounts[actor].free);
            assert_eq!(
                world.view(at.registry, Registry::linkedCall { payee: client }),
                model.linked[actor]
            );
            assert_eq!(
                world.view(at.registry, Registry::owedCall { seller: client }),
                model.owed[actor]
            );
            let refund: u128 = world
                .view(at.auction, Auction::refundsCall { owner: client })
                .to();
            assert_eq!(refund, model.refunds[actor]);
        }
        for (lane, state) in &model.lanes {
            let call = Vault::lanesCall {
                client: address(lane.client),
                payee: address(lane.payee),
                lane: lane.number,
            };
            let found = world.view(at.vault, call);
            assert_eq!(
                (found.paid, found.reserved.to()),
                (state.paid, state.reserved)
            );
        }
        let pools = world.view(at.splitter, Splitter::poolsCall);
        let expected = [model.investor_pool, model.referral_pool, model.commons];
        assert_eq!([pools.investor, pools.referral, pools.commons], expected);
        for (id, package) in (1..).zip(&model.packages) {
            assert_eq!(
                world
                    .view(at.packages, Packages::packagesCall { id })
                    .principal,
                package.principal
            );
        }
        for (id, position) in (1..).zip(&model.positions) {
            let found = world.view(at.registry, Registry::positionsCall { id });
            assert_eq!(
                (found.parent, found.headroom, found.unclaimed, found.pending),
                (
                    position.parent,
                    position.headroom,
                    position.unclaimed,
                    position.pending
                )
            );
            let owner = world.view(
                at.registry,
                Registry::ownerOfCall {
                    tokenId: U256::from(id),
                },
            );
            assert_eq!(owner, position.owner.map_or(at.auction, address));
        }
    }

    /// Takes everything out that any actor can still get, except for grants.
    fn liquidate(&mut self) {
        let positions = 1..=self.model.positions.len() as u32;
        self.take(0, &Step::Wait(7 * DAY));
        positions
            .clone()
            .for_each(|id| _ = self.take(0, &Step::Distribute(id)));
        self.take(0, &Step::Wait(3 * 365 * DAY));
        for (id, package) in (1..).zip(self.model.packages.clone()) {
            package
                .owner
                .map(|owner| self.take(owner, &Step::Close(id)));
        }
    }

    /// Everything that the actors own or can claim, in any contract.
    fn wealth(&self) -> u128 {
        let referral = u128::from(self.model.referral_pool) * UNIT;
        self.balances.iter().sum::<u128>() - self.balances[SPLITTER]
            + referral
            + u128::from(self.model.investor_pool) * UNIT
    }
}

fn token_transfers(execution: &Execution, token: Address) -> Vec<Token::Transfer> {
    use alloy_sol_types::SolEvent;
    let logs = execution.logs.iter().filter(|log| log.address == token);
    logs.filter_map(|log| Token::Transfer::decode_log_data(&log.data).ok())
        .collect()
}

/// Takes random steps for which `is_allowed` holds. Returns how often each kind was possible.
fn walk(
    pair: &mut Pair,
    seed: u64,
    is_allowed: fn(&Step) -> bool,
) -> HashMap<Discriminant<Step>, u64> {
    let mut random = Random::new(seed);
    let mut possible = HashMap::new();
    for number in 1..=STEPS_PER_WALK {
        let (who, step) = random.step(&pair.model);
        if is_allowed(&step) {
            *possible.entry(discriminant(&step)).or_default() += u64::from(pair.take(who, &step));
        }
        if number % READ_EVERY == 0 {
            pair.compare();
        }
    }
    possible
}

fn contracts_equal_model(steps: u64) {
    let start = Pair::new();
    let mut possible = HashMap::new();
    let mut paid = [0; 2];
    for seed in 0..steps / STEPS_PER_WALK {
        println!("seed {seed}");
        let mut pair = start.clone();
        for (kind, count) in walk(&mut pair, seed, |_| true) {
            *possible.entry(kind).or_insert(0) += count;
        }
        paid = [
            paid[0] + pair.paid_to_packages,
            paid[1] + pair.paid_to_positions,
        ];
    }
    let accepted: u64 = possible.values().sum();
    println!("{steps} steps, of which {accepted} were possible");
    // Otherwise the walks would prove little.
    assert!(possible.len() == 26 && possible.values().all(|&count| count > 0));
    assert!(paid.iter().all(|&units| units > 0));
}

#[test]
fn the_contracts_equal_the_model_and_keep_the_invariants() {
    contracts_equal_model(20_000);
}

#[test]
#[ignore = "takes minutes"]
fn the_same_over_a_million_steps() {
    contracts_equal_model(1_000_000);
}

#[test]
fn deposits_packages_bids_and_registrations_alone_pay_nobody() {
    for seed in 0..3 {
        let mut pair = Pair::new();
        walk(&mut pair, seed, |step| {
            !matches!(step, Step::Cash(_) | Step::CashMany(_))
        });
        pair.liquidate();
        assert!(pair.model.packages.len() > 5 && pair.model.positions.len() > 21);
        assert_eq!(
            [pair.fees, pair.paid_to_packages, pair.paid_to_positions],
            [0; 3]
        );
        assert!(pair.lifetimes.is_empty() && pair.balances[PACKAGES] == 0);
    }
}

/// One party is all actors: client, worker, every investor, and a chain of 22 active positions.
fn party_in_every_role() -> Pair {
    let mut pair = Pair::new();
    pair.take(0, &Step::Buy { years: 3, units: 1 });
    (0..ACTORS).for_each(|actor| _ = pair.take(actor, &Step::Deposit(100 * ONE)));
    for id in 1..=22 {
        let payee = id as usize % ACTORS;
        let lane = Lane {
            client: 0,
            payee,
            number: 0,
        };
        pair.take(payee, &Step::Register { parent: id - 1 });
        pair.take(payee, &Step::Link(id));
        let cumulative = u128::from(id.div_ceil(ACTORS as u32)) * ONE;
        pair.take(
            0,
            &Step::Cash(Promise {
                lane,
                cumulative,
                signer: 0,
            }),
        );
    }
    pair
}

fn wash_trades(strategies: u64) {
    let start = party_in_every_role();
    let mut least: f64 = 1.0;
    for seed in 0..strategies {
        let mut random = Random::new(seed);
        let mut pair = start.clone();
        for _ in 0..=random.below(20) {
            // Grants are the treasury's decision, and no role.
            let (who, step) = random.step(&pair.model);
            if !matches!(step, Step::PayGrant) {
                pair.take(who, &step);
            }
        }
        // This counts all pools as the party's, which is more than any further step could get.
        let loss = ACTORS as u128 * DRIP - pair.wealth();
        assert!(2 * loss >= pair.fees * UNIT, "I11, seed {seed}");
        least = least.min(loss as f64 / (pair.fees * UNIT) as f64);
    }
    println!(
        "{strategies} strategies lose at least {:.4} % of their fees",
        100.0 * least
    );
}

#[test]
fn wash_trade_loses() {
    wash_trades(1_000);
    let mut pair = party_in_every_role();
    pair.liquidate();
    for (id, position) in (1..).zip(pair.model.positions.clone()) {
        pair.take(position.owner.expect("an owner"), &Step::ClaimReferral(id));
    }
    pair.compare();
    let returned = pair.paid_to_packages + pair.paid_to_positions;
    assert!(
        (pair.fees * 4 / 10..=pair.fees / 2).contains(&returned),
        "{returned} of {}",
        pair.fees
    );
}

#[test]
#[ignore = "takes minutes"]
fn wash_trade_loses_with_a_hundred_thousand_strategies() {
    wash_trades(100_000);
}

#[test]
fn the_weights_of_the_levels_are_a_whole() {
    assert_eq!(WEIGHTS.iter().sum::<u128>(), 1_000_000, "I15");
}
