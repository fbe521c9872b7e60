//! What the vault holds, read from its state. That needs no history, so it works after a pause of
//! any length, and on endpoints that serve no events. specs/protocol/chain.md §8.

use crate::Tokens;
use crate::chain::{Block, ChainError};
use crate::contracts::PaymentVault::{accountsCall, lanesCall};
use crate::rpc::Header;
use crate::voucher::{Lane, SignedVoucher};
use alloy_primitives::Address;
use std::collections::{BTreeMap, BTreeSet};

/// Some lanes and their clients' funds, all after the same block. Whatever was not read looks
/// unused.
#[derive(Debug, Clone, Default)]
pub struct Vault {
    block: Option<Header>,
    accounts: BTreeMap<Address, Funds>,
    lanes: BTreeMap<Lane, LaneState>,
}

/// The part of a deposit that is not reserved.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Funds {
    pub free: Tokens,
    /// The part that the client has asked for, and when it can have that.
    pub thawing: Option<(Tokens, u64)>,
}

/// What the vault knows about a lane.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LaneState {
    /// Before fees.
    pub paid: Tokens,
    pub reserved: Tokens,
    /// When the client can take the reserve back, if it has asked.
    pub release_at: Option<u64>,
}

impl Vault {
    /// Reads these lanes of the vault at `at`, with the funds of their clients and of `owner`.
    pub fn read(
        block: &Block<'_>,
        at: Address,
        owner: Address,
        lanes: &BTreeSet<Lane>,
    ) -> Result<Self, ChainError> {
        let clients = lanes.iter().map(|lane| lane.client);
        let clients: BTreeSet<Address> = clients.chain([owner]).collect();
        let calls = clients.iter().map(|&client| accountsCall { client });
        let accounts = block.call_all(at, calls)?.into_iter().map(|account| {
            let due: u64 = account.withdrawAt.to();
            Funds {
                free: account.free.into(),
                thawing: (due != 0).then_some((account.thawing.into(), due)),
            }
        });
        let calls = lanes.iter().map(|lane| lanesCall {
            client: lane.client,
            payee: lane.payee,
            lane: lane.number,
        });
        let states = block.call_all(at, calls)?.into_iter();
        let states = states.map(|state| LaneState {
            paid: Tokens(state.paid),
            reserved: state.reserved.into(),
            release_at: (state.releaseAt != 0).then_some(state.releaseAt.into()),
        });
        Ok(Self {
            block: Some(block.header),
            accounts: clients.into_iter().zip(accounts).collect(),
            lanes: lanes.iter().copied().zip(states).collect(),
        })
    }

    /// The block after which it was read, if it was.
    pub fn block(&self) -> Option<Header> {
        self.block
    }

    /// Whether this lane was read.
    pub fn knows(&self, lane: Lane) -> bool {
        self.lanes.contains_key(&lane)
    }

    /// The deposit of a client, without its reserves.
    pub fn funds(&self, client: Address) -> Funds {
        self.accounts.get(&client).copied().unwrap_or_default()
    }

    /// A lane that was never used has paid nothing, and has no reserve.
    pub fn lane(&self, lane: Lane) -> LaneState {
        self.lanes.get(&lane).copied().unwrap_or_default()
    }

    /// All lanes that were read.
    pub fn lanes(&self) -> impl Iterator<Item = (Lane, LaneState)> {
        self.lanes.iter().map(|(&lane, &state)| (lane, state))
    }

    /// The most that this lane could pay now.
    pub fn cover(&self, lane: Lane) -> Tokens {
        let free = self.funds(lane.client).free;
        [free, self.lane(lane).reserved].into_iter().sum()
    }

    /// What a voucher promises beyond what was paid.
    pub fn unpaid(&self, voucher: &SignedVoucher) -> Tokens {
        let paid = self.lane(voucher.lane()).paid;
        Tokens(voucher.voucher.cumulative.saturating_sub(paid.0))
    }

    /// What a voucher would pay if it were the only one.
    pub fn cashable(&self, voucher: &SignedVoucher) -> Tokens {
        self.unpaid(voucher).min(self.cover(voucher.lane()))
    }

    /// Whether the client has asked for funds from which this lane could be paid.
    pub fn is_thawing(&self, lane: Lane) -> bool {
        self.funds(lane.client).thawing.is_some() || self.lane(lane).release_at.is_some()
    }
}
