//! When this device runs a result of a trusted worker again. specs/protocol/trust.md §3.

use super::Job;
use crate::{
    compute::{
        Course, End,
        jobs::spot_checks::Sample,
        verification::{Seat, Stage},
    },
    context::Context,
};
use core::time::Duration;

/// Longer tasks are not checked after the job's end, when the owner expects a quiet device.
const TASK_AFTER_END_MAX: Duration = Duration::from_secs(600);

/// This device takes tasks, and spot checks for the slots that these leave.
pub fn fill_own_slots(job: &mut Job, context: &mut Context) {
    let may_check = job.life.course() == Some(Course::Onward) || job.spot_checks.outlast_job();
    if may_check
        && job.spot_checks.is_due(job.tasks.to_run())
        && job.own_runs.room_without_queue() > 0
    {
        begin_one(job, context);
    }
    job.seating().take_here(context);
    while may_check && (job.own_runs.can_take_over() || job.own_runs.is_idle()) {
        if !begin_one(job, context) {
            break;
        }
    }
}

/// The end of a job is on disk.
pub(super) fn on_end(job: &mut Job, context: &Context, end: End) {
    let mut times = job.roster.live().filter_map(|(_, granted)| granted.usual());
    let are_short = times.all(|usual| usual <= TASK_AFTER_END_MAX);
    if matches!(end, End::Complete | End::Partial) && are_short {
        job.spot_checks.go_on(context.now);
    }
}

/// Other work of the owner needs the slots. Returns whether checks of an ended job had them.
pub fn make_way(job: &mut Job) -> bool {
    let are_in_the_way = job.spot_checks.outlast_job();
    if are_in_the_way {
        job.spot_checks.stop();
    }
    are_in_the_way
}

/// Opens the ballot of a final result again. Our own run then refutes it like any other claim.
fn begin_one(job: &mut Job, context: &mut Context) -> bool {
    let is_ready = |sample: &Sample| {
        job.tasks.is_final(sample.task)
            && !job.tally.contains(sample.task)
            && !job.roster.is_excluded(&sample.worker)
    };
    let Some(sample) = job.spot_checks.take(context, is_ready) else {
        return false;
    };
    let seat = Seat {
        worker: sample.worker,
        is_believed: true,
        assigned: context.now,
        stage: Stage::Claimed(sample.claim, sample.outcome),
        paid: true,
        digest_only: false,
        late: false,
    };
    let ballot = job.tally.open(sample.task);
    ballot.sit(sample.lease, seat);
    ballot.begin_spot_check(sample.outcome);
    job.own_runs.request(sample.task);
    true
}
