//! When a job began, how far it is, and how it ends. specs/protocol/jobs.md §1.

use crate::{
    compute::{
        Course, End,
        status::{Phase, WaitReason},
    },
    reputation::BatchCounts,
};
use alloc::string::String;
use core::time::Duration;
use pocketmesh_types::{Instant, UnixTime};

/// The life of one job. It passes through each [`Phase`] once, in their order.
#[derive(Debug)]
pub struct Life {
    phase: Phase,
    course: Course,
    submitted_at: UnixTime,
    deadline: Option<UnixTime>,
    closed_at: Option<UnixTime>,
    idle_since: Option<Instant>,
    waited_for: Option<WaitReason>,
    why_expired: Option<String>,
    seen_at_end: Option<BatchCounts>,
    is_restored: bool,
    was_paused: bool,
    waits_until: Instant,
    /// When its native tasks were asked to end.
    stopping_since: Option<Instant>,
}

impl Life {
    /// The life of a job that is running.
    pub fn new(submitted_at: UnixTime, deadline: Option<UnixTime>) -> Self {
        Self {
            phase: Phase::Running,
            course: Course::Onward,
            submitted_at,
            deadline,
            closed_at: None,
            idle_since: None,
            waited_for: None,
            why_expired: None,
            seen_at_end: None,
            is_restored: false,
            was_paused: false,
            waits_until: Instant::default(),
            stopping_since: None,
        }
    }

    /// How long ago its native tasks were asked to end. The first call notes the time.
    pub fn stopping_for(&mut self, now: Instant) -> Duration {
        now.since(*self.stopping_since.get_or_insert(now))
    }

    /// How far the job is.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// What the job is meant to do. `None` if it has ended.
    pub fn course(&self) -> Option<Course> {
        self.is_running().then_some(self.course)
    }

    /// Changes that.
    pub fn set_course(&mut self, course: Course) {
        self.course = course;
        self.was_paused |= course == Course::Paused;
        self.idle_since = None;
    }

    /// Whether the job was ever paused.
    pub fn was_paused(&self) -> bool {
        self.was_paused
    }

    /// Whether the job has not ended.
    pub fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }

    /// Whether the job has ended, and the record of that is on disk.
    pub fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Over(_))
    }

    /// When the job was submitted.
    pub fn submitted_at(&self) -> UnixTime {
        self.submitted_at
    }

    /// When the job was closed. `None` before that.
    pub fn closed_at(&self) -> Option<UnixTime> {
        self.closed_at
    }

    /// How the audit batches of all jobs had ended when this one did. Later jobs do not change its
    /// error bound.
    pub fn seen_at_end(&self) -> Option<BatchCounts> {
        self.seen_at_end
    }

    /// Whether the job was submitted before the last start.
    pub fn is_restored(&self) -> bool {
        self.is_restored
    }

    /// Notes that it was.
    pub fn restore(&mut self) {
        self.is_restored = true;
    }

    /// Until when tasks wait for the workers that may have kept them through our restart.
    pub fn waits_until(&self) -> Instant {
        self.waits_until
    }

    /// Lets them wait.
    pub fn wait_until(&mut self, until: Instant) {
        self.waits_until = until;
    }

    /// The time until the deadline, if the job has one.
    pub fn time_left(&self, wall: UnixTime) -> Option<Duration> {
        let left = self.deadline?.0.saturating_sub(wall.0);
        Some(Duration::from_millis(left))
    }

    /// Since when nobody has worked on the job. `None` if somebody does, or if it has ended.
    pub fn idle_since(&self) -> Option<Instant> {
        self.idle_since
    }

    /// What the job waited for when its deadline passed, if nobody worked on it.
    pub fn waited_for(&self) -> Option<WaitReason> {
        self.waited_for
    }

    /// The same in the driver's words, which outlast a restart.
    pub fn why_expired(&self) -> Option<&str> {
        self.why_expired.as_deref()
    }

    /// Keeps these words.
    pub fn explain(&mut self, why: String) {
        self.why_expired = Some(why);
    }

    /// Notes whether anybody works on the job now.
    pub fn set_busy(&mut self, now: Instant, is_busy: bool) {
        let is_idle = self.is_running() && !is_busy;
        self.idle_since = is_idle.then(|| self.idle_since.unwrap_or(now));
    }

    /// Ends the job, unless it has ended before. Returns whether it was running.
    pub fn end(&mut self, end: End) -> bool {
        let was_running = self.is_running();
        if was_running {
            self.phase = Phase::Closing(end);
        }
        was_running
    }

    /// The deadline has passed while the job waited for this.
    pub fn on_deadline(&mut self, waited_for: Option<WaitReason>) {
        if matches!(self.course(), Some(Course::Onward | Course::Paused)) {
            self.waited_for = waited_for;
        }
    }

    /// Returns the end of the job once, so that the caller stores it.
    pub fn take_end(&mut self, seen: BatchCounts) -> Option<End> {
        let Phase::Closing(end) = self.phase else {
            return None;
        };
        self.phase = Phase::Storing(end);
        self.seen_at_end = Some(seen);
        Some(end)
    }

    /// The end of the job is on disk.
    pub fn close(&mut self, end: End, at: UnixTime) {
        self.phase = Phase::Over(end);
        self.closed_at = Some(at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_end_counts_and_is_stored_once() {
        let mut life = Life::new(UnixTime(0), Some(UnixTime(5)));
        assert!(life.end(End::Stopped) && !life.end(End::Complete));
        life.on_deadline(Some(WaitReason::NoPeers));
        assert_eq!(life.waited_for(), None);
        assert_eq!(life.take_end(BatchCounts::default()), Some(End::Stopped));
        assert_eq!(life.take_end(BatchCounts::default()), None);
        assert!(!life.is_over(), "the end is not on disk yet");
    }

    #[test]
    fn a_job_is_idle_since_the_last_work_on_it() {
        let mut life = Life::new(UnixTime(0), None);
        for (now, is_busy, since) in [(1, false, Some(1)), (2, false, Some(1)), (3, true, None)] {
            life.set_busy(Instant(now), is_busy);
            assert_eq!(life.idle_since(), since.map(Instant));
        }
    }
}
