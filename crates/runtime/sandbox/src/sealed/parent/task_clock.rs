//! How much processor time a running task has received.
//!
//! The daemon reads the clock of the runner's process. So the runner need not cooperate, and cannot
//! lie about it.

use std::process::Child;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Counts the processor time of one process, with all of its threads.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProcessClock(libc::clockid_t);

impl ProcessClock {
    /// The clock of a child. `None` if the system has none.
    #[cfg(target_os = "linux")]
    #[expect(unsafe_code, reason = "no crate offers a safe call for it")]
    pub(super) fn of(child: &Child) -> Option<Self> {
        let process = libc::pid_t::try_from(child.id()).ok()?;
        let mut clock: libc::clockid_t = 0;
        // SAFETY: the system writes to `clock` only.
        let error = unsafe { libc::clock_getcpuclockid(process, &raw mut clock) };
        (error == 0).then_some(Self(clock))
    }

    #[cfg(not(target_os = "linux"))]
    pub(super) fn of(_: &Child) -> Option<Self> {
        None
    }

    /// The processor time so far. `None` once the process is gone.
    #[expect(unsafe_code, reason = "no crate offers a safe call for it")]
    pub(super) fn read(self) -> Option<Duration> {
        let mut time = libc::timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        // SAFETY: the system writes to `time` only.
        let error = unsafe { libc::clock_gettime(self.0, &raw mut time) };
        let time = Duration::new(
            time.tv_sec.unsigned_abs(),
            time.tv_nsec.unsigned_abs() as u32,
        );
        (error == 0).then_some(time)
    }
}

/// Counts the processor time of one task. Clones share the count: a runner thread starts and stops
/// it, and the task's [`Ticket`](crate::Ticket) reads it.
#[derive(Debug, Clone, Default)]
pub(in crate::sealed) struct TaskClock(Arc<Mutex<Option<Started>>>);

/// A process, and its processor time when the task began in it.
#[derive(Debug, Clone, Copy)]
struct Started {
    process: ProcessClock,
    at: Duration,
}

impl TaskClock {
    /// The task begins now, in the process with this clock.
    pub(super) fn start(&self, process: Option<ProcessClock>) {
        let started = process.and_then(|process| {
            let at = process.read()?;
            Some(Started { process, at })
        });
        *self.lock() = started;
    }

    /// The task has ended, or its process is about to. The system may give the number of an ended
    /// process to another one.
    pub(super) fn stop(&self) {
        *self.lock() = None;
    }

    /// The processor time that the task has received. `None` if it is not in a process, or the
    /// system does not say.
    pub(super) fn received(&self) -> Option<Duration> {
        let Started { process, at } = (*self.lock())?;
        Some(process.read()?.saturating_sub(at))
    }

    fn lock(&self) -> MutexGuard<'_, Option<Started>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
