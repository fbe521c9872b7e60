//! One execution: from a fresh store to the outcome.

use crate::deadline::{StopFlag, Watchdog, is_time_up};
use crate::engine::LoadError;
use crate::program::{Program, ProgramError};
use crate::task::{Contents, Executed, Failure, Task};
use crate::trap;
use crate::wasi::{self, Host};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{Exit, Fuel};
use std::time::{Duration, Instant};
use wasmtime::{AsContextMut, Store, ThrownException, Trap, UpdateDeadline};

/// How far the engine's epoch may advance before a task checks its deadline again.
const EPOCHS_BETWEEN_CHECKS: u64 = 1;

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

/// Runs `task` to its end on this thread.
pub(crate) fn run(
    program: &Program,
    task: Task,
    files: Contents,
    watchdog: Option<&Watchdog>,
    stop: &StopFlag,
) -> Result<Executed, Failure> {
    let limits = task.limits;
    let limit = limits.fuel;
    let time_limit = Duration::from_millis(limits.wall_ms);
    let begun = Instant::now();
    let started = processor_time();
    let mut host = Host::new(task, &files)?;
    check_memory(program, &limits, host.limiter().left())?;
    let mut store = Store::new(program.ready().module().engine(), host);
    store.limiter(|host| host.limiter());
    store.set_fuel(limit.0).map_err(host_fault)?;
    let first_check = begun.checked_add(time_limit);
    let watched = watchdog.zip(first_check).map(|(watchdog, first_check)| {
        // Set the epoch deadline before watching, or a wake-up of the watchdog could be missed.
        store.set_epoch_deadline(EPOCHS_BETWEEN_CHECKS);
        let stop = stop.clone();
        // The engine calls this on the thread of the task, whose processor time it reads.
        store.epoch_deadline_callback(move |_| {
            let received = processor_time().saturating_sub(started);
            check_time(is_time_up(time_limit, begun.elapsed(), received), &stop)
        });
        watchdog.watch(first_check)
    });
    if stop.is_raised() {
        return Err(Failure::Stopped);
    }
    let result = start(program, &mut store);
    drop(watched);
    if let Some(fault) = store.data_mut().limiter().fault() {
        return Err(Failure::Host(fault));
    }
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
    let (mut written, fits) = store.into_data().into_written();
    let exit = if fits { exit } else { Exit::OutputLimit };
    let fuel = match trap_line.filter(|_| exit == Exit::Trap) {
        Some(line) => {
            trap::append(&mut written, &line, limits.output);
            // A program can trap before fuel is counted, but no outcome has output without fuel.
            Fuel(fuel.0.max(1).min(limit.0))
        }
        None => fuel,
    };
    Ok(Executed::new(
        exit,
        fuel,
        written,
        limits.output,
        processor_time().saturating_sub(started),
    ))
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

/// Instantiates the module, which runs its start function if there is one, and calls `_start`.
fn start(program: &Program, store: &mut Store<Host>) -> wasmtime::Result<()> {
    let instance = program.ready().instantiate(&mut *store).map_err(|error| {
        // If the start function ran, the error is a trap or comes from the host. Only otherwise can
        // a refused memory be the reason.
        let ran = error.is::<Trap>() || error.is::<Termination>() || error.is::<ThrownException>();
        store
            .data_mut()
            .limiter()
            .shortage()
            .filter(|_| !ran)
            .map_or(error, wasmtime::Error::from)
    })?;
    wasi::charge(store.as_context_mut(), 0)?;
    instance
        .get_typed_func::<(), ()>(&mut *store, "_start")?
        .call(store, ())
}

fn check_time(is_up: bool, stop: &StopFlag) -> wasmtime::Result<UpdateDeadline> {
    if stop.is_raised() {
        Err(Termination::Stopped.into())
    } else if is_up {
        Err(Termination::WallClock.into())
    } else {
        Ok(UpdateDeadline::Continue(EPOCHS_BETWEEN_CHECKS))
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
    if error.is::<ThrownException>() {
        return Ok(Exit::Trap);
    }
    match error.downcast_ref::<Trap>() {
        Some(Trap::OutOfFuel) => Ok(Exit::OutOfFuel),
        Some(Trap::StackOverflow) => Err(Failure::StackExhausted),
        Some(trap) if is_deterministic(*trap) => Ok(Exit::Trap),
        _ => Err(host_fault(error)),
    }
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
