//! Decides when appended entries go to the journal, so that a small job takes one sync.
//! specs/protocol/journal.md §3.
//!
//! Any delay is safe, because nothing relies on an entry before it is stored. Entries keep their
//! order: the first one that is due takes all others along.

use pocketmesh_ledger::record::Content;
use pocketmesh_protocol::{Record, compute};
use pocketmesh_types::{Instant, JobId};
use std::time::Duration;

/// How long a submission waits for the result of its job. *Guess*: enough to start a command, and
/// little beside a job that takes longer.
const FOR_RESULT: Duration = Duration::from_millis(10);
/// How long the last entries of a small job wait for the next job. Nobody waits for them. *Guess*.
const FOR_NEXT_JOB: Duration = Duration::from_millis(100);

/// The time at which the waiting entries have to go.
#[derive(Debug, Default)]
pub struct Schedule {
    due: Option<Instant>,
    expects_result: bool,
}

impl Schedule {
    /// `None` if no entry was appended since the last [`clear`](Self::clear).
    pub fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Says whether the next submission may wait for the result of its job.
    pub fn expect_result(&mut self, expects_result: bool) {
        self.expects_result = expects_result;
    }

    /// A record of the protocol was appended.
    pub fn on_record(&mut self, now: Instant, record: &Record, is_small: impl Fn(&JobId) -> bool) {
        let delay = match record.as_compute() {
            Some(compute::Record::Submitted { level_of: None, .. }) if self.expects_result => {
                FOR_RESULT
            }
            Some(compute::Record::Released {
                job,
                removed: false,
                ..
            }) if is_small(job) => FOR_NEXT_JOB,
            _ => Duration::ZERO,
        };
        self.at_latest(now + delay);
    }

    /// A record of credit was appended.
    pub fn on_credit(
        &mut self,
        now: Instant,
        content: &Content,
        is_small: impl Fn(&JobId) -> bool,
    ) {
        match content {
            // Such a job has paid nobody, and a start would close it again.
            Content::Closed(job) if is_small(job) => self.at_latest(now + FOR_NEXT_JOB),
            _ => self.at_latest(now),
        }
    }

    /// The waiting entries have gone.
    pub fn clear(&mut self) {
        self.due = None;
    }

    fn at_latest(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::pins::tests::{ended, job};
    use pocketmesh_protocol::End;
    use pocketmesh_types::UnixTime;

    #[test]
    fn of_small_jobs_in_a_row_only_each_end_causes_a_sync() {
        let at = UnixTime(0);
        let (job, records) = ended(job(0), End::Complete, at);
        let [submitted, closed] = records.map(Record::from);
        let released = |removed| Record::from(compute::Record::Released { job, at, removed });
        let mut schedule = Schedule::default();
        let mut now = Instant::default();
        for _ in 0..3 {
            schedule.expect_result(true);
            schedule.on_record(now, &submitted, |_| true);
            assert_eq!(schedule.due(), Some(now + FOR_RESULT));
            now = now + FOR_RESULT / 2;
            schedule.on_record(now, &closed, |_| true);
            assert_eq!(schedule.due(), Some(now));
            schedule.clear();
            schedule.on_credit(now, &Content::Closed(job), |_| true);
            schedule.on_record(now, &released(false), |_| true);
            assert_eq!(schedule.due(), Some(now + FOR_NEXT_JOB));
        }

        schedule.expect_result(false);
        for (record, is_small) in [
            (submitted, true),
            (released(true), true),
            (released(false), false),
        ] {
            schedule.clear();
            schedule.on_record(now, &record, |_| is_small);
            assert_eq!(schedule.due(), Some(now), "{record:?}");
        }
    }
}
