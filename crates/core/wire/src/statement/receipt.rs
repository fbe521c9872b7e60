//! The two bodies in which a [`Receipt`] is signed. specs/protocol/settlement.md §2.

use alloc::vec::Vec;
use pocketmesh_types::{
    AgreementId, Charge, Credits, Fuel, Hash, JobId, Lane, LeaseId, PeerId, PerGib, Price, Receipt,
    Service, TaskCharge, TaskIndex, Usage, bytes,
};
use serde::{Deserialize, Serialize};

/// A receipt, in the form that is signed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    Tasks(TasksBody),
    Usage(UsageBody),
}

/// The body of the kind `receipt`.
///
/// A stored one may pay a relay under [`AgreementId::UNNAMED`]. Then it has nothing but `bytes`,
/// `per_gib`, and the root of the lane as `results`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TasksBody {
    job: JobId,
    lease: LeaseId,
    client: PeerId,
    payee: PeerId,
    lane: Lane,
    tasks: Vec<(TaskIndex, TaskIndex)>,
    fuel: Fuel,
    #[serde(default, skip_serializing_if = "bytes::is_zero")]
    bytes: u64,
    price: Price,
    #[serde(default, skip_serializing_if = "PerGib::is_zero")]
    per_gib: PerGib,
    fee: Credits,
    results: Hash,
}

/// The body of the kind `usage`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageBody {
    client: PeerId,
    payee: PeerId,
    lane: Lane,
    pub(super) usage: Usage,
    evidence: Hash,
}

/// What a [`TasksBody`] states when it pays a relay.
fn relayed(bytes: u64, per_gib: PerGib, previous: Hash) -> TaskCharge {
    TaskCharge {
        bytes,
        per_gib,
        results: previous,
        ..TaskCharge::default()
    }
}

impl From<Receipt> for Body {
    fn from(receipt: Receipt) -> Self {
        let charge = match receipt.charge {
            Charge::Tasks(charge) => charge,
            Charge::Usage { usage, evidence } if usage.agreement == AgreementId::UNNAMED => {
                relayed(usage.count(), PerGib(usage.price.nano), evidence)
            }
            Charge::Usage { usage, evidence } => {
                return Self::Usage(UsageBody {
                    client: receipt.client,
                    payee: receipt.payee,
                    lane: receipt.lane,
                    usage,
                    evidence,
                });
            }
        };
        Self::Tasks(TasksBody {
            job: charge.job,
            lease: charge.lease,
            client: receipt.client,
            payee: receipt.payee,
            lane: receipt.lane,
            tasks: charge.tasks,
            fuel: charge.fuel,
            bytes: charge.bytes,
            price: charge.price,
            per_gib: charge.per_gib,
            fee: charge.fee,
            results: charge.results,
        })
    }
}

impl From<TasksBody> for Receipt {
    fn from(body: TasksBody) -> Self {
        let charge = TaskCharge {
            job: body.job,
            lease: body.lease,
            tasks: body.tasks,
            fuel: body.fuel,
            bytes: body.bytes,
            price: body.price,
            per_gib: body.per_gib,
            fee: body.fee,
            results: body.results,
        };
        let charge = if charge == relayed(body.bytes, body.per_gib, body.results) {
            Charge::Usage {
                usage: Usage {
                    service: Service::Relay,
                    agreement: AgreementId::UNNAMED,
                    units: 0..body.bytes,
                    price: body.per_gib.into(),
                },
                evidence: body.results,
            }
        } else {
            Charge::Tasks(charge)
        };
        Self {
            client: body.client,
            payee: body.payee,
            lane: body.lane,
            charge,
        }
    }
}

impl From<UsageBody> for Receipt {
    fn from(body: UsageBody) -> Self {
        Self {
            client: body.client,
            payee: body.payee,
            lane: body.lane,
            charge: Charge::Usage {
                usage: body.usage,
                evidence: body.evidence,
            },
        }
    }
}
