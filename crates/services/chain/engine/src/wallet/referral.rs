//! The owner's positions in the invitation tree. specs/protocol/chain.md §5.

use super::{Acting, Wallet, WalletError};
use crate::Tokens;
use crate::chain::{Block, ChainError};
use crate::contracts::ReferralRegistry::{self as contract, Credited};
use crate::driver::cashing;
use crate::events::Events;
use alloy_primitives::U256;
use serde::Serialize;
use std::collections::BTreeMap;

const LEVELS: usize = 21;
const DAY: u64 = 86_400;
/// A position is inactive after this many days without work. Listings look back as far.
const ACTIVE_DAYS: u64 = 90;
/// The most positions below ours that one claim looks at, nearest first.
const SOURCES_MAX: usize = 100;

/// The owner's positions.
#[derive(Debug, Clone, Serialize)]
pub struct Referral {
    /// The position under which the owner's work counts.
    pub linked: Option<u32>,
    pub positions: Vec<Position>,
    /// Unclaimed income of positions that the owner has sold.
    pub owed: Tokens,
    /// Says which events are missing, if any are. The incomes may then be higher.
    pub missing_events: Option<String>,
}

/// A place in the tree.
#[derive(Debug, Clone, Serialize)]
pub struct Position {
    pub id: u32,
    pub parent: Option<u32>,
    /// Whether work was settled under it in the last 90 days. Otherwise it receives nothing.
    pub is_active: bool,
    /// What it may still receive: its own settled work, less its income.
    pub headroom: Tokens,
    pub income_90_days: Tokens,
    pub claimable: Tokens,
    /// The number of positions on each level below it.
    pub below: Vec<usize>,
}

/// The parent of each position.
pub(super) struct Tree(BTreeMap<u32, u32>);

impl Tree {
    /// The positions whose fees can reach this one, nearest level first.
    fn levels_below(&self, id: u32) -> Vec<Vec<u32>> {
        let mut depths = BTreeMap::from([(id, 0)]);
        let mut levels: Vec<Vec<u32>> = Vec::new();
        // A parent always has a lower id than its children.
        for (&id, parent) in &self.0 {
            if let Some(&depth) = depths.get(parent).filter(|&&depth| depth < LEVELS) {
                depths.insert(id, depth + 1);
                levels.resize_with(levels.len().max(depth + 1), Vec::new);
                levels[depth].push(id);
            }
        }
        levels
    }
}

impl Wallet {
    /// The owner's positions.
    pub fn referral(&self, events: &Events) -> Result<Referral, ChainError> {
        let at = self.contracts().registry;
        let owned = self.owned_from(1)?;
        let tree = self.tree()?;
        let block = self.block()?;
        let linked = block.call(
            at,
            contract::linkedCall {
                payee: self.address(),
            },
        )?;
        let positions = owned
            .into_iter()
            .map(|id| self.position(&block, &tree, events, id));
        Ok(Referral {
            linked: (linked != 0).then_some(linked),
            positions: positions.collect::<Result<_, _>>()?,
            owed: self.owed()?,
            missing_events: events.missing(),
        })
    }

    pub(super) fn position(
        &self,
        block: &Block<'_>,
        tree: &Tree,
        events: &Events,
        id: u32,
    ) -> Result<Position, ChainError> {
        let at = self.contracts().registry;
        let state = block.call(at, contract::positionsCall { id })?;
        let today = self.now() / DAY;
        let credits = events.of::<Credited>(at);
        let recent =
            credits.filter(|credit| credit.id == id && u64::from(credit.day) + ACTIVE_DAYS > today);
        Ok(Position {
            id,
            parent: (state.parent != 0).then_some(state.parent),
            is_active: today < state.activeUntil.into(),
            headroom: Tokens::of_units(state.headroom),
            income_90_days: recent.map(|credit| Tokens::of_units(credit.units)).sum(),
            claimable: Tokens::of_units(state.unclaimed),
            below: tree.levels_below(id).iter().map(Vec::len).collect(),
        })
    }

    fn owed(&self) -> Result<Tokens, ChainError> {
        let seller = self.address();
        let at = self.contracts().registry;
        let units = self.block()?.call(at, contract::owedCall { seller })?;
        Ok(Tokens::of_units(units))
    }

    fn count_positions(&self) -> Result<u32, ChainError> {
        self.block()?
            .call(self.contracts().registry, contract::countCall)
    }

    /// The owner's positions, from the one with the id `first`.
    fn owned_from(&self, first: u32) -> Result<Vec<u32>, ChainError> {
        let ids = first..=self.count_positions()?;
        let owners = self.list(self.contracts().registry, ids, |id| contract::ownerOfCall {
            tokenId: U256::from(id),
        })?;
        let ours = owners
            .into_iter()
            .filter(|&(_, owner)| owner == self.address());
        Ok(ours.map(|(id, _)| id).collect())
    }

    pub(super) fn tree(&self) -> Result<Tree, ChainError> {
        let at = self.contracts().registry;
        let ids = 1..=self.count_positions()?;
        let positions = self.list(at, ids, |id| contract::positionsCall { id })?;
        let parents = positions.into_iter().map(|(id, state)| (id, state.parent));
        Ok(Tree(parents.collect()))
    }
}

pub(super) fn register(it: &mut Acting<'_>, parent: Option<u32>) -> Result<String, WalletError> {
    let wallet = it.wallet;
    let at = wallet.contracts().registry;
    let before = wallet.count_positions()?;
    it.call(
        at,
        contract::registerCall {
            parent: parent.unwrap_or(0),
        },
    )?;
    let new = wallet.owned_from(before.saturating_add(1))?;
    let id = new.last().ok_or(ChainError::NoContract(at))?;
    Ok(format!(
        "registered position {id}; it receives nothing until you link it and work"
    ))
}

pub(super) fn link(it: &mut Acting<'_>, position: Option<u32>) -> Result<String, WalletError> {
    it.call(
        it.wallet.contracts().registry,
        contract::linkCall {
            id: position.unwrap_or(0),
        },
    )?;
    Ok(
        position.map_or("your work counts under no position".into(), |id| {
            format!("your work counts under position {id}")
        }),
    )
}

pub(super) fn claim(it: &mut Acting<'_>, all: bool) -> Result<String, WalletError> {
    let wallet = it.wallet;
    let at = wallet.contracts().registry;
    let gas = cashing::gas_cost(&wallet.chain, &wallet.settings)?;
    // A distribution takes about twice the gas of a voucher.
    let least = if all {
        Tokens(0)
    } else {
        Tokens(gas.0.saturating_mul(2))
    };
    let owned = wallet.owned_from(1)?;
    let tree = wallet.tree()?;
    for &id in &owned {
        let state = wallet.block()?.call(at, contract::positionsCall { id })?;
        let is_active = wallet.now() / DAY < u64::from(state.activeUntil);
        if is_active && Tokens::of_units(state.headroom) > least {
            collect(it, tree.levels_below(id), least)?;
        }
    }
    let owed = wallet.owed()?;
    let mut claimed = owed;
    for id in owned {
        let state = wallet.block()?.call(at, contract::positionsCall { id })?;
        if state.unclaimed > 0 {
            it.call(at, contract::claimCall { id })?;
            claimed.0 += Tokens::of_units(state.unclaimed).0;
        }
    }
    // Each claim has paid this too.
    if claimed == owed && owed > Tokens(0) {
        it.call(at, contract::claimCall { id: 0 })?;
    }
    Ok(format!("claimed {claimed} tokens"))
}

/// Distributes the pending fees on the levels below a position, wherever its share is more than `least`.
fn collect(it: &mut Acting<'_>, below: Vec<Vec<u32>>, least: Tokens) -> Result<(), WalletError> {
    let wallet = it.wallet;
    let at = wallet.contracts().registry;
    let levels = (0..).zip(below);
    let sources = levels.flat_map(|(level, ids)| ids.into_iter().map(move |id| (level, id)));
    for (level, id) in sources.take(SOURCES_MAX) {
        let source = wallet.block()?.call(at, contract::positionsCall { id })?;
        // Close to the weights of the contract, which is enough to compare with gas.
        let share = Tokens::of_units((source.pending as f64 * 0.2 * 0.8_f64.powi(level)) as u64);
        if share > least && wallet.now() / DAY >= source.nextDistribution.into() {
            it.call(at, contract::distributeCall { id })?;
        }
    }
    Ok(())
}
