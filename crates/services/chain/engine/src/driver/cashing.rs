//! Which vouchers to cash, and when. specs/protocol/chain.md §7.
//!
//! Nothing about a transaction is stored. The vault pays only what a voucher promises beyond what
//! it has paid, so repeating one after a crash or a reorg costs gas at worst.

use super::book::Held;
use crate::Tokens;
use crate::chain::{Chain, ChainError, Sent};
use crate::contracts::PaymentVault::cashManyCall;
use crate::folder::Settings;
use crate::key::PaymentKey;
use crate::vault::Vault;
use crate::voucher::SignedVoucher;
use alloy_primitives::Address;
use alloy_sol_types::SolCall;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The gas for cashing one voucher alone, at most. Measured: tests/chain/gas.rs.
const CASH_GAS: u128 = 110_000;
/// A voucher is cashed at once when it is worth this many times its gas.
pub(super) const WORTH_FACTOR: u128 = 20;
/// Below this many times its gas, it is never cashed: the fee and a first payment cost more. So no
/// client can make us burn gas with dust.
const LEAST_FACTOR: u128 = 2;
/// In between, it waits for this long, in seconds.
const PATIENCE: u64 = 86_400;
/// The most vouchers in one transaction.
const BATCH_MAX: usize = 40;

/// Vouchers that go into one transaction.
#[derive(Debug, Default)]
pub struct Batch {
    /// Each with what it would pay, before fees.
    pub vouchers: Vec<(SignedVoucher, Tokens)>,
}

/// What cashing one voucher costs, in tokens.
pub fn gas_cost(chain: &Chain, settings: &Settings) -> Result<Tokens, ChainError> {
    let wei = CASH_GAS * chain.gas_price()?;
    Ok(Tokens((wei as f64 * settings.tokens_per_coin) as u128))
}

/// The vouchers that are worth their gas, if one of them should not wait any longer. The urgent
/// ones come first. `thaw` is the vault's, in seconds.
pub fn due<'a>(
    held: &'a [Held],
    vault: &Vault,
    gas: Tokens,
    thaw: u64,
    now: u64,
) -> Vec<&'a SignedVoucher> {
    let least = Tokens(LEAST_FACTOR.saturating_mul(gas.0));
    let (urgent, others): (Vec<_>, Vec<_>) =
        worth_more_than(least, held, vault).partition(|held| {
            // A request to withdraw can stay open for ever. It must not cost us gas for each
            // voucher.
            let patience = if vault.is_thawing(held.signed.lane()) {
                thaw / 8
            } else {
                PATIENCE
            };
            vault.cashable(&held.signed).0 >= WORTH_FACTOR.saturating_mul(gas.0)
                || now.abs_diff(held.since) >= patience
        });
    if urgent.is_empty() {
        return Vec::new();
    }
    urgent
        .into_iter()
        .chain(others)
        .map(|held| &held.signed)
        .collect()
}

/// The vouchers that would pay more than `least`, the most valuable first.
pub fn worth_more_than<'a>(
    least: Tokens,
    held: &'a [Held],
    vault: &Vault,
) -> impl Iterator<Item = &'a Held> + use<'a> {
    let mut worthwhile: Vec<_> = held
        .iter()
        .filter(|held| vault.cashable(&held.signed) > least)
        .collect();
    worthwhile.sort_by_cached_key(|held| Reverse(vault.cashable(&held.signed)));
    worthwhile.into_iter()
}

impl Batch {
    /// Of the first vouchers, takes those that would pay more than `least` after the newest block.
    /// A tower or an earlier run of ours may just have cashed them.
    pub fn of<'a>(
        vouchers: impl IntoIterator<Item = &'a SignedVoucher>,
        least: Tokens,
        chain: &Chain,
        key: &PaymentKey,
        vault: Address,
    ) -> Result<Self, ChainError> {
        let vouchers: Vec<_> = vouchers.into_iter().take(BATCH_MAX).collect();
        let lanes = vouchers.iter().map(|signed| signed.lane()).collect();
        let newest = Vault::read(&chain.head()?, vault, key.address(), &lanes)?;
        let mut batch = Self::default();
        let mut free_funds = BTreeMap::new();
        for signed in vouchers {
            let lane = signed.lane();
            let free = free_funds
                .entry(lane.client)
                .or_insert(newest.funds(lane.client).free.0);
            let reserved = newest.lane(lane).reserved.0;
            let amount = newest.unpaid(signed).0.min(reserved + *free);
            if amount > least.0 {
                *free -= amount.saturating_sub(reserved);
                batch.vouchers.push((signed.clone(), Tokens(amount)));
            }
        }
        Ok(batch)
    }

    /// Sends the transaction. `None` if the batch is empty.
    pub fn send(
        &self,
        chain: &Chain,
        key: &PaymentKey,
        vault: Address,
    ) -> Result<Option<Sent>, ChainError> {
        if self.vouchers.is_empty() {
            return Ok(None);
        }
        let signed = self.vouchers.iter().map(|(signed, _)| signed.clone());
        let (vouchers, signatures) = signed.map(|one| (one.voucher, one.signature)).unzip();
        let call = cashManyCall {
            vouchers,
            signatures,
        };
        chain
            .send(key, vault.into(), call.abi_encode().into())
            .map(Some)
    }
}
