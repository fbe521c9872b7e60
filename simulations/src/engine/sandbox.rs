//! Executions: each occupies a slot for a while, and may be suspended or cancelled.

use super::{Local, Model, State, handle_input};
use pocketmesh_protocol::{Executed, NoOutcome, Run, RunId, compute::Input};
use std::{collections::VecDeque, time::Duration};

/// How sandboxes behave.
pub trait Sandbox: State {
    /// How many tasks a device runs at once.
    fn slot_count(&self, at: u32) -> u16;

    /// How many times its processor time a task takes by the clock, because the device is busy.
    fn load(&self, at: u32) -> f64;

    /// A peer asks for an execution.
    fn task_of(&mut self, at: u32, run: Run) -> Self::Task;

    /// A task gets a slot. Returns how long it takes by the clock, or `None` to drop it.
    fn begin(&mut self, at: u32, task: &mut Self::Task) -> Option<u64>;

    /// A task has taken its time.
    fn finish(&mut self, at: u32, task: &mut Self::Task) -> Conduct;

    /// The processor time that a driver reports for a task that has `received` this much, and has
    /// run without a pause for `span`. `None` leaves the task out.
    fn reported_time(&self, at: u32, span: u64, received: u64) -> Option<u64>;

    /// Other tasks may have the slots of a device now.
    fn on_slots_filled(&mut self, _at: u32) {}
}

/// What becomes of a task that has taken its time.
#[derive(Debug)]
pub enum Conduct {
    /// It keeps its slot, and never ends.
    Never,
    /// It runs this much longer.
    Wait(u64),
    Claim(Executed),
    Fail(NoOutcome),
}

/// The executions in a peer's sandbox.
#[derive(Debug)]
pub struct Slots<T> {
    pub running: Vec<Running<T>>,
    pub queued: VecDeque<Execution<T>>,
    pub suspended: Vec<Suspended<T>>,
}

impl<T> Default for Slots<T> {
    fn default() -> Self {
        Self {
            running: Vec::new(),
            queued: VecDeque::new(),
            suspended: Vec::new(),
        }
    }
}

impl<T> Slots<T> {
    /// The tasks that have a slot.
    pub fn running_tasks(&self) -> impl Iterator<Item = &T> {
        self.running.iter().map(|running| &running.execution.task)
    }
}

/// A task in a sandbox.
#[derive(Debug, Clone, Copy)]
pub struct Execution<T> {
    pub run: RunId,
    task: T,
    /// The processor time that it had received when it last began or continued.
    received: u64,
}

/// An execution that has a slot.
#[derive(Debug)]
pub struct Running<T> {
    execution: Execution<T>,
    /// When it began or continued.
    since: u64,
    ends: u64,
}

impl<T> Running<T> {
    /// The processor time that it has received. That stands still when the task should have ended
    /// and its peer delivers nothing.
    fn received(&self, now: u64, load: f64) -> u64 {
        let ran = now.min(self.ends).saturating_sub(self.since);
        self.execution.received + (ran as f64 / load) as u64
    }
}

/// An execution that was started and then suspended.
#[derive(Debug)]
pub struct Suspended<T> {
    pub execution: Execution<T>,
    remaining: u64,
    /// Whether it resumes when a slot is free.
    resumes: bool,
}

fn slots<M: Model>(model: &mut M, at: u32) -> &mut Slots<M::Task> {
    &mut model.core_mut().host_mut(at).slots
}

pub(super) fn execute(model: &mut impl Model, at: u32, run: Run) {
    let execution = Execution {
        run: run.run,
        task: model.task_of(at, run),
        received: 0,
    };
    slots(model, at).queued.push_back(execution);
    fill_slots(model, at);
}

pub(super) fn cancel(model: &mut impl Model, at: u32, run: RunId) {
    let slots = slots(model, at);
    slots.running.retain(|it| it.execution.run != run);
    slots.queued.retain(|it| it.run != run);
    slots.suspended.retain(|it| it.execution.run != run);
    fill_slots(model, at);
}

pub(super) fn suspend(model: &mut impl Model, at: u32, run: RunId) {
    let now = model.core().now;
    let load = model.load(at);
    let slots = slots(model, at);
    for mut running in slots.running.extract_if(.., |it| it.execution.run == run) {
        running.execution.received = running.received(now, load);
        slots.suspended.push(Suspended {
            execution: running.execution,
            remaining: running.ends.saturating_sub(now),
            resumes: false,
        });
    }
    fill_slots(model, at);
}

pub(super) fn resume(model: &mut impl Model, at: u32, run: RunId) {
    for suspended in &mut slots(model, at).suspended {
        suspended.resumes |= suspended.execution.run == run;
    }
    fill_slots(model, at);
}

/// Starts waiting tasks in free slots. A peer without slots still has one for its own checks.
fn fill_slots(model: &mut impl Model, at: u32) {
    let count = usize::from(model.slot_count(at).max(1));
    while slots(model, at).running.len() < count {
        let slots = slots(model, at);
        if let Some(next) = slots.suspended.iter().position(|it| it.resumes) {
            let suspended = slots.suspended.remove(next);
            run_for(model, at, suspended.execution, suspended.remaining);
            continue;
        }
        let Some(mut execution) = slots.queued.pop_front() else {
            break;
        };
        if let Some(span) = model.begin(at, &mut execution.task) {
            run_for(model, at, execution, span);
        }
    }
    model.on_slots_filled(at);
}

fn run_for<M: Model>(model: &mut M, at: u32, execution: Execution<M::Task>, span: u64) {
    let run = execution.run;
    let since = model.core().now;
    let ends = since + span;
    let running = &mut slots(model, at).running;
    running.retain(|it| it.execution.run != run);
    running.push(Running {
        execution,
        since,
        ends,
    });
    let finished = Local::Finished(run);
    model.core_mut().schedule_local(at, ends, finished);
}

pub(super) fn finished(model: &mut impl Model, at: u32, run: RunId) {
    let now = model.core().now;
    let all = &mut slots(model, at).running;
    // The task may have been cancelled or suspended since this event was scheduled.
    let is_due = |it: &Running<_>| it.execution.run == run && it.ends == now;
    let Some(index) = all.iter().position(is_due) else {
        return;
    };
    let mut running = all.remove(index);
    let result = match model.finish(at, &mut running.execution.task) {
        Conduct::Never => return slots(model, at).running.insert(index, running),
        Conduct::Wait(span) => return run_for(model, at, running.execution, span),
        Conduct::Claim(executed) => Ok(executed),
        Conduct::Fail(why) => Err(why),
    };
    handle_input(model, at, Input::ExecutionsFinished(vec![(run, result)]));
    fill_slots(model, at);
}

/// Tells a peer how much processor time its tasks have received.
pub(super) fn report_processor_time(model: &mut impl Model, at: u32) {
    let now = model.core().now;
    let load = model.load(at);
    let running = model.core().host(at).slots.running.iter();
    let times: Vec<(RunId, Duration)> = running
        .filter_map(|it| {
            let time = model.reported_time(at, now - it.since, it.received(now, load))?;
            Some((it.execution.run, Duration::from_micros(time)))
        })
        .collect();
    if !times.is_empty() {
        handle_input(model, at, Input::ProcessorTime(times));
    }
}
