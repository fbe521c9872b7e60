//! One execution: from a fresh store to the outcome.

mod preparation;

pub(crate) use preparation::Snapshots;

use crate::contents::Contents;
use crate::deadline::{StopFlag, Watchdog, is_time_up};
use crate::engine::LoadError;
use crate::program::{Program, ProgramError};
use crate::snapshot::Snapshot;
use crate::task::{Ended, Failure, Task};
use crate::trap;
use crate::wasi::Means;
use crate::wasi::{self, Host, Unfit};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{Exit, Fuel};
use std::time::{Duration, Instant};
use wasmtime::{
    AsContextMut, Instance, Store, ThrownException, Trap, UnknownImportError, UpdateDeadline,
};

/// How far the engine's epoch may advance before a task checks its deadline again.
const EPOCHS_BETWEEN_CHECKS: u64 = 1;

/// How a task ends whose program has succeeded without the right files, as a native one does.
const FLAWED: Exit = Exit::Code(125);

/// Why a host function ended the program instead of returning to it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Termination {
    #[error("exit code {0}")]
    Exit(i32),
    #[error("output limit")]
    OutputLimit,
    #[error("time limit")]
    WallClock,
    #[error("stopped")]
    Stopped,
    /// The program starts with larger memories and tables than the task may have.
    #[error("memory limit")]
    Memory {
        /// Bytes that it starts with, at least.
        needs: u64,
        /// The task's memory limit, in bytes.
        allowed: u64,
    },
    #[error("{0}")]
    Host(String),
}

/// One task on this thread. If it has to run the warm-up first, both share the time limit.
pub(crate) struct Run<'a> {
    program: &'a Program,
    files: &'a Contents,
    watchdog: Option<&'a Watchdog>,
    stop: &'a StopFlag,
    means: &'a Means,
    begun: Instant,
    /// The thread's processor time at the beginning.
    started: Duration,
}

impl<'a> Run<'a> {
    pub(crate) fn begin(
        program: &'a Program,
        files: &'a Contents,
        watchdog: Option<&'a Watchdog>,
        stop: &'a StopFlag,
        means: &'a Means,
    ) -> Self {
        Self {
            program,
            files,
            watchdog,
            stop,
            means,
            begun: Instant::now(),
            started: processor_time(),
        }
    }

    /// Runs `task` to its end.
    pub(crate) fn task(&self, task: Task, snapshots: &Snapshots) -> Result<Ended, Failure> {
        let crew = self
            .means
            .crew
            .as_ref()
            .filter(|_| self.program.needs().kernels);
        let helped = || crew.map_or(Duration::ZERO, |crew| crew.busy());
        let helped_before = helped();
        let prepared = self
            .program
            .has_warm_up()
            .then(|| self.prepare(&task, snapshots));
        let mut ended = match prepared.transpose() {
            Ok(snapshot) => self.start(task, snapshot.as_ref())?,
            Err(result) => (*result)?,
        };
        ended.took += helped() - helped_before;
        Ok(ended)
    }

    fn start(&self, task: Task, snapshot: Option<&Snapshot>) -> Result<Ended, Failure> {
        let limits = task.limits;
        let mut store = self.store(task, snapshot.map_or(limits.fuel, Snapshot::fuel_left))?;
        let result = self.call(&mut store, &limits, |store, instance| {
            if let Some(snapshot) = snapshot {
                snapshot.restore(store, instance, self.files)?;
            }
            instance
                .get_typed_func::<(), ()>(&mut *store, "_start")?
                .call(store, ())
        })?;
        finish(store, result, &limits, self.started)
    }

    fn store(&self, task: Task, fuel: Fuel) -> Result<Store<Host>, Failure> {
        let limits = task.limits;
        let mut host = Host::new(task, self.files, self.program.needs().memory)?;
        host.kernels = self.program.needs().kernels.then(|| self.means.clone());
        check_memory(self.program, &limits, host.limiter().left())?;
        let mut store = Store::new(self.program.ready().module().engine(), host);
        store.limiter(|host| host.limiter());
        store.set_fuel(fuel.0).map_err(host_fault)?;
        Ok(store)
    }

    /// Calls `body` with a fresh instance, under the time limit. The inner result says how the
    /// program ended.
    fn call<T>(
        &self,
        store: &mut Store<Host>,
        limits: &TaskLimits,
        body: impl FnOnce(&mut Store<Host>, Instance) -> wasmtime::Result<T>,
    ) -> Result<wasmtime::Result<T>, Failure> {
        let Self { begun, started, .. } = *self;
        let time_limit = Duration::from_millis(limits.wall_ms);
        let first_check = begun.checked_add(time_limit);
        let _watched = self
            .watchdog
            .zip(first_check)
            .map(|(watchdog, first_check)| {
                // Set the epoch deadline first, or a wake-up of the watchdog could be missed.
                store.set_epoch_deadline(EPOCHS_BETWEEN_CHECKS);
                let limit = TimeLimit {
                    span: time_limit,
                    begun,
                    started,
                    stop: self.stop.clone(),
                };
                store.data_mut().time_limit = Some(limit.clone());
                // The engine calls this on the thread of the task, whose processor time it reads.
                store.epoch_deadline_callback(move |_| match limit.end() {
                    Some(end) => Err(end.into()),
                    None => Ok(UpdateDeadline::Continue(EPOCHS_BETWEEN_CHECKS)),
                });
                watchdog.watch(first_check)
            });
        if self.stop.is_raised() {
            return Err(Failure::Stopped);
        }
        let store = UnmapOnDrop(store);
        let result =
            instantiate(self.program, store.0).and_then(|instance| body(store.0, instance));
        match store.0.data_mut().limiter().fault() {
            Some(fault) => Err(Failure::Host(fault)),
            None => Ok(result),
        }
    }
}

/// Keeps one task's files out of the next one's memory, even after a panic.
struct UnmapOnDrop<'a>(&'a mut Store<Host>);

impl Drop for UnmapOnDrop<'_> {
    fn drop(&mut self) {
        Host::unmap(self.0);
    }
}

/// Collects what a program has left at its end.
fn finish(
    mut store: Store<Host>,
    result: wasmtime::Result<()>,
    limits: &TaskLimits,
    started: Duration,
) -> Result<Ended, Failure> {
    let limit = limits.fuel;
    let trap_line = result.as_ref().err().and_then(trap::describe);
    let exit = classify(result)?;
    // Memory that was granted since the last call into the host has not been charged yet.
    let exit = if wasi::charge(store.as_context_mut(), 0).is_ok() {
        exit
    } else {
        Exit::OutOfFuel
    };
    let left = store.get_fuel().map_err(host_fault)?;
    // Fuel is charged for a whole basic block at its start, so a program can end slightly beyond
    // its limit. The outcome says exactly the limit, on every backend.
    let fuel = if exit == Exit::OutOfFuel {
        limit
    } else {
        Fuel(limit.0.saturating_sub(left))
    };
    let (mut written, fit) = store.into_data().into_written(exit);
    let (exit, last_line) = match fit {
        Ok(()) => (exit, trap_line.filter(|_| exit == Exit::Trap)),
        Err(Unfit::TooLarge) => (Exit::OutputLimit, None),
        Err(Unfit::Flawed(flaw)) => (FLAWED, Some(format!("pocketmesh: {flaw}\n"))),
    };
    let fuel = match last_line {
        Some(line) => {
            trap::append(&mut written, &line, limits.output);
            // A program can trap before fuel is counted, but no outcome has output without fuel.
            Fuel(fuel.0.max(1).min(limit.0))
        }
        None => fuel,
    };
    let ended = Ended {
        exit,
        fuel,
        written,
        took: processor_time().saturating_sub(started),
    };
    Ok(ended.limited_to(limits.output))
}

/// Processor time of this thread. Unlike the wall clock, it does not advance while other programs
/// use the processor.
#[cfg(unix)]
#[expect(unsafe_code, reason = "the standard library has no call for it")]
pub fn processor_time() -> Duration {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the system writes to `time` only.
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    Duration::new(
        time.tv_sec.unsigned_abs(),
        time.tv_nsec.unsigned_abs() as u32,
    )
}

/// The wall clock has to serve where the system offers no thread clock.
#[cfg(not(unix))]
pub fn processor_time() -> Duration {
    static FIRST: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
    FIRST.elapsed()
}

/// Checks that the program can start with the memory that its input files leave.
fn check_memory(program: &Program, limits: &TaskLimits, left: u64) -> Result<(), Failure> {
    let files = limits.memory - left;
    let allowed = limits.memory;
    let rest = TaskLimits {
        memory: left,
        ..*limits
    };
    program
        .check_limits(&rest)
        .map_err(|_| LoadError::Program(ProgramError::Files { files, allowed }).into())
}

/// Instantiates the module, which runs its start function if there is one.
fn instantiate(program: &Program, store: &mut Store<Host>) -> wasmtime::Result<Instance> {
    let instance = program.ready().instantiate(&mut *store).map_err(|error| {
        // If the start function ran, the error is a trap or comes from the host. Only otherwise can
        // a refused memory be the reason.
        let ran = error.is::<Trap>() || error.is::<Termination>() || is_other_trap(&error);
        store
            .data_mut()
            .limiter()
            .shortage()
            .filter(|_| !ran)
            .map_or(error, wasmtime::Error::from)
    })?;
    wasi::charge(store.as_context_mut(), 0)?;
    Ok(instance)
}

/// Ends a task from within its own thread.
#[derive(Clone)]
pub(crate) struct TimeLimit {
    span: Duration,
    begun: Instant,
    started: Duration,
    stop: StopFlag,
}

impl TimeLimit {
    /// Why the task must end now.
    pub(crate) fn end(&self) -> Option<Termination> {
        if self.stop.is_raised() {
            return Some(Termination::Stopped);
        }
        // Kernels ask often, and the wall clock is cheaper to read.
        let lasted = self.begun.elapsed();
        let received = || processor_time().saturating_sub(self.started);
        (lasted >= self.span && is_time_up(self.span, lasted, received()))
            .then_some(Termination::WallClock)
    }
}

/// Separates outcomes from failures. An end that is not known to be deterministic is a failure:
/// another peer may see a different one, so nothing may be claimed.
fn classify(result: wasmtime::Result<()>) -> Result<Exit, Failure> {
    let Err(error) = result else {
        return Ok(Exit::Code(0));
    };
    match error.downcast_ref::<Termination>() {
        Some(Termination::Exit(code)) => return Ok(Exit::Code(*code)),
        Some(Termination::OutputLimit) => return Ok(Exit::OutputLimit),
        Some(Termination::WallClock) => return Err(Failure::WallClock),
        Some(Termination::Stopped) => return Err(Failure::Stopped),
        Some(&Termination::Memory { needs, allowed }) => {
            return Err(LoadError::Program(ProgramError::Memory { needs, allowed }).into());
        }
        Some(Termination::Host(fault)) => return Err(Failure::Host(fault.clone())),
        None => {}
    }
    if is_other_trap(&error) {
        return Ok(Exit::Trap);
    }
    match error.downcast_ref::<Trap>() {
        Some(Trap::OutOfFuel) => Ok(Exit::OutOfFuel),
        Some(Trap::StackOverflow) => Err(Failure::StackExhausted),
        Some(trap) if is_deterministic(*trap) => Ok(Exit::Trap),
        _ => Err(host_fault(error)),
    }
}

/// Whether the program has thrown an exception that nothing catches, or called a function that the
/// host lacks. The engine has no [`Trap`] for these.
fn is_other_trap(error: &wasmtime::Error) -> bool {
    error.is::<ThrownException>() || error.is::<UnknownImportError>()
}

/// Whether every machine ends the program with this trap: the WebAssembly specification prescribes
/// it, or the memory limit leaves no room for an exception.
fn is_deterministic(trap: Trap) -> bool {
    matches!(
        trap,
        Trap::UnreachableCodeReached
            | Trap::MemoryOutOfBounds
            | Trap::TableOutOfBounds
            | Trap::IndirectCallToNull
            | Trap::BadSignature
            | Trap::IntegerOverflow
            | Trap::IntegerDivisionByZero
            | Trap::BadConversionToInteger
            | Trap::NullReference
            | Trap::AllocationTooLarge
    )
}

fn host_fault(error: wasmtime::Error) -> Failure {
    Failure::Host(format!("{error:#}"))
}
