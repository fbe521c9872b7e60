//! `daemon` and `stop`.

mod folder;
mod invitation;

pub use folder::Folder;

use crate::device::reach;
use crate::device::reach::OFFLINE;
use pocketmesh_api::status::{GET_STATUS, STOP_DAEMON};
use pocketmesh_cli::{
    args::Daemon,
    background::{self, note_if_private},
    context::Context,
    format::terminal::EscapedFields,
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
};
use pocketmesh_home::{Home, address};
use pocketmesh_io::spawn;
use pocketmesh_node::{LoopError, Options, Ready, RunError, WrapExecutor};
use pocketmesh_sandbox::sabotage::{Sabotage, Saboteur};
use pocketmesh_store::LogFile;
#[cfg(target_os = "linux")]
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use rustix::process::{Resource, Rlimit, setrlimit};
use serde_json::json;
use std::io::{IsTerminal, Read};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing_subscriber::{filter::Targets, fmt, layer::SubscriberExt, util::SubscriberInitExt};

/// Generous, because a stopping daemon closes its journal, perhaps on a slow disk.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// How often `stop` checks whether the daemon has stopped.
const STOP_POLL: Duration = Duration::from_millis(50);

/// The size at which the log begins a new file: some ten thousand lines.
const LOG_BYTES: u64 = 1 << 20;

/// Runs the daemon until it is stopped.
pub async fn run(context: &Context, args: Daemon) -> Outcome {
    args.listen
        .iter()
        .chain(&args.bootstrap)
        .try_for_each(|text| address::check(text))?;
    if args.detach {
        return detach(context, &args).await;
    }
    if args.background {
        leave_terminal();
    }
    let mut folder = Folder::open(context, args.network.as_deref()).await?;
    if args.private {
        folder.make_private(context)?;
    }
    // The peers of a testnet have new addresses at each start.
    let bootstrap = if args.until_stdin_ends {
        args.bootstrap
    } else {
        folder.remember(context, args.bootstrap)
    };
    note_if_private(context, &folder.home);
    log(context, &folder.home)?;
    protect_memory();
    let home = folder.home.clone().with_shared_cache();
    let wrap_executor = match args.sabotage {
        Some(kind) => Some(sabotage(&home, kind)?),
        None => None,
    };
    let mdns = home.config().mdns && !args.no_mdns;
    let options = Options {
        home,
        lock: folder.lock.clone(),
        listen: args.listen,
        bootstrap,
        mdns,
        dedicated: args.dedicated,
        wrap_executor,
        services: crate::services::declarations(),
    };
    wait::survive_file_size_limit().map_err(Error::failed)?;
    let interrupted = wait::interrupted().map_err(Error::failed)?;
    let abandoned = stdin_ended(args.until_stdin_ends)?;
    let stop = async {
        tokio::select! {
            () = interrupted => {}
            () = abandoned => {}
        }
    };
    let (tell_ready, ready) = tokio::sync::oneshot::channel();
    let on_ready = Box::new(|ready: &Ready| drop(tell_ready.send(ready.clone())));
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    spawn(crate::system::allocator::return_free_memory());
    // As a task, the event loop runs on the thread that has woken it. That saves a small job some
    // ten changes of threads, or a tenth of its time.
    let daemon = spawn(pocketmesh_node::run(options, on_ready, Box::pin(stop)));
    let started = ready
        .await
        .inspect(|ready| announce(context, &folder.home, ready))
        .is_ok();
    let ended = daemon
        .await
        .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
    // While the disk was full, the daemon's memory got ahead of its journal. A new process reads
    // the journal afresh.
    if let Err(RunError::Loop(LoopError::DiskHasRoom)) = ended {
        return Err(restart(context));
    }
    if !started {
        folder.remove_new(context);
    }
    // Some threads may still use the folder. The system releases the lock when this process has
    // ended, and `stop` and the next daemon wait for that.
    std::mem::forget(folder.lock);
    ended
        .map(|()| Exit::Complete)
        .map_err(|error| explain(context, &error))
}

/// Starts a daemon, and returns when it answers.
async fn detach(context: &Context, args: &Daemon) -> Outcome {
    background::start(context, args).await?;
    let status = context.client().call(GET_STATUS, ()).await?;
    let ready = Ready {
        peer: status.peer,
        addresses: status.addresses,
        socket: Home::socket_of(&context.dir),
        is_offline: status.rules.offline,
    };
    announce(context, &context.home()?, &ready);
    Ok(Exit::Complete)
}

/// Frees this daemon from the terminal of the command that has started it.
fn leave_terminal() {
    // This fails after a restart in place, when the session is already its own.
    let _ = rustix::process::setsid();
    std::panic::set_hook(Box::new(|panic| tracing::error!("{panic}")));
}

/// Adds a next step to the errors that name none.
fn explain(context: &Context, error: &RunError) -> Error {
    let failed = Error::failed(error);
    match error {
        RunError::Key(_) | RunError::Mesh(_) | RunError::Address(_) => failed,
        RunError::Network(_) => failed.advise("check --listen and `listen` in config.toml"),
        _ => failed.advise(format!(
            "check this machine with `{} doctor`",
            context.program
        )),
    }
}

/// Makes the daemon return wrong results, and says so.
fn sabotage(home: &Home, kind: Sabotage) -> Result<WrapExecutor, Error> {
    output::note(format!(
        "WARNING: this peer returns WRONG RESULTS on purpose (--sabotage {kind}): for tests only"
    ));
    let saboteur = Saboteur::new(kind, home.seed().map_err(Error::failed)?.peer());
    Ok(Box::new(move |executor, loader| {
        saboteur.wrap(executor, loader)
    }))
}

/// Protects the peer's key, which is in the daemon's memory: no core dumps, and no access for other
/// programs of this user.
fn protect_memory() {
    let nothing = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    let limited = setrlimit(Resource::Core, nothing);
    #[cfg(target_os = "linux")]
    let limited = limited.and_then(|()| set_dumpable_behavior(DumpableBehavior::NotDumpable));
    if let Err(error) = limited {
        tracing::warn!(%error, "could not protect the daemon's memory from other programs of this \
                                user");
    }
}

/// Replaces this process by a new daemon with the same arguments and process id, which reads its
/// data folder afresh. Returns only on failure.
fn restart(context: &Context) -> Error {
    context.note("the disk has space again: restarting the daemon");
    // The owner may have changed that setting since the start.
    let mut arguments = std::env::args_os().filter(|argument| argument != "--private");
    let name = arguments.next().unwrap_or_else(|| "pocketmesh".into());
    let started = pocketmesh_io::this_binary();
    let failed = started.map_or_else(
        |error| error,
        |binary| Command::new(binary).arg0(name).args(arguments).exec(),
    );
    Error::failed(format!(
        "the disk has space again, but the daemon failed to restart ({failed}): start it yourself"
    ))
}

/// Prints where the daemon can be reached, with a command that others can copy.
fn announce(context: &Context, home: &Home, ready: &Ready) {
    let shown = if context.json {
        let Ready {
            peer,
            addresses,
            socket,
            ..
        } = ready;
        output::json_line(&json!({ "peer": peer, "addresses": addresses, "socket": socket }))
    } else if ready.is_offline {
        output::page(format!("peer {}\n{OFFLINE}", ready.peer))
    } else {
        let join = match pocketmesh_home::mesh::pass_in(home.dir()) {
            Ok(None) => invitation::lines(home.config(), &ready.addresses),
            _ => Some(
                "the mesh is closed: others join with a string from `pocketmesh invite`".into(),
            ),
        };
        let listens = reach::addresses(context, &ready.addresses).join("\n  ");
        output::text(format!(
            "peer {}\nlistens on\n  {listens}\n{}",
            ready.peer,
            join.unwrap_or_default()
        ))
    };
    if let Err(error) = shown {
        tracing::debug!(
            error = error.message(),
            "could not print the daemon's addresses"
        );
    }
}

/// Logs to standard error and to the data folder: more with `-v`, or what `RUST_LOG` selects. By
/// default these are our own warnings, and one line for each event that matters to the owner.
/// Warnings of libraries are about their insides, and nobody could act on them.
fn log(context: &Context, home: &Home) -> Result<(), Error> {
    let level = match (context.quiet, context.verbose) {
        (true, _) => "error",
        (_, 0) => {
            "error,pocketmesh=warn,pocketmesh_node::views::owner_log=info,\
             pocketmesh_node::disk::retention=info,pocketmesh_node::compute::ahead=info,\
             pocketmesh_local::machine_code=info"
        }
        (_, 1) => "warn,pocketmesh=info,pocketmesh_node=info",
        (_, 2) => {
            "info,pocketmesh=debug,pocketmesh_node=debug,\
             pocketmesh_network=debug,pocketmesh_api=debug"
        }
        _ => "debug",
    };
    // `EnvFilter` would link Unicode tables, whose relocation slows the start of every command.
    let chosen = std::env::var("RUST_LOG").ok();
    let chosen: Option<Targets> = chosen.and_then(|targets| targets.parse().ok());
    let shows_targets = context.verbose > 0 || chosen.is_some();
    let filter = chosen.unwrap_or_else(|| level.parse().expect("these are valid"));
    // It logs each missing key as an error, and its details have names and signatures.
    let filter = filter.with_target("s3s", None::<tracing::Level>);
    // It warns of each optional request that a task's mount leaves to the kernel.
    let filter = filter.with_target("fuser", tracing::Level::ERROR);
    // It logs an error every few seconds while the device is offline.
    let filter = match shows_targets {
        true => filter,
        false => filter.with_target("n0_mainline", None::<tracing::Level>),
    };
    // If the log cannot be written, perhaps because its disk is full, the lines are dropped:
    // reporting that error would panic.
    let is_coloured = std::io::stderr().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|set| set.is_empty());
    let file = Mutex::new(LogFile::new(&home.log(), LOG_BYTES));
    let to_file = fmt::layer()
        .fmt_fields(EscapedFields)
        .with_ansi(false)
        .with_writer(file);
    let to_stderr = fmt::layer()
        .fmt_fields(EscapedFields)
        .with_ansi(is_coloured)
        .with_target(shows_targets)
        .with_writer(std::io::stderr);
    let logging = tracing_subscriber::registry()
        .with(filter)
        .with(to_file.log_internal_errors(false))
        .with(to_stderr.log_internal_errors(false))
        .try_init();
    logging.map_err(|error| Error::failed(format!("cannot set up the log: {error}")))
}

/// Completes when standard input ends, if `watch` is set. The blocking read cannot be cancelled, so
/// it has a thread of its own, which ends with the process.
fn stdin_ended(watch: bool) -> Result<impl Future<Output = ()>, Error> {
    let (ended, end) = oneshot::channel();
    if watch {
        let read = move || {
            let mut bytes = [0; 64];
            while std::io::stdin().read(&mut bytes).is_ok_and(|read| read > 0) {}
            // If nobody receives this, the daemon is already stopping.
            let _ = ended.send(());
        };
        std::thread::Builder::new()
            .name("stdin".into())
            .spawn(read)
            .map_err(Error::failed)?;
    }
    Ok(async move {
        if !watch || end.await.is_err() {
            std::future::pending().await
        }
    })
}

/// `stop`
pub async fn stop(context: &Context) -> Outcome {
    end(context).await?;
    if context.json {
        output::json(&json!({ "stopped": true }))?;
    } else {
        context.note("stopped");
    }
    Ok(Exit::Complete)
}

/// Stops the daemon and waits until it has stopped.
pub async fn end(context: &Context) -> Result<(), Error> {
    context.client().call(STOP_DAEMON, ()).await?;
    crate::system::supervisor::keep_stopped(&context.dir);
    // The daemon removes its socket first, and needs the data folder for longer.
    let stopped = async {
        while Home::is_in_use(&context.dir) {
            sleep(STOP_POLL).await;
        }
    };
    let message = || {
        format!(
            "the daemon has not stopped after {} s: see its log",
            STOP_TIMEOUT.as_secs()
        )
    };
    timeout(STOP_TIMEOUT, stopped)
        .await
        .map_err(|_| Error::failed(message()))
}
