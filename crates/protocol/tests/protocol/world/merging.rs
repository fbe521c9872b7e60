//! The driver's part of reductions for a test peer: it gathers outputs.

use super::{DISK, What, World};
use pocketmesh_protocol::{
    FanIn, FinalTask, Gathered, Groups, Inputs, Item, JobOptions, ReduceSpec,
};
use pocketmesh_types::{
    BlobId, Bytes, JobId, JobSpec, Outcome, Output, PeerId, TaskInput, parts::Sources,
};

/// Merges outputs by joining them. So the result shows which outputs were read, and in which order.
pub fn reduce(fan_in: FanIn) -> ReduceSpec {
    ReduceSpec {
        program: BlobId::of(b"join"),
        program_len: 4,
        args: vec!["{index}".into()],
        fan_in,
        partial: true,
    }
}

impl World {
    /// Gives a job with a reduction to a peer.
    pub fn submit_reduced(&mut self, to: PeerId, job: &JobSpec, fan_in: FanIn) -> JobId {
        let reduce = reduce(fan_in);
        self.node_mut(to).items.insert(Item::Blob(reduce.program));
        self.submit_with(to, job, Inputs::None, Some(reduce), JobOptions::default())
    }

    /// Gathers the final outputs of a job: in groups if their number is given, and joined if not.
    pub fn gather(&mut self, at: PeerId, job: JobId, from: JobId, fan_in: FanIn) {
        let tasks: Vec<FinalTask> = self.finals(at, from).into_values().collect();
        let result = self.gathered(job, from, fan_in, &tasks);
        let life = self.nodes[&at].life;
        self.later(
            DISK,
            What::Gathered {
                at,
                life,
                job,
                result,
            },
        );
    }

    fn gathered(
        &mut self,
        job: JobId,
        from: JobId,
        fan_in: FanIn,
        tasks: &[FinalTask],
    ) -> Result<Gathered, String> {
        let is_level = from != job;
        let outcomes: Vec<Outcome> = tasks.iter().filter_map(|task| task.outcome).collect();
        if is_level && !outcomes.iter().all(Outcome::is_success) {
            return Err("a run failed".into());
        }
        if is_level && let [outcome] = outcomes[..] {
            return Ok(Gathered::Single(outcome));
        }
        let join = |tasks: &[FinalTask]| {
            let outputs = tasks.iter().filter_map(|task| task.stdout.as_ref());
            Bytes(outputs.flat_map(|bytes| bytes.iter().copied()).collect())
        };
        let FanIn::Count(count) = fan_in else {
            return Ok(Gathered::Joined(TaskInput::Inline(join(tasks))));
        };
        let groups: Vec<Bytes> = tasks.chunks(count as usize).map(join).collect();
        let bytes = groups.iter().map(|group| group.len() as u64).sum();
        let longest = groups.iter().map(|group| group.len() as u64).max();
        let tasks = groups.len() as u32;
        let table = Output {
            id: BlobId::of(from.as_bytes()),
            len: Sources::default().table_len(tasks),
        };
        let parts = groups.into_iter().map(TaskInput::Inline).map(Some);
        self.groups.insert(table.id, parts.collect());
        Ok(Gathered::Groups(Groups {
            table,
            tasks,
            inputs: Inputs::Cut {
                bytes,
                longest: longest.unwrap_or(0),
                names: Output::default(),
            },
        }))
    }
}
