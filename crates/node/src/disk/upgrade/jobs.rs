//! Finds the jobs that an upgrade stops.

use crate::{
    credit::ReadError,
    home::{Home, journal_context},
    journal::{Entry, version_1::translating},
};
use pocketmesh_protocol::compute::Record;
use pocketmesh_store::journal;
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
    let look = translating(|_, payload| {
        if let Entry::Protocol(record) = Entry::decode(payload)? {
            match record.as_compute() {
                Some(Record::Submitted { job, .. }) if !profile.covers(job.profile) => {
                    jobs.insert(JobId(envelope::id(&job.clone().into())));
                }
                Some(Record::Closed { job, .. }) => _ = jobs.remove(job),
                _ => {}
            }
        }
        Ok(())
    });
    journal::scan(home.dir(), context, look)?;
    Ok(jobs)
}
