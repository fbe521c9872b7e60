//! The owner's tokens: in the wallet, in the vault, and promised by vouchers.

use super::{Acting, Wallet, WalletError};
use crate::Tokens;
use crate::chain::{ChainError, MAINNET};
use crate::contracts::{PaymentVault, TestToken, Token, thaw_seconds};
use crate::driver::cashing::{self, Batch};
use crate::events::Events;
use crate::folder::EVENTS;
use crate::vault::Vault;
use crate::voucher::{Lane, lane_number};
use alloy_primitives::{Address, U256};
use pocketmesh_types::{PeerId, text};
use serde::{Serialize, Serializer};
use std::collections::BTreeSet;
use std::time::Duration;

/// Where the owner's tokens are. Times are in seconds since 1970.
#[derive(Debug, Clone, Serialize)]
pub struct Funds {
    /// Written with its checksum (EIP-55), because people copy it.
    #[serde(serialize_with = "with_checksum")]
    pub address: Address,
    pub chain_id: u64,
    /// The chain's own coin, which pays for gas.
    pub coins: Tokens,
    /// Tokens in the wallet.
    pub balance: Tokens,
    /// Tokens in the vault that are not reserved.
    pub deposited: Tokens,
    /// The part of these that the owner has asked for.
    pub withdrawing: Option<Tokens>,
    pub withdraw_at: Option<u64>,
    pub reserves: Vec<Reserve>,
    pub vouchers: Vec<Unpaid>,
}

fn with_checksum<S: Serializer>(address: &Address, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(address)
}

/// Tokens of the owner that only one payee can cash.
#[derive(Debug, Clone, Serialize)]
pub struct Reserve {
    pub payee: Address,
    pub peer: Option<PeerId>,
    pub amount: Tokens,
    /// When the owner can take it back, if that was asked for.
    pub release_at: Option<u64>,
}

/// A voucher that this peer holds, for itself or as a tower.
#[derive(Debug, Clone, Serialize)]
pub struct Unpaid {
    pub client: Address,
    pub payee: Address,
    /// Before the fee.
    pub amount: Tokens,
    /// The part of it that a reserve covers.
    pub reserved: Tokens,
}

impl Unpaid {
    fn new(vault: &Vault, lane: Lane, amount: Tokens) -> Self {
        Self {
            client: lane.client,
            payee: lane.payee,
            amount,
            reserved: amount.min(vault.lane(lane).reserved),
        }
    }
}

/// What cashing would do now.
#[derive(Debug, Clone, Serialize)]
pub struct Cashing {
    /// Each with the amount that its client's funds cover.
    pub vouchers: Vec<Unpaid>,
    /// The most that the gas costs, in tokens.
    pub gas: Tokens,
}

impl Wallet {
    /// Where the owner's tokens are.
    pub fn funds(&self) -> Result<Funds, ChainError> {
        let vault = self.vault(&self.own_lanes().chain(self.book.lanes()).collect())?;
        let funds = vault.funds(self.address());
        let reserves = vault
            .lanes()
            .filter(|(lane, state)| lane.client == self.address() && state.reserved > Tokens(0))
            .map(|(lane, state)| Reserve {
                payee: lane.payee,
                peer: self.peer_of(lane),
                amount: state.reserved,
                release_at: state.release_at,
            });
        let vouchers = self.book.vouchers().iter().map(|held| &held.signed);
        let vouchers =
            vouchers.map(|signed| Unpaid::new(&vault, signed.lane(), vault.unpaid(signed)));
        Ok(Funds {
            address: self.address(),
            chain_id: self.settings.chain_id,
            coins: self.block()?.coins(self.address())?.into(),
            balance: self.balance()?,
            deposited: funds.free,
            withdrawing: funds.thawing.map(|(amount, _)| amount.min(funds.free)),
            withdraw_at: funds.thawing.map(|(_, at)| at),
            reserves: reserves.collect(),
            vouchers: vouchers
                .filter(|unpaid| unpaid.amount > Tokens(0))
                .collect(),
        })
    }

    /// What [`Action::Cash`](super::Action::Cash) would do.
    pub fn cashing(&self) -> Result<Cashing, ChainError> {
        let vault = self.vault(&self.book.lanes())?;
        let batch = self.batch(&vault)?.vouchers;
        let each = cashing::gas_cost(&self.chain, &self.settings)?;
        let vouchers = batch
            .iter()
            .map(|(signed, amount)| Unpaid::new(&vault, signed.lane(), *amount));
        Ok(Cashing {
            vouchers: vouchers.collect(),
            gas: batch.iter().map(|_| each).sum(),
        })
    }

    fn vault(&self, lanes: &BTreeSet<Lane>) -> Result<Vault, ChainError> {
        Vault::read(
            &self.block()?,
            self.contracts().vault,
            self.address(),
            lanes,
        )
    }

    fn batch(&self, vault: &Vault) -> Result<Batch, ChainError> {
        let held = cashing::worth_more_than(Tokens(0), self.book.vouchers(), vault);
        let vouchers = held.map(|held| &held.signed);
        Batch::of(
            vouchers,
            Tokens(0),
            &self.chain,
            &self.key,
            self.contracts().vault,
        )
    }

    /// The lanes that may have a reserve of ours, which the vault cannot list. They lead to the
    /// peers in the book, and to any that the book has forgotten but the saved events name.
    fn own_lanes(&self) -> impl Iterator<Item = Lane> {
        let client = self.address();
        let events: Events = self.folder.cache(EVENTS);
        let reserved: Vec<Lane> = events
            .of::<PaymentVault::Reserved>(self.contracts().vault)
            .filter(|event| event.client == client)
            .map(|event| Lane {
                client,
                payee: event.payee,
                number: event.lane,
            })
            .collect();
        let known = self.book.peers().map(move |(peer, payee)| Lane {
            client,
            payee,
            number: lane_number(&self.me, &peer),
        });
        known.chain(reserved)
    }

    /// The peer at the other end of one of our lanes.
    pub(super) fn peer_of(&self, lane: Lane) -> Option<PeerId> {
        let is_other_end = |&(peer, address): &(PeerId, Address)| {
            (address == lane.payee && lane_number(&self.me, &peer) == lane.number)
                || (address == lane.client && lane_number(&peer, &self.me) == lane.number)
        };
        self.book.peers().find(is_other_end).map(|(peer, _)| peer)
    }

    fn lane_to(&self, peer: PeerId) -> Result<Lane, WalletError> {
        let number = lane_number(&self.me, &peer);
        let lane = self.own_lanes().find(|lane| lane.number == number);
        lane.ok_or(WalletError::UnknownPeer(peer))
    }

    fn thaw(&self) -> String {
        text::span(Duration::from_secs(thaw_seconds(self.settings.chain_id)))
    }
}

pub(super) fn faucet(it: &mut Acting<'_>) -> Result<String, WalletError> {
    if it.wallet.settings.chain_id == MAINNET {
        return Err(WalletError::NoFaucet);
    }
    it.call(it.wallet.contracts().token, TestToken::faucetCall)?;
    Ok("drew 1000 test tokens, which have no value".into())
}

pub(super) fn send(
    it: &mut Acting<'_>,
    to: Address,
    amount: Tokens,
) -> Result<String, WalletError> {
    let value = U256::from(amount.0);
    it.call(
        it.wallet.contracts().token,
        Token::transferCall { to, value },
    )?;
    Ok(format!("sent {amount} tokens to {to}"))
}

pub(super) fn deposit(it: &mut Acting<'_>, amount: Tokens) -> Result<String, WalletError> {
    let call = PaymentVault::depositCall {
        amount: amount.into(),
    };
    it.pay(it.wallet.contracts().vault, amount, call)?;
    Ok(format!(
        "deposited {amount} tokens; peers on this chain can cash what you owe them"
    ))
}

pub(super) fn reserve(
    it: &mut Acting<'_>,
    peer: PeerId,
    amount: Tokens,
) -> Result<String, WalletError> {
    let lane = it.wallet.lane_to(peer)?;
    // Taking the reserve back needs this address, and the vault will not tell it.
    let payee = it.wallet.folder.fix_payee(peer, lane.payee)?;
    let call = PaymentVault::reserveCall {
        payee,
        lane: lane.number,
        amount: amount.into(),
    };
    it.call(it.wallet.contracts().vault, call)?;
    Ok(format!("reserved {amount} tokens for {payee}"))
}

pub(super) fn release(it: &mut Acting<'_>, peer: PeerId) -> Result<String, WalletError> {
    let wallet = it.wallet;
    let reserved = wallet.lane_to(peer)?;
    let state = wallet.vault(&BTreeSet::from([reserved]))?.lane(reserved);
    let Lane {
        payee,
        number: lane,
        ..
    } = reserved;
    if state.reserved == Tokens(0) {
        return Ok("nothing is reserved for this peer".into());
    }
    if state.release_at.is_some() {
        it.call(
            wallet.contracts().vault,
            PaymentVault::releaseCall { payee, lane },
        )?;
        return Ok("released the reserve: what was left of it is deposited again".into());
    }
    it.call(
        wallet.contracts().vault,
        PaymentVault::requestReleaseCall { payee, lane },
    )?;
    Ok(format!(
        "the peer has {} to cash; then repeat this to release the rest",
        wallet.thaw()
    ))
}

pub(super) fn withdraw(it: &mut Acting<'_>, amount: Option<Tokens>) -> Result<String, WalletError> {
    if it.wallet.settings.auto_deposit && amount != Some(Tokens(0)) {
        return Err(WalletError::AutoDeposit);
    }
    let vault = it.wallet.contracts().vault;
    let Some(amount) = amount else {
        it.call(vault, PaymentVault::withdrawCall)?;
        return Ok(format!(
            "withdrawn; the wallet has {} tokens",
            it.wallet.balance()?
        ));
    };
    it.call(
        vault,
        PaymentVault::requestWithdrawCall {
            amount: amount.into(),
        },
    )?;
    if amount == Tokens(0) {
        return Ok("no withdrawal is requested any more".into());
    }
    Ok(format!(
        "payees have {} to cash; then withdraw again, without an amount",
        it.wallet.thaw()
    ))
}

pub(super) fn cash(it: &mut Acting<'_>) -> Result<String, WalletError> {
    let Wallet { chain, key, .. } = it.wallet;
    let vault = it.wallet.vault(&it.wallet.book.lanes())?;
    let batch = it.wallet.batch(&vault)?;
    let Some(sent) = batch.send(chain, key, it.wallet.contracts().vault)? else {
        return Ok("no voucher can be cashed".into());
    };
    chain.wait(&sent)?;
    it.transactions.push(sent.hash);
    let vouchers = text::count(batch.vouchers.len() as u64, "voucher");
    let total: Tokens = batch.vouchers.iter().map(|&(_, amount)| amount).sum();
    Ok(format!(
        "presented {vouchers} for {total} tokens before the fee"
    ))
}
