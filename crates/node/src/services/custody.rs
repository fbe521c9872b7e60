//! Custody: members of a fleet hand jobs over to each other, and ask about them.
//! specs/protocol/custody.md.

pub mod entries;
mod guest;

use super::{Activity, Context, Declaration, Grants, Health, Rules, Service, StreamLimits};
use crate::{admission::Admitted, answers::no_member, home::Config, transfer};
use futures::{
    FutureExt,
    future::{self, BoxFuture},
};
use guest::Custodian;
use pocketmesh_api::{
    Answer, Api, Code, Failure, Local, RunJob, Start, endpoint::Items, run::RunLine, server::Tunnel,
};
use pocketmesh_io::spawn;
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_types::{JobId, PeerId};
use std::collections::BTreeSet;
use std::{
    io,
    sync::{Arc, OnceLock},
};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// As many as a command opens at once for the files of a job.
const STREAMS_PER_PEER_MAX: usize = 64;

/// Starts the job of a request.
pub type StartJob = Box<dyn FnOnce(RunJob) -> BoxFuture<'static, Answer<Start>> + Send>;
/// Notes on disk that a ticket stands for this job. It blocks.
pub type SaveTicket = Box<dyn FnOnce(JobId) -> io::Result<()> + Send>;

/// What a custodian needs of batch computing beyond the requests of the API.
#[async_trait::async_trait]
pub trait Jobs: Send + Sync {
    /// Answers as `RUN_JOB` does, for a job that `start` starts.
    async fn run_with(self: Arc<Self>, request: RunJob, start: StartJob) -> Answer<Items<RunLine>>;

    /// Checks a job, saves its ticket, and submits it. If the same request has brought an `earlier`
    /// job, this answers with that one instead.
    async fn start_once(
        &self,
        request: RunJob,
        earlier: Option<JobId>,
        save: SaveTicket,
    ) -> Answer<Start>;
}

/// This device as a custodian, and as a member that asks one.
pub struct Custody {
    context: Context,
    /// It needs the control API, which is made after the services.
    custodian: OnceLock<Arc<Custodian>>,
}

impl Custody {
    pub fn new(context: Context) -> Self {
        Self {
            context,
            custodian: OnceLock::new(),
        }
    }

    /// Lets members use some of the daemon's handlers from now on.
    pub fn lend(&self, daemon: Local, jobs: Arc<dyn Jobs>) {
        let custodian = Custodian::new(self.context.clone(), daemon, jobs);
        self.custodian.get_or_init(|| Arc::new(custodian));
    }

    /// Pauses, in the background, the jobs that a former member has handed over.
    pub fn pause_jobs_of(&self, member: PeerId) {
        let Some(custodian) = self.custodian.get().cloned() else {
            return;
        };
        spawn(async move { custodian.pause_jobs_of(member).await });
    }

    /// Catches up, in the background, on the pauses that a crash has prevented. The protocol
    /// reports a former member only once.
    pub fn resume(&self) {
        let Some(custodian) = self.custodian.get().cloned() else {
            return;
        };
        spawn(async move {
            if let Err(error) = custodian.pause_missed_jobs().await {
                tracing::warn!(%error, "failed to look for the jobs of former members");
            }
        });
    }
}

impl Service for Custody {
    fn declaration() -> Declaration {
        Declaration {
            name: "custody",
            entries: entries::ALL,
            reasons: &[],
            protocol: "custody",
            streams: StreamLimits::per_peer(STREAMS_PER_PEER_MAX),
        }
    }

    fn register(&self, api: &mut Api) {
        let context = self.context.clone();
        api.forward(Arc::new(move |custodian| {
            open(context.clone(), custodian).boxed()
        }));
    }

    fn enforce(&mut self, _: Rules<'_>) -> Option<Input> {
        // Only the fleet is served, and its jobs count as the owner's own.
        None
    }

    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()> {
        match self.custodian.get() {
            Some(custodian) => Arc::clone(custodian).serve(stream).boxed(),
            None => future::ready(()).boxed(),
        }
    }

    fn activity(&self) -> Activity {
        // The protocol knows the peers of this service.
        Activity::default()
    }

    fn health(&self) -> BoxFuture<'static, Answer<Health>> {
        // Its jobs report as all others do, and its files are checked as entries.
        future::ok(Health::default()).boxed()
    }

    fn grants(&self, _: &Peer, _: &Config) -> Grants {
        // It serves exactly the members of the fleet, whose grants include it.
        future::ok(Vec::new()).boxed()
    }

    /// Only members of the fleet hand jobs over.
    fn on_removed(&mut self, _: &BTreeSet<PeerId>) {}
}

/// Whether the fleet lists a peer. An expired list counts too, so that results are available while
/// the owner's device is away.
async fn is_listed(context: &Context, peer: PeerId) -> Answer<bool> {
    context
        .event_loop
        .ask(move |view| view.peer.fleet().is_listed(&peer))
        .await
}

/// Opens the stream for one request to a custodian.
async fn open(context: Context, custodian: PeerId) -> Answer<Box<dyn Tunnel>> {
    if !is_listed(&context, custodian).await? {
        return Err(no_member());
    }
    context.event_loop.go_online().await?;
    let stream = context.directory.open(custodian).await.map_err(|error| {
        let message = format!(
            "cannot reach the custodian ({error}): check that its daemon runs, with this release"
        );
        transfer::unreached(&context.network, Failure::new(Code::Unreachable, message))
    })?;
    Ok(Box::new(stream.compat()))
}
