//! Many real peers in one process. Some of them stay alive; the others first fall silent and then
//! die.
//!
//! The doomed peers run on a separate thread. When that thread stops running them, their sockets
//! stay open but nothing answers, as with a phone that lost its signal. When it drops them, the
//! kernel closes their sockets, as with a killed process.

use super::copies::Copies;
use crate::node::{Node, config, in_time, quiet};
use futures::future::join_all;
use pocketmesh_network::{Config, Event, Events, Handle, Multiaddr};
use pocketmesh_types::{Acceptance, PeerId};
use std::{
    collections::{BTreeMap, BTreeSet},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};
use tokio::{
    runtime,
    sync::{mpsc, oneshot},
    time::sleep,
};

/// Received messages that wait to be evaluated.
const HEARD_MAX: usize = 4096;
/// Heartbeats per peer after which its GossipSub mesh has the right size.
const BEATS: u64 = 4;
/// How often we poll for conditions without an event.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How peers get to know each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wiring {
    /// All peers know the address of the first one. The rest is as shipped.
    OneAddress,
    /// Each peer dials its predecessor and `dialled` random others, and hears of nobody else.
    Random { dialled: u8 },
}

/// The number of peers, how many of them will fall silent and die, and how they are connected.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub peers: u8,
    pub doomed: u8,
    pub wiring: Wiring,
}

impl Shape {
    fn config(self, seed: u8, bootstrap: Option<&Multiaddr>) -> Config {
        if self.wiring != Wiring::OneAddress {
            return quiet(seed);
        }
        let mut config = config(seed);
        config.bootstrap = bootstrap.into_iter().cloned().collect();
        config
    }
}

/// A peer received a message for the first time.
#[derive(Debug)]
pub struct Heard {
    pub by: PeerId,
    pub from: PeerId,
    pub at: Instant,
    pub bytes: Vec<u8>,
}

/// A running peer whose events are handled by a task.
#[derive(Debug, Clone)]
pub struct Member {
    pub id: PeerId,
    pub address: Multiaddr,
    pub handle: Handle,
}

impl Member {
    /// Starts a peer and a task that accepts and reports every message.
    async fn start(config: Config, heard: mpsc::Sender<Heard>) -> Self {
        let node = Node::start(config).await;
        let id = node.id();
        let address = node.bare_address();
        let handle = node.handle.clone();
        tokio::spawn(attend(id, node.handle, node.events, heard));
        Self {
            id,
            address,
            handle,
        }
    }

    async fn neighbours(&self) -> BTreeSet<PeerId> {
        let infos = self.handle.peers().await.expect("it runs");
        infos.into_iter().map(|info| info.peer).collect()
    }
}

async fn attend(by: PeerId, handle: Handle, mut events: Events, heard: mpsc::Sender<Heard>) {
    while let Some(event) = events.recv().await {
        let Event::Gossip {
            token,
            source: from,
            bytes,
            ..
        } = event
        else {
            continue;
        };
        let told = heard
            .send(Heard {
                by,
                from,
                at: Instant::now(),
                bytes,
            })
            .await;
        let judged = handle.report(token, Acceptance::Accept).await;
        if told.is_err() || judged.is_err() {
            return;
        }
    }
}

/// The peers that will die, on their own thread. The first of them is the bootstrap peer of all
/// others.
pub struct Doomed {
    silence: oneshot::Sender<()>,
    silent: oneshot::Receiver<()>,
    dead: Silent,
}

/// The same peers after they have fallen silent: their sockets are open, but nothing answers.
pub struct Silent {
    death: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

impl Doomed {
    async fn start(
        shape: Shape,
        copies: Copies,
        heard: mpsc::Sender<Heard>,
    ) -> (Self, Vec<Member>) {
        let (silence, silenced) = oneshot::channel::<()>();
        let (fell_silent, silent) = oneshot::channel();
        let (death, died) = oneshot::channel::<()>();
        let (started, members) = oneshot::channel();
        let live = async move {
            let bootstrap = Member::start(shape.config(1, None), heard.clone()).await;
            let address = bootstrap.address.clone();
            let others = (2..=shape.doomed)
                .map(|seed| Member::start(shape.config(seed, Some(&address)), heard.clone()));
            let mut members = vec![bootstrap];
            members.extend(join_all(others).await);
            started.send(members).expect("somebody waits");
            // An error means that the test has ended.
            let _ = silenced.await;
        };
        let thread = thread::spawn(move || {
            let _listening = copies.listen();
            let runtime = runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .expect("a runtime");
            runtime.block_on(live);
            // Errors mean that the test has ended.
            let _ = fell_silent.send(());
            let _ = died.blocking_recv();
        });
        let doomed = Self {
            silence,
            silent,
            dead: Silent { death, thread },
        };
        (doomed, members.await.expect("they start"))
    }

    /// Stops running the peers.
    pub async fn fall_silent(self) -> Silent {
        self.silence.send(()).expect("they live");
        self.silent.await.expect("their thread runs");
        self.dead
    }
}

impl Silent {
    /// Drops the peers, so that the kernel closes their sockets.
    pub fn die(self) {
        self.death.send(()).expect("their thread runs");
        self.thread.join().expect("they end");
    }
}

/// All peers of a test.
pub struct Swarm {
    pub living: Vec<Member>,
    doomed: Vec<Member>,
    pub heard: mpsc::Receiver<Heard>,
    pub copies: Copies,
}

impl Swarm {
    /// Starts all peers, and waits until they are connected and their gossip meshes are stable.
    pub async fn start(shape: Shape, copies: Copies) -> (Self, Doomed) {
        let (hears, heard) = mpsc::channel(HEARD_MAX);
        let (reaper, doomed) = Doomed::start(shape, copies.clone(), hears.clone()).await;
        let address = doomed[0].address.clone();
        let living = (shape.doomed + 1..=shape.peers)
            .map(|seed| Member::start(shape.config(seed, Some(&address)), hears.clone()));
        let swarm = Self {
            living: join_all(living).await,
            doomed,
            heard,
            copies,
        };
        if let Wiring::Random { dialled } = shape.wiring {
            swarm.wire(usize::from(dialled)).await;
        }
        in_time("a formed mesh", swarm.until_formed()).await;
        (swarm, reaper)
    }

    /// All peers, the doomed ones first.
    pub fn everybody(&self) -> Vec<Member> {
        self.doomed.iter().chain(&self.living).cloned().collect()
    }

    /// Makes each peer dial its predecessor, which keeps the living ones connected, and `dialled`
    /// others.
    async fn wire(&self, dialled: usize) {
        let all = self.everybody();
        for (at, member) in all.iter().enumerate() {
            let random = blake3::hash(format!("links of {at}").as_bytes());
            let others = random
                .as_bytes()
                .iter()
                .map(|byte| usize::from(*byte) % all.len());
            let others = others.filter(|other| *other != at).take(dialled);
            for other in others.chain(at.checked_sub(1)) {
                let reached = member.handle.dial(all[other].address.clone()).await;
                assert_eq!(reached, Ok(all[other].id));
            }
        }
    }

    /// Waits until the graph of connections is connected and every peer has had enough heartbeats.
    async fn until_formed(&self) {
        let met = self.living[0].id;
        while reached(&self.graph().await, met).len() < self.everybody().len() {
            sleep(POLL_INTERVAL).await;
        }
        let wanted = self.copies.beats() + BEATS * self.everybody().len() as u64;
        while self.copies.beats() < wanted {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The neighbours of each peer.
    async fn graph(&self) -> BTreeMap<PeerId, BTreeSet<PeerId>> {
        let mut graph = BTreeMap::new();
        for member in self.everybody() {
            graph.insert(member.id, member.neighbours().await);
        }
        graph
    }
}

/// The peers that can be reached from `start` through peers of the graph.
fn reached(graph: &BTreeMap<PeerId, BTreeSet<PeerId>>, start: PeerId) -> BTreeSet<PeerId> {
    let mut reached = BTreeSet::from([start]);
    let mut todo = vec![start];
    while let Some(peer) = todo.pop() {
        let next = graph[&peer].iter().filter(|next| graph.contains_key(*next));
        todo.extend(next.copied().filter(|next| reached.insert(*next)));
    }
    reached
}
