//! Builds the event loop, with everything that is connected to it.

use super::{Driver, EventSources, PARTS_MAX, PaymentLog, REQUESTS_MAX, Request};
use crate::{
    blobs::Exchange,
    clock::Clock,
    compute::{
        models::Models,
        parts::InputReader,
        proofs::ProofStore,
        provisional::{PieceSender, Transcripts},
        runner::TaskRunner,
    },
    control::{ControlServer, LIVE_STREAMS_MAX},
    device::{Device, settings::Settings},
    disk::{housekeeping::Housekeeper, recover::Recovered, space::DiskMonitor},
    driver::gossip::{GossipFilter, PendingGossip},
    home::{Home, Size},
    services::chain::{Inbox, Plugin},
    views::{owner_log::OwnerLog, why::Observer},
};
use parking_lot::Mutex;
use pocketmesh_blobs::{Rates, Store, Strangers, Uplink};
use pocketmesh_network::{Events, Handle};
use pocketmesh_sandbox::Executor;
use pocketmesh_wire::Key;
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::{Semaphore, mpsc, watch};

/// What a daemon opens before its loop starts.
pub struct Opened {
    pub home: Home,
    pub space: DiskMonitor,
    pub device: Device,
    pub key: Key,
    pub network: Handle,
    pub network_events: Events,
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
        ..
    } = opened;
    let (runner, finished) = TaskRunner::new(opened.task_executor, store.clone());
    let (exchange, fetched) = Exchange::new(store.clone(), network.clone(), uplink(&home));
    exchange.announcements.add_kept();
    let (requests, request_receiver) = mpsc::channel(REQUESTS_MAX);
    let (parts, parts_read) = mpsc::channel(PARTS_MAX);
    let (gathered, outputs_gathered) = mpsc::channel(REQUESTS_MAX);
    let proof_store = ProofStore::new(Home::proofs_of(home.dir()));
    let shared_home = Arc::new(Mutex::new(home.clone()));
    let sources = EventSources {
        network: opened.network_events,
        journal: recovered.events,
        finished,
        fetched,
        parts: parts_read,
        requests: request_receiver,
        gathered: outputs_gathered,
    };
    let key = Arc::new(opened.key);
    let piece_sender = PieceSender::new(network.clone(), Arc::clone(&key));
    let driver = Driver {
        home,
        peer: recovered.peer,
        key,
        transcripts: Transcripts::default(),
        piece_sender,
        clock: Clock::start(),
        network,
        input_reader: InputReader::new(store.clone()),
        parts,
        store,
        exchange,
        runner,
        executor,
        journal: recovered.journal,
        high_water_mark: recovered.high_water_mark,
        forgotten: recovered.forgotten,
        payment_log: PaymentLog::default(),
        chain: opened.chain.map(Inbox::new),
        space: opened.space,
        housekeeper: Housekeeper::default(),
        device: opened.device,
        settings: Settings::new(Arc::clone(&shared_home)),
        rules_replies: Vec::new(),
        damage: recovered.damage,
        index: recovered.index,
        results: recovered.results,
        claims: recovered.claims,
        proof_store,
        job_notes: recovered.job_notes,
        owner_log: OwnerLog::default(),
        observer: Observer::default(),
        own_runs: BTreeMap::new(),
        replies: BTreeMap::new(),
        gathered,
        ends: watch::Sender::new(0),
        gossip_filter: GossipFilter::default(),
        pending_gossip: PendingGossip::default(),
        commands: 0,
        dedicated: opened.dedicated,
        stopping: false,
    };
    let server = server_of(&driver, shared_home, requests, opened.models);
    (driver, sources, server)
}

fn server_of(
    driver: &Driver,
    home: Arc<Mutex<Home>>,
    requests: mpsc::Sender<Request>,
    models: Models,
) -> ControlServer {
    ControlServer {
        home,
        requests,
        network: driver.network.clone(),
        store: driver.store.clone(),
        models: Arc::new(models),
        exchange: driver.exchange.clone(),
        results: driver.results.clone(),
        proof_store: driver.proof_store.clone(),
        executor: Arc::clone(&driver.executor),
        chain: driver.chain.as_ref().map(|inbox| Arc::clone(&inbox.plugin)),
        ends: driver.ends.subscribe(),
        live_streams: Arc::new(Semaphore::new(LIVE_STREAMS_MAX)),
        followed: Arc::default(),
    }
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
