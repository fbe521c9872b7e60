//! How long a job takes on this device, in its fleet, and with strangers.
//! specs/protocol/jobs.md §12.
//!
//! The same figures decide whether strangers are hired, and give the owner's forecast.

pub use crate::compute::status::Bottleneck;

use crate::input::Uploading;

/// Strangers must be able to save this share of a job's time. *Guess*.
const GAIN_MIN: f64 = 0.02;
/// Before a job gives up on its line, it allows for one that becomes this many times as fast.
const LINE_MARGIN: f64 = 1.5;

/// The further runs that each result of a stranger needs, on average.
#[derive(Debug, Clone, Copy, Default)]
pub struct Checks {
    pub by_workers: f64,
    pub here: f64,
}

/// What this device's line allows other devices to do.
#[derive(Debug, Clone, Copy)]
pub struct Line {
    /// The seconds until they can begin.
    pub delay: f64,
    /// The most runs in a second.
    pub runs: f64,
}

impl Line {
    /// A line that holds nobody up, as far as is known.
    pub const FAST: Self = Self {
        delay: 0.0,
        runs: f64::INFINITY,
    };

    /// The line of a job whose tasks have inputs of this many bytes, on average.
    pub fn of(upload: Option<Uploading>, input_bytes: u64) -> Self {
        upload.map_or(Self::FAST, |upload| {
            let rate = upload.bytes_per_second.max(1) as f64;
            Self {
                delay: upload.file_bytes_left as f64 / rate,
                runs: rate / input_bytes as f64,
            }
        })
    }
}

/// What the time of some tasks follows from. Rates are in runs for each second.
#[derive(Debug, Clone, Copy)]
pub struct Figures {
    pub tasks: f64,
    /// The seconds of one run on this device, by the clock.
    pub each: f64,
    /// The rate of this device, also if it only checks.
    pub here: f64,
    pub takes_part: bool,
    /// The rate of the members of its fleet, and of trusted workers.
    pub members: f64,
    pub strangers: f64,
    pub checks: Checks,
    pub line: Line,
}

impl Figures {
    /// The seconds on this device alone.
    pub fn alone(self) -> f64 {
        self.each.max(self.tasks / self.here)
    }

    /// The seconds on this device and its fleet.
    pub fn in_fleet(self) -> f64 {
        Self {
            strangers: 0.0,
            ..self
        }
        .in_mesh()
    }

    /// The seconds on all devices.
    pub fn in_mesh(self) -> f64 {
        let own = if self.takes_part { self.here } else { 0.0 };
        let begun = own * self.line.delay;
        if begun >= self.tasks {
            return self.alone();
        }
        let results = self.results_of_strangers();
        // Checks on this device take the place of its own tasks.
        let checking = own.min(results * self.checks.here);
        let rate = own - checking + self.members.min(self.line.runs) + results;
        let time = self.line.delay + (self.tasks - begun) / rate;
        // Devices idle during the last tasks, and a result's checks come after it.
        let rounds = if results > 0.0 { 2.0 } else { 1.0 };
        (time + rounds * self.each).min(time.max(self.alone()))
    }

    /// The number of runs for which strangers are paid.
    pub fn paid_runs(self) -> f64 {
        let working = (self.in_mesh() - self.line.delay).max(0.0);
        let results = self.tasks.min(working * self.results_of_strangers());
        results * (1.0 + self.checks.by_workers)
    }

    /// What would keep even the best strangers from ending these tasks sooner.
    pub fn bottleneck(self) -> Option<Bottleneck> {
        let gains = |line| {
            // They do all tasks at once, and in no time.
            let best = Self {
                strangers: self.tasks * self.here,
                each: 0.0,
                line,
                ..self
            };
            best.in_mesh() < (1.0 - GAIN_MIN) * best.in_fleet()
        };
        let better = Line {
            delay: self.line.delay / LINE_MARGIN,
            runs: self.line.runs * LINE_MARGIN,
        };
        if !gains(Line::FAST) {
            Some(Bottleneck::Checks)
        } else if !gains(better) {
            Some(Bottleneck::Line)
        } else {
            None
        }
    }

    /// Their results in a second. These are final no faster than this device checks them.
    fn results_of_strangers(self) -> f64 {
        let runs = self.strangers.min(self.line.runs);
        (runs / (1.0 + self.checks.by_workers)).min(self.here / self.checks.here)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 1,200 short tasks. Strangers are eight times as fast as this device.
    fn job(by_workers: f64, here: f64) -> Figures {
        Figures {
            tasks: 1_200.0,
            each: 0.0,
            here: 2.0,
            takes_part: true,
            members: 0.0,
            strangers: 16.0,
            checks: Checks { by_workers, here },
            line: Line::FAST,
        }
    }

    #[test]
    fn each_group_of_devices_shortens_the_job() {
        let shared = Figures {
            members: 2.0,
            ..job(1.0, 0.0)
        };
        let times = [shared.alone(), shared.in_fleet(), shared.in_mesh()];
        assert_eq!(times, [600.0, 300.0, 100.0]);
        assert_eq!(shared.paid_runs(), 1_600.0);
    }

    #[test]
    fn a_room_is_no_faster_than_this_device_audits_it() {
        assert_eq!(job(0.0, 0.4).in_mesh(), 240.0);
        assert_eq!(job(0.0, 0.4).bottleneck(), None);
        assert_eq!(job(0.0, 1.0).bottleneck(), Some(Bottleneck::Checks));
    }

    #[test]
    fn a_job_that_is_confirmed_here_takes_as_long_as_here_alone() {
        let confirmed = Figures {
            takes_part: false,
            ..job(0.0, 1.0)
        };
        assert_eq!(confirmed.in_mesh(), 600.0);
        assert_eq!(confirmed.paid_runs(), 1_200.0);
    }

    #[test]
    fn workers_wait_for_the_files_and_for_each_input() {
        for (delay, runs, seconds, bottleneck) in [
            (150.0, f64::INFINITY, 200.0, None),
            (0.0, 1.0, 400.0, None),
            (1_000.0, 1.0, 600.0, Some(Bottleneck::Line)),
        ] {
            let slow = Figures {
                line: Line { delay, runs },
                ..job(0.0, 0.0)
            };
            assert_eq!((slow.in_mesh(), slow.bottleneck()), (seconds, bottleneck));
        }
    }
}
