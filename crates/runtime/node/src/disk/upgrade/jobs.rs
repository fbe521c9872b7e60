//! Finds the jobs that an upgrade stops.

use crate::{
    credit::ReadError,
    journal::{Entry, replay},
};
use pocketmesh_home::{Home, journal_context};
use pocketmesh_protocol::compute::Record;
use pocketmesh_types::JobId;
use pocketmesh_wire::envelope;
use std::collections::BTreeSet;

/// The running jobs whose execution profile is not that of this release. It only reads the journal.
pub fn outdated(home: &Home) -> Result<BTreeSet<JobId>, ReadError> {
    let mut jobs = BTreeSet::new();
    if !home.journal().exists() {
        return Ok(jobs);
    }
    let profile = pocketmesh_sandbox::profile_id();
    let context = journal_context(home.first_network(), &home.seed()?.peer());
    replay::entries(home.dir(), context, |entry| {
        if let Entry::Protocol(record) = entry {
            match record.as_compute() {
                Some(Record::Submitted { job, .. }) if !profile.covers(job.profile) => {
                    jobs.insert(JobId(envelope::id(&job.clone().into())));
                }
                Some(Record::Closed { job, .. }) => _ = jobs.remove(job),
                _ => {}
            }
        }
    })?;
    Ok(jobs)
}
