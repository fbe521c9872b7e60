//! Blob stores: fetches, and the outputs that reductions merge. Outputs in a scenario have no
//! content, so the levels of a reduction have no inputs.

use crate::{
    engine::{MS, blobs::Blobs},
    links::latency,
    truth,
    world::World,
};
use pocketmesh_protocol::{
    FanIn, FinalTask, Gathered, Groups, Inputs, Item, ReduceSpec, compute::Record,
};
use pocketmesh_types::{BlobId, JobId, Output, PeerId, TaskIndex, TaskInput};

/// How many programs a peer keeps.
const PROGRAMS_MAX: usize = 16;

/// How the outputs of a job are merged, if one run merges `count`. 0 means all.
pub fn reduce_spec(count: u32) -> ReduceSpec {
    ReduceSpec {
        program: BlobId::of(b"reduce program"),
        program_len: 64 << 10,
        args: vec!["{index}".into()],
        fan_in: if count == 0 {
            FanIn::All
        } else {
            FanIn::Count(count)
        },
        partial: true,
    }
}

impl Blobs for World {
    /// Guess.
    const GATHER: u64 = 100 * MS;

    fn fetch(&mut self, at: u32, item: Item, len: u64, from: &[PeerId]) -> (bool, u64) {
        if matches!(item, Item::Blob(blob) if self.nodes[at as usize].programs.contains(&blob)) {
            return (true, 0);
        }
        let gives = |&other: &u32| {
            self.core.host(at).link(other).is_some() && self.core.host(other).is_up()
        };
        let Some(source) = from.iter().map(truth::index_of).find(gives) else {
            return (false, 0);
        };
        self.meter.on_fetch(len);
        let rng = &mut self.rng.links;
        let trip = latency(&self.links, rng) + latency(&self.links, rng);
        let transfer = len * 1_000_000 / self.links.bytes_per_s;
        let upload = self.upload(source, len);
        self.plan_upload_report(source, at, self.core.now + upload);
        (true, trip + transfer.max(upload))
    }

    fn input_of(&self, job: JobId, _table: Output, task: TaskIndex) -> Option<TaskInput> {
        Some(self.truth.job(&job)?.input(task))
    }

    fn read_time(&mut self) -> u64 {
        self.rng.jobs.between(MS, 8 * MS)
    }

    fn join(&mut self, _from: JobId, fan_in: FanIn, tasks: &[Option<FinalTask>]) -> Gathered {
        match fan_in {
            FanIn::Count(count) => Gathered::Groups(Groups {
                table: Output::default(),
                tasks: (tasks.len() as u32).div_ceil(count),
                inputs: Inputs::None,
            }),
            FanIn::Sizes | FanIn::All => Gathered::Joined(Default::default()),
        }
    }
}

impl World {
    /// Keeps a blob that a peer has fetched.
    pub(crate) fn keep_program(&mut self, at: u32, blob: BlobId) {
        let programs = &mut self.nodes[at as usize].programs;
        programs.insert(blob);
        if programs.len() > PROGRAMS_MAX {
            programs.pop_first();
        }
    }

    /// Adds a job that is on disk to the truth, if it is a level of a reduction.
    pub(crate) fn note_level(&mut self, record: &Record) {
        if let Record::Submitted {
            job,
            level_of: Some(parent),
            ..
        } = record
        {
            let id = truth::id_of(job);
            self.truth.add_level(id, job, parent, self.core.now);
        }
    }
}
