//! A seat is accepted once. The amount owed is what the lease pays for the accepted results, and
//! never decreases. A lease arrives exactly as it was granted.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{Truth, id_of, index_of},
};
use pocketmesh_types::{Credits, JobId, LeaseId, PeerId, RangeSet, Tariff};
use pocketmesh_wire::{
    Message, envelope,
    message::NativeLease,
    message::{Lease, Verdicts},
};
use std::collections::BTreeMap;

/// The leases that were granted, and what was accepted under each.
#[derive(Debug, Default)]
pub struct Payment {
    leases: BTreeMap<LeaseId, Account>,
    seats: BTreeMap<(JobId, PeerId), RangeSet>,
    accepted: u64,
}

#[derive(Debug)]
struct Account {
    tariff: Tariff,
    /// Every sum is a multiple of this: the pay for one task, unless tasks differ.
    unit: u128,
    due: Credits,
    owed: Credits,
}

impl Payment {
    fn on_granted(&mut self, truth: &Truth, id: LeaseId, lease: &Lease) {
        let job = id_of(&lease.job);
        let Some(facts) = truth.job(&job) else { return };
        let tariff = lease.tariff();
        let unit = match facts.fuel_p99 {
            Some(_) => 1,
            None => tariff.cost(facts.work(0)).0.max(1),
        };
        self.leases.insert(
            id,
            Account {
                tariff,
                unit,
                due: Credits::default(),
                owed: Credits::default(),
            },
        );
    }

    fn on_sent(
        &mut self,
        truth: &Truth,
        from: u32,
        to: PeerId,
        verdicts: &Verdicts,
        violations: &mut Violations,
    ) {
        let Some(account) = self.leases.get_mut(&verdicts.lease) else {
            return violations.add(|| {
                format!("peer {from} accepted results under a lease that it never granted")
            });
        };
        let seats = self.seats.entry((verdicts.job, to)).or_default();
        for &task in &verdicts.accepted {
            if !seats.insert(task) {
                violations.add(|| {
                    let number = truth.number_of(&verdicts.job).unwrap_or_default();
                    let peer = index_of(&to);
                    format!(
                        "peer {from} accepted task {task} of job {number} from peer {peer} twice"
                    )
                });
            }
        }
        self.accepted += verdicts.accepted.len() as u64;
        if let Some(facts) = truth.job(&verdicts.job) {
            let cost = |&task| account.tariff.cost(facts.work(task)).0;
            account.due.0 += verdicts.accepted.iter().map(cost).sum::<u128>();
        }
        let due = account.due;
        // If verdicts are split over several messages, each states the whole sum.
        if verdicts.owed < account.owed
            || verdicts.owed < due
            || !verdicts.owed.0.is_multiple_of(account.unit)
        {
            violations.add(|| {
                format!(
                    "peer {from} stated a debt of {} where {} is due",
                    verdicts.owed.0, due.0
                )
            });
        }
        account.owed = verdicts.owed;
    }

    fn on_received(&self, to: u32, verdicts: &Verdicts, violations: &mut Violations) {
        let said = self.leases.get(&verdicts.lease).map(|account| account.owed);
        if said.is_none_or(|said| verdicts.owed > said) {
            violations.add(|| {
                format!(
                    "peer {to} received a debt of {} that was never stated",
                    verdicts.owed.0
                )
            });
        }
    }
}

impl Checker for Payment {
    fn name(&self) -> &'static str {
        "payment"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Restored { jobs, .. } => {
                self.seats.retain(|(job, _), _| !jobs.contains(job));
            }
            Observation::Sent {
                message:
                    message @ (Message::Lease(lease) | Message::NativeLease(NativeLease(lease))),
                ..
            } => self.on_granted(truth, LeaseId(envelope::id(message)), lease),
            Observation::Sent {
                from,
                to,
                message: Message::Verdicts(verdicts),
                ..
            } => {
                self.on_sent(truth, *from, **to, verdicts, violations);
            }
            Observation::Received {
                to,
                message: Message::Verdicts(verdicts),
                ..
            } => self.on_received(*to, verdicts, violations),
            Observation::Received {
                to,
                from,
                message: message @ (Message::Lease(_) | Message::NativeLease(_)),
                ..
            } if !self.leases.contains_key(&LeaseId(envelope::id(message))) => {
                violations.add(|| {
                    format!(
                        "peer {to} received a lease from peer {from} that differs from the one \
                         granted"
                    )
                });
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![("seats_accepted", self.accepted as f64)]
    }
}
