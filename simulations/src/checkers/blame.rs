//! No honest worker is refuted or told that it was, and a refuted worker gets no further lease from
//! the same requester.

use super::{Checker, Violations};
use crate::{
    scenario::Behaviour,
    seen::Observation,
    truth::{Truth, index_of},
};
use pocketmesh_protocol::compute::{Event, LeaseEnded, Record};
use pocketmesh_types::PeerId;
use pocketmesh_wire::{Message, message::EndReason};
use std::collections::{BTreeMap, BTreeSet};

/// Which requesters refuted which workers.
#[derive(Debug, Default)]
pub struct Blame {
    refuted: BTreeMap<u32, BTreeSet<u32>>,
    /// All refutations ever, including those that a requester has forgotten: the message to the
    /// worker may arrive late.
    ever: BTreeSet<(u32, u32)>,
    liars: BTreeSet<u32>,
    honest: BTreeSet<u32>,
    times: u64,
    /// How often a lease of an honest worker ended because it was silent. Lost messages can cause
    /// that, so it is no violation.
    honest_silent: u64,
}

impl Blame {
    fn on_refuted(&mut self, truth: &Truth, by: u32, worker: &PeerId, violations: &mut Violations) {
        let index = index_of(worker);
        self.refuted.entry(by).or_default().insert(index);
        self.ever.insert((by, index));
        self.times += 1;
        let who = truth.peer(worker);
        if who.behaviour.may_lie() {
            self.liars.insert(index);
            return;
        }
        self.honest.insert(index);
        violations.add(|| format!("peer {by} refuted peer {index}, which is honest"));
    }

    fn on_lease_ended(
        &mut self,
        truth: &Truth,
        by: u32,
        worker: &PeerId,
        reason: EndReason,
        violations: &mut Violations,
    ) {
        let index = index_of(worker);
        if reason == EndReason::Refuted && truth.is_honest(index) && !self.has_refuted(by, index) {
            violations.add(|| {
                format!("peer {by} ended the lease of peer {index} as refuted, which is honest")
            });
        }
        let is_honest = truth.peer(worker).behaviour == Behaviour::Honest;
        self.honest_silent += u64::from(reason == EndReason::Silent && is_honest);
    }

    fn has_refuted(&self, requester: u32, worker: u32) -> bool {
        self.refuted
            .get(&requester)
            .is_some_and(|refuted| refuted.contains(&worker))
    }
}

impl Checker for Blame {
    fn name(&self) -> &'static str {
        "blame"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Notified {
                at,
                event: Event::Refuted { worker, .. },
            } => self.on_refuted(truth, *at, worker, violations),
            Observation::Notified {
                at,
                event: Event::Leased { worker, .. },
            } => {
                let index = index_of(worker);
                if !truth.peer(worker).whitewash && self.has_refuted(*at, index) {
                    violations.add(|| {
                        format!("peer {at} granted a lease to peer {index} after refuting it")
                    });
                }
            }
            Observation::Notified {
                at,
                event:
                    Event::LeaseEnded {
                        worker,
                        reason: LeaseEnded::Ended(reason),
                        ..
                    },
            } => self.on_lease_ended(truth, *at, worker, *reason, violations),
            Observation::Received {
                to,
                from,
                message: Message::Void(_),
                ..
            } => {
                let fair = truth.peers[*from as usize].behaviour.is_fair_requester();
                let was_refuted = self.ever.contains(&(*from, *to));
                if fair && !was_refuted {
                    violations.add(|| {
                        format!("peer {from} told peer {to} of a refutation that never happened")
                    });
                }
            }
            Observation::Started { at, disk, .. } => {
                // A crash can lose the record of a refutation, because nothing waits for it.
                let on_disk = disk.iter().filter_map(|record| match record.as_compute()? {
                    Record::Refuted { worker, .. } => Some(index_of(worker)),
                    _ => None,
                });
                self.refuted.insert(*at, on_disk.collect());
            }
            _ => {}
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("refutations", self.times as f64),
            ("liars_refuted", self.liars.len() as f64),
            ("honest_refuted", self.honest.len() as f64),
            ("honest_silent", self.honest_silent as f64),
        ]
    }
}
