//! Sandboxes: each task occupies a slot for the time that its fuel takes.

use crate::{
    engine::{
        MS, SECOND,
        sandbox::{Conduct, Sandbox},
    },
    plant::Plant,
    seen::Observation,
    truth,
    world::World,
};
use pocketmesh_protocol::{Executed, Run};
use pocketmesh_types::TaskIndex;

/// The time that a task takes besides its fuel.
const OVERHEAD: u64 = MS;

/// A task in a sandbox.
#[derive(Debug, Clone, Copy)]
pub struct Task {
    pub job: u32,
    pub task: TaskIndex,
    /// The seed that decides the task's outcome.
    pub seed: [u8; 32],
    /// How often an attacker has delayed the result.
    pub waited: u8,
}

impl Sandbox for World {
    fn slot_count(&self, at: u32) -> u16 {
        self.group(at).slots
    }

    fn load(&self, at: u32) -> f64 {
        self.group(at).load
    }

    fn task_of(&mut self, at: u32, run: Run) -> Task {
        let job = self.truth.number_named(&run.name);
        let task = if run.is_reduction {
            0
        } else {
            run.args
                .first()
                .and_then(|index| index.parse().ok())
                .expect("the first argument is the task's index")
        };
        self.observe(&Observation::ExecutionStarted { at, job, task });
        Task {
            job,
            task,
            seed: run.seed,
            waited: 0,
        }
    }

    fn begin(&mut self, at: u32, task: &mut Task) -> Option<u64> {
        let speed = self.group(at).speed / self.group(at).load;
        let jitter = 0.95 + 0.1 * self.rng.sandbox.unit();
        let fuel = self.truth.jobs[task.job as usize].fuel_of(&task.seed);
        let took = (fuel.0 * MS / truth::FUEL_PER_MS) as f64 / speed * jitter;
        Some(took as u64 + OVERHEAD)
    }

    /// The peer's behaviour decides what happens with the result.
    fn finish(&mut self, at: u32, task: &mut Task) -> Conduct {
        let conduct = self.conduct(at, task);
        match conduct {
            Conduct::Never | Conduct::Fail(_) => {}
            Conduct::Wait(_) => task.waited += 1,
            Conduct::Claim(_) => {
                let name = self.core.host(at).id;
                let requester = self.truth.jobs[task.job as usize].requester;
                let requester = self.core.host(requester).id;
                let peer = self.core.host(at).peer.as_ref();
                let has_precedence =
                    peer.is_some_and(|it| it.settlement().has_precedence(&requester));
                self.observe(&Observation::ExecutionFinished {
                    at,
                    name: &name,
                    job: task.job,
                    task: task.task,
                    has_precedence,
                });
                self.nodes[at as usize].delivered += 1;
            }
        }
        conduct
    }

    /// Short tasks end before a heartbeat could mention them. A resumed one is not short.
    fn reported_time(&self, _at: u32, span: u64, received: u64) -> Option<u64> {
        (span.max(received) >= SECOND).then_some(received)
    }

    fn on_slots_filled(&mut self, at: u32) {
        self.show_slots(at);
    }
}

impl World {
    /// The result of an honest sandbox on this peer.
    pub(crate) fn honest_result(&self, at: u32, task: &Task) -> Executed {
        let facts = &self.truth.jobs[task.job as usize];
        let own_run = facts.requester == at;
        if own_run
            && self.plant == Some(Plant::BelievesLiars)
            && let Some(twist) = self.wiretap.first_twist(task.job, task.task)
        {
            return truth::result(facts, &task.seed, twist);
        }
        truth::result(facts, &task.seed, 0)
    }
}
