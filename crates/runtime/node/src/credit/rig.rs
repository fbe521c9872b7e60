//! Writes a credit history into a data folder, for tests.

use super::open_sealed;
use crate::journal::{
    Appender, Stored,
    condense::{Condenser, Forgotten},
};
use pocketmesh_home::{Home, InitOptions};
use pocketmesh_ledger::{
    Accounts, Record,
    record::{Content, Payment},
};
use pocketmesh_protocol::{RecordId, compute::Record as JobRecord, settlement::StoreId};
use pocketmesh_store::{
    FolderLock, Journal,
    journal::{Condense, Event, Opened},
};
use pocketmesh_types::{
    Bytes, Charge, Fuel, Hash, JobId, Lane, LeaseId, PaymentAck, PeerId, Price, Receipt, ReceiptId,
    Statement, TaskCharge, UnixTime, Voucher, VoucherId,
};
use pocketmesh_wire::{Key, Signer, statement};
use std::collections::BTreeMap;

/// A job with this name.
pub fn job(name: &str) -> JobId {
    JobId(Hash::of(name.as_bytes()))
}

/// Another peer.
pub fn other(number: u8) -> Key {
    Key::from_seed(&[number; 32])
}

/// A data folder, and the history that is to be written into it.
pub struct Books {
    _root: tempfile::TempDir,
    pub home: Home,
    key: Key,
    /// The accounts as this peer and others see them.
    accounts: BTreeMap<PeerId, Accounts>,
    records: Vec<Content>,
}

impl Books {
    pub fn new() -> Self {
        let root = tempfile::tempdir().expect("a folder");
        let home = Home::init(root.path().join("peer"), InitOptions::default()).expect("made");
        let key = Key::from_seed(home.seed().expect("a key").bytes());
        Self {
            _root: root,
            home,
            key,
            accounts: BTreeMap::new(),
            records: Vec::new(),
        }
    }

    pub fn me(&self) -> PeerId {
        self.key.peer()
    }

    fn add(&mut self, content: Content) {
        let me = self.me();
        let entry = Record::new(content.clone())
            .open(&open_sealed)
            .expect("good");
        self.accounts
            .entry(me)
            .or_insert_with(|| Accounts::new(me))
            .apply(&entry)
            .expect("it follows");
        self.records.push(content);
    }

    /// The next payment of `client` to `payee`, with a receipt for each of `slices`.
    fn payment(
        &self,
        client: &Key,
        payee: PeerId,
        slices: &[(JobId, (u32, u32))],
    ) -> (Payment, Voucher) {
        let receipt = |&(job, tasks): &(JobId, (u32, u32))| Receipt {
            client: client.peer(),
            payee,
            lane: Lane(0),
            charge: Charge::Tasks(TaskCharge {
                job,
                lease: LeaseId(Hash::of(b"lease")),
                tasks: vec![tasks],
                fuel: Fuel(1_000_000_000 * u64::from(tasks.1 - tasks.0)),
                bytes: 0,
                price: Price(100),
                per_gib: pocketmesh_types::PerGib(0),
                fee: pocketmesh_types::Credits(0),
                results: Hash::of(b"results"),
            }),
        };
        let receipts: Vec<Receipt> = slices.iter().map(receipt).collect();
        let me = self.me();
        let blank = Accounts::new(me);
        let accounts = self.accounts.get(&me).unwrap_or(&blank);
        let lane = if client.peer() == me {
            accounts.given(&payee, Lane(0)).0
        } else {
            accounts.received(&client.peer(), Lane(0))
        };
        let id = |receipt: &Receipt| ReceiptId(statement::id(&Statement::Receipt(receipt.clone())));
        let next = lane.with(
            receipts
                .iter()
                .map(|receipt| (id(receipt), receipt.total().expect("small"))),
        );
        let next = next.expect("it can be counted");
        let voucher = Voucher {
            client: client.peer(),
            payee,
            lane: Lane(0),
            cumulative: next.cumulative(),
            receipts_root: next.root(),
        };
        let receipts = receipts
            .into_iter()
            .map(|receipt| statement::seal(&Statement::Receipt(receipt), client));
        let sealed = statement::seal(&Statement::Voucher(voucher), client);
        (
            Payment {
                receipts: receipts.collect(),
                voucher: sealed,
            },
            voucher,
        )
    }

    /// We pay a worker, which may acknowledge the payment.
    pub fn pay(&mut self, worker: &Key, slices: &[(JobId, (u32, u32))], acknowledged: bool) {
        let (payment, voucher) = self.payment(&self.key, worker.peer(), slices);
        self.add(Content::Paid(payment));
        if acknowledged {
            let id = VoucherId(statement::id(&Statement::Voucher(voucher)));
            let Voucher {
                client,
                payee,
                lane,
                cumulative,
                ..
            } = voucher;
            let ack = PaymentAck {
                voucher: id,
                client,
                payee,
                lane,
                cumulative,
            };
            self.add(Content::Acknowledged(statement::seal(
                &Statement::PaymentAck(ack),
                worker,
            )));
        }
    }

    /// A client pays us.
    pub fn earn(&mut self, client: &Key, slices: &[(JobId, (u32, u32))]) {
        let (payment, _) = self.payment(client, self.me(), slices);
        self.add(Content::Received(payment));
    }

    /// Continues after the records that are in the journal.
    pub fn forget_written(&mut self) {
        self.records.clear();
    }

    /// Changes the last record, as the journal's owner could.
    pub fn tamper(&mut self, change: impl FnOnce(&mut Payment)) {
        match self.records.last_mut() {
            Some(Content::Paid(payment) | Content::Received(payment)) => change(payment),
            other => panic!("no payment: {other:?}"),
        }
    }

    /// Writes the history into the folder's journal, among records of other kinds.
    pub fn write(&self) {
        let lock = FolderLock::acquire(self.home.dir()).expect("a lock");
        self.append(Journal::open(&lock, self.context(), |_, _| Ok(())).expect("a journal"));
    }

    /// The same with checkpoints, which `condense` takes.
    pub fn write_with(&self, condense: impl Condense + 'static) {
        let lock = FolderLock::acquire(self.home.dir()).expect("a lock");
        let replayed = Journal::replay(&lock, self.context(), |_, _| Ok(()), condense);
        self.append(replayed.expect("a journal").start().expect("a thread"));
    }

    /// Takes checkpoints as the folder's daemon would.
    pub fn condenser(&self) -> Condenser {
        let key = Key::from_seed(self.home.seed().expect("a key").bytes());
        Condenser {
            key,
            forgotten: Forgotten::default(),
            is_only_copy: Default::default(),
        }
    }

    pub fn context(&self) -> Hash {
        pocketmesh_home::journal_context(self.home.first_network(), &self.me())
    }

    fn append(
        &self,
        Opened {
            journal,
            mut events,
            ..
        }: Opened,
    ) {
        let mut appender = Appender::new(journal);
        for (number, content) in (1..).zip(&self.records) {
            let record = JobRecord::BrokeOff {
                job: job("a"),
                worker: self.me(),
            };
            appender.append_record(RecordId(number), record.into());
            appender.append_credit(StoreId(number), UnixTime(number * 1000), content.clone());
            appender.push_waiting();
        }
        let last = Stored::Credit(StoreId(self.records.len() as u64));
        let mut is_stored = self.records.is_empty();
        while !is_stored {
            match events.blocking_recv() {
                Some(Event::Stored(tokens)) => {
                    is_stored = Appender::stored(&tokens).any(|stored| stored == last)
                }
                Some(Event::Checkpoint(_)) => {}
                other => panic!("the journal failed: {other:?}"),
            }
            appender.push_waiting();
        }
        drop(appender);
        while events.blocking_recv().is_some() {}
    }
}

/// Changes one bit of a sealed statement's signature.
pub fn spoil(sealed: &mut Bytes) {
    let last = sealed.0.len() - 1;
    sealed.0[last] ^= 1;
}
