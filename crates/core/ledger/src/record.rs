//! The records of the accounts, as the journal stores them. specs/protocol/ledger.md §4.
//!
//! A record holds statements byte for byte as they were signed, so anybody who reads the journal
//! can check them without trusting its owner. An opened record is an [`Entry`], from which the
//! accounts are built.
//!
//! A checkpoint states sums instead of statements. Its owner vouches for them, and an audit
//! compares them with the earlier records.

use crate::books::Sums;
use alloc::{boxed::Box, string::String, vec::Vec};
use pocketmesh_types::{
    AgreementId, Bytes, Credits, Fuel, Hash, JobId, PaymentAck, PeerId, Receipt, ReceiptId,
    Service, Signed, Statement, TaskCharge, TaskIndex, Usage, Voucher, limits,
};
use serde::{Deserialize, Serialize};

/// The record version that this release writes, and the only one that it reads.
pub const VERSION: u16 = 1;

/// One record of the journal, with its version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub v: u16,
    pub content: Content,
}

/// What happened. Statements are stored sealed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// We paid. Stored before the payment is sent.
    Paid(Payment),
    /// A client paid us. Stored before we rely on it.
    Received(Payment),
    /// A payee has acknowledged our voucher.
    Acknowledged(Bytes),
    /// We gave up a debt that a peer owed us.
    WrittenOff { peer: PeerId, amount: Credits },
    /// A settlement driver settled a debt outside the accounts.
    Settled {
        peer: PeerId,
        /// Whose debt it was.
        by: Debtor,
        amount: Credits,
        /// The driver's reference for the settlement.
        reference: Hash,
    },
    /// A worker's results are invalidated, so their assignments are never paid.
    Forfeited {
        job: JobId,
        client: PeerId,
        payee: PeerId,
        /// Half-open ranges.
        tasks: Vec<(TaskIndex, TaskIndex)>,
    },
    /// A job has ended; no more of its results are paid.
    Closed(JobId),
    /// At a checkpoint: the accounts with one peer.
    Opening(Box<Opening>),
    /// At a checkpoint: assignments that were paid or forfeited before.
    Taken {
        job: JobId,
        client: PeerId,
        payee: PeerId,
        /// Half-open ranges.
        tasks: Vec<(TaskIndex, TaskIndex)>,
    },
    /// At a checkpoint: the amount already paid for one of our jobs.
    Spent { job: JobId, amount: Credits },
    /// The accounts with a peer were closed to make room for another's. Neither side owed anything.
    Forgotten(PeerId),
    /// A voucher, by us or to us, that does not follow from the records before it: one side was
    /// restored from a backup. Its channel continues at its sum. It may come without receipts.
    CaughtUp(Payment),
    /// A worker has given a project back what that had promised for its work.
    Gift {
        peer: PeerId,
        /// The side that is the project.
        debtor: Debtor,
        /// With all earlier gifts.
        total: Gift,
    },
}

/// Sealed receipts and the sealed voucher that pays them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payment {
    /// In the order of their channel.
    pub receipts: Vec<Bytes>,
    pub voucher: Bytes,
}

/// The side that owes a debt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Debtor {
    Us,
    Them,
}

/// A [`Record`] whose statements were opened. The variants mean the same as those of [`Content`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    Paid(Opened),
    Received(Opened),
    Acknowledged(PaymentAck),
    WrittenOff(PeerId, Credits),
    Settled(PeerId, Debtor, Credits),
    Forfeited {
        job: JobId,
        client: PeerId,
        payee: PeerId,
        /// Half-open ranges.
        tasks: Vec<(TaskIndex, TaskIndex)>,
    },
    Closed(JobId),
    Opening(Box<Opening>),
    Taken {
        job: JobId,
        client: PeerId,
        payee: PeerId,
        /// Half-open ranges.
        tasks: Vec<(TaskIndex, TaskIndex)>,
    },
    Spent(JobId, Credits),
    Forgotten(PeerId),
    CaughtUp(Opened),
    Gift(PeerId, Debtor, Gift),
}

/// A payment whose signatures were checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Opened {
    pub receipts: Vec<(ReceiptId, Receipt)>,
    pub voucher: Voucher,
}

impl Opened {
    /// The sum of its receipts.
    pub fn total(&self) -> Credits {
        let totals = self
            .receipts
            .iter()
            .filter_map(|(_, receipt)| receipt.total());
        Credits(totals.fold(0, |sum, total| sum.saturating_add(total.0)))
    }

    /// What its receipts for tasks pay.
    pub fn tasks(&self) -> impl Iterator<Item = &TaskCharge> {
        self.receipts
            .iter()
            .filter_map(|(_, receipt)| receipt.tasks())
    }

    /// What its receipts for services pay.
    pub fn usages(&self) -> impl Iterator<Item = &Usage> {
        self.receipts
            .iter()
            .filter_map(|(_, receipt)| receipt.usage())
    }
}

/// A record that could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("it has version {0}, and this release reads version 1; use the release that wrote it")]
    Version(u16),
    #[error("its {what} {at} cannot be relied upon: {reason}")]
    Statement {
        /// "receipt", "voucher" or "acknowledgement".
        what: &'static str,
        /// Its position among those of the payment, from 0.
        at: usize,
        reason: String,
    },
    #[error(
        "it pays {0} receipts at once; at most {max} are allowed",
        max = limits::RECEIPTS_PER_VOUCHER_MAX
    )]
    TooManyReceipts(usize),
}

/// Opens a sealed statement: checks its signature with its signer's key, over the bytes as stored.
///
/// `pocketmesh_wire::statement::open` implements this. The ledger itself knows no signatures.
pub trait Open {
    /// The statement, or the reason why it cannot be relied upon.
    fn open(&self, sealed: &[u8]) -> Result<Signed, String>;
}

impl<F: Fn(&[u8]) -> Result<Signed, String>> Open for F {
    fn open(&self, sealed: &[u8]) -> Result<Signed, String> {
        self(sealed)
    }
}

impl Record {
    /// A record in the current version.
    pub fn new(content: Content) -> Self {
        Self {
            v: VERSION,
            content,
        }
    }

    /// Opens every statement of the record.
    pub fn open(&self, open: &impl Open) -> Result<Entry, Unreadable> {
        if self.v != VERSION {
            return Err(Unreadable::Version(self.v));
        }
        Ok(match &self.content {
            Content::Paid(payment) => Entry::Paid(payment.open(open)?),
            Content::Received(payment) => Entry::Received(payment.open(open)?),
            Content::Acknowledged(sealed) => {
                match opened("acknowledgement", 0, sealed, open)?.statement {
                    Statement::PaymentAck(ack) => Entry::Acknowledged(ack),
                    _ => return Err(other_kind("acknowledgement", 0)),
                }
            }
            &Content::WrittenOff { peer, amount } => Entry::WrittenOff(peer, amount),
            &Content::Settled {
                peer, by, amount, ..
            } => Entry::Settled(peer, by, amount),
            Content::Forfeited {
                job,
                client,
                payee,
                tasks,
            } => Entry::Forfeited {
                job: *job,
                client: *client,
                payee: *payee,
                tasks: tasks.clone(),
            },
            &Content::Closed(job) => Entry::Closed(job),
            Content::Opening(opening) => Entry::Opening(opening.clone()),
            Content::Taken {
                job,
                client,
                payee,
                tasks,
            } => Entry::Taken {
                job: *job,
                client: *client,
                payee: *payee,
                tasks: tasks.clone(),
            },
            &Content::Spent { job, amount } => Entry::Spent(job, amount),
            &Content::Forgotten(peer) => Entry::Forgotten(peer),
            Content::CaughtUp(payment) => Entry::CaughtUp(payment.open(open)?),
            &Content::Gift {
                peer,
                debtor,
                total,
            } => Entry::Gift(peer, debtor, total),
        })
    }
}

impl Payment {
    /// Opens every statement of the payment.
    pub fn open(&self, open: &impl Open) -> Result<Opened, Unreadable> {
        if self.receipts.len() > limits::RECEIPTS_PER_VOUCHER_MAX {
            return Err(Unreadable::TooManyReceipts(self.receipts.len()));
        }
        let mut receipts = Vec::with_capacity(self.receipts.len());
        for (at, sealed) in self.receipts.iter().enumerate() {
            let Signed { id, statement } = opened("receipt", at, sealed, open)?;
            let Statement::Receipt(receipt) = statement else {
                return Err(other_kind("receipt", at));
            };
            receipts.push((ReceiptId(id), receipt));
        }
        match opened("voucher", 0, &self.voucher, open)?.statement {
            Statement::Voucher(voucher) => Ok(Opened { receipts, voucher }),
            _ => Err(other_kind("voucher", 0)),
        }
    }
}

fn opened(
    what: &'static str,
    at: usize,
    sealed: &Bytes,
    open: &impl Open,
) -> Result<Signed, Unreadable> {
    open.open(sealed)
        .map_err(|reason| Unreadable::Statement { what, at, reason })
}

fn other_kind(what: &'static str, at: usize) -> Unreadable {
    Unreadable::Statement {
        what,
        at,
        reason: "it is a statement of another kind".into(),
    }
}

/// All that one peer has ever given to another.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gift {
    /// The part of the project's vouchers that it need not honour.
    pub amount: Credits,
    /// The processor time of the tasks, as the giver has measured it.
    pub time_ms: u64,
}

/// For how much fuel each of two peers has precedence at the other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Favours {
    /// The peer's precedence here.
    pub owed_by_us: Fuel,
    /// Ours there.
    pub owes_us: Fuel,
}

/// The accounts with one peer at a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opening {
    pub peer: PeerId,
    /// Everything ever posted to the accounts with it.
    pub sums: Sums,
    /// Our channels of vouchers to it.
    pub given: Vec<LaneState>,
    /// Its channels of vouchers to us.
    pub received: Vec<LaneState>,
    /// The peer's newest voucher, sealed.
    pub newest: Option<Bytes>,
    /// Our newest voucher to it, sealed. A stored checkpoint may lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_given: Option<Bytes>,
    /// Our last payment, if the peer has not acknowledged it.
    pub unacknowledged: Option<Payment>,
    /// How far the agreements with it are paid, the most recently paid one last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agreements: Vec<PaidUntil>,
    /// The parts of its debt that are for services. A stored checkpoint may lack them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub debts: Vec<(Service, Credits)>,
    /// By the side whose debts they have cancelled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gifts: Vec<(Debtor, Gift)>,
    /// If a stored checkpoint lacks them, they follow from the balance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub favours: Option<Favours>,
}

/// The state of one channel of vouchers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneState {
    pub lane: u32,
    /// The sum of all its receipts.
    pub cumulative: Credits,
    /// The number of its receipts.
    pub receipts: u64,
    /// The peaks of the [`Frontier`](pocketmesh_types::merkle::Frontier) over the ids of its receipts.
    pub peaks: Vec<Hash>,
    /// The newest root, if the first receipts of the channel were forgotten.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root: Option<Hash>,
    /// The amount that the payee has acknowledged. Zero for a channel to us.
    pub acknowledged: Credits,
}

/// How far one agreement is paid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PaidUntil {
    /// The side that pays.
    pub by: Debtor,
    pub service: Service,
    pub agreement: AgreementId,
    /// The first unit that can still be paid.
    pub next: u64,
}
