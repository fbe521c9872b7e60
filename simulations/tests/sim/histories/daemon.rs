//! A daemon with only its storage: the real protocol and the real disk code, joined by pipes.

use parking_lot::Mutex;
use pocketmesh_io::BoxStream;
use pocketmesh_protocol::services::Effect as ServiceEffect;
use pocketmesh_protocol::{
    self as protocol, Config, Peer, Record,
    services::storage::{Effect, Input, KeepTerms, RentTerms},
    settlement::SettlementConfig,
};
use pocketmesh_sim::{rng::SimRng, sealing};
use pocketmesh_storage::{Event, Host, Offer, Storage};
use pocketmesh_types::{
    Hash, LockerId, PeerId, PerGib, Price, ProfileId, UnixTime,
    rental::{Candidate, DAY, Refusal},
};
use pocketmesh_wire::{Key, Signer};
use std::{
    collections::BTreeMap,
    io,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

const INPUTS_MAX: usize = 4096;
const EPOCH: UnixTime = UnixTime(1_790_000_000_000);
/// The share of requests that wait until all else has come to rest. So writers overtake each other.
const LATE_SHARE: f64 = 0.1;

/// The running keepers, the true time, and the only source of chance.
pub struct Mesh {
    keepers: Mutex<BTreeMap<PeerId, Weak<Daemon>>>,
    began: Instant,
    rng: Mutex<SimRng>,
}

impl Mesh {
    pub fn new(seed: u64) -> Arc<Self> {
        Arc::new(Self {
            keepers: Mutex::default(),
            began: Instant::now(),
            rng: Mutex::new(SimRng::new(seed, "mesh")),
        })
    }

    pub fn now(&self) -> UnixTime {
        EPOCH + self.began.elapsed()
    }
}

/// What outlasts a daemon.
#[derive(Clone, Default)]
pub struct Machine {
    pub identity: u8,
    pub folder: PathBuf,
    pub journal: Vec<Record>,
    pub terms: KeepTerms,
    pub clock_error_days: i64,
}

impl Machine {
    pub fn key(&self) -> Key {
        Key::from_seed(&[self.identity; 32])
    }
}

pub struct Daemon {
    pub machine: Mutex<Machine>,
    pub peer: Mutex<Peer>,
    key: Key,
    mesh: Arc<Mesh>,
    /// `None` before the start, and after the stop.
    storage: Mutex<Option<Arc<Storage>>>,
    inputs: mpsc::Sender<protocol::Input>,
    tasks: Mutex<JoinSet<()>>,
}

fn config(me: PeerId) -> Config {
    Config {
        me,
        profile: ProfileId(Hash::default()),
        ask: Price(1),
        floor_per_gib: PerGib(0),
        slots: 0,
        memory_max: 0,
        task_time_max: Duration::ZERO,
        leases_per_job_max: 0,
        suspends: false,
        seed: me.0,
        salt_key: me.0,
        settlement: SettlementConfig::new(sealing::open),
    }
}

/// Paused time advances only when all tasks and all disk operations have come to rest.
pub async fn settle() {
    sleep(Duration::from_millis(100)).await;
}

impl Daemon {
    pub async fn start(mesh: &Arc<Mesh>, machine: Machine) -> Arc<Self> {
        let key = machine.key();
        let mut peer = Peer::new(config(key.peer()));
        machine
            .journal
            .iter()
            .for_each(|record| peer.restore(record.clone()));
        let (inputs, queue) = mpsc::channel(INPUTS_MAX);
        let daemon = Arc::new(Self {
            machine: Mutex::new(machine.clone()),
            peer: Mutex::new(peer),
            key,
            mesh: Arc::clone(mesh),
            storage: Mutex::default(),
            inputs,
            tasks: Mutex::default(),
        });
        daemon.configure(|_| {});
        let storage = Storage::open(daemon.clone(), machine.folder).await.unwrap();
        *daemon.storage.lock() = Some(Arc::new(storage));
        daemon.tasks.lock().spawn(Arc::clone(&daemon).drive(queue));
        settle().await;
        if machine.terms.space > 0 {
            mesh.keepers
                .lock()
                .insert(daemon.key.peer(), Arc::downgrade(&daemon));
        }
        daemon
    }

    pub async fn stop(&self) -> Machine {
        self.mesh.keepers.lock().remove(&self.key.peer());
        self.tasks.lock().abort_all();
        self.storage.lock().take().unwrap().stop();
        settle().await;
        self.machine.lock().clone()
    }

    pub fn storage(&self) -> Arc<Storage> {
        self.storage.lock().clone().expect("it runs")
    }

    /// Changes its clock or its terms.
    pub fn configure(&self, change: impl FnOnce(&mut Machine)) {
        change(&mut self.machine.lock());
        self.send(protocol::Input::WallClock(self.now()));
        self.tell(Input::Terms(
            self.machine.lock().terms.clone(),
            RentTerms::default(),
        ));
    }

    pub fn tell(&self, input: Input) {
        self.send(protocol::Input::Storage(input));
    }

    fn send(&self, input: protocol::Input) {
        let is_sent = self.inputs.try_send(input).is_ok();
        assert!(is_sent || self.inputs.is_closed(), "too many inputs wait");
    }

    async fn drive(self: Arc<Self>, mut queue: mpsc::Receiver<protocol::Input>) {
        let now = || pocketmesh_types::Instant(self.mesh.began.elapsed().as_micros() as u64);
        loop {
            let pause = self
                .peer
                .lock()
                .next_deadline()
                .map_or(DAY, |at| at.since(now()));
            let input = timeout(pause, queue.recv()).await.ok().flatten();
            let input = input.unwrap_or(protocol::Input::DeadlineReached);
            let effects = self.peer.lock().handle(now(), input);
            for effect in effects {
                match effect {
                    protocol::Effect::Store { id, record } => {
                        self.machine.lock().journal.push(record);
                        self.send(protocol::Input::Stored { record: id });
                    }
                    protocol::Effect::Service(ServiceEffect::Storage(effect)) => {
                        self.tasks.lock().spawn(Arc::clone(&self).perform(effect));
                    }
                    // Nobody pays here.
                    _ => {}
                }
            }
        }
    }

    async fn perform(self: Arc<Self>, effect: Effect) {
        let storage = self.storage();
        let tenancy = |locker| storage.tenancy(locker).unwrap();
        match effect {
            Effect::Drop(locker) => storage.keeper().drop_locker(locker).await.unwrap(),
            Effect::Sweep { age } => storage.keeper().sweep(age).await,
            Effect::RequestQuotes(locker) => {
                let quotes = tenancy(locker).request_quotes().await.into_iter();
                let candidates = quotes.map(|(peer, quote)| Candidate {
                    peer,
                    quote,
                    is_relayed: false,
                });
                self.tell(Input::Quotes(locker, candidates.collect()));
            }
            Effect::Enrol(locker, before, sets) => {
                tenancy(locker).enrol(before, sets).await.unwrap()
            }
            Effect::Visit(locker, visit) => {
                let visited = tenancy(locker).visit(visit).await;
                self.tell(Input::Visited(locker, visit, visited));
            }
            Effect::Safe(_, head) => storage.locker().unwrap().on_safe(head),
        }
    }
}

#[async_trait::async_trait]
impl Host for Daemon {
    fn key(&self) -> &Key {
        &self.key
    }

    fn now(&self) -> UnixTime {
        let error = self.machine.lock().clock_error_days * DAY.as_millis() as i64;
        UnixTime(self.mesh.now().0.saturating_add_signed(error))
    }

    fn random(&self) -> io::Result<u64> {
        Ok(self.mesh.rng.lock().bits())
    }

    fn is_connected(&self, peer: PeerId) -> bool {
        self.mesh.keepers.lock().contains_key(&peer)
    }

    async fn open(&self, peer: PeerId) -> io::Result<BoxStream> {
        let keeper = self.mesh.keepers.lock().get(&peer).and_then(Weak::upgrade);
        let keeper = keeper.ok_or(io::ErrorKind::NotConnected)?;
        let (ours, theirs) = tokio::io::duplex(1 << 20);
        let storage = keeper.storage();
        let from = self.key.peer();
        keeper
            .tasks
            .lock()
            .spawn(async move { drop(storage.serve(from, Box::new(theirs)).await) });
        Ok(Box::new(ours))
    }

    async fn search(&self, _: LockerId) -> Vec<PeerId> {
        self.mesh.keepers.lock().keys().copied().collect()
    }

    async fn quote(&self, locker: LockerId, client: PeerId) -> Result<Offer, Refusal> {
        // A keeper begins each answer with this call.
        if self.mesh.rng.lock().chance(LATE_SHARE) {
            sleep(Duration::from_millis(1)).await;
        }
        let quote = self.peer.lock().quote_rental(locker, client)?;
        Ok(Offer {
            quote,
            is_welcome: true,
        })
    }

    async fn is_member(&self, _: PeerId) -> bool {
        false
    }

    fn is_disk_full(&self) -> bool {
        false
    }

    async fn notify(&self, event: Event) {
        self.tell(match event {
            Event::Held(locker, holding) => Input::Held(locker, holding),
            Event::Asked(locker, from) => Input::Asked(locker, from),
            Event::Dropped(locker) => Input::Dropped(locker),
            Event::Outlined(locker, outline) => Input::Outlined(locker, outline),
        });
    }
}
