//! Batch computing in the daemon: the inputs, executions, results and proofs of tasks.

pub mod ahead;
pub mod attempts;
pub mod belongings;
pub mod checkpoints;
pub mod deletions;
pub mod direct;
pub mod followed;
pub mod input_names;
pub mod job_blobs;
pub mod job_notes;
mod large_files;
mod leased;
pub mod misses;
pub mod namer;
pub mod names;
pub mod native;
pub mod outputs;
pub mod parts;
pub mod pins;
pub mod preparer;
pub mod progress;
pub mod proofs;
pub mod provisional;
pub mod reduce;
pub mod results;
pub mod runner;
pub mod runs;
pub mod sent;
pub mod split;
pub mod story;

use crate::{
    blobs::{Exchange, access::bytes_announced},
    compute::job_notes::{JobNotes, NotesTable, describe},
    grants::GrantFiles,
    shortage::{Shortage, Watch, probe_descriptors},
};
use attempts::Attempts;
use belongings::Belongings;
use checkpoints::CheckpointBlobs;
use deletions::Deletions;
use large_files::Insight;
use leased::LeasedBlobs;
use misses::judges::{Judges, Pending};
use native::Saved;
use outputs::Outputs;
use parts::InputsRead;
use pocketmesh_blobs::{
    Store,
    store::{Hold, Usage},
};
use pocketmesh_home::Config;
use pocketmesh_io::spawn_blocking;
use pocketmesh_native::Progress;
use pocketmesh_protocol::{
    Item, Peer,
    compute::{
        Effect, Event, Executed, Input, NoOutcome, Record, RunId, job::view::JobView, jobs::Jobs,
    },
};
use pocketmesh_types::{BlobId, JobId, Outcome, Output, PeerId};
use pocketmesh_wire::{
    Message, Verified, envelope,
    message::{FileQuery, NativeProgress, TaskProgress, Void},
};
use preparer::{Prepared, Preparer, Work};
use progress::Outbox;
use proofs::{Claims, Parts, ProofStore};
use provisional::{Transcript, Transcripts};
use results::Results;
use runner::Finished;
use runs::Runs;
use std::{io, sync::Arc};
use story::{Stories, Story};
use tokio::sync::{mpsc, watch};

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
    preparer: Preparer,
    judges: Judges,
    watch: Watch,
    leased: LeasedBlobs,
    /// On merged outputs, between the end of their run and their record.
    merged: Vec<Hold>,
    outputs: Outputs,
    checkpoints: CheckpointBlobs,
    belongings: Belongings,
    deletions: Deletions,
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
        let (preparer, receiver) = Preparer::new(store.clone(), kept.results.clone());
        let dir = runs.native().dir();
        let compute = Self {
            attempts: Attempts::new(store.clone(), kept.results.clone(), jobs),
            outbox: Outbox::default(),
            outputs: Outputs::new(store.clone(), kept.results),
            checkpoints: CheckpointBlobs::new(store.clone(), jobs),
            belongings: Belongings::new(dir, store.clone(), runs.native().runner()),
            deletions: Deletions::open(dir),
            store,
            exchange,
            runs,
            preparer,
            judges: Judges::default(),
            watch: Watch::default(),
            leased: LeasedBlobs::default(),
            merged: Vec::new(),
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
                self.belongings
                    .on_run(run.run.run, run.requester, is_borrower);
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
            Effect::KeepAttempt(attempt) => {
                self.attempts.keep(peer, *attempt, &mut self.notes.stories)
            }
            Effect::Terminate(run) => self.runs.terminate(run),
            Effect::ForgetConsent(device) => grants.forget_native(peer, device),
            Effect::SuspendTrust { worker, job } => grants.suspend(worker, job, peer.jobs()),
            Effect::ReleaseCheckpoint { job, task } => self.checkpoints.release(&job, task),
            Effect::Cancel(run) => self.runs.cancel(run),
            Effect::Suspend(run) => self.runs.suspend(run),
            Effect::Resume(run) => self.runs.resume(run),
            Effect::Discard { item, len } => {
                self.leased.release_input(&item);
                self.outputs.discard(item, len);
            }
            Effect::ReadParts { job, table, tasks } => {
                self.preparer
                    .begin(job, Work::Read { table, tasks }, peer.jobs());
            }
            Effect::ReadChecks { job, table, checks } => {
                self.preparer.read_checks(job, table, checks)
            }
            Effect::ReleaseParts { job, blobs } => {
                let owner = parts::owner(&job);
                for blob in blobs {
                    self.store.unpin(blob, owner);
                }
            }
            Effect::Gather { job, from, fan_in } => {
                self.preparer
                    .begin(job, Work::Gather { from, fan_in }, peer.jobs());
            }
            Effect::KeepClaim { job, claim } => self.claims.keep(job, claim),
            Effect::FindLargeFile { job, files } => self.preparer.search(move |store| {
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
        self.preparer.search(move |store| Input::FileSearched {
            asker,
            job: query.job,
            file: large_files::search(store, &exchange, asker, query, insight),
        });
    }

    /// Returns what the protocol is to be told. `None` if the step is repeated later.
    pub fn on_prepared(&mut self, prepared: Prepared) -> Option<Input> {
        Some(match prepared {
            Prepared::Parts(job, InputsRead { parts, problem, .. }) => {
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
            Prepared::Judged(_) => unreachable!("the event loop takes judged files back itself"),
            Prepared::Postponed(step, shortage) => {
                self.preparer.postpone(step, shortage);
                return None;
            }
        })
    }

    /// Returns files whose lookups are judged. Any others come back as [`Prepared::Judged`].
    pub fn judge(&mut self, pending: Pending, peer: &Peer) -> Option<Pending> {
        let Some(comparison) = self.judges.next(&pending, peer.jobs(), &self.notes) else {
            return Some(pending);
        };
        self.preparer.judge(comparison, pending);
        None
    }

    /// An item is about to be fetched from these peers.
    pub fn on_fetch(&mut self, item: Item, sources: &[PeerId], peer: &Peer) {
        self.belongings.on_fetch(item, sources, peer);
    }

    /// An item has arrived. Those that have asked for it take its blobs over.
    pub fn on_fetched(&mut self, item: Item, hold: &Arc<Hold>, peer: &Peer) {
        let jobs = Vec::from_iter(peer.jobs().awaiting(item));
        for job in &jobs {
            hold.pin_for(job.0);
        }
        if jobs.is_empty() {
            self.leased.add_input(item, Arc::clone(hold));
        }
    }

    /// Whether the disk should be measured before this end is judged.
    pub fn may_lack_room(&self, finished: &Finished) -> bool {
        self.runs.may_lack_room(finished)
    }

    /// Returns what the protocol is to be told. `None` if the run is repeated later.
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
        if let (run, Ok(executed)) = &finished {
            self.belongings.on_outcome(*run, &executed.outcome);
        }
        let run = finished.0;
        let ended = self.runs.end(finished, peer)?;
        Some(ended.map(|(executed, hold)| {
            if let Some(hold) = hold {
                self.keep_outputs(run, hold, peer);
            }
            self.count_spot_check(run, &executed.outcome, peer.jobs());
            executed
        }))
    }

    /// A spot check that agrees leaves no record, so the story learns of it here.
    fn count_spot_check(&mut self, run: RunId, outcome: &Outcome, jobs: &Jobs) {
        if let Some((job, task)) = jobs.task_of(&run)
            && let Some(ballot) = jobs.get(&job).and_then(|job| job.task_states().get(&task))
            && ballot.is_spot_check()
        {
            for (_, worker) in ballot.agreeing(outcome) {
                self.notes.stories.on_confirmed(job, worker);
            }
        }
    }

    fn keep_outputs(&mut self, run: RunId, hold: Hold, peer: &Peer) {
        let jobs = peer.jobs();
        if let Some((lease, task)) = peer.assignment_of(run) {
            self.leased.add_outputs(lease, task, hold);
        } else if let Some((job, _)) = jobs.task_of(&run) {
            if jobs.get(&job).is_some_and(JobView::is_running) {
                hold.pin_for(job.0);
            }
        } else if jobs.runs_here(&run) {
            self.merged.push(hold);
        }
    }

    pub fn on_checkpoint(&mut self, Saved { run, files, bytes }: Saved, peer: &Peer) -> Input {
        if let Some(requester) = peer.client_of(run) {
            self.exchange.restrict_tree(files, requester);
        }
        self.belongings.on_files(run, files);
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

    /// Removes the data of native tasks that nobody needs any more, and all unused sent files if the
    /// disk is full.
    pub fn tidy_folders(&mut self, peer: &Peer, grants: &GrantFiles, is_disk_full: bool) {
        // The pins of leases that have ended would pass for this device's own.
        self.review_blobs(peer);
        self.belongings
            .review(peer, grants, self.runs.native().runner());
        let lists = sent::lists_of(peer.jobs().open().filter(|job| !job.is_over()));
        let folders = Arc::clone(self.native().runner().folders());
        spawn_blocking(move || {
            let tidied = folders.keep_lists(&lists);
            let tidied =
                tidied.and_then(|()| is_disk_full.then(|| folders.make_room()).transpose());
            if let Err(error) = tidied {
                tracing::warn!(%error, "failed to remove sent files");
            }
        });
    }

    /// What this device keeps for the native tasks of others.
    pub fn belongings(&self) -> &Belongings {
        &self.belongings
    }

    /// The owner's requests to lenders that they delete its data.
    pub fn deletions(&self) -> &Deletions {
        &self.deletions
    }

    pub fn attempts(&self) -> &Attempts {
        &self.attempts
    }

    /// Releases the blobs that no task needs any more.
    pub fn review_blobs(&mut self, peer: &Peer) {
        self.checkpoints.pin_undelivered(peer);
        self.leased.review(peer);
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
            Message::NativeForget(forget) if forget.is_answer => self.deletions.on_answer(&from),
            Message::NativeForget(_) if peer.consent().lends_to(&from) => {
                self.belongings.on_request(from);
            }
            Message::Verdicts(verdicts) => self.leased.on_verdicts(verdicts),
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
        self.notes.stories.on_record(record);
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
                blobs,
                ..
            } => {
                let id = JobId(envelope::id(&job.clone().into()));
                job_blobs::keep(&self.store, &id, blobs);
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
                self.judges.sweep(jobs);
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
                self.merged.clear();
                self.judges.sweep(jobs);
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

    /// Finds out whether a shortage lasts. Call this before [`try_again`](Self::try_again).
    pub fn watch_shortage(&mut self) {
        let of_runs = self.runs.shortage_for_others();
        let of_others = of_runs.or_else(|| self.exchange.shortage_for_others());
        self.watch.on_check(probe_descriptors(), of_others);
    }

    /// Whether it does, so that this device must not work with other peers.
    pub fn is_short(&self) -> bool {
        self.watch.lasting().is_some()
    }

    /// Repeats the fetches, runs and steps whose shortage may be over.
    pub fn try_again(&mut self, peer: &Peer) {
        self.exchange.use_room();
        if peer.capacity().is_disk_full() {
            return;
        }
        let room = self.store.room();
        self.runs.try_again(room);
        self.preparer.try_again(room, peer.jobs());
    }

    /// The shortage that this job waits for, if it does.
    pub fn shortage_of(&self, job: JobView<'_>, jobs: &Jobs) -> Option<Shortage> {
        let id = job.id();
        self.preparer
            .shortage_of(&id)
            .or_else(|| self.runs.shortage_of(&id, jobs))
            .or_else(|| job.awaits_data().then(|| self.exchange.shortage())?)
            .or_else(|| self.watch.lasting().filter(|_| job.is_running()).cloned())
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

    /// `None` if there is no such job, or if its owner has removed it.
    pub fn story(&self, job: &JobId) -> Option<&Story> {
        self.notes.stories.of(job)
    }

    pub fn stories_mut(&mut self) -> &mut Stories {
        &mut self.notes.stories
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
