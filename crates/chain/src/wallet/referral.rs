//! The owner's positions in the invitation tree. specs/chain.md §5.

use super::{Acting, Wallet, WalletError};
use crate::Tokens;
use crate::chain::{Block, ChainError};
use crate::contracts::ReferralRegistry::{self as contract, Credited, Registered, Transfer};
use crate::driver::cashing;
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

impl Wallet {
    /// The owner's positions.
    pub fn referral(&self) -> Result<Referral, ChainError> {
        let at = self.contracts().registry;
        let block = self.block()?;
        let linked = block.call(
            at,
            contract::linkedCall {
                payee: self.address(),
            },
        )?;
        let owed = block.call(
            at,
            contract::owedCall {
                seller: self.address(),
            },
        )?;
        let positions = self.owned().into_iter().map(|id| self.position(&block, id));
        Ok(Referral {
            linked: (linked != 0).then_some(linked),
            positions: positions.collect::<Result<_, _>>()?,
            owed: Tokens::of_units(owed),
        })
    }

    pub(super) fn position(&self, block: &Block<'_>, id: u32) -> Result<Position, ChainError> {
        let at = self.contracts().registry;
        let state = block.call(at, contract::positionsCall { id })?;
        let today = self.now() / DAY;
        let credits = self.events.of::<Credited>(at);
        let recent =
            credits.filter(|credit| credit.id == id && u64::from(credit.day) + ACTIVE_DAYS > today);
        Ok(Position {
            id,
            parent: (state.parent != 0).then_some(state.parent),
            is_active: today < state.activeUntil.into(),
            headroom: Tokens::of_units(state.headroom),
            income_90_days: recent.map(|credit| Tokens::of_units(credit.units)).sum(),
            claimable: Tokens::of_units(state.unclaimed),
            below: self.levels_below(id).iter().map(Vec::len).collect(),
        })
    }

    fn owned(&self) -> Vec<u32> {
        let transfers = self.events.of::<Transfer>(self.contracts().registry);
        let owners: BTreeMap<u32, _> = transfers
            .map(|transfer| (transfer.tokenId.saturating_to(), transfer.to))
            .collect();
        let ours = owners
            .into_iter()
            .filter(|&(_, owner)| owner == self.address());
        ours.map(|(id, _)| id).collect()
    }

    /// The positions whose fees can reach this one, nearest level first.
    fn levels_below(&self, id: u32) -> Vec<Vec<u32>> {
        let mut depths = BTreeMap::from([(id, 0)]);
        let mut levels: Vec<Vec<u32>> = Vec::new();
        // A parent is always registered before its children.
        for Registered { id, parent, .. } in self.events.of(self.contracts().registry) {
            if let Some(&depth) = depths.get(&parent).filter(|&&depth| depth < LEVELS) {
                depths.insert(id, depth + 1);
                levels.resize_with(levels.len().max(depth + 1), Vec::new);
                levels[depth].push(id);
            }
        }
        levels
    }
}

pub(super) fn register(it: &mut Acting<'_>, parent: Option<u32>) -> Result<String, WalletError> {
    let wallet = it.wallet;
    let at = wallet.contracts().registry;
    let before: u64 = wallet.block()?.header.number.to();
    it.call(
        at,
        contract::registerCall {
            parent: parent.unwrap_or(0),
        },
    )?;
    let logs = wallet
        .chain
        .logs(&[at], before, wallet.block()?.header.number.to())?;
    let mut ours = logs
        .iter()
        .filter(|log| it.transactions.contains(&log.transaction_hash));
    let registered = ours.find_map(crate::events::decode::<Registered>);
    let id = registered.ok_or(ChainError::NoContract(at))?.id;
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
    for position in wallet.referral()?.positions {
        if position.is_active && position.headroom > least {
            collect(it, position.id, least)?;
        }
    }
    let Referral {
        positions, owed, ..
    } = wallet.referral()?;
    let mut claimed = owed;
    for position in positions
        .iter()
        .filter(|position| position.claimable > Tokens(0))
    {
        it.call(at, contract::claimCall { id: position.id })?;
        claimed.0 += position.claimable.0;
    }
    // Each claim has paid this too.
    if claimed == owed && owed > Tokens(0) {
        it.call(at, contract::claimCall { id: 0 })?;
    }
    Ok(format!("claimed {claimed} tokens"))
}

/// Distributes the pending fees below a position, wherever its share is more than `least`.
fn collect(it: &mut Acting<'_>, position: u32, least: Tokens) -> Result<(), WalletError> {
    let wallet = it.wallet;
    let at = wallet.contracts().registry;
    let levels = (0..).zip(wallet.levels_below(position));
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
