//! After the faults have ended, every job of a fair requester that is on disk ends.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{Truth, id_of},
};
use pocketmesh_protocol::compute::{Event, Record};
use pocketmesh_types::{JobId, PeerId};
use std::collections::BTreeMap;

/// The jobs that have not ended.
#[derive(Debug, Default)]
pub struct Settles {
    open: BTreeMap<JobId, u32>,
    /// Jobs that ended on disk, but whose owner was not notified yet.
    unreported: BTreeMap<JobId, u32>,
    names: BTreeMap<u32, PeerId>,
    stored: u64,
    settled: u64,
}

impl Checker for Settles {
    fn name(&self) -> &'static str {
        "settles"
    }

    fn observe(
        &mut self,
        truth: &Truth,
        observation: &Observation<'_>,
        _violations: &mut Violations,
    ) {
        match observation {
            Observation::Restored { at, .. } => {
                self.open.retain(|_, by| by != at);
            }
            Observation::Stored {
                at,
                record: Record::Submitted { job, .. },
            } => {
                self.stored += 1;
                if truth.peers[*at as usize].behaviour.is_fair_requester() {
                    self.open.insert(id_of(job), *at);
                }
            }
            Observation::Stored {
                at,
                record: Record::Closed { job, .. },
            } => {
                self.settled += 1;
                if self.open.remove(job).is_some() {
                    self.unreported.insert(*job, *at);
                }
            }
            Observation::Notified {
                event: Event::JobClosed { job, .. },
                ..
            } => drop(self.unreported.remove(job)),
            Observation::Started { at, name, .. } => {
                // After a restart, the end is known from the disk. A peer that takes a new identity
                // abandons its jobs.
                self.unreported.retain(|_, by| by != at);
                if self
                    .names
                    .insert(*at, *name)
                    .is_some_and(|before| before != *name)
                {
                    self.open.retain(|_, by| by != at);
                }
            }
            _ => {}
        }
    }

    fn end(&mut self, truth: &Truth, violations: &mut Violations) {
        for by in self.unreported.values() {
            violations
                .add(|| format!("a job of peer {by} ended, but its owner was never notified"));
        }
        for (job, by) in &self.open {
            let number = truth.number_of(job).unwrap_or_default();
            violations.add(|| {
                format!("job {number} of peer {by} has not ended, although all faults have")
            });
        }
    }

    fn figures(&self) -> Vec<(&'static str, f64)> {
        vec![
            ("jobs_stored", self.stored as f64),
            ("jobs_settled", self.settled as f64),
        ]
    }

    fn open(&self) -> Vec<JobId> {
        self.open.keys().copied().collect()
    }
}
