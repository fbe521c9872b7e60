//! The driver's part of payment for a test peer: it signs statements, writes records, and reports
//! them after a delay.

use super::{Crash, DISK, What, World, sealing::seal};
use pocketmesh_ledger::{
    Record,
    record::{Content, Payment},
};
use pocketmesh_protocol::{self as protocol, Config, Effect, Input, Peer, settlement::StoreId};
use pocketmesh_types::{PeerId, Statement};
use pocketmesh_wire as wire;

/// The peer that a restart creates from a checkpoint of `read`, with nothing else on disk.
pub fn from_checkpoint(read: &Peer, config: Config, disk: &[protocol::Record]) -> Peer {
    let jobs = read.jobs().kept(read.settlement());
    let (credit, reputation) = read.checkpoint(&jobs);
    let mut peer = Peer::new(config);
    credit
        .into_iter()
        .for_each(|content| peer.restore_credit(&Record::new(content)).unwrap());
    disk.iter()
        .filter_map(|record| read.carried(record.clone(), &jobs))
        .for_each(|record| peer.restore(record));
    peer.restore(reputation);
    peer
}

impl World {
    /// Carries out one effect about payment.
    pub fn perform_credit(&mut self, id: PeerId, effect: Effect) {
        match effect {
            Effect::Pay {
                id: store,
                receipts,
                voucher,
            } => {
                let receipts = receipts
                    .into_iter()
                    .map(|receipt| seal(&Statement::Receipt(receipt)))
                    .collect();
                let payment = Payment {
                    receipts,
                    voucher: seal(&Statement::Voucher(voucher)),
                };
                self.keep(id, store, Content::Paid(payment));
            }
            Effect::StoreCredit { id: store, content } => self.keep(id, store, content),
            Effect::AckPayment(ack) => {
                let statements = vec![seal(&Statement::PaymentAck(ack))];
                self.send(
                    id,
                    ack.client,
                    wire::Payment { statements }.into(),
                    Vec::new(),
                );
            }
            _ => unreachable!("no other effect is about money"),
        }
    }

    fn keep(&mut self, id: PeerId, store: StoreId, content: Content) {
        if self.dies_before(id) {
            return;
        }
        let life = self.nodes[&id].life;
        self.later(
            DISK,
            What::Kept {
                at: id,
                life,
                id: store,
                content: Box::new(content),
            },
        );
    }

    /// Whether the peer must crash before this record is on disk.
    pub fn dies_before(&mut self, id: PeerId) -> bool {
        let node = self.node_mut(id);
        node.stores += 1;
        let dies = node.crash == Some(Crash::Before(node.stores));
        if dies {
            node.crash = None;
            self.kill(id);
        }
        dies
    }

    /// Whether the peer must crash after this record is on disk.
    pub fn dies_after(&mut self, id: PeerId) -> bool {
        let node = self.node_mut(id);
        let dies = node.crash == Some(Crash::After(node.stored()));
        if dies {
            node.crash = None;
            self.kill(id);
        }
        dies
    }

    /// A record about credit has reached the disk.
    pub fn kept(&mut self, at: PeerId, id: StoreId, content: Content) {
        self.node_mut(at).credit.push(Record::new(content.clone()));
        if self.dies_after(at) {
            return;
        }
        match content {
            Content::Paid(payment) => self.tell(at, Input::Paid { id, payment }),
            _ => self.tell(at, Input::CreditStored { id }),
        }
    }

    /// What a client has promised a worker, and how much of that the worker has received, in
    /// atto-credits.
    pub fn paid(&self, client: PeerId, worker: PeerId) -> (u128, u128) {
        let standing = |at: PeerId, of: PeerId| self.peer(at).settlement().accounts().standing(&of);
        (
            standing(client, worker).given.0,
            standing(worker, client).received.0,
        )
    }
}
