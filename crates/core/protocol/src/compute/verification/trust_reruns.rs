//! When this device runs a result of a trusted worker again. specs/protocol/trust.md §3.

use super::{
    tally::Tally,
    task_state::{Assignment, Stage},
    trust_samples::{Sample, TrustSamples},
};
use crate::{
    compute::{
        Course, End,
        dispatch::{leases::roster::Roster, own_runs::OwnRuns, tasks::Tasks},
    },
    context::Context,
};
use core::time::Duration;

/// Longer tasks are not checked after the job's end, when the owner expects a quiet device.
const TASK_AFTER_END_MAX: Duration = Duration::from_secs(600);

/// The part of a job that begins spot checks, borrowed for one step.
///
/// It only asks for our own runs. The job judges their outcomes like any others.
#[derive(Debug)]
pub struct TrustReruns<'a> {
    /// `None` if the job has ended.
    pub(crate) course: Option<Course>,
    pub(crate) own_runs: &'a mut OwnRuns,
    pub(crate) roster: &'a Roster,
    pub(crate) trust_samples: &'a mut TrustSamples,
    pub(crate) tally: &'a mut Tally,
    pub(crate) tasks: &'a Tasks,
}

impl TrustReruns<'_> {
    /// Begins a check that is due, even if that delays a task.
    pub fn begin_due(&mut self, context: &mut Context) {
        if self.may_check()
            && self.trust_samples.is_due(self.tasks.to_run())
            && self.own_runs.room_without_queue() > 0
        {
            self.begin_one(context);
        }
    }

    /// Begins checks in the slots that tasks leave free.
    pub fn fill_free_slots(&mut self, context: &mut Context) {
        while self.may_check() && (self.own_runs.can_take_over() || self.own_runs.is_idle()) {
            if !self.begin_one(context) {
                break;
            }
        }
    }

    fn may_check(&self) -> bool {
        self.course == Some(Course::Onward) || self.trust_samples.outlast_job()
    }

    /// The end of a job is on disk.
    pub fn on_end(&mut self, context: &Context, end: End) {
        let mut times = self
            .roster
            .live()
            .filter_map(|(_, granted)| granted.usual());
        let are_short = times.all(|usual| usual <= TASK_AFTER_END_MAX);
        if matches!(end, End::Complete | End::Partial) && are_short {
            self.trust_samples.go_on(context.now);
        }
    }

    /// Other work of the owner needs the slots. Returns whether checks of an ended job had them.
    pub fn make_way(&mut self) -> bool {
        let are_in_the_way = self.trust_samples.outlast_job();
        if are_in_the_way {
            self.trust_samples.stop();
        }
        are_in_the_way
    }

    /// Opens the state of a final result again. Our own run then refutes it like any other claim.
    fn begin_one(&mut self, context: &mut Context) -> bool {
        let is_ready = |sample: &Sample| {
            self.tasks.is_final(sample.task)
                && !self.tally.contains(sample.task)
                && !self.roster.is_excluded(&sample.worker)
        };
        let Some(sample) = self.trust_samples.take(context, is_ready) else {
            return false;
        };
        let seat = Assignment {
            worker: sample.worker,
            is_believed: true,
            assigned: context.now,
            stage: Stage::Claimed(sample.claim, sample.outcome),
            paid: true,
            digest_only: false,
            late: false,
        };
        let ballot = self.tally.open(sample.task);
        ballot.assign(sample.lease, seat);
        ballot.begin_spot_check(sample.outcome);
        self.own_runs.request(sample.task);
        true
    }
}
