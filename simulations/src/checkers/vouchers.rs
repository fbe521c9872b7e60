//! The sum that vouchers promise on a lane never decreases, and no voucher leaves its client before
//! it is on the client's disk.

use super::{Checker, Violations};
use crate::{
    sealing,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_ledger::record::Content;
use pocketmesh_types::{Credits, Lane, PeerId, Signed, Statement, Voucher};
use pocketmesh_wire::{Message, Payment};
use std::collections::BTreeMap;

/// The newest voucher of each lane, as the disks have it.
#[derive(Debug, Default)]
pub struct Vouchers {
    newest: BTreeMap<(PeerId, PeerId, Lane), Voucher>,
    /// The highest sum of each lane that a disk ever had. A restored client shows such vouchers.
    highest: BTreeMap<(PeerId, PeerId, Lane), Credits>,
    said: u64,
}

impl Vouchers {
    fn on_disk(&mut self, voucher: Voucher, violations: &mut Violations) {
        let key = (voucher.client, voucher.payee, voucher.lane);
        let highest = self.highest.entry(key).or_default();
        *highest = voucher.cumulative.max(*highest);
        let before = self.newest.insert(key, voucher);
        if before.is_some_and(|before| voucher.cumulative < before.cumulative) {
            violations.add(|| {
                format!(
                    "peer {} promised less than before",
                    index_of(&voucher.client)
                )
            });
        }
    }

    fn on_sent(&mut self, from: u32, name: PeerId, payment: &Payment, violations: &mut Violations) {
        let Some(Ok(Signed {
            statement: Statement::Voucher(voucher),
            ..
        })) = payment.statements.last().map(|last| sealing::open(last))
        else {
            return;
        };
        self.said += 1;
        let key = (voucher.client, voucher.payee, voucher.lane);
        let highest = self.highest.get(&key);
        if voucher.client == name && highest.is_none_or(|highest| *highest < voucher.cumulative) {
            violations.add(|| format!("peer {from} sent a voucher that is not on its disk"));
        }
    }
}

impl Checker for Vouchers {
    fn name(&self) -> &'static str {
        "vouchers"
    }

    fn observe(&mut self, _: &Truth, observation: &Observation<'_>, violations: &mut Violations) {
        match observation {
            Observation::CreditStored { record, .. } => {
                if let Content::Paid(payment) = &record.content
                    && let Ok(Signed {
                        statement: Statement::Voucher(voucher),
                        ..
                    }) = sealing::open(&payment.voucher)
                {
                    self.on_disk(voucher, violations);
                }
            }
            Observation::Restored { name, .. } => {
                self.newest.retain(|(client, ..), _| client != name);
            }
            Observation::Sent {
                from,
                name,
                message: Message::Payment(payment),
                ..
            } => {
                self.on_sent(*from, **name, payment, violations);
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![("vouchers_said", self.said as f64)]
    }
}
