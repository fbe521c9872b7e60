//! The event loop: passes one input at a time to the protocol, and carries out its effects in
//! order.

mod assemble;
mod checkpoint;
mod disk;
mod gossip;
mod inputs;
mod mesh;
mod payment_log;
mod payments;
mod prove;
mod records;
mod reduce;
mod requests;
mod rules;
mod runs;

pub use assemble::{Opened, assemble};
pub use requests::Request;

use crate::{
    blobs::{Exchange, FetchEnded, Holders, access::bytes_announced},
    clock::{Clock, wall},
    compute::{
        parts::{self, InputReader, InputsRead},
        pins,
        proofs::{Claims, ProofStore},
        provisional::{PieceSender, Transcripts},
        results::Results,
        runner::{Finished, TaskRunner},
    },
    device::{Device, settings::Settings},
    disk::{
        housekeeping::Housekeeper,
        journal::{Appender, HighWaterMark, Stored, condense::Forgotten},
        peers,
        space::DiskMonitor,
    },
    home::Home,
    services::chain,
    views::{
        job_notes::{NotesTable, describe},
        owner_log::OwnerLog,
        why::Observer,
    },
};
use futures::future::BoxFuture;
use gossip::{GossipFilter, PendingGossip, RawGossip};
use payment_log::PaymentLog;
use pocketmesh_blobs::Store;
use pocketmesh_network::{DisconnectReason, Event, Events, Handle};
use pocketmesh_protocol::{
    self as protocol, Command, CommandId, Effect, Gathered, Input, Peer, Reply, RunId,
    compute::{self, Event as PeerEvent},
};
use pocketmesh_sandbox::Executor;
use pocketmesh_store::{Index, journal};
use pocketmesh_types::{Bytes, JobId, OfferId, PeerId};
use pocketmesh_wire::{Envelope, Key, Message, OpenError};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::{mpsc, oneshot, watch};

/// How often the protocol is told the wall-clock time, and known peers are saved.
const HOUSEKEEPING: Duration = Duration::from_secs(15);
/// The first time for this comes soon, so that even a short run leaves known peers for the next
/// one.
const FIRST_SAVE: Duration = Duration::from_secs(2);
/// Task inputs that were read and wait for the loop. Beyond this number, reading waits.
const PARTS_MAX: usize = 64;
/// Requests of the control API that wait for the loop.
const REQUESTS_MAX: usize = 256;

/// Inputs that were read for a job of ours.
type PartsRead = (JobId, InputsRead);

/// Outputs that were gathered for the reduction of this job, or why that failed.
type OutputsGathered = (JobId, Result<Gathered, String>);

/// The channels on which events reach the loop.
pub struct EventSources {
    network: Events,
    /// `None` if the journal is damaged.
    journal: Option<journal::Events>,
    finished: mpsc::Receiver<Finished>,
    fetched: mpsc::Receiver<FetchEnded>,
    parts: mpsc::Receiver<PartsRead>,
    requests: mpsc::Receiver<Request>,
    gathered: mpsc::Receiver<OutputsGathered>,
}

/// The state of the daemon, and everything with which it carries out effects.
///
/// Only the event loop changes it. [`run`](Self::run) takes one event at a time: it passes an
/// [`Input`] to [`Peer::handle`] and carries out the resulting [`Effect`]s in their order. An
/// effect that takes time, such as a fetch or an execution, runs on another task or thread and
/// reports its end through one of the [`EventSources`].
///
/// The driver never decides anything about leases, results or credit. What it does decide is local:
/// when the disk is full, what is logged, and what the owner is shown.
pub struct Driver {
    pub home: Home,
    pub peer: Peer,
    key: Arc<Key>,
    pub clock: Clock,
    pub network: Handle,
    pub store: Store,
    pub exchange: Exchange,
    /// Reads the task inputs of our jobs.
    input_reader: InputReader,
    /// Reports task inputs that were read.
    parts: mpsc::Sender<PartsRead>,
    runner: TaskRunner,
    pub transcripts: Transcripts,
    piece_sender: Arc<PieceSender>,
    own_runs: BTreeMap<RunId, runs::OwnRun>,
    /// Checks programs. The executor of `runner` may be another one.
    pub executor: Arc<dyn Executor>,
    pub journal: Appender,
    /// The journal's position, as the next start will compare it.
    pub high_water_mark: HighWaterMark,
    /// Jobs that the journal's checkpoints have dropped.
    forgotten: Forgotten,
    /// Payments on their way to the disk, and warnings about payments.
    pub payment_log: PaymentLog,
    /// `None` in a daemon that knows no chain.
    chain: Option<chain::Inbox>,
    /// The free space on the disk.
    pub space: DiskMonitor,
    housekeeper: Housekeeper,
    pub device: Device,
    settings: Settings,
    /// Requests that wait for the sensors.
    rules_replies: Vec<rules::RulesReply>,
    /// Why payments are stopped from the start on, if they are.
    damage: Option<String>,
    index: Arc<Index>,
    /// Results, final and held.
    pub results: Results,
    /// Claims that may still be refuted.
    claims: Claims,
    proof_store: ProofStore,
    /// Notes on our jobs.
    pub job_notes: NotesTable,
    owner_log: OwnerLog,
    pub observer: Observer,
    /// Commands whose reply somebody waits for.
    replies: BTreeMap<CommandId, oneshot::Sender<Reply>>,
    /// Reports outputs that were gathered for reductions.
    gathered: mpsc::Sender<OutputsGathered>,
    /// Counts the ends of jobs and of their tasks, for everybody who waits for one.
    pub ends: watch::Sender<u64>,
    /// Limits the signature checks that each neighbour may cause.
    gossip_filter: GossipFilter,
    /// The gossip that the protocol is judging.
    pending_gossip: PendingGossip,
    commands: u64,
    /// Whether the work of others need not wait for the owner's programs.
    dedicated: bool,
    stopping: bool,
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
    /// Runs until `stop` completes, or until the control API stops the daemon.
    pub async fn run(
        &mut self,
        sources: &mut EventSources,
        mut stop: BoxFuture<'_, ()>,
    ) -> Result<(), LoopError> {
        let effects = self.peer.handle(self.clock.now(), Input::WallClock(wall()));
        self.perform(effects).await?;
        self.report_mesh().await?;
        self.check_device().await?;
        if let Some(reason) = self.damage.take() {
            self.tell(Input::CreditFailed { reason }).await?;
        }
        let effects = self.peer.resume(self.clock.now());
        self.perform(effects).await?;
        let mut housekeeping =
            tokio::time::interval_at(tokio::time::Instant::now() + FIRST_SAVE, HOUSEKEEPING);
        let mut checked = self.clock.now();
        while !self.stopping {
            if let Some(failed) = self.on_journal_failure() {
                self.tell(failed).await?;
            }
            let deadline = self.peer.next_deadline().map(|at| self.clock.at(at));
            let next_check = self.clock.at(checked + self.check_interval());
            tokio::select! {
                () = &mut stop => return Ok(()),
                event = sources.network.recv() => {
                    self.on_network(event.ok_or(LoopError::Network)?).await?;
                }
                event = next_of(&mut sources.journal), if !self.journal.is_broken() => {
                    self.on_journal(event).await?;
                }
                Some(runs) = runs::next_finished(&mut sources.finished) => {
                    self.on_finished(runs).await?;
                }
                Some(read) = sources.parts.recv() => self.on_parts_read(read).await?,
                Some(ended) = sources.fetched.recv() => self.on_fetched(ended).await?,
                Some(request) = sources.requests.recv() => {
                    let effects = self.on_request(request);
                    self.perform(effects).await?;
                }
                Some((job, result)) = sources.gathered.recv() => {
                    if !(result.is_err() && self.is_out_of_space().await?) {
                        self.tell(compute::Input::Gathered { job, result }).await?;
                    }
                }
                () = sleep_until(deadline) => self.tell(Input::DeadlineReached).await?,
                () = tokio::time::sleep_until(next_check) => {
                    checked = self.clock.now();
                    self.check_device().await?;
                }
                () = self.device.has_read() => self.on_readings().await?,
                _ = housekeeping.tick() => self.run_housekeeping().await?,
            }
        }
        Ok(())
    }

    /// Passes an input to the protocol, and carries out the effects.
    pub async fn tell(&mut self, input: impl Into<Input>) -> Result<(), LoopError> {
        let effects = self.peer.handle(self.clock.now(), input.into());
        self.perform(effects).await
    }

    /// Saves what is only counted in memory, before the daemon stops.
    pub fn save_counts(&mut self) {
        self.high_water_mark.save();
        self.device.count(self.network.traffic());
        self.device.save_count();
    }

    async fn perform(&mut self, effects: Vec<Effect>) -> Result<(), LoopError> {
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
                } => self.publish(&message, near, depth).await,
                Effect::Connect { peer, contacts } => {
                    let contacts = contacts.into_iter().map(|contact| contact.0).collect();
                    // This fails only when the network has stopped, which the loop notices by
                    // itself.
                    let _ = self.network.reach(peer, contacts).await;
                }
                Effect::ReportGossip { token, acceptance } => {
                    if let Some(token) = self.pending_gossip.take(token) {
                        // This fails only when the network has stopped, which the loop notices by
                        // itself.
                        let _ = self.network.report(token, acceptance).await;
                    }
                }
                Effect::Fetch {
                    item,
                    len,
                    files_max,
                    from,
                    co_fetchers,
                    is_of_task,
                } => {
                    // A worker of ours has delivered. If there is no room here, it is not to blame.
                    let waits_for_room = self.peer.jobs().awaits(&item);
                    let holders = Holders {
                        is_private: is_of_task || from.iter().any(|peer| self.peer.is_member(peer)),
                        from,
                        co_fetchers,
                        waits_for_room,
                    };
                    self.exchange.fetch(item, len, files_max, holders);
                }
                Effect::Store { id, record } => self.store_record(id, record),
                Effect::Pay {
                    id,
                    receipts,
                    voucher,
                } => self.pay(id, receipts, voucher),
                Effect::StoreCredit { id, content } => self.store_credit(id, content),
                Effect::AckPayment(ack) => self.acknowledge(ack),
                Effect::ExtendRelay { client, bytes } => self.network.extend_relay(&client, bytes),
                Effect::Reply { command, reply } => {
                    if let Some(waiting) = self.replies.remove(&command) {
                        // The caller may have disconnected.
                        let _ = waiting.send(reply);
                    }
                }
                Effect::Disconnect { peer, reason } => self.ban(peer, reason).await,
                Effect::Notify(protocol::Event::Credit(event)) => self.on_credit_event(event),
                Effect::Notify(protocol::Event::Compute(event)) => self.on_event(event),
                Effect::Compute(effect) => self.perform_compute(effect),
            }
        }
        self.journal.push_waiting();
        Ok(())
    }

    fn perform_compute(&mut self, effect: compute::Effect) {
        match effect {
            compute::Effect::Execute(run) => self.execute(run),
            compute::Effect::Cancel(run) => self.cancel(run),
            compute::Effect::Suspend(run) => self.runner.suspend(run),
            compute::Effect::Resume(run) => self.runner.resume(run),
            compute::Effect::Discard { item, len } => self.discard(item, len),
            compute::Effect::ReadParts { job, table, tasks } => self.read_parts(job, table, tasks),
            compute::Effect::ReadChecks { job, table, checks } => {
                self.read_checks(job, table, checks)
            }
            compute::Effect::ReleaseParts { job, blobs } => self.release_parts(job, blobs),
            compute::Effect::Gather { job, from, fan_in } => self.gather(job, from, fan_in),
            compute::Effect::KeepClaim { job, claim } => self.claims.keep(job, claim),
        }
    }

    fn send(&mut self, to: PeerId, message: &Message, attached: Vec<Bytes>) {
        self.observer.on_sent(&self.peer, to, message);
        self.exchange.promise(to, bytes_announced(message));
        let bytes = Envelope::seal(message, attached, &*self.key).encode();
        if let Message::Void(void) = message {
            self.prove(to, void, &bytes);
        }
        if let Err(error) = self.network.send(to, bytes) {
            tracing::debug!(peer = %to, %error, "failed to send a message");
        }
    }

    /// Reads task inputs for one of our jobs, without blocking the loop.
    async fn on_fetched(&mut self, ended: FetchEnded) -> Result<(), LoopError> {
        let FetchEnded { item, found, .. } = ended;
        if !found && self.peer.jobs().awaits(&item) && self.is_out_of_space().await? {
            return Ok(());
        }
        if ended.lacks_room {
            self.tell(Input::NoRoom(item)).await?;
        }
        self.tell(Input::Fetched { item, found }).await
    }

    async fn publish(&mut self, message: &Message, near: OfferId, depth: u8) {
        let me = self.peer.me();
        self.observer
            .auctions
            .on_published(wall(), me, near, message);
        let bytes = Envelope::seal(message, Vec::new(), &*self.key).encode();
        if let Err(error) = self.network.publish(near.0.0, depth, bytes).await {
            tracing::warn!(%error, "failed to gossip an offer");
        }
    }

    async fn on_network(&mut self, event: Event) -> Result<(), LoopError> {
        match event {
            Event::Connected { peer, prefix, .. } => self.on_connected(peer, prefix).await,
            Event::Disconnected { peer } => {
                self.report_relayed().await?;
                self.exchange.on_disconnected(&peer);
                self.tell(Input::PeerDisconnected { peer }).await
            }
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
                match self.gossip_filter.open(&self.peer, self.clock.now(), raw) {
                    Ok(message) => {
                        let token = self.pending_gossip.put(token);
                        self.tell(Input::GossipHeard {
                            token,
                            depth,
                            message,
                        })
                        .await
                    }
                    Err(verdict) => {
                        tracing::debug!(%source, depth, ?verdict, "refused gossip");
                        let _ = self.network.report(token, verdict).await;
                        Ok(())
                    }
                }
            }
            Event::Stream {
                peer,
                protocol,
                stream,
            } => {
                match &mut self.chain {
                    Some(inbox) if protocol == chain::PROTOCOL => inbox.receive(peer, stream),
                    _ => self.exchange.serve(peer, stream),
                }
                Ok(())
            }
            Event::Learned { peer, via } => {
                tracing::info!(%peer, ?via, "learned of a peer");
                Ok(())
            }
            Event::Double => self.tell(Input::Double).await,
            Event::Misbehaved { .. } => Ok(()),
            Event::Relayed => self.report_relayed().await,
            Event::Reachability => {
                // The device may have left its Wi-Fi.
                self.device.read(&self.home.config().rules);
                self.report_mesh().await
            }
        }
    }

    async fn on_message(&mut self, from: PeerId, bytes: Vec<u8>) -> Result<(), LoopError> {
        match gossip::open_direct(from, &bytes) {
            Ok(message) => {
                let signatures = gossip::further_signatures(&message.content);
                self.observer
                    .on_received(&self.peer, from, &message.content);
                if let Message::Piece(piece) = &message.content {
                    self.transcripts.on_piece(self.peer.jobs(), from, piece);
                }
                self.claims.begin(&message, bytes);
                let result = self.tell(Input::MessageReceived { from, message }).await;
                self.claims.end();
                result?;
                self.network
                    .record_work(from, signatures, self.peer.done_with(&from));
                Ok(())
            }
            Err(OpenError::Kind) => {
                tracing::debug!(%from, "ignored a message of an unknown kind");
                Ok(())
            }
            Err(error) => {
                self.ban(from, gossip::fault_of(&error)).await;
                Ok(())
            }
        }
    }

    async fn on_journal(&mut self, event: Option<journal::Event>) -> Result<(), LoopError> {
        match event {
            Some(journal::Event::Stored(tokens)) => {
                self.high_water_mark.advance(tokens.len());
                self.journal.push_waiting();
                for stored in Appender::stored(&tokens) {
                    let input = match stored {
                        Stored::Record(record) => Input::Stored { record },
                        Stored::Credit(id) => {
                            self.high_water_mark.save();
                            self.on_credit_stored(id)
                        }
                    };
                    self.tell(input).await?;
                }
            }
            Some(journal::Event::Checkpoint(next_sequence)) => self.on_checkpoint(next_sequence),
            Some(journal::Event::Failed(failure)) => self.journal.fail(failure),
            None => self.journal.fail(journal::Failure {
                step: "written",
                reason: "its writer has ended".into(),
                disk_full: false,
            }),
        }
        Ok(())
    }

    async fn ban(&self, peer: PeerId, reason: &'static str) {
        let _ = self
            .network
            .disconnect(peer, DisconnectReason::Misbehaved(reason))
            .await;
    }

    fn on_event(&mut self, event: PeerEvent) {
        if let Some((job, text)) = describe(&event, self.peer.jobs()) {
            self.job_notes.note(job, text);
        }
        self.observer
            .auctions
            .on_event(wall(), self.peer.me(), &event);
        self.owner_log.on_event(&event, &self.peer);
        match event {
            PeerEvent::JobClosed { job, .. } => {
                self.transcripts.close(&job);
                self.exchange.retain(&self.peer.awaited());
                self.claims.sweep(self.peer.jobs());
                self.store.unpin_all(parts::owner(&job));
                let jobs = self.peer.jobs();
                for job in jobs.parent_of(&job).iter().chain([&job]) {
                    pins::release(&self.store, jobs, job);
                }
                self.ends.send_modify(|ends| *ends += 1);
            }
            PeerEvent::Reduced { job, .. } => self.on_reduced(&job),
            PeerEvent::Released { job, removed } => self.on_released(job, removed),
            PeerEvent::BidAnswered {
                offer,
                standing,
                honest,
                ..
            } => {
                tracing::info!(offer = %offer.short(), ?standing, "bid answered");
                if !honest {
                    tracing::warn!(
                        offer = %offer.short(),
                        "the requester's account of the auction is inconsistent"
                    );
                }
            }
            PeerEvent::Accused {
                requester,
                job,
                task,
            } => {
                tracing::warn!(
                    %requester,
                    job = %job.short(),
                    task,
                    "a requester claims to have refuted our result"
                );
            }
            PeerEvent::Contested {
                requester,
                job,
                task,
            } => {
                tracing::warn!(
                    %requester,
                    job = %job.short(),
                    task,
                    "a second execution confirms our result: this requester is no longer served"
                );
            }
            PeerEvent::Erred { job, task } => {
                tracing::error!(
                    job = %job.short(),
                    task,
                    "this device produced two outcomes for one task: run `pocketmesh doctor`"
                );
            }
            other => tracing::debug!(?other, "protocol"),
        }
    }

    async fn run_housekeeping(&mut self) -> Result<(), LoopError> {
        // Data that can wait is not written while the disk is nearly full.
        if !self.space.is_full() {
            tokio::spawn(peers::save(self.network.clone(), Arc::clone(&self.index)));
            self.high_water_mark.save();
        }
        // If the journal is damaged, the jobs are unknown. Sweeping would then delete claims that
        // are still needed.
        if !self.journal.is_broken() {
            self.claims.sweep(self.peer.jobs());
        }
        self.exchange.retain(&self.peer.awaited());
        self.owner_log.look(&self.peer);
        self.tell(Input::WallClock(wall())).await?;
        self.begin_chores();
        self.report_mesh().await
    }

    /// Passes a command to the protocol. The reply comes once the loop has carried out the returned
    /// effects.
    pub fn command(&mut self, command: Command, reply: oneshot::Sender<Reply>) -> Vec<Effect> {
        self.commands += 1;
        let id = CommandId(self.commands);
        self.replies.insert(id, reply);
        self.peer
            .handle(self.clock.now(), Input::Command { id, command })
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
