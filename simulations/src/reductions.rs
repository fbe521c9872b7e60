//! What a requester's driver does for reductions. Outputs in a simulation have no content, so the
//! levels of a reduction have no inputs.

use crate::world::{MS, Scheduled, World};
use pocketmesh_protocol::{
    self as protocol, FanIn, Gathered, Groups, Inputs, ReduceSpec, compute::Record,
};
use pocketmesh_types::{BlobId, JobId, Outcome, Output};
use pocketmesh_wire::envelope;

/// How long it takes to gather the outputs of a job. Guess.
const GATHER: u64 = 100 * MS;

/// How the outputs of a job are merged, if one run merges `count`. 0 means all.
pub fn spec(count: u32) -> ReduceSpec {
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

impl World {
    /// Gathers the final outputs of the job `from` for the reduction of `job`.
    pub(crate) fn gather(&mut self, at: u32, job: JobId, from: JobId, fan_in: FanIn) {
        let outcomes = self.outcomes(at, &from);
        let is_level = from != job;
        let result = match (fan_in, &outcomes[..]) {
            (_, &[outcome]) if is_level => outcome
                .map(Gathered::Single)
                .ok_or_else(|| "its last run could not be decided".to_owned()),
            _ if is_level && outcomes.contains(&None) => Err("a run could not be decided".into()),
            (FanIn::Count(count), _) => Ok(Gathered::Groups(Groups {
                table: Output::default(),
                tasks: (outcomes.len() as u32).div_ceil(count),
                inputs: Inputs::None,
            })),
            (FanIn::Sizes | FanIn::All, _) => Ok(Gathered::Joined(Default::default())),
        };
        let incarnation = self.nodes[at as usize].incarnation;
        self.schedule(
            GATHER,
            Scheduled::Gathered {
                at,
                incarnation,
                job,
                result: Box::new(result),
            },
        );
    }

    /// The outcome of each final task of a job, in task order. `None` if it could not be decided.
    fn outcomes(&self, at: u32, job: &JobId) -> Vec<Option<Outcome>> {
        let node = &self.nodes[at as usize];
        let known = node.peer.as_ref().and_then(|peer| peer.jobs().get(job));
        let mut outcomes = vec![None; known.map_or(0, |known| known.finals().len() as usize)];
        for record in node.disk.iter().filter_map(protocol::Record::as_compute) {
            if let Record::Final { job: of, tasks } | Record::Delivered { job: of, tasks, .. } =
                record
                && of == job
            {
                for task in tasks {
                    if let Some(outcome) = outcomes.get_mut(task.task as usize) {
                        *outcome = task.outcome;
                    }
                }
            }
        }
        outcomes
    }

    /// Adds a job that is on disk to the truth, if it is a level of a reduction.
    pub(crate) fn note_level(&mut self, record: &Record) {
        if let Record::Submitted {
            job,
            level_of: Some(parent),
            ..
        } = record
        {
            let id = JobId(envelope::id(&job.clone().into()));
            self.truth.add_level(id, job, parent, self.now);
        }
    }
}
