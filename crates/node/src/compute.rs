//! Batch computing in the daemon: the inputs, executions, results and proofs of tasks.

pub mod ahead;
pub mod attempts;
pub mod checkpoints;
pub mod checks;
pub mod direct;
pub mod followed;
pub mod input_names;
pub mod input_paths;
pub mod job_blobs;
pub mod job_notes;
mod large_files;
pub mod last_words;
pub mod local;
pub mod machine_code;
pub mod models;
pub mod names;
pub mod native;
pub mod outputs;
pub mod parts;
pub mod pins;
pub mod progress;
pub mod proofs;
pub mod provisional;
pub mod reduce;
pub mod results;
pub mod runner;
pub mod runs;
pub mod sandbox;
pub mod sent;
pub mod split;

use crate::{
    blobs::{Exchange, access::bytes_announced},
    compute::job_notes::{JobNotes, NotesTable, describe},
    grants::GrantFiles,
    home::Config,
};
use attempts::Attempts;
use checkpoints::CheckpointBlobs;
use large_files::Insight;
use native::Saved;
use outputs::Outputs;
use parts::{InputReader, InputsRead};
use pocketmesh_blobs::{Store, store::Usage};
use pocketmesh_io::{spawn, spawn_blocking};
use pocketmesh_native::Progress;
use pocketmesh_protocol::{
    Peer,
    compute::{
        Effect, Event, Executed, FanIn, Gathered, Input, NoOutcome, Record, RunId,
        jobs::{Jobs, view::JobView},
    },
};
use pocketmesh_types::{BlobId, JobId, Output, PeerId};
use pocketmesh_wire::{
    Message, Verified, envelope,
    message::{FileQuery, NativeProgress, TaskProgress, Void},
};
use progress::Outbox;
use proofs::{Claims, Parts, ProofStore};
use provisional::{Transcript, Transcripts};
use results::{ResultFilter, Results};
use runner::Finished;
use runs::Runs;
use std::{io, sync::Arc};
use tokio::sync::{mpsc, watch};

/// Prepared inputs that wait for the event loop. Beyond this number, reading waits.
const PREPARED_MAX: usize = 64;

/// What another thread has prepared for the protocol.
pub enum Prepared {
    /// Inputs for the tasks or the checks of a job of ours.
    Parts(JobId, InputsRead),
    /// For its reduction, or why that failed.
    Gathered(JobId, Result<Gathered, String>),
    /// The result of a search among the large files.
    Searched(Input),
}

impl Prepared {
    pub fn has_failed(&self) -> bool {
        match self {
            Self::Parts(_, read) => read.parts.iter().any(|(_, input)| input.is_none()),
            Self::Gathered(_, result) => result.is_err(),
            Self::Searched(_) => false,
        }
    }
}

/// What the last run has left of its jobs, beside the protocol's state.
pub struct Kept {
    pub notes: NotesTable,
    /// Results, final and held.
    pub results: Results,
    /// Claims that may still be refuted.
    pub claims: Claims,
    pub proof_store: ProofStore,
}

/// Carries out the protocol's effects on tasks, and keeps the bytes that jobs need.
///
/// It only reads the [`Peer`]. What takes time runs on another thread, and reaches the event loop
/// as [`Finished`] or [`Prepared`]. The loop brings it back here, and tells the protocol.
pub struct Compute {
    store: Store,
    exchange: Exchange,
    runs: Runs,
    input_reader: InputReader,
    prepared: mpsc::Sender<Prepared>,
    outputs: Outputs,
    checkpoints: CheckpointBlobs,
    attempts: Attempts,
    outbox: Outbox,
    transcripts: Transcripts,
    claims: Claims,
    proof_store: ProofStore,
    notes: NotesTable,
    /// Counts the ends of jobs and of their tasks, for everybody who waits for one.
    ends: watch::Sender<u64>,
}

impl Compute {
    pub fn new(
        store: Store,
        exchange: Exchange,
        runs: Runs,
        kept: Kept,
        jobs: &Jobs,
    ) -> (Self, mpsc::Receiver<Prepared>) {
        let (prepared, receiver) = mpsc::channel(PREPARED_MAX);
        let compute = Self {
            input_reader: InputReader::new(store.clone()),
            attempts: Attempts::new(store.clone(), kept.results.clone(), jobs),
            outbox: Outbox::default(),
            outputs: Outputs::new(store.clone(), kept.results),
            checkpoints: CheckpointBlobs::new(store.clone(), jobs),
            store,
            exchange,
            runs,
            prepared,
            transcripts: Transcripts::default(),
            claims: kept.claims,
            proof_store: kept.proof_store,
            notes: kept.notes,
            ends: watch::Sender::new(0),
        };
        (compute, receiver)
    }

    pub fn perform(
        &mut self,
        effect: Effect,
        peer: &Peer,
        config: &Config,
        grants: &mut GrantFiles,
    ) {
        match effect {
            Effect::Execute(run) => self.runs.execute(run, peer, config, &self.transcripts),
            Effect::ExecuteNative(run) => {
                let is_borrower = peer.consent().lends_to(&run.requester);
                let loan = grants.loans().get(&run.requester).filter(|_| is_borrower);
                let of_member = native::terms_of_member(&run, peer);
                let loan = loan.or(of_member.as_ref());
                self.runs
                    .execute_native(*run, loan, peer, config, &self.transcripts)
            }
            Effect::EndNative(denied) => {
                self.native().runner().end(|peer| peer == denied);
                self.tidy_folders(peer, grants, false);
            }
            Effect::KeepAttempt(attempt) => self.attempts.keep(peer, *attempt),
            Effect::Terminate(run) => self.runs.terminate(run),
            Effect::ForgetConsent(device) => grants.forget_native(peer, device),
            Effect::SuspendTrust { worker, job } => grants.suspend(worker, job, peer.jobs()),
            Effect::ReleaseCheckpoint { job, task } => self.checkpoints.release(&job, task),
            Effect::Cancel(run) => self.runs.cancel(run),
            Effect::Suspend(run) => self.runs.suspend(run),
            Effect::Resume(run) => self.runs.resume(run),
            Effect::Discard { item, len } => self.outputs.discard(item, len),
            Effect::ReadParts { job, table, tasks } => {
                self.read(job, move |reader| {
                    reader.read(parts::owner(&job), table, &tasks)
                });
            }
            Effect::ReadChecks { job, table, checks } => {
                let results = self.results().filtered(ResultFilter::all());
                self.read(job, move |reader| {
                    reader.read_checks(&job, table, &results, &checks)
                });
            }
            Effect::ReleaseParts { job, blobs } => {
                let owner = parts::owner(&job);
                for blob in blobs {
                    self.store.unpin(blob, owner);
                }
            }
            Effect::Gather { job, from, fan_in } => self.gather(job, from, fan_in, peer.jobs()),
            Effect::KeepClaim { job, claim } => self.claims.keep(job, claim),
            Effect::FindLargeFile { job, files } => self.search(move |store| {
                let file = large_files::largest(store, files);
                Input::LargeFileFound { job, file }
            }),
            Effect::SearchFile { asker, query } => {
                self.search_for(asker, query, Insight::of(asker, peer, config))
            }
        }
    }

    fn search_for(&self, asker: PeerId, query: FileQuery, insight: Insight) {
        let exchange = self.exchange.clone();
        self.search(move |store| Input::FileSearched {
            asker,
            job: query.job,
            file: large_files::search(store, &exchange, asker, query, insight),
        });
    }

    /// Searches the store, without blocking the loop.
    fn search(&self, search: impl FnOnce(&Store) -> Input + Send + 'static) {
        let store = self.store.clone();
        let done = self.prepared.clone();
        // Sending fails only when the daemon stops.
        spawn_blocking(move || done.blocking_send(Prepared::Searched(search(&store))).ok());
    }

    /// Reads inputs for one of our jobs, without blocking the loop.
    fn read(&self, job: JobId, read: impl FnOnce(&InputReader) -> InputsRead + Send + 'static) {
        let reader = self.input_reader.clone();
        let done = self.prepared.clone();
        // Sending fails only when the daemon stops.
        spawn_blocking(move || done.blocking_send(Prepared::Parts(job, read(&reader))).ok());
    }

    /// Gathers the outputs of the job `from` for the reduction of `job`.
    fn gather(&self, job: JobId, from: JobId, fan_in: FanIn, jobs: &Jobs) {
        let Some(reduction) = jobs.reduction(&job) else {
            return;
        };
        let fan_in = reduce::fan_in_for(reduction.spec().program, fan_in);
        // A single run reads the outputs of the tasks, even if a stored job has begun a tree.
        let from = if fan_in == FanIn::All { job } else { from };
        let Some(finals) = jobs.get(&from).map(|from| from.finals()) else {
            return;
        };
        let results = self.results().filtered(ResultFilter::finals(finals));
        let store = self.store.clone();
        let done = self.prepared.clone();
        spawn(async move {
            let result = reduce::gather(store, results, job, from, fan_in).await;
            // The receiver is gone only when the daemon stops. The next run then repeats this step.
            let _ = done.send(Prepared::Gathered(job, result)).await;
        });
    }

    pub fn on_prepared(&mut self, prepared: Prepared) -> Input {
        match prepared {
            Prepared::Parts(job, InputsRead { parts, problem }) => {
                if let Some(problem) = problem {
                    let text = format!(
                        "tasks cannot be run, because their input is not available: {problem}"
                    );
                    self.notes.note_once(job, text);
                }
                Input::PartsRead { job, parts }
            }
            Prepared::Gathered(job, result) => Input::Gathered { job, result },
            Prepared::Searched(input) => input,
        }
    }

    /// Returns what the protocol is to be told. `None` if the task runs again when there is room.
    pub fn on_finished(
        &mut self,
        finished: Finished,
        peer: &Peer,
    ) -> Option<Result<Executed, NoOutcome>> {
        if let (run, Ok(executed)) = &finished
            && let Some(requester) = peer.client_of(*run)
        {
            self.exchange.restrict(&executed.outcome, requester);
        }
        self.runs.end(finished, peer.jobs())
    }

    pub fn on_checkpoint(&mut self, Saved { run, files, bytes }: Saved, peer: &Peer) -> Input {
        if let Some(requester) = peer.client_of(run) {
            self.exchange.restrict_tree(files, requester);
        }
        self.checkpoints.on_saved(files, bytes);
        Input::Checkpointed { run, files, bytes }
    }

    /// Whether native tasks may have news soon.
    pub fn awaits_news(&self) -> bool {
        self.attempts.are_any_running()
            || self.native().runner().is_busy()
            || !self.outbox.requesters().is_empty()
    }

    /// Takes the news of the running native tasks. Returns the requesters for whom some waits.
    pub fn gather_news(&mut self, peer: &Peer) -> Vec<PeerId> {
        self.route_news(self.native().runner().take_news(), peer);
        self.attempts.sweep(peer);
        self.outbox.requesters()
    }

    /// The same for those that have ended, before the protocol learns of that.
    pub fn gather_last_news(&mut self, peer: &Peer) {
        self.route_news(self.native().runner().take_last_news(), peer);
    }

    /// The messages with the news for a requester. They must precede the ends of its tasks.
    pub fn take_news_for(&mut self, requester: &PeerId) -> Vec<NativeProgress> {
        self.outbox.take(requester)
    }

    fn route_news(&mut self, news: Vec<(u64, Progress)>, peer: &Peer) {
        for (run, progress) in news {
            let progress = progress::of(progress);
            match peer.jobs().task_of(&RunId(run)) {
                Some((job, task)) => self.on_progress(peer, (job, task, peer.me()), progress),
                None => self.outbox.add(peer, RunId(run), progress),
            }
        }
    }

    fn on_progress(&mut self, peer: &Peer, seat: attempts::Seat, progress: TaskProgress) {
        let (job, task, device) = seat;
        for note in self.attempts.on_progress(peer, seat, progress) {
            let index = peer
                .jobs()
                .get(&job)
                .map_or(0, |it| it.spec().index_of(task));
            let device = names::device_name(peer, &device);
            self.notes
                .note(job, format!("task {index} on {device}: {note}"));
        }
    }

    /// Removes the sent files that nobody needs any more, and all unused ones if the disk is full.
    pub fn tidy_folders(&self, peer: &Peer, grants: &GrantFiles, is_disk_full: bool) {
        let mut allowed = peer.consent().named().clone();
        allowed.extend(grants.loans().keys());
        let lists = sent::lists_of(peer.jobs().iter().filter(|job| !job.is_over()));
        let folders = Arc::clone(self.native().runner().folders());
        spawn_blocking(move || {
            let tidied = folders.keep_caches_of(&allowed);
            let tidied = tidied.and_then(|()| folders.keep_lists(&lists));
            let tidied =
                tidied.and_then(|()| is_disk_full.then(|| folders.make_room()).transpose());
            if let Err(error) = tidied {
                tracing::warn!(%error, "failed to remove sent files");
            }
        });
    }

    pub fn attempts(&self) -> &Attempts {
        &self.attempts
    }

    pub fn review_checkpoints(&mut self, peer: &Peer) {
        self.checkpoints.pin_undelivered(peer);
        self.checkpoints.sweep(self.exchange.is_serving());
    }

    /// The protocol is about to handle a message, and may ask to keep it, until
    /// [`on_handled`](Self::on_handled).
    pub fn on_received(
        &mut self,
        from: PeerId,
        message: &Verified<Message>,
        sealed: Vec<u8>,
        peer: &Peer,
    ) {
        match &message.content {
            Message::Piece(piece) => self.transcripts.on_piece(peer.jobs(), from, piece),
            Message::NativeProgress(NativeProgress { tasks }) => {
                for (lease, task, progress) in tasks {
                    if let Some(job) = peer.jobs().of_lease(lease) {
                        self.on_progress(peer, (job.id(), *task, from), progress.clone());
                    }
                }
            }
            _ => {}
        }
        self.claims.begin(message, sealed);
    }

    pub fn on_handled(&mut self) {
        self.claims.end();
    }

    /// A message is about to be sent, as the bytes `sealed`.
    pub fn on_sent(&mut self, to: PeerId, message: &Message, sealed: &[u8], peer: &Peer) {
        self.exchange.promise(to, bytes_announced(message));
        self.exchange.flows.on_sent(message, peer.jobs());
        if let Message::Void(void) = message {
            self.prove(to, void, sealed, peer);
        }
    }

    /// Writes a proof that anybody can replay. specs/protocol/proofs.md.
    fn prove(&mut self, worker: PeerId, void: &Void, sealed: &[u8], peer: &Peer) {
        let Some(job) = peer.jobs().get(&void.job).map(|view| view.spec().clone()) else {
            return;
        };
        let place = self.proof_store.place(&void.job, void.task, &worker);
        let Some(place) = self
            .notes
            .of_mut(void.job)
            .refute(worker, void.task, place)
            .cloned()
        else {
            return;
        };
        let Some(claim) = self.claims.get(void.job, void.claim) else {
            tracing::warn!(
                %worker,
                task = void.task,
                "cannot prove a refuted claim, because the claim was not kept"
            );
            return;
        };
        let parts = Parts {
            job,
            claim,
            void: sealed.to_vec(),
            task: void.task,
            input: void.input.clone(),
        };
        let proof_store = self.proof_store.clone();
        let store = self.store.clone();
        spawn_blocking(move || {
            if let Err(error) = proof_store.write(&place, &store, parts) {
                tracing::warn!(%error, "failed to write a fraud proof");
            }
        });
    }

    /// Pins the blobs that a record names, before it goes to the journal. Results also go to the
    /// files from which they are read, and only that can fail.
    pub fn on_record(&mut self, record: &Record, jobs: &Jobs) -> io::Result<()> {
        let finals = |job: &JobId| jobs.get(job).map(JobView::finals);
        self.results().doubt(record, finals);
        match record {
            Record::Final { job, tasks } | Record::Delivered { job, tasks, .. } => {
                self.outputs.keep(job, tasks)?;
            }
            Record::Checkpointed {
                job,
                task,
                checkpoint,
            } => self.checkpoints.keep(job, *task, checkpoint),
            Record::Submitted {
                job,
                origins,
                inputs,
                level_of,
                ..
            } => {
                let id = JobId(envelope::id(&job.clone().into()));
                self.notes.of_mut(id).inputs = *inputs;
                self.notes.of_mut(id).origins = *origins;
                if let Some(parent) = level_of {
                    pins::pin_inputs(&self.store, job, &id);
                    self.store.unpin_all(pins::gathered_for(parent));
                }
            }
            Record::Reduced {
                job,
                outcome: Ok(outcome),
            } => {
                pins::pin_outcome(&self.store, outcome, job);
                self.results().note_merged(job, outcome);
            }
            _ => {}
        }
        Ok(())
    }

    /// Notes an event for the owner of its job, and releases what the job does not need any more.
    pub fn on_event(&mut self, event: &Event, peer: &Peer) {
        let jobs = peer.jobs();
        if let Some((job, text)) = describe(event, peer) {
            self.notes.note(job, text);
        }
        match event {
            Event::JobClosed { job, .. } => {
                self.transcripts.close(job);
                self.attempts.sweep(peer);
                jobs.get(job)
                    .into_iter()
                    .for_each(|job| self.checkpoints.keep_for_rerun(job));
                self.stop_needless_fetches(peer);
                self.claims.sweep(jobs);
                self.store.unpin_all(parts::owner(job));
                for job in jobs.parent_of(job).iter().chain([job]) {
                    pins::release(&self.store, jobs, job);
                }
                self.ends.send_modify(|ends| *ends += 1);
            }
            Event::Reduced { job, .. } => {
                self.store.unpin_all(pins::gathered_for(job));
                pins::release(&self.store, jobs, job);
                self.ends.send_modify(|ends| *ends += 1);
            }
            &Event::Released { job, removed } => {
                if removed {
                    self.notes.forget(&job);
                }
                self.outputs.release(job, removed);
            }
            _ => {}
        }
    }

    /// Forgets removed jobs, once a checkpoint of the journal has dropped them.
    pub fn forget(&mut self, jobs: Vec<JobId>) {
        if jobs.is_empty() {
            return;
        }
        tracing::info!(jobs = jobs.len(), "forgot removed jobs");
        jobs.iter().for_each(|job| self.notes.forget(job));
        self.outputs.forget(jobs);
    }

    /// Drops the claims that cannot be refuted any more.
    pub fn sweep_claims(&mut self, jobs: &Jobs) {
        self.claims.sweep(jobs);
    }

    pub fn stop_needless_fetches(&self, peer: &Peer) {
        self.exchange.retain(&peer.awaited());
    }

    /// Continues the runs and the fetches for which the store may have room by now.
    pub fn use_room(&mut self) {
        self.exchange.use_room();
        self.runs.use_room();
    }

    /// Whether an output of this job waits for room in the store.
    pub fn lacks_room(&self, job: &JobId, jobs: &Jobs) -> bool {
        let is_fetching = jobs.get(job).is_some_and(|view| view.awaits_data());
        self.runs.lacks_room(job, jobs) || (is_fetching && self.exchange.lacking_bytes().is_some())
    }

    /// Tells the protocol how much processor time its executions have used.
    pub fn processor_time(&self) -> Input {
        Input::ProcessorTime(self.runs.processor_times())
    }

    /// Tells the protocol the size of the files that a tree lists, if the store has that list.
    pub fn measure_files(&self, tree: BlobId) -> Option<Input> {
        let len = self.store.len(tree)?;
        let files = crate::blobs::trees::read(&self.store, Output { id: tree, len });
        let bytes = files.ok()?.bytes();
        Some(Input::FilesMeasured { tree, bytes })
    }

    pub fn native(&self) -> &native::NativeRuns {
        self.runs.native()
    }

    pub fn store_usage(&self) -> Usage {
        self.store.usage()
    }

    /// Results, final and held.
    pub fn results(&self) -> &Results {
        self.outputs.results()
    }

    pub fn notes(&self, job: &JobId) -> Option<&JobNotes> {
        self.notes.of(job)
    }

    /// The provisional output of a job, while it has one.
    pub fn transcript(&self, job: JobView<'_>) -> Option<Transcript> {
        self.transcripts.of(job)
    }

    /// Changes whenever the tasks of a job, or its reduction, have ended.
    pub fn ends(&self) -> watch::Receiver<u64> {
        self.ends.subscribe()
    }
}
