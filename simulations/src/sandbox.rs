//! Sandboxes: each task occupies a slot for the time that its fuel takes. Fetching programs and
//! outputs is modelled here too.

use crate::{
    attack::Conduct,
    node::{Running, Suspended, Task},
    plant::Plant,
    seen::Observation,
    truth,
    world::{MS, SECOND, Scheduled, World},
};
use pocketmesh_protocol::{Executed, Input, Item, Run, RunId, compute};
use pocketmesh_types::PeerId;
use std::time::Duration;

/// The time that a task takes besides its fuel.
const OVERHEAD: u64 = MS;

impl World {
    /// Starts an execution at a peer.
    pub(crate) fn execute(&mut self, at: u32, run: &Run) {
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
        let task = Task {
            run: run.run,
            job,
            task,
            seed: run.seed,
            waited: 0,
            received: 0,
        };
        self.nodes[at as usize].sandbox.queued.push_back(task);
        self.start_waiting(at);
    }

    /// Starts waiting tasks in free slots. A peer without slots still has one for its own checks.
    pub(crate) fn start_waiting(&mut self, at: u32) {
        let group = &self.plan.peers[usize::from(self.truth.peers[at as usize].group)];
        let slots = usize::from(group.slots.max(1));
        let speed = group.speed / group.load;
        loop {
            let node = &mut self.nodes[at as usize];
            if node.sandbox.running.len() >= slots {
                return;
            }
            if let Some(next) = node
                .sandbox
                .suspended
                .iter()
                .position(|suspended| suspended.resumes)
            {
                let Suspended {
                    task, remaining, ..
                } = node.sandbox.suspended.remove(next);
                self.run_in_slot(at, task, remaining);
                continue;
            }
            let Some(task) = node.sandbox.queued.pop_front() else {
                return;
            };
            let jitter = 0.95 + 0.1 * self.rng.sandbox.unit();
            let took = self.truth.jobs[task.job as usize].task_us as f64 / speed * jitter;
            self.run_in_slot(at, task, took as u64 + OVERHEAD);
        }
    }

    /// Runs a task for `span` microseconds, unless it is cancelled or suspended.
    fn run_in_slot(&mut self, at: u32, task: Task, span: u64) {
        let since = self.now;
        let ends = since + span;
        let node = &mut self.nodes[at as usize];
        node.sandbox
            .running
            .retain(|running| running.task.run != task.run);
        node.sandbox.running.push(Running { task, since, ends });
        let incarnation = node.incarnation;
        self.schedule(
            span,
            Scheduled::ExecutionFinished {
                at,
                incarnation,
                task: Box::new(task),
            },
        );
    }

    /// Suspends a task; its slot takes the next.
    pub(crate) fn suspend(&mut self, at: u32, run: RunId) {
        let now = self.now;
        let load = self.load_of(at);
        let sandbox = &mut self.nodes[at as usize].sandbox;
        let suspended = sandbox
            .running
            .extract_if(.., |running| running.task.run == run);
        let suspended = suspended.map(|running| Suspended {
            task: Task {
                received: running.received(now, load),
                ..running.task
            },
            remaining: running.ends.saturating_sub(now),
            resumes: false,
        });
        sandbox.suspended.extend(suspended);
        self.start_waiting(at);
    }

    /// Tells a peer how much processor time its tasks have received. Short ones end before a
    /// heartbeat could mention them.
    pub(crate) fn report_processor_time(&mut self, at: u32) {
        let now = self.now;
        let load = self.load_of(at);
        let running = self.nodes[at as usize].sandbox.running.iter();
        let long = running.filter(|running| now - running.since >= SECOND);
        let times: Vec<(RunId, Duration)> = long
            .map(|running| {
                let received = Duration::from_micros(running.received(now, load));
                (running.task.run, received)
            })
            .collect();
        if !times.is_empty() {
            self.handle_input(at, compute::Input::ProcessorTime(times));
        }
    }

    fn load_of(&self, at: u32) -> f64 {
        self.plan.peers[usize::from(self.truth.peers[at as usize].group)].load
    }

    /// Lets a suspended task continue when a slot is free.
    pub(crate) fn resume(&mut self, at: u32, run: RunId) {
        let suspended = &mut self.nodes[at as usize].sandbox.suspended;
        suspended
            .iter_mut()
            .filter(|suspended| suspended.task.run == run)
            .for_each(|it| it.resumes = true);
        self.start_waiting(at);
    }

    /// A task has finished: the peer's behaviour decides what happens with the result.
    pub(crate) fn execution_finished(&mut self, at: u32, mut task: Box<Task>) {
        let node = &self.nodes[at as usize];
        // The task may have been cancelled or suspended since this event was scheduled.
        if !node
            .sandbox
            .running
            .iter()
            .any(|running| running.task.run == task.run && running.ends == self.now)
        {
            return;
        }
        match self.conduct(at, &task) {
            Conduct::Never => {}
            Conduct::Wait(span) => {
                task.waited += 1;
                self.run_in_slot(at, *task, span);
            }
            Conduct::Claim(executed) => {
                let name = self.nodes[at as usize].id;
                self.observe(&Observation::ExecutionFinished {
                    at,
                    name: &name,
                    job: task.job,
                    task: task.task,
                });
                self.deliver_result(at, task.run, executed);
            }
        }
    }

    fn deliver_result(&mut self, at: u32, run: RunId, executed: Executed) {
        let node = &mut self.nodes[at as usize];
        node.sandbox
            .running
            .retain(|running| running.task.run != run);
        node.delivered += 1;
        self.handle_input(
            at,
            compute::Input::ExecutionsFinished(vec![(run, Ok(executed))]),
        );
        self.start_waiting(at);
    }

    /// The result of an honest sandbox on this peer's processor.
    pub(crate) fn honest_result(&self, at: u32, task: &Task) -> Executed {
        let facts = &self.truth.jobs[task.job as usize];
        let is_hit = f64::from(task.seed[9]) < 256.0 * self.truth.arch_fault;
        let faulty = is_hit && self.truth.is_faulty(self.truth.peers[at as usize].arch);
        let own_run = facts.requester == at;
        if own_run
            && self.plant == Some(Plant::BelievesLiars)
            && let Some(twist) = self.wiretap.first_twist(task.job, task.task)
        {
            return truth::result(facts, &task.seed, twist);
        }
        truth::result(
            facts,
            &task.seed,
            if faulty { truth::ARCH_TWIST } else { 0 },
        )
    }

    /// Fetches a blob or an output for a peer.
    pub(crate) fn fetch(&mut self, at: u32, item: Item, len: u64, from: &[PeerId]) {
        let node = &self.nodes[at as usize];
        let incarnation = node.incarnation;
        let has = matches!(item, Item::Blob(blob) if node.programs.contains(&blob));
        let gives = |peer: &&PeerId| {
            let other = truth::index_of(peer);
            node.link(other).is_some() && self.nodes[other as usize].peer.is_some()
        };
        let found = has || from.iter().any(|peer| gives(&peer));
        let mut took = 0;
        if found && !has {
            self.meter.on_fetch(len);
            let rng = &mut self.rng.links;
            took =
                crate::links::latency(&self.links, rng) + crate::links::latency(&self.links, rng);
            took += len * 1_000_000 / self.links.bytes_per_s;
        }
        self.schedule(
            took,
            Scheduled::FetchFinished {
                at,
                incarnation,
                item,
                found,
            },
        );
    }

    /// Reports to a peer whether a fetch succeeded.
    pub(crate) fn fetch_finished(&mut self, at: u32, item: Item, found: bool) {
        const PROGRAMS_MAX: usize = 16;
        if let Item::Blob(blob) = item
            && found
        {
            let programs = &mut self.nodes[at as usize].programs;
            programs.insert(blob);
            if programs.len() > PROGRAMS_MAX {
                programs.pop_first();
            }
        }
        self.handle_input(at, Input::Fetched { item, found });
    }
}
