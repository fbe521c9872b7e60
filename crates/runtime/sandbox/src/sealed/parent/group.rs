//! The executors of one priority: a queue of tasks, a thread for each runner, and one more that has
//! programs compiled.

use super::cores::Cores;
use super::launch::Launch;
use super::program_store::ProgramStore;
use super::queue::Shared;
use super::task_clock::TaskClock;
use super::tree_files::TreeFiles;
use super::waker::Waker;
use crate::cache::DiskCache;
use crate::deadline::{PauseFlag, StopFlag};
use crate::executor::{Loader, OutputStore, Submission, Ticket};
use crate::sealed::{SealedConfig, SealedError};
use pocketmesh_types::limits::WASM_MEMORY_BYTES_MAX;
use std::sync::Arc;
use std::thread::JoinHandle;

/// Executors that share a queue and a priority.
///
/// A process without privileges cannot raise its priority again, so each group has processes of its
/// own. No group ever waits for another one, whatever that runs or compiles.
pub(in crate::sealed) struct Group {
    shared: Arc<Shared>,
    wake: Arc<dyn Fn() + Send + Sync>,
    threads: Vec<JoinHandle<()>>,
}

impl Group {
    /// Starts the threads. They start processes with the priority of `launch`.
    pub(in crate::sealed) fn start(
        config: &SealedConfig,
        launch: Launch,
        disk: Option<Arc<DiskCache>>,
        trees: Arc<TreeFiles>,
        cores: &Arc<Cores>,
        loader: Loader,
        outputs: Option<OutputStore>,
    ) -> Result<Self, SealedError> {
        let executors = config.executors.get();
        let wakers = (0..=executors)
            .map(|_| Waker::new())
            .collect::<Result<_, _>>()
            .map_err(SealedError::Thread)?;
        let priority = launch.priority;
        let programs = ProgramStore::new(launch, config, disk);
        let shared = Arc::new(Shared::new(
            programs,
            trees,
            loader,
            outputs,
            wakers,
            config.queue,
            config.memory.min(WASM_MEMORY_BYTES_MAX),
        ));
        // A ticket may outlive the executor.
        let woken = Arc::downgrade(&shared);
        let wake = Arc::new(move || woken.upgrade().iter().for_each(|shared| shared.on_flag()));
        let mut group = Self {
            shared,
            wake,
            threads: Vec::with_capacity(executors + 1),
        };
        let idle_time = config.idle_time;
        for number in 0..executors {
            let shared = Arc::clone(&group.shared);
            let cores = Arc::clone(cores);
            group.spawn(format!("executor-{number}"), move || {
                super::drive_runner(&shared, &cores, priority, number, idle_time)
            })?;
        }
        let shared = Arc::clone(&group.shared);
        group.spawn("compiler".into(), move || super::compile_programs(&shared))?;
        Ok(group)
    }

    fn spawn(
        &mut self,
        name: String,
        body: impl FnOnce() + Send + 'static,
    ) -> Result<(), SealedError> {
        let thread = std::thread::Builder::new()
            .name(name)
            .spawn(body)
            .map_err(SealedError::Thread)?;
        self.threads.push(thread);
        Ok(())
    }

    pub(in crate::sealed) fn shared(&self) -> &Shared {
        &self.shared
    }

    pub(in crate::sealed) fn submit(
        &self,
        submission: Submission,
    ) -> Result<Ticket, Box<Submission>> {
        let stop = StopFlag::default();
        let pause = PauseFlag::default();
        let clock = TaskClock::default();
        self.shared
            .submit(submission, stop.clone(), pause.clone(), clock.clone())?;
        let received = Arc::new(move || clock.received());
        Ok(Ticket::new(stop, pause, Arc::clone(&self.wake), received))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.shared.close();
        let me = std::thread::current().id();
        for thread in self.threads.drain(..) {
            // The last handle may be dropped by a callback on one of these threads. That thread
            // cannot join itself.
            if thread.thread().id() != me {
                drop(thread.join());
            }
        }
    }
}
