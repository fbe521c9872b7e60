//! The requester's side: jobs from submission to their end. specs/protocol/jobs.md.
//!
//! [`Jobs`] routes each input to the job that it concerns, and stores what the job decides. A job
//! is on disk before it is offered, and a result counts only once it is on disk. So everything here
//! waits for [`Stored`](crate::Input::Stored) before it tells other peers.
//!
//! [`recovery`] replays the journal after a restart. Five machines serve all jobs:
//!
//! | machine | knows |
//! | --- | --- |
//! | [`table`] | the jobs, which of them have changed, and the turns and awards that they share |
//! | [`submissions`] | the jobs that are on their way to the disk |
//! | [`decisions`] | the records for which running jobs wait |
//! | [`reductions`] | how the outputs of jobs are merged, in levels that are jobs too |
//! | [`releases`] | the jobs whose outputs need not be kept any more |

pub mod decisions;
pub mod pairs;
pub mod recovery;
pub mod reduction;
pub mod reductions;
pub mod releases;
pub mod submissions;
pub mod table;

use crate::{
    compute::{
        Course, Effect, Executed, FinalTask, Gathered, LeaseEnded, NoOutcome, ReduceError, RunId,
        Submission, Timer,
        dispatch::leases::lease::Relation,
        dispatch::native::{line::Line, queue},
        job::{Job, view::JobView},
    },
    context::Context,
    effect::Reply,
    input::{CommandId, Item},
    record::RecordId,
};
use alloc::{collections::BTreeMap, string::String, vec::Vec};
use decisions::Decisions;
use pocketmesh_types::{
    BlobId, Bytes, ClaimId, Credits, Hash, Instant, JobId, LeaseId, OfferId, Output, PeerId,
    TaskIndex, TaskInput,
};
use pocketmesh_wire::message::{
    Bid, Claim, Commit, Decline, EndReason, FileReply, Heartbeat, LeaseEnd, NativeReport, NoBid,
    Quote, ReturnTasks,
};
use reduction::Reduction;
use reductions::Reductions;
use releases::Releases;
use submissions::{Origin, Submissions, Submitted};
use table::Table;

/// The jobs of this peer.
///
/// Each method handles one input. Afterwards it carries out what the changed jobs have decided: it
/// starts runs, stores records, and closes complete jobs.
#[derive(Debug, Default)]
pub struct Jobs {
    table: Table,
    submissions: Submissions,
    decisions: Decisions,
    reductions: Reductions,
    releases: Releases,
    /// The tasks of our own jobs that run on this device.
    runs: BTreeMap<RunId, (JobId, TaskIndex)>,
    /// The order in which native jobs get cores.
    line: Line,
    /// When a timer may next make the queue look for free cores.
    dispatch_due: Instant,
    revision: u64,
}

impl Jobs {
    /// All jobs, in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = JobView<'_>> {
        self.table.iter()
    }

    /// The job with this id.
    pub fn get(&self, id: &JobId) -> Option<JobView<'_>> {
        self.table.get(id)
    }

    /// The jobs that still have something to do or to wait for. The others may be thousands.
    pub fn open(&self) -> impl Iterator<Item = JobView<'_>> {
        self.table.open()
    }

    /// Those of them that are [engaged](JobView::is_engaged).
    pub fn engaged(&self) -> impl Iterator<Item = JobView<'_>> {
        self.table.engaged()
    }

    /// A number that grows with each record. While it stays the same, no job and no reduction has
    /// ended, and no job was released or forgotten.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The order in which native jobs get cores.
    pub fn line(&self) -> &Line {
        &self.line
    }

    /// The unfinished job to which a lease belongs.
    pub fn of_lease(&self, lease: &LeaseId) -> Option<JobView<'_>> {
        // Most leases that anybody asks for are live.
        let mut jobs = self.table.engaged().chain(self.table.open());
        jobs.find(|job| job.leases().contains_key(lease))
    }

    /// The workers that hold a lease of a job.
    pub fn workers(&self) -> impl Iterator<Item = &PeerId> {
        self.table
            .engaged()
            .flat_map(|job| job.roster().live())
            .map(|(_, granted)| &granted.lessee().worker)
    }

    /// The workers that were hired as members, lenders or trusted workers.
    pub fn believed(&self) -> impl Iterator<Item = (PeerId, Relation)> {
        self.table
            .open()
            .flat_map(|job| job.roster().of_believed())
            .map(|(_, worker, relation)| (worker, relation))
    }

    /// Whether no job of ours has anything left to do, unless its owner resumes it.
    pub fn are_over(&self) -> bool {
        let rests = |job: JobView<'_>| {
            job.is_paused() && job.roster().is_empty() && job.own_runs().is_idle()
        };
        self.table.open().all(rests)
    }

    /// Whether this is a run of ours for one of our jobs.
    pub fn runs_here(&self, run: &RunId) -> bool {
        self.runs.contains_key(run) || self.reductions.runs().contains_key(run)
    }

    /// The task of ours that this run executes.
    pub fn task_of(&self, run: &RunId) -> Option<(JobId, TaskIndex)> {
        self.runs.get(run).copied()
    }

    /// The job whose outputs this run merges.
    pub fn reduced_by(&self, run: &RunId) -> Option<JobId> {
        self.reductions.runs().get(run).copied()
    }

    /// The number of runs of our own jobs that are under way here.
    pub fn own_runs(&self) -> usize {
        let queued: usize = self.engaged().map(|job| job.own_runs().queued()).sum();
        self.runs.len().saturating_sub(queued) + self.reductions.runs().len()
    }

    /// The jobs of ours that wait for this output.
    pub fn awaiting(&self, item: Item) -> impl Iterator<Item = JobId> {
        self.engaged()
            .filter(move |job| job.outputs().awaits(&item))
            .map(JobView::id)
    }

    /// Whether a native job waits for this list, as an output or as a checkpoint.
    pub fn awaits_folder(&self, item: &Item) -> bool {
        let mut native = self.engaged().filter(|job| job.strategy().is_resumable);
        native.any(|job| {
            job.outputs().awaits(item) || job.checkpoints().awaited().any(|it| it == *item)
        })
    }

    /// The outputs and checkpoints that are being fetched.
    pub fn awaited(&self) -> impl Iterator<Item = Item> {
        self.table
            .engaged()
            .flat_map(|job| job.outputs().awaited().chain(job.checkpoints().awaited()))
    }

    /// The reduction of a job, if it has one.
    pub fn reduction(&self, job: &JobId) -> Option<&Reduction> {
        self.reductions.get(job)
    }

    /// The job to whose reduction this level belongs.
    pub fn parent_of(&self, level: &JobId) -> Option<JobId> {
        self.reductions.parent_of(level)
    }

    /// Whether a job has ended, and its outputs are not merged yet.
    pub fn is_reducing(&self, job: &JobId) -> bool {
        self.reductions.is_reducing(&self.table, job)
    }

    /// The level of a job's reduction that has not ended.
    pub fn level_under_way(&self, job: &JobId) -> Option<JobId> {
        self.reductions.level_under_way(&self.table, job)
    }

    /// The jobs whose outputs need not be kept any more.
    pub fn releases(&self) -> &Releases {
        &self.releases
    }

    /// The job with this id, unless its owner has removed it.
    pub fn shown(&self, id: &JobId) -> Option<JobView<'_>> {
        self.get(id).filter(|_| !self.releases.is_removed(id))
    }

    /// The owner submits a job. This device begins at once; hiring waits until the job is on disk.
    pub fn submit(&mut self, context: &mut Context, command: CommandId, job: Submission) {
        let origin = Origin::Command(command);
        let reduce = job.reduce.clone();
        let id = match self
            .submissions
            .store(context, &mut self.table, job, origin)
        {
            Ok(id) => id,
            Err(reason) => {
                return context.reply(command, Reply::Refused(reason));
            }
        };
        // Results of an earlier job are on their way to the disk before any task is handed out.
        self.table
            .with(&id, |job| self.decisions.store_finals(context, id, job));
        self.table
            .change_engaged(context, |job, _| job.trust_reruns().make_way());
        self.reductions.insert(id, reduce);
        self.table.begin(context, id);
        self.after(context);
    }

    /// The owner ends a job by `stop`. If only its reduction is still running, that is what ends.
    pub fn stop(
        &mut self,
        context: &mut Context,
        command: CommandId,
        id: JobId,
        stop: impl FnOnce(&mut Job, &mut Context),
    ) {
        let id = self.level_under_way(&id).unwrap_or(id);
        self.table.change(context, id, stop);
        self.terminate_runs(context, id);
        let reply = self.get(&id).map_or(Reply::UnknownJob, |_| Reply::Stopped);
        context.reply(command, reply);
        self.after(context);
    }

    /// Asks the commands of a job that stops to end.
    fn terminate_runs(&self, context: &mut Context, id: JobId) {
        if self
            .get(&id)
            .is_some_and(|job| job.strategy().stops_gracefully && job.is_ending())
        {
            for (&run, _) in self.runs.iter().filter(|(_, (job, _))| *job == id) {
                context.emit(Effect::Terminate(run));
            }
        }
    }

    /// The owner pauses or resumes a job, or the current level of its reduction.
    pub fn steer(
        &mut self,
        context: &mut Context,
        command: CommandId,
        id: JobId,
        course: Course,
        budget: Option<Credits>,
    ) {
        let level = self.level_under_way(&id);
        let id = level.unwrap_or(id);
        let refusal = match self.shown(&id) {
            None => return context.reply(command, Reply::UnknownJob),
            Some(job) if !job.is_running() || job.is_ending() => {
                "the job has ended, or is ending: `pocketmesh job rerun --failed` runs the tasks \
                 that it lacks"
            }
            Some(_) if level.is_some() && budget.is_some() => {
                "the outputs are being merged, with what the budget had left: resume without \
                 `--budget`"
            }
            Some(_) => {
                self.table.change(context, id, |job, context| {
                    let record = job.steer(context, course, budget);
                    self.decisions.reply_after(record, command);
                });
                return self.after(context);
            }
        };
        context.reply(command, Reply::Refused(refusal.into()));
    }

    /// A paused job takes over results of an earlier one.
    pub fn adopt(
        &mut self,
        context: &mut Context,
        command: CommandId,
        id: JobId,
        results: Vec<FinalTask>,
    ) {
        // A task with a result from elsewhere must not be under way.
        let rests =
            |job: JobView<'_>| job.is_paused() && job.task_states().is_empty() && job.held() == 0;
        if !self.get(&id).is_some_and(rests) {
            let reason = "the new job was resumed or stopped before it had all old results: repeat \
                          the command";
            return context.reply(command, Reply::Refused(reason.into()));
        }
        self.table.with(&id, |job| {
            job.finals().adopt(results);
            self.decisions.store_finals(context, id, job);
        });
        // This record follows those of the results, so its reply covers them.
        self.steer(context, command, id, Course::Paused, None);
    }

    /// The owner has fetched the result of a job, or removes the job.
    pub fn release(&mut self, context: &mut Context, command: CommandId, id: JobId, remove: bool) {
        let reply = match self.shown(&id) {
            None => Reply::UnknownJob,
            Some(job) if !job.is_over() || self.is_reducing(&id) => {
                Reply::Refused("the job has not ended: stop it first".into())
            }
            Some(_) if remove => {
                self.releases
                    .store(context, &self.reductions, Some(command), id, true);
                return;
            }
            // Nobody waits for this record: without it, the result is only kept for longer.
            Some(_) => {
                if self.releases.get(&id).is_none() {
                    self.releases
                        .store(context, &self.reductions, None, id, false);
                }
                Reply::Released
            }
        };
        context.reply(command, reply);
    }

    /// A record is on disk. The machine that has stored it may rely on it now.
    pub fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        self.revision += 1;
        if let Some(submitted) = self.submissions.on_stored(record) {
            self.on_submitted(context, submitted);
        }
        if let Some(ended) = self.decisions.on_stored(context, &mut self.table, record) {
            let reduced = self.parent_of(&ended).unwrap_or(ended);
            if self.is_reducing(&reduced) {
                self.table.with(&ended, |job| job.trust_reruns().make_way());
            }
            self.reductions.step(context, &self.table, reduced);
        }
        self.reductions.on_stored(context, record);
        self.releases.on_stored(context, &self.table, record);
        self.after(context);
    }

    /// A job is on disk, so others may learn of it.
    fn on_submitted(&mut self, context: &mut Context, submitted: Submitted) {
        match submitted {
            Submitted::Command(command, id) => {
                context.reply(command, Reply::Submitted(id));
                context.timers.set(Timer::OfferAgain(id), context.now);
            }
            Submitted::LevelOf(parent, level) => {
                let view = JobView::of(&level);
                let id = view.id();
                self.reductions.on_level_stored(context, parent, view);
                self.table.insert(*level);
                self.table.begin(context, id);
            }
        }
    }

    /// The driver has gathered outputs for a reduction.
    pub fn on_gathered(
        &mut self,
        context: &mut Context,
        id: JobId,
        result: Result<Gathered, String>,
    ) {
        self.reductions
            .on_gathered(context, &self.table, id, result);
        self.submit_level(context, id);
    }

    /// Submits the next level of a job's reduction, if one is due.
    fn submit_level(&mut self, context: &mut Context, id: JobId) {
        let origin = Origin::LevelOf(id);
        if let Some(level) = self.reductions.take_level(context, &self.table, id)
            && let Err(reason) = self
                .submissions
                .store(context, &mut self.table, level, origin)
        {
            let failed = Err(ReduceError::Failed(reason));
            self.reductions.store_result(context, id, failed);
        }
    }

    /// A worker committed to digests.
    pub fn on_commit(&mut self, context: &mut Context, from: PeerId, commit: Commit) {
        let lease = commit.lease;
        self.with_lease(context, from, lease, |job, context| {
            job.on_commit(context, lease, &commit.commits);
        });
    }

    /// A worker states outcomes.
    pub fn on_claim(
        &mut self,
        context: &mut Context,
        from: PeerId,
        id: ClaimId,
        claim: &Claim,
        attached: Vec<Bytes>,
    ) {
        // The worker's next report may bring a native lease back.
        let job = self.get(&claim.job).filter(|job| job.is_running());
        if job.is_some_and(|job| job.strategy().is_resumable && !job.roster().is_live(&claim.lease))
        {
            return;
        }
        self.with_lease(context, from, claim.lease, |job, context| {
            job.on_claim(context, id, claim, attached);
        });
    }

    /// A worker turned a lease down.
    pub fn on_decline(&mut self, context: &mut Context, from: PeerId, decline: &Decline) {
        let why = LeaseEnded::Declined(decline.reason);
        self.with_lease(context, from, decline.lease, |job, context| {
            job.on_lease_ended(context, decline.lease, why);
        });
    }

    /// A worker gives tasks back.
    pub fn on_return_tasks(&mut self, context: &mut Context, from: PeerId, back: &ReturnTasks) {
        self.with_lease(context, from, back.lease, |job, context| {
            job.on_return_tasks(context, back);
        });
    }

    /// A worker is alive. It is told which of its leases are not known here.
    pub fn on_heartbeat(&mut self, context: &mut Context, from: PeerId, heartbeat: &Heartbeat) {
        for report in &heartbeat.leases {
            self.with_lease(context, from, report.lease, |job, context| {
                job.hiring().on_report(context.now, report);
            });
        }
    }

    /// A worker says which native tasks it holds. If it may not go on, its heartbeat gets the answer.
    pub fn on_report(
        &mut self,
        context: &mut Context,
        from: PeerId,
        is_member: bool,
        report: &NativeReport,
    ) {
        let relation = if is_member {
            Relation::Member
        } else if context.consent.trusts(&from) {
            Relation::Lender
        } else {
            return;
        };
        self.table.change(context, report.job, |job, context| {
            for task in job.on_report(context, from, relation, report) {
                for (run, _) in self.runs.extract_if(.., |_, of| *of == (report.job, task)) {
                    context.emit(Effect::Cancel(run));
                    job.on_cancelled(context.now);
                }
            }
        });
        self.after(context);
    }

    /// A run has saved a checkpoint. One that is not for a job of ours is ignored.
    pub fn on_checkpoint(&mut self, context: &mut Context, run: RunId, files: Output, bytes: u64) {
        if let Some((id, task)) = self.task_of(&run) {
            self.table
                .with(&id, |job| job.on_checkpoint(context, task, files, bytes));
        }
    }

    /// Calls `act` with the job of a lease that `from` holds. If it holds no such lease, tells it
    /// so.
    fn with_lease(
        &mut self,
        context: &mut Context,
        from: PeerId,
        lease: LeaseId,
        act: impl FnOnce(&mut Job, &mut Context),
    ) {
        let holder = self.engaged().find(|job| job.roster().holds(&lease, &from));
        if let Some(id) = holder.map(JobView::id) {
            self.table.change(context, id, |job, context| {
                job.on_heard(context, lease);
                act(job, context);
            });
            self.after(context);
        } else {
            let reason = EndReason::Unknown;
            context.send(from, LeaseEnd { lease, reason });
        }
    }

    /// Runs of our own have ended. Others among them are ignored.
    pub fn on_finished(
        &mut self,
        context: &mut Context,
        runs: Vec<(RunId, Result<Executed, NoOutcome>)>,
    ) {
        for (run, result) in runs {
            match self.runs.remove(&run) {
                Some((job, task)) => self.table.change(context, job, |job, context| {
                    job.on_own_run(context, task, result);
                }),
                None if self.runs_here(&run) => self.reductions.on_finished(context, run, result),
                None => {}
            }
        }
        self.after(context);
    }

    /// The fetch of an output has ended.
    pub fn on_fetched(&mut self, context: &mut Context, item: Item, found: bool) {
        self.table
            .change_engaged(context, |job, context| job.on_output(context, item, found));
        self.after(context);
    }

    /// These files of a task, or of all that wait for them, show a miss.
    pub fn on_missed(&mut self, job: JobId, files: BlobId, task: Option<TaskIndex>, why: &str) {
        self.table
            .with(&job, |job| job.finals().on_missed(files, task, why));
    }

    /// A shortage on this device has delayed a fetch, which is about to fail.
    pub fn on_no_room(&mut self, context: &mut Context, item: &Item) {
        self.table.change_engaged(context, |job, _| {
            job.on_no_room(item);
            false
        });
    }

    /// The driver has read inputs.
    pub fn on_parts_read(
        &mut self,
        context: &mut Context,
        job: JobId,
        parts: Vec<(TaskIndex, Option<TaskInput>)>,
    ) {
        self.table.change(context, job, |job, context| {
            job.on_parts_read(context, parts);
        });
        self.after(context);
    }

    /// A peer has connected, perhaps again. If it is a worker, we resend what it may have missed.
    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        self.table.change_open(context, |job, context| {
            job.on_connected(context, peer);
            false
        });
        self.after(context);
    }

    /// A peer has disconnected, perhaps only for a moment.
    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        self.table.change_open(context, |job, context| {
            job.on_disconnected(context, peer);
            false
        });
        self.after(context);
    }

    /// A peer may have acknowledged a payment. If it is a worker, that makes room for more tasks.
    pub fn on_payment(&mut self, context: &mut Context, from: PeerId) {
        let leases = self.table.engaged();
        let leases = leases.filter_map(|job| Some((job.id(), job.roster().lease_of(&from)?)));
        for (id, lease) in leases.collect::<Vec<_>>() {
            self.table.change(context, id, |job, context| {
                job.assigning().fill_paid(context, lease);
            });
        }
        self.after(context);
    }

    /// The disk has room again. Jobs look for workers and give them tasks.
    pub fn go_on(&mut self, context: &mut Context) {
        self.table.change_open(context, |job, context| {
            job.assigning().fill_all(context);
            job.hiring().hurry(context);
            true
        });
        self.after(context);
    }

    /// The timer for overdue work has fired. Checks the job's leases for faults, and its tasks for
    /// slow ones.
    pub fn on_overdue(&mut self, context: &mut Context, job: JobId) {
        self.table.change(context, job, Job::on_overdue);
        self.after_timer(context);
    }

    /// The deadline of a job has passed.
    pub fn on_deadline(&mut self, context: &mut Context, job: JobId) {
        self.table.change(context, job, |job, context| {
            let wait = JobView::of(job).wait(context);
            job.expire(context, wait);
        });
        self.terminate_runs(context, job);
        self.after(context);
    }

    /// An auction has reached its deadline, or the end of a round.
    pub fn on_auction_closes(&mut self, context: &mut Context, job: JobId) {
        self.table.change(context, job, |job, context| {
            if job.hiring().is_auction_over(context) {
                job.close_auction(context);
            }
        });
        self.after(context);
    }

    /// A job may look for workers again.
    pub fn on_offer_again(&mut self, context: &mut Context, job: JobId) {
        if !self.submissions.contains(job) {
            self.table.find_workers(context, job);
            self.after_timer(context);
            self.share_timer(context, job);
        }
    }

    /// Spares a job its frequent timers while it is one of many in the line. A native job hires
    /// only through the queue, so they do no more than one look for all.
    fn share_timer(&mut self, context: &mut Context, id: JobId) {
        self.line.follow(&mut self.table);
        if self.line.waiting() <= queue::OWN_TIMERS_MAX || !self.line.has(&id) {
            return;
        }
        context.timers.cancel(Timer::OfferAgain(id));
        let at = context.now + queue::SHARED_TIMER;
        context.timers.set_sooner(Timer::Queue, at);
        // It still looks for absent lenders, whenever the pause for one is over.
        if let Some(at) = self.get(&id).and_then(|job| job.next_inquiry(context.now)) {
            context.timers.set(Timer::Inquire(id), at);
        }
    }

    /// The timer that waiting native jobs share has fired. It runs until none waits.
    pub fn on_queue_timer(&mut self, context: &mut Context) {
        self.after(context);
        self.line.follow(&mut self.table);
        if self.line.waiting() > 0 {
            let at = context.now + queue::SHARED_TIMER;
            context.timers.set(Timer::Queue, at);
        }
    }

    /// Workers that need no auction may be free. They get leases of the jobs that have work.
    pub fn hire_directly(&mut self, context: &mut Context) {
        self.table.change_open(context, |job, context| {
            !self.submissions.contains(JobView::of(job).id()) && job.hire_directly(context)
        });
        self.after(context);
    }

    /// The same for one job.
    pub fn hire_for(&mut self, context: &mut Context, id: JobId) {
        self.table.change(context, id, |job, context| {
            job.hire_directly(context);
        });
        self.after(context);
        self.share_timer(context, id);
    }

    /// The driver has read the list of a job's files.
    pub fn on_large_file(&mut self, context: &mut Context, id: JobId, file: Option<BlobId>) {
        if self.table.is_open(&id) {
            self.table.with(&id, |job| job.hiring().on_large_file(file));
            self.on_offer_again(context, id);
        }
    }

    /// A neighbour says whether it has the largest file of a job.
    pub fn on_file_reply(
        &mut self,
        context: &mut Context,
        from: PeerId,
        is_member: bool,
        reply: FileReply,
    ) {
        let take = |job: &mut Job| {
            job.hiring()
                .on_file_reply(context.now, from, is_member, reply)
        };
        let id = reply.job;
        if self.table.is_open(&id) && self.table.with(&id, take) == Some(true) {
            self.on_offer_again(context, id);
        }
    }

    /// A worker answers an inquiry, with its price if it would work.
    pub fn on_answer(
        &mut self,
        context: &mut Context,
        from: PeerId,
        inquiry: OfferId,
        quote: Option<Quote>,
    ) {
        let answer = |job: &mut Job| job.hiring().on_answer(context.now, from, inquiry, quote);
        if let Some(id) = self.table.find(|job| job.awaits_answer(&from, inquiry))
            && self.table.with(&id, answer) == Some(true)
        {
            self.hire_for(context, id);
        }
    }

    /// This device begins to run its own native tasks, or leaves them to members.
    pub fn on_consent_changed(&mut self, context: &mut Context) {
        self.table.change_open(context, |job, context| {
            let view = JobView::of(job);
            let id = view.id();
            let needs_consent = view.strategy().needs_consent;
            if !context.consent.covers(&context.config.me, view.spec()) {
                let mut cancelled = Vec::new();
                for (run, (_, task)) in self.runs.extract_if(.., |_, (of, _)| *of == id) {
                    context.emit(Effect::Cancel(run));
                    cancelled.push(task);
                }
                job.assigning().leave_all(context, cancelled);
            }
            needs_consent
        });
    }

    /// This worker is no longer what it `was` when we hired it. It loses its leases.
    pub fn on_removed(&mut self, context: &mut Context, worker: PeerId, was: Relation) {
        self.table
            .change_open(context, |job, context| job.on_removed(context, worker, was));
        self.after(context);
    }

    /// Denied workers lose their leases. Peers that are no longer denied may bid again.
    pub fn on_denied_changed(&mut self, context: &mut Context) {
        self.table.change_open(context, |job, context| {
            job.dismiss_denied(context);
            job.hiring().hurry(context);
            true
        });
        self.after(context);
    }

    /// A sealed bid for one of our offers.
    pub fn on_bid(&mut self, context: &mut Context, from: PeerId, id: Hash, bid: &Bid) {
        if let Some(job) = self.table.find(|job| job.is_offering(&bid.offer)) {
            self.table.change(context, job, |job, context| {
                if job.hiring().on_bid(context, from, id, bid) {
                    job.close_auction(context);
                }
            });
            self.after(context);
        }
    }

    /// A peer says why it does not bid for one of our offers.
    pub fn on_no_bid(&mut self, context: &mut Context, from: PeerId, no_bid: &NoBid) {
        let offer = no_bid.offer;
        let is_its = |job: &JobView<'_>| job.is_offering(&offer) || job.awaits_answer(&from, offer);
        if let Some(id) = self.table.find(is_its) {
            let is_last = |job: &mut Job| job.hiring().on_no_bid(context, from, no_bid);
            if self.table.with(&id, is_last) == Some(true) {
                self.table.change(context, id, Job::close_auction);
                self.after(context);
            }
            self.on_answer(context, from, offer, None);
        }
    }

    /// Carries out what the changed jobs have decided. Called after every input.
    fn after(&mut self, context: &mut Context) {
        queue::dispatch(context, &mut self.table, &mut self.line, &self.submissions);
        self.carry_out_changed(context);
    }

    /// The same after a timer. Each job has its own, and the queue serves all of them at once.
    fn after_timer(&mut self, context: &mut Context) {
        if context.now < self.dispatch_due {
            return self.carry_out_changed(context);
        }
        self.dispatch_due = context.now + queue::LOOK_EVERY;
        self.after(context);
    }

    fn carry_out_changed(&mut self, context: &mut Context) {
        for id in self.table.take_changed(context) {
            let has_changed = self.carry_out(context, id);
            if self.table.with(&id, Job::is_finished) == Some(true) {
                self.finish(context, id);
            } else if has_changed {
                self.table.mark(id);
            }
        }
    }

    /// Starts a job's own runs, and stores its decisions. Returns whether that has changed the job.
    fn carry_out(&mut self, context: &mut Context, id: JobId) -> bool {
        let has_changed = self.table.with(&id, |job| {
            let has_released = job.release_idle(context);
            job.keep_failures();
            job.fill_own_slots(context);
            job.assigning().read_ahead(context);
            while !context.capacity.is_disk_full()
                && let Some((run, task)) = job.start_run(context, self.runs.len())
            {
                self.runs.insert(run, (id, task));
            }
            let has_reopened = self.decisions.store(context, id, job);
            job.assigning().release_parts(context);
            self.decisions.store_end(context, id, job);
            job.note_idleness(context.now);
            has_released || has_reopened
        });
        has_changed == Some(true)
    }

    /// Nothing more can happen to a job, so our own runs of its tasks no longer matter.
    fn finish(&mut self, context: &mut Context, id: JobId) {
        self.table.finish(&id);
        context.settlement.on_job_over(id);
        self.runs.retain(|&run, &mut (job, _)| {
            if job == id {
                context.emit(Effect::Cancel(run));
            }
            job != id
        });
        // What the job has cost is known now. The next level may have waited for that.
        self.submit_level(context, self.parent_of(&id).unwrap_or(id));
    }
}
