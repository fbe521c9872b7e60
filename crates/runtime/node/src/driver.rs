//! The event loop: passes one input at a time to the protocol, and carries out its effects in
//! order.

mod assemble;
mod checks;
mod commands;
mod gossip;
mod mesh;
mod questions;

pub use assemble::{Handles, Opened, assemble};

use crate::{
    blobs::{FetchEnded, Holders},
    clock::Clock,
    compute::{
        Compute,
        misses::judges::{Arrival, Pending},
        native::{Saved, is_lent},
        preparer::Prepared,
        progress,
        results::loss::Loss,
        runner::Finished,
        runs::next_finished,
    },
    credit::payments::Payments,
    device::{Enforcer, RulesReply},
    disk::{Disk, Moment, Written},
    grants::{GrantFiles, removals::Removals},
    journal::Stored,
    measures::Measuring,
    services::{self, Services},
    views::{
        detail, event_log, job_log,
        owner_log::OwnerLog,
        why::{Observer, story},
    },
};
use commands::Commands;
use futures::future::BoxFuture;
use gossip::RawGossip;
use mesh::Mesh;
use pocketmesh_api::SetMode;
use pocketmesh_home::Home;
use pocketmesh_host::View;
use pocketmesh_io::{is_shortage, now};
use pocketmesh_ledger::record::Content;
use pocketmesh_network::{Event, Events};
use pocketmesh_protocol::{
    self as protocol, Command, Effect, Input, Item, Peer, Record, RecordId, Reply, compute,
    settlement::StoreId,
};
use pocketmesh_store::journal;
use pocketmesh_types::{Bytes, JobId, PeerId};
use pocketmesh_wire::{
    Key, Message, envelope,
    message::{NativeForget, Needs, ProbeReply},
};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How often the protocol is told the wall-clock time, and known peers are saved.
const HOUSEKEEPING: Duration = Duration::from_secs(15);
/// The first time for this comes soon, so that even a short run leaves known peers for the next
/// one.
const FIRST_SAVE: Duration = Duration::from_secs(2);

/// The channels on which events reach the loop.
pub struct EventSources {
    network: Events,
    /// `None` if the journal is damaged.
    journal: Option<journal::Events>,
    /// Why payments are stopped from the start on, if they are.
    damage: Option<String>,
    finished: mpsc::Receiver<Finished>,
    saved: mpsc::Receiver<Saved>,
    prepared: mpsc::Receiver<Prepared>,
    fetched: mpsc::Receiver<FetchEnded>,
    requests: mpsc::Receiver<Request>,
    services: mpsc::Receiver<pocketmesh_host::Request>,
}

/// Joins the protocol with the parts of the daemon that carry out its effects.
///
/// [`run`](Self::run) takes one event at a time: it passes an [`Input`] to [`Peer::handle`], and
/// each resulting [`Effect`] to the part that it concerns, in their order. An effect that takes
/// time, such as a fetch or an execution, runs on another task or thread and reports its end
/// through one of the [`EventSources`].
///
/// Each part owns its state. It may read the peer, but only the driver changes it: a part that has
/// news returns an input. No part decides anything about leases, results or credit.
pub struct Driver {
    home: Home,
    clock: Clock,
    peer: Peer,
    mesh: Mesh,
    disk: Disk,
    payments: Payments,
    compute: Compute,
    grants: GrantFiles,
    removals: Removals,
    services: Services,
    rules: Enforcer,
    observer: Observer,
    measuring: Measuring,
    owner_log: OwnerLog,
    commands: Commands,
    /// What the protocol is told next, about jobs whose deadlines have just passed.
    expiries: Vec<compute::Input>,
    stopping: bool,
}

/// A request of the control API, which the loop handles between two inputs.
///
/// A question only reads the driver. Each change that a request can make is a variant of its own.
pub enum Request {
    /// Reads the daemon's state.
    Question(Box<dyn FnOnce(&Driver) + Send>),
    /// Passes a command to the protocol: for a job, or for the fleet.
    Command {
        command: Command,
        reply: oneshot::Sender<Reply>,
        /// Whether it submits a job that may end at once, and whose caller waits for that.
        expects_result: bool,
    },
    /// Reports what the disk has lost of a finished job.
    Lost(JobId, Loss),
    /// Hands over the key that signs the list of this device's fleet.
    OwnFleet(Box<Key>),
    /// Checks the owner's rules, perhaps with a new mode.
    Rules {
        change: Option<SetMode>,
        reply: RulesReply,
    },
    /// Asks a neighbour whether it is there, and whether it would bid for a job.
    Probe {
        peer: PeerId,
        needs: Option<Needs>,
        reply: oneshot::Sender<ProbeReply>,
    },
    /// Stops the daemon.
    Stop,
}

/// Why the loop ended without being asked to.
#[derive(Debug, thiserror::Error)]
pub enum LoopError {
    #[error("the network stopped unexpectedly; start the daemon again")]
    Network,
    /// The disk was full, and has space again. Some writes were lost, so the state in memory is
    /// ahead of the one on disk. A restart reads the state on disk.
    #[error("the disk was full and has room again; start the daemon again")]
    DiskHasRoom,
}

impl Driver {
    /// Tells the protocol what it needs to go on where the last run has ended.
    async fn resume(&mut self, sources: &mut EventSources) -> Result<(), LoopError> {
        self.tell(Input::WallClock(now())).await;
        let measured = self.measuring.restore();
        self.tell(measured).await;
        self.report_losses().await;
        self.report_names().await;
        self.report_mesh().await;
        // This reads the grants, which the protocol needs before the first connection.
        self.check_device().await?;
        if let Some(reason) = sources.damage.take() {
            self.tell(Input::CreditFailed { reason }).await;
        }
        let effects = self.peer.resume(self.clock.now());
        self.perform(effects).await;
        self.services.custody().resume();
        self.tell(self.measuring.remembered()).await;
        Ok(())
    }

    /// Runs until `stop` completes, or until the control API stops the daemon. Tasks of others that
    /// are nearly done may delay the end.
    pub async fn run(
        &mut self,
        sources: &mut EventSources,
        mut stop: BoxFuture<'_, ()>,
    ) -> Result<(), LoopError> {
        self.resume(sources).await?;
        let mut housekeeping =
            tokio::time::interval_at(tokio::time::Instant::now() + FIRST_SAVE, HOUSEKEEPING);
        let mut news = tokio::time::interval(progress::EVERY);
        news.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut checked = self.clock.now();
        while !self.stopping || self.peer.stop_deadline().is_some() {
            if let Some(reason) = self.disk.take_failure() {
                self.commands.refuse_all(&reason);
                let failed = self.payments.on_journal_failure(reason);
                self.tell(failed).await;
            }
            while let Some(expiry) = self.expiries.pop() {
                self.tell(expiry).await;
            }
            // Before the next event, which may be the first request of a denied owner's new device.
            if self.removals.is_due() {
                self.follow_settings().await;
            }
            self.compute.native().follow_leases(&self.peer);
            let deadline = self.peer.next_deadline().map(|at| self.clock.at(at));
            let interval = self.rules.check_interval(&self.peer, self.home.config());
            let next_check = self.clock.at(checked + interval);
            let last_moment = self.peer.stop_deadline().map(|at| self.clock.at(at));
            let next_push = self.disk.push_due().map(|at| self.clock.at(at));
            tokio::select! {
                () = &mut stop, if !self.stopping => {
                    let effects = self.begin_stop();
                    self.perform(effects).await;
                }
                () = sleep_until(last_moment) => break,
                event = sources.network.recv() => {
                    self.on_network(event.ok_or(LoopError::Network)?).await;
                }
                event = next_of(&mut sources.journal), if !self.disk.is_journal_broken() => {
                    self.on_journal(event).await;
                }
                Some(runs) = next_finished(&mut sources.finished) => {
                    // The last checkpoint of a run counts only while the run exists.
                    while let Ok(saved) = sources.saved.try_recv() {
                        self.on_checkpoint(saved).await;
                    }
                    self.on_arrivals(runs.into_iter().map(|run| Arrival::Ran(run).into())).await?;
                }
                Some(saved) = sources.saved.recv() => self.on_checkpoint(saved).await,
                Some(prepared) = sources.prepared.recv() => self.on_prepared(prepared).await?,
                Some(ended) = sources.fetched.recv() => {
                    self.on_arrivals([Arrival::Fetched(ended).into()]).await?;
                }
                Some(request) = sources.requests.recv() => {
                    let effects = self.on_request(request);
                    self.perform(effects).await;
                }
                Some(request) = sources.services.recv() => {
                    let effects = self.on_service(request);
                    self.perform(effects).await;
                }
                () = sleep_until(next_push) => self.save_notes(),
                () = sleep_until(deadline) => self.tell(Input::DeadlineReached).await,
                () = tokio::time::sleep_until(next_check) => {
                    checked = self.clock.now();
                    self.check_device().await?;
                }
                () = self.rules.has_read() => {
                    let effects = self.enforce_rules();
                    self.perform(effects).await;
                    self.locate_all().await;
                    self.rules.answer();
                }
                _ = news.tick(), if self.compute.awaits_news() => self.spread_news(),
                _ = housekeeping.tick() => self.run_housekeeping().await,
            }
        }
        Ok(())
    }

    #[must_use]
    fn begin_stop(&mut self) -> Vec<Effect> {
        if std::mem::replace(&mut self.stopping, true) {
            return Vec::new();
        }
        let effects = self.handle(compute::Input::Stopping.into());
        if self.peer.stop_deadline().is_some() {
            tracing::info!("finishing tasks that are nearly done, before the daemon stops");
        }
        effects
    }

    /// Saves what is only counted in memory, before the daemon stops.
    pub fn save_counts(&mut self) {
        self.save_notes();
        self.disk.save_mark();
        self.disk.save_ages();
        self.rules.save_count();
        self.services.relay().save();
        self.measuring.save(&self.peer);
        self.grants
            .save_hours(&self.peer, self.compute.native().runner());
    }

    /// Passes an input to the protocol, and carries out the effects.
    async fn tell(&mut self, input: impl Into<Input>) {
        let effects = self.handle(input.into());
        self.perform(effects).await;
    }

    #[must_use]
    fn handle(&mut self, input: Input) -> Vec<Effect> {
        self.peer.handle(self.clock.now(), input)
    }

    async fn perform(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send {
                    to,
                    message,
                    attached,
                } => self.send(to, &message, attached),
                Effect::Publish {
                    message,
                    near,
                    depth,
                } => {
                    let auctions = &mut self.observer.auctions;
                    auctions.on_published(now(), self.peer.me(), near, &message);
                    self.mesh.publish(&message, near, depth).await;
                }
                Effect::Connect { peer, contacts } => self.mesh.connect(peer, contacts).await,
                Effect::Disconnect { peer, reason } => self.mesh.ban(peer, reason).await,
                Effect::ReportGossip { token, acceptance } => {
                    self.mesh.report_gossip(token, acceptance).await;
                }
                Effect::Fetch {
                    item,
                    len,
                    files_max,
                    from,
                    co_fetchers,
                    is_of_task,
                } => {
                    self.compute.on_fetch(item, &from, &self.peer);
                    let holders = Holders {
                        co_fetchers,
                        is_private: is_of_task,
                        ..from.into()
                    };
                    self.fetch(item, len, files_max, holders);
                }
                Effect::Compute(effect) => {
                    let _job = self.observer.log.span_of(&effect, &self.peer).entered();
                    self.observer.on_effect(&self.peer, &effect);
                    self.compute
                        .perform(effect, &self.peer, self.home.config(), &mut self.grants);
                }
                Effect::Service(effect) => self.services.perform(&effect, &self.peer),
                Effect::FormerMember { peer, reason } => {
                    tracing::info!(%peer, reason, "a device has lost its rights in the fleet");
                    self.services.custody().pause_jobs_of(peer);
                }
                Effect::Membership(effect) => {
                    if matches!(effect, protocol::membership::Effect::Members { .. }) {
                        self.removals.on_members_changed();
                    }
                    self.mesh.on_membership(effect);
                }
                Effect::Store { id, record } => self.store(id, record),
                Effect::Pay {
                    id,
                    receipts,
                    voucher,
                } => {
                    job_log::on_payment(&receipts);
                    let content = self.payments.seal(id, receipts, voucher);
                    self.store_credit(id, content);
                }
                Effect::StoreCredit { id, content } => {
                    self.payments.on_credit_record(&content);
                    self.store_credit(id, content);
                }
                Effect::AckPayment(ack) => {
                    let message = self.payments.acknowledgement(ack);
                    self.mesh
                        .send(ack.client, self.mesh.seal(&message, Vec::new()));
                }
                Effect::Reply { command, reply } => self.commands.reply(command, reply),
                Effect::Notify(event) => self.on_event(event),
            }
        }
        // A sync of their own would delay the next job, so notes wait for another record.
        let due = self.disk.push_due();
        if due.is_some_and(|due| due <= self.clock.now()) {
            self.save_notes();
        }
    }

    /// Passes the news of all stories to the journal, behind the records that wait for it.
    fn save_notes(&mut self) {
        // The last free space is for results and payments.
        if !self.disk.space().is_full() {
            let notes = self.compute.stories_mut().take_notes(|job, stored| {
                let job = self.peer.jobs().get(job);
                job.map(|job| story::news(&self.observer, job, stored))
                    .unwrap_or_default()
            });
            for (job, note) in notes {
                self.disk.append_note(job, note);
            }
        }
        self.disk.push_waiting();
    }

    /// Begins a fetch. `holders` is private if the item belongs to a single task.
    fn fetch(&mut self, item: Item, len: u64, files_max: u64, mut holders: Holders) {
        if !holders.is_private {
            // The files of a new lease may need the room of those of an earlier one.
            self.compute.review_blobs(&self.peer);
        }
        let blobs = &self.services.blobs;
        holders.job = job_log::awaiting(item, &self.peer);
        holders.may_be_folder = matches!(item, Item::Tree(_)) && self.peer.awaits_folder(&item);
        let is_of_member = holders.from.iter().any(|peer| self.peer.is_member(peer));
        if let Some(job) = self.peer.jobs().awaiting(item).next() {
            // A worker of ours has delivered. If there is no room, it is not to blame.
            holders.waits_for_room = true;
            if let Some(flows) = blobs.flows.of(&job) {
                flows.outputs.grow(len);
                holders.flow = flows.outputs.clone();
            }
        } else if let [requester] = holders.from[..]
            && !holders.is_private
        {
            holders.sharing = blobs.sharing(requester, is_of_member);
        }
        let is_of_borrower = holders
            .from
            .iter()
            .any(|peer| self.peer.consent().lends_to(peer));
        holders.is_private |= is_of_member || is_of_borrower;
        blobs.fetch(item, len, files_max, holders);
    }

    fn send(&mut self, to: PeerId, message: &Message, attached: Vec<Bytes>) {
        if self.peer.has_other_release(&to) && !message.kind().is_of_base() {
            return tracing::debug!(%to, "withheld a message from another release");
        }
        if matches!(message, Message::Claim(_) | Message::ReturnTasks(_)) {
            self.send_news(to);
        }
        self.observer.on_sent(&self.peer, to, message);
        let sealed = self.mesh.seal(message, attached);
        self.compute.on_sent(to, message, &sealed, &self.peer);
        self.mesh.send(to, sealed);
    }

    /// Tells requesters, and our own jobs, what their native tasks have written.
    fn spread_news(&mut self) {
        for requester in self.compute.gather_news(&self.peer) {
            self.send_news(requester);
        }
    }

    fn send_news(&mut self, requester: PeerId) {
        for news in self.compute.take_news_for(&requester) {
            self.send(requester, &news.into(), Vec::new());
        }
    }

    /// Asks a connected peer whether it works for others, if `earnings` has to know.
    fn ask_debtor(&mut self, debtor: PeerId) {
        if let Some(probe) = self.measuring.sellers.question(&self.peer, debtor) {
            self.send(debtor, &probe.into(), Vec::new());
        }
    }

    fn store(&mut self, id: RecordId, record: Record) {
        if let Some(record) = record.as_compute() {
            job_log::on_record(record);
            // Soon the job's runs are cancelled, and nothing shows that they lacked room.
            if let &compute::Record::Closed { job, .. } = record
                && let Some(why) = detail::why_expired(self.job_facts(), &job)
            {
                self.expiries.push(compute::Input::Expired { job, why });
            }
            match self.compute.on_record(record, self.peer.jobs()) {
                Ok(()) => {}
                Err(error) if is_shortage(&error) => {
                    tracing::warn!(%error, "failed to write results; they wait in memory");
                }
                Err(error) => {
                    tracing::error!(%error, "failed to write results; a restart restores them");
                    self.disk.require_restart();
                }
            }
            self.payments.on_record(record);
        }
        let moment = Moment::new(self.clock.now(), &self.peer, self.compute.results());
        self.disk.append_record(id, record, moment);
    }

    fn store_credit(&mut self, id: StoreId, content: Content) {
        let moment = Moment::new(self.clock.now(), &self.peer, self.compute.results());
        self.disk.append_credit(id, content, moment);
    }

    fn on_event(&mut self, event: protocol::Event) {
        match event {
            protocol::Event::Credit(event) => self.payments.on_event(event),
            protocol::Event::Compute(event) => {
                let _job = self.observer.log.on_event(&event, &self.peer).entered();
                self.compute.on_event(&event, &self.peer);
                self.observer.on_event(&self.peer, &event);
                self.owner_log.on_event(&event, &self.peer);
                event_log::log(&event);
            }
        }
    }

    async fn on_network(&mut self, event: Event) {
        if let Some(input) = self.services.on_network(&event, self.home.config()) {
            self.tell(input).await;
        }
        match event {
            Event::Connected {
                peer,
                prefix,
                route,
                protocols,
                address,
                round_trip: time,
            } => {
                let is_compatible = services::is_compatible(&protocols);
                self.tell(Input::PeerConnected {
                    peer,
                    prefix,
                    route,
                    is_compatible,
                })
                .await;
                self.tell(Input::RoundTrip { peer, time }).await;
                self.locate(peer, &address).await;
                self.owner_log.on_connected(&self.peer);
            }
            Event::Disconnected { peer } => self.tell(Input::PeerDisconnected { peer }).await,
            Event::Message { from, bytes } => self.on_message(from, bytes).await,
            Event::Gossip {
                token,
                source,
                depth,
                bytes,
            } => {
                let raw = RawGossip {
                    source,
                    depth,
                    bytes: &bytes,
                };
                let now = self.clock.now();
                if let Some(heard) = self.mesh.on_gossip(token, raw, &self.peer, now).await {
                    if let Input::GossipHeard { message, .. } = &heard {
                        let log = &mut self.observer.log;
                        log.on_message("heard", source, &message.content, &self.peer);
                    }
                    self.tell(heard).await;
                }
            }
            Event::Stream {
                peer,
                protocol,
                stream,
            } => {
                let _stream =
                    tracing::debug_span!("stream", protocol, peer = %peer.short()).entered();
                if let Some(for_folders) = self.services.accept(protocol, peer, stream) {
                    self.compute.native().accept(for_folders, &self.peer);
                }
            }
            Event::Knock { peer, pass, reply } => {
                let knock = self.mesh.on_knock(peer, pass, reply);
                self.tell(Input::WallClock(now())).await;
                self.tell(knock).await;
            }
            Event::Learned { peer, via } => {
                tracing::info!(%peer, ?via, "learned of a peer");
                self.observer.found.add(peer, via);
            }
            Event::Double => self.tell(Input::DuplicateIdentity).await,
            Event::Listings => self.on_listings().await,
            Event::Reachability => {
                // The device may have left its Wi-Fi.
                self.rules.read(self.home.config());
                self.report_mesh().await;
            }
            // The rest concerns at most a service.
            _ => {}
        }
    }

    async fn on_message(&mut self, from: PeerId, bytes: Vec<u8>) {
        // Its bytes may mean something else to the sender, so no fault in them is held against it.
        if self.peer.has_other_release(&from) && !envelope::is_of_base(&bytes) {
            return tracing::debug!(%from, "dropped a message of another release");
        }
        match gossip::open_direct(from, &bytes) {
            Ok(message) => {
                let signatures = gossip::further_signatures(&message.content);
                self.observer
                    .on_received(&self.peer, from, &message.content);
                match &message.content {
                    Message::Payment(_) => self.ask_debtor(from),
                    Message::ProbeReply(reply) => self.measuring.sellers.on_reply(from, reply),
                    _ => {}
                }
                self.compute.on_received(from, &message, bytes, &self.peer);
                if let Message::NativeForget(NativeForget { is_answer: false }) = message.content {
                    self.send(from, &NativeForget { is_answer: true }.into(), Vec::new());
                }
                self.tell(Input::MessageReceived { from, message }).await;
                self.compute.on_handled();
                let done = self.peer.done_with(&from);
                self.mesh.network().record_work(from, signatures, done);
            }
            Err(error) => self.mesh.ban(from, gossip::fault_of(&error)).await,
        }
    }

    async fn on_journal(&mut self, event: Option<journal::Event>) {
        match self.disk.on_journal(event) {
            Written::Entries(entries) => {
                for stored in entries {
                    let input = match stored {
                        Stored::Record(record) => Input::Stored { record },
                        Stored::Credit(id) => self
                            .payments
                            .on_stored(id, self.peer.settlement().accounts()),
                    };
                    if let Input::Paid { payment, .. } = &input {
                        self.compute.stories_mut().on_paid(payment);
                    }
                    self.tell(input).await;
                }
            }
            Written::Checkpoint(mut dropped) => {
                // Most of them have left the memory before, and only their files remain.
                dropped.retain(|job| self.peer.forget(job) || self.peer.jobs().get(job).is_none());
                self.compute.forget(dropped);
            }
            Written::Nothing => {}
        }
    }

    async fn on_checkpoint(&mut self, saved: Saved) {
        let input = self.compute.on_checkpoint(saved, &self.peer);
        self.tell(input).await;
    }

    async fn on_finished(&mut self, finished: Vec<Finished>) -> Result<(), LoopError> {
        self.compute.gather_last_news(&self.peer);
        if finished.iter().any(|end| self.compute.may_lack_room(end)) {
            self.check_room().await?;
        }
        let mut runs = Vec::with_capacity(finished.len());
        for (run, result) in finished {
            if let Some(end) = self.compute.on_finished((run, result), &self.peer) {
                if let Ok(executed) = &end {
                    self.observer
                        .on_executed(&self.peer, run, &executed.outcome);
                    // A native task burns no fuel, and lent time has a count of its own.
                    if self.peer.is_for_stranger(run) && !is_lent(&self.peer, run) {
                        self.measuring
                            .on_executed(executed.took, executed.outcome.fuel);
                    }
                }
                runs.push((run, end));
            }
        }
        self.tell(compute::Input::ExecutionsFinished(runs)).await;
        Ok(())
    }

    async fn on_prepared(&mut self, prepared: Prepared) -> Result<(), LoopError> {
        if let Prepared::Judged(pending) = prepared {
            return self.on_arrivals([pending]).await;
        }
        if let Some(input) = self.compute.on_prepared(prepared) {
            self.tell(input).await;
        }
        Ok(())
    }

    /// Passes the ends of runs and fetches on, once their lookups are judged.
    async fn on_arrivals(
        &mut self,
        arrivals: impl IntoIterator<Item = Pending>,
    ) -> Result<(), LoopError> {
        let mut finished = Vec::new();
        for pending in arrivals {
            let Some(pending) = self.compute.judge(pending, &self.peer) else {
                continue;
            };
            for missed in pending.inputs(self.peer.jobs()) {
                self.tell(missed).await;
            }
            match pending.arrival {
                Arrival::Fetched(ended) => self.on_fetched(ended).await,
                Arrival::Ran(run) => finished.push(run),
            }
        }
        if !finished.is_empty() {
            self.on_finished(finished).await?;
        }
        Ok(())
    }

    async fn on_fetched(&mut self, ended: FetchEnded) {
        let FetchEnded { item, found, .. } = ended;
        if let Some(hold) = &ended.hold {
            self.compute.on_fetched(item, hold, &self.peer);
        }
        if ended.lacks_room {
            self.tell(Input::NoRoom(item)).await;
        }
        if let Item::Tree(tree) = item
            && let Some(measured) = self.compute.measure_files(tree)
        {
            self.tell(measured).await;
        }
        self.tell(Input::Fetched { item, found }).await;
    }

    /// Handles a request. The caller has to carry out the returned effects.
    fn on_request(&mut self, request: Request) -> Vec<Effect> {
        match request {
            Request::Question(ask) => {
                ask(self);
                Vec::new()
            }
            Request::Command {
                command,
                reply,
                expects_result,
            } => {
                // On a busy device, a client that submits one job after another would lose time.
                let is_soon = expects_result && self.peer.jobs().own_runs() == 0;
                self.disk.expect_result(is_soon);
                // A command may hold a time of the wall clock, which may just have been set.
                let mut effects = self.handle(Input::WallClock(now()));
                let input = self.commands.open(command, Some(reply));
                effects.extend(self.handle(input));
                effects
            }
            Request::Lost(job, loss) => self.handle(loss.input(job).into()),
            Request::OwnFleet(key) => {
                self.peer.own_fleet(*key);
                Vec::new()
            }
            Request::Rules { change, reply } => {
                self.rules.on_request(change, reply);
                let mut effects = self.reload_settings();
                self.rules.read(self.home.config());
                effects.extend(self.enforce_rules());
                effects
            }
            Request::Probe { peer, needs, reply } => {
                // A denied peer does not learn which program a job has.
                let needs = needs.filter(|_| !self.peer.denied().contains(&peer));
                let probe = self.observer.probes.open(peer, needs, reply);
                self.send(peer, &probe.into(), Vec::new());
                Vec::new()
            }
            Request::Stop => self.begin_stop(),
        }
    }

    /// The same for a request of a service.
    fn on_service(&mut self, request: pocketmesh_host::Request) -> Vec<Effect> {
        match request {
            pocketmesh_host::Request::Question(ask) => {
                ask(View {
                    peer: &self.peer,
                    config: self.config(),
                    space: self.disk.space(),
                    is_offline: self.rules.device().verdict().is_offline,
                    background_pause: self.rules.device().background_pause(),
                });
                Vec::new()
            }
            pocketmesh_host::Request::Input(input) => self.handle(*input),
            pocketmesh_host::Request::Wake => {
                self.rules.stay_online();
                self.enforce_rules()
            }
        }
    }
}

async fn next_of(events: &mut Option<journal::Events>) -> Option<journal::Event> {
    match events {
        Some(events) => events.recv().await,
        None => std::future::pending().await,
    }
}

async fn sleep_until(deadline: Option<tokio::time::Instant>) {
    match deadline {
        // tokio would round this up to its next millisecond, which delays every bid.
        Some(at) if at <= tokio::time::Instant::now() => {}
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}
