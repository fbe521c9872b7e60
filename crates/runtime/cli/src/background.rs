//! Daemons in the background: `daemon --detach`, and the offer to start one.
//!
//! The daemon is a child in a session of its own. It prints one line when it is ready, or ends with
//! an error. After that nobody reads its output, and its log is the only record.

use crate::{
    args::Daemon,
    context::Context,
    outcome::Error,
    ui::{activity::Activity, question},
    unsealed,
};
use pocketmesh_api::{ClientError, status::GET_STATUS};
use pocketmesh_home::Home;
use std::io;
use std::process::{Output, Stdio};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

/// The variable that answers the offer beforehand.
const AUTOSTART: &str = "POCKETMESH_AUTOSTART";

/// Starts a private daemon if none runs and the person agrees. Otherwise the command's first
/// request fails as usual.
pub async fn offer(context: &Context) -> Result<(), Error> {
    let terminal = match std::env::var_os(AUTOSTART).unwrap_or_default().to_str() {
        Some("1") => None,
        Some("0") => return Ok(()),
        Some("") => match question::person(context) {
            None => return Ok(()),
            terminal => terminal,
        },
        _ => {
            return Err(Error::usage(format!(
                "{AUTOSTART} has an unknown value: set it to 1 to start a daemon, or to 0"
            )));
        }
    };
    let question = "no daemon is running: start one that works only for you?";
    let agrees = |terminal| question::ask(&terminal, question).unwrap_or(false);
    if is_running(context).await || !terminal.is_none_or(agrees) {
        return Ok(());
    }
    let private = Daemon {
        private: true,
        ..Daemon::default()
    };
    start(context, &private).await
}

/// The setting outlasts the command that made it, so every start recalls it.
pub fn note_if_private(context: &Context, home: &Home) {
    if home.config().provide.private {
        context.note(format!(
            "this device works only for you and your fleet; to share it, run `{} config set \
             provide.private false`",
            context.program
        ));
        context.warn_of_settings(home);
    }
}

async fn is_running(context: &Context) -> bool {
    let status = context.client().call(GET_STATUS, ()).await;
    !matches!(status, Err(ClientError::NoDaemon(_)))
}

/// Starts a daemon unless one runs, and returns when it is ready.
pub async fn start(context: &Context, args: &Daemon) -> Result<(), Error> {
    if is_running(context).await {
        return accept_running(context, args);
    }
    let activity = Activity::new(context, &[]);
    activity.show("starting the daemon");
    let is_new = !Home::is_initialised(&context.dir);
    let spawned = spawn(context, args).await;
    drop(activity);
    match spawned.map_err(|error| Error::failed(format!("cannot start the daemon: {error}")))? {
        None => {}
        // Another command has started one at the same time.
        Some(_) if is_running(context).await => return accept_running(context, args),
        Some(ended) => return Err(failure(&ended)),
    }
    let home = context.home()?;
    context.note(format!(
        "the daemon runs in the background until `{} stop`; its log is {}",
        context.program,
        home.log().display()
    ));
    if is_new {
        unsealed::note_new_peer(context, &home);
    }
    note_if_private(context, &home);
    Ok(())
}

/// A running daemon will do, unless the person has asked for something that it may lack.
fn accept_running(context: &Context, args: &Daemon) -> Result<(), Error> {
    if options(args).is_empty() && (!args.private || context.home()?.config().provide.private) {
        context.note("the daemon is already running");
        return Ok(());
    }
    Err(Error::failed(format!(
        "a daemon is already running: to apply these options, end it with `{} stop` first",
        context.program
    )))
}

/// Waits until the daemon is ready. If it ends instead, returns how.
async fn spawn(context: &Context, args: &Daemon) -> io::Result<Option<Output>> {
    let mut child = Command::new(std::env::current_exe()?)
        .args(["daemon", "--background", "--json", "--data-dir"])
        .arg(&context.dir)
        .args(options(args))
        .args(args.private.then_some("--private"))
        .args((0..context.verbose).map(|_| "-v"))
        // It must not keep a disk from being unmounted.
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
    tokio::select! {
        Ok(Some(_)) = lines.next_line() => Ok(None),
        ended = child.wait_with_output() => ended.map(Some),
    }
}

/// The flags that a running daemon may lack.
fn options(args: &Daemon) -> Vec<String> {
    let mut flags = Vec::new();
    flags.extend(args.listen.iter().map(|at| format!("--listen={at}")));
    flags.extend(args.bootstrap.iter().map(|at| format!("--bootstrap={at}")));
    flags.extend(args.network.iter().map(|name| format!("--network={name}")));
    flags.extend(args.no_mdns.then(|| "--no-mdns".into()));
    flags.extend(args.dedicated.then(|| "--dedicated".into()));
    flags
}

/// The daemon's own error, as if it had run in the foreground.
fn failure(ended: &Output) -> Error {
    let stderr = String::from_utf8_lossy(&ended.stderr);
    let mut lines = stderr.lines().rev();
    match lines.find_map(|line| line.strip_prefix("error: ")) {
        Some(message) if ended.status.code() == Some(2) => Error::usage(message),
        Some(message) => Error::failed(message),
        None => Error::failed(format!(
            "the daemon ended at once ({}): run `pocketmesh daemon` to see why",
            ended.status
        )),
    }
}
