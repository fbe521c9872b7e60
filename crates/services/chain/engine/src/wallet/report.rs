//! The figures by which anybody can judge this economy: who pays the fees, and who receives them.

use super::{Wallet, WalletError};
use crate::Tokens;
use crate::contracts::{FeeSplitter, InvestorPackages, PaymentVault::Cashed, ReferralRegistry};
use crate::events::Events;
use alloy_primitives::Address;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// Totals since the deployment. A share is from 0 to 1, and `None` if its whole is nothing.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// What clients have paid, with the fees.
    pub settled: Tokens,
    pub fees: Tokens,
    /// Addresses that have paid. One party can have many.
    pub clients: usize,
    /// The share of the fees that the largest client has paid, and the five largest.
    pub largest_client: Option<f64>,
    pub five_largest_clients: Option<f64>,
    /// The share of the fees that came from the treasury's own address.
    pub treasury_as_client: Option<f64>,
    /// Locked in packages now.
    pub principal: Tokens,
    /// Claimed by packages.
    pub paid_to_packages: Tokens,
    /// Credited to positions.
    pub paid_to_positions: Tokens,
    pub positions: u32,
    /// The share of the positions that have never received anything.
    pub positions_without_income: Option<f64>,
    /// Fees in the pools that no package has claimed, and no position was credited with.
    pub waiting: Tokens,
    /// What the treasury can still spend.
    pub commons: Tokens,
}

impl Wallet {
    /// The report on all users of these contracts. Fails if any events are missing, because its
    /// totals and shares would mislead.
    pub fn report(&self, events: &Events) -> Result<Report, WalletError> {
        if let Some(missing) = events.missing() {
            return Err(WalletError::MissingEvents(missing));
        }
        let contracts = self.contracts();
        let block = self.block()?;
        let cashed = || events.of::<Cashed>(contracts.vault);
        let mut by_client: BTreeMap<Address, Tokens> = BTreeMap::new();
        for event in cashed() {
            by_client.entry(event.client).or_default().0 += Tokens::from(event.fee).0;
        }
        let mut sorted: Vec<Tokens> = by_client.values().copied().collect();
        sorted.sort_by(|one, other| other.cmp(one));
        let fees: Tokens = sorted.iter().copied().sum();
        let largest = |count| {
            sorted
                .iter()
                .take(count)
                .copied()
                .sum::<Tokens>()
                .share_of(fees)
        };
        let treasury = block.call(contracts.splitter, FeeSplitter::treasuryCall)?;

        let claims = events.of::<InvestorPackages::Claimed>(contracts.packages);
        let principal = block.call(contracts.packages, InvestorPackages::totalPrincipalCall)?;
        let credits = || events.of::<ReferralRegistry::Credited>(contracts.registry);
        let with_income: BTreeSet<u32> = credits().map(|credit| credit.id).collect();
        let positions = block.call(contracts.registry, ReferralRegistry::countCall)?;
        let pools = block.call(contracts.splitter, FeeSplitter::poolsCall)?;
        let paid_to_packages = claims.map(|claim| Tokens::of_units(claim.units)).sum();
        let paid_to_positions = credits().map(|credit| Tokens::of_units(credit.units)).sum();
        let commons = Tokens::of_units(pools.commons);
        let grants = events.of::<FeeSplitter::GrantPaid>(contracts.splitter);
        let handed_out: Tokens = (grants.map(|grant| Tokens::of_units(grant.units)))
            .chain([paid_to_packages, paid_to_positions, commons])
            .sum();
        Ok(Report {
            settled: cashed().map(|event| event.gross.into()).sum(),
            fees,
            clients: sorted.len(),
            largest_client: largest(1),
            five_largest_clients: largest(5),
            treasury_as_client: by_client
                .remove(&treasury)
                .unwrap_or_default()
                .share_of(fees),
            principal: Tokens::of_units(principal),
            paid_to_packages,
            paid_to_positions,
            positions,
            positions_without_income: (positions > 0)
                .then(|| 1.0 - with_income.len() as f64 / f64::from(positions)),
            waiting: Tokens(fees.0.saturating_sub(handed_out.0)),
            commons,
        })
    }
}
