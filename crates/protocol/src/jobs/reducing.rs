//! Takes the steps of reductions: after a job or a level has ended, and after a restart.
//! specs/jobs.md §9.

use super::{
    Jobs, OwnRun, Storing, job::Job, progress::Phase, reduction::Reduction, view::JobView,
};
use crate::{
    context::Context,
    effect::{Effect, Event},
    input::{Executed, Gathered, JobOptions, NoOutcome},
    record::{End, Record, ReduceError},
};
use alloc::{
    boxed::Box,
    format,
    string::{String, ToString},
};
use pocketmesh_types::{Credits, JobId, Outcome};

impl Jobs {
    /// The reduction of a job, if it has one.
    pub fn reduction(&self, job: &JobId) -> Option<&Reduction> {
        self.reductions.get(job)
    }

    /// The job to whose reduction this level belongs.
    pub fn parent_of(&self, level: &JobId) -> Option<JobId> {
        let mut reductions = self.reductions.iter();
        reductions
            .find(|(_, reduction)| reduction.levels().contains(level))
            .map(|(&job, _)| job)
    }

    /// Whether a job has ended, and its outputs are not merged yet.
    pub fn is_reducing(&self, job: &JobId) -> bool {
        let has_result =
            |job: JobView<'_>| job.is_over() && job.phase() != Phase::Over(End::Stopped);
        self.get(job).is_some_and(has_result)
            && self
                .reduction(job)
                .is_some_and(|reduction| reduction.outcome().is_none())
    }

    /// The level of a job's reduction that has not ended.
    pub fn level_under_way(&self, job: &JobId) -> Option<JobId> {
        let level = self.reduction(job)?.levels().last()?;
        let is_open = self.get(level)?.closed_at().is_none();
        is_open.then_some(*level)
    }

    /// A job has ended. If it has a reduction or is a level of one, that continues.
    pub(super) fn reduce_after(&mut self, context: &mut Context, over: JobId) {
        self.reduce(context, self.parent_of(&over).unwrap_or(over));
    }

    /// Takes the next step of a job's reduction, if it waits for that and the outputs are here.
    pub(super) fn reduce(&mut self, context: &mut Context, id: JobId) {
        if !self.is_reducing(&id) {
            return;
        }
        let reduction = self.reductions.get_mut(&id).filter(|it| it.is_waiting());
        let Some(reduction) = reduction else {
            return;
        };
        let from = reduction.levels().last().copied().unwrap_or(id);
        let Some(outputs) = self.jobs.get(&from).map(JobView::of) else {
            return;
        };
        match check_outputs(outputs, from != id, reduction.spec().partial) {
            None => {}
            Some(Ok(())) => {
                let fan_in = reduction.spec().fan_in;
                reduction.gather();
                context.emit(Effect::Gather {
                    job: id,
                    from,
                    fan_in,
                });
            }
            Some(Err(error)) => self.store_result(context, id, Err(error)),
        }
    }

    /// The driver has gathered outputs.
    pub fn on_gathered(
        &mut self,
        context: &mut Context,
        id: JobId,
        result: Result<Gathered, String>,
    ) {
        let reduction = self.reductions.get_mut(&id).filter(|it| it.is_gathering());
        let Some((reduction, job)) = reduction.zip(self.jobs.get(&id).map(JobView::of)) else {
            return;
        };
        match result {
            Ok(Gathered::Joined(stdin)) => {
                let run = reduction.run_of(context.next_run(), job.spec(), &id, stdin);
                reduction.set_busy();
                self.runs.insert(run.run, OwnRun::Reduction(id));
                context.emit(Effect::Execute(run));
            }
            Ok(Gathered::Groups(groups)) => {
                reduction.prepare(groups);
                self.submit_level(context, id);
            }
            Ok(Gathered::Single(outcome)) => self.store_result(context, id, Ok(outcome)),
            Err(reason) => self.store_result(context, id, Err(ReduceError::Failed(reason))),
        }
    }

    /// Submits the next level of a job's reduction, if its inputs are here.
    ///
    /// The level may spend what the job has left of its budget. That is known only when nobody
    /// works on the job and the earlier levels any more, because a worker is also paid for a result
    /// that came too late to matter.
    pub(super) fn submit_level(&mut self, context: &mut Context, id: JobId) {
        let Some((reduction, job)) = self.reductions.get(&id).zip(self.get(&id)) else {
            return;
        };
        let Some(groups) = reduction.ready() else {
            return;
        };
        let is_spending = |job: &JobId| self.running.contains(job);
        let may_spend_more = is_spending(&id) || reduction.levels().iter().any(is_spending);
        if job.spec().budget.is_some() && may_spend_more {
            return;
        }
        let inputs = groups.inputs;
        let budget = self.left_of_budget(context, &id);
        let level = reduction.level_of(job.spec(), &id, groups, budget);
        // The deadline of a job concerns its own tasks. What they have produced is merged after it.
        let options = JobOptions {
            own_slots: job.own_slots(),
            deadline: None,
        };
        match self.store_job(context, level, inputs, options, None, Some(id)) {
            Ok((record, level)) => {
                self.storing.insert(record, Storing::Level(id, level));
                if let Some(reduction) = self.reductions.get_mut(&id) {
                    reduction.set_busy();
                }
            }
            Err(reason) => self.store_result(context, id, Err(ReduceError::Failed(reason))),
        }
    }

    /// What a job and the levels of its reduction have left of the job's budget.
    fn left_of_budget(&self, context: &Context, id: &JobId) -> Option<Credits> {
        let budget = self.get(id)?.spec().budget?;
        let settlement = &context.settlement;
        let cost = |job: &JobId| {
            if settlement.is_settled(job) {
                settlement.paid_for(job).0
            } else {
                settlement.cost_of(job).0
            }
        };
        let levels = self.reduction(id)?.levels().iter();
        let spent = levels.map(cost).fold(cost(id), u128::saturating_add);
        Some(Credits(budget.0.saturating_sub(spent)))
    }

    /// A level is on disk. Workers are sought for it, as for any other job.
    pub(super) fn on_level_stored(&mut self, context: &mut Context, of: JobId, level: Job) {
        let tasks = JobView::of(&level).spec().tasks;
        let level = self.add(context, level);
        if let Some(reduction) = self.reductions.get_mut(&of) {
            reduction.add_level(level);
            context.notify(Event::LevelSubmitted {
                job: of,
                level,
                number: reduction.levels().len(),
                tasks,
            });
        }
    }

    /// The reduce program of a job has ended on this device.
    pub(super) fn on_reduced(
        &mut self,
        context: &mut Context,
        job: JobId,
        result: Result<Executed, NoOutcome>,
    ) {
        let outcome = match result {
            Ok(executed) if executed.outcome.is_success() => Ok(executed.outcome),
            Ok(executed) => Err(format!(
                "{}: {}",
                executed.outcome.exit,
                last_words(&executed)
            )),
            Err(NoOutcome::ProgramRefused) => Err("this device cannot run the program".into()),
            Err(NoOutcome::HostFailed) => Err("this device could not complete its run".into()),
        };
        self.store_result(context, job, outcome.map_err(ReduceError::Failed));
    }

    /// A reduction has ended. Its result counts once it is on disk.
    fn store_result(
        &mut self,
        context: &mut Context,
        job: JobId,
        outcome: Result<Outcome, ReduceError>,
    ) {
        let record = context.store(Record::Reduced {
            job,
            outcome: outcome.clone(),
        });
        let storing = Storing::Reduced(job, Box::new(outcome));
        self.storing.insert(record, storing);
        if let Some(reduction) = self.reductions.get_mut(&job) {
            reduction.set_busy();
        }
    }

    /// The result of a reduction is on disk.
    pub(super) fn on_result_stored(
        &mut self,
        context: &mut Context,
        job: JobId,
        outcome: Result<Outcome, ReduceError>,
    ) {
        let failure = outcome.as_ref().err().cloned();
        if let Some(reduction) = self.reductions.get_mut(&job) {
            reduction.end(outcome);
            context.notify(Event::Reduced { job, failure });
        }
    }
}

/// The last line that a failed reduce program has written to its standard error.
fn last_words(executed: &Executed) -> String {
    let end = executed.inline.last().map(|bytes| &bytes[..]);
    let text = String::from_utf8_lossy(end.unwrap_or_default());
    text.lines()
        .next_back()
        .unwrap_or_default()
        .escape_debug()
        .to_string()
}

/// Whether the outputs of a job can be merged. `None` while the job is running.
///
/// If the owner's own job ran out of budget or time, its partial results are merged. If some of its
/// tasks failed, they are merged only if the owner said so, because nobody could see in the merged
/// output what it lacks. A level must have all of its results, because each stands for many tasks.
/// The disk may have lost some before the last restart.
fn check_outputs(
    from: JobView<'_>,
    is_level: bool,
    merges_partial: bool,
) -> Option<Result<(), ReduceError>> {
    let Phase::Over(end) = from.phase() else {
        return None;
    };
    let lacks_results = from.finals().len() < from.spec().tasks;
    let failed = from.counts().unsuccessful + from.counts().unresolved;
    Some(match end {
        End::Stopped => Err(ReduceError::Stopped),
        End::Complete if lacks_results => Err(ReduceError::ResultsLost(from.id())),
        End::Partial if lacks_results && is_level => Err(ReduceError::BudgetSpent(from.id())),
        _ if failed > 0 && !is_level && !merges_partial => Err(ReduceError::TasksFailed(failed)),
        End::Complete | End::Partial | End::Expired => Ok(()),
    })
}
