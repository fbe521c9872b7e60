//! Generates records of payments like those of a daemon: in both directions, with several peers,
//! signed, each following from the earlier ones.

use super::memory::TestRng;
use crate::journal::{BoxError, Condense, Records};
use pocketmesh_ledger::{
    Accounts, Entry, Record,
    accounts::Standing,
    channels::Channel,
    record::{Content, Opened, Payment},
};
use pocketmesh_types::{
    Bytes, Charge, Credits, Fuel, Hash, JobId, LeaseId, PaymentAck, PeerId, Price, Receipt,
    ReceiptId, Signed, Statement, TaskCharge, Voucher, VoucherId,
};
use pocketmesh_wire::{Signer, Verifier, cbor, statement};

/// "Signs" with a keyed hash. These tests are about the disk and open thousands of records, so real
/// signatures would be too slow.
#[derive(Debug, Clone, Copy)]
pub struct Quick(pub PeerId);

impl Signer for Quick {
    fn peer(&self) -> PeerId {
        self.0
    }

    fn sign(&self, message: &[u8]) -> [u8; 64] {
        let half = Hash::of_parts("test seal", &[&self.0.0, message]).0;
        std::array::from_fn(|at| half[at % 32])
    }
}

impl Verifier for Quick {
    fn verify(&self, signer: &PeerId, message: &[u8], signature: &[u8; 64]) -> bool {
        Quick(*signer).sign(message) == *signature
    }
}

pub const ME: PeerId = PeerId([0; 32]);
/// The number of other peers.
const PEERS: u8 = 5;

/// The only lane in use.
const LANE: pocketmesh_types::Lane = pocketmesh_types::Lane(0);

pub fn peer(number: u8) -> PeerId {
    PeerId([number; 32])
}

/// Opens a statement signed with [`Quick`].
pub fn open(sealed: &[u8]) -> Result<Signed, String> {
    statement::open(sealed, &Quick(ME)).map_err(|error| error.to_string())
}

/// Applies one payload of a journal to the accounts.
pub fn fold(accounts: &mut Accounts, payload: &[u8]) -> Result<(), String> {
    let record: Record = cbor::decode(payload, 1 << 20).map_err(|error| error.to_string())?;
    let entry = record.open(&open).map_err(|error| error.to_string())?;
    accounts
        .apply(&entry)
        .map(drop)
        .map_err(|error| error.to_string())
}

/// The visible state of the accounts with one peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Balance {
    standing: Standing,
    given: (Channel, Credits),
    received: Channel,
}

/// The visible state of all accounts.
pub fn balances(accounts: &Accounts) -> Vec<Balance> {
    let with = |peer| Balance {
        standing: accounts.standing(&peer),
        given: accounts.given(&peer, LANE),
        received: accounts.received(&peer, LANE),
    };
    (1..=PEERS).map(peer).map(with).collect()
}

/// Generates one valid record after another.
pub struct RecordGenerator {
    pub accounts: Accounts,
    /// The accounts of the other peers, as payers.
    theirs: Vec<Accounts>,
    next_task: u32,
    rng: TestRng,
}

impl RecordGenerator {
    pub fn new() -> Self {
        let theirs = (1..=PEERS)
            .map(|number| Accounts::new(peer(number)))
            .collect();
        Self {
            accounts: Accounts::new(ME),
            theirs,
            next_task: 0,
            rng: TestRng(7),
        }
    }

    /// The payload of the next record. It has been applied to the accounts already.
    pub fn next(&mut self) -> Vec<u8> {
        let other = 1 + self.rng.below(u64::from(PEERS)) as u8;
        let content = match self.rng.below(10) {
            0..=3 => Content::Paid(self.payment(ME, peer(other))),
            4..=7 => Content::Received(self.payment(peer(other), ME)),
            8 => self
                .acknowledgement(peer(other))
                .unwrap_or_else(|| self.forfeit(peer(other))),
            _ => self.forfeit(peer(other)),
        };
        let payload = cbor::encode(&Record::new(content));
        fold(&mut self.accounts, &payload).unwrap();
        payload
    }

    fn payment(&mut self, client: PeerId, payee: PeerId) -> Payment {
        let payer = if client == ME {
            &self.accounts
        } else {
            &self.theirs[usize::from(client.0[0]) - 1]
        };
        let count = 1 + self.rng.below(2);
        let mut receipts = Vec::new();
        for _ in 0..count {
            let start = self.next_task;
            self.next_task += 10;
            let receipt = Receipt {
                client,
                payee,
                lane: LANE,
                charge: Charge::Tasks(TaskCharge {
                    job: JobId(Hash::of(b"job")),
                    lease: LeaseId(Hash::of(&client.0)),
                    tasks: vec![(start, start + 3), (start + 4, start + 5)],
                    fuel: Fuel(self.rng.below(1 << 20)),
                    price: Price(900),
                    results: Hash::of(&start.to_le_bytes()),
                    ..TaskCharge::default()
                }),
            };
            let id = ReceiptId(statement::id(&Statement::Receipt(receipt.clone())));
            receipts.push((id, receipt));
        }
        let totals = receipts
            .iter()
            .map(|(id, receipt)| (*id, receipt.total().unwrap()));
        let next = payer.given(&payee, LANE).0.with(totals).unwrap();
        let voucher = Voucher {
            client,
            payee,
            lane: LANE,
            cumulative: next.cumulative(),
            receipts_root: next.root(),
        };
        let seal = |said: Statement| -> Bytes { statement::seal(&said, &Quick(client)) };
        let sealed = receipts
            .iter()
            .map(|(_, receipt)| seal(Statement::Receipt(receipt.clone())))
            .collect();
        if client != ME {
            let entry = Entry::Paid(Opened { receipts, voucher });
            self.theirs[usize::from(client.0[0]) - 1]
                .apply(&entry)
                .unwrap();
        }
        Payment {
            receipts: sealed,
            voucher: seal(Statement::Voucher(voucher)),
        }
    }

    fn acknowledgement(&mut self, payee: PeerId) -> Option<Content> {
        let (given, acknowledged) = self.accounts.given(&payee, LANE);
        let voucher = VoucherId(given.root());
        let cumulative = given.cumulative();
        let ack = PaymentAck {
            voucher,
            client: ME,
            payee,
            lane: LANE,
            cumulative,
        };
        let sealed = statement::seal(&Statement::PaymentAck(ack), &Quick(payee));
        (cumulative > acknowledged).then_some(Content::Acknowledged(sealed))
    }

    fn forfeit(&mut self, payee: PeerId) -> Content {
        let start = self.next_task;
        self.next_task += 10;
        Content::Forfeited {
            job: JobId(Hash::of(b"job")),
            client: ME,
            payee,
            tasks: vec![(start, start + 2)],
        }
    }
}

/// The first and the last record of a checkpoint in these tests. The first one also contains the
/// number of records that the checkpoint replaces.
const BEGINS: &[u8] = b"checkpoint of ";
const ENDS: &[u8] = b"end of the checkpoint";

/// The checkpoint of a journal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    pub count: usize,
    pub contents: Vec<Vec<u8>>,
    is_open: bool,
}

impl Summary {
    /// Returns true if the payload belongs to a checkpoint, and takes it.
    pub fn take(&mut self, payload: &[u8]) -> bool {
        if let Some(count) = payload.strip_prefix(BEGINS) {
            self.count = str::from_utf8(count).unwrap().parse().unwrap();
            self.contents.clear();
            self.is_open = true;
        } else if payload == ENDS {
            self.is_open = false;
        } else if self.is_open {
            self.contents.push(payload.to_vec());
        } else {
            return false;
        }
        true
    }

    /// Moves the contents into the accounts.
    fn fold_into(&mut self, accounts: &mut Accounts) -> Result<(), String> {
        let mut contents = self.contents.drain(..);
        contents.try_for_each(|said| fold(accounts, &said))
    }
}

/// Writes checkpoints like the daemon's.
pub struct TestCondenser;

impl Condense for TestCondenser {
    fn obsoletes(&self, _: &[u8]) -> u64 {
        1
    }

    fn condense(
        &mut self,
        _: Hash,
        records: &mut Records<'_>,
        put: &mut dyn FnMut(&[u8]) -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        let mut accounts = Accounts::new(ME);
        let mut summary = Summary::default();
        let mut since = 0;
        records(&mut |_, payload| {
            if summary.take(payload) {
                return Ok(());
            }
            summary.fold_into(&mut accounts)?;
            since += 1;
            Ok(fold(&mut accounts, payload)?)
        })?;
        summary.fold_into(&mut accounts)?;
        put(&[BEGINS, (summary.count + since).to_string().as_bytes()].concat())?;
        for content in accounts.openings() {
            put(&cbor::encode(&Record::new(content)))?;
        }
        put(ENDS)
    }
}
