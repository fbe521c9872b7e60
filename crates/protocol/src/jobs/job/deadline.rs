//! The time at which a job ends at the latest, if its owner has set one. specs/jobs.md §1.

use super::Job;
use crate::{context::Context, jobs::progress::Phase, record::End, timers::Timer};
use core::time::Duration;

impl Job {
    /// Sets the timer for the deadline. Call this when the job begins, and after a restart.
    pub fn watch_deadline(&self, context: &mut Context) {
        if let Some(deadline) = self.deadline {
            // The owner thinks in wall-clock time. From here on only the monotonic clock counts, so
            // that a clock which is corrected does not end the job.
            let left = Duration::from_millis(deadline.0.saturating_sub(context.wall().0));
            let at = context.now + left;
            context.timers.set(Timer::Deadline(self.id), at);
        }
    }

    /// The deadline has passed. The job ends with the results that are final.
    pub fn expire(&mut self, context: &mut Context) {
        if self.phase == Phase::Running {
            self.note_deadline(context);
            self.phase = Phase::Closing(End::Expired);
        }
    }
}
