//! A peer whose disk answers at once, and what it has of the locker.

use crate::{
    engine::disk::Entry,
    sealing::{open, seal},
};
use pocketmesh_protocol::{
    Config, Effect, Input, Peer,
    services::storage::{self, KeepTerms, RentTerms},
    settlement::SettlementConfig,
};
use pocketmesh_types::{
    Arch, Instant, PeerId, PerGib, Price, ProfileId, Statement, UnixTime, rental::Head,
};
use pocketmesh_wire::Payment;
use std::{collections::BTreeMap, time::Duration};

/// A shard, by the serial of its pack and its place.
pub type Shard = (u64, usize);

pub struct Device {
    pub peer: Peer,
    journal: Vec<Entry>,
    pub terms: KeepTerms,
    pub is_online: bool,
    pub cheats: bool,
    pub head: Option<Head>,
    /// The shards that it has acknowledged, and whether each is intact.
    pub shards: BTreeMap<Shard, bool>,
}

impl Device {
    pub fn new(me: PeerId, terms: KeepTerms) -> Self {
        Self {
            peer: blank(me),
            journal: Vec::new(),
            terms,
            is_online: true,
            cheats: false,
            head: None,
            shards: BTreeMap::new(),
        }
    }

    pub fn damage_a_tenth(&mut self) {
        self.shards
            .values_mut()
            .step_by(10)
            .for_each(|is_intact| *is_intact = false);
    }

    /// Loses its memory, and takes a checkpoint of its records. Returns the first inputs of a start.
    pub fn restart(&mut self, now: Instant, forgets: impl Fn(&Entry) -> bool) -> [Input; 2] {
        self.journal.retain(|entry| !forgets(entry));
        self.peer = blank(self.peer.me());
        for entry in &self.journal {
            match entry {
                Entry::Record(_, record) => self.peer.restore(record.clone()),
                Entry::Credit(_, record) => {
                    self.peer.restore_credit(record).expect("its own journal")
                }
            }
        }
        self.journal.retain(|entry| match entry {
            Entry::Record(_, record) => self.peer.carried(record.clone(), &[].into()).is_some(),
            Entry::Credit(..) => true,
        });
        let terms = storage::Input::Terms(self.terms.clone(), RentTerms::default());
        [Input::WallClock(UnixTime(now.0 / 1000)), terms.into()]
    }

    /// Handles an input, and writes the records. Returns the other effects, and each `Pay`.
    pub fn handle(&mut self, now: Instant, input: Input) -> Vec<Effect> {
        let mut rest = Vec::new();
        let mut written = Vec::new();
        for effect in self.peer.handle(now, input) {
            match effect {
                Effect::Store { id, record } => written.push(Entry::Record(id, record)),
                Effect::StoreCredit { id, content } => written.push(Entry::credit(id, content)),
                Effect::Pay {
                    id,
                    ref receipts,
                    voucher,
                } => {
                    written.push(Entry::payment(id, receipts.clone(), voucher));
                    rest.push(effect);
                }
                Effect::AckPayment(ack) => {
                    let message = Payment {
                        statements: vec![seal(&Statement::PaymentAck(ack))],
                    }
                    .into();
                    rest.push(Effect::Send {
                        to: ack.client,
                        message,
                        attached: Vec::new(),
                    });
                }
                other => rest.push(other),
            }
        }
        let reports: Vec<_> = written.iter().map(Entry::report).collect();
        self.journal.extend(written);
        for report in reports {
            rest.extend(self.handle(now, report));
        }
        rest
    }
}

fn blank(me: PeerId) -> Peer {
    Peer::new(Config {
        me,
        profile: ProfileId::default(),
        ask: Price(0),
        floor_per_gib: PerGib(0),
        slots: 0,
        arch: Arch::Other,
        memory_max: 0,
        task_time_max: Duration::ZERO,
        suspends: false,
        seed: me.0,
        salt_key: me.0,
        settlement: SettlementConfig::new(open),
    })
}
