//! Starts the commands of one workplace, confined or not.

use crate::{
    OPEN_FOLDER,
    confinement::{
        Cell, Network, Order, Plan,
        packages::Environment,
        view::{self, View},
    },
    folder::TaskFolder,
    group::Group,
    loans::Loan,
    mount::Mount,
    process::Process,
    progress::Live,
    python::{Environments, Request},
    task::{Fault, Setup, Task},
    variables::{self, Variables},
    watchdog::{Disk, Quota},
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

/// A cell takes far longer to make than a short command to run, so it serves the tasks of its job
/// for this long. A longer time would gain little, and keep the device's new mounts from them.
const CELL_AGE_MAX: Duration = Duration::from_secs(1);

/// What differs between the tasks of one workplace.
pub struct Start<'a> {
    pub task: &'a Task,
    /// Those that its row or its cards decide.
    pub variables: &'a Variables,
    pub mount: Option<&'a Mount>,
    pub live: &'a Live,
}

pub struct Starter {
    variables: Variables,
    mode: Mode,
    fresh: Option<FreshCell>,
}

/// A cell before its first command.
struct FreshCell {
    made: Instant,
    /// The folders in which no socket may appear.
    watched: Vec<PathBuf>,
}

enum Mode {
    Unconfined(Group),
    Confined(Loan, Option<Environment>),
}

impl Starter {
    /// For tasks in the folder `here`. Makes their Python environment if need be.
    pub fn new(
        dir: &Path,
        here: &Path,
        setup: &Setup,
        python: Option<Request<'_>>,
        environments: &Environments,
    ) -> Result<Self, Fault> {
        if let Some(loan) = &setup.confinement {
            let python = python
                .map(|python| environments.confined(&python, loan))
                .transpose()?;
            let mut variables = variables::in_cell(loan)?;
            let folder = python.as_ref().map(|_| Path::new(view::ENVIRONMENT));
            variables::add_job(&mut variables, setup, folder)?;
            let mode = Mode::Confined(loan.clone(), python);
            return Ok(Self {
                variables,
                mode,
                fresh: None,
            });
        }
        let home = dir.join(OPEN_FOLDER).join("home");
        fs::create_dir_all(&home)?;
        let python = python
            .map(|python| environments.unconfined(&python))
            .transpose()?;
        let mut variables = variables::on_device(&home, here)?;
        variables::add_job(&mut variables, setup, python.as_deref())?;
        let mode = Mode::Unconfined(Group::new(dir)?);
        Ok(Self {
            variables,
            mode,
            fresh: None,
        })
    }

    /// Whether the next command can start in the cell of the last one, and notice nothing of that.
    pub fn can_follow(&self, last: &Process) -> bool {
        let cell = self.fresh.as_ref().zip(last.idle_cell());
        cell.is_some_and(|(fresh, cell)| fresh.made.elapsed() < CELL_AGE_MAX && cell.is_as_made())
    }

    /// `last` has a cell in which the command [can follow](Self::can_follow).
    pub fn start(
        &mut self,
        dir: &Path,
        folder: &TaskFolder,
        start: &Start<'_>,
        last: Option<Process>,
    ) -> Result<Process, Fault> {
        let task = start.task;
        let here = folder.path();
        let mut variables = self.variables.clone();
        variables.extend(start.variables.clone());
        let (loan, python) = match &self.mode {
            Mode::Unconfined(group) => return start_in(group, here, task, &variables),
            Mode::Confined(loan, python) => (loan, python),
        };
        if let Some(mount) = start.mount {
            mount.add_variables(&mut variables);
        }
        let native = &task.setup.native;
        let mut order = Order {
            command: task.command.clone(),
            variables,
            needs: native.needs.commands.clone(),
            may_follow: !native.resident && start.mount.is_none_or(Mount::is_same_for_all),
            ..Order::default()
        };
        let quota_in = |scratch: &Path, without_sockets| {
            io::Result::Ok(Quota {
                memory: task.memory.or(Some(task.memory_share)),
                is_memory_a_share: task.memory.is_none(),
                disk: Some(Disk::new(scratch, &folder.writable(), loan.disk)?),
                without_sockets,
            })
        };
        if let Some(fresh) = &self.fresh
            && let Some(last) = last
            && let Some(scratch) = last.idle_cell().map(Cell::scratch)
        {
            let quota = quota_in(scratch, fresh.watched.clone())?;
            return last.follow(&order, quota);
        }
        let mut view = View::new(dir, loan)?;
        if let Some(python) = python {
            python.show_in(&mut view);
        }
        let overlay = start.mount.map(|mount| mount.show_in(&mut view, folder));
        let overlay = overlay.transpose()?;
        order.folder = start.mount.map(Mount::working_folder);
        match &overlay {
            Some((overlay, _)) => order.writable.clone_from(&overlay.roots),
            None => view.write(here, view::TASK),
        }
        if let Some(socket) = view.shown_socket() {
            tracing::warn!(
                ?socket,
                "tasks get no Unix sockets while this one is in their view"
            );
            start.live.note(
                "warning: this task gets no Unix sockets, because a lent folder holds one; \
                 PyTorch's DataLoader then needs num_workers=0",
            );
        }
        let watched = view.watched_for_sockets();
        let quota = quota_in(view.scratch(), watched.clone())?;
        let plan = Plan {
            view,
            overlay,
            network: if loan.network {
                Network::Proxy
            } else {
                Network::None
            },
            order,
        };
        self.fresh = Some(FreshCell {
            made: Instant::now(),
            watched,
        });
        Process::confined(plan, quota)
    }
}

fn start_in(
    group: &Group,
    here: &Path,
    task: &Task,
    variables: &Variables,
) -> Result<Process, Fault> {
    for name in &task.setup.native.needs.commands {
        variables::find(variables, here, name).ok_or_else(|| Fault::lacks(name))?;
    }
    let name = &task.command[0];
    let program = variables::find(variables, here, name);
    let mut command = Command::new(program.ok_or_else(|| Fault::not_found(name))?);
    command
        .args(&task.command[1..])
        .current_dir(here)
        .env_clear()
        .envs(variables);
    Process::start(group, command, task.memory)
        .map_err(|error| Fault::unless_shortage(error, |error| Fault::not_started(name, error)))
}
