//! The statements about payment: receipts, cumulative vouchers and acknowledgements.
//! specs/protocol/settlement.md.
//!
//! Statements outlive the connection that carried them. Each has its own signature, is stored in
//! the journal, and can be shown to others.

use crate::{
    AgreementId, Credits, Fuel, Hash, JobId, LeaseId, PeerId, PerGib, Price, Tariff, TaskIndex,
    Usage, VoucherId, Work, limits,
};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// Numbers the sequences of vouchers between two peers. A client opens only lane 0, and
/// continues on the highest that its journal has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Lane(pub u32);

/// The client's statement of what it has accepted from a payee, and at which price.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    /// The payer, who signs the receipt.
    pub client: PeerId,
    pub payee: PeerId,
    /// The lane whose vouchers pay this receipt.
    pub lane: Lane,
    pub charge: Charge,
}

/// What a receipt pays for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Charge {
    Tasks(TaskCharge),
    Usage {
        usage: Usage,
        /// What has convinced the client, in the terms of the service. Zeros if that was its own
        /// count. Without a named agreement it is the root over the lane's earlier receipts, which
        /// makes this one unique.
        evidence: Hash,
    },
}

/// The results of one slice, and what they cost.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TaskCharge {
    pub job: JobId,
    pub lease: LeaseId,
    /// Half-open ranges in order. Neighbouring ranges must be merged.
    pub tasks: Vec<(TaskIndex, TaskIndex)>,
    /// The fuel of all its tasks.
    pub fuel: Fuel,
    /// The bytes moved for all its tasks.
    pub bytes: u64,
    /// The price of fuel.
    pub price: Price,
    /// The price of moved bytes.
    pub per_gib: PerGib,
    /// The fee for fetching and compiling the program. It is part of a lease's first receipt.
    pub fee: Credits,
    /// The root over its results; see [`results_root`](crate::merkle::results_root).
    pub results: Hash,
}

/// The client's promise to pay everything on a lane so far. The newest voucher replaces all older
/// ones.
///
/// It has exactly the fields that a payment vault on a chain would need. A driver for such a chain
/// can sign the same struct again, under the vault's domain and with a payment key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voucher {
    /// The payer, who signs the voucher.
    pub client: PeerId,
    pub payee: PeerId,
    pub lane: Lane,
    /// The sum of all receipts of the lane. It never decreases.
    pub cumulative: Credits,
    /// The root over the ids of all receipts of the lane, in order.
    pub receipts_root: Hash,
}

/// The payee's confirmation that it holds a voucher and agrees with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PaymentAck {
    pub voucher: VoucherId,
    pub client: PeerId,
    /// The payee, who signs the acknowledgement.
    pub payee: PeerId,
    pub lane: Lane,
    /// The sum that the voucher promises.
    pub cumulative: Credits,
}

/// Any statement about payment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Statement {
    Receipt(Receipt),
    Voucher(Voucher),
    PaymentAck(PaymentAck),
}

/// A statement with a valid signature by the right peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signed {
    /// The hash of the signed bytes.
    pub id: Hash,
    pub statement: Statement,
}

/// A statement that no honest peer can have made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    #[error(
        "its tasks must be 1 to {max}, in ordered ranges that do not touch",
        max = limits::SLICE_TASKS_MAX
    )]
    Tasks,
    #[error("it must name an agreement, and at least one unit")]
    Units,
    #[error("its total exceeds the limit")]
    TooMuch,
    #[error("client and payee are the same peer")]
    Oneself,
}

impl Receipt {
    /// The tasks that it pays, unless it pays for a service.
    pub fn tasks(&self) -> Option<&TaskCharge> {
        match &self.charge {
            Charge::Tasks(charge) => Some(charge),
            Charge::Usage { .. } => None,
        }
    }

    /// The units of a service that it pays, unless it pays for tasks.
    pub fn usage(&self) -> Option<&Usage> {
        match &self.charge {
            Charge::Tasks(_) => None,
            Charge::Usage { usage, .. } => Some(usage),
        }
    }

    /// The total, rounded down, or `None` if it overflows.
    pub fn total(&self) -> Option<Credits> {
        match &self.charge {
            Charge::Tasks(charge) => charge.total(),
            Charge::Usage { usage, .. } => usage.total(),
        }
    }

    /// Checks all bounds that the encoding does not enforce.
    pub fn check(&self) -> Result<(), Invalid> {
        match &self.charge {
            Charge::Tasks(charge) => charge.check_tasks()?,
            Charge::Usage { usage, .. } => {
                if usage.agreement != AgreementId::UNNAMED && usage.units.is_empty() {
                    return Err(Invalid::Units);
                }
            }
        }
        if self
            .total()
            .is_none_or(|total| total.0 > limits::BALANCE_MAX)
        {
            return Err(Invalid::TooMuch);
        }
        check_parties(self.client, self.payee)
    }
}

impl TaskCharge {
    /// The number of tasks. The ranges must be in order.
    pub fn count(&self) -> u64 {
        self.tasks
            .iter()
            .map(|&(start, end)| u64::from(end.saturating_sub(start)))
            .sum()
    }

    /// The prices of fuel and of moved bytes.
    pub fn tariff(&self) -> Tariff {
        Tariff {
            price: self.price,
            per_gib: self.per_gib,
        }
    }

    /// The total, rounded down, or `None` if it overflows.
    pub fn total(&self) -> Option<Credits> {
        let work = Work {
            fuel: self.fuel,
            bytes: self.bytes,
        };
        self.tariff().checked_cost(work)?.checked_add(self.fee)
    }

    fn check_tasks(&self) -> Result<(), Invalid> {
        let in_order = self.tasks.iter().all(|(start, end)| start < end);
        let apart = self.tasks.windows(2).all(|pair| pair[0].1 < pair[1].0);
        let last = self.tasks.last();
        let in_bounds = last.is_some_and(|&(_, end)| end <= limits::TASKS_PER_JOB_MAX);
        if in_bounds && in_order && apart && self.count() <= u64::from(limits::SLICE_TASKS_MAX) {
            Ok(())
        } else {
            Err(Invalid::Tasks)
        }
    }
}

impl Statement {
    /// The peer that must sign the statement.
    pub fn signer(&self) -> PeerId {
        match self {
            Self::Receipt(receipt) => receipt.client,
            Self::Voucher(voucher) => voucher.client,
            Self::PaymentAck(ack) => ack.payee,
        }
    }

    /// Checks all bounds that the encoding does not enforce.
    pub fn check(&self) -> Result<(), Invalid> {
        match self {
            Self::Receipt(receipt) => receipt.check(),
            Self::Voucher(voucher) => check_parties(voucher.client, voucher.payee),
            Self::PaymentAck(ack) => check_parties(ack.client, ack.payee),
        }
    }
}

fn check_parties(client: PeerId, payee: PeerId) -> Result<(), Invalid> {
    if client == payee {
        Err(Invalid::Oneself)
    } else {
        Ok(())
    }
}
