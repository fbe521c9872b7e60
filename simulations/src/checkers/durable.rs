//! No message leaves a peer before the records that it relies on are on disk.
//! specs/protocol/jobs.md §2.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{Truth, id_of},
};
use pocketmesh_protocol::compute::{Event, Record};
use pocketmesh_types::{JobId, RangeSet};
use pocketmesh_wire::Message;
use std::collections::{BTreeMap, BTreeSet};

/// What is on the disks of all peers.
#[derive(Debug, Default)]
pub struct Durable {
    finals: BTreeMap<JobId, RangeSet>,
    closed: BTreeSet<JobId>,
}

impl Checker for Durable {
    fn name(&self) -> &'static str {
        "durable"
    }

    fn observe(
        &mut self,
        _truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Stored { record, .. } => match record {
                Record::Submitted { job, .. } => {
                    let id = id_of(job);
                    self.finals.entry(id).or_default();
                }
                Record::Closed { job, .. } => {
                    self.closed.insert(*job);
                }
                _ => {}
            },
            Observation::Final { job, tasks, .. } => {
                let finals = self.finals.entry(*job).or_default();
                tasks.iter().for_each(|task| {
                    finals.insert(task.task);
                });
            }
            Observation::Published {
                from,
                message: Message::Offer(offer),
            } if !self.finals.contains_key(&offer.job) => {
                violations.add(|| format!("peer {from} offered a job that is not on its disk"));
            }
            Observation::Sent {
                from,
                message: Message::Verdicts(verdicts),
                ..
            } => {
                let finals = self.finals.get(&verdicts.job);
                let lacks = |&&task: &&u32| finals.is_none_or(|finals| !finals.contains(task));
                if let Some(task) = verdicts.accepted.iter().find(lacks) {
                    violations.add(|| {
                        format!("peer {from} accepted task {task} before that was on its disk")
                    });
                }
            }
            Observation::Notified {
                at,
                event: Event::JobClosed { job, .. },
            } if !self.closed.contains(job) => {
                violations.add(|| {
                    format!("peer {at} reported the end of a job before that was on its disk")
                });
            }
            _ => {}
        }
    }
}
