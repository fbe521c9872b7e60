//! Takes the steps of reductions: after a job or a level has ended, and after a restart.
//! specs/protocol/jobs.md §9.

use super::{reduction::Reduction, table::Table};
use crate::{
    compute::{
        Effect, End, Event, Executed, Gathered, NoOutcome, Record, ReduceError, RunId, Submission,
        job::view::JobView,
        options::{JobOptions, Placement, ReduceSpec},
        status::Phase,
    },
    context::Context,
    record::RecordId,
};
use alloc::{collections::BTreeMap, format, string::String, vec::Vec};
use pocketmesh_types::{Bytes, Credits, JobId, Outcome};

/// The reductions of those jobs that have one. It reads jobs, and changes none: a new level is
/// returned to the caller, who submits it.
#[derive(Debug, Default)]
pub struct Reductions {
    reductions: BTreeMap<JobId, Reduction>,
    runs: BTreeMap<RunId, JobId>,
    /// Results on their way to the disk.
    storing: BTreeMap<RecordId, (JobId, Result<Outcome, ReduceError>)>,
}

impl Reductions {
    /// The reduction of a job, if it has one.
    pub fn get(&self, job: &JobId) -> Option<&Reduction> {
        self.reductions.get(job)
    }

    /// The reduction of a job, to replay its records.
    pub fn get_mut(&mut self, job: &JobId) -> Option<&mut Reduction> {
        self.reductions.get_mut(job)
    }

    /// All reductions, with their jobs.
    pub fn iter(&self) -> impl Iterator<Item = (&JobId, &Reduction)> {
        self.reductions.iter()
    }

    /// Notes how the outputs of a job are to be merged, if they are.
    pub fn insert(&mut self, job: JobId, spec: Option<ReduceSpec>) {
        if let Some(spec) = spec {
            self.reductions.insert(job, Reduction::new(spec));
        }
    }

    /// Forgets the reduction of a job that is forgotten.
    pub fn remove(&mut self, job: &JobId) {
        self.reductions.remove(job);
    }

    /// The reduce programs that run on this device, with their jobs.
    pub fn runs(&self) -> &BTreeMap<RunId, JobId> {
        &self.runs
    }

    /// The job to whose reduction this level belongs.
    pub fn parent_of(&self, level: &JobId) -> Option<JobId> {
        let mut reductions = self.reductions.iter();
        reductions
            .find(|(_, reduction)| reduction.levels().contains(level))
            .map(|(&job, _)| job)
    }

    /// Whether a job has ended, and its outputs are not merged yet.
    pub fn is_reducing(&self, table: &Table, job: &JobId) -> bool {
        let has_result =
            |job: JobView<'_>| job.is_over() && job.phase() != Phase::Over(End::Stopped);
        table.get(job).is_some_and(has_result)
            && self
                .get(job)
                .is_some_and(|reduction| reduction.outcome().is_none())
    }

    /// The level of a job's reduction that has not ended.
    pub fn level_under_way(&self, table: &Table, job: &JobId) -> Option<JobId> {
        let level = self.get(job)?.levels().last()?;
        let is_open = table.get(level)?.closed_at().is_none();
        is_open.then_some(*level)
    }

    /// Takes the next step of a job's reduction, if it waits for that and the outputs are here.
    pub fn step(&mut self, context: &mut Context, table: &Table, id: JobId) {
        if !self.is_reducing(table, &id) {
            return;
        }
        let reduction = self.reductions.get_mut(&id).filter(|it| it.is_waiting());
        let Some(reduction) = reduction else {
            return;
        };
        let from = reduction.levels().last().copied().unwrap_or(id);
        let Some(outputs) = table.get(&from) else {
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
        table: &Table,
        id: JobId,
        result: Result<Gathered, String>,
    ) {
        let reduction = self.reductions.get_mut(&id).filter(|it| it.is_gathering());
        let Some((reduction, job)) = reduction.zip(table.get(&id)) else {
            return;
        };
        match result {
            Ok(Gathered::Joined(stdin)) => {
                let run = reduction.run_of(RunId(context.next_number()), job.spec(), &id, stdin);
                reduction.set_busy();
                self.runs.insert(run.run, id);
                context.emit(Effect::Execute(run));
            }
            Ok(Gathered::Groups(groups)) => reduction.prepare(groups),
            Ok(Gathered::Single(outcome)) => {
                let merged = check_merged(outcome).map_err(ReduceError::Failed);
                self.store_result(context, id, merged);
            }
            Err(reason) => self.store_result(context, id, Err(ReduceError::Failed(reason))),
        }
    }

    /// Returns the next level of a job's reduction once, when its inputs are here.
    ///
    /// The level may spend what the job has left of its budget. That is known only when nobody
    /// works on the job and the earlier levels any more, because a worker is also paid for a result
    /// that came too late to matter.
    pub fn take_level(
        &mut self,
        context: &Context,
        table: &Table,
        id: JobId,
    ) -> Option<Submission> {
        let job = table.get(&id)?;
        let reduction = self.reductions.get_mut(&id)?;
        let groups = *reduction.ready()?;
        let spenders = || reduction.levels().iter().chain([&id]);
        let budget = job.budget_limit();
        if budget.is_some() && spenders().any(|job| table.is_open(job)) {
            return None;
        }
        let spend = |left: Credits, job| Credits(left.0.saturating_sub(cost_of(context, job).0));
        let left = budget.map(|budget| spenders().fold(budget, spend));
        reduction.set_busy();
        let number = reduction.levels().len() as u32 + 1;
        let mut level = reduction.level_of(job.spec(), &id, &groups, left);
        // Its tasks read outputs, which have no names.
        if let Some(plain) = context.config.profile.without_input_names(level.profile) {
            level.profile = plain;
        }
        Some(Submission {
            job: level,
            inputs: groups.inputs,
            reduce: None,
            placement: Placement::default(),
            checkpoints: Vec::new(),
            // The deadline of a job concerns its own tasks. Their outputs are merged after it.
            options: JobOptions {
                // This device may lack what the commands needed, and have no fleet.
                own_slots: job.own_slots().max(job.strategy().depends_on_device.into()),
                // Lent time is a gift, so the reduction of a native job must not cost anything.
                fleet_only: job.is_fleet_only() || !job.strategy().buys_work,
                trust: job.trust(),
                require: job.requirements(),
                answer_risk: job.plan().answer_risk().map(|risk| risk.of_level(number)),
                ..JobOptions::default()
            },
            results: Vec::new(),
            blobs: Vec::new(),
        })
    }

    /// A level is on disk. Workers are sought for it, as for any other job.
    pub fn on_level_stored(&mut self, context: &mut Context, of: JobId, level: JobView<'_>) {
        let tasks = level.spec().tasks;
        let level = level.id();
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
    pub fn on_finished(
        &mut self,
        context: &mut Context,
        run: RunId,
        result: Result<Executed, NoOutcome>,
    ) {
        let Some(job) = self.runs.remove(&run) else {
            return;
        };
        let outcome = match result {
            Ok(executed) if executed.outcome.is_success() => check_merged(executed.outcome),
            Ok(executed) => Err(format!(
                "{}: {}",
                executed.outcome.exit,
                last_line(executed.inline.last())
            )),
            Err(NoOutcome::ProgramRefused) => Err("this device cannot run the program".into()),
            Err(NoOutcome::HostFailed) => Err("this device could not complete its run".into()),
            Err(NoOutcome::Explained(stderr)) => Err(last_line(Some(&stderr))),
        };
        self.store_result(context, job, outcome.map_err(ReduceError::Failed));
    }

    /// A reduction has ended. Its result counts once it is on disk.
    pub fn store_result(
        &mut self,
        context: &mut Context,
        job: JobId,
        outcome: Result<Outcome, ReduceError>,
    ) {
        let record = context.store(Record::Reduced {
            job,
            outcome: outcome.clone(),
        });
        self.storing.insert(record, (job, outcome));
        if let Some(reduction) = self.reductions.get_mut(&job) {
            reduction.set_busy();
        }
    }

    /// A record is on disk. If it is the result of a reduction, that counts from now on.
    pub fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        if let Some((job, outcome)) = self.storing.remove(&record)
            && let Some(reduction) = self.reductions.get_mut(&job)
        {
            let failure = outcome.as_ref().err().cloned();
            reduction.end(outcome);
            context.notify(Event::Reduced { job, failure });
        }
    }
}

/// What a job has cost, whether that is paid or still owed.
fn cost_of(context: &Context, job: &JobId) -> Credits {
    if context.settlement.is_settled(job) {
        context.settlement.paid_for(job)
    } else {
        context.settlement.cost_of(job)
    }
}

/// Refuses the last run of a reduce program if it has left files, which the result would lack.
fn check_merged(outcome: Outcome) -> Result<Outcome, String> {
    if outcome.files.is_empty() {
        return Ok(outcome);
    }
    Err("it wrote files outside /tmp, but only its standard output can be kept".into())
}

/// The last line that a failed reduce program has written to its standard error.
fn last_line(stderr: Option<&Bytes>) -> String {
    let end = stderr.map(|bytes| &bytes[..]);
    let text = String::from_utf8_lossy(end.unwrap_or_default());
    let mut line = String::new();
    for next in text.lines().next_back().unwrap_or_default().chars() {
        match next {
            '"' | '\'' => line.push(next),
            _ => line.extend(next.escape_debug()),
        }
    }
    line
}

/// Whether the outputs of a job can be merged. `None` while the job is running.
///
/// If tasks of the owner's own job failed, or its budget or time ran out, the outputs are merged
/// only if the owner said so, because nobody could see in the merged output what it lacks. A level
/// must have all of its results, because each stands for many tasks. The disk may have lost some
/// before the last restart.
fn check_outputs(
    from: JobView<'_>,
    is_level: bool,
    merges_partial: bool,
) -> Option<Result<(), ReduceError>> {
    let Phase::Over(end) = from.phase() else {
        return None;
    };
    let missing = from.spec().tasks.saturating_sub(from.finals().len());
    let lacks_results = missing > 0;
    let failed = from.counts().unsuccessful + from.counts().unresolved + missing;
    Some(match end {
        End::Stopped => Err(ReduceError::Stopped),
        End::Complete if lacks_results => Err(ReduceError::ResultsLost(from.id())),
        End::Partial if lacks_results && is_level => Err(ReduceError::BudgetSpent(from.id())),
        _ if failed > 0 && !is_level && !merges_partial => Err(ReduceError::TasksFailed(failed)),
        End::Complete | End::Partial | End::Expired | End::FailedTooOften => Ok(()),
    })
}
