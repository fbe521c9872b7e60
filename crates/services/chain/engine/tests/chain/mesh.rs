//! Peers with real drivers, folders and accounts around one devnet. Only the network, the clock and
//! the journal's file are played.

use alloy_primitives::Address;
use parking_lot::Mutex;
use pocketmesh_chain::chain::{Chain, DEVNET};
use pocketmesh_chain::contracts::Contracts;
use pocketmesh_chain::devnet::Devnet;
use pocketmesh_chain::driver::Driver;
use pocketmesh_chain::folder::{Folder, Settings};
use pocketmesh_chain::rpc::{Endpoint, RpcError};
use pocketmesh_chain::wallet::{Action, Wallet};
use pocketmesh_chain::{Tokens, unix_seconds};
use pocketmesh_ledger::{Accounts, Entry, accounts::Standing, driver::Backing, record::Opened};
use pocketmesh_types::{
    Charge, Credits, Hash, JobId, Lane, PeerId, Receipt, ReceiptId, TaskCharge, Voucher,
};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tempfile::TempDir;

/// An endpoint that a closure plays.
pub struct Played<F>(pub F);

impl<F: Fn(&str, Value) -> Result<Value, RpcError> + Send + Sync> Endpoint for Played<F> {
    fn request(&self, method: &str, params: Value) -> Result<Value, RpcError> {
        self.0(method, params)
    }
}

/// Counts the points at which a daemon could die, and lets it die at one of them.
#[derive(Default)]
pub struct Fuse {
    pub passed: usize,
    pub blows_at: Option<usize>,
}

fn pass(fuse: &Mutex<Fuse>) {
    let mut fuse = fuse.lock();
    fuse.passed += 1;
    if fuse.blows_at == Some(fuse.passed) {
        // Unlike a panic, this prints nothing.
        std::panic::resume_unwind(Box::new(Died));
    }
}

struct Died;

pub struct Peer {
    pub id: PeerId,
    pub address: Address,
    pub folder: Folder,
    pub is_online: bool,
    pub backings: BTreeMap<PeerId, Backing>,
    pub problem: Option<String>,
    journal: Vec<Entry>,
    accounts: Accounts,
    driver: Option<Driver>,
    inbox: Vec<(PeerId, Vec<u8>)>,
}

pub struct Mesh {
    pub devnet: Arc<Devnet>,
    /// What the drivers use.
    pub endpoints: Vec<Arc<dyn Endpoint>>,
    pub peers: Vec<Peer>,
    pub now: u64,
    pub fuse: Arc<Mutex<Fuse>>,
    pub dir: TempDir,
    /// What the owners use. Each of their transactions is final at once.
    owners: Chain,
}

impl Mesh {
    /// Peer 0 has deposited `deposit`, and all know each other's addresses.
    pub fn new(chain_id: u64, peers: u8, deposit: Tokens) -> Self {
        let devnet = Arc::new(Devnet::new(chain_id));
        let chain = Arc::clone(&devnet);
        let miner: Arc<dyn Endpoint> = Arc::new(Played(move |method: &str, params| {
            let result = chain.request(method, params)?;
            if method == "eth_sendRawTransaction" && chain_id != DEVNET {
                mine(&chain, 15);
            }
            Ok(result)
        }));
        let owners = Chain::new(chain_id, vec![miner.clone(), miner]).expect("a chain");
        let treasury = crate::world::key(0);
        owners.fund(treasury.address()).expect("gas");
        let settings = Settings {
            chain_id,
            endpoints: Vec::new(),
            tokens_per_coin: 1.0,
            auto_deposit: false,
            towers: Vec::new(),
            watch_for: Vec::new(),
            accept_regulated_features: false,
            contracts: Contracts::deploy(&owners, treasury, treasury.address()).expect("deployed"),
        };
        let dir = tempfile::tempdir().expect("a folder");
        let peers: Vec<_> = (0..peers)
            .map(|number| Peer::new(&dir, number, &settings))
            .collect();
        peers
            .iter()
            .for_each(|peer| owners.fund(peer.address).expect("gas"));
        let mut mesh = Self {
            endpoints: vec![devnet.clone(); if chain_id == DEVNET { 1 } else { 2 }],
            devnet,
            peers,
            now: unix_seconds(),
            fuse: Arc::default(),
            dir,
            owners,
        };
        mesh.deposit(0, deposit);
        mesh.run(3);
        mesh
    }

    pub fn wallet(&self, peer: usize) -> Wallet {
        let folder = &self.peers[peer].folder;
        let settings = folder.settings().expect("settings");
        Wallet::open(folder, settings, self.owners.clone()).expect("a wallet")
    }

    pub fn act(&self, peer: usize, action: Action) {
        self.wallet(peer).act(action).expect("done");
    }

    pub fn deposit(&self, peer: usize, amount: Tokens) {
        self.act(peer, Action::Faucet);
        self.act(peer, Action::Deposit { amount });
    }

    pub fn reserve(&self, payee: usize, amount: Tokens) {
        self.act(
            0,
            Action::Reserve {
                peer: self.peers[payee].id,
                amount,
            },
        );
    }

    /// What the final blocks have paid a peer, before fees.
    pub fn earned(&self, peer: usize) -> Tokens {
        let wallet = self.wallet(peer);
        let history = wallet.history(&wallet.events(Duration::MAX, drop));
        history
            .into_iter()
            .filter(|movement| movement.what == "earned")
            .map(|movement| movement.amount)
            .sum()
    }

    /// The number of transactions that a peer has sent.
    pub fn transactions(&self, peer: usize) -> u64 {
        let head = self.owners.head().expect("a block");
        head.nonce(self.peers[peer].address).expect("a nonce")
    }

    pub fn standing(&self, of: usize, with: usize) -> Standing {
        self.peers[of].accounts.standing(&self.peers[with].id)
    }

    /// What a peer counts as secured by peer 0.
    pub fn secured(&self, payee: usize) -> Tokens {
        let backing = self.peers[payee].backings.get(&self.peers[0].id);
        Tokens(backing.map_or(0, |backing| backing.secured.0))
    }

    /// Both journals record a payment for work.
    pub fn work(&mut self, client: usize, payee: usize, amount: Tokens) {
        let payee_id = self.peers[payee].id;
        let from = &self.peers[client];
        let number = Hash::of_parts("a test", &[&from.id.0, &from.journal.len().to_be_bytes()]);
        let receipt = Receipt {
            client: from.id,
            payee: payee_id,
            lane: Lane(0),
            charge: Charge::Tasks(TaskCharge {
                job: JobId(number),
                lease: Default::default(),
                tasks: vec![(0, 1)],
                fuel: Default::default(),
                bytes: 0,
                price: Default::default(),
                per_gib: Default::default(),
                fee: Credits(amount.0),
                results: number,
            }),
        };
        let before = from.accounts.given(&payee_id, Lane(0)).0;
        let lane = before
            .with([(ReceiptId(number), Credits(amount.0))])
            .expect("a lane");
        let voucher = Voucher {
            client: from.id,
            payee: payee_id,
            lane: Lane(0),
            cumulative: lane.cumulative(),
            receipts_root: lane.root(),
        };
        let payment = Opened {
            receipts: vec![(ReceiptId(number), receipt)],
            voucher,
        };
        self.peers[client].record(Entry::Paid(payment.clone()));
        self.peers[payee].record(Entry::Received(payment));
    }

    /// Lets 30 s pass for each round, in which every peer that is online takes a turn.
    pub fn run(&mut self, rounds: usize) {
        for _ in 0..rounds {
            self.now += 30;
            for peer in 0..self.peers.len() {
                let turn = std::panic::AssertUnwindSafe(|| self.turn(peer));
                match std::panic::catch_unwind(turn) {
                    Ok(()) => {}
                    Err(cause) if cause.is::<Died>() => self.peers[peer].restart(),
                    Err(cause) => std::panic::resume_unwind(cause),
                }
            }
        }
    }

    fn turn(&mut self, number: usize) {
        let online = self.peers.iter().filter(|peer| peer.is_online);
        let mut connected: BTreeSet<_> = online.map(|peer| peer.id).collect();
        let chain = self.fused_chain();
        let peer = &mut self.peers[number];
        if !connected.remove(&peer.id) {
            return peer.restart();
        }
        let driver = peer.driver.get_or_insert_with(|| {
            let settings = peer.folder.settings().expect("settings");
            Driver::open(peer.folder.clone(), settings, chain).expect("a driver")
        });
        for (from, bytes) in std::mem::take(&mut peer.inbox) {
            driver.on_message(from, &bytes, self.now);
            pass(&self.fuse);
        }
        let dealings = driver
            .peers()
            .into_iter()
            .map(|id| (id, peer.accounts.dealings(&id)))
            .collect();
        let round = driver.round(connected, &dealings, self.now);
        peer.problem = driver.summary().problem;
        for (&other, backing) in &round.backings {
            if let Some(paid) = backing.unbooked(&peer.accounts.standing(&other)) {
                pass(&self.fuse);
                peer.record(Entry::Settled(other, paid.by, paid.amount));
            }
        }
        peer.backings = round.backings;
        let from = peer.id;
        for (to, bytes) in round.messages {
            pass(&self.fuse);
            let receiver = self.peers.iter_mut().find(|peer| peer.id == to);
            receiver.expect("a peer").inbox.push((from, bytes));
        }
        pass(&self.fuse);
    }

    /// A daemon can die before each request, and before it has read the answer.
    fn fused_chain(&self) -> Chain {
        let fused = self.endpoints.iter().cloned().map(|endpoint| {
            let fuse = Arc::clone(&self.fuse);
            Arc::new(Played(move |method: &str, params| {
                pass(&fuse);
                let answer = endpoint.request(method, params);
                pass(&fuse);
                answer
            })) as _
        });
        Chain::new(self.owners.id(), fused.collect()).expect("a chain")
    }

    pub fn change_settings(&mut self, peer: usize, change: impl FnOnce(&mut Settings)) {
        let peer = &mut self.peers[peer];
        let mut settings = peer.folder.settings().expect("settings");
        change(&mut settings);
        peer.folder.save_settings(&settings).expect("saved");
        peer.restart();
    }
}

impl Peer {
    fn new(dir: &TempDir, number: u8, settings: &Settings) -> Self {
        let folder = Folder::of(&dir.path().join(number.to_string()));
        folder.join(&[number; 32], settings).expect("joined");
        let binding = folder.binding().expect("a binding");
        Self {
            id: binding.peer,
            address: binding.address,
            folder,
            is_online: true,
            backings: BTreeMap::new(),
            problem: None,
            journal: Vec::new(),
            accounts: Accounts::new(binding.peer),
            driver: None,
            inbox: Vec::new(),
        }
    }

    fn record(&mut self, entry: Entry) {
        self.accounts.apply(&entry).expect("it follows");
        self.journal.push(entry);
    }

    /// Loses everything but the journal and the folder.
    pub fn restart(&mut self) {
        self.driver = None;
        self.inbox.clear();
        self.backings.clear();
        self.accounts = Accounts::new(self.id);
        for entry in std::mem::take(&mut self.journal) {
            self.record(entry);
        }
    }
}

pub fn mine(devnet: &Devnet, blocks: usize) {
    for _ in 0..blocks {
        devnet.request("evm_mine", json!([])).expect("mined");
    }
}

/// Thousandths of a token. One is worth 180 times the gas for cashing it.
pub fn milli(count: u128) -> Tokens {
    Tokens(count * Tokens::ONE.0 / 1_000)
}
