//! When to probe a connection, and when to give it up. No socket, and no clock of its own.
//! specs/protocol/nat.md §5.
//!
//! A connection whose address is gone does not close: it falls silent. A probe makes the other end
//! send something. Any sign of life will do, because the answer itself may wait behind bulk data.

use crate::line::Window;
use std::time::{Duration, Instant};

/// A connection that was used is probed after this much silence.
const QUIET: Duration = Duration::from_secs(2);
/// After this time without a sign of life, a probe is overdue.
pub(crate) const OVERDUE: Window = Window::new(Duration::from_secs(2), 2);

/// What the driver has to do about a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Probe,
    /// Find out whether others still answer.
    Investigate,
    Close,
}

/// The probes of one connection. An idle connection gets none.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    /// Whether it was used since the last probe.
    is_used: bool,
    unanswered: Option<Probe>,
}

#[derive(Debug)]
struct Probe {
    sent: Instant,
    deadline: Instant,
    is_overdue: bool,
}

impl Liveness {
    /// Messages or bulk data have passed, or were sent in vain.
    pub(crate) fn on_use(&mut self) {
        self.is_used = true;
    }

    /// A probe is sent. A further one never postpones the verdict.
    pub(crate) fn on_probe(&mut self, now: Instant, patience: Duration) {
        self.is_used = false;
        let probe = self.unanswered.get_or_insert(Probe {
            sent: now,
            deadline: now + patience,
            is_overdue: false,
        });
        probe.deadline = probe.deadline.min(now + patience);
    }

    /// The last sign of life was `silence` ago. Returns whether that settles a probe.
    pub(crate) fn hear(&mut self, now: Instant, silence: Duration) -> bool {
        self.unanswered
            .take_if(|probe| probe.sent + silence < now)
            .is_some()
    }

    /// The step that is due. The caller has called [`Self::hear`] before.
    pub(crate) fn step(
        &mut self,
        now: Instant,
        silence: Duration,
        round_trip: Duration,
    ) -> Option<Step> {
        let Some(probe) = &mut self.unanswered else {
            return (self.is_used && silence >= QUIET).then_some(Step::Probe);
        };
        if !probe.is_overdue && probe.sent + OVERDUE.at(round_trip) <= now {
            probe.is_overdue = true;
            return Some(Step::Investigate);
        }
        (probe.deadline <= now).then_some(Step::Close)
    }

    pub(crate) fn is_probing(&self) -> bool {
        self.unanswered.is_some()
    }

    /// Whether it was silent for twice the time after which we investigate. By then we know
    /// whether our own line is to blame.
    pub(crate) fn is_silent(&self, now: Instant, round_trip: Duration) -> bool {
        let probe = self.unanswered.as_ref();
        probe.is_some_and(|probe| probe.sent + 2 * OVERDUE.at(round_trip) <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The steps of a minute, by their second. Each function says what happens in a second.
    fn steps(is_used: fn(u64) -> bool, is_heard: fn(u64) -> bool) -> Vec<(u64, Step)> {
        let start = Instant::now();
        let mut liveness = Liveness::default();
        let mut heard = start;
        let mut steps = Vec::new();
        for second in 0..60 {
            let now = start + Duration::from_secs(second);
            if is_used(second) {
                liveness.on_use();
            }
            if is_heard(second) {
                heard = now;
            }
            liveness.hear(now, now - heard);
            let step = liveness.step(now, now - heard, Duration::ZERO);
            steps.extend(step.map(|step| (second, step)));
            match step {
                Some(Step::Probe) => liveness.on_probe(now, Duration::from_secs(5)),
                Some(Step::Close) => break,
                _ => {}
            }
        }
        steps
    }

    #[test]
    fn neither_an_idle_connection_nor_a_lively_one_is_probed() {
        assert_eq!(steps(|_| false, |_| false), []);
        assert_eq!(steps(|_| true, |_| true), []);
    }

    #[test]
    fn one_probe_follows_the_last_use() {
        assert_eq!(steps(|at| at == 0, |at| at == 3), [(2, Step::Probe)]);
    }

    #[test]
    fn rare_signs_of_life_keep_a_congested_connection_open() {
        let steps = steps(|_| true, |at| at.is_multiple_of(6));
        assert!(steps.iter().all(|(_, step)| *step != Step::Close));
    }

    #[test]
    fn sending_does_not_keep_a_dead_connection_open() {
        let expected = [
            (12, Step::Probe),
            (14, Step::Investigate),
            (17, Step::Close),
        ];
        assert_eq!(steps(|_| true, |at| at <= 10), expected);
    }
}
