//! [`Peer`] joins the services of this crate and the machines that they have in common: it routes
//! each input to those that it concerns, and collects their effects.
//!
//! The machines do not know each other. Whatever one of them has to tell another passes through
//! this file, or through one of the machines that [`Context`] lends to all others.

mod views;

use crate::{
    admission::Admission,
    clocks::Clocks,
    compute, consent,
    context::{Config, Context},
    duplicate_identity::DuplicateIdentity,
    effect::{Effect, Reply},
    fleet::{self, Fleet},
    input::{Command, CommandId, Input},
    membership::{self, Membership, Papers},
    record::{Owner, Record, RecordId},
    services::{Services, own::is_own, sites, storage, studies},
    settlement::{Refusal, StoreId},
    timers::Timer,
};
use alloc::{
    collections::BTreeSet,
    string::{String, ToString},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_ledger::record::{Content, Payment};
use pocketmesh_types::{Acceptance, Bytes, Hash, Instant, JobId, PeerId, Prefix, Route};
use pocketmesh_wire::{Key, Message, Verified, message::Bill};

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
/// verifies messages: the driver signs outgoing ones, and hands in only verified ones. It signs
/// and checks only the list of its [`Fleet`], and the statements of its [`Membership`]. A message
/// from another peer can neither make it panic nor corrupt its state.
#[derive(Debug)]
pub struct Peer {
    context: Context,
    clocks: Clocks,
    duplicate_identity: DuplicateIdentity,
    fleet: Fleet,
    /// `None` in an open mesh.
    membership: Option<Membership>,
    compute: compute::State,
    services: Services,
}

impl Peer {
    /// Creates a peer that has just started and knows nobody.
    pub fn new(config: Config) -> Self {
        Self {
            context: Context::new(config),
            clocks: Clocks::default(),
            duplicate_identity: DuplicateIdentity::default(),
            fleet: Fleet::default(),
            membership: None,
            compute: compute::State::default(),
            services: Services::default(),
        }
    }

    /// Replays one record from the journal. Call this for all records in their order, before the
    /// first input.
    pub fn restore(&mut self, record: impl Into<Record>) {
        match record.into() {
            Record::Fleet(record) => self.fleet.restore(record),
            Record::Storage(record) => self.services.storage.restore(record),
            Record::Sites(record) => self.services.sites.restore(record),
            Record::Studies(record) => self.services.studies.restore(record),
            Record::Compute(record) => self.compute.restore(&mut self.context, record),
            Record::Membership(record) => {
                Membership::of(&mut self.membership, record.mesh).restore(record.statements);
            }
        }
    }

    /// Hands over what the data folder has for a closed mesh. Call this once, after the records.
    pub fn enter_mesh(&mut self, papers: Papers) {
        if let Some(pass) = &papers.pass {
            Membership::of(&mut self.membership, pass.mesh);
        }
        if let Some(membership) = &mut self.membership {
            membership.set_papers(papers);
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
        let seen = compute::Record::Reputation {
            windows: reputation.batch_counts(),
            peers: reputation.remembered(),
        };
        (self.context.settlement.checkpoint(jobs), seen.into())
    }

    /// What remains of an older record in a checkpoint that keeps `jobs`. `None` if nothing does.
    pub fn carried(&self, record: Record, jobs: &BTreeSet<JobId>) -> Option<Record> {
        match record {
            Record::Fleet(record) => self.fleet.keeps(&record).then(|| record.into()),
            Record::Storage(record) => self.services.storage.keeps(&record).then(|| record.into()),
            Record::Sites(record) => self.services.sites.keeps(&record).then(|| record.into()),
            Record::Studies(record) => self.services.studies.keeps(&record).then(|| record.into()),
            Record::Compute(record) => {
                let carried = self.jobs().carried(record, jobs, &self.context.settlement);
                carried.map(Record::Compute)
            }
            Record::Membership(record) => self.membership.as_ref()?.carried(record).map(Into::into),
        }
    }

    /// Forgets a finished job. Returns whether it did.
    pub fn forget(&mut self, job: &JobId) -> bool {
        self.compute.forget(&mut self.context, job)
    }

    /// Continues the restored jobs after a restart.
    #[must_use]
    pub fn resume(&mut self, now: Instant) -> Vec<Effect> {
        self.context.now = now;
        self.context.settlement.on_resumed();
        self.in_closed_mesh(Membership::resume);
        self.compute.resume(&mut self.context);
        self.context.take_effects()
    }

    /// Handles one input, then all timers that are due. Returns the effects, which the driver must
    /// carry out in this order.
    #[must_use]
    pub fn handle(&mut self, now: Instant, input: Input) -> Vec<Effect> {
        // Time never goes back for the machines, even if it does for the driver.
        self.context.now = self.context.now.max(now);
        self.context.measures.advance(self.context.now);
        match input {
            Input::PeerConnected {
                peer,
                prefix,
                route,
                is_compatible,
            } => self.on_connected(peer, prefix, route, is_compatible),
            Input::RoundTrip { peer, time } => self.context.mesh.on_round_trip(&peer, time),
            Input::Transferred(data) => self.context.mesh.on_transferred(self.context.now, data),
            Input::Uploading(job, it) => self.context.mesh.on_uploading(self.context.now, job, it),
            Input::PeerDisconnected { peer } => self.on_disconnected(peer),
            Input::MessageReceived { from, message } => self.on_message(from, message),
            Input::GossipHeard {
                token,
                depth,
                message,
            } => self.on_gossip(token, depth, message),
            Input::Fetched { item, found } => {
                self.compute.on_fetched(&mut self.context, item, found)
            }
            Input::Mesh { peers, contacts } => self.on_mesh(peers, contacts),
            Input::DuplicateIdentity => self.duplicate_identity.notice(self.context.now),
            Input::NoRoom(item) => self.compute.on_no_room(&mut self.context, item),
            Input::Sent { peer, bytes } => self.context.reputation.sent(peer, bytes),
            Input::Stored { record } => self.on_stored(record),
            Input::Paid { id, payment } => self.on_paid(id, payment),
            Input::CreditStored { id } => self.on_credit_stored(id),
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
            Input::ShortPause(longest) => {
                self.context.capacity.set_short_pause(longest);
                self.compute.on_device_changed(&mut self.context);
            }
            Input::TaskTime(longest) => self.context.capacity.set_task_time(longest),
            Input::TermsChanged(terms) => self.reconfigure(|it| it.set_terms(terms)),
            Input::AdmissionChanged(admission) => self.on_admission_changed(admission),
            Input::ConsentChanged(named) => self.reconfigure(|it| it.consent.set_named(named)),
            Input::GrantsChanged(grants) => self.reconfigure(|it| it.consent.set_grants(grants)),
            Input::EquipmentChanged(new) => self.reconfigure(|it| it.capacity.set_equipment(new)),
            Input::PauseReason(reason) => self.context.capacity.set_pause_reason(reason),
            Input::DiskFull(is_full) => self.on_disk_full(is_full),
            Input::WallClock(wall) => {
                self.context.set_wall_clock(wall);
                self.fleet.on_wall_clock(&mut self.context);
                self.in_closed_mesh(Membership::on_wall_clock);
            }
            Input::Command { id, command } => self.on_command(id, command),
            Input::DeadlineReached => {}
            Input::Compute(input) => self.compute.handle(&mut self.context, input),
            Input::Relay(input) => self.services.relay.handle(&mut self.context, input),
            Input::Storage(input) => self.on_storage(input),
            Input::Sites(input) => self.on_sites(input),
            Input::Studies(input) => self.on_studies(input),
            Input::Deliveries(input) => self.services.deliveries.handle(&mut self.context, input),
            Input::Exit(input) => self.services.exit.handle(&mut self.context, input),
            Input::Measures(input) => self.context.measures.handle(input),
            Input::Membership(input) => {
                self.in_closed_mesh(|it, context| it.handle(context, input))
            }
        }
        if self.fleet.take_change() {
            self.on_fleet_changed();
        }
        while let Some(timer) = self.context.timers.pop_due(self.context.now) {
            self.on_timer(timer);
        }
        self.compute.use_free_capacity(&mut self.context);
        self.context.take_effects()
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
        self.compute
            .gate()
            .judge_unverified(&self.context, depth, (author, id), content)
    }

    /// Whether an offer is out of date by our clock, although its author is connected. Then one of
    /// the two clocks is wrong, and both owners should learn of it.
    pub fn contradicts_clock(&self, author: &PeerId, content: &Message) -> bool {
        compute::contradicts_clock(&self.context, author, content)
    }

    /// This device runs another number of tasks for others.
    fn on_device_changed(&mut self) {
        // Members hear it first. Otherwise they would hire us again after we give up their leases.
        self.fleet.on_device_changed(&mut self.context);
        consent::review(&mut self.context, &self.fleet);
        self.compute.on_device_changed(&mut self.context);
    }

    /// The members of the fleet may have changed, or what they can do.
    fn on_fleet_changed(&mut self) {
        let workers = self.fleet.workers(&self.context);
        self.context.mesh.set_members(workers);
        self.review_consent();
        self.review_denied();
    }

    /// Changes what this device offers, or to whom.
    fn reconfigure(&mut self, change: impl FnOnce(&mut Context)) {
        change(&mut self.context);
        self.review_consent();
    }

    fn review_consent(&mut self) {
        // Peers hear it first. Otherwise they would hire us again after we give up their leases.
        consent::review(&mut self.context, &self.fleet);
        let is_member = |context: &Context, peer: &PeerId| self.fleet.is_member(context, peer);
        self.compute
            .on_relations_changed(&mut self.context, is_member);
    }

    /// Lets the machine of a closed mesh act, if this peer is in one.
    fn in_closed_mesh(&mut self, act: impl FnOnce(&mut Membership, &mut Context)) {
        if let Some(membership) = &mut self.membership {
            act(membership, &mut self.context);
            if membership.take_change() {
                let removed = removed_by(membership, self.context.config.me);
                self.fleet.set_removed(&mut self.context, removed);
                // The fleet comes first: a denial would keep what a member has delivered unchecked.
                if self.fleet.take_change() {
                    self.on_fleet_changed();
                }
                self.review_denied();
                self.review_giving();
            }
        }
    }

    /// In a mesh whose members give to each other, a device does so until its owner sets a price.
    fn review_giving(&mut self) {
        let mut membership = self.membership.iter();
        let has_gifts = membership.any(|it| it.member_list().has_gifts());
        let is_giving = has_gifts && self.context.admission.has_no_price;
        self.context.settlement.set_giving(is_giving);
    }

    /// The driver reports the mesh at regular times, which paces the contacts that measure uptime.
    fn on_mesh(&mut self, peers: usize, contacts: Vec<Bytes>) {
        self.context.mesh.on_report(peers, contacts);
        if let Some(peer) = self.context.measures.next_contact() {
            self.context.emit(Effect::Connect {
                peer,
                contacts: Vec::new(),
            });
        }
    }

    fn on_storage(&mut self, input: storage::Input) {
        let storage = &mut self.services.storage;
        storage.handle(&mut self.context, &self.fleet, input);
    }

    fn on_sites(&mut self, input: sites::Input) {
        let sites = &mut self.services.sites;
        sites.handle(&mut self.context, &self.fleet, input);
    }

    fn on_studies(&mut self, input: studies::Input) {
        let studies = &mut self.services.studies;
        if let Some(round) = studies.handle(&mut self.context, &self.fleet, input) {
            self.services.deliveries.handle(&mut self.context, round);
        }
    }

    fn on_stored(&mut self, record: RecordId) {
        match record.owner() {
            Owner::Fleet => self.fleet.on_stored(&mut self.context, record),
            Owner::Storage => self.services.storage.on_stored(&mut self.context, record),
            Owner::Sites => self.services.sites.on_stored(&mut self.context, record),
            Owner::Studies => self.services.studies.on_stored(&mut self.context, record),
            Owner::Compute => self.compute.on_stored(&mut self.context, record),
            Owner::Membership => self.in_closed_mesh(|it, context| it.on_stored(context, record)),
        }
    }

    fn on_credit_stored(&mut self, id: StoreId) {
        for paid in self.context.settlement.on_stored(id) {
            self.services.on_paid(&mut self.context, paid);
        }
        self.compute.on_credit_stored(&mut self.context);
    }

    fn on_credit_failed(&mut self, reason: String) {
        self.context.settlement.on_journal_failed(reason);
        self.context.capacity.on_credit_failed();
        self.on_device_changed();
    }

    fn on_admission_changed(&mut self, admission: Admission) {
        let projects = admission.supported().map(|it| it.project).collect();
        let mesh = &self.context.mesh;
        let settlement = &mut self.context.settlement;
        settlement.set_projects(projects, |peer| mesh.is_connected(peer));
        self.context.admission = admission;
        self.compute.on_admission_changed(&mut self.context);
        self.review_denied();
        self.review_giving();
    }

    /// Applies the deny list to all peers outside the fleet, and adds those that a closed mesh has
    /// removed. specs/protocol/admission.md.
    fn review_denied(&mut self) {
        let mut denied = self.context.admission.deny.requesters.clone();
        denied.retain(|&peer| !is_own(&self.context, &self.fleet, peer));
        let barred = self.membership.iter().flat_map(|it| it.members().barred());
        denied.extend(barred.filter(|peer| *peer != self.context.config.me));
        if denied != self.context.denied {
            self.context.denied = denied;
            self.compute.on_denied_changed(&mut self.context);
            self.services.on_denied_changed(&mut self.context);
            self.review_consent();
        }
    }

    /// The disk has become full, or has room again.
    fn on_disk_full(&mut self, is_full: bool) {
        self.context.capacity.set_disk_full(is_full);
        self.on_device_changed();
        if !is_full {
            self.compute.on_disk_room(&mut self.context);
        }
    }

    fn on_command(&mut self, id: CommandId, command: Command) {
        let context = &mut self.context;
        match command {
            Command::Compute(command) => self.compute.on_command(context, id, command),
            Command::Fleet(command) => self.fleet.on_command(context, id, command),
            Command::Membership(_) if self.membership.is_none() => {
                context.reply(id, Reply::Refused(membership::Refusal::Open.to_string()));
            }
            Command::Membership(command) => {
                self.in_closed_mesh(|it, context| it.on_command(context, id, command));
            }
        }
    }

    fn on_connected(
        &mut self,
        peer: PeerId,
        prefix: Option<Prefix>,
        route: Route,
        is_compatible: bool,
    ) {
        self.context
            .mesh
            .on_connected(peer, prefix, route, is_compatible);
        self.in_closed_mesh(|it, context| it.on_connected(context, peer));
        self.context.measures.on_connected(peer);
        if self.context.settlement.on_connected(peer) {
            self.retransmit_soon();
        }
        if is_compatible {
            self.compute.on_connected(&mut self.context, peer);
        }
        self.fleet.on_connected(&mut self.context, peer);
        self.services.storage.on_connected(&mut self.context, peer);
        self.services.sites.on_connected(&mut self.context, peer);
        self.services.exit.on_connected(&mut self.context, peer);
        self.services
            .deliveries
            .on_connected(&mut self.context, peer);
        if self.context.consent.trusts(&peer) || self.context.consent.lends_to(&peer) {
            self.review_consent();
        }
    }

    fn on_disconnected(&mut self, peer: PeerId) {
        self.context.mesh.on_disconnected(&peer);
        self.context.measures.on_disconnected(peer);
        self.context.consent.on_disconnected(&peer);
        self.context.settlement.on_disconnected(peer);
        self.services.on_disconnected(&mut self.context, peer);
        self.clocks.forget(&peer);
        self.compute.on_disconnected(&mut self.context, peer);
        self.fleet.on_disconnected(&peer);
        self.in_closed_mesh(|it, context| it.on_disconnected(context, peer));
    }

    fn on_gossip(&mut self, token: u64, depth: u8, message: Verified<Message>) {
        let context = &mut self.context;
        self.clocks.hear(context, &message);
        if message.signer == context.config.me {
            self.duplicate_identity.hear(context, &message);
        }
        self.compute.on_gossip(context, token, depth, message);
    }

    /// Routes a direct message to the machine that it concerns. Most kinds are about computing.
    fn on_message(&mut self, from: PeerId, message: Verified<Message>) {
        let context = &mut self.context;
        match message.content {
            Message::Payment(payment) => {
                let open = context.config.settlement.open;
                context
                    .settlement
                    .on_statements(from, payment.statements, context.now, &open);
                if context.settlement.is_behind(&from) {
                    self.services.forfeit_rent(context, from);
                }
                self.compute.on_payment(context, from);
            }
            Message::Gift(notice) => context.settlement.on_gift(from, notice),
            Message::DebtLimits(notice) => context.settlement.on_debt_limits(from, notice),
            Message::Bill(Bill(usage)) => self.services.on_bill(context, from, &usage),
            Message::FleetJoin(join) => self.fleet.on_join(context, from, join),
            Message::FleetList(list) => self.fleet.on_list(context, from, list),
            sent @ (Message::MeshDigest(_)
            | Message::MeshStatements(_)
            | Message::MeshSightings(_)) => {
                self.in_closed_mesh(|it, context| it.on_message(context, from, sent));
            }
            Message::NativeConsent(consent) => {
                let is_given = consent.is_given && self.fleet.is_member(context, &from);
                if context.consent.on_message(from, is_given) {
                    self.on_fleet_changed();
                }
            }
            Message::NativeOffer(offer) => {
                if context.mesh.is_connected(&from) {
                    context.consent.on_offer(from, offer);
                }
                if context.consent.trusts(&from) || context.consent.is_given_by(&from) {
                    self.review_consent();
                }
            }
            _ => {
                let is_member = self.fleet.is_member(context, &from);
                self.compute.on_message(context, from, is_member, message);
            }
        }
    }

    /// A payment is on disk, and leaves now.
    fn on_paid(&mut self, id: StoreId, payment: Payment) {
        let payee = self.context.settlement.on_paid(id, payment);
        // A worker leaves when it has no tasks, also if its results still await their checks, and
        // it does not come back for its pay.
        if let Some(peer) = payee.filter(|it| !self.context.mesh.is_connected(it)) {
            let contacts = Vec::new();
            self.context.emit(Effect::Connect { peer, contacts });
        }
        self.retransmit_soon();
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
            Timer::Compute(timer) => self.compute.on_timer(context, timer),
            Timer::Retransmit => self.retransmit(),
            Timer::Fleet(fleet::Timer::Join) => self.fleet.on_join_overdue(context),
            Timer::Storage(timer) => self.services.storage.on_timer(context, timer),
            Timer::Sites(timer) => self.services.sites.on_timer(context, timer),
            Timer::UnpaidLots => self.services.deliveries.on_timer(context),
        }
    }
}

/// What the fleet of the device `me` has to know of a closed mesh.
fn removed_by(membership: &Membership, me: PeerId) -> fleet::Removed {
    let mut all = BTreeSet::from_iter(membership.members().barred());
    all.remove(&me);
    let mut stolen = all.clone();
    stolen.retain(|peer| membership.member_list().is_stolen(peer));
    fleet::Removed { all, stolen }
}
