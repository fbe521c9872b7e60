//! Runs a whole daemon, from opening its data folder to closing its network.

pub mod error;

pub use error::RunError;

use crate::{
    blobs,
    compute::{ahead::AheadOfNeed, pins, runner::QUEUE_LEN},
    control::{ControlServer, loopback},
    credit,
    device::Device,
    disk::{peers, recover::recover, upgrade},
    driver::{Opened, assemble},
    services,
};
use futures::{FutureExt, future::BoxFuture};
use pocketmesh_api::Listener;
use pocketmesh_blobs::{Durability, Store};
use pocketmesh_home::services::{Change, announce};
use pocketmesh_home::{Home, mesh, space::DiskMonitor};
use pocketmesh_host::Declaration;
use pocketmesh_io::spawn;
use pocketmesh_local::{machine_code::MachineCode, sandbox};
use pocketmesh_network::Multiaddr;
use pocketmesh_protocol::{Config, settlement::SettlementConfig};
use pocketmesh_sandbox::{Blob, Executor, Loader, OutputStore};
use pocketmesh_store::{FolderLock, Index, LockError, index, is_disk_full};
use pocketmesh_types::{Hash, Output, PeerId, limits};
use pocketmesh_wire::{Key, Signer};
use std::{
    num::NonZeroUsize,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// The memory that sled may use as a cache.
const INDEX_CACHE_BYTES: u64 = 16 << 20;

/// How long a start waits for another daemon to release the data folder, and how often it checks.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
const LOCK_POLL: Duration = Duration::from_millis(50);

/// Takes the executor of a daemon and a reader of its blobs, and returns the executor that runs the
/// protocol's tasks.
pub type WrapExecutor = Box<dyn FnOnce(Arc<dyn Executor>, Loader) -> Arc<dyn Executor> + Send>;

/// The options of a daemon.
pub struct Options {
    pub home: Home,
    /// The lock of the data folder, from [`lock_folder`].
    pub lock: FolderLock,
    /// Addresses to listen on instead of the configured ones.
    pub listen: Vec<String>,
    /// Bootstrap addresses in addition to the configured ones.
    pub bootstrap: Vec<String>,
    /// Whether to look for peers by multicast.
    pub mdns: bool,
    /// Whether the device has nothing else to do than to work for others.
    pub dedicated: bool,
    /// All services. The [relay](crate::Relay) and [custody](crate::Custody) must be among them.
    pub services: Vec<Declaration>,
    /// For tests: changes how tasks are executed.
    pub wrap_executor: Option<WrapExecutor>,
}

/// The addresses of a daemon that has started.
#[derive(Debug, Clone)]
pub struct Ready {
    pub peer: PeerId,
    /// The addresses on which it listens, each with `/p2p/…`.
    pub addresses: Vec<String>,
    pub socket: PathBuf,
    /// Whether the owner's rules keep it from accepting connections.
    pub is_offline: bool,
}

impl Ready {
    fn new(peer: PeerId, addresses: &[Multiaddr], socket: PathBuf, device: &Device) -> Self {
        Self {
            peer,
            addresses: addresses.iter().map(Multiaddr::to_string).collect(),
            socket,
            is_offline: device.verdict().is_offline,
        }
    }
}

/// Runs a daemon until `stop` completes, or until a request over its socket stops it. Calls
/// `on_ready` once clients can connect.
///
/// The code of a generic or `async` function is generated in each crate that calls it. With these
/// boxes, the event loop is compiled once, in this crate.
#[inline(never)]
pub fn run<'a>(
    options: Options,
    on_ready: Box<dyn FnOnce(&Ready) + Send + 'a>,
    stop: BoxFuture<'a, ()>,
) -> BoxFuture<'a, Result<(), RunError>> {
    start_and_serve(options, on_ready, stop).boxed()
}

async fn start_and_serve(
    options: Options,
    on_ready: impl FnOnce(&Ready),
    stop: BoxFuture<'_, ()>,
) -> Result<(), RunError> {
    let home = options.home.clone();
    let mut home = home.with_unsaved_bootstrap(&options.bootstrap);
    // Held until the end, so that no other daemon finds the index still open.
    let lock = options.lock.clone();
    let seed = home.seed()?;
    let key = Key::from_seed(seed.bytes());
    let mut space = DiskMonitor::open(&home);
    let index = open_index(&lock, &mut space)?;
    upgrade::migrate(&mut home, &index).map_err(RunError::Upgrade)?;
    let notes = blobs::notes::IndexNotes(index.tree(blobs::notes::TREE)?);
    let store =
        Store::open_with_notes(home.blobs(), home.config().storage.quota.0, Box::new(notes))?;
    pins::pin_named(home.dir(), &store);
    let (executor, ahead) = start_executor(&home, &store)?;
    let config = protocol_config(&home, &key, seed.bytes(), executor.as_ref())?;
    withdraw_if_journal_lost(&home).map_err(|error| RunError::Results(home.dir().into(), error))?;
    let mut recovered = recover(&home, &lock, index, config, &store)?;
    let papers = mesh::papers(&home, Key::from_seed(seed.bytes()))?;
    recovered.peer.enter_mesh(papers);
    match recovered.unwritten.take() {
        Some(error) if is_disk_full(&error) => space.require_restart(),
        Some(error) => return Err(RunError::Results(home.results(), error)),
        None => {}
    }

    let device = Device::open(&home).await;
    let mut network_config = network_config(&options)?;
    network_config.is_closed = recovered.peer.membership().is_some();
    network_config.streams = services::protocols(&options.services);
    network_config.rules = device.network_rules(&recovered.peer, home.config(), false);
    network_config.seed = zeroize::Zeroizing::new(*seed.bytes());
    network_config.known = peers::load(&recovered.files.index.tree(peers::TREE)?);
    network_config.known_nodes = peers::load_nodes(&recovered.files.index).unwrap_or_default();
    let (network, network_events) = pocketmesh_network::start(network_config).await?;
    let socket = home.place_socket()?;
    let listener = Listener::bind(&socket)?;
    let port = loopback::open(&home, &options.services);

    let ready = Ready::new(key.peer(), &network.listen_addrs(), socket, &device);
    let task_executor = match options.wrap_executor {
        Some(wrap) => wrap(Arc::clone(&executor), loader(&store)),
        None => Arc::clone(&executor),
    };
    let index = Arc::clone(&recovered.files.index);
    let (mut driver, mut sources, handles) = assemble(Opened {
        home,
        space,
        device,
        key: Arc::new(key),
        network: network.clone(),
        network_events,
        store,
        executor,
        task_executor,
        ahead,
        recovered,
        dedicated: options.dedicated,
        services: options.services.clone(),
    });
    let server = ControlServer::new(&driver, handles);
    let (end_serving, serving_ends) = tokio::sync::oneshot::channel::<()>();
    let served = spawn(pocketmesh_api::serve(
        listener,
        port,
        crate::control::api(server, driver.services()),
        serving_ends.map(drop),
    ));
    on_ready(&ready);
    let outcome = driver.run(&mut sources, stop).await;
    driver.save_counts();
    loopback::withdraw(&options.home, &options.services);
    drop(end_serving);
    peers::save(network.clone(), index).await;
    network.shutdown().await;
    // These live until here, because the network stops without the receiver of its events.
    drop((driver, sources));
    // The server's task ends with its channel. Its result no longer matters.
    let _ = served.await;
    Ok(outcome?)
}

/// Locks a data folder, and creates it if there is none. A daemon that was just killed or stopped
/// needs a moment to release it.
pub async fn lock_folder(dir: &Path) -> Result<FolderLock, LockError> {
    let deadline = tokio::time::Instant::now() + LOCK_TIMEOUT;
    loop {
        match FolderLock::acquire(dir) {
            Err(LockError::InUse { .. }) if tokio::time::Instant::now() < deadline => {
                tokio::time::sleep(LOCK_POLL).await;
            }
            result => return result,
        }
    }
}

/// This comes before a new journal is created, after which nothing shows the loss.
fn withdraw_if_journal_lost(home: &Home) -> std::io::Result<()> {
    if home.journal().try_exists()? {
        return Ok(());
    }
    announce(home.dir(), Change::JournalLost)
}

/// Reads programs and files from the store.
fn loader(store: &Store) -> Loader {
    let store = store.clone();
    Arc::new(move |id| {
        if let Ok((file, len)) = store.open_file(id) {
            return Ok(Blob::of_file(len, file));
        }
        // The file of an excerpt has other bytes too, which no runner may see.
        let reader = store.reader(id)?;
        Ok(Blob::new(reader.limit(), reader))
    })
}

fn start_executor(
    home: &Home,
    store: &Store,
) -> Result<(Arc<dyn Executor>, AheadOfNeed), RunError> {
    let provide = &home.config().provide;
    let tasks = home.config().executors();
    let code = MachineCode::new(Some(home.cache()));
    let options = sandbox::ExecutorOptions {
        settings: home.config().sandbox,
        executors: NonZeroUsize::new(tasks.into()).unwrap_or(NonZeroUsize::MIN),
        queue: QUEUE_LEN,
        cache_dir: Some(home.cache().into()),
        // The owner's own jobs may need more memory than the device offers to others.
        memory: limits::TASK_MEMORY_BYTES_MAX,
        provided_memory: Some(provide.memory()),
        machine_code: Some(Arc::clone(&code)),
    };
    let saver_store = store.clone();
    let saver: OutputStore = Arc::new(move |mut bytes, len| {
        let id = saver_store.put_reader(&mut bytes, len, Durability::Refetchable)?;
        Ok(Output { id, len })
    });
    let executor = sandbox::start(options.clone(), loader(store), Some(saver))?;
    Ok((executor, AheadOfNeed::new(options, code)))
}

fn protocol_config(
    home: &Home,
    key: &Key,
    seed: &[u8; 32],
    executor: &dyn Executor,
) -> Result<Config, RunError> {
    let provide = &home.config().provide;
    let terms = provide.terms();
    let mut rng = [0; 32];
    getrandom::fill(&mut rng).map_err(RunError::Entropy)?;
    Ok(Config {
        me: key.peer(),
        profile: executor.profile(),
        ask: terms.ask,
        floor_per_gib: terms.floor_per_gib,
        slots: provide.slots(),
        memory_max: terms.memory_max,
        task_time_max: terms.task_time_max,
        leases_per_job_max: limits::LEASES_PER_JOB_MAX,
        suspends: executor.suspends(),
        seed: rng,
        salt_key: Hash::of_parts("pocketmesh salt key 1", &[seed]).0,
        settlement: SettlementConfig {
            unpaid: terms.unpaid,
            ..SettlementConfig::new(credit::open_sealed)
        },
    })
}

fn network_config(options: &Options) -> Result<pocketmesh_network::Config, RunError> {
    let config = options.home.config();
    let listen = if options.listen.is_empty() {
        &config.listen
    } else {
        &options.listen
    };
    let mut network = pocketmesh_network::Config::new([0; 32], config.network.clone());
    network.listen = addresses(listen)?;
    network.bootstrap = addresses(options.bootstrap.iter().chain(&config.bootstrap))?;
    network.announce = addresses(&config.announce)?;
    network.listings = peers::listings(&options.home).load().unwrap_or_default();
    network.name.clone_from(&config.name);
    network.port_mapping = config.port_mapping;
    network.relay = services::relay::limits(config);
    network.mdns = options.mdns;
    network.dial_private = config.dial_private;
    network.frugal = config.frugal;
    network.limits.unproven = Some(limits::UNPROVEN_MESSAGES);
    Ok(network)
}

fn addresses<'a>(texts: impl IntoIterator<Item = &'a String>) -> Result<Vec<Multiaddr>, RunError> {
    let parse = |text: &String| {
        text.parse()
            .map_err(|_| RunError::Address(text.chars().take(100).collect()))
    };
    texts.into_iter().map(parse).collect()
}

/// Opens the index. If the disk is too full for it, the daemon starts without an index. It
/// restarts, and rebuilds the index, once there is space.
fn open_index(lock: &FolderLock, space: &mut DiskMonitor) -> Result<Index, RunError> {
    let (index, condition) = match Index::open(lock, INDEX_CACHE_BYTES) {
        Err(error) if error.is_disk_full() || space.is_full() => {
            tracing::warn!(%error, "the daemon starts without its index");
            space.require_restart();
            return Ok(Index::absent());
        }
        opened => opened?,
    };
    if let index::Condition::Rebuilt { reason } = &condition {
        tracing::warn!(
            reason,
            "the index was damaged: moved it aside, and rebuilding it from the journal"
        );
    }
    Ok(index)
}
