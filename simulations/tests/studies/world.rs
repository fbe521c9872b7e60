//! Devices with journals in memory, and streams that a scenario can tap.

use parking_lot::Mutex;
use pocketmesh_protocol::{
    Effect, Input,
    services::studies::{self, Delivery},
};
use pocketmesh_sim::{churn::device::Device, engine::disk::Entry};
use pocketmesh_study::{
    Invitation, Pipe,
    holder::{Data, Part, Status},
    program::{Files, Runner, Sandbox},
    terms::{self, Embedding, Program, Terms},
};
use pocketmesh_types::{
    DataId, Hash, Instant, PeerId, ServiceSet, StudyId,
    study::{Denial, Rho, Spending},
};
use pocketmesh_wire::{Key, Message, Signer, Verified};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, VecDeque},
    future::pending,
    io,
    sync::Arc,
};
use tempfile::TempDir;
use tokio::{
    io::DuplexStream,
    sync::{Notify, OwnedMutexGuard, mpsc, watch},
};

pub const RESEARCHER: u8 = 100;
pub const DATA: DataId = DataId(Hash([1; 32]));

pub fn key(who: u8) -> Key {
    Key::from_seed(&[who; 32])
}

pub struct World {
    pub terms: String,
    pub invitation: Invitation,
    pub folder: TempDir,
    pub devices: Mutex<BTreeMap<PeerId, Device>>,
    /// Counts the points before and after each record down, and kills at zero.
    pub fuse: Mutex<i32>,
    pub killed: Notify,
    streams: mpsc::Sender<(u8, DuplexStream)>,
}

pub type Streams = mpsc::Receiver<(u8, DuplexStream)>;

impl World {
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
        let devices = (0..10)
            .chain([RESEARCHER])
            .map(|it| key(it).peer())
            .map(|it| (it, Device::new(it, Default::default())));
        let (streams, opened) = mpsc::channel(16);
        let world = Self {
            terms,
            invitation,
            folder: TempDir::new().expect("a folder"),
            devices: Mutex::new(devices.collect()),
            fuse: 0.into(),
            killed: Notify::new(),
            streams,
        };
        (0..10).for_each(|it| world.restart(it, |_| false));
        (Arc::new(world), opened)
    }

    pub fn terms(&self) -> Terms {
        Terms::parse(&self.terms).expect("valid terms")
    }

    pub fn restart(&self, who: u8, forgets: impl Fn(&Entry) -> bool) {
        let both = [who, RESEARCHER].map(|it| key(it).peer());
        self.devices
            .lock()
            .get_mut(&both[0])
            .expect("a device")
            .restart(Instant::default(), forgets);
        for (to, peer) in [(both[0], both[1]), (both[1], both[0])] {
            self.tell(
                to,
                Input::PeerConnected {
                    peer,
                    prefix: None,
                    services: ServiceSet::all(),
                },
            );
        }
    }

    /// Delivers all messages that follow. Every holder bills three times what it may.
    fn tell(&self, to: PeerId, input: impl Into<Input>) -> Option<Result<(), Denial>> {
        let mut queue = VecDeque::from([(to, input.into())]);
        let mut verdict = None;
        while let Some((from, input)) = queue.pop_front() {
            for effect in self
                .devices
                .lock()
                .get_mut(&from)?
                .handle(Instant::default(), input)
            {
                match effect {
                    Effect::Studies(it) => verdict = Some(it.verdict),
                    Effect::Send {
                        to,
                        message: mut content,
                        attached,
                    } => {
                        if let Message::Bill(bill) = &mut content {
                            bill.0.units.end *= 3;
                        }
                        let message = Verified {
                            signer: from,
                            id: Hash::default(),
                            content,
                            attached,
                        };
                        queue.push_back((to, Input::MessageReceived { from, message }));
                    }
                    _ => {}
                }
            }
        }
        verdict
    }

    pub fn budgets<T>(&self, who: u8, read: impl FnOnce(&studies::State) -> T) -> T {
        read(
            &self.devices.lock()[&key(who).peer()]
                .peer
                .services()
                .studies,
        )
    }

    pub fn host(self: &Arc<Self>, who: u8) -> Arc<Host> {
        Arc::new(Host {
            world: Arc::clone(self),
            who,
            key: key(who),
            turn: Arc::default(),
        })
    }

    pub fn part(self: &Arc<Self>, who: u8, rows: &str, budget: Rho) -> Part {
        let path = self.folder.path().join(format!("{who}.csv"));
        std::fs::write(&path, rows).expect("room");
        let data = Data {
            id: DATA,
            path,
            person: None,
            budget,
        };
        Part {
            host: self.host(who),
            invitation: self.invitation.clone(),
            terms: self.terms().into(),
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
    world: Arc<World>,
    who: u8,
    key: Key,
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// Real daemons test the programs.
struct NoSandbox;

impl Sandbox for NoSandbox {
    fn program(&self, _: &Program, _: Files) -> Result<Box<dyn Runner>, String> {
        Err("no scenario has a program".into())
    }

    fn embedder(&self, _: &Embedding) -> Result<Box<dyn Runner>, String> {
        Err("no scenario has a text".into())
    }
}

#[async_trait::async_trait]
impl pocketmesh_study::Host for Host {
    fn key(&self) -> &Key {
        &self.key
    }

    async fn open(&self, _: &Invitation) -> io::Result<Box<dyn Pipe>> {
        let (near, far) = tokio::io::duplex(1 << 20);
        self.world
            .streams
            .send((self.who, far))
            .await
            .map_err(io::Error::other)?;
        Ok(Box::new(near))
    }

    fn sandbox(&self) -> Arc<dyn Sandbox> {
        Arc::new(NoSandbox)
    }

    fn is_paused(&self) -> bool {
        false
    }

    async fn take_turn(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.turn).lock_owned().await
    }

    async fn seclude(&self) -> Arc<()> {
        Arc::default()
    }

    async fn last_round(&self, data: DataId, study: StudyId) -> u32 {
        self.world
            .budgets(self.who, |it| it.last_round(data, study))
    }

    async fn may_spend(&self, spending: Spending) -> Result<(), Denial> {
        self.world.budgets(self.who, |it| it.check(&spending))
    }

    async fn spend(&self, spending: Spending) -> Result<(), Denial> {
        self.world.may_kill().await;
        let verdict = self.world.tell(
            self.key.peer(),
            studies::Input::Spend {
                ticket: 0,
                spending,
            },
        );
        self.world.may_kill().await;
        verdict.expect("the disk answers at once")
    }

    async fn bill(&self, study: StudyId, peer: PeerId, price: u64) {
        self.world.may_kill().await;
        self.world.tell(
            self.key.peer(),
            studies::Input::Delivered(Delivery { study, peer, price }),
        );
        self.world.may_kill().await;
    }

    async fn pay(&self, study: StudyId, peer: PeerId, price: u64) {
        self.world.tell(
            self.key.peer(),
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
