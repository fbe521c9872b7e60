//! Custody of jobs: a member of the fleet gets a few requests of this daemon's API, for the jobs
//! that it has handed over. specs/protocol/custody.md.

use super::{Jobs, SaveTicket, StartJob, entries, is_listed};
use crate::{
    admission::Admitted,
    answers::on_disk,
    services::{Context, View},
};
use pocketmesh_api::{
    Answer, Api, Code, Failure, JobSummary, Local, RunJob, Start, blob,
    endpoint::{Endpoint, Input, Items, Output},
    held, job, quote, result,
    run::{RUN_JOB, RunLine},
    server::serve_tunnel,
    status, task, why,
};
use pocketmesh_io::{
    OnDamage, StateFile,
    atomic_file::{self, Access},
    spawn,
};
use pocketmesh_types::{Hash, JobId, PeerId};
use std::{collections::BTreeMap, sync::Arc};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// The jobs that one member has handed over, by their tickets.
type Tickets = BTreeMap<Hash, JobId>;

/// This device as the custodian of other members' jobs.
pub struct Custodian {
    context: Context,
    /// The handlers of the daemon's own API.
    daemon: Local,
    jobs: Arc<dyn Jobs>,
    /// Held from the look at a ticket until its job is on disk.
    turn: tokio::sync::Mutex<()>,
}

impl Custodian {
    pub fn new(context: Context, daemon: Local, jobs: Arc<dyn Jobs>) -> Self {
        Self {
            context,
            daemon,
            jobs,
            turn: ().into(),
        }
    }

    /// Answers one request. Others than members get no answer.
    pub async fn serve(self: Arc<Self>, stream: Admitted) {
        let member = stream.peer();
        if is_listed(&self.context, member).await != Ok(true) {
            return;
        }
        // A member that has returned may start or resume jobs, which its next removal must pause.
        if let Err(error) = self.set_paused(member, false).await {
            tracing::warn!(%error, %member, "failed to note that a member has returned");
            return;
        }
        let guest = Arc::new(Guest {
            custodian: self,
            member,
        });
        let mut api = Api::default();
        macro_rules! pass {
            ($job:expr => $($endpoint:expr),+) => { $(guest.pass(&mut api, $endpoint, $job);)+ };
        }
        pass!(|_| None => blob::PUT_BLOB, blob::GET_BLOB, held::DESCRIBE_BLOB, status::GET_STATUS);
        pass!(|_| None => pocketmesh_api::submit::CHECK_PROGRAMS, pocketmesh_api::submit::COMPILE_PROGRAMS);
        pass!(|id| Some(*id) => job::DESCRIBE_JOB, job::FOLLOW_JOB, job::PAUSE_JOB, job::REMOVE_JOB);
        pass!(|input| Some(input.0) => job::STOP_JOB, job::RESUME_JOB);
        pass!(|id| Some(*id) => result::FOLLOW_STDOUT, result::GET_RECEIPTS, result::MARK_FETCHED);
        pass!(|id| Some(*id) => why::EXPLAIN_JOB, pocketmesh_api::story::GET_STORY);
        pass!(|input| Some(input.0) => result::GET_STDOUT, result::GET_OUTPUTS, result::GET_REPORT);
        pass!(|input| Some(input.0) => result::LIST_FILES, task::DESCRIBE_TASK);
        pass!(|input| Some(input.0.0) => task::GET_TASK_STREAM);
        // No task runs here before its job is taken.
        api.route(quote::TRY_JOB, |_| std::future::ready(Ok(None)));
        api.on(job::LIST_JOBS, &guest, Guest::jobs);
        api.route(RUN_JOB, move |request| Arc::clone(&guest).run(request));
        serve_tunnel(stream.compat(), api).await;
    }

    /// A pause loses nothing, and the owner can tell which of the jobs are a thief's.
    pub async fn pause_jobs_of(self: &Arc<Self>, member: PeerId) {
        if let Err(error) = self.try_pause_jobs_of(member).await {
            tracing::warn!(%error, %member, "failed to pause the jobs of a former member");
        }
    }

    /// Pauses the jobs of each former member, but only once: the owner may have resumed some.
    pub async fn pause_missed_jobs(self: &Arc<Self>) -> Answer<()> {
        let context = self.context.clone();
        let find = move || [entries::TICKETS, entries::PAUSED].map(|it| context.peers_of(it));
        let [members, paused] = on_disk(find).await?;
        for member in members {
            if !paused.contains(&member) && !is_listed(&self.context, member).await? {
                self.pause_jobs_of(member).await;
            }
        }
        Ok(())
    }

    async fn try_pause_jobs_of(self: &Arc<Self>, member: PeerId) -> Answer<()> {
        let guest = Guest {
            custodian: Arc::clone(self),
            member,
        };
        let mut jobs = guest.jobs(()).await?;
        jobs.retain(|job| !job.state.is_final() && !job.ending);
        let mut has_failed = false;
        for &JobSummary { id, .. } in &jobs {
            match self.daemon.call(job::PAUSE_JOB, id).await {
                Ok(_) => tracing::info!(job = %id, %member, "paused the job of a former member"),
                Err(error) => {
                    tracing::warn!(%error, job = %id, %member, "failed to pause a job");
                    has_failed = true;
                }
            }
        }
        // Without the mark, the next start tries again.
        if has_failed || jobs.is_empty() {
            return Ok(());
        }
        self.set_paused(member, true).await
    }

    /// Notes on disk whether the jobs of a member were paused after its last request.
    async fn set_paused(&self, member: PeerId, is_paused: bool) -> Answer<()> {
        let mark = self.context.path_for(entries::PAUSED, member);
        let set = move || {
            if is_paused {
                atomic_file::replace(&mark, b"", Access::Owner)
            } else {
                atomic_file::remove(&mark)
            }
        };
        on_disk(set).await?.map_err(Failure::internal)
    }
}

/// A member that asks.
struct Guest {
    custodian: Arc<Custodian>,
    member: PeerId,
}

impl Guest {
    fn file(&self) -> StateFile<Tickets> {
        let path = self
            .custodian
            .context
            .path_for(entries::TICKETS, self.member);
        // Without its ticket, a job that is handed over again would run and be paid twice.
        let remedy = "remove it at the custodian, where `pocketmesh job list` still shows the jobs";
        StateFile::new(path, OnDamage::Refuse { remedy })
    }

    async fn tickets(&self) -> Answer<Tickets> {
        let file = self.file();
        on_disk(move || file.load())
            .await?
            .map_err(Failure::internal)
    }

    /// Lets the daemon's own handler answer a request, unless it is about another's job.
    fn pass<I: Input, O: Output>(
        self: &Arc<Self>,
        api: &mut Api,
        endpoint: Endpoint<I, O>,
        job: fn(&I::Read) -> Option<JobId>,
    ) {
        let this = Arc::clone(self);
        api.route(endpoint.clone(), move |input| {
            let this = Arc::clone(&this);
            let endpoint = endpoint.clone();
            let job = job(&input);
            async move {
                if let Some(id) = job
                    && !this.tickets().await?.values().any(|own| *own == id)
                {
                    return Err(Failure::no_job(&id));
                }
                this.custodian.daemon.call(endpoint, input).await
            }
        });
    }

    async fn jobs(&self, (): ()) -> Answer<Vec<JobSummary>> {
        // A job that is just being taken is listed too.
        let _turn = self.custodian.turn.lock().await;
        let tickets = self.tickets().await?;
        let mut jobs = self.custodian.daemon.call(job::LIST_JOBS, ()).await?;
        jobs.retain(|job| tickets.values().any(|own| *own == job.id));
        Ok(jobs)
    }

    async fn run(self: Arc<Self>, request: RunJob) -> Answer<Items<RunLine>> {
        let jobs = Arc::clone(&self.custodian.jobs);
        // In a task, so that a member that vanishes does not stop it halfway.
        let start: StartJob = Box::new(|request| {
            let taken = spawn(self.take(request));
            Box::pin(async move { taken.await.map_err(Failure::internal)? })
        });
        jobs.run_with(request, start).await
    }

    async fn take(self: Arc<Self>, mut request: RunJob) -> Answer<Start> {
        let event_loop = &self.custodian.context.event_loop;
        let member = self.member;
        let refuse = |message| Err(Failure::new(Code::Invalid, message));
        // It would run with the consent that this device has, and not with that of the member.
        if request.job.native.is_some() {
            return refuse("a custodian takes no native job: submit it there");
        }
        // With the turn, so that a removal either refuses this job, or finds it and pauses it.
        let _turn = self.custodian.turn.lock().await;
        if !event_loop
            .ask(move |view| view.peer.is_member(&member))
            .await?
        {
            return refuse(
                "the list of the fleet has expired: start the device that began the fleet",
            );
        }
        let Some(ticket) = request.ticket else {
            return refuse("a job for a custodian needs a ticket: add a random one");
        };
        // These are paths on the member's device.
        request.origins.clear();
        let mut tickets = self.tickets().await?;
        let forget = move |view: View<'_>| {
            tickets.retain(|_, id| view.peer.jobs().get(id).is_some());
            tickets
        };
        let mut tickets = event_loop.ask(forget).await?;
        let file = self.file();
        let earlier = tickets.get(&ticket).copied();
        // The ticket comes first: one without a job is forgotten, but a job without one is lost.
        let save: SaveTicket = Box::new(move |job| {
            tickets.insert(ticket, job);
            file.save(&tickets)
        });
        self.custodian.jobs.start_once(request, earlier, save).await
    }
}
