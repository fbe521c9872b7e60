//! A peer knows every job that is on its disk, and its next checkpoint would keep all of them. No
//! owner removes a job here, and nothing else may cost a result. specs/protocol/housekeeping.md §6.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    truth::{Truth, id_of},
};
use pocketmesh_protocol::compute::Record;
use pocketmesh_types::JobId;
use std::collections::{BTreeMap, BTreeSet};

/// The jobs on the disk of each peer.
#[derive(Debug, Default)]
pub struct Kept(BTreeMap<u32, BTreeSet<JobId>>);

impl Checker for Kept {
    fn name(&self) -> &'static str {
        "kept"
    }

    fn observe(
        &mut self,
        _truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match *observation {
            Observation::Started { at, disk, .. } => {
                let records = disk.iter().filter_map(|record| record.as_compute());
                self.0.insert(at, records.filter_map(submitted).collect());
            }
            Observation::Stored { at, record } => {
                self.0.entry(at).or_default().extend(submitted(record));
            }
            Observation::Inspected { at, peer, .. } => {
                let kept = peer.jobs().kept(peer.settlement());
                let mut stored = self.0.get(&at).into_iter().flatten();
                if let Some(job) = stored.find(|job| !kept.contains(job)) {
                    violations.add(|| format!("peer {at} does not keep job {}", job.short()));
                }
            }
            _ => {}
        }
    }
}

fn submitted(record: &Record) -> Option<JobId> {
    match record {
        Record::Submitted { job, .. } => Some(id_of(job)),
        _ => None,
    }
}
