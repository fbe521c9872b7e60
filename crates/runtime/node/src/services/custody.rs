//! Custody: devices hand jobs over to members of their fleet, or to peers whose guests they are.
//! specs/protocol/custody.md.

mod account;
mod blobs;
mod consents;
mod custodian;
pub mod entries;
mod guest;
mod jobs;
mod record;
mod steps;
mod supervision;

pub use jobs::{Jobs, SaveTicket, StartJob};

use consents::Consents;
use custodian::Custodian;
use futures::{
    FutureExt,
    future::{self, BoxFuture},
};
use pocketmesh_api::{Answer, Api, Code, Failure, Local, server::Tunnel};
use pocketmesh_home::Config;
use pocketmesh_home::services::ServiceData;
use pocketmesh_host::{
    Activity, Context, Declaration, Grants, Health, Rules, Service, StreamLimits,
    admission::Admitted, directory::LOOPBACK_BYTES, transfer,
};
use pocketmesh_io::spawn;
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_types::{Hash, JobId, PeerId};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// As many as a command opens at once for the files of a job.
const STREAMS_PER_PEER_MAX: usize = 64;

/// This device as a custodian, and as a device that asks one.
pub struct Custody {
    context: Context,
    consents: watch::Sender<Consents>,
    /// It needs the control API, which is made after the services.
    custodian: OnceLock<Arc<Custodian>>,
}

impl Custody {
    pub fn new(context: Context) -> Self {
        Self {
            context,
            consents: watch::Sender::default(),
            custodian: OnceLock::new(),
        }
    }

    /// Lets members and guests use some of the daemon's handlers from now on.
    pub fn lend(&self, daemon: Local, jobs: Arc<dyn Jobs>) {
        let consents = self.consents.subscribe();
        let custodian = Custodian::new(self.context.clone(), daemon, jobs, consents);
        self.custodian.get_or_init(|| Arc::new(custodian));
    }

    /// Pauses, in the background, the jobs that a former member has handed over.
    pub fn pause_jobs_of(&self, member: PeerId) {
        let Some(custodian) = self.custodian.get().cloned() else {
            return;
        };
        spawn(async move { custodian.pause_jobs_of(member).await });
    }

    /// Begins to look after the jobs that were handed over. The consents must be in force.
    pub fn resume(&self) {
        let Some(custodian) = self.custodian.get().cloned() else {
            return;
        };
        spawn(async move { custodian.supervise().await });
    }
}

impl Service for Custody {
    fn declaration() -> Declaration {
        Declaration {
            data: ServiceData::new("custody", entries::ALL),
            reasons: &[],
            protocol: "custody",
            is_announced: true,
            heeds_denials: true,
            streams: StreamLimits::per_peer(STREAMS_PER_PEER_MAX),
            access: None,
            start: |context| Box::new(Self::new(context)),
        }
    }

    fn register(&self, api: &mut Api) {
        let context = self.context.clone();
        let own = self.custodian.get().cloned();
        api.forward(Arc::new(move |custodian| {
            match own.as_ref().and_then(|own| open_here(own, custodian)) {
                Some(tunnel) => future::ok(tunnel).boxed(),
                None => open(context.clone(), custodian).boxed(),
            }
        }));
    }

    fn enforce(&mut self, rules: Rules<'_>) -> Option<Input> {
        // A job that is handed over counts as the owner's own, so no pause of the device concerns it.
        let consents = Consents::of(rules);
        if *self.consents.borrow() != consents {
            self.consents.send_replace(consents);
        }
        None
    }

    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()> {
        match self.custodian.get() {
            Some(custodian) => {
                guest::serve(Arc::clone(custodian), stream.peer(), None, stream.compat()).boxed()
            }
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
        // The grants of the fleet include custody.
        future::ok(self.consents.borrow().grants(self.context.me())).boxed()
    }

    /// Its consents are rows of the table.
    fn on_removed(&mut self, _: &BTreeSet<PeerId>) {}
}

/// Opens a stream to this device, if `name` is its own id, or that of steps which run here.
fn open_here(custodian: &Arc<Custodian>, name: PeerId) -> Option<Box<dyn Tunnel>> {
    let id = JobId(Hash(name.0));
    let (peer, steps) = match custodian.running.lock().get(&id) {
        Some(running) => (running.record.peer, Some(id)),
        None if name == custodian.context.me() => (name, None),
        None => return None,
    };
    let (ours, theirs) = tokio::io::duplex(LOOPBACK_BYTES);
    spawn(guest::serve(Arc::clone(custodian), peer, steps, theirs));
    Some(Box::new(ours))
}

/// Opens the stream for one request to a custodian.
async fn open(context: Context, custodian: PeerId) -> Answer<Box<dyn Tunnel>> {
    context.event_loop.go_online().await?;
    let stream = context.directory.open(custodian).await.map_err(|error| {
        let message = format!(
            "cannot reach the custodian ({error}): check that its daemon runs, with this release"
        );
        transfer::unreached(&context.network, Failure::new(Code::Unreachable, message))
    })?;
    Ok(Box::new(stream.compat()))
}
