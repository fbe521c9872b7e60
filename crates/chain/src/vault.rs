//! What the vault holds, computed from its events. So a daemon makes the same few requests whether
//! it deals with one peer or with a thousand.

use crate::Tokens;
use crate::contracts::PaymentVault::PaymentVaultEvents as Event;
use crate::rpc::Log;
use crate::voucher::{Lane, SignedVoucher};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolEventInterface;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;

/// The funds of all clients after the last final block.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Vault {
    accounts: BTreeMap<Address, Funds>,
    #[serde(serialize_with = "as_list", deserialize_with = "from_list")]
    lanes: BTreeMap<Lane, LaneState>,
}

/// The keys of a JSON object can only be texts.
fn as_list<S: Serializer>(lanes: &BTreeMap<Lane, LaneState>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(lanes)
}

fn from_list<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<Lane, LaneState>, D::Error> {
    Ok(Vec::deserialize(from)?.into_iter().collect())
}

/// The part of a deposit that is not reserved.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Funds {
    pub free: Tokens,
    /// The part that the client has asked for, and when it can have that.
    pub thawing: Option<(Tokens, u64)>,
}

/// What the vault knows about a lane.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneState {
    /// Before fees.
    pub paid: Tokens,
    pub reserved: Tokens,
    /// When the client can take the reserve back, if it has asked.
    pub release_at: Option<u64>,
    /// The transaction that last cashed a voucher.
    pub last_cashed: B256,
}

impl Vault {
    /// Takes the next events of the vault.
    pub fn replay<'a>(&mut self, logs: impl IntoIterator<Item = &'a Log>) {
        for log in logs {
            if let Ok(event) = Event::decode_raw_log(&log.topics, &log.data) {
                self.apply(event, log.transaction_hash);
            }
        }
    }

    fn apply(&mut self, event: Event, transaction: B256) {
        match event {
            Event::Deposited(event) => add(&mut self.funds_mut(event.client).free, event.amount),
            Event::Reserved(event) => {
                take(&mut self.funds_mut(event.client).free, event.amount);
                let lane = self.lane_mut(event.client, event.payee, event.lane);
                add(&mut lane.reserved, event.amount);
                lane.release_at = None;
            }
            Event::ReleaseRequested(event) => {
                let lane = self.lane_mut(event.client, event.payee, event.lane);
                lane.release_at = Some(event.due.saturating_to());
            }
            Event::Released(event) => {
                add(&mut self.funds_mut(event.client).free, event.amount);
                let lane = self.lane_mut(event.client, event.payee, event.lane);
                lane.reserved = Tokens(0);
                lane.release_at = None;
            }
            Event::WithdrawRequested(event) => {
                let request = (event.amount.into(), event.due.saturating_to());
                self.funds_mut(event.client).thawing = (!event.amount.is_zero()).then_some(request);
            }
            Event::Withdrawn(event) => {
                let funds = self.funds_mut(event.client);
                take(&mut funds.free, event.amount);
                funds.thawing = None;
            }
            Event::Cashed(event) => {
                let lane = self.lane_mut(event.client, event.payee, event.lane);
                let beyond_reserve = event.gross.saturating_sub(U256::from(lane.reserved.0));
                take(&mut lane.reserved, event.gross);
                add(&mut lane.paid, event.gross);
                lane.last_cashed = transaction;
                take(&mut self.funds_mut(event.client).free, beyond_reserve);
            }
            _ => {}
        }
    }

    fn funds_mut(&mut self, client: Address) -> &mut Funds {
        self.accounts.entry(client).or_default()
    }

    fn lane_mut(&mut self, client: Address, payee: Address, number: u64) -> &mut LaneState {
        self.lanes
            .entry(Lane {
                client,
                payee,
                number,
            })
            .or_default()
    }

    /// `None` if this address has never used the vault.
    pub fn funds(&self, client: Address) -> Option<Funds> {
        self.accounts.get(&client).copied()
    }

    /// A lane that was never used has paid nothing, and has no reserve.
    pub fn lane(&self, lane: Lane) -> LaneState {
        self.lanes.get(&lane).copied().unwrap_or_default()
    }

    /// All lanes that were ever used.
    pub fn lanes(&self) -> impl Iterator<Item = (Lane, LaneState)> {
        self.lanes.iter().map(|(&lane, &state)| (lane, state))
    }

    /// What a voucher promises beyond what was paid.
    pub fn unpaid(&self, voucher: &SignedVoucher) -> Tokens {
        Tokens(
            voucher
                .voucher
                .cumulative
                .saturating_sub(self.lane(voucher.lane()).paid.0),
        )
    }

    /// What a voucher would pay if it were the only one.
    pub fn cashable(&self, voucher: &SignedVoucher) -> Tokens {
        let lane = voucher.lane();
        let free = self.funds(lane.client).unwrap_or_default().free;
        self.unpaid(voucher)
            .min([free, self.lane(lane).reserved].into_iter().sum())
    }

    /// Whether the client has asked for funds from which this lane could be paid.
    pub fn is_thawing(&self, lane: Lane) -> bool {
        let funds = self.funds(lane.client).unwrap_or_default();
        funds.thawing.is_some() || self.lane(lane).release_at.is_some()
    }
}

fn add(to: &mut Tokens, amount: U256) {
    to.0 = to.0.saturating_add(amount.saturating_to());
}

fn take(from: &mut Tokens, amount: U256) {
    from.0 = from.0.saturating_sub(amount.saturating_to());
}
