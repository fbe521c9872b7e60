//! A native task starts only where the owner lends the device to its requester, or allows it within
//! the fleet. Its job is never offered, and refutes nobody. specs/protocol/native.md §2.

use super::{Checker, Violations};
use crate::{seen::Observation, truth::Truth};
use pocketmesh_protocol::Record;
use pocketmesh_wire::Message;
use std::collections::BTreeSet;

/// What the owners allow, and who belongs to the fleet.
#[derive(Debug, Default)]
pub struct Consent {
    /// Each worker with a requester.
    given: BTreeSet<(u32, u32)>,
    lent: BTreeSet<(u32, u32)>,
    /// By their own disks.
    members: BTreeSet<u32>,
}

impl Checker for Consent {
    fn name(&self) -> &'static str {
        "consent"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        let is_native = |job| truth.job(job).is_some_and(|facts| facts.job.is_native());
        match *observation {
            Observation::Consented { at, requester } => {
                self.given.insert((at, requester));
            }
            Observation::Lent { at, requester } => {
                self.lent.insert((at, requester));
            }
            Observation::Started { at, disk, .. } => {
                let newest = disk
                    .iter()
                    .rfind(|record| matches!(record, Record::Fleet(_)));
                if matches!(newest, Some(Record::Fleet(record)) if record.list.is_some()) {
                    self.members.insert(at);
                }
            }
            Observation::FleetStored { at, record } if record.list.is_none() => {
                self.members.remove(&at);
            }
            Observation::ExecutionStarted { at, job, task } => {
                let facts = &truth.jobs[job as usize];
                let is_allowed =
                    self.given.contains(&(at, facts.requester)) && self.members.contains(&at);
                if facts.job.is_native()
                    && !is_allowed
                    && !self.lent.contains(&(at, facts.requester))
                {
                    violations.add(|| format!("peer {at} runs task {task} of native job {job}"));
                }
            }
            Observation::Published {
                from,
                message: Message::Offer(offer),
            } if is_native(&offer.job) => {
                violations.add(|| format!("peer {from} offers a native job"));
            }
            Observation::Sent {
                from,
                message: Message::Void(void),
                ..
            } if is_native(&void.job) => {
                violations.add(|| format!("peer {from} refutes a native result"));
            }
            _ => {}
        }
    }
}
