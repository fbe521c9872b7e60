//! Custody of jobs: a member of the fleet gets a few requests of this daemon's API, for the jobs
//! that it has handed over. specs/custody.md.

use super::{ControlServer, on_disk, run, submit};
use crate::{
    driver::Driver,
    services::custody::{Desk, PROTOCOL},
};
use futures::FutureExt;
use pocketmesh_api::{
    Answer, Api, Code, Failure, JobSummary, Local, RunJob, Start, blob,
    endpoint::{Endpoint, Input, Items, Output},
    held, job, quote, result,
    run::{RUN_JOB, RunLine},
    server::{Tunnel, serve_tunnel},
    status, task, why,
};
use pocketmesh_network::Stream;
use pocketmesh_store::atomic_file::{self, Access};
use pocketmesh_types::{Hash, JobId, PeerId};
use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// The jobs that one member has handed over, by their tickets.
type Tickets = BTreeMap<Hash, JobId>;

pub struct Custodian {
    server: Arc<ControlServer>,
    daemon: Local,
    /// Held from the look at a ticket until its job is on disk.
    turn: tokio::sync::Mutex<()>,
}

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>, desk: &Desk) {
    let server = Arc::clone(server);
    desk.get_or_init(|| {
        Arc::new(Custodian {
            server: Arc::clone(&server),
            daemon: api.local(),
            turn: ().into(),
        })
    });
    api.forward(Arc::new(move |custodian| {
        open(Arc::clone(&server), custodian).boxed()
    }));
}

/// Results must be had even if the list has expired, because the owner's device was away.
async fn is_listed(server: &ControlServer, peer: PeerId) -> Answer<bool> {
    server
        .with_driver(move |driver| {
            driver
                .peer()
                .fleet()
                .list()
                .is_some_and(|it| it.names(&peer))
        })
        .await
}

pub(super) fn no_member() -> Failure {
    let message = "a custodian must be a member of your fleet: `pocketmesh fleet list` shows them";
    Failure::new(Code::Invalid, message)
}

async fn open(server: Arc<ControlServer>, custodian: PeerId) -> Answer<Box<dyn Tunnel>> {
    if !is_listed(&server, custodian).await? {
        return Err(no_member());
    }
    server.go_online().await?;
    server.storage.directory.reach(custodian).await;
    let stream = server.network.open(custodian, PROTOCOL).await.map_err(|error| {
        let message = format!("cannot reach the custodian ({error}): check that its daemon runs, with this release");
        Failure::new(Code::Unreachable, message)
    })?;
    Ok(Box::new(stream.compat()))
}

impl Custodian {
    /// Answers one request. Others than members get no answer.
    pub async fn serve(self: Arc<Self>, member: PeerId, stream: Stream) {
        if is_listed(&self.server, member).await != Ok(true) {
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
        pass!(|it| Some(it.0) => job::STOP_JOB, job::RESUME_JOB);
        pass!(|id| Some(*id) => result::FOLLOW_STDOUT, result::GET_RECEIPTS, result::MARK_FETCHED);
        pass!(|id| Some(*id) => why::EXPLAIN_JOB);
        pass!(|it| Some(it.0) => result::GET_STDOUT, result::GET_OUTPUTS, result::GET_REPORT);
        pass!(|it| Some(it.0) => result::LIST_FILES, task::DESCRIBE_TASK);
        pass!(|it| Some(it.0.0) => task::GET_TASK_STREAM);
        // No task runs here before its job is taken.
        api.route(quote::TRY_JOB, |_| std::future::ready(Ok(None)));
        api.on(job::LIST_JOBS, &guest, Guest::jobs);
        api.route(RUN_JOB, move |request| Arc::clone(&guest).run(request));
        serve_tunnel(stream.compat(), api).await;
    }
}

/// A member that asks.
struct Guest {
    custodian: Arc<Custodian>,
    member: PeerId,
}

impl Guest {
    fn file(&self) -> PathBuf {
        self.custodian
            .server
            .home()
            .dir()
            .join(format!("custody-{}.json", self.member))
    }

    async fn tickets(&self) -> Answer<Tickets> {
        match tokio::fs::read(self.file()).await {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(Failure::internal),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Tickets::new()),
            Err(error) => Err(Failure::internal(error)),
        }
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
        let server = Arc::clone(&self.custodian.server);
        // In a task, so that a member that vanishes does not stop it halfway.
        let take = |request| async {
            tokio::spawn(self.take(request))
                .await
                .map_err(Failure::internal)?
        };
        run::run_with(server, request, take).await
    }

    async fn take(self: Arc<Self>, mut request: RunJob) -> Answer<Start> {
        let server = &self.custodian.server;
        let member = self.member;
        let refuse = |message| Err(Failure::new(Code::Invalid, message));
        // It would run with the consent that this device has, and not with that of the member.
        if request.job.native.is_some() {
            return refuse("a custodian takes no native job: submit it there");
        }
        if !server
            .with_driver(move |driver| driver.peer().is_member(&member))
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
        let _turn = self.custodian.turn.lock().await;
        let mut tickets = self.tickets().await?;
        let forget = move |driver: &Driver| {
            tickets.retain(|_, id| driver.peer().jobs().get(id).is_some());
            tickets
        };
        let mut tickets = server.with_driver(forget).await?;
        let file = self.file();
        let hand_over = |prepared: submit::PreparedJob| async move {
            if let Some(&id) = tickets.get(&ticket) {
                return submit::submitted(server, id, prepared.job.tasks, prepared.notes).await;
            }
            // The ticket comes first: one without a job is forgotten, but a job without one is lost.
            tickets.insert(ticket, prepared.id());
            let save =
                move || atomic_file::replace(&file, &serde_json::to_vec(&tickets)?, Access::Owner);
            on_disk(save).await?.map_err(Failure::internal)?;
            submit::hand_over(server, prepared).await
        };
        submit::start_with(server, request, hand_over).await
    }
}
