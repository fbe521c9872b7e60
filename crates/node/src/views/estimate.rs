//! Estimates how long a job takes on this device, in its fleet and on the mesh. specs/jobs.md §12.
//!
//! The estimate is for the job's owner, and decides nothing. It follows from the first tasks of the
//! same job, because others may burn far more or less fuel, even with the same program.

use crate::{blobs::flows::Flows, clock::wall};
use pocketmesh_api::Estimate;
use pocketmesh_protocol::{compute::jobs::view::JobView, reputation::Windows};
use pocketmesh_types::{Instant, Regime};
use std::time::Duration;

/// A younger job gets no estimate: few of its tasks have ended, and it is not known yet whether it
/// needs the help of strangers. Guess.
const AGE_MIN: Duration = Duration::from_secs(1);

/// How long a job takes. `None` while that is unknown, and when the job has ended. `cores` are
/// those that the owner allows for own jobs.
pub fn estimate(view: JobView<'_>, now: Instant, cores: u16, flows: &Flows) -> Option<Estimate> {
    let is_young = wall() < view.submitted_at() + AGE_MIN;
    // The first auction decides who works for the job.
    let is_first_auction = view.is_offered() && view.auctioned().is_empty();
    if !view.is_running() || is_young || is_first_auction {
        return None;
    }
    let runs = view.own_runs();
    let usual = runs.usual().map(|usual| usual.as_secs_f64());
    let task = usual
        .or_else(|| usual_elsewhere(view, now, flows))?
        .max(1e-6);
    let tasks = f64::from(view.spec().tasks);
    let cores = match view.own_slots() {
        0 => cores.max(1),
        slots => slots,
    };
    // Both are too short. The first ignores the other programs on this device, and the second
    // counts running tasks as done.
    let ideal = task * tasks / f64::from(cores);
    let paced = runs.effort(now).seconds_per_task() * tasks;
    let takes_part = view.takes_part();
    let figures = Figures {
        tasks,
        task,
        here: if takes_part { ideal.max(paced) } else { ideal },
        cores: cores.into(),
        takes_part,
        members: slots(view, true),
        strangers: slots(view, false),
        checks: checks_of(view),
    };
    let estimate = figures.estimate();
    // For short tasks, most of the time goes into fetching and compiling the program.
    let age_ms = wall().0.saturating_sub(view.submitted_at().0);
    Some(Estimate {
        runs: runs.timed(),
        mesh_ms: estimate.mesh_ms.map(|millis| millis.max(age_ms)),
        ..estimate
    })
}

/// The further runs that each result of a stranger needs, on average.
#[derive(Debug, Clone, Copy)]
struct Checks {
    by_strangers: f64,
    here: f64,
}

fn checks_of(view: JobView<'_>) -> Checks {
    let plan = view.plan();
    let seen = Windows::default();
    let (by_strangers, here) = match (plan.target(), plan.regime()) {
        (None, _) | (_, Regime::Unknown) => (view.seats() as f64 - 1.0, 0.0),
        (_, Regime::Small) => (0.0, 1.0),
        (_, Regime::Middle) => {
            let rate = plan.rate(seen, view.level(), plan.census());
            (rate.by_workers(), rate.by_requester())
        }
        // Most of its audits take far less than a run.
        (_, Regime::Big) if view.spec().check.is_some() => (0.0, 0.0),
        (Some(target), Regime::Big) => {
            let workers = plan.census().workers;
            let results = plan.window(workers as u32).usual;
            let sample = plan.sample(seen, workers, results, target);
            let share = f64::from(sample.count) / f64::from(results);
            if sample.is_own {
                (0.0, share)
            } else {
                (share, 0.0)
            }
        }
    };
    Checks { by_strangers, here }
}

/// The number of tasks that members of the fleet, or strangers, run at once.
fn slots(view: JobView<'_>, are_members: bool) -> f64 {
    let live = view.live().map(|(_, granted)| granted);
    let working = live.filter(|granted| !granted.is_leaving());
    working
        .filter(|granted| granted.is_member() == are_members)
        .map(|granted| f64::from(granted.slots()))
        .sum()
}

/// The seconds that others need for a task on one core, as their pace suggests. `None` before they
/// have finished one.
fn usual_elsewhere(view: JobView<'_>, now: Instant, flows: &Flows) -> Option<f64> {
    // The wait for the files is no work. The pace counts from when the last of them has left.
    let sent = flows
        .of(&view.id())
        .filter(|job| job.files.activity.bytes() > 0);
    let working_for = sent.map_or(Duration::MAX, |job| job.files.activity.idle());
    let mut spent = 0.0;
    let mut begun = 0;
    let mut done = 0;
    for (_, granted) in view.live() {
        spent += granted.age(now).min(working_for).as_secs_f64() * f64::from(granted.slots());
        begun += granted.begun();
        done += granted.service().done;
    }
    (done > 0).then(|| spent / begun as f64)
}

/// What an estimate follows from. Times are in seconds.
#[derive(Debug, Clone, Copy)]
struct Figures {
    tasks: f64,
    /// The processor time of one task.
    task: f64,
    /// The time that this device alone needs for all tasks.
    here: f64,
    cores: f64,
    takes_part: bool,
    /// The tasks that members of the fleet run at once.
    members: f64,
    /// The tasks that strangers run at once.
    strangers: f64,
    checks: Checks,
}

impl Figures {
    fn estimate(self) -> Estimate {
        // Other cores are expected to be as slow by the clock as those of this device.
        let each = self.here * self.cores / self.tasks;
        // These are runs or results per second.
        let alone = self.tasks / self.here;
        let own = if self.takes_part { alone } else { 0.0 };
        let fleet = own + self.members / each;
        let paid_runs = 1.0 + self.checks.by_strangers;
        // The results of strangers are final no faster than this device checks them, and that
        // takes the place of its own tasks.
        let strangers = (self.strangers / (each * paid_runs)).min(alone / self.checks.here);
        let checking = own.min(strangers * self.checks.here);
        let all = self.tasks / (fleet - checking + strangers);
        // However many workers there are, a task and its checks run one after the other.
        let mesh = all.max((2.0 * each).min(self.here));
        let has_strangers = self.strangers > 0.0;
        let for_pay = all * strangers * paid_runs * self.task;
        Estimate {
            task_us: (self.task * 1e6).round() as u64,
            runs: 0,
            here_ms: millis(self.here),
            fleet_ms: (self.members > 0.0).then(|| millis(self.tasks / fleet)),
            mesh_ms: has_strangers.then(|| millis(mesh)),
            strangers_ms: if has_strangers { millis(for_pay) } else { 0 },
        }
    }
}

fn millis(seconds: f64) -> u64 {
    (seconds * 1e3).round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 1,200 tasks of a second each, on two cores.
    const ALONE: Figures = Figures {
        tasks: 1_200.0,
        task: 1.0,
        here: 600.0,
        cores: 2.0,
        takes_part: true,
        members: 0.0,
        strangers: 0.0,
        checks: checks(0.0, 0.0),
    };

    const fn checks(by_strangers: f64, here: f64) -> Checks {
        Checks { by_strangers, here }
    }

    #[test]
    fn tasks_that_take_longer_than_their_processor_time_do_so_elsewhere_too() {
        let slow = Figures {
            task: 0.02,
            strangers: 2.0,
            ..ALONE
        };
        assert_eq!(slow.estimate().mesh_ms, Some(300_000));
    }

    #[test]
    fn a_room_is_no_faster_than_this_device_audits_it() {
        let room = Figures {
            strangers: 200.0,
            checks: checks(0.0, 0.4),
            ..ALONE
        };
        assert_eq!(room.estimate().mesh_ms, Some(240_000));
    }

    #[test]
    fn a_job_without_helpers_takes_the_time_of_this_device() {
        let estimate = ALONE.estimate();
        assert_eq!((estimate.task_us, estimate.here_ms), (1_000_000, 600_000));
        assert_eq!((estimate.fleet_ms, estimate.mesh_ms), (None, None));
        assert_eq!(estimate.strangers_ms, 0);
    }

    #[test]
    fn each_group_of_devices_shortens_the_job() {
        let shared = Figures {
            members: 2.0,
            strangers: 16.0,
            checks: checks(1.0, 0.0),
            ..ALONE
        };
        let estimate = shared.estimate();
        assert_eq!(estimate.fleet_ms, Some(300_000));
        assert_eq!(estimate.mesh_ms, Some(100_000), "12 results a second");
        assert_eq!(estimate.strangers_ms, 1_600_000, "16 cores for 100 s");
    }

    #[test]
    fn a_job_that_is_confirmed_here_takes_at_least_as_long_as_here_alone() {
        let confirmed = Figures {
            takes_part: false,
            strangers: 10.0,
            checks: checks(0.0, 1.0),
            ..ALONE
        };
        let estimate = confirmed.estimate();
        assert_eq!(estimate.mesh_ms, Some(600_000));
        assert_eq!(estimate.strangers_ms, 1_200_000);
    }
}
