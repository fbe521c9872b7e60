//! The requests of this daemon's API that another device gets, for the jobs that it has handed over.
//! specs/protocol/custody.md.

use super::{
    SaveTicket, StartJob,
    account::Refusal,
    consents::Allowance,
    custodian::{Custodian, load},
    steps,
    supervision::Statement,
};
use futures::{StreamExt, TryStreamExt};
use pocketmesh_api::{
    Answer, Api, Blob, Chunks, Code, Failure, JobPrograms, JobSummary, ResultScope, ResumeJob,
    RunJob, Start, StopJob, TaskFiles, blob, builtin,
    custody::{self, End, Steps, SubmitSteps, Terms},
    endpoint::{Endpoint, Input, Items, Output},
    held, job, quote, result,
    run::{RUN_JOB, RunLine},
    server::{Tunnel, serve_tunnel},
    status, story, submit, task, why,
};
use pocketmesh_host::View;
use pocketmesh_io::{now, spawn};
use pocketmesh_types::{BlobId, JobId, PeerId};
use std::sync::Arc;

/// A device that asks.
pub struct Caller {
    custodian: Arc<Custodian>,
    peer: PeerId,
    /// `None` for a member of the fleet, and for this device.
    allowance: Option<Allowance>,
    /// The steps whose process asks in the device's name.
    steps: Option<JobId>,
}

/// What a request names, and what therefore has to be the caller's.
enum Subject {
    Job(JobId),
    Blobs(Vec<BlobId>),
}

/// Answers one request. A device that is neither member nor guest gets no answer.
pub async fn serve(
    custodian: Arc<Custodian>,
    peer: PeerId,
    steps: Option<JobId>,
    tunnel: impl Tunnel,
) {
    let Ok(allowance) = custodian.admit(peer).await else {
        return;
    };
    // A device that has returned may start or resume jobs, which its next removal must pause.
    if let Err(error) = custodian.set_paused(peer, false).await {
        tracing::warn!(%error, %peer, "failed to note that a member or a guest has returned");
        return;
    }
    let caller = Arc::new(Caller {
        custodian,
        peer,
        allowance,
        steps,
    });
    serve_tunnel(tunnel, caller.api()).await;
}

impl Caller {
    fn api(self: Arc<Self>) -> Api {
        use Subject::{Blobs, Job};
        let mut api = Api::default();
        macro_rules! pass {
            ($subject:expr => $($endpoint:expr),+) => { $(self.pass(&mut api, $endpoint, $subject);)+ };
        }
        if self.allowance.is_none() {
            pass!(|_| Blobs(Vec::new()) => status::GET_STATUS);
        }
        pass!(|_| Blobs(Vec::new()) => builtin::LIST_PROGRAMS);
        pass!(|id| Blobs(vec![*id]) => blob::GET_BLOB, held::DESCRIBE_BLOB);
        pass!(|ids| Blobs(ids.clone()) => blob::GET_BLOBS);
        pass!(|all| Blobs(ids_of(all)) => submit::CHECK_PROGRAMS, submit::COMPILE_PROGRAMS);
        pass!(|id| Job(*id) => job::DESCRIBE_JOB, job::FOLLOW_JOB, job::PAUSE_JOB);
        pass!(|id| Job(*id) => result::FOLLOW_STDOUT, result::GET_RECEIPTS, result::MARK_FETCHED);
        pass!(|id| Job(*id) => why::EXPLAIN_JOB, story::GET_STORY);
        pass!(|input| Job(input.0) => result::GET_STDOUT, result::GET_OUTPUTS, result::GET_REPORT);
        pass!(|input| Job(input.0) => job::STOP_JOB, task::DESCRIBE_TASK, task::GET_LOGS);
        pass!(|input| Job(input.0.0) => task::GET_TASK_STREAM);
        // No task runs here before its job is taken.
        api.route(quote::TRY_JOB, |_| std::future::ready(Ok(None)));
        api.on(custody::GET_TERMS, &self, Self::terms);
        api.on(blob::PUT_BLOB, &self, Self::put);
        api.on(blob::PUT_BLOBS, &self, Self::put_batch);
        api.on(result::LIST_FILES, &self, Self::files);
        api.on(job::LIST_JOBS, &self, Self::jobs);
        api.on(job::RESUME_JOB, &self, Self::resume);
        api.on(job::REMOVE_JOB, &self, Self::remove);
        api.on(custody::LIST_STEPS, &self, Self::list_steps);
        api.on(custody::STOP_STEPS, &self, Self::stop_steps);
        api.on(custody::REMOVE_STEPS, &self, Self::remove_steps);
        let this = Arc::clone(&self);
        api.route(custody::SUBMIT_STEPS, move |request| {
            // In a task, as for a job.
            let taken = spawn(Arc::clone(&this).take_steps(request));
            async move { taken.await.map_err(Failure::internal)? }
        });
        api.route(RUN_JOB, move |request| Arc::clone(&self).run(request));
        api
    }

    /// Lets the daemon's own handler answer a request, unless it is about what is another's.
    fn pass<I: Input, O: Output>(
        self: &Arc<Self>,
        api: &mut Api,
        endpoint: Endpoint<I, O>,
        subject: fn(&I::Read) -> Subject,
    ) {
        let this = Arc::clone(self);
        api.route(endpoint.clone(), move |input| {
            let this = Arc::clone(&this);
            let endpoint = endpoint.clone();
            let subject = subject(&input);
            async move {
                match subject {
                    Subject::Job(id) => this.require_job(id).await?,
                    Subject::Blobs(ids) => this.require_blobs(ids)?,
                }
                this.custodian.daemon.call(endpoint, input).await
            }
        });
    }

    async fn require_job(&self, id: JobId) -> Answer<()> {
        let tickets = load(self.custodian.tickets(self.peer)).await?;
        if !tickets.values().any(|own| *own == id) {
            return Err(Failure::no_job(&id));
        }
        Ok(())
    }

    fn require_blobs(&self, ids: Vec<BlobId>) -> Answer<()> {
        match self.allowance {
            Some(_) => self.custodian.blobs.require(self.peer, ids),
            None => Ok(()),
        }
    }

    async fn statement(&self, allowance: Allowance) -> Answer<Statement> {
        let _turn = self.custodian.turn.lock().await;
        self.custodian.statement(allowance).await
    }

    async fn terms(&self, (): ()) -> Answer<Option<Terms>> {
        let Some(allowance @ Allowance { terms, .. }) = self.allowance else {
            return Ok(None);
        };
        if now() >= terms.until {
            return Err(Refusal::Expired.into());
        }
        let budget = self.statement(allowance).await?.account.left(&terms);
        Ok(Some(Terms { budget, ..terms }))
    }

    async fn put(&self, chunks: Chunks) -> Answer<Blob> {
        let chunks = self.limit(chunks)?;
        let stored = self.custodian.daemon.call(blob::PUT_BLOB, chunks).await?;
        self.note_uploaded(&[stored]);
        Ok(stored)
    }

    async fn put_batch(&self, chunks: Chunks) -> Answer<Vec<Blob>> {
        let chunks = self.limit(chunks)?;
        let stored = self.custodian.daemon.call(blob::PUT_BLOBS, chunks).await?;
        self.note_uploaded(&stored);
        Ok(stored)
    }

    /// Holds a guest's upload to its terms.
    fn limit(&self, chunks: Chunks) -> Answer<Chunks> {
        let Some(Allowance { account, terms }) = self.allowance else {
            return Ok(chunks);
        };
        if now() >= terms.until {
            return Err(Refusal::Expired.into());
        }
        Ok(self.custodian.blobs.limit(account, terms.disk, chunks))
    }

    fn note_uploaded(&self, blobs: &[Blob]) {
        if self.allowance.is_some() {
            let ids = blobs.iter().map(|blob| blob.id);
            self.custodian.blobs.add(self.peer, ids);
        }
    }

    async fn files(&self, input: (JobId, ResultScope)) -> Answer<Items<TaskFiles>> {
        self.require_job(input.0).await?;
        let lists = self
            .custodian
            .daemon
            .call(result::LIST_FILES, input)
            .await?;
        if self.allowance.is_none() {
            return Ok(lists);
        }
        let custodian = Arc::clone(&self.custodian);
        let peer = self.peer;
        let noted = lists.inspect_ok(move |list| {
            let blobs = list.files.iter().map(|file| file.blob);
            custodian.blobs.add(peer, blobs);
        });
        Ok(noted.boxed())
    }

    async fn jobs(&self, (): ()) -> Answer<Vec<JobSummary>> {
        self.custodian.jobs_of(self.peer).await
    }

    async fn resume(&self, (id, how): (JobId, ResumeJob)) -> Answer<JobSummary> {
        self.require_job(id).await?;
        // A former member may be a guest now, and its older jobs have no budget.
        if let Some(allowance) = self.allowance
            && (how.budget.is_some() || !self.statement(allowance).await?.account.has(&id))
        {
            let message = "only the custodian's owner can give this job another budget";
            return Err(Failure::new(Code::Forbidden, message));
        }
        self.custodian.daemon.call(job::RESUME_JOB, (id, how)).await
    }

    async fn remove(&self, id: JobId) -> Answer<()> {
        self.require_job(id).await?;
        // Afterwards, nothing would say how little of its budget the job has used.
        if let Some(allowance) = self.allowance {
            self.statement(allowance).await?;
        }
        self.custodian.daemon.call(job::REMOVE_JOB, id).await
    }

    async fn run(self: Arc<Self>, request: RunJob) -> Answer<Items<RunLine>> {
        let jobs = Arc::clone(&self.custodian.jobs);
        // In a task, so that a device that vanishes does not stop it halfway.
        let start: StartJob = Box::new(|request| {
            let taken = spawn(self.take(request));
            Box::pin(async move { taken.await.map_err(Failure::internal)? })
        });
        jobs.run_with(request, start).await
    }

    async fn take(self: Arc<Self>, mut request: RunJob) -> Answer<Start> {
        // It would run with the consent that this device has, and not with that of the caller.
        if request.job.native.is_some() {
            return Err(invalid("a custodian takes no native job: submit it there"));
        }
        let ticket = request.ticket;
        let ticket = ticket
            .ok_or_else(|| invalid("a job for a custodian needs a ticket: add a random one"))?;
        match self.require_blobs(ids_of(&request.job.programs())) {
            Err(_) if request.only_if_compiled => return Ok(Start::NotCompiled),
            programs => programs?,
        }
        self.require_blobs(inputs_of(&request))?;
        // These are paths on the caller's device.
        request.origins.clear();
        // With the turn, so that a removal either refuses this job, or finds it and pauses it.
        let _turn = self.custodian.turn.lock().await;
        let allowance = self.admit_new().await?;
        if let Some(id) = self.steps {
            let running = self.custodian.running.lock();
            let steps = running
                .get(&id)
                .ok_or_else(|| invalid("the steps have ended"))?;
            steps.record.privacy.apply(&mut request.job);
        }
        let file = self.custodian.tickets(self.peer);
        let mut tickets = load(file.clone()).await?;
        let forget = move |view: View<'_>| {
            tickets.retain(|_, id| view.peer.jobs().get(id).is_some());
            tickets
        };
        let mut tickets = self.custodian.context.event_loop.ask(forget).await?;
        let earlier = tickets.get(&ticket).copied();
        let allowance = allowance.filter(|_| earlier.is_none());
        let mut charge = None;
        if let Some(allowance @ Allowance { terms, .. }) = allowance {
            let Statement { account, bytes, .. } = self.custodian.statement(allowance).await?;
            let budget = account.fit(&mut request.job, &terms, bytes, now())?;
            charge = Some((allowance.account, budget));
        }
        let accounts = self.custodian.accounts();
        // These come first: without a job they are forgotten, but a job without them is lost.
        let save: SaveTicket = Box::new(move |job| {
            if let Some((account, budget)) = charge {
                let mut all = accounts.load()?;
                all.entry(account).or_default().reserve(job, budget);
                accounts.save(&all)?;
            }
            tickets.insert(ticket, job);
            file.save(&tickets)
        });
        self.custodian.jobs.start_once(request, earlier, save).await
    }

    async fn take_steps(self: Arc<Self>, request: SubmitSteps) -> Answer<JobId> {
        self.require_blobs(request.files.iter().map(|file| file.blob).collect())?;
        let _turn = self.custodian.turn.lock().await;
        let allowance = self.admit_new().await?;
        let id = request.id(self.peer);
        if self.find_steps(id).await?.is_some() {
            return Ok(id);
        }
        if let Some(allowance) = allowance {
            let Statement { account, bytes, .. } = self.custodian.statement(allowance).await?;
            let lens = request.files.iter().map(|file| file.len);
            let bytes = lens.fold(bytes, u64::saturating_add);
            account.check(&allowance.terms, bytes, now())?;
        }
        steps::take(&self.custodian, self.peer, allowance, request).await?;
        Ok(id)
    }

    async fn list_steps(&self, (): ()) -> Answer<Vec<Steps>> {
        steps::of_peer(&self.custodian, self.peer).await
    }

    async fn find_steps(&self, id: JobId) -> Answer<Option<Steps>> {
        let mut all = self.list_steps(()).await?.into_iter();
        Ok(all.find(|steps| steps.id == id))
    }

    /// The jobs of these steps that still exist.
    async fn jobs_of_steps(&self, id: JobId) -> Answer<Vec<JobSummary>> {
        let steps = self.find_steps(id).await?;
        let ids = steps.map(|steps| steps.jobs).unwrap_or_default();
        let mut jobs = self.jobs(()).await?;
        jobs.retain(|job| ids.contains(&Some(job.id)));
        Ok(jobs)
    }

    async fn stop_steps(&self, id: JobId) -> Answer<()> {
        let steps = self.find_steps(id).await?;
        steps.ok_or_else(|| Failure::no_job(&id))?;
        steps::end(&self.custodian, id, End::Stopped).await?;
        let jobs = self.jobs_of_steps(id).await?;
        for job in jobs.into_iter().filter(|job| !job.state.is_final()) {
            let stop = (job.id, StopJob::default());
            self.custodian.daemon.call(job::STOP_JOB, stop).await?;
        }
        Ok(())
    }

    async fn remove_steps(&self, id: JobId) -> Answer<()> {
        let Some(Steps { end, .. }) = self.find_steps(id).await? else {
            return Ok(());
        };
        if end.is_none() {
            let message = "the steps have not ended: use `job stop` first";
            return Err(Failure::new(Code::NotFinished, message));
        }
        for job in self.jobs_of_steps(id).await? {
            self.remove(job.id).await?;
        }
        steps::forget(&self.custodian, id).await
    }

    /// The limits for new work. The owner may have changed them since the request began.
    async fn admit_new(&self) -> Answer<Option<Allowance>> {
        let peer = self.peer;
        let allowance = self.custodian.admit(peer).await?;
        // Its blobs were not checked, and will not do for a guest.
        if allowance.is_some() != self.allowance.is_some() {
            return Err(invalid("the custodian's fleet has changed: try again"));
        }
        let event_loop = &self.custodian.context.event_loop;
        let is_member =
            event_loop.ask(move |view| peer == view.peer.me() || view.peer.is_member(&peer));
        if allowance.is_none() && !is_member.await? {
            return Err(invalid(
                "the list of the fleet has expired: start the device that began the fleet",
            ));
        }
        Ok(allowance)
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::new(Code::Quota, refusal.to_string())
    }
}

fn invalid(message: &str) -> Failure {
    Failure::new(Code::Invalid, message)
}

fn ids_of(programs: &JobPrograms) -> Vec<BlobId> {
    let others = programs.reduce.into_iter().chain(programs.check);
    others.chain([programs.program]).collect()
}

/// The blobs that a job reads, and that its request does not bring along.
fn inputs_of(request: &RunJob) -> Vec<BlobId> {
    let mut ids = Vec::from_iter(request.job.files.iter().map(|file| file.blob));
    if let pocketmesh_api::Input::Split { sources, .. } = &request.job.input {
        let attached = request.source.as_ref().map(|source| BlobId::of(&source.0));
        let blobs = sources.iter().map(|source| source.blob);
        ids.extend(blobs.filter(|blob| Some(*blob) != attached));
    }
    ids
}
