//! Finds the job that a message, an event or an effect concerns, so that it is logged in that job's
//! span. Unless the debug level is on, nothing is looked up or kept.

use crate::compute::job_notes::describe;
use pocketmesh_protocol::{
    Item, Peer, RunId,
    compute::{Effect, Event, Record},
};
use pocketmesh_types::{Charge, Hash, JobId, LeaseId, PeerId, Receipt, TaskIndex};
use pocketmesh_wire::{Message, envelope};
use std::{collections::VecDeque, fmt::Debug};
use tracing::{Level, Span, debug, debug_span, enabled, field::debug as shown};

/// Offers and leases whose jobs are remembered.
const RECENT_MAX: usize = 256;

/// Most messages name only an offer or a lease, and the protocol forgets both before their last
/// message is sent. So this keeps the jobs of the recent ones.
#[derive(Debug, Default)]
pub struct JobLog {
    recent: VecDeque<(Hash, JobId)>,
}

impl JobLog {
    /// Logs a message to or from `other`, if it is a step of a job. Of its content, only a price or
    /// a reason is shown: the rest may be another owner's arguments and data.
    pub fn on_message(&mut self, verb: &str, other: PeerId, message: &Message, peer: &Peer) {
        if !enabled!(Level::DEBUG) {
            return;
        }
        self.learn(message);
        let (job, detail): (_, Option<&dyn Debug>) = match message {
            Message::Offer(offer) => (Some(offer.job), None),
            Message::Inquiry(inquiry) => (Some(inquiry.0.job), None),
            Message::Quote(quote) => (self.recall(quote.inquiry.0), Some(&quote.price)),
            Message::Bid(bid) => (self.recall(bid.offer.0), Some(&bid.price)),
            Message::NoBid(no_bid) => (self.recall(no_bid.offer.0), Some(&no_bid.reason)),
            Message::Lease(_) | Message::NativeLease(_) => {
                (self.recall(envelope::id(message)), None)
            }
            Message::Decline(decline) => (self.job_of(decline.lease, peer), Some(&decline.reason)),
            Message::ReturnTasks(tasks) => (self.job_of(tasks.lease, peer), Some(&tasks.reason)),
            Message::LeaseEnd(end) => (self.job_of(end.lease, peer), Some(&end.reason)),
            Message::Claim(claim) => (Some(claim.job), None),
            Message::Verdicts(verdicts) => (Some(verdicts.job), Some(&verdicts.owed)),
            _ => return,
        };
        let _job = span(job, None).entered();
        let kind = message.kind().name();
        debug!(peer = %other.short(), detail = detail.map(shown), "{verb} {kind}");
    }

    /// The span in which an event is noted and logged.
    pub fn on_event(&mut self, event: &Event, peer: &Peer) -> Span {
        if !enabled!(Level::DEBUG) {
            return Span::none();
        }
        let job = match *event {
            Event::Offered { job, offer, .. } => {
                self.remember(offer.0, job);
                Some(job)
            }
            Event::OfferHeard { offer, .. }
            | Event::NotBid { offer, .. }
            | Event::BidSent { offer }
            | Event::BidAnswered { offer, .. } => self.recall(offer.0),
            Event::LeaseTaken { lease, .. } => self.job_of(lease, peer),
            Event::Accused { job, .. }
            | Event::Contested { job, .. }
            | Event::Erred { job, .. } => Some(job),
            _ => describe(event, peer).map(|(job, _)| job),
        };
        span(job, None)
    }

    /// The span of the run that an effect begins.
    pub fn span_of(&self, effect: &Effect, peer: &Peer) -> Span {
        match effect {
            _ if !enabled!(Level::DEBUG) => Span::none(),
            Effect::Execute(run) => self.span_of_run(run.run, peer),
            Effect::ExecuteNative(native) => self.span_of_run(native.run.run, peer),
            _ => Span::none(),
        }
    }

    fn span_of_run(&self, run: RunId, peer: &Peer) -> Span {
        match (peer.assignment_of(run), peer.jobs().task_of(&run)) {
            (Some((lease, task)), _) => span(self.job_of(lease, peer), Some(task)),
            (_, Some((job, task))) => span(Some(job), Some(task)),
            _ => span(peer.jobs().reduced_by(&run), None),
        }
    }

    fn learn(&mut self, message: &Message) {
        let (id, job) = match message {
            Message::Offer(offer) => return self.remember(envelope::id(message), offer.job),
            Message::Inquiry(inquiry) => return self.remember(inquiry.id().0, inquiry.0.job),
            Message::Lease(lease) => (envelope::id(message), &lease.job),
            Message::NativeLease(lease) => (envelope::id(message), &lease.0.job),
            _ => return,
        };
        self.remember(id, JobId(envelope::id(&job.clone().into())));
    }

    fn remember(&mut self, id: Hash, job: JobId) {
        self.recent.truncate(RECENT_MAX - 1);
        self.recent.push_front((id, job));
    }

    fn recall(&self, id: Hash) -> Option<JobId> {
        let found = self.recent.iter().find(|(known, _)| *known == id);
        found.map(|&(_, job)| job)
    }

    fn job_of(&self, lease: LeaseId, peer: &Peer) -> Option<JobId> {
        let taken = peer.taken_leases().find(|(id, _)| **id == lease);
        taken
            .map(|(_, taken)| taken.terms().job_id())
            .or_else(|| Some(peer.jobs().of_lease(&lease)?.id()))
            .or_else(|| self.recall(lease.0))
    }
}

/// The first job that waits for an item, be it ours or another peer's.
pub fn awaiting(item: Item, peer: &Peer) -> Option<JobId> {
    if !enabled!(Level::DEBUG) {
        return None;
    }
    let mut leases = peer.taken_leases().map(|(_, lease)| lease);
    let lease = leases.find(|lease| lease.backlog().awaited().any(|awaited| awaited == item));
    let job = lease.map(|lease| lease.terms().job_id());
    job.or_else(|| peer.jobs().awaiting(item).next())
}

/// Logs the steps of audits, which the protocol reports only as records.
pub fn on_record(record: &Record) {
    match record {
        Record::Drawn { job, audits, .. } => {
            debug!(parent: &span(Some(*job), None), tasks = ?audits, "drew tasks to audit");
        }
        Record::WindowFinal { job, window } => {
            debug!(parent: &span(Some(*job), None), ?window, "an audit has passed");
        }
        _ => {}
    }
}

/// Logs what a payment of ours is for.
pub fn on_payment(receipts: &[Receipt]) {
    for Receipt { payee, charge, .. } in receipts {
        if let Charge::Tasks(charge) = charge {
            let _job = span(Some(charge.job), None).entered();
            debug!(peer = %payee.short(), tasks = ?charge.tasks, "paying");
        }
    }
}

fn span(job: Option<JobId>, task: Option<TaskIndex>) -> Span {
    debug_span!("job", id = job.map(|job| shown(job.0)), task)
}
