//! [`Peer`] joins the state machines of this crate: it routes each input to the machines that it
//! concerns, and collects their effects.
//!
//! The machines do not know each other. Whatever one of them has to tell another passes through
//! this file, or through one of the machines that [`Context`] lends to all others.

mod views;

use crate::{
    admission::Admission,
    clocks::Clocks,
    compute::{bidding::Bidding, execution::Execution, jobs::Jobs, offers::Gate},
    context::{Config, Context},
    double::Double,
    effect::Effect,
    fleet::Fleet,
    input::{Command, CommandId, Input},
    record::Record,
    settlement::Refusal,
    timers::Timer,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_ledger::record::Content;
use pocketmesh_types::{
    Acceptance, ClaimId, Hash, Instant, JobId, LeaseId, OfferId, PeerId, PerGib, Prefix, Relayed,
    limits,
};
use pocketmesh_wire::{Key, Message, Verified, message::Offer};

/// The interval after which an unacknowledged payment is sent again for the first time.
const RETRANSMIT_AFTER: Duration = Duration::from_secs(1);

/// One peer of the mesh as a state machine.
///
/// A peer does nothing by itself. Its driver calls [`handle`](Self::handle) with each [`Input`] and
/// the current time, and carries out the returned [`Effect`]s in their order. The driver also reads
/// [`next_deadline`](Self::next_deadline) after each call, and hands in [`Input::DeadlineReached`]
/// when that time comes. With the same [`Config`] (which holds the random seed) and the same
/// inputs, a peer always returns the same effects.
///
/// ```text
/// driver                                              peer
///  │  handle(now, MessageReceived { from, message })   │
///  ├──────────────────────────────────────────────────►│  decides
///  │  [Store { id, record }, Send { to, message }, …]  │
///  │◄──────────────────────────────────────────────────┤
///  │  handle(now, Stored { record: id })               │  the record is on disk:
///  ├──────────────────────────────────────────────────►│  the peer may rely on it now
///  │  [Send { to, message }, …]                        │
///  │◄──────────────────────────────────────────────────┤
/// ```
///
/// # Durability
///
/// The peer writes a decision to the journal as [`Effect::Store`], [`Effect::Pay`] or
/// [`Effect::StoreCredit`]. No effect that relies on the decision is returned before the driver
/// confirms the write. So the driver may stop at any moment.
///
/// After a restart the driver
///
/// 1. creates a peer with [`new`](Self::new),
/// 2. replays the journal in order with [`restore`](Self::restore) and
///    [`restore_credit`](Self::restore_credit),
/// 3. calls [`resume`](Self::resume) once,
/// 4. goes on with [`handle`](Self::handle).
///
/// # What it never does
///
/// It opens no file and no connection, reads no clock, and blocks on nothing. It neither signs nor
/// verifies messages: the driver signs outgoing ones, and hands in only verified ones. The one
/// thing that it signs and checks itself is the list of its [`Fleet`]. A message from another peer
/// can neither make it panic nor corrupt its state.
#[derive(Debug)]
pub struct Peer {
    context: Context,
    gate: Gate,
    clocks: Clocks,
    double: Double,
    bidding: Bidding,
    execution: Execution,
    jobs: Jobs,
    fleet: Fleet,
}

impl Peer {
    /// Creates a peer that has just started and knows nobody.
    pub fn new(config: Config) -> Self {
        Self {
            context: Context::new(config),
            gate: Gate::default(),
            clocks: Clocks::default(),
            double: Double::default(),
            bidding: Bidding::default(),
            execution: Execution::default(),
            jobs: Jobs::default(),
            fleet: Fleet::default(),
        }
    }

    /// Replays one record from the journal. Call this for all records in their order, before the
    /// first input.
    pub fn restore(&mut self, record: Record) {
        match record {
            Record::Fleet { list } => self.fleet.restore(list),
            record => self.jobs.restore(&mut self.context, record),
        }
    }

    /// Hands over the key with which this device's owner signs the list of the fleet. Call this
    /// after each start, and before the first invitation.
    pub fn own_fleet(&mut self, key: Key) {
        self.fleet.own(key);
    }

    /// Replays one record about credit from the journal. Call this for all such records in their
    /// order, before the first input.
    ///
    /// Fails if the record does not follow from those before it. The journal is damaged then, and
    /// the driver must report that as [`Input::CreditFailed`].
    pub fn restore_credit(&mut self, record: &pocketmesh_ledger::Record) -> Result<(), Refusal> {
        self.context
            .settlement
            .restore(record, &self.context.config.settlement.open)
    }

    /// The records with which a checkpoint replaces the journal so far: first those about credit,
    /// last one about other peers. `jobs` are the jobs to keep; [`carried`](Self::carried) says
    /// what remains of their own records.
    ///
    /// Call this only on a peer that was restored and has handled no input yet.
    pub fn checkpoint(&self, jobs: &BTreeSet<JobId>) -> (Vec<Content>, Record) {
        let reputation = &self.context.reputation;
        let seen = Record::Reputation {
            windows: reputation.windows(),
            peers: reputation.remembered(),
        };
        (self.context.settlement.checkpoint(jobs), seen)
    }

    /// What remains of an older record in a checkpoint that keeps `jobs`. `None` if nothing does.
    pub fn carried(&self, record: Record, jobs: &BTreeSet<JobId>) -> Option<Record> {
        if let Record::Fleet { list } = &record {
            return self.fleet.keeps(list.as_ref()).then_some(record);
        }
        self.jobs.carried(record, jobs, &self.context.settlement)
    }

    /// Forgets a finished job. Returns whether it did.
    pub fn forget(&mut self, job: &JobId) -> bool {
        let is_forgotten = self.jobs.forget(job);
        if is_forgotten {
            self.context.settlement.forget_job(job);
        }
        is_forgotten
    }

    /// Continues the restored jobs after a restart.
    #[must_use]
    pub fn resume(&mut self, now: Instant) -> Vec<Effect> {
        self.context.now = now;
        self.jobs.resume(&mut self.context);
        self.context.take_effects()
    }

    /// Handles one input, then all timers that are due. Returns the effects, which the driver must
    /// carry out in this order.
    #[must_use]
    pub fn handle(&mut self, now: Instant, input: Input) -> Vec<Effect> {
        // Time never goes back for the machines, even if it does for the driver.
        self.context.now = self.context.now.max(now);
        match input {
            Input::PeerConnected { peer, prefix } => self.on_connected(peer, prefix),
            Input::PeerDisconnected { peer } => self.on_disconnected(peer),
            Input::MessageReceived { from, message } => self.on_message(from, message),
            Input::GossipHeard {
                token,
                depth,
                message,
            } => self.on_gossip(token, depth, message),
            Input::ExecutionsFinished(mut runs) => {
                // A run belongs either to a lease that we hold or to a job of our own.
                let context = &mut self.context;
                runs.retain(|(run, result)| !self.execution.on_finished(context, *run, result));
                self.jobs.on_finished(context, runs);
            }
            Input::ProcessorTime(times) => self.execution.on_processor_time(&times),
            Input::Fetched { item, found } => {
                self.execution.on_fetched(&mut self.context, item, found);
                self.jobs.on_fetched(&mut self.context, item, found);
            }
            Input::Mesh { peers, contacts } => self.context.mesh.on_report(peers, contacts),
            Input::Double => self.double.notice(self.context.now),
            Input::NoRoom(item) => self.execution.on_no_room(&mut self.context, item),
            Input::Sent { peer, bytes } => self.context.reputation.sent(peer, bytes),
            Input::Relayed { readings, per_gib } => self.on_relayed(readings, per_gib),
            Input::PartsRead { job, parts } => {
                self.jobs.on_parts_read(&mut self.context, job, parts)
            }
            Input::Gathered { job, result } => {
                self.jobs.on_gathered(&mut self.context, job, result)
            }
            Input::Stored { record } => {
                self.jobs.on_stored(&mut self.context, record);
                self.fleet.on_stored(&mut self.context, record);
            }
            Input::Paid { id, payment } => {
                self.context.settlement.on_paid(id, payment);
                self.retransmit_soon();
            }
            Input::CreditStored { id } => {
                self.context.settlement.on_stored(id);
                // A client has paid: executions that waited for the payment may start.
                self.execution.start_runs(&mut self.context);
            }
            Input::Backings(backings) => self.context.settlement.on_backings(backings),
            Input::CreditFailed { reason } => self.on_credit_failed(reason),
            Input::DeviceChanged { slots } => {
                self.context.capacity.set_slots(slots);
                self.on_device_changed();
            }
            Input::Finishing(is_finishing) => {
                self.context.capacity.set_finishing(is_finishing);
                self.on_device_changed();
            }
            Input::TermsChanged(terms) => self.context.set_terms(terms),
            Input::ResultsSynced { job, bytes } => self.jobs.compact(&mut self.context, job, bytes),
            Input::AdmissionChanged(admission) => self.on_admission_changed(admission),
            Input::PauseReason(reason) => self.context.capacity.set_pause_reason(reason),
            Input::DiskFull(is_full) => self.on_disk_full(is_full),
            Input::WallClock(wall) => {
                self.context.set_wall_clock(wall);
                self.fleet.on_wall_clock(&mut self.context);
            }
            Input::Command { id, command } => self.on_command(id, command),
            Input::DeadlineReached => {}
        }
        if self.fleet.take_change() {
            self.on_fleet_changed();
        }
        while let Some(timer) = self.context.timers.pop_due(self.context.now) {
            self.on_timer(timer);
        }
        self.use_free_capacity();
        self.context.take_effects()
    }

    /// Uses capacity that this input has freed: slots that our own jobs no longer need, and room
    /// for more bids.
    fn use_free_capacity(&mut self) {
        let own_runs = self.jobs.own_runs();
        if self.context.capacity.set_own_runs(own_runs) {
            self.execution.start_runs(&mut self.context);
        }
        if self.bidding.waits() {
            self.bidding.fill_room(
                &mut self.context,
                self.execution.programs(),
                &self.execution.leases().busy(),
            );
        }
    }

    /// The time at which the driver must hand in [`Input::DeadlineReached`], if any timer is set.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.context.timers.next_deadline()
    }

    /// Judges a gossiped statement before its signature is verified, as if `author` had signed it.
    /// Verifying costs processor time, so the driver asks this first.
    pub fn judge_unverified(
        &self,
        depth: u8,
        author: PeerId,
        id: Hash,
        content: &Message,
    ) -> Acceptance {
        self.gate
            .judge_unverified(&self.context, depth, (author, id), content)
    }

    /// Whether an offer is out of date by our clock, although its author is connected. Then one of
    /// the two clocks is wrong, and both owners should learn of it.
    pub fn contradicts_clock(&self, author: &PeerId, content: &Message) -> bool {
        let is_current = |offer: &Offer| {
            self.context
                .is_current(offer.expires, limits::OFFER_LIFE_MAX)
        };
        self.context.mesh.is_connected(author)
            && matches!(content, Message::Offer(offer) if !is_current(offer))
    }

    /// This device runs another number of tasks for others.
    fn on_device_changed(&mut self) {
        // Members hear it first. Otherwise they would hire us again after we give up their leases.
        self.fleet.on_device_changed(&mut self.context);
        self.execution.on_device_changed(&mut self.context);
    }

    /// The members of the fleet may have changed, or what they can do. Ends the leases of those
    /// that were removed, in both directions, and hires those that are free.
    fn on_fleet_changed(&mut self) {
        let hired = self.jobs.members();
        let served = self.execution.leases().members();
        let removed: BTreeSet<PeerId> = hired
            .chain(served)
            .filter(|peer| !self.fleet.is_member(&self.context, peer))
            .collect();
        let workers = self.fleet.workers(&self.context);
        self.context.mesh.set_members(workers);
        for peer in removed {
            self.execution.on_removed(&mut self.context, peer);
            self.jobs.on_removed(&mut self.context, peer);
        }
        self.jobs.hire_members(&mut self.context);
    }

    fn on_credit_failed(&mut self, reason: String) {
        self.context.settlement.on_journal_failed(reason);
        self.context.capacity.on_credit_failed();
        self.on_device_changed();
    }

    fn on_admission_changed(&mut self, admission: Admission) {
        self.context.admission = admission;
        self.execution.on_admission_changed(&mut self.context);
    }

    /// The disk has become full, or has room again.
    fn on_disk_full(&mut self, is_full: bool) {
        self.context.capacity.set_disk_full(is_full);
        self.on_device_changed();
        if !is_full {
            self.jobs.go_on(&mut self.context);
        }
    }

    fn on_command(&mut self, id: CommandId, command: Command) {
        let context = &mut self.context;
        match command {
            Command::Submit(submission) => self.jobs.submit(context, id, *submission),
            Command::Stop(job) => self.jobs.stop(context, id, job),
            Command::Release { job, remove } => self.jobs.release(context, id, job, remove),
            Command::Fleet(command) => self.fleet.on_command(context, id, command),
        }
    }

    fn on_connected(&mut self, peer: PeerId, prefix: Option<Prefix>) {
        self.context.mesh.on_connected(peer, prefix);
        if self.context.settlement.on_connected(peer) {
            self.retransmit_soon();
        }
        self.bidding.on_connected(&mut self.context, peer);
        self.execution.on_connected(&mut self.context, peer);
        self.jobs.on_connected(&mut self.context, peer);
        self.fleet.on_connected(&mut self.context, peer);
    }

    fn on_disconnected(&mut self, peer: PeerId) {
        self.context.mesh.on_disconnected(&peer);
        self.context.settlement.on_disconnected(&peer);
        self.clocks.forget(&peer);
        self.execution.on_disconnected(&mut self.context, peer);
        self.jobs.on_disconnected(&mut self.context, peer);
        self.fleet.on_disconnected(&peer);
    }

    /// Bytes outside of a session are not billed: the two meters would disagree about them.
    fn on_relayed(&mut self, mut readings: BTreeMap<PeerId, Relayed>, per_gib: PerGib) {
        let context = &mut self.context;
        readings.retain(|peer, _| context.mesh.is_connected(peer));
        context
            .settlement
            .on_relayed(readings, per_gib, context.now);
    }

    /// Judges a gossiped message. If it is passed on, we may also bid for its offer.
    fn on_gossip(&mut self, token: u64, depth: u8, message: Verified<Message>) {
        let author = message.signer;
        self.clocks.hear(&self.context, &message);
        let acceptance = self.gate.judge(&self.context, depth, &message);
        self.context
            .emit(Effect::ReportGossip { token, acceptance });
        if author == self.context.config.me {
            return self.double.hear(&self.context, &message);
        }
        if self.contradicts_clock(&author, &message.content)
            && let Message::Offer(offer) = &message.content
        {
            let id = (OfferId(message.id), author);
            self.bidding.on_expired(&mut self.context, id, offer);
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
                    .on_offer(&mut self.context, self.execution.programs(), offer);
            }
            Message::OfferClosed(closed) => {
                self.bidding.on_closed(&mut self.context, author, &closed)
            }
            _ => {}
        }
    }

    /// Routes a direct message to the machine that it concerns.
    fn on_message(&mut self, from: PeerId, message: Verified<Message>) {
        let context = &mut self.context;
        match message.content {
            Message::Bid(bid) => self.jobs.on_bid(context, from, message.id, &bid),
            Message::NoBid(no_bid) => self.jobs.on_no_bid(from, &no_bid),
            Message::Probe(probe) => {
                let busy = self.execution.leases().busy();
                self.bidding
                    .on_probe(context, self.execution.programs(), from, &probe, &busy);
            }
            // The driver asks for its owner, and reads the reply itself.
            Message::ProbeReply(_) => {}
            // Provisional output decides nothing, so only the driver reads it.
            Message::Piece(_) => {}
            Message::Closing(closing) => self.bidding.on_closing(context, from, &closing),
            Message::Lease(lease) => {
                // The lease answers our bid, even if we decline it.
                let held = self.bidding.take_won(context, from, &lease.offer);
                let held = held.or_else(|| {
                    let leases = self.execution.leases();
                    let serves = |job: &JobId| leases.serves(job);
                    self.bidding.renew(
                        context,
                        self.execution.programs(),
                        from,
                        &lease,
                        &leases.busy(),
                        serves,
                    )
                });
                let id = LeaseId(message.id);
                let served = if held.is_none() && self.fleet.is_member(context, &from) {
                    self.execution.on_member_lease(context, from, id, lease)
                } else {
                    self.execution.on_lease(context, from, id, lease, held)
                };
                if let Some(job) = served {
                    self.bidding.on_served(context, &job);
                }
            }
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
            Message::Payment(payment) => {
                let open = context.config.settlement.open;
                context
                    .settlement
                    .on_statements(from, payment.statements, context.now, &open);
                self.jobs.on_payment(context, from);
            }
            Message::RelayBill(bill) => context.settlement.on_relay_bill(from, bill),
            Message::FleetJoin(join) => self.fleet.on_join(context, from, join),
            Message::FleetList(list) => self.fleet.on_list(context, from, list),
            // specs/offers.md §1: offers are only gossiped, so that every peer judges them alike.
            Message::JobSpec(_) | Message::Offer(_) | Message::OfferClosed(_) => {
                context.emit(Effect::Disconnect {
                    peer: from,
                    reason: "a gossip message sent directly",
                });
            }
        }
    }

    /// Makes sure that unacknowledged payments are sent again soon.
    fn retransmit_soon(&mut self) {
        let at = self.context.now + RETRANSMIT_AFTER;
        self.context.timers.set_sooner(Timer::Retransmit, at);
    }

    /// Resends unacknowledged payments, and re-arms the timer while any remain.
    fn retransmit(&mut self) {
        let mesh = &self.context.mesh;
        let settlement = &mut self.context.settlement;
        if settlement.retransmit(|peer| mesh.is_connected(peer)) {
            self.retransmit_soon();
        }
    }

    fn on_timer(&mut self, timer: Timer) {
        let context = &mut self.context;
        match timer {
            Timer::Offer(offer, of) => self.bidding.on_offer_timer(context, (offer, of)),
            Timer::AuctionCloses(job) => self.jobs.on_auction_closes(context, job),
            Timer::OfferAgain(job) => self.jobs.on_offer_again(context, job),
            Timer::Deadline(job) => self.jobs.on_deadline(context, job),
            Timer::Overdue(job) => self.jobs.on_overdue(context, job),
            Timer::RequesterGone(lease) => self.execution.on_requester_gone(context, lease),
            Timer::Flush(lease) => self.execution.flush(context, lease),
            Timer::Heartbeat => self.execution.heartbeat(context),
            Timer::Share => self.execution.start_runs(context),
            Timer::Retransmit => self.retransmit(),
            Timer::JoinFleet => self.fleet.on_join_overdue(context),
        }
    }
}
