//! Every movement of the owner's tokens, with its transaction.

use super::Wallet;
use crate::Tokens;
use crate::contracts::{PaymentVault::Cashed, Token::Transfer};
use crate::events::{Events, decode};
use crate::rpc::Log;
use crate::voucher::Lane;
use alloy_primitives::{Address, B256};
use pocketmesh_types::PeerId;
use serde::Serialize;

/// One movement.
#[derive(Debug, Clone, Serialize)]
pub struct Movement {
    pub block: u64,
    pub transaction: B256,
    /// A few words, such as `paid`, `earned` or `deposited`.
    pub what: &'static str,
    /// For a voucher: before the fee.
    pub amount: Tokens,
    /// The other side.
    pub with: Address,
    /// Absent unless a voucher was cashed.
    pub voucher: Option<CashedVoucher>,
}

/// What a cashed voucher has paid for.
#[derive(Debug, Clone, Serialize)]
pub struct CashedVoucher {
    pub peer: Option<PeerId>,
    pub fee: Tokens,
    /// The root over the receipts, as in the voucher of `receipts.cbor`.
    pub receipts_root: B256,
}

impl Wallet {
    /// The movements that these events tell of, oldest first.
    pub fn history(&self, events: &Events) -> Vec<Movement> {
        let logs = events.logs().iter();
        logs.filter_map(|log| self.cashed(log).or_else(|| self.transferred(events, log)))
            .collect()
    }

    fn cashed(&self, log: &Log) -> Option<Movement> {
        let event: Cashed = decode(log).filter(|_| log.address == self.contracts().vault)?;
        let (what, with) = match self.address() {
            me if me == event.payee => ("earned", event.client),
            me if me == event.client => ("paid", event.payee),
            _ => return None,
        };
        let lane = Lane {
            client: event.client,
            payee: event.payee,
            number: event.lane,
        };
        let voucher = Some(CashedVoucher {
            peer: self.peer_of(lane),
            fee: event.fee.into(),
            receipts_root: event.receiptsRoot,
        });
        Some(Movement {
            voucher,
            ..Movement::new(log, what, event.gross.into(), with)
        })
    }

    fn transferred(&self, events: &Events, log: &Log) -> Option<Movement> {
        let contracts = self.contracts();
        let event: Transfer = decode(log).filter(|_| log.address == contracts.token)?;
        let amount = Some(Tokens::from(event.value)).filter(|amount| amount.0 > 0)?;
        if event.from == self.address() {
            let what = match event.to {
                to if to == contracts.vault => "deposited",
                to if to == contracts.packages => "locked in a package",
                to if to == contracts.auction => "bid",
                _ => "sent",
            };
            return Some(Movement::new(log, what, amount, event.to));
        }
        let what = match event.from {
            _ if event.to != self.address() => return None,
            // The voucher has a row of its own.
            from if from == contracts.vault && has_cashed(events, log.transaction_hash) => {
                return None;
            }
            from if from == contracts.vault => "withdrawn",
            from if from == contracts.packages => "from a package",
            from if from == contracts.splitter => "share of fees",
            from if from == contracts.auction => "from an auction",
            from if from == contracts.token => "from the faucet",
            _ => "received",
        };
        Some(Movement::new(log, what, amount, event.from))
    }
}

fn has_cashed(events: &Events, transaction: B256) -> bool {
    let logs = events.logs().iter();
    logs.filter(|log| log.transaction_hash == transaction)
        .any(|log| decode::<Cashed>(log).is_some())
}

impl Movement {
    fn new(log: &Log, what: &'static str, amount: Tokens, with: Address) -> Self {
        Self {
            block: log.block_number.to(),
            transaction: log.transaction_hash,
            what,
            amount,
            with,
            voucher: None,
        }
    }
}
