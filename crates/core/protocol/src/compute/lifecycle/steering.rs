//! How a job pauses, goes on, and ends before its last task. specs/protocol/jobs.md §6.
//!
//! Results are paid before they are final. So a job that stops closes its audit batches, and waits
//! for their audits.

use super::life::Life;
use crate::{
    compute::{
        Course, End, Record, Timer,
        dispatch::{leases::roster::Roster, native::attempts::Attempts, tasks::Tasks},
        pay::budget::Budget,
        status::Counts,
        strategy::Strategy,
        verification::{
            audit::pending::Audits, outputs::Outputs, tally::Tally, task_state::TaskState,
        },
    },
    context::Context,
    record::RecordId,
};
use pocketmesh_types::{Credits, JobId};

/// The part of a job that follows its course, borrowed for one step.
///
/// It changes neither tasks nor leases.
#[derive(Debug)]
pub struct Steering<'a> {
    pub(crate) job: JobId,
    pub(crate) strategy: Strategy,
    pub(crate) attempts: &'a Attempts,
    pub(crate) audits: &'a Audits,
    pub(crate) budget: &'a mut Budget,
    pub(crate) counts: &'a Counts,
    pub(crate) life: &'a mut Life,
    pub(crate) outputs: &'a Outputs,
    pub(crate) roster: &'a Roster,
    pub(crate) tally: &'a Tally,
    pub(crate) tasks: &'a Tasks,
}

impl Steering<'_> {
    /// Ends a running job before its last task. Returns whether it has to wait for results first.
    pub fn wind_up(&mut self, end: End) -> bool {
        match self.life.course() {
            None | Some(Course::Ending(_)) => false,
            Some(_) if self.has_unchecked() || self.has_attempts() => true,
            Some(_) => {
                self.life.end(end);
                false
            }
        }
    }

    /// Ends a job whose tasks are all final, or that has audited what it had.
    pub fn end_if_done(&mut self) {
        // The tasks that a stop has ended have results too.
        let is_cut_short = self.strategy.stops_gracefully
            && self.counts.unsuccessful > 0
            && matches!(self.life.course(), Some(Course::Ending(_)));
        if self.tasks.is_complete() && !is_cut_short {
            self.life.end(match self.counts.unresolved {
                0 => End::Complete,
                _ => End::Partial,
            });
        }
        if let Some(Course::Ending(end)) = self.life.course()
            && !(self.has_unchecked() || self.has_attempts())
        {
            self.life.end(end);
        }
    }

    /// Sets what the job is meant to do, and what it may cost.
    pub fn set_course(&mut self, course: Course, budget: Option<Credits>) {
        self.life.set_course(course);
        self.budget.set_limit(budget);
    }

    /// Changes the course of a running job, and its budget if there is a new one. Returns the
    /// record.
    ///
    /// The job need not wait for it: whatever it pays under a larger budget comes later in the
    /// journal.
    pub fn steer(
        &mut self,
        context: &mut Context,
        course: Course,
        budget: Option<Credits>,
    ) -> RecordId {
        let budget = budget.or(self.budget.limit());
        self.set_course(course, budget);
        let record = context.store(Record::Steered {
            job: self.job,
            course,
            budget,
        });
        if course == Course::Onward {
            context.timers.set(Timer::OfferAgain(self.job), context.now);
        }
        record
    }

    /// Whether results were delivered that wait for an audit, or for our own run.
    fn has_unchecked(&self) -> bool {
        let mut ballots = self.tally.task_states().values();
        !self.audits.is_empty()
            || ballots.any(|ballot| {
                ballot.is_checking() && !ballot.is_spot_check() && ballot.claims().next().is_some()
            })
    }

    /// Whether native tasks have begun whose results are not settled.
    fn has_attempts(&self) -> bool {
        let mut ballots = self.tally.task_states().values();
        let has_begun = |ballot: &TaskState| {
            ballot.is_checking() || !ballot.assignments().is_empty() || ballot.decided().is_some()
        };
        self.strategy.retries_failures
            && (self.attempts.repeated().next().is_some()
                || ballots.any(|ballot| has_begun(ballot) && !ballot.is_settled()))
    }

    /// Whether all audit batches close now, however few results they have.
    pub fn closes_batches(&self) -> bool {
        match self.life.course() {
            Some(Course::Paused) => self.is_quiet(),
            // Tasks under way are not waited for. Those that end during the audits share an audit
            // batch.
            Some(Course::Ending(_)) => !self.audits.is_behind(),
            Some(Course::Onward) | None => false,
        }
    }

    /// Whether a job is paused, and has nothing left for its workers to do.
    pub fn rests(&self) -> bool {
        self.life.course() == Some(Course::Paused)
            && self.is_quiet()
            && self.tasks.is_settled()
            && !self.has_unchecked()
    }

    /// Whether no result is on its way.
    fn is_quiet(&self) -> bool {
        !self.roster.is_working()
            && !self.tally.is_any_asked()
            && self.outputs.awaited().next().is_none()
    }
}
