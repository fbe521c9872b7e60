//! How a job pauses, goes on, and ends before its last task. specs/protocol/jobs.md §6.
//!
//! Results are paid before they are final. So a job that stops closes its windows, and waits for
//! their audits.

use super::{Job, waiting};
use crate::{
    compute::{Course, End, Record, Timer},
    context::Context,
    record::RecordId,
};
use pocketmesh_types::Credits;

/// The owner stops a job.
pub fn stop(job: &mut Job, context: &mut Context) {
    wind_up(job, context, End::Stopped);
}

/// The deadline of a job has passed.
pub fn expire(job: &mut Job, context: &mut Context) {
    let wait = waiting::wait_of(job, context);
    job.life.on_deadline(wait.map(|wait| wait.reason));
    wind_up(job, context, End::Expired);
}

fn wind_up(job: &mut Job, context: &mut Context, end: End) {
    match job.life.course() {
        None | Some(Course::Ending(_)) => {}
        Some(_) if has_unchecked(job) => {
            steer(job, context, Course::Ending(end), None);
        }
        Some(_) => {
            job.life.end(end);
        }
    }
}

/// Changes the course of a running job, and its budget if there is a new one. Returns the record.
///
/// The job need not wait for it: whatever it pays under a larger budget comes later in the journal.
pub fn steer(
    job: &mut Job,
    context: &mut Context,
    course: Course,
    budget: Option<Credits>,
) -> RecordId {
    let budget = budget.or(job.budget.limit());
    job.set_course(course, budget);
    let record = context.store(Record::Steered {
        job: job.id,
        course,
        budget,
    });
    if course == Course::Onward {
        context.timers.set(Timer::OfferAgain(job.id), context.now);
    } else {
        let tasks = job.seating().put_back();
        job.steps(context, &tasks);
    }
    record
}

/// Whether results were delivered that wait for an audit, or for our own run.
pub(super) fn has_unchecked(job: &Job) -> bool {
    let mut ballots = job.tally.ballots().values();
    !job.audits.is_empty()
        || ballots.any(|ballot| {
            ballot.is_checking() && !ballot.is_spot_check() && ballot.claims().next().is_some()
        })
}

/// Whether all windows close now, however few results they have.
pub(super) fn closes_windows(job: &Job) -> bool {
    match job.life.course() {
        Some(Course::Paused) => is_quiet(job),
        // Tasks under way are not waited for. Those that end during the audits share a window.
        Some(Course::Ending(_)) => !job.audits.is_behind(),
        Some(Course::Onward) | None => false,
    }
}

/// Whether a job is paused, and has nothing left for its workers to do.
pub(super) fn rests(job: &Job) -> bool {
    job.life.course() == Some(Course::Paused)
        && is_quiet(job)
        && job.tasks.is_settled()
        && !has_unchecked(job)
}

/// Whether no result is on its way.
fn is_quiet(job: &Job) -> bool {
    !job.roster.is_working() && !job.tally.is_any_asked() && job.outputs.awaited().next().is_none()
}
