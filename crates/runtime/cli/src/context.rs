//! What every command gets: its data folder, how it prints, and the services of this build.

use crate::{
    args::Global,
    finding::Finding,
    outcome::{Error, Outcome},
};
use async_trait::async_trait;
use clap::ArgMatches;
use futures::future::LocalBoxFuture;
use pocketmesh_api::{Client, ClientError, Status, status::ServiceProblem};
use pocketmesh_home::{Home, layout::MESH_PASS};
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::{BlobId, PeerId, text::quoted};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Instant;
use tempfile::TempDir;

/// The global flags, resolved.
#[derive(Clone)]
pub struct Context {
    /// The data folder; absolute if the current folder is known.
    pub dir: PathBuf,
    /// How a command for this folder begins, such as `pocketmesh --data-dir DIR`; for messages. The
    /// folder is quoted for a shell if necessary.
    pub program: String,
    /// Whether to print JSON.
    pub json: bool,
    /// Whether to print only answers and errors.
    pub quiet: bool,
    /// How many times `-v` was given.
    pub verbose: u8,
    /// When this process started. A person who asks how long something took has waited since then.
    pub started: Instant,
    /// The device to which the daemon passes all requests on.
    pub custodian: Option<Custodian>,
    /// The services of this build, in the order in which `status` shows them.
    pub services: Vec<&'static dyn Commands>,
}

/// A service's part of the command line: its own commands, and what it adds to those of the core.
#[async_trait(?Send)]
pub trait Commands: Sync {
    /// Adds its commands to `pocketmesh`.
    fn add_to(&self, root: clap::Command) -> clap::Command;

    /// Runs one of them. `matches` are those of the root.
    async fn run(&self, context: &Context, matches: &ArgMatches) -> Outcome;

    /// Its lines in `status` after those on the network. Each ends with a newline.
    fn network_lines(&self, _status: &Status) -> String {
        String::new()
    }

    /// Whether its lines in `status` tell of this problem, so that no warning has to.
    fn shows(&self, _problem: &ServiceProblem) -> bool {
        false
    }

    /// Its lines in `status` among those on work for others. Each ends with a newline.
    fn work_lines(&self, _status: &Status) -> String {
        String::new()
    }

    /// Its lines at the end of `status`, if it is in use. Each begins with a newline.
    async fn status_lines(&self, _context: &Context) -> String {
        String::new()
    }

    /// Has the daemon ask the peers on which the service relies, before `doctor` reads the status.
    async fn refresh(&self, _context: &Context) {}

    /// Its lines in `doctor`, beside the problems that the daemon reports.
    async fn findings(&self, _context: &Context) -> Vec<Finding> {
        Vec::new()
    }

    /// What follows from denying a peer outside the fleet.
    async fn denial_warnings(
        &self,
        _context: &Context,
        _peer: PeerId,
    ) -> Result<Vec<String>, ClientError> {
        Ok(Vec::new())
    }

    /// What would follow from removing these devices from a closed mesh.
    async fn removal_warning(
        &self,
        _context: &Context,
        _devices: &[PeerId],
    ) -> Option<&'static str> {
        None
    }

    /// What would follow for others if this device left its mesh.
    fn leaving_warning(&self, _home: &Home) -> Option<&'static str> {
        None
    }

    /// The file with the receipt of a task that it had run outside the daemon's jobs.
    async fn task_receipt(&self, _context: &Context, _job: &str, _task: u64) -> Option<Vec<u8>> {
        None
    }

    /// Says what a setting for the whole device means for the service, if the owner may not expect it.
    fn warn_of_settings(&self, _context: &Context, _home: &Home) {}

    /// The newest folder that it publishes in which the search succeeds.
    async fn published(&self, _context: &Context, _: Search) -> Result<Option<Published>, Error> {
        Ok(None)
    }

    /// Finds a model for embeddings by its name. `None` if the service has no models.
    async fn embedding_model(
        &self,
        _context: &Context,
        _name: &str,
    ) -> Result<Option<EmbeddingModel>, ClientError> {
        Ok(None)
    }

    /// Lets jobs read and write the files that it keeps.
    fn stored_files(&self) -> Option<&dyn StoredFiles> {
        None
    }
}

/// A model in the blob store that turns a text into numbers.
pub struct EmbeddingModel {
    pub name: String,
    pub blob: BlobId,
    pub dimensions: usize,
}

/// Files that are not on this disk, as values of `-i` and `-o`.
#[async_trait(?Send)]
pub trait StoredFiles {
    /// The stored path in a value of `-i`.
    fn input<'a>(&self, value: &'a Path) -> Option<&'a str>;

    /// The stored path in a value of `-o`.
    fn output<'a>(&self, context: &Context, value: &'a Path) -> Option<&'a str>;

    /// Fetches the stored inputs, and names their copies instead. These last as long as the result.
    async fn fetch_inputs(
        &self,
        context: &Context,
        values: &mut [PathBuf],
    ) -> Result<Vec<TempDir>, Error>;

    /// Runs a command that writes a result to the folder `value`, which may be a stored one.
    async fn with_output(
        &self,
        context: &Context,
        value: Option<PathBuf>,
        command: Writing<'_>,
    ) -> Outcome;
}

/// A command that writes a result to the local folder that it gets.
pub type Writing<'a> = Box<dyn FnOnce(Option<PathBuf>) -> LocalBoxFuture<'a, Outcome> + 'a>;

/// Looks for something among the paths of a folder.
pub type Search = fn(&[String]) -> Option<String>;

/// What a [`Search`] has found, and the links to its folder. A shell takes each as one word.
pub type Published = (String, Vec<String>);

/// A device that runs jobs for this one.
#[derive(Debug, Clone)]
pub struct Custodian {
    pub peer: PeerId,
    pub name: String,
}

impl Context {
    /// Resolves the flags.
    pub fn new(global: Global, services: Vec<&'static dyn Commands>) -> Result<Self, Error> {
        let chosen = global
            .data_dir
            .filter(|dir| !dir.is_empty())
            .or_else(Home::default_dir);
        let dir = chosen.ok_or_else(|| {
            Error::usage("cannot find your home folder: name a data folder with --data-dir")
        })?;
        let dir = std::path::absolute(&dir).unwrap_or(dir);
        let is_default = Home::default_dir().is_some_and(|default| default == dir);
        let program = if is_default {
            "pocketmesh".into()
        } else {
            format!("pocketmesh --data-dir {}", quoted(&dir.to_string_lossy()))
        };
        Ok(Self {
            dir,
            program,
            json: global.json,
            quiet: global.quiet,
            verbose: global.verbose,
            started: Instant::now(),
            custodian: None,
            services,
        })
    }

    /// The same with a custodian that answers in the place of the daemon.
    pub fn at(&self, custodian: Custodian) -> Self {
        Self {
            custodian: Some(custodian),
            ..self.clone()
        }
    }

    /// A client for this folder's daemon, whether it runs or not.
    pub fn client(&self) -> Client {
        let custodian = self.custodian.as_ref().map(|custodian| custodian.peer);
        Client::new(Home::socket_of(&self.dir), &self.dir).at(custodian)
    }

    /// Opens the data folder, which must be initialised.
    pub fn home(&self) -> Result<Home, Error> {
        Ok(Home::open(&self.dir)?)
    }

    /// Whether this device has entered a closed mesh. This needs no daemon.
    pub fn is_in_closed_mesh(&self) -> bool {
        MESH_PASS.path(&self.dir).exists()
    }

    /// Makes other commands that edit the settings wait until the value is dropped, so that no
    /// change is lost. `None` if there is no data folder, which the command will report.
    pub fn lock_settings(&self) -> Option<File> {
        let folder = File::open(&self.dir).ok()?;
        folder.lock().ok()?;
        Some(folder)
    }

    /// Lets each service say what the settings mean for it.
    pub fn warn_of_settings(&self, home: &Home) {
        for service in &self.services {
            service.warn_of_settings(self, home);
        }
    }

    /// Prints a note to standard error, unless `--quiet` is set.
    pub fn note(&self, text: impl AsRef<str>) {
        if !self.quiet {
            crate::output::note(text);
        }
    }
}

/// Runs a command that blocks.
pub async fn on_disk(
    context: &Context,
    run: impl FnOnce(&Context) -> Outcome + Send + 'static,
) -> Outcome {
    let context = context.clone();
    spawn_blocking(move || run(&context))
        .await
        .map_err(Error::failed)?
}
