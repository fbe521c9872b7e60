//! Gathers the receipts of a job from the journal.
//!
//! No signature is checked here. The daemon made or checked each one before it wrote its record,
//! and the reader of the file checks them again.

use super::{
    check::job_of,
    file::{FILE_BYTES_MAX, File, Payment},
    tail::{Event, SinceSubmission},
};
use crate::{
    compute::results::Results,
    credit::{ReadError, owner, scan},
    statements::open_unchecked,
};
use pocketmesh_home::Home;
use pocketmesh_ledger::{
    accounts::Opening,
    record::{self, Content},
};
use pocketmesh_store::journal::BoxError;
use pocketmesh_types::{JobId, Lane, PeerId, Statement, merkle::Frontier};
use pocketmesh_wire::cbor;
use std::collections::BTreeMap;

/// Why the receipts of a job cannot be gathered.
#[derive(Debug, thiserror::Error)]
pub enum GatherError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(
        "the receipts of this job take {0} bytes, which is more than a file of receipts may have"
    )]
    TooLong(usize),
}

/// The state of every lane after the records read so far, and the job's payments among them.
#[derive(Default)]
struct Gathered {
    lanes: BTreeMap<(PeerId, Lane), Frontier>,
    payments: Vec<Payment>,
    /// The index in `payments` of the newest payment on each lane, until its acknowledgement is
    /// found.
    open: BTreeMap<(PeerId, Lane), usize>,
}

/// Returns the bytes of a file with all payments for a job that the journal still has. If nothing
/// was paid for the job, the file says so.
pub fn gather(home: &Home, job: JobId) -> Result<Vec<u8>, GatherError> {
    if let Some(saved) = Results::new(home.results()).receipts(&job) {
        return Ok(saved);
    }
    let mut gathered = Gathered::default();
    scan(home, |found| {
        match &found.record.content {
            Content::Opening(opening) => gathered.take_opening(opening)?,
            Content::Paid(payment) => gathered.take_payment(job, payment, None)?,
            Content::CaughtUp(payment) => gathered.take_lost(payment)?,
            Content::Acknowledged(sealed) => gathered.take_ack(sealed)?,
            _ => {}
        }
        Ok(())
    })?;
    let client = owner(home).map_err(ReadError::from)?;
    let bytes = cbor::encode(&File::new(job, client, gathered.payments));
    if bytes.len() <= FILE_BYTES_MAX {
        Ok(bytes)
    } else {
        Err(GatherError::TooLong(bytes.len()))
    }
}

/// The same file for a job whose payments are all in memory.
pub fn gather_recent(
    client: PeerId,
    job: JobId,
    since: SinceSubmission,
) -> Result<Vec<u8>, BoxError> {
    let mut gathered = Gathered::default();
    for event in since.0 {
        match event {
            Event::Submitted(_) => {}
            Event::Paid(payment, before) => gathered.take_payment(job, &payment, Some(before))?,
            Event::Acknowledged(sealed) => gathered.take_ack(&sealed)?,
        }
    }
    Ok(cbor::encode(&File::new(job, client, gathered.payments)))
}

impl Gathered {
    /// A checkpoint states how far our lanes are, because the payments before it may have been
    /// dropped.
    fn take_opening(&mut self, opening: &Opening) -> Result<(), &'static str> {
        for state in &opening.given {
            let frontier = Frontier::from_peaks(state.receipts, state.peaks.clone())
                .ok_or("the checkpoint describes an impossible lane")?;
            self.lanes
                .insert((opening.peer, Lane(state.lane)), frontier);
        }
        Ok(())
    }

    /// The root of a voucher that a payee has shown us stands for the receipts that we had lost.
    fn take_lost(&mut self, payment: &record::Payment) -> Result<(), record::Unreadable> {
        let voucher = payment.open(&open_unchecked)?.voucher;
        let frontier = self.lanes.entry((voucher.payee, voucher.lane)).or_default();
        frontier.push(voucher.receipts_root);
        Ok(())
    }

    /// `known` is the state of the lane before the payment, unless earlier records show it.
    fn take_payment(
        &mut self,
        job: JobId,
        payment: &record::Payment,
        known: Option<Frontier>,
    ) -> Result<(), record::Unreadable> {
        let opened = payment.open(&open_unchecked)?;
        let lane = (opened.voucher.payee, opened.voucher.lane);
        self.lanes.extend(known.map(|frontier| (lane, frontier)));
        let frontier = self.lanes.entry(lane).or_default();
        let before = frontier.len();
        let peaks = frontier.peaks().to_vec();
        opened
            .receipts
            .iter()
            .for_each(|(id, _)| frontier.push(id.0));
        self.open.remove(&lane);
        let mut receipts = opened.receipts.iter();
        if receipts.any(|(_, receipt)| job_of(receipt) == job) {
            self.open.insert(lane, self.payments.len());
            let record::Payment { receipts, voucher } = payment.clone();
            self.payments.push(Payment {
                before,
                peaks,
                receipts,
                voucher,
                ack: None,
            });
        }
        Ok(())
    }

    /// An acknowledgement always belongs to the newest voucher of its lane: the client gives the
    /// next voucher only after it.
    fn take_ack(&mut self, sealed: &pocketmesh_types::Bytes) -> Result<(), String> {
        let Statement::PaymentAck(ack) = open_unchecked(sealed)?.statement else {
            return Ok(());
        };
        if let Some(at) = self.open.remove(&(ack.payee, ack.lane))
            && super::check::is_ack_of(&ack, &self.payments[at].voucher)
        {
            self.payments[at].ack = Some(sealed.clone());
        }
        Ok(())
    }
}
