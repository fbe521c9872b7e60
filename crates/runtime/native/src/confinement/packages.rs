//! Makes a borrower's Python environments, each step in a cell. specs/protocol/confinement.md §3.
//!
//! A step has either the network and the lender's settings, or a borrower's code, never both.

use super::{
    Network, Order, Plan,
    view::{self, ENVIRONMENT, HOME, INTERPRETERS, View},
};
use crate::{
    files, interpreters,
    loans::{self, Loan},
    process::Process,
    python::{self, Request},
    task::{FAILED, Fault},
    variables::{self, Variables},
    watchdog::{Disk, Quota},
};
use pocketmesh_io::files::sync_all_of;
use std::{
    env,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

const UV: &str = "/pocketmesh/uv";
/// The extension of a file beside each complete environment. Its users hold a shared lock on it.
const READY: &str = "ready";
/// What `uv` may take, however little the task needs. *Guess*.
const MEMORY_BYTES_MIN: u64 = 2 << 30;
/// How the daemon's variables begin that say where `uv` downloads from.
const SOURCES: &str = "\
    SSL_ NETRC UV_INDEX UV_DEFAULT_INDEX UV_EXTRA_INDEX UV_NO_INDEX UV_FIND_LINKS UV_OFFLINE \
    UV_HTTP UV_NATIVE_TLS UV_SYSTEM_CERTS UV_INSECURE_HOST UV_CONFIG_FILE UV_NO_CONFIG \
    UV_EXCLUDE_NEWER UV_PYTHON_INSTALL_MIRROR UV_PYTHON_DOWNLOADS";
const NETWORK_SETTINGS: &str = "/etc/resolv.conf /etc/hosts /etc/uv /etc/xdg/uv";
/// `uv` takes a name with such a part for that of a file.
const ARCHIVES: [&str; 7] = ["whl", "zip", "tar", "tgz", "tbz", "txz", "tlz"];

/// A complete environment, which is not evicted while this exists.
pub struct Environment {
    folder: PathBuf,
    _lock: File,
}

impl Environment {
    pub fn open(request: &Request<'_>) -> Option<Self> {
        let folder = folder_of(request);
        let _lock = File::open(folder.with_extension(READY)).ok()?;
        _lock.try_lock_shared().ok()?;
        // An upgrade of the system may have removed the interpreter.
        let python = fs::read_link(folder.join("bin/python")).ok()?;
        (python.starts_with(INTERPRETERS) || python.exists()).then_some(Self { folder, _lock })
    }

    /// The caller makes one environment of a borrower at a time.
    pub fn make(request: &Request<'_>, loan: &Loan) -> Result<Self, Fault> {
        let installer = Installer {
            requirements: plain_requirements(&request.python.requirements)?,
            uv: python::find_uv().map_err(Fault::unsupported)?,
            folder: folder_of(request),
            all: loans::environments(request.dir, &request.task.setup.requester),
            request,
            loan,
        };
        installer.prepare()?;
        if let Err(fault) = installer.install() {
            files::remove(&installer.folder)?;
            return Err(fault);
        }
        // `uv` syncs nothing, and the mark must not outlast a power cut without the files.
        sync_all_of(&installer.folder)?;
        fs::write(installer.folder.with_extension(READY), "")?;
        let why = "a package has replaced the interpreter: check the requirements";
        Self::open(request).ok_or_else(|| Fault::Task(FAILED, why.into()))
    }

    pub fn show_in(&self, view: &mut View) {
        view.read(&self.folder, ENVIRONMENT);
        view.read(&interpreters_beside(&self.folder), INTERPRETERS);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Finds or downloads the interpreter. Only this step can write to it.
    Create,
    /// Unpacks wheels. `uv` runs the interpreter only before, while the environment is empty.
    Download,
    /// Tasks cannot write bytecode. This step runs `.pth` files, so it has no network.
    Compile,
}

struct Installer<'a> {
    request: &'a Request<'a>,
    loan: &'a Loan,
    requirements: Vec<String>,
    uv: PathBuf,
    folder: PathBuf,
    /// The folder with all environments of this borrower.
    all: PathBuf,
}

impl Installer<'_> {
    /// Evicts unused environments, oldest first, until three quarters of the limit are free.
    fn prepare(&self) -> io::Result<()> {
        let interpreters = interpreters_beside(&self.folder);
        fs::create_dir_all(&interpreters)?;
        let entries = fs::read_dir(&self.all)?.flatten().map(|entry| entry.path());
        let mut folders: Vec<_> = entries
            .filter(|path| path.is_dir() && *path != interpreters)
            .collect();
        folders.sort_by_cached_key(|path| path.metadata().and_then(|about| about.modified()).ok());
        for folder in folders {
            if files::size(&self.all).is_ok_and(|bytes| bytes <= self.loan.disk / 4) {
                break;
            }
            let mark = File::open(folder.with_extension(READY));
            if mark.iter().all(|mark| mark.try_lock().is_ok()) {
                evict(&folder)?;
            }
        }
        evict(&self.folder)?;
        fs::create_dir(&self.folder)
    }

    fn install(&self) -> Result<(), Fault> {
        let folder = interpreters_beside(&self.folder);
        interpreters::add(&folder, || self.run(Step::Create))?;
        self.run(Step::Download)?;
        self.run(Step::Compile)
    }

    fn run(&self, step: Step) -> Result<(), Fault> {
        let Request {
            task, log, python, ..
        } = self.request;
        if step != Step::Create && self.requirements.is_empty() {
            return Ok(());
        }
        let plan = self.plan(step)?;
        let lines = if step == Step::Download {
            &self.requirements[..]
        } else {
            &[]
        };
        log.add(task, &[&plan.order.command, lines].concat())?;
        let quota = Quota {
            memory: Some(task.memory_share.max(MEMORY_BYTES_MIN)),
            is_memory_a_share: true,
            disk: Some(Disk::new(plan.view.scratch(), &self.all, self.loan.disk)?),
            without_sockets: plan.view.watched_for_sockets(),
        };
        let process = Process::confined(plan, quota)?;
        let complaint = self.request.complaint_of(process, &lines.join("\n"))?;
        // Many packages contain a file that does not compile.
        let Some(complaint) = complaint.filter(|_| step != Step::Compile) else {
            return Ok(());
        };
        tracing::warn!(?complaint, "failed to make a borrower's Python environment");
        Err(match step {
            Step::Create => Fault::unsupported(format!(
                "this device has no Python {} for confined tasks: install it for all users",
                python.version
            )),
            _ => download_fault(&complaint),
        })
    }

    fn plan(&self, step: Step) -> io::Result<Plan> {
        let version = &self.request.python.version;
        let command = match step {
            Step::Create => format!("{UV} venv --no-project --python {version} {ENVIRONMENT}"),
            Step::Download => format!(
                "{UV} pip install --python {ENVIRONMENT} --no-build --no-compile-bytecode \
                 --link-mode copy --keyring-provider disabled -r -"
            ),
            Step::Compile => {
                format!("{ENVIRONMENT}/bin/python -m compileall -qq {ENVIRONMENT}/lib")
            }
        };
        let mut plan = Plan {
            view: View::new(self.request.dir, self.loan)?,
            overlay: None,
            network: Network::None,
            order: Order {
                command: command.split(' ').map(Into::into).collect(),
                variables: variables::in_cell(self.loan)?,
                ..Order::default()
            },
        };
        plan.view.write(&self.folder, ENVIRONMENT);
        let interpreters = interpreters_beside(&self.folder);
        match step {
            Step::Create => plan.view.write(&interpreters, INTERPRETERS),
            _ => plan.view.read(&interpreters, INTERPRETERS),
        }
        if step != Step::Compile {
            plan.network = Network::Device;
            plan.view.read(&self.uv, UV);
            add_settings(&mut plan.view, &mut plan.order.variables);
        }
        Ok(plan)
    }
}

/// Gives `uv` the lender's index, proxy and certificates. Its cache vanishes with the cell's home.
fn add_settings(view: &mut View, variables: &mut Variables) {
    view::existing(NETWORK_SETTINGS).for_each(|path| view.read(&path, &path));
    let home = env::home_dir().unwrap_or_default();
    let config = env::var_os("XDG_CONFIG_HOME").map_or(home.join(".config"), PathBuf::from);
    for (path, name) in [
        (config.join("uv"), ".config/uv"),
        (home.join(".netrc"), ".netrc"),
    ] {
        if path.exists() {
            view.read(&path, Path::new(HOME).join(name));
        }
    }
    for (name, value) in env::vars_os() {
        let name = name.to_string_lossy();
        let is_source = SOURCES.split(' ').any(|start| name.starts_with(start));
        if !is_source && !name.to_uppercase().ends_with("_PROXY") {
            continue;
        }
        for word in value.to_string_lossy().split([',', ' ']) {
            let path = Path::new(word.trim_start_matches("file://"));
            if path.is_absolute() && path.exists() && !view::is_of_system(path) {
                view.read(path, path);
            }
        }
        variables.insert(name.into(), value);
    }
    variables.insert("UV_PYTHON_INSTALL_DIR".into(), INTERPRETERS.into());
    // A URL must stay one word for `download_fault`.
    variables.insert("UV_NO_WRAP".into(), "1".into());
}

/// The borrower learns only the resolver's reasons, without URLs. The rest may quote credentials.
fn download_fault(complaint: &str) -> Fault {
    let Some(start) = complaint.find("No solution found") else {
        return Fault::unsupported(
            "this device cannot install the packages: check the requirements, or ask its owner \
             for the daemon's log",
        );
    };
    let words = complaint[start..].split_whitespace();
    let words: Vec<_> = words
        .map(|word| if word.contains('/') { "…" } else { word })
        .collect();
    let why = "uv cannot make the environment: check the requirements, which must all have wheels";
    Fault::Task(FAILED, format!("{why}\n{}", words.join(" ")))
}

/// The lines without comments, if each names only a package, its extras, versions and markers.
fn plain_requirements(lines: &[String]) -> Result<Vec<String>, Fault> {
    let lines = lines
        .iter()
        .filter_map(|line| line.split('#').next())
        .map(str::trim);
    let lines: Vec<String> = lines
        // Python's `Executor` adds this option for the fleet. Here it holds for every package.
        .filter(|line| !line.is_empty() && !line.starts_with("--only-binary "))
        .map(Into::into)
        .collect();
    if let Some(line) = lines.iter().find(|line| !is_plain(line)) {
        let why = format!(
            "a confined task cannot require {line:?}: name a package and its version, without a \
             URL, path or option"
        );
        return Err(Fault::Task(FAILED, why));
    }
    Ok(lines)
}

fn is_plain(line: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || " ._-[],<>=!~*+;'\"()".contains(c);
    let mut extensions = line
        .split('.')
        .skip(1)
        .filter_map(|rest| rest.split([' ', '[', ';']).next());
    line.starts_with(|c: char| c.is_ascii_alphanumeric())
        && line.chars().all(is_allowed)
        && !line.contains(" -")
        && !extensions.any(|extension| ARCHIVES.contains(&extension))
}

fn evict(folder: &Path) -> io::Result<()> {
    pocketmesh_io::files::unless_absent(fs::remove_file(folder.with_extension(READY)))?;
    files::remove(folder)
}

fn folder_of(request: &Request<'_>) -> PathBuf {
    loans::environments(request.dir, &request.task.setup.requester).join(request.id())
}

fn interpreters_beside(environment: &Path) -> PathBuf {
    environment.with_file_name("interpreters")
}
