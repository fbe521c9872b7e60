//! `service`: hands the daemon to the system's supervisor, and takes it back.

use super::daemon;
use crate::cli::Service;
use crate::system::supervisor::{self, Launch, Supervisor};
use pocketmesh_api::status::GET_STATUS;
use pocketmesh_cli::background;
use pocketmesh_cli::{
    args::Daemon,
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
    ui::{activity::Activity, question},
};
use pocketmesh_home::Home;
use serde::Serialize;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// How long a supervisor may take to start the process. *Guess*.
const LAUNCH_TIME: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(100);

/// The answer of all three commands.
#[derive(Serialize)]
struct State {
    supervisor: &'static str,
    file: PathBuf,
    is_installed: bool,
    is_running: bool,
    is_enabled: bool,
    boot_needs: Option<String>,
    log_command: String,
}

pub async fn dispatch(context: &Context, command: Service) -> Outcome {
    let supervisor = match command {
        Service::Remove => supervisor::find(&context.dir)?,
        _ => supervisor(context)?,
    };
    match command {
        Service::Install => install(context, &*supervisor).await?,
        Service::Remove => remove(context, &*supervisor)?,
        Service::Status if context.json => {}
        Service::Status => output::page(State::of(&*supervisor).page(&context.program))?,
    }
    if context.json {
        output::json(&State::of(&*supervisor))?;
    }
    Ok(Exit::Complete)
}

/// The error says what to do on a device without one.
pub fn supervisor(context: &Context) -> Result<Box<dyn Supervisor>, Error> {
    supervisor::find(&context.dir).map_err(|error| {
        error.advise(format!(
            "without it, have the system run `{} daemon --detach` when it starts",
            context.program
        ))
    })
}

/// The supervisor, if the service is installed.
pub fn installed(context: &Context) -> Option<Box<dyn Supervisor>> {
    supervisor::find(&context.dir)
        .ok()
        .filter(|it| it.file().exists())
}

/// The supervisor, if there is one and the person at a terminal wants it.
pub fn offer(context: &Context) -> Option<Box<dyn Supervisor>> {
    let terminal = question::person(context)?;
    let supervisor = supervisor::find(&context.dir).ok()?;
    let agrees = question::ask(&terminal, "start it after each reboot too?").ok()?;
    agrees.then_some(supervisor)
}

/// Returns when the daemon answers under the supervisor.
pub async fn install(context: &Context, supervisor: &dyn Supervisor) -> Result<(), Error> {
    // Otherwise the daemon would create a peer, and nobody would read what it gives.
    context.home()?;
    supervisor.install(&Launch::new(&context.dir)?)?;
    let was_running = Home::is_in_use(&context.dir);
    if was_running {
        daemon::end(context).await?;
    }
    if let Err(error) = start(context, supervisor).await {
        // It would fail again every few seconds, and a mesh may rely on the daemon that ran.
        let removed = supervisor.remove();
        if was_running {
            background::start(context, &Daemon::default()).await?;
        }
        return removed.and(Err(error.at("the service is not installed")));
    }
    context.note(format!(
        "the daemon runs as a service, also after a reboot; `{} service remove` ends that",
        context.program
    ));
    if let Some(needs) = supervisor.boot_needs() {
        context.note(format!("note: {needs}"));
    }
    Ok(())
}

async fn start(context: &Context, supervisor: &dyn Supervisor) -> Result<(), Error> {
    let activity = Activity::new(context, &[]);
    activity.show("starting the service");
    supervisor.start()?;
    let began = Instant::now();
    // A long journal takes its time, so only the end of the process ends the wait.
    while context.client().call(GET_STATUS, ()).await.is_err() {
        if began.elapsed() > LAUNCH_TIME && !supervisor.is_running() {
            return Err(Error::failed(format!(
                "its daemon ended at once; `{}` shows why",
                supervisor.log_command()
            )));
        }
        activity.wait_for(tokio::time::sleep(POLL)).await;
    }
    Ok(())
}

fn remove(context: &Context, supervisor: &dyn Supervisor) -> Result<(), Error> {
    if !supervisor.file().exists() {
        context.note("no service is installed");
        return Ok(());
    }
    supervisor.remove()?;
    context.note("the service is stopped and removed; the data folder stays");
    Ok(())
}

impl State {
    fn of(supervisor: &dyn Supervisor) -> Self {
        let file = supervisor.file();
        Self {
            supervisor: supervisor.name(),
            is_installed: file.exists(),
            file,
            is_running: supervisor.is_running(),
            is_enabled: supervisor.is_enabled(),
            boot_needs: supervisor.boot_needs(),
            log_command: supervisor.log_command(),
        }
    }

    fn page(&self, program: &str) -> String {
        if !self.is_installed {
            return format!("no service is installed: `{program} service install` adds one");
        }
        let no = format!("no: run `{program} service install`");
        let at_boot = match &self.boot_needs {
            _ if !self.is_enabled => &no,
            Some(needs) => needs,
            None => "yes",
        };
        format!(
            "file     {}\nruns     {}\nat boot  {at_boot}\nlog      {}",
            self.file.display(),
            if self.is_running { "yes" } else { &no },
            self.log_command
        )
    }
}
