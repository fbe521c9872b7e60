//! Nobody is paid by the fleet to which it belongs, and nothing counts that a member delivers after
//! its removal. specs/protocol/fleet.md §5.

use super::{Checker, Violations};
use crate::{
    sealing::task_receipts,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_ledger::record::Content;
use pocketmesh_protocol::Record;
use pocketmesh_types::{JobId, LeaseId, PeerId, TaskIndex};
use pocketmesh_wire::{Message, Strict, envelope, fleet::SignedList, message::Claim};
use std::collections::{BTreeMap, BTreeSet};

/// The fleet of each peer, and what its members have done for it.
#[derive(Debug, Default)]
pub struct Fleets {
    /// The members, as the disk of each peer has them.
    members: BTreeMap<u32, BTreeSet<PeerId>>,
    /// Leases that were granted to members.
    leases: BTreeSet<LeaseId>,
    /// For each result that was claimed under such a lease, whether its worker was still a member.
    claimed: BTreeMap<(JobId, TaskIndex, PeerId), bool>,
    used: u64,
}

impl Fleets {
    fn on_list(&mut self, at: u32, list: Option<&SignedList>) {
        let list = list.and_then(|list| list.open(&Strict));
        let members = list.into_iter().flat_map(|list| list.members);
        self.members
            .insert(at, members.map(|member| member.peer).collect());
    }

    fn is_member(&self, of: u32, peer: &PeerId) -> bool {
        let members = self.members.get(&of);
        members.is_some_and(|members| members.contains(peer))
    }

    fn on_claim(&mut self, to: u32, from: PeerId, claim: &Claim) {
        let is_member = self.is_member(to, &from);
        for row in &claim.results {
            let result = (claim.job, row.task, from);
            self.claimed.entry(result).or_insert(is_member);
        }
    }
}

impl Checker for Fleets {
    fn name(&self) -> &'static str {
        "fleets"
    }

    fn observe(
        &mut self,
        _truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Started { at, disk, .. } => {
                let newest = disk.iter().rev().find_map(|record| match record {
                    Record::Fleet(record) => Some(record.list.as_ref()),
                    _ => None,
                });
                self.on_list(*at, newest.flatten());
            }
            Observation::FleetStored { at, record } => self.on_list(*at, record.list.as_ref()),
            Observation::Sent {
                from,
                to,
                message: message @ (Message::Lease(_) | Message::NativeLease(_)),
                ..
            } if self.is_member(*from, to) => {
                self.leases.insert(LeaseId(envelope::id(message)));
            }
            Observation::Received {
                to,
                name,
                message: Message::Claim(claim),
                ..
            } if self.leases.contains(&claim.lease) => self.on_claim(*to, **name, claim),
            Observation::Final { at, job, tasks } => {
                for task in *tasks {
                    for worker in &task.workers {
                        match self.claimed.get(&(*job, task.task, *worker)) {
                            Some(true) => self.used += 1,
                            Some(false) => violations.add(|| {
                                format!(
                                    "peer {at}, task {}: peer {} was removed before it delivered",
                                    task.task,
                                    index_of(worker)
                                )
                            }),
                            None => {}
                        }
                    }
                }
            }
            Observation::CreditStored { at, record } => {
                let Content::Paid(payment) = &record.content else {
                    return;
                };
                for (receipt, _) in task_receipts(payment) {
                    if self.is_member(*at, &receipt.payee) {
                        let payee = index_of(&receipt.payee);
                        violations.add(|| format!("peer {at} pays peer {payee} of its own fleet"));
                    }
                }
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        // So the reports of scenarios without a fleet stay as they are.
        if self.leases.is_empty() {
            return Vec::new();
        }
        vec![("results_of_members", self.used as f64)]
    }
}
