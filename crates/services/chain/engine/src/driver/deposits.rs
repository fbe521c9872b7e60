//! Moves the wallet's tokens into the vault, if the owner wants that. specs/protocol/chain.md §7.
//!
//! Each step follows from the newest block alone, so a crash can only repeat it.

use super::cashing;
use crate::Tokens;
use crate::chain::{Chain, ChainError, Sent};
use crate::contracts::{PaymentVault, Token};
use crate::folder::Settings;
use crate::key::PaymentKey;
use alloy_sol_types::SolCall;

/// Sends the next of the two transactions of a deposit. `None` if none is worth its gas.
pub fn next_step(
    chain: &Chain,
    settings: &Settings,
    key: &PaymentKey,
) -> Result<Option<Sent>, ChainError> {
    let (token, vault, owner) = (
        settings.contracts.token,
        settings.contracts.vault,
        key.address(),
    );
    let head = chain.head()?;
    let balance = head.call(token, Token::balanceOfCall { account: owner })?;
    if balance.is_zero() {
        return Ok(None);
    }
    let least = cashing::gas_cost(chain, settings)?
        .0
        .saturating_mul(cashing::WORTH_FACTOR);
    let is_worth = |amount| Tokens::from(amount) > Tokens(least);
    let spender = vault;
    // Further earnings may arrive between the two, and wait for the next deposit.
    let amount = balance.min(head.call(token, Token::allowanceCall { owner, spender })?);
    let (to, call) = if is_worth(amount) {
        let amount = Tokens::from(amount).into();
        (vault, PaymentVault::depositCall { amount }.abi_encode())
    } else if is_worth(balance) {
        let value = balance;
        (token, Token::approveCall { spender, value }.abi_encode())
    } else {
        return Ok(None);
    };
    chain.send(key, to.into(), call.into()).map(Some)
}
