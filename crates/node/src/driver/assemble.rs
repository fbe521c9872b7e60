//! Builds the event loop, with everything that is connected to it.

use super::{Commands, Driver, EventSources, Mesh};
use crate::{
    blobs::Exchange,
    clock::Clock,
    compute::{
        Compute, models::Models, native::NativeRuns, provisional::PieceSender, runner::TaskRunner,
        runs::Runs,
    },
    control::{ControlServer, LIVE_STREAMS_MAX},
    credit::payments::Payments,
    device::{Device, Enforcer, settings::Settings},
    disk::{Disk, recover::Recovered, space::DiskMonitor},
    home::{Home, Size},
    measures::Measuring,
    services::{Protocols, Services, chain::Plugin},
    views::{owner_log::OwnerLog, why::Observer},
};
use parking_lot::Mutex;
use pocketmesh_blobs::{Rates, Store, Strangers, Uplink};
use pocketmesh_network::{Events, Handle};
use pocketmesh_sandbox::Executor;
use pocketmesh_wire::Key;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

/// Requests of the control API that wait for the loop.
const REQUESTS_MAX: usize = 256;

/// What a daemon opens before its loop starts.
pub struct Opened {
    pub home: Home,
    pub space: DiskMonitor,
    pub device: Device,
    pub key: Key,
    pub network: Handle,
    pub network_events: Events,
    /// Those that the network was started with.
    pub protocols: Protocols,
    pub store: Store,
    pub models: Models,
    /// Checks programs.
    pub executor: Arc<dyn Executor>,
    /// Runs the protocol's tasks. It may be the same.
    pub task_executor: Arc<dyn Executor>,
    pub recovered: Recovered,
    /// Whether the work of others need not wait for the owner's programs.
    pub dedicated: bool,
    pub chain: Option<Arc<dyn Plugin>>,
}

/// Connects the parts of a daemon: the event loop, its sources, and the server of the control API.
pub fn assemble(opened: Opened) -> (Driver, EventSources, ControlServer) {
    let Opened {
        home,
        network,
        store,
        executor,
        recovered,
        protocols,
        ..
    } = opened;
    let key = Arc::new(opened.key);
    let (exchange, fetched) = Exchange::new(store.clone(), network.clone(), uplink(&home));
    exchange.announcements.add_kept();
    let (runner, finished) = TaskRunner::new(opened.task_executor, store.clone());
    let pieces = PieceSender::new(network.clone(), Arc::clone(&key));
    let me = network.peer_id();
    let native = NativeRuns::new(home.dir(), me, store.clone(), runner.finished());
    let runs = Runs::new(
        runner,
        native,
        Arc::clone(&executor),
        store.clone(),
        pieces,
        opened.dedicated,
    );
    let proof_store = recovered.jobs.proof_store.clone();
    let (compute, prepared) = Compute::new(store.clone(), exchange.clone(), runs, recovered.jobs);
    let (requests, request_receiver) = mpsc::channel(REQUESTS_MAX);
    let live_home = Arc::new(Mutex::new(home.clone()));
    let services = Services::new(protocols, &live_home, &network, &exchange, &key, &requests);
    let server = ControlServer {
        home: live_home,
        requests,
        network: network.clone(),
        store: store.clone(),
        models: Arc::new(opened.models),
        exchange: exchange.clone(),
        results: compute.results().clone(),
        proof_store,
        executor: Arc::clone(&executor),
        chain: opened.chain,
        ends: compute.ends(),
        live_streams: Arc::new(Semaphore::new(LIVE_STREAMS_MAX)),
        followed: Arc::default(),
        storage: Arc::clone(&services.storage.host),
        sites: Arc::clone(&services.sites.host),
    };
    let settings = Settings::new(Arc::clone(&server.home));
    let driver = Driver {
        measuring: Measuring::new(&home),
        home,
        clock: Clock::start(),
        peer: recovered.peer,
        mesh: Mesh::new(network.clone(), Arc::clone(&key)),
        disk: Disk::new(recovered.files, store, opened.space),
        payments: Payments::new(key),
        compute,
        services,
        rules: Enforcer::new(opened.device, settings, network, exchange, executor),
        observer: Observer::default(),
        owner_log: OwnerLog::default(),
        commands: Commands::default(),
        expiries: Vec::new(),
        stopping: false,
    };
    let sources = EventSources {
        network: opened.network_events,
        journal: recovered.events,
        damage: recovered.damage,
        finished,
        prepared,
        fetched,
        requests: request_receiver,
    };
    (driver, sources, server)
}

fn uplink(home: &Home) -> Uplink {
    let rate = |rate: Option<Size>| rate.map(|rate| rate.0);
    let storage = &home.config().storage;
    let rates = Rates {
        total: rate(storage.uplink),
        per_peer: rate(storage.uplink_per_peer),
    };
    let strangers = Strangers {
        per_second: storage.strangers.0,
        per_day: storage.strangers_per_day.0,
    };
    Uplink::with_strangers(rates, strangers)
}
