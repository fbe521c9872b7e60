//! Packages: a locked principal, and a share of the fees that clients have paid.
//! specs/protocol/chain.md §4.

use super::{Acting, Disclosure, Wallet, WalletError};
use crate::Tokens;
use crate::chain::ChainError;
use crate::contracts::{InvestorPackages as contract, PACKAGES_DISCLOSURE};
use crate::events::Events;
use alloy_primitives::B256;
use serde::Serialize;

/// The owner's packages. There is no rate and no forecast here, because the contract has none.
#[derive(Debug, Clone, Serialize)]
pub struct Packages {
    /// Whether further ones can be bought.
    pub may_buy: bool,
    pub disclosure: Disclosure,
    /// What all owners together have locked.
    pub total_principal: Tokens,
    pub packages: Vec<Package>,
    /// Says which events are missing, if any are. What was claimed may then be more.
    pub missing_events: Option<String>,
}

/// A package that is not closed.
#[derive(Debug, Clone, Serialize)]
pub struct Package {
    pub id: u32,
    pub principal: Tokens,
    /// When the principal can return, in seconds since 1970.
    pub unlock_at: u64,
    pub is_unlocked: bool,
    /// Its part of all weights, from 0 to 1.
    pub share: f64,
    pub claimed: Tokens,
    pub claimable: Tokens,
}

impl Wallet {
    /// The owner's packages.
    pub fn packages(&self, events: &Events) -> Result<Packages, ChainError> {
        let at = self.contracts().packages;
        let count = self.block()?.call(at, contract::countCall)?;
        let all = self.list(at, 1..=count, |id| contract::packagesCall { id })?;
        let block = self.block()?;
        let total_weight = block.call(at, contract::totalWeightCall)?;
        let mut packages = Vec::new();
        for (id, package) in all {
            if package.owner != self.address() {
                continue;
            }
            let claims = events
                .of::<contract::Claimed>(at)
                .filter(|claim| claim.id == id);
            packages.push(Package {
                id,
                principal: Tokens::of_units(package.principal),
                unlock_at: package.unlockAt.into(),
                is_unlocked: self.now() >= package.unlockAt.into(),
                share: package.weight as f64 / total_weight.max(1) as f64,
                claimed: claims.map(|claim| Tokens::of_units(claim.units)).sum(),
                claimable: Tokens::of_units(block.call(at, contract::claimableCall { id })?),
            });
        }
        Ok(Packages {
            may_buy: self.may_trade(),
            disclosure: Disclosure::of(PACKAGES_DISCLOSURE),
            total_principal: Tokens::of_units(block.call(at, contract::totalPrincipalCall)?),
            packages,
            missing_events: events.missing(),
        })
    }
}

pub(super) fn buy(
    it: &mut Acting<'_>,
    years: u8,
    amount: Tokens,
    confirmed: B256,
) -> Result<String, WalletError> {
    it.wallet.require_trade()?;
    let principal = amount.units();
    let amount = Tokens::of_units(principal);
    let call = contract::buyCall {
        term: years,
        principal,
        confirmed,
    };
    it.pay(it.wallet.contracts().packages, amount, call)?;
    let term = pocketmesh_types::text::count(years.into(), "year");
    Ok(format!(
        "locked {amount} tokens for {term}; their share of fees may be zero\n\
         `invest list` shows the package"
    ))
}

pub(super) fn claim(it: &mut Acting<'_>, id: u32) -> Result<String, WalletError> {
    let at = it.wallet.contracts().packages;
    let block = it.wallet.block()?;
    let units = block.call(at, contract::claimableCall { id })?;
    let owner = block.call(at, contract::packagesCall { id })?.owner;
    if units == 0 && owner == it.wallet.address() {
        return Ok(format!("package {id} has nothing to claim"));
    }
    it.call(at, contract::claimCall { id })?;
    Ok(format!("claimed {} tokens", Tokens::of_units(units)))
}

pub(super) fn close(it: &mut Acting<'_>, id: u32) -> Result<String, WalletError> {
    it.call(it.wallet.contracts().packages, contract::closeCall { id })?;
    Ok(format!(
        "closed package {id}: its principal is in the wallet"
    ))
}
