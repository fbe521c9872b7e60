//! Pins the blobs of the owner's jobs in the store, and decides when to unpin them.
//!
//! The inputs and the outputs of a job are pinned under different owners. So a blob that is both
//! stays until neither needs it. Inputs are unpinned when the job and its reduction have ended,
//! unless the reduce program has failed: the rerun that merges the outputs needs them.
//! Outputs stay for as long as the job, because they are the owner's result. The outputs of a
//! reduction's levels are only intermediate results, and are unpinned while the reduction
//! continues.

use crate::{blobs::trees, compute::parts};
use pocketmesh_blobs::Store;
use pocketmesh_home::services;
use pocketmesh_host::runner::owner_of_named_blobs;
use pocketmesh_protocol::{
    ReduceError,
    compute::{
        job::view::JobView,
        jobs::{Jobs, reduction::Reduction},
    },
};
use pocketmesh_types::{Hash, JobId, JobSpec, Outcome, Output};
use std::path::Path;

/// The owner under which a job pins its inputs and those of its reduction.
pub fn inputs_of(job: &JobId) -> Hash {
    Hash::of_parts("pocketmesh inputs of a job 1", &[job.as_bytes()])
}

/// The owner under which a step of a job's reduction pins the outputs that it has gathered. They
/// stay pinned until the reduce program has read them, or until they are the input of a level.
pub fn gathered_for(job: &JobId) -> Hash {
    Hash::of_parts("pocketmesh gathered outputs of a job 1", &[job.as_bytes()])
}

/// All owners under which blobs are pinned for a job.
pub fn owners_of(job: &JobId) -> [Hash; 4] {
    [job.0, inputs_of(job), gathered_for(job), parts::owner(job)]
}

/// Pins the programs, the files and the inputs of a job until it ends.
pub fn pin_inputs(store: &Store, job: &JobSpec, id: &JobId) {
    let owner = inputs_of(id);
    for program in job.programs() {
        store.pin(program.id, owner);
    }
    trees::pin(store, job.files, owner);
    parts::pin(store, job, owner);
    // They say to which paths its results return.
    if job.native.as_ref().is_some_and(|native| native.rows) {
        parts::pin(store, job, id.0);
    }
}

/// Pins what says which file each task has read, for as long as the job is known. Its outputs are
/// named by that.
pub fn pin_names(store: &Store, job: &JobSpec, names: Output, id: &JobId) {
    if !names.is_empty() {
        store.pin(names.id, id.0);
        store.pin(job.inputs.id, id.0);
    }
}

/// Pins all that `job rerun` needs of a job that has lost results, until the job is removed.
pub fn pin_for_rerun(store: &Store, jobs: &Jobs, id: &JobId) {
    if let Some(job) = jobs.shown(id) {
        pin_inputs(store, job.spec(), id);
        if let Some(reduction) = jobs.reduction(id) {
            store.pin(reduction.spec().program, inputs_of(id));
        }
    }
}

/// Pins the outputs of a task for as long as its job is known.
pub fn pin_outcome(store: &Store, outcome: &Outcome, job: &JobId) {
    store.pin(outcome.stdout.id, job.0);
    store.pin(outcome.stderr.id, job.0);
    trees::pin(store, outcome.files, job.0);
}

/// Unpins the blobs that a job no longer needs: its inputs once everything has ended, and the
/// outputs of its reduction's levels.
///
/// The next level copies the outputs of a level into blobs of its own. When the end of that next
/// level is on disk, every restart continues from its outputs. So a running reduction needs only
/// the last level that has ended, and the one that is running.
pub fn release(store: &Store, jobs: &Jobs, job: &JobId) {
    let is_over = |job: &JobId| jobs.get(job).is_some_and(JobView::is_over);
    if !is_over(job) {
        return;
    }
    let levels = jobs
        .reduction(job)
        .map(Reduction::levels)
        .unwrap_or_default();
    let last = if jobs.is_reducing(job) {
        levels
            .iter()
            .rfind(|level| is_over(level))
            .or(levels.first())
    } else {
        let merged = jobs.reduction(job).and_then(Reduction::outcome);
        if !matches!(merged, Some(Err(ReduceError::Failed(_)))) {
            store.unpin_all(inputs_of(job));
        }
        None
    };
    for level in levels.iter().take_while(|level| Some(*level) != last) {
        store.unpin_all(level.0);
    }
}

/// Pins the blobs that the owner has named in the data folder `dir`. A damaged list does not keep
/// the daemon from its other work.
pub fn pin_named(dir: &Path, store: &Store) {
    for service in services::all() {
        match (service.named_blobs)(dir) {
            Ok(named) => {
                for (blob, _) in named {
                    store.pin(blob, owner_of_named_blobs());
                }
            }
            Err(failure) => {
                tracing::warn!("{failure}");
                hold_all_blobs(store);
            }
        }
    }
}

/// Pins all blobs until the daemon stops, because a file that says who needs them is damaged.
pub fn hold_all_blobs(store: &Store) {
    let owner = Hash::of(b"pocketmesh blobs whose owners are unknown");
    for blob in store.list() {
        store.pin(blob.id, owner);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::statements::open_sealed;
    use pocketmesh_protocol::{
        Config, End, FanIn, Inputs, Peer, ReduceError, ReduceSpec, compute::Record,
        settlement::SettlementConfig,
    };
    use pocketmesh_types::{
        BlobId, Exit, Fuel, Output, PeerId, PerGib, Policy, Price, ProfileId, UnixTime,
        job::TaskLimits,
    };
    use pocketmesh_wire::envelope;
    use tempfile::TempDir;

    /// A job of ours, the levels of its reduction that have started, and one result of each.
    struct Rig {
        peer: Peer,
        store: Store,
        jobs: Vec<JobId>,
        results: Vec<BlobId>,
        input: BlobId,
        _folder: TempDir,
    }

    /// A peer without any history.
    pub(crate) fn peer() -> Peer {
        Peer::new(Config {
            me: PeerId([1; 32]),
            profile: ProfileId::default(),
            ask: Price(1),
            floor_per_gib: PerGib(0),
            slots: 0,
            memory_max: 0,
            task_time_max: std::time::Duration::ZERO,
            leases_per_job_max: 0,
            suspends: false,
            seed: [0; 32],
            salt_key: [0; 32],
            settlement: SettlementConfig::new(open_sealed),
        })
    }

    /// A job that differs with `number`.
    pub(crate) fn job(number: u8) -> JobSpec {
        JobSpec {
            program: BlobId::of(b"program"),
            program_len: 7,
            name: String::new(),
            args: vec![],
            env: vec![],
            files: Output::default(),
            inputs: Output::default(),
            input_name: String::new(),
            folder: None,
            tasks: 1,
            first_index: 0,
            check: None,
            stream: false,
            ok_codes: Vec::new(),
            native: None,
            limits: TaskLimits::default(),
            policy: Policy::Replicas(2),
            max_price: Price(1),
            per_gib: PerGib(0),
            budget: None,
            profile: ProfileId::default(),
            epoch: UnixTime(0),
            nonce: [number; 16],
        }
    }

    /// The id of a job without a reduction, and the records of its submission and its end.
    pub(crate) fn ended(job: JobSpec, end: End, at: UnixTime) -> (JobId, [Record; 2]) {
        let id = JobId(envelope::id(&job.clone().into()));
        let submitted = Record::Submitted {
            job,
            inputs: Inputs::None,
            own_slots: 0,
            fleet_only: false,
            trust: Default::default(),
            require: Default::default(),
            answer_risk: None,
            origins: Output::default(),
            deadline: None,
            at,
            reduce: None,
            level_of: None,
            blobs: Vec::new(),
            placement: Default::default(),
        };
        let closed = Record::Closed {
            job: id,
            end,
            at,
            figures: None,
        };
        (id, [submitted, closed])
    }

    impl Rig {
        /// The job has ended, and so have its levels before number `under_way`.
        fn new(levels: u8, under_way: u8) -> Self {
            let folder = tempfile::tempdir().expect("a folder");
            let store = Store::open(folder.path(), 1 << 20).expect("a store");
            let mut peer = peer();
            let id = |number| JobId(envelope::id(&job(number).into()));
            let jobs: Vec<JobId> = (0..=levels).map(id).collect();
            for number in 0..=levels {
                let at = UnixTime(0);
                let reduce = ReduceSpec {
                    program: BlobId::of(b"reduce"),
                    program_len: 6,
                    args: vec![],
                    fan_in: FanIn::Sizes,
                    partial: false,
                };
                peer.restore(Record::Submitted {
                    job: job(number),
                    inputs: Inputs::None,
                    own_slots: 0,
                    fleet_only: false,
                    trust: Default::default(),
                    require: Default::default(),
                    answer_risk: None,
                    origins: Output::default(),
                    deadline: None,
                    at,
                    reduce: (number == 0).then_some(reduce),
                    level_of: (number > 0).then_some(jobs[0]),
                    blobs: Vec::new(),
                    placement: Default::default(),
                });
                if number < under_way {
                    peer.restore(Record::Closed {
                        job: id(number),
                        end: End::Complete,
                        at,
                        figures: None,
                    });
                }
            }
            let results = jobs.iter().map(|job| {
                let result = store.put(job.as_bytes()).expect("stored");
                store.pin(result, job.0);
                result
            });
            let results = results.collect();
            let input = store.put(b"input").expect("stored");
            store.pin(input, inputs_of(&jobs[0]));
            Self {
                peer,
                store,
                jobs,
                results,
                input,
                _folder: folder,
            }
        }

        /// Whether the input is still pinned after a release, and which results are: the job's own
        /// first, then those of its levels.
        fn kept(&self) -> (bool, Vec<bool>) {
            release(&self.store, self.peer.jobs(), &self.jobs[0]);
            let is_pinned = |blob: &BlobId| self.store.blob(*blob).expect("here").pinned;
            (
                is_pinned(&self.input),
                self.results.iter().map(is_pinned).collect(),
            )
        }
    }

    #[test]
    fn a_level_is_unpinned_when_the_next_one_has_ended() {
        assert_eq!(
            Rig::new(1, 1).kept(),
            (true, vec![true, true]),
            "the first level is running"
        );
        assert_eq!(
            Rig::new(1, 2).kept(),
            (true, vec![true, true]),
            "the first level is the input of the next step"
        );
        assert_eq!(
            Rig::new(2, 2).kept(),
            (true, vec![true, true, true]),
            "the second level is running"
        );
        assert_eq!(
            Rig::new(2, 3).kept(),
            (true, vec![true, false, true]),
            "the second level has ended"
        );
        assert_eq!(Rig::new(3, 3).kept(), (true, vec![true, false, true, true]));
        assert_eq!(
            Rig::new(3, 4).kept(),
            (true, vec![true, false, false, true])
        );
    }

    #[test]
    fn nothing_is_unpinned_before_the_job_ends_and_every_level_after_its_reduction() {
        assert_eq!(Rig::new(2, 0).kept(), (true, vec![true; 3]));
        let empty = Output::default();
        let fuel = Fuel(1);
        let done = Outcome {
            exit: Exit::Code(0),
            fuel,
            stdout: empty,
            stderr: empty,
            files: empty,
            files_bytes: 0,
        };
        for outcome in [Err(ReduceError::Failed("failed".into())), Ok(done)] {
            let mut rig = Rig::new(2, 3);
            let job = rig.jobs[0];
            let may_run_again = outcome.is_err();
            rig.peer.restore(Record::Reduced { job, outcome });
            assert_eq!(rig.kept(), (may_run_again, vec![true, false, false]));
        }
    }
}
