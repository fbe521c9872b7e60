//! The service of batch computing: a requester offers a job, and workers run its tasks.
//!
//! Each stage of a job has a folder:
//!
//! | stage | decides |
//! | --- | --- |
//! | [`market`] | who works on a job, and at which price |
//! | [`dispatch`] | which worker gets which task |
//! | [`worker`] | which tasks of other peers run here, and when |
//! | [`verification`] | which results are right |
//! | [`pay`] | which results are final, and what their workers get |
//!
//! [`jobs`] has all jobs that this peer has submitted. A [`job`] goes through the stages, in its
//! [`lifecycle`]. Their folders have two kinds of types. *Machines* hold a job's state, in private
//! fields. *Parts* decide: a part borrows some of the machines for one step, and returns what the
//! job has to do next. The job owns the machines, lends them, and calls the parts in order.
//! Where sandboxed and native jobs differ, their [`strategy`] decides.
//!
//! [`State`] joins the requester and the worker. Whatever one of them has to tell the other passes
//! through this file.

pub mod dispatch;
mod effect;
mod event;
mod input;
pub mod job;
pub mod jobs;
pub mod lifecycle;
pub mod market;
pub mod options;
pub mod pay;
mod record;
mod starting;
pub mod status;
pub mod strategy;
mod timer;
pub mod verification;
pub mod worker;

pub use effect::{Attempt, Check, Effect, NativeRun, Run};
pub use event::{Event, Retry};
pub use input::{Command, Executed, Gathered, Groups, Input, NoOutcome, RunId, Submission};
pub use options::{AnswerRisk, FanIn, Inputs, JobOptions, Placement, ReduceSpec, TrustOptions};
pub use record::{Course, FinalTask, Record, ReduceError};
pub use status::{End, LeaseEnded};
pub use timer::Timer;

use crate::{
    context::Context,
    input::{CommandId, Item},
    record::RecordId,
};
use alloc::collections::BTreeSet;
use dispatch::leases::lease::Relation;
use jobs::Jobs;
use market::{
    bidding::Bidding,
    file_queries::{self, FileQueries},
    offers::Gate,
};
use pocketmesh_types::{Acceptance, ClaimId, JobId, LeaseId, OfferId, PeerId, limits};
use pocketmesh_wire::{
    Message, Verified,
    message::{Lease, NativeLease, Offer},
};
use worker::execution::Execution;

nest!(Compute: Input, Command, Effect, Event, Timer, Record);

/// A peer as a requester and as a worker. [`Peer`](crate::Peer) calls one method for each input.
#[derive(Debug, Default)]
pub struct State {
    gate: Gate,
    bidding: Bidding,
    execution: Execution,
    file_queries: FileQueries,
    jobs: Jobs,
}

impl State {
    /// The judge of gossip.
    pub fn gate(&self) -> &Gate {
        &self.gate
    }

    /// The offers of other peers, and our bids.
    pub fn bidding(&self) -> &Bidding {
        &self.bidding
    }

    /// The leases that this peer holds, and their tasks.
    pub fn execution(&self) -> &Execution {
        &self.execution
    }

    /// The jobs that this peer submitted.
    pub fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    /// Replays a record from before the restart.
    pub fn restore(&mut self, context: &mut Context, record: Record) {
        self.jobs.restore(context, record);
    }

    /// Continues the restored jobs.
    pub fn resume(&mut self, context: &mut Context) {
        self.jobs.resume(context);
    }

    /// Forgets a finished job. Returns whether it did.
    pub fn forget(&mut self, context: &mut Context, job: &JobId) -> bool {
        let is_forgotten = self.jobs.forget(job);
        if is_forgotten {
            context.settlement.forget_job(job);
        }
        is_forgotten
    }

    /// Handles an input that concerns computing alone.
    pub fn handle(&mut self, context: &mut Context, input: Input) {
        match input {
            Input::ExecutionsFinished(mut runs) => {
                // A run belongs either to a lease that we hold or to a job of our own.
                runs.retain(|(run, result)| !self.execution.on_finished(context, *run, result));
                self.jobs.on_finished(context, runs);
            }
            Input::Checkpointed { run, files, bytes } => {
                self.execution.on_checkpoint(context, run, files, bytes);
                self.jobs.on_checkpoint(context, run, files, bytes);
            }
            Input::ProcessorTime(times) => self.execution.on_processor_time(&times),
            Input::Stopping => self.execution.on_stopping(context),
            Input::FilesMeasured { tree, bytes } => self.execution.on_files_measured(tree, bytes),
            Input::LargeFileFound { job, file } => self.jobs.on_large_file(context, job, file),
            Input::FileSearched { asker, job, file } => {
                file_queries::reply(context, asker, job, file)
            }
            Input::Missed {
                job,
                files,
                task,
                why,
            } => self.jobs.on_missed(job, files, task, &why),
            Input::PartsRead { job, parts } => self.jobs.on_parts_read(context, job, parts),
            Input::Gathered { job, result } => self.jobs.on_gathered(context, job, result),
            Input::Expired { job, why } => {
                // Nothing waits for this record: it only explains.
                let record = Record::Expired { job, why };
                context.store(record.clone());
                self.jobs.restore(context, record);
            }
            Input::ResultsSynced { job, bytes } => self.jobs.compact(context, job, bytes),
            Input::ResultsLost {
                job,
                tasks,
                is_merged_lost,
            } => self.jobs.lose(job, &tasks, is_merged_lost),
        }
    }

    /// A command of the owner.
    pub fn on_command(&mut self, context: &mut Context, id: CommandId, command: Command) {
        match command {
            Command::Submit(submission) => self.jobs.submit(context, id, *submission),
            Command::Stop(job) => self.jobs.stop(context, id, job, |job, context| {
                job.wind_up(context, End::Stopped);
            }),
            Command::Abandon(job) => self.jobs.stop(context, id, job, |job, _| job.abandon()),
            Command::Pause(job) => self.jobs.steer(context, id, job, Course::Paused, None),
            Command::Resume { job, budget } => {
                self.jobs.steer(context, id, job, Course::Onward, budget);
            }
            Command::Adopt { job, results } => self.jobs.adopt(context, id, job, results),
            Command::Release { job, remove } => self.jobs.release(context, id, job, remove),
        }
    }

    /// A timer is due.
    pub fn on_timer(&mut self, context: &mut Context, timer: Timer) {
        match timer {
            Timer::Offer(offer, of) => self.bidding.on_offer_timer(context, (offer, of)),
            Timer::AuctionCloses(job) => self.jobs.on_auction_closes(context, job),
            Timer::OfferAgain(job) => self.jobs.on_offer_again(context, job),
            Timer::Inquire(job) => self.jobs.hire_for(context, job),
            Timer::Deadline(job) => self.jobs.on_deadline(context, job),
            Timer::Overdue(job) => self.jobs.on_overdue(context, job),
            Timer::RequesterGone(lease) => self.execution.on_requester_gone(context, lease),
            Timer::Flush(lease) => self.execution.flush(context, lease),
            Timer::Heartbeat => self.execution.heartbeat(context),
            Timer::Share => self.execution.start_runs(context),
            Timer::Queue => self.jobs.on_queue_timer(context),
        }
    }

    /// A record of this service is on disk.
    pub fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        self.jobs.on_stored(context, record);
    }

    /// A peer has connected.
    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        self.bidding.on_connected(context, peer);
        self.execution.on_connected(context, peer);
        self.jobs.on_connected(context, peer);
    }

    /// A peer has disconnected.
    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        self.execution.on_disconnected(context, peer);
        self.jobs.on_disconnected(context, peer);
    }

    /// A fetch has ended.
    pub fn on_fetched(&mut self, context: &mut Context, item: Item, found: bool) {
        self.execution.on_fetched(context, item, found);
        self.jobs.on_fetched(context, item, found);
    }

    /// Our store has no room for an item that we fetch.
    pub fn on_no_room(&mut self, context: &mut Context, item: Item) {
        self.execution.on_no_room(context, item);
        self.jobs.on_no_room(context, &item);
    }

    /// A client has paid: executions that waited for the payment may start.
    pub fn on_credit_stored(&mut self, context: &mut Context) {
        self.execution.start_runs(context);
    }

    /// A peer may have acknowledged a payment of ours.
    pub fn on_payment(&mut self, context: &mut Context, from: PeerId) {
        self.jobs.on_payment(context, from);
    }

    /// This device runs another number of tasks for others.
    pub fn on_device_changed(&mut self, context: &mut Context) {
        self.execution.on_device_changed(context);
    }

    /// The disk has room again.
    pub fn on_disk_room(&mut self, context: &mut Context) {
        self.jobs.go_on(context);
    }

    /// The owner has changed who and what is admitted.
    pub fn on_admission_changed(&mut self, context: &mut Context) {
        self.execution.on_admission_changed(context);
    }

    /// Other peers are denied now.
    pub fn on_denied_changed(&mut self, context: &mut Context) {
        self.jobs.on_denied_changed(context);
    }

    /// The fleet or the owner's consents may have changed, or what others offer. Ends the leases
    /// that have lost their basis, in both directions, and hires those that are free.
    pub fn on_relations_changed(
        &mut self,
        context: &mut Context,
        is_member: impl Fn(&Context, &PeerId) -> bool,
    ) {
        let served = self.execution.leases().members();
        for peer in BTreeSet::from_iter(served.filter(|peer| !is_member(context, peer))) {
            self.execution.on_removed(context, peer);
        }
        let has_ended = |(peer, relation): &(PeerId, Relation)| match relation {
            Relation::Member => !is_member(context, peer),
            Relation::Lender | Relation::Trusted => !context.consent.trusts(peer),
            Relation::Stranger | Relation::Debtor => false,
        };
        for (peer, relation) in BTreeSet::from_iter(self.jobs.believed().filter(has_ended)) {
            self.jobs.on_removed(context, peer, relation);
        }
        self.execution.on_consent_changed(context);
        self.jobs.on_consent_changed(context);
        self.jobs.hire_directly(context);
    }

    /// Uses capacity that an input has freed: slots that our own jobs no longer need, and room for
    /// more bids.
    pub fn use_free_capacity(&mut self, context: &mut Context) {
        if context.capacity.set_own_runs(self.jobs.own_runs()) {
            self.execution.start_runs(context);
        }
        if self.bidding.waits() {
            let busy = self.execution.leases().busy();
            self.bidding
                .fill_room(context, self.execution.programs(), &busy);
        }
    }

    /// Judges a gossiped message. If it is passed on, we may also bid for its offer.
    pub fn on_gossip(
        &mut self,
        context: &mut Context,
        token: u64,
        depth: u8,
        message: Verified<Message>,
    ) {
        let author = message.signer;
        let acceptance = self.gate.judge(context, depth, &message);
        context.emit(crate::Effect::ReportGossip { token, acceptance });
        if author == context.config.me {
            return;
        }
        if contradicts_clock(context, &author, &message.content)
            && let Message::Offer(offer) = &message.content
        {
            let id = (OfferId(message.id), author);
            self.bidding.on_expired(context, id, offer);
        }
        if acceptance != Acceptance::Accept {
            return;
        }
        match message.content {
            // A second lease of the same job would bring us nothing.
            Message::Offer(offer) if !self.execution.leases().serves(&offer.job) => {
                let offer = Verified {
                    signer: author,
                    id: message.id,
                    content: offer,
                    attached: message.attached,
                };
                self.bidding
                    .on_offer(context, self.execution.programs(), offer);
            }
            Message::OfferClosed(closed) => self.bidding.on_closed(context, author, &closed),
            _ => {}
        }
    }

    /// Routes a direct message about computing to the machine that it concerns. `is_member` says
    /// whether its sender belongs to our fleet.
    pub fn on_message(
        &mut self,
        context: &mut Context,
        from: PeerId,
        is_member: bool,
        message: Verified<Message>,
    ) {
        match message.content {
            Message::Bid(bid) => self.jobs.on_bid(context, from, message.id, &bid),
            // Its reason would mislead the owner: no change to the job would get it hired.
            Message::NoBid(_) if context.denied.contains(&from) => {}
            Message::NoBid(no_bid) => self.jobs.on_no_bid(context, from, &no_bid),
            Message::Inquiry(inquiry) => {
                let busy = self.execution.leases().busy();
                let programs = self.execution.programs();
                self.bidding
                    .on_inquiry(context, programs, from, inquiry, &busy);
            }
            Message::Quote(quote) => self
                .jobs
                .on_answer(context, from, quote.inquiry, Some(quote)),
            Message::FileQuery(query) => {
                self.file_queries.on_query(context, from, is_member, query)
            }
            Message::FileReply(reply) => self.jobs.on_file_reply(context, from, is_member, reply),
            Message::Probe(probe) => {
                let busy = self.execution.leases().busy();
                let programs = self.execution.programs();
                self.bidding
                    .on_probe(context, programs, from, &probe, &busy);
            }
            // The driver asks for its owner, and reads the reply itself.
            Message::ProbeReply(_) => {}
            // Provisional output decides nothing, so only the driver reads it.
            Message::Piece(_) | Message::NativeProgress(_) => {}
            // Only the driver knows what it keeps for a borrower.
            Message::NativeForget(_) => {}
            Message::Closing(closing) => self.bidding.on_closing(context, from, &closing),
            Message::Lease(lease) => {
                self.on_lease(context, from, is_member, LeaseId(message.id), lease);
            }
            // specs/protocol/native.md §2: it answers no bid, and a stranger gets no reply.
            Message::NativeLease(NativeLease(lease)) => {
                if (is_member || context.consent.lends_to(&from)) && message.signer == from {
                    self.execution
                        .on_unpaid_lease(context, from, LeaseId(message.id), lease);
                }
            }
            Message::NativeReport(report) => self.jobs.on_report(context, from, is_member, &report),
            Message::Recall(recall) => self.execution.on_recall(context, from, recall),
            Message::NativeStop(stop) => self.execution.on_stop(context, from, stop.lease),
            Message::Decline(decline) => self.jobs.on_decline(context, from, &decline),
            Message::Assign(assign) => self.execution.on_assign(context, from, assign),
            Message::ReturnTasks(back) => self.jobs.on_return_tasks(context, from, &back),
            Message::Heartbeat(heartbeat) => self.jobs.on_heartbeat(context, from, &heartbeat),
            Message::Commit(commit) => self.jobs.on_commit(context, from, commit),
            Message::Reveal(reveal) => self.execution.on_reveal(context, from, reveal),
            Message::Claim(claim) => {
                self.jobs
                    .on_claim(context, from, ClaimId(message.id), &claim, message.attached);
            }
            Message::ClaimAck(ack) => self.execution.on_ack(context, from, &ack),
            Message::Verdicts(verdicts) => self.execution.on_verdicts(context, from, &verdicts),
            Message::Void(void) => self.execution.on_void(context, from, &void),
            Message::LeaseEnd(end) => self.execution.on_end(context, from, end.lease),
            // specs/protocol/offers.md §1: offers are only gossiped, so that every peer judges them
            // alike.
            Message::JobSpec(_) | Message::Offer(_) | Message::OfferClosed(_) => {
                context.emit(crate::Effect::Disconnect {
                    peer: from,
                    reason: "a gossip message sent directly",
                });
            }
            other => debug_assert!(false, "nothing handles {other:?}"),
        }
    }

    fn on_lease(
        &mut self,
        context: &mut Context,
        from: PeerId,
        is_member: bool,
        id: LeaseId,
        lease: Lease,
    ) {
        // The lease answers our bid, even if we decline it.
        let held = self.bidding.take_won(context, from, &lease.offer);
        let held = held.or_else(|| {
            let leases = self.execution.leases();
            let programs = self.execution.programs();
            let serves = |job: &JobId| leases.serves(job);
            self.bidding
                .renew(context, programs, from, &lease, &leases.busy(), serves)
        });
        let held = held.or_else(|| {
            let leases = self.execution.leases();
            let programs = self.execution.programs();
            self.bidding
                .take_quoted(context, programs, (lease.offer, from), &leases.by_owner())
        });
        let served = if held.is_none() && is_member {
            self.execution.on_unpaid_lease(context, from, id, lease)
        } else {
            self.execution.on_lease(context, from, id, lease, held)
        };
        if let Some(job) = served {
            self.bidding.on_served(context, &job);
        }
    }
}

/// Whether an offer is out of date by our clock, although its author is connected.
pub(crate) fn contradicts_clock(context: &Context, author: &PeerId, content: &Message) -> bool {
    let is_current = |offer: &Offer| context.is_current(offer.expires, limits::OFFER_LIFE_MAX);
    context.mesh.is_compatible(author)
        && matches!(content, Message::Offer(offer) if !is_current(offer))
}
