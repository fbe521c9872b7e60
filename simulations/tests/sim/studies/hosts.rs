//! Joins the real holders and coordinator to the peers of a scripted world, with streams that a
//! test can tap.

use parking_lot::Mutex;
use pocketmesh_io::BoxStream;
use pocketmesh_protocol::{
    Record,
    services::studies::{self, Delivery},
};
use pocketmesh_sim::{World, node::Node, services::Kind, truth::index_of};
use pocketmesh_study::{
    Invitation,
    coordinator::{Plan, Study},
    folder::StudyFolder,
    holder::{Data, Participant, Status},
    learner::{Learner, Optimizer},
    noise::Csprng,
    program::{Files, Runner, Sandbox, SandboxError},
    table::Mapping,
    terms::{self, Embedding, Program, Terms},
};
use pocketmesh_types::{
    Credits, DataId, Hash, PeerId, StudyId,
    study::{Denial, Rho, Spending},
};
use pocketmesh_wire::{Key, Signer};
use serde_json::{Value, json};
use std::{collections::BTreeMap, future::pending, io, path::PathBuf, sync::Arc};
use tempfile::TempDir;
use tokio::{
    io::DuplexStream,
    sync::{Notify, OwnedMutexGuard, mpsc, watch},
    time::Instant,
};

pub const RESEARCHER: u8 = 100;
pub const DATA: DataId = DataId(Hash([1; 32]));

pub fn key(who: u8) -> Key {
    Key::from_seed(&[who; 32])
}

/// One study, with its researcher and ten holders.
pub struct Rig {
    pub terms: String,
    pub invitation: Invitation,
    pub folder: TempDir,
    pub world: Mutex<World>,
    /// The simulated peer behind each real key.
    peers: BTreeMap<PeerId, PeerId>,
    /// Counts the points before and after each record down, and kills at zero.
    pub fuse: Mutex<i32>,
    pub killed: Notify,
    /// No stream opens before then.
    pub outage_ends: Mutex<Instant>,
    streams: mpsc::Sender<(u8, DuplexStream)>,
}

pub type Streams = mpsc::Receiver<(u8, DuplexStream)>;

impl Rig {
    /// Ten holders count their rows, unless `changes` to the terms say otherwise.
    pub fn new(changes: &Value) -> (Arc<Self>, Streams) {
        let researcher = key(RESEARCHER).peer();
        let mut terms = json!({
            "v": 1, "name": "test", "about": "", "researcher": researcher, "ends": u64::MAX,
            "columns": [{ "name": "x", "kind": { "number": { "min": 0, "max": 1 } } }],
            "work": { "statistics": ["count"] }, "rounds": 1, "epsilon": null, "clip": 1,
            "round_ms": 5000, "aggregate": "masked", "holders": 10, "min_holders": 7, "price": 5,
        });
        changes
            .as_object()
            .into_iter()
            .flatten()
            .for_each(|(key, value)| terms[key] = value.clone());
        let terms = terms.to_string();
        let invitation = Invitation {
            researcher,
            study: terms::id_of(&terms),
            secret: Hash::default(),
            contacts: Vec::new(),
        };
        let mut world = World::scripted(1, None);
        let mut peers = BTreeMap::new();
        for who in 0..10 {
            let holder = Node {
                bill_factor: Some(3),
                ..Node::default()
            };
            peers.insert(key(who).peer(), world.add_peer(holder));
        }
        let client = world.add_peer(Node::default());
        world.add_service(
            Kind::Study,
            client,
            &Vec::from_iter(peers.values().copied()),
        );
        world.restart(client);
        peers.insert(researcher, client);
        let (streams, opened) = mpsc::channel(16);
        let rig = Self {
            terms,
            invitation,
            folder: TempDir::new().expect("a folder"),
            world: Mutex::new(world),
            peers,
            fuse: 0.into(),
            killed: Notify::new(),
            outage_ends: Instant::now().into(),
            streams,
        };
        (Arc::new(rig), opened)
    }

    pub fn terms(&self) -> Terms {
        Terms::parse(&self.terms).expect("valid terms")
    }

    /// The researcher's side, with the path of its test data.
    pub fn study(&self, test: Option<PathBuf>) -> Arc<Study> {
        let folder = self.folder.path().join("study");
        let learner = Learner::new(
            &self.terms(),
            Optimizer::FedAvg,
            1.0,
            &mut Csprng::from_seed([3; 32]),
        );
        Study::create(
            &folder,
            &Plan {
                terms: self.terms.clone(),
                invitation: self.invitation.clone(),
                test,
            },
            &learner,
        )
        .expect("room");
        Arc::new(Study::open(folder).expect("it was just made"))
    }

    fn peer(&self, who: u8) -> PeerId {
        self.peers[&key(who).peer()]
    }

    pub fn restart(&self, who: u8, forgets: impl Fn(&Record) -> bool) {
        let peer = self.peer(who);
        let mut world = self.world.lock();
        world
            .core
            .host_mut(index_of(&peer))
            .disk
            .retain(|record| !forgets(record));
        world.restart(peer);
    }

    fn tell(&self, who: u8, input: studies::Input) {
        self.world.lock().tell(self.peer(who), input);
    }

    fn spend(&self, who: u8, spending: Spending) -> Result<(), Denial> {
        let researcher = index_of(&self.peer(RESEARCHER));
        let holder = self.peer(who);
        let mut world = self.world.lock();
        let ticket = world.services.studies[&researcher].ticket();
        world.tell(holder, studies::Input::Spend { ticket, spending });
        let study = world
            .services
            .studies
            .get_mut(&researcher)
            .expect("a study");
        study
            .verdicts
            .remove(&holder)
            .expect("the disk answers at once")
    }

    pub fn budgets<T>(&self, who: u8, read: impl FnOnce(&studies::State) -> T) -> T {
        read(&self.world.lock().peer(self.peer(who)).services().studies)
    }

    /// By the ledgers of both sides.
    pub fn paid_to(&self, who: u8) -> Credits {
        self.world
            .lock()
            .paid(self.peer(RESEARCHER), self.peer(who))
    }

    #[track_caller]
    pub fn assert_no_violation(&self) {
        assert_eq!(self.world.lock().checkers.violations.first, []);
    }

    pub fn host(self: &Arc<Self>, who: u8) -> Arc<Host> {
        Arc::new(Host {
            rig: Arc::clone(self),
            who,
            key: key(who),
            turn: Arc::default(),
        })
    }

    pub fn participant(self: &Arc<Self>, who: u8, rows: &str, budget: Rho) -> Participant {
        let path = self.folder.path().join(format!("{who}.csv"));
        std::fs::write(&path, rows).expect("room");
        let data = Data {
            id: DATA,
            path,
            person: None,
            budget,
        };
        Participant {
            host: self.host(who),
            folder: StudyFolder::at(self.folder.path().join(who.to_string())),
            invitation: self.invitation.clone(),
            terms: self.terms().into(),
            mapping: Mapping::default(),
            data: watch::channel(data).1,
            status: watch::Sender::new(Status::default()),
        }
    }

    async fn may_kill(&self) {
        *self.fuse.lock() -= 1;
        if *self.fuse.lock() == 0 {
            self.killed.notify_one();
            pending().await
        }
    }
}

pub struct Host {
    rig: Arc<Rig>,
    who: u8,
    key: Key,
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// Real daemons test the programs.
struct NoSandbox;

impl Sandbox for NoSandbox {
    fn program(&self, _: &Program, _: Files) -> Result<Box<dyn Runner>, SandboxError> {
        Err(SandboxError::Runtime)
    }

    fn embedder(&self, _: &Embedding) -> Result<Box<dyn Runner>, SandboxError> {
        Err(SandboxError::Runtime)
    }
}

#[async_trait::async_trait]
impl pocketmesh_study::Host for Host {
    fn key(&self) -> &Key {
        &self.key
    }

    async fn open(&self, invitation: &Invitation) -> io::Result<BoxStream> {
        if !self.is_connected(invitation.researcher) {
            return Err(io::ErrorKind::NotConnected.into());
        }
        let (near, far) = tokio::io::duplex(1 << 20);
        self.rig
            .streams
            .send((self.who, far))
            .await
            .map_err(io::Error::other)?;
        Ok(Box::new(near))
    }

    fn is_connected(&self, _: PeerId) -> bool {
        Instant::now() >= *self.rig.outage_ends.lock()
    }

    fn sandbox(&self) -> Arc<dyn Sandbox> {
        Arc::new(NoSandbox)
    }

    fn is_paused(&self) -> bool {
        false
    }

    fn is_denied(&self, _: PeerId) -> bool {
        false
    }

    async fn take_turn(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.turn).lock_owned().await
    }

    async fn seclude(&self) -> Arc<()> {
        Arc::default()
    }

    async fn last_round(&self, data: DataId, study: StudyId) -> u32 {
        self.rig.budgets(self.who, |it| it.last_round(data, study))
    }

    async fn spent(&self, data: DataId) -> Rho {
        self.rig.budgets(self.who, |it| it.spent(data))
    }

    async fn may_spend(&self, spending: Spending) -> Result<(), Denial> {
        self.rig.budgets(self.who, |it| it.check(&spending))
    }

    async fn spend(&self, spending: Spending) -> Result<(), Denial> {
        self.rig.may_kill().await;
        let verdict = self.rig.spend(self.who, spending);
        self.rig.may_kill().await;
        verdict
    }

    async fn bill(&self, study: StudyId, peer: PeerId, price: u64) {
        let peer = self.rig.peers[&peer];
        self.rig.may_kill().await;
        self.rig.tell(
            self.who,
            studies::Input::Delivered(Delivery { study, peer, price }),
        );
        self.rig.may_kill().await;
    }

    async fn pay(&self, study: StudyId, peer: PeerId, price: u64) {
        let peer = self.rig.peers[&peer];
        self.rig.tell(
            self.who,
            studies::Input::Received(Delivery { study, peer, price }),
        );
    }
}

/// Terms for a model that tells four classes apart, by two numbers.
pub fn model(rounds: u32, aggregate: &str) -> Value {
    let number = json!({ "number": { "min": 0, "max": 100 } });
    json!({
        "columns": [
            { "name": "x", "kind": number },
            { "name": "y", "kind": number },
            { "name": "class", "kind": { "category": ["0", "1", "2", "3"] } },
        ],
        "work": { "model": { "target": 2, "hidden": [8], "epochs": 2, "local_rate": 0.25 } },
        "rounds": rounds, "aggregate": aggregate, "clip": 20,
    })
}
