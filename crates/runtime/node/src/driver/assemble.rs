//! Builds the event loop, with everything that is connected to it.

use super::{Commands, Driver, EventSources, Mesh, Request};
use crate::{
    blobs::{Exchange, FetchEnded},
    clock::Clock,
    compute::{
        Compute,
        ahead::AheadOfNeed,
        direct::DirectRunner,
        native::{NativeRuns, Saved},
        proofs::ProofStore,
        provisional::PieceSender,
        runner::{Finished, TaskRunner},
        runs::Runs,
    },
    credit::payments::Payments,
    device::{Device, Enforcer, settings::Settings},
    disk::{Disk, recover::Recovered},
    grants::{GrantFiles, removals::Removals},
    measures::Measuring,
    services::Services,
    views::{owner_log::OwnerLog, why::Observer},
};
use parking_lot::Mutex;
use pocketmesh_blobs::{Rates, Store, Strangers, Uplink};
use pocketmesh_home::{Home, Size, layout, space::DiskMonitor};
use pocketmesh_host::{EventLoop, Shared, admission::Gate};
use pocketmesh_network::{Events, Handle};
use pocketmesh_sandbox::Executor;
use pocketmesh_wire::{Key, Signer};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Requests of the control API that wait for the loop.
const REQUESTS_MAX: usize = 256;

/// What a daemon opens before its loop starts.
pub struct Opened {
    pub home: Home,
    pub space: DiskMonitor,
    pub device: Device,
    pub key: Arc<Key>,
    pub network: Handle,
    pub network_events: Events,
    pub store: Store,
    /// Checks programs.
    pub executor: Arc<dyn Executor>,
    /// Runs the protocol's tasks. It may be the same.
    pub task_executor: Arc<dyn Executor>,
    pub ahead: AheadOfNeed,
    pub recovered: Recovered,
    /// Whether the work of others need not wait for the owner's programs.
    pub dedicated: bool,
    pub services: Vec<pocketmesh_host::Declaration>,
}

/// What the control API shares with the event loop.
pub struct Handles {
    pub home: Arc<Mutex<Home>>,
    pub requests: mpsc::Sender<Request>,
    pub event_loop: EventLoop,
    pub store: Store,
    pub proof_store: ProofStore,
    pub executor: Arc<dyn Executor>,
}

/// Connects the parts of a daemon.
pub fn assemble(opened: Opened) -> (Driver, EventSources, Handles) {
    let gate = Gate::default();
    let (exchange, fetched) = start_exchange(&opened, gate.clone());
    let (runs, finished, saved) = start_runs(&opened, &exchange);
    let Opened {
        key,
        home,
        network,
        store,
        executor,
        recovered,
        ..
    } = opened;
    let Recovered { peer, jobs, .. } = recovered;
    let proof_store = jobs.proof_store.clone();
    let (compute, prepared) =
        Compute::new(store.clone(), exchange.clone(), runs, jobs, peer.jobs());
    let (requests, request_receiver) = mpsc::channel(REQUESTS_MAX);
    let (event_loop, service_receiver) = EventLoop::new(network.clone());
    let handles = Handles {
        home: Arc::new(Mutex::new(home.clone())),
        requests,
        event_loop: event_loop.clone(),
        store: store.clone(),
        proof_store,
        executor: Arc::clone(&executor),
    };
    let shared = Shared {
        home: Arc::clone(&handles.home),
        network: network.clone(),
        gate,
        key: Arc::clone(&key),
        runner: Arc::new(DirectRunner {
            executor: opened.task_executor,
            store: store.clone(),
            event_loop: event_loop.clone(),
            ends: compute.ends(),
            dedicated: opened.dedicated,
        }),
        event_loop,
    };
    let settings = Settings::new(Arc::clone(&handles.home));
    let (device, ahead) = (opened.device, opened.ahead);
    let driver = Driver {
        measuring: Measuring::new(&home),
        grants: GrantFiles::new(home.dir()),
        removals: Removals::new(Arc::clone(&handles.home)),
        home,
        clock: Clock::start(),
        peer,
        mesh: Mesh::new(network.clone(), Arc::clone(&key)),
        disk: Disk::new(recovered.files, store, opened.space, layout::all()),
        payments: Payments::new(key),
        compute,
        services: Services::new(&opened.services, shared, exchange.clone()),
        rules: Enforcer::new(device, settings, network, exchange, executor, ahead),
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
        saved,
        prepared,
        fetched,
        requests: request_receiver,
        services: service_receiver,
    };
    (driver, sources, handles)
}

fn start_runs(
    opened: &Opened,
    exchange: &Exchange,
) -> (Runs, mpsc::Receiver<Finished>, mpsc::Receiver<Saved>) {
    let Opened { key, store, .. } = opened;
    let (runner, finished) = TaskRunner::new(Arc::clone(&opened.task_executor), store.clone());
    let pieces = PieceSender::new(opened.network.clone(), Arc::clone(key));
    let (native, saved) = NativeRuns::new(opened.home.dir(), key.peer(), store, exchange, &runner);
    let executor = Arc::clone(&opened.executor);
    let runs = Runs::new(
        runner,
        native,
        executor,
        store.clone(),
        pieces,
        opened.dedicated,
    );
    (runs, finished, saved)
}

fn start_exchange(opened: &Opened, gate: Gate) -> (Exchange, mpsc::Receiver<FetchEnded>) {
    let (exchange, fetched) = Exchange::new(
        opened.store.clone(),
        opened.network.clone(),
        gate,
        uplink(&opened.home),
        opened.ahead.code().files.clone(),
    );
    exchange.announcements.add_kept();
    (exchange, fetched)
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
