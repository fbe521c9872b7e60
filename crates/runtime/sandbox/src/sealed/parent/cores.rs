//! Lends idle cores to the kernels of running tasks. specs/protocol/kernels.md §5.
//!
//! A runner reads no message while it works, but must give a core back when the next task begins.
//! So it looks its number of threads up in a file of one byte. Each has its own, because it could
//! write there.

use crate::Priority;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

/// Divides the cores evenly among the runners that work, of both priorities.
pub(in crate::sealed) struct Cores(Mutex<State>);

struct State {
    /// For each priority.
    allowed: [usize; 2],
    /// Whether idle work gets only a share of each core.
    is_throttled: bool,
    working: usize,
    /// The working runners that hold a program with kernels.
    borrowers: Vec<(Priority, Arc<Threads>)>,
}

/// The file of one runner, and what it says.
pub(super) struct Threads(File, AtomicU8);

/// Counts a runner as working until it is dropped.
pub(super) struct Working<'a>(&'a Cores, Option<Arc<Threads>>);

impl Cores {
    pub(in crate::sealed) fn new(cores: usize) -> Self {
        Self(Mutex::new(State {
            allowed: [cores; 2],
            is_throttled: false,
            working: 0,
            borrowers: Vec::new(),
        }))
    }

    pub(in crate::sealed) fn allow(&self, priority: Priority, cores: usize) {
        self.change(|state| state.allowed[priority as usize] = cores);
    }

    pub(in crate::sealed) fn throttle(&self, is_throttled: bool) {
        self.change(|state| state.is_throttled = is_throttled);
    }

    pub(super) fn work(&self, priority: Priority, threads: Option<Arc<Threads>>) -> Working<'_> {
        self.change(|state| {
            state.working += 1;
            state.borrowers.extend(Some(priority).zip(threads.clone()));
        });
        Working(self, threads)
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut state);
        for &(priority, ref threads) in &state.borrowers {
            threads.set(match priority {
                Priority::Idle if state.is_throttled => 1,
                _ => state.allowed[priority as usize] / state.working,
            });
        }
    }
}

impl Drop for Working<'_> {
    fn drop(&mut self) {
        self.0.change(|state| {
            state.working -= 1;
            if let Some(own) = &self.1 {
                state
                    .borrowers
                    .retain(|(_, other)| !Arc::ptr_eq(own, other));
            }
        });
    }
}

impl Threads {
    /// Also returns a descriptor for the runner.
    pub(super) fn new() -> io::Result<(Arc<Self>, File)> {
        let file = crate::cache::unnamed()?;
        file.write_all_at(&[1], 0)?;
        Ok((Arc::new(Self(file.try_clone()?, 1.into())), file))
    }

    fn set(&self, count: usize) {
        let count = u8::try_from(count.max(1)).unwrap_or(u8::MAX);
        if self.1.swap(count, Relaxed) != count {
            // The byte exists, so only a runner that ignores it anyway can make this fail.
            let _ = self.0.write_all_at(&[count], 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_gives_cores_back_to_other_tasks_and_to_the_owner() {
        let cores = Cores::new(8);
        let (threads, file) = Threads::new().unwrap();
        let told = || {
            let mut byte = [0];
            file.read_exact_at(&mut byte, 0).unwrap();
            byte[0]
        };
        let _first = cores.work(Priority::Idle, Some(threads));
        assert_eq!(told(), 8);
        let second = cores.work(Priority::Normal, None);
        assert_eq!(told(), 4);
        cores.allow(Priority::Idle, 3);
        assert_eq!(told(), 1);
        drop(second);
        assert_eq!(told(), 3);
        cores.throttle(true);
        assert_eq!(told(), 1);
    }
}
