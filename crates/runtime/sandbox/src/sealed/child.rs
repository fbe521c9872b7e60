//! The child process: gives up its rights, then serves requests until the parent closes the pipe.
//!
//! It has no async runtime, no logger and no files. Bytes arrive on standard input and leave on
//! standard output. Everything that must be allocated in advance (the engine, its pool, threads) is
//! created before the seals are applied, because it cannot be created afterwards.

mod compiler;
mod inbox;
mod outbox;
mod progress;
mod runner;
mod threads;

use super::answer::{self, Ready};
use super::frame::{Head, Outgoing};
use super::request::{Request, Role, Start};
use super::seal::{self, Seal};
use crate::engine::{Config, Deadline, Engine};
use crate::executor::Priority;
use crate::platform::has_address_space_for;
use crate::profile::{Backend, WASM_STACK_BYTES};
use outbox::Outbox;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;

/// Stack of the worker thread: the program's, the host's, and room for the compiler.
const STACK_BYTES: usize = WASM_STACK_BYTES + (7 << 20);

/// The whole `main` of an executor process. Call it before anything else, because it closes every
/// descriptor from 3 on.
///
/// It reads the requests of a [`Sealed`](super::Sealed) from standard input, and answers on
/// standard output.
pub fn executor_main() -> ExitCode {
    match serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // The parent logs what is written here.
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}

/// Permanently restricts this process as if it were a runner. Tests use this to see from inside
/// what is refused.
///
/// Call it before anything else, like [`executor_main`]. `memory` is the number of bytes that may
/// be written to. Without `filtered`, all system calls remain allowed, which shows what the other
/// seals achieve.
pub fn seal_process(memory: u64, filtered: bool) -> Seal {
    let mut seal = seal::detach();
    let role = Role::Runner;
    let backend = Backend::Cranelift;
    let parent = std::os::unix::process::parent_id();
    let start = Start {
        role,
        backend,
        scarce_address_space: false,
        parent,
        data_bytes: memory,
        cpu_s: 0,
        priority: Priority::Idle,
        threads: 1,
    };
    seal::restrict(&mut seal, &start);
    if filtered {
        seal::filter_system_calls(&mut seal);
    }
    seal
}

fn serve() -> io::Result<()> {
    let mut seal = seal::detach();
    let Some(Request::Start(start)) = Request::read(&mut io::stdin().lock())? else {
        return Err(io::Error::other(
            "an executor is started by the daemon and does nothing by itself",
        ));
    };
    if !is_child_of(start.parent) {
        return Ok(());
    }
    let engine = Engine::new(&config(&start)).map_err(io::Error::other)?;
    // A container's limit is in files, which cannot be read after the next step.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    seal::restrict(&mut seal, &start);
    match start.role {
        Role::Runner => {
            #[cfg(all(target_os = "linux", target_env = "gnu"))]
            keep_buffers();
            // Threads inherit the restrictions so far.
            let engine = engine.with_threads(start.threads.into(), threads::allowed);
            work_sealed(seal, &engine, runner::serve)
        }
        Role::Compiler => {
            compiler::start_threads(&engine, cores, start.data_bytes)?;
            work_sealed(seal, &engine, compiler::serve)
        }
    }
}

/// Lets the allocator keep the buffers of one task's input and output for the next task. Fresh
/// pages cost more than copying the bytes. A runner that is idle ends, and so returns them.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "the standard library has no call for it")]
fn keep_buffers() {
    const BUFFER_BYTES_MAX: libc::c_int = 16 << 20;
    // SAFETY: these only tune the allocator, and no other thread runs yet.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, BUFFER_BYTES_MAX);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 2 * BUFFER_BYTES_MAX);
    }
}

fn is_child_of(parent: u32) -> bool {
    cfg!(not(target_os = "linux")) || std::os::unix::process::parent_id() == parent
}

fn config(start: &Start) -> Config {
    Config {
        cache_dir: None,
        backend: start.backend,
        // Both roles use the same settings, so that a runner accepts what a compiler produces.
        pooling: !start.scarce_address_space && cfg!(target_pointer_width = "64"),
        slots: 1,
        deadline: Deadline::Outside,
        scarce_address_space: start.scarce_address_space && !has_address_space_for(1),
        ..Config::default()
    }
}

/// Starts the threads, filters system calls, reports readiness, and runs `work` on a thread of its
/// own. That thread has the same stack size on every machine.
fn work_sealed(
    mut seal: Seal,
    engine: &Engine,
    work: fn(&Engine, &Arc<Outbox>) -> io::Result<()>,
) -> io::Result<()> {
    let outbox = Arc::new(Outbox::default());
    // The filter refuses calls that a starting thread makes, so both threads must run before it.
    let (started, all_started) = sync_channel(2);
    let (release, released) = sync_channel(1);
    std::thread::scope(|scope| {
        let outbox = &outbox;
        let worker_started = started.clone();
        let flush = move || {
            started
                .send(())
                .map(|()| outbox.flush_in_time())
                .unwrap_or_default()
        };
        std::thread::Builder::new()
            .name("flush".into())
            .spawn_scoped(scope, flush)?;
        let worker = std::thread::Builder::new()
            .name("work".into())
            .stack_size(STACK_BYTES);
        let worker = worker.spawn_scoped(scope, move || {
            let is_released = worker_started.send(()).is_ok() && released.recv().is_ok();
            let done = if is_released {
                work(engine, outbox)
            } else {
                Ok(())
            };
            outbox.close();
            done
        })?;
        for _ in 0..2 {
            all_started.recv().map_err(io::Error::other)?;
        }
        seal::filter_system_calls(&mut seal);
        let ready = Ready {
            fingerprint: engine.fingerprint(),
            profile: engine.profile(),
            seal,
        };
        let ready = answer::encode_ready(&ready);
        let sent = outbox.send(|to| push(to, answer::kind::READY, &ready, &[]), true);
        // If the parent has not received the answer, the worker must not start.
        let is_released = sent.map(|()| release.send(()));
        drop(release);
        is_released?.map_err(io::Error::other)?;
        worker
            .join()
            .unwrap_or_else(|_| Err(io::Error::other("the executor panicked")))
    })
}

/// Appends an answer that is always small enough for a frame. Returns the bulk if it is large.
fn push<'a>(to: &mut Outgoing, kind: u8, head: &Head, bulk: &'a [u8]) -> Vec<&'a [u8]> {
    let pushed = to.push_parts(kind, head, [bulk].into_iter());
    pushed.expect("reasons and code are far smaller than the largest frame")
}
