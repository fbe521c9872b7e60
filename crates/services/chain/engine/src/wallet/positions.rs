//! Auctions of positions. specs/protocol/chain.md §6.

use super::{Acting, Disclosure, Wallet, WalletError, referral::Position};
use crate::Tokens;
use crate::chain::ChainError;
use crate::contracts::PositionAuction as contract;
use crate::contracts::{POSITIONS_DISCLOSURE, ReferralRegistry};
use crate::events::Events;
use alloy_primitives::{Address, B256, U256};
use serde::Serialize;
use std::collections::BTreeSet;

/// The most auctions of others that are listed, the newest first.
const LISTED_MAX: usize = 50;

/// The auctions that are not settled.
#[derive(Debug, Clone, Serialize)]
pub struct Auctions {
    /// Whether the owner can bid and sell.
    pub may_trade: bool,
    pub disclosure: Disclosure,
    pub auctions: Vec<Auction>,
    /// Outbid amounts and proceeds that the owner can fetch.
    pub refund: Tokens,
    /// Says which events are missing, if any are. The incomes may then be higher.
    pub missing_events: Option<String>,
}

/// One auction.
#[derive(Debug, Clone, Serialize)]
pub struct Auction {
    pub id: u32,
    pub position: Position,
    pub seller: Address,
    pub bidder: Option<Address>,
    /// Whether the owner is that bidder.
    pub is_leading: bool,
    pub lowest_bid: Tokens,
    /// In seconds since 1970.
    pub end: u64,
    pub has_ended: bool,
}

impl Wallet {
    /// The auctions that are not settled: those in which the owner takes part, and the newest.
    pub fn auctions(&self, events: &Events) -> Result<Auctions, ChainError> {
        let at = self.contracts().auction;
        let bids = events.of::<contract::Bid>(at);
        let bid_for: BTreeSet<u32> = bids
            .filter(|bid| bid.bidder == self.address())
            .map(|bid| bid.id)
            .collect();
        let count = self.block()?.call(at, contract::countCall)?;
        let all = self.list(at, 1..=count, |id| contract::auctionsCall { id })?;
        let tree = self.tree()?;
        let block = self.block()?;
        let mut auctions = Vec::new();
        for (id, state) in all.into_iter().rev() {
            let is_settled = state.seller.is_zero();
            let is_ours =
                [state.seller, state.bidder].contains(&self.address()) || bid_for.contains(&id);
            if is_settled || !(is_ours || auctions.len() < LISTED_MAX) {
                continue;
            }
            auctions.push(Auction {
                id,
                position: self.position(&block, &tree, events, state.position)?,
                seller: state.seller,
                bidder: (!state.bidder.is_zero()).then_some(state.bidder),
                is_leading: state.bidder == self.address(),
                lowest_bid: block.call(at, contract::lowestBidCall { id })?.into(),
                end: state.end.into(),
                has_ended: self.now() >= state.end.into(),
            });
        }
        Ok(Auctions {
            may_trade: self.may_trade(),
            disclosure: Disclosure::of(POSITIONS_DISCLOSURE),
            auctions,
            refund: self.refund()?,
            missing_events: events.missing(),
        })
    }

    fn refund(&self) -> Result<Tokens, ChainError> {
        let call = contract::refundsCall {
            owner: self.address(),
        };
        Ok(self.block()?.call(self.contracts().auction, call)?.into())
    }
}

pub(super) fn sell(
    it: &mut Acting<'_>,
    position: u32,
    price: Tokens,
    duration: u32,
) -> Result<String, WalletError> {
    it.wallet.require_trade()?;
    let contracts = it.wallet.contracts();
    let approve = ReferralRegistry::approveCall {
        to: contracts.auction,
        tokenId: U256::from(position),
    };
    it.call(contracts.registry, approve)?;
    it.call(
        contracts.auction,
        contract::openCall {
            position,
            price: price.into(),
            duration,
        },
    )?;
    Ok(format!(
        "position {position} is for sale, from {price} tokens; it is no longer linked\n\
         `positions list` shows the auction"
    ))
}

pub(super) fn bid(
    it: &mut Acting<'_>,
    id: u32,
    amount: Tokens,
    confirmed: B256,
) -> Result<String, WalletError> {
    it.wallet.require_trade()?;
    let call = contract::bidCall {
        id,
        amount: amount.into(),
        confirmed,
    };
    it.pay(it.wallet.contracts().auction, amount, call)?;
    Ok(format!("bid {amount} tokens in auction {id}"))
}

pub(super) fn settle(it: &mut Acting<'_>, auction: Option<u32>) -> Result<String, WalletError> {
    let at = it.wallet.contracts().auction;
    let mut text = String::new();
    if let Some(id) = auction {
        it.call(at, contract::settleCall { id })?;
        text = format!("settled auction {id}, and ");
    }
    let refund = it.wallet.refund()?;
    if refund > Tokens(0) {
        it.call(at, contract::withdrawRefundCall)?;
    }
    Ok(format!(
        "{text}fetched {refund} tokens of refunds and proceeds"
    ))
}
