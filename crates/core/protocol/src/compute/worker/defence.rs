//! How a worker verifies an invalidation: it re-runs the task. specs/protocol/verification.md §6.
//!
//! An invalidation must come with evidence: the input that we ran the task on, and an outcome that
//! differs from our claim. If the evidence is missing, or if our second run confirms the claim, we
//! stop serving that requester.

use super::lease::results::ClaimedResult;
use crate::{
    compute::{Effect, Event, Executed, NoOutcome, Record, Run, RunId},
    context::Context,
    input::Item,
};
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::{JobId, Outcome, PeerId, TaskIndex, TaskInput};
use pocketmesh_wire::message::Void;

/// Invalidations verified at the same time. One is enough to judge a requester.
const DEFENCES_MAX: usize = 4;

/// An invalidation that is being verified.
#[derive(Debug)]
pub struct Defence {
    requester: PeerId,
    job: JobId,
    task: TaskIndex,
    /// The outcome that we had claimed.
    ours: Outcome,
    run: Run,
}

/// The invalidations that are being verified.
#[derive(Debug, Default)]
pub struct Defences {
    running: BTreeMap<RunId, Defence>,
    /// Those whose input has not arrived yet.
    waiting: Vec<(Item, Defence)>,
}

impl Defences {
    /// Handles an invalidation. `claimed` is what we have claimed for the task; if we no longer
    /// know that, we do nothing. Returns whether the invalidation is already known to be unfounded.
    pub fn on_void(
        &mut self,
        context: &mut Context,
        requester: PeerId,
        void: &Void,
        claimed: Option<ClaimedResult>,
        run: impl FnOnce(RunId) -> Run,
    ) -> bool {
        let Some(claimed) = claimed else {
            return false;
        };
        // Either the invalidation says the same as our claim, or it is about another input than the
        // task had.
        if claimed.outcome == void.outcome || claimed.input.id != void.input.id() {
            contest(context, requester, void.job, void.task);
            return true;
        }
        // An invalidation beyond the limit is ignored: it neither costs us a run nor speaks against
        // the requester.
        if self.running.len() + self.waiting.len() >= DEFENCES_MAX {
            return false;
        }
        let id = RunId(context.next_number());
        let defence = Defence {
            requester,
            job: void.job,
            task: void.task,
            ours: claimed.outcome,
            run: run(id),
        };
        // These runs take no slot, so their memory has a bound of its own.
        let waiting = self.waiting.iter().map(|(_, other)| other);
        let others = self.running.values().chain(waiting);
        let taken: u64 = others.map(|other| other.run.limits.memory).sum();
        if taken > 0 && taken + defence.run.limits.memory > context.config.memory_max {
            return false;
        }
        match void.input {
            TaskInput::Blob(blob, len) => {
                context.fetch(blob, len, alloc::vec![requester]);
                self.waiting.push((Item::Blob(blob), defence));
            }
            TaskInput::None | TaskInput::Inline(_) => self.start(context, defence),
        }
        false
    }

    /// Inputs that have not arrived yet.
    pub fn awaited(&self) -> impl Iterator<Item = Item> {
        self.waiting.iter().map(|&(item, _)| item)
    }

    fn start(&mut self, context: &mut Context, defence: Defence) {
        context.emit(Effect::Execute(defence.run.clone()));
        self.running.insert(defence.run.run, defence);
    }

    /// An input has arrived, or could not be found. Returns the requesters that failed to provide
    /// it: without the input they have no evidence.
    pub fn on_fetched(&mut self, context: &mut Context, item: Item, found: bool) -> Vec<PeerId> {
        let mut unfounded = Vec::new();
        while let Some(at) = self.waiting.iter().position(|(wanted, _)| *wanted == item) {
            let (_, defence) = self.waiting.swap_remove(at);
            if found {
                self.start(context, defence);
            } else {
                contest(context, defence.requester, defence.job, defence.task);
                unfounded.push(defence.requester);
            }
        }
        unfounded
    }

    /// Handles the result of a run. `None` if the run is not one of ours. Otherwise the inner value
    /// is the requester whose invalidation was wrong, if it was.
    pub fn on_finished(
        &mut self,
        context: &mut Context,
        run: RunId,
        result: &Result<Executed, NoOutcome>,
    ) -> Option<Option<PeerId>> {
        let Defence {
            requester,
            job,
            task,
            ours,
            ..
        } = self.running.remove(&run)?;
        let Ok(executed) = result else {
            return Some(None);
        };
        if executed.outcome == ours {
            contest(context, requester, job, task);
            return Some(Some(requester));
        }
        context.notify(Event::Erred { job, task });
        Some(None)
    }
}

/// Records that this requester rejected a correct result. It is not served any more, even after a
/// restart.
fn contest(context: &mut Context, requester: PeerId, job: JobId, task: TaskIndex) {
    context.reputation.contested(requester);
    context.store(Record::Contested {
        requester,
        job,
        task,
    });
    context.notify(Event::Contested {
        requester,
        job,
        task,
    });
}
