//! Checks a file of receipts in the order of specs/protocol/ledger.md §8. It needs nothing but the
//! file.

use super::file::{FILE_BYTES_MAX, File, Payment, VERSION};
use crate::{credit::bytes_of, statements::open_sealed};
use pocketmesh_ledger::{
    record::{self, Opened, Unreadable},
    seats::{Seats, Taken},
};
use pocketmesh_types::{
    Bytes, Charge, Credits, JobId, Lane, PaymentAck, PeerId, Receipt, Statement, VoucherId, limits,
    merkle::Frontier, payment::Invalid,
};
use pocketmesh_wire::cbor;
use std::collections::BTreeMap;

/// The contents of a file of receipts that passed all checks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PaymentSummary {
    pub job: JobId,
    pub client: PeerId,
    /// The payment to each worker.
    pub paid: Vec<Paid>,
    /// The sum of all payments, in atto-credits.
    pub total: Credits,
    pub vouchers: usize,
    /// Signatures that were checked.
    pub signatures: usize,
}

/// The payment to one worker for the job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Paid {
    pub payee: PeerId,
    pub receipts: usize,
    /// Results that were paid.
    pub tasks: u64,
    /// The fuel that the results took.
    pub fuel: u128,
    /// The bytes that were moved for the results.
    pub bytes: u128,
    /// In atto-credits.
    pub amount: Credits,
    /// The part of `amount` that the payee has acknowledged.
    pub acknowledged: Credits,
}

/// Why a file is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    #[error("it is not a file of receipts, or was changed: {0}")]
    Form(#[from] cbor::DecodeError),
    #[error("it has version {0}, and this release reads version 1: use the release that wrote it")]
    Version(u16),
    #[error("it was changed after it was written: its checksum does not match")]
    Checksum,
    #[error("its payment {at} is bad: {fault}")]
    Payment {
        /// The payment's index in the file, from 0.
        at: usize,
        fault: Fault,
    },
    #[error("its sum is too large to be counted")]
    Overflow,
}

/// A fault in a payment.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// A statement does not open.
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    #[error("a receipt is wrong: {0}")]
    Receipt(#[from] Invalid),
    /// The payment is from another client, or its receipts do not belong to its voucher.
    #[error("its statements are not of one client, payee and lane")]
    Parties,
    /// None of its receipts is for the job.
    #[error("it pays nothing for the job")]
    OtherJob,
    #[error("no lane has {0} receipts with these roots")]
    Before(u64),
    #[error("the voucher's root is not over these receipts")]
    Root,
    #[error("the voucher's sum does not fit its receipts and the payment before")]
    Sum,
    #[error("it overlaps another payment of its lane")]
    Overlap,
    /// A seat is paid twice.
    #[error(transparent)]
    Seat(#[from] Taken),
    #[error("its acknowledgement is of another voucher")]
    PaymentAck,
}

/// The state of a lane after the payments checked so far.
#[derive(Debug, Clone, Copy)]
struct Reached {
    receipts: u64,
    cumulative: Credits,
}

#[derive(Default)]
struct Check {
    lanes: BTreeMap<(PeerId, Lane), Reached>,
    seats: Seats,
    paid: BTreeMap<PeerId, Paid>,
    signatures: usize,
}

/// Checks a whole file.
pub fn check(bytes: &[u8]) -> Result<PaymentSummary, Refused> {
    let file: File = cbor::decode(bytes, FILE_BYTES_MAX)?;
    if file.v != VERSION {
        return Err(Refused::Version(file.v));
    }
    if file.checksum != file.compute_checksum() {
        return Err(Refused::Checksum);
    }
    let mut check = Check::default();
    for (at, payment) in file.payments.iter().enumerate() {
        check
            .take(&file, payment)
            .map_err(|fault| Refused::Payment { at, fault })?;
    }
    let sum = check
        .paid
        .values()
        .try_fold(Credits::default(), |sum, paid| sum.checked_add(paid.amount));
    Ok(PaymentSummary {
        job: file.job,
        client: file.client,
        total: sum.ok_or(Refused::Overflow)?,
        paid: check.paid.into_values().collect(),
        vouchers: file.payments.len(),
        signatures: check.signatures,
    })
}

impl Check {
    fn take(&mut self, file: &File, payment: &Payment) -> Result<(), Fault> {
        let sealed = record::Payment {
            receipts: payment.receipts.clone(),
            voucher: payment.voucher.clone(),
        };
        let opened = sealed.open(&open_sealed)?;
        self.signatures += opened.receipts.len() + 1;
        let added = self.check_parties(file, &opened)?;
        self.check_lane(payment, &opened, added)?;
        let acknowledged = match &payment.ack {
            None => false,
            Some(ack) => self.check_ack(ack, &payment.voucher)?,
        };
        let payee = opened.voucher.payee;
        let receipts = opened.receipts.iter().map(|(_, receipt)| receipt);
        for receipt in receipts.filter(|receipt| job_of(receipt) == file.job) {
            let zero = Credits::default();
            let none = Paid {
                payee,
                receipts: 0,
                tasks: 0,
                fuel: 0,
                bytes: 0,
                amount: zero,
                acknowledged: zero,
            };
            let paid = self.paid.entry(payee).or_insert(none);
            let total = receipt.total().ok_or(Fault::Sum)?;
            paid.receipts += 1;
            match &receipt.charge {
                Charge::Tasks(charge) => {
                    self.seats.check(payee, charge.job, payee, &charge.tasks)?;
                    self.seats.take(payee, charge.job, payee, &charge.tasks);
                    paid.tasks += charge.count();
                    paid.fuel += u128::from(charge.fuel.0);
                    paid.bytes += u128::from(charge.bytes);
                }
                Charge::Usage { usage, .. } => {
                    paid.bytes += u128::from(bytes_of(usage).unwrap_or(0))
                }
            }
            paid.amount = paid.amount.checked_add(total).ok_or(Fault::Sum)?;
            if acknowledged {
                paid.acknowledged = paid.acknowledged.checked_add(total).ok_or(Fault::Sum)?;
            }
        }
        Ok(())
    }

    /// Checks that the payment is between the client and one payee, on one lane. Returns the sum of
    /// its receipts.
    fn check_parties(&self, file: &File, opened: &Opened) -> Result<Credits, Fault> {
        let voucher = &opened.voucher;
        let is_one = |receipt: &pocketmesh_types::Receipt| {
            (receipt.client, receipt.payee, receipt.lane)
                == (voucher.client, voucher.payee, voucher.lane)
        };
        if voucher.client != file.client
            || !opened.receipts.iter().all(|(_, receipt)| is_one(receipt))
        {
            return Err(Fault::Parties);
        }
        let mut receipts = opened.receipts.iter();
        if !receipts.any(|(_, receipt)| job_of(receipt) == file.job) {
            return Err(Fault::OtherJob);
        }
        let mut added = Credits::default();
        for (_, receipt) in &opened.receipts {
            receipt.check()?;
            added = receipt
                .total()
                .and_then(|total| added.checked_add(total))
                .ok_or(Fault::Sum)?;
        }
        Ok(added)
    }

    /// Checks that the voucher covers the earlier receipts and these, and that the payments of the
    /// lane fit together.
    fn check_lane(
        &mut self,
        payment: &Payment,
        opened: &Opened,
        added: Credits,
    ) -> Result<(), Fault> {
        let Payment { before, peaks, .. } = payment;
        let voucher = &opened.voucher;
        let mut frontier =
            Frontier::from_peaks(*before, peaks.clone()).ok_or(Fault::Before(*before))?;
        opened
            .receipts
            .iter()
            .for_each(|(id, _)| frontier.push(id.0));
        if frontier.root() != voucher.receipts_root {
            return Err(Fault::Root);
        }
        let promised_before = voucher.cumulative.checked_sub(added).ok_or(Fault::Sum)?;
        let lane = (voucher.payee, voucher.lane);
        let reached = self.lanes.get(&lane).copied();
        let Reached {
            receipts,
            cumulative,
        } = reached.unwrap_or(Reached {
            receipts: 0,
            cumulative: Credits::default(),
        });
        // The file has only the payments for one job. If payments for other jobs lie between two of
        // them, the lane's sum may have grown. Otherwise it must be unchanged.
        match before.cmp(&receipts) {
            std::cmp::Ordering::Less => return Err(Fault::Overlap),
            std::cmp::Ordering::Equal if promised_before != cumulative => return Err(Fault::Sum),
            std::cmp::Ordering::Greater if promised_before < cumulative => return Err(Fault::Sum),
            _ => {}
        }
        // Without this bound, a forged file could make this map grow without limit.
        if self.lanes.len() >= limits::COUNTERPARTIES_MAX && reached.is_none() {
            return Err(Fault::Parties);
        }
        self.lanes.insert(
            lane,
            Reached {
                receipts: frontier.len(),
                cumulative: voucher.cumulative,
            },
        );
        Ok(())
    }

    fn check_ack(&mut self, sealed: &Bytes, voucher: &Bytes) -> Result<bool, Fault> {
        let open = |reason| Unreadable::Statement {
            what: "acknowledgement",
            at: 0,
            reason,
        };
        self.signatures += 1;
        match open_sealed(sealed).map_err(open)?.statement {
            Statement::PaymentAck(ack) if is_ack_of(&ack, voucher) => Ok(true),
            _ => Err(Fault::PaymentAck),
        }
    }
}

/// Whether an acknowledgement belongs to this sealed voucher.
pub(super) fn is_ack_of(ack: &PaymentAck, voucher: &Bytes) -> bool {
    crate::statements::open_unchecked(voucher).is_ok_and(|signed| match signed.statement {
        Statement::Voucher(voucher) => {
            let acknowledged = (ack.voucher, ack.client, ack.payee, ack.lane, ack.cumulative);
            acknowledged
                == (
                    VoucherId(signed.id),
                    voucher.client,
                    voucher.payee,
                    voucher.lane,
                    voucher.cumulative,
                )
        }
        _ => false,
    })
}

/// The job whose file has this receipt. Those for services are in the file of the id of all zeros.
pub(super) fn job_of(receipt: &Receipt) -> JobId {
    receipt.tasks().map(|charge| charge.job).unwrap_or_default()
}
