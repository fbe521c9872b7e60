//! The one binary: the command line, the daemon, and the processes in which the daemon runs tasks.
//!
//! The daemon's work is in `pocketmesh-node`, and commands ask it through `pocketmesh-api`. But
//! commands do much themselves. They find and check a job's inputs, write its results, and start
//! local meshes. They also use `node` to write keys, settings and grants into the data folder.
//! Every failure is one line on standard error and one of six exit codes.
//!
//! A module imports only from the rows below its own. `tidy` reads the table, and checks that.
//!
//! | module | contents |
//! | --- | --- |
//! | `commands` | what each command does |
//! | `peers` | local meshes |
//! | `device` | how others reach this device |
//! | `system` | the start at boot, and copies of this process |
//! | `cli` | the arguments, their help, and errors in them |
//! | `services` | the one list of services |

mod cli;
mod commands;
mod device;
mod peers;
mod services;
mod system;

use cli::{Cli, Command, usage};
use pocketmesh_cli::outcome;
use pocketmesh_local::sandbox::EXECUTOR_COMMAND;
use pocketmesh_native::{INIT_COMMAND, init_main};
use pocketmesh_sandbox::platform::survive_forbidden_calls;
use std::process::ExitCode;
use tokio::runtime::Builder;

/// The allocator of musl asks the system for every large block, and writes to blocks of zeros that
/// may never be used.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // By default mimalloc makes a gibibyte writable at a time, and all of that would count towards
    // the memory limit of an executor. This must come before the first allocation.
    #[cfg(target_env = "musl")]
    mimalloc::option_set(mimalloc::sys::mi_option_arena_eager_commit, 0);
    // These seal themselves off at once, so they must start without threads, open files or a runtime.
    match std::env::args_os().nth(1) {
        Some(command) if command == EXECUTOR_COMMAND => {
            return pocketmesh_sandbox::sealed::executor_main();
        }
        Some(command) if command == INIT_COMMAND => {
            return init_main().unwrap_or_else(|error| outcome::Error::failed(error).report());
        }
        _ => {}
    }
    survive_forbidden_calls();
    services::register();
    let cli = match Cli::of_process() {
        Ok(cli) => cli,
        Err(error) => return usage::show(&error),
    };
    let mut builder = match cli.command {
        // It only talks to the daemon, and starting threads would take longer than a small job.
        Command::Run(_) => Builder::new_current_thread(),
        _ => {
            // Even on one core, a busy event loop must leave a thread to the network.
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            #[cfg(all(target_os = "linux", target_env = "gnu"))]
            system::allocator::limit_arenas(cores);
            let mut builder = Builder::new_multi_thread();
            builder.worker_threads(cores.max(2));
            builder
        }
    };
    let runtime = match builder.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return outcome::Error::failed(format!("cannot start: {error}")).report(),
    };
    let mut ended = runtime.block_on(commands::dispatch(cli));
    // In `trust ls`, only the command can tell that no member is called `ls`.
    if let Err(error) = &ended
        && let Some(parsed) = error.unknown_name.as_deref().and_then(Cli::with_verb)
    {
        match parsed {
            Ok(cli) => ended = runtime.block_on(commands::dispatch(cli)),
            Err(error) => return usage::show(&error),
        }
    }
    // A thread may still be blocked on standard input. It must not keep the process alive.
    runtime.shutdown_background();
    match ended {
        Ok(exit) => exit.into(),
        Err(error) => error.report(),
    }
}
