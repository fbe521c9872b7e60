//! Checks payments across restores from backups. A seat is paid at most once for each run of its
//! task, no more units are paid than were served, and new work is paid.
//! specs/protocol/settlement.md §8.
//!
//! Work is new if neither side was restored since its lease was granted.

mod units;

use super::{Checker, Violations};
use crate::{
    engine::SECOND,
    sealing,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_ledger::{Entry, Record, record::Opened};
use pocketmesh_protocol::compute;
use pocketmesh_types::{Hash, JobId, LeaseId, PeerId, TaskCharge, TaskIndex};
use pocketmesh_wire::{Message, envelope};
use std::collections::{BTreeMap, BTreeSet};
use units::{ByService, Units};

/// How long an accepted result may be unpaid. A client pays small amounts every 10 s.
const PAYMENT_TIMEOUT: u64 = 30 * SECOND;

/// All vouchers that were ever signed, and the new work that is unpaid.
#[derive(Debug, Default)]
pub struct Restores {
    /// By their roots.
    vouchers: BTreeMap<Hash, Promise>,
    /// The voucher on which the next one builds, by client and payee.
    newest: BTreeMap<(u32, u32), Hash>,
    /// The leases under which a worker has claimed a task.
    claimed: BTreeMap<(JobId, TaskIndex, PeerId), BTreeSet<LeaseId>>,
    new_leases: BTreeMap<LeaseId, NewLease>,
    /// Seats beside another worker's. They are accepted with its window, but paid with their own.
    beside: BTreeSet<(JobId, TaskIndex, PeerId)>,
    units: Units,
    restores: u64,
    /// The vouchers with which a client has caught up, and a payee.
    of_clients: BTreeSet<Hash>,
    of_payees: BTreeSet<Hash>,
    new_seats_paid: u64,
}

/// What a voucher pays: its own receipts, and all that the voucher before it pays.
#[derive(Debug)]
struct Promise {
    before: Option<Hash>,
    charges: Vec<TaskCharge>,
    /// Those of the vouchers before it are included.
    units: ByService,
}

#[derive(Debug)]
struct NewLease {
    client: u32,
    payee: u32,
    /// Accepted results for which the payee has no receipt, and since when.
    unpaid: BTreeMap<TaskIndex, u64>,
    paid: BTreeSet<TaskIndex>,
}

impl Restores {
    fn on_record(&mut self, at: u32, record: &Record, violations: &mut Violations) {
        let Ok(entry) = record.open(&sealing::open) else {
            return;
        };
        let (Entry::Paid(opened) | Entry::Received(opened) | Entry::CaughtUp(opened)) = &entry
        else {
            return;
        };
        let root = opened.voucher.receipts_root;
        let has_caught_up = matches!(entry, Entry::CaughtUp(_));
        if index_of(&opened.voucher.payee) == at {
            self.of_payees.extend(has_caught_up.then_some(root));
            return self.on_received(opened);
        }
        let before = self
            .newest
            .insert((at, index_of(&opened.voucher.payee)), root);
        if has_caught_up {
            self.of_clients.insert(root);
        } else if !self.vouchers.contains_key(&root) {
            self.on_signed(opened, before, violations);
        }
    }

    fn on_signed(&mut self, opened: &Opened, before: Option<Hash>, violations: &mut Violations) {
        let earlier = before.and_then(|root| self.vouchers.get(&root));
        let mut promise = Promise {
            before,
            charges: opened.tasks().cloned().collect(),
            units: earlier.map(|it| it.units.clone()).unwrap_or_default(),
        };
        self.units.on_paid(opened, &mut promise.units, violations);
        self.vouchers.insert(opened.voucher.receipts_root, promise);
        if opened.tasks().next().is_some() {
            self.check_seats(opened, violations);
        }
    }

    fn check_seats(&self, opened: &Opened, violations: &mut Violations) {
        let payee = opened.voucher.payee;
        let first = self.vouchers.get(&opened.voucher.receipts_root);
        let all = std::iter::successors(first, |promise| self.vouchers.get(&promise.before?));
        let mut paid: BTreeMap<(JobId, TaskIndex), usize> = BTreeMap::new();
        for charge in all.flat_map(|promise| &promise.charges) {
            if opened.tasks().any(|new| new.job == charge.job) {
                tasks(charge).for_each(|task| *paid.entry((charge.job, task)).or_default() += 1);
            }
        }
        for ((job, task), times) in paid {
            let runs = self
                .claimed
                .get(&(job, task, payee))
                .map_or(0, BTreeSet::len);
            if times > runs {
                violations.add(|| {
                    format!(
                        "peer {} is paid {times} times for {runs} runs of task {task} of job {}",
                        index_of(&payee),
                        job.short()
                    )
                });
            }
        }
    }

    fn on_received(&mut self, opened: &Opened) {
        for charge in opened.tasks() {
            if let Some(lease) = self.new_leases.get_mut(&charge.lease) {
                self.new_seats_paid += charge.count();
                lease.paid.extend(tasks(charge));
                lease.unpaid.retain(|task, _| !lease.paid.contains(task));
            }
        }
    }

    fn on_sent(&mut self, name: PeerId, to: PeerId, message: &Message, now: u64) {
        match message {
            Message::Claim(claim) => {
                for row in &claim.results {
                    let leases = self.claimed.entry((claim.job, row.task, name));
                    leases.or_default().insert(claim.lease);
                }
            }
            Message::Verdicts(verdicts) => {
                if let Some(lease) = self.new_leases.get_mut(&verdicts.lease) {
                    let unpaid = verdicts.accepted.iter().filter(|&&task| {
                        !lease.paid.contains(&task)
                            && !self.beside.contains(&(verdicts.job, task, to))
                    });
                    lease.unpaid.extend(unpaid.map(|&task| (task, now)));
                }
            }
            _ => {}
        }
    }

    /// Reports the results that were accepted before `time`, and are still unpaid.
    fn check_paid(&mut self, time: u64, violations: &mut Violations) {
        for lease in self.new_leases.values_mut() {
            if lease.unpaid.values().any(|&since| since < time) {
                let count = std::mem::take(&mut lease.unpaid).len();
                let NewLease { client, payee, .. } = lease;
                violations.add(|| {
                    format!("peer {client} does not pay peer {payee} for {count} new results")
                });
            }
        }
    }
}

fn tasks(charge: &TaskCharge) -> impl Iterator<Item = TaskIndex> + '_ {
    charge.tasks.iter().flat_map(|&(start, end)| start..end)
}

impl Checker for Restores {
    fn name(&self) -> &'static str {
        "restores"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        if !truth.has_restores {
            return;
        }
        let now = violations.now;
        match *observation {
            Observation::Restored { at, .. } => {
                self.restores += 1;
                self.units.on_restored(at);
                self.check_paid(now.saturating_sub(PAYMENT_TIMEOUT), violations);
                self.newest.retain(|&(client, _), _| client != at);
                self.new_leases
                    .retain(|_, lease| lease.client != at && lease.payee != at);
            }
            Observation::Served {
                service,
                payee,
                client,
                units,
                ..
            } => self
                .units
                .on_served(service, index_of(&client), index_of(&payee), units),
            // A crash may lose an audit that has agreed.
            Observation::Started { at, .. } => {
                self.new_leases.retain(|_, lease| lease.client != at)
            }
            Observation::Received {
                to,
                from,
                message: message @ Message::Lease(_),
                ..
            } => {
                let id = LeaseId(envelope::id(message));
                self.new_leases.entry(id).or_insert(NewLease {
                    client: from,
                    payee: to,
                    unpaid: BTreeMap::new(),
                    paid: BTreeSet::new(),
                });
            }
            Observation::Sent {
                name, to, message, ..
            } => self.on_sent(*name, *to, message, now),
            Observation::Stored {
                record:
                    compute::Record::Delivered {
                        job, worker, tasks, ..
                    },
                ..
            } => {
                for task in tasks {
                    let others = task.workers.iter().filter(|other| *other != worker);
                    self.beside
                        .extend(others.map(|&other| (*job, task.task, other)));
                }
            }
            Observation::CreditStored { at, record } => self.on_record(at, record, violations),
            _ => {}
        }
    }

    fn end(&mut self, _: &Truth, violations: &mut Violations) {
        self.check_paid(violations.now.saturating_sub(PAYMENT_TIMEOUT), violations);
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        if self.restores == 0 {
            return Vec::new();
        }
        let mut figures = vec![
            ("restores", self.restores as f64),
            ("clients_caught_up", self.of_clients.len() as f64),
            ("payees_caught_up", self.of_payees.len() as f64),
            ("new_seats_paid", self.new_seats_paid as f64),
        ];
        figures.extend(self.units.figures());
        figures
    }
}
