//! How long the results of jobs are kept. specs/jobs.md §10.
//!
//! This device's clock decides, because only its owner is concerned. The protocol records what was
//! decided.

use crate::home::Storage;
use pocketmesh_protocol::compute::jobs::{Jobs, view::JobView};
use pocketmesh_types::{JobId, UnixTime};

/// The jobs whose results were kept long enough. The levels of a reduction go with their job.
pub fn expired(jobs: &Jobs, now: UnixTime, storage: &Storage) -> Vec<JobId> {
    let is_up = |job: &JobView<'_>| {
        let id = job.id();
        let kept_until = match (jobs.releases().get(&id), job.closed_at()) {
            (Some(release), _) if release.is_removed => None,
            (Some(release), _) => Some(release.at + storage.keep_fetched.0),
            (None, closed_at) => closed_at.map(|at| at + storage.keep_results.0),
        };
        kept_until.is_some_and(|until| until <= now)
            && job.is_over()
            && !jobs.is_reducing(&id)
            && jobs.parent_of(&id).is_none()
    };
    jobs.iter().filter(is_up).map(JobView::id).collect()
}

/// The job whose result was fetched first. Results that nobody has fetched never go for lack of
/// space.
pub fn first_fetched(jobs: &Jobs) -> Option<JobId> {
    let fetched = jobs.iter().filter_map(|job| {
        let release = jobs.releases().get(&job.id())?;
        (!release.is_removed).then_some((release.at, job.id()))
    });
    fetched.min().map(|(_, job)| job)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::pins::tests::{job, peer};
    use pocketmesh_blobs::Store;
    use pocketmesh_protocol::{End, Inputs, Peer, compute::Record};
    use pocketmesh_types::{BlobId, JobSpec};
    use pocketmesh_wire::envelope;
    use std::time::Duration;

    const DAY: Duration = Duration::from_secs(24 * 3600);
    const JOBS: u32 = 1_000;
    /// A thousandth of 20 MB, and of 1 GiB.
    const RESULT_BYTES: usize = 20_000;
    const QUOTA_BYTES: u64 = 1 << 20;

    /// A device that runs a job at a time.
    struct Device {
        peer: Peer,
        store: Store,
        storage: Storage,
        _folder: tempfile::TempDir,
    }

    impl Device {
        fn new() -> Self {
            let folder = tempfile::tempdir().expect("a folder");
            Self {
                peer: peer(),
                store: Store::open(folder.path(), QUOTA_BYTES).expect("a store"),
                storage: Storage::default(),
                _folder: folder,
            }
        }

        /// Runs a job to its end. Fails if its result finds no room.
        fn run(&mut self, number: u32, at: UnixTime) -> (JobId, BlobId) {
            let mut nonce = [0; 16];
            nonce[..4].copy_from_slice(&number.to_le_bytes());
            let job = JobSpec { nonce, ..job(0) };
            let id = JobId(envelope::id(&job.clone().into()));
            let mut bytes = vec![0; RESULT_BYTES];
            bytes[..4].copy_from_slice(&number.to_le_bytes());
            let result = self.store.put(&bytes).expect("there is room");
            self.store.pin(result, id.0);
            self.peer.restore(Record::Submitted {
                job,
                inputs: Inputs::None,
                own_slots: 0,
                fleet_only: false,
                deadline: None,
                at,
                reduce: None,
                level_of: None,
                blobs: Vec::new(),
            });
            let end = End::Complete;
            self.peer.restore(Record::Closed { job: id, end, at });
            (id, result)
        }

        fn fetch(&mut self, job: JobId, at: UnixTime) {
            let removed = false;
            self.peer.restore(Record::Released { job, at, removed });
            self.store.unpin_all(job.0);
        }

        /// Removes what was kept long enough, and returns how many jobs that were.
        fn sweep(&mut self, at: UnixTime) -> usize {
            let expired = expired(self.peer.jobs(), at, &self.storage);
            for &job in &expired {
                let removed = true;
                self.peer.restore(Record::Released { job, at, removed });
                self.store.drop_all_of(job.0).expect("removed");
            }
            expired.len()
        }
    }

    #[test]
    fn a_month_of_jobs_passes_through_a_small_quota() {
        let mut device = Device::new();
        let start = UnixTime(1_700_000_000_000);
        let mut unfetched = Vec::new();
        for number in 0..JOBS {
            let now = start + 30 * DAY * number / JOBS;
            let (id, result) = device.run(number, now);
            if number % 40 == 0 {
                unfetched.push(result);
            } else {
                device.fetch(id, now);
            }
            device.sweep(now);
        }
        let is_here = |result: &BlobId| device.store.contains(*result);
        assert!(unfetched.iter().all(is_here), "nobody has fetched these");

        let fetched_today = JOBS / 30;
        let end = start + 30 * DAY;
        let jobs = device.peer.jobs();
        let storage = &device.storage;
        assert!(
            expired(jobs, end, storage).len() <= 2,
            "the sweeps were in time"
        );
        let tomorrow = expired(jobs, end + DAY, storage).len() as u32;
        assert!((fetched_today..fetched_today + 4).contains(&tomorrow));

        device.sweep(end + 31 * DAY);
        assert_eq!(device.store.usage().pinned_bytes, 0);
        assert!(
            !unfetched
                .iter()
                .any(|result| device.store.contains(*result))
        );
    }
}
