//! The global flags, resolved: which data folder a command is for, and how it prints.

use crate::cli::Global;
use crate::outcome::{Error, Outcome};
use pocketmesh_api::Client;
use pocketmesh_io::spawn_blocking;
use pocketmesh_node::{Home, home::layout::MESH_PASS};
use pocketmesh_types::{PeerId, text::quoted};
use std::fs::File;
use std::path::PathBuf;
use std::time::Instant;

/// The global flags, resolved.
#[derive(Debug, Clone)]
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
}

/// A device that runs jobs for this one.
#[derive(Debug, Clone)]
pub struct Custodian {
    pub peer: PeerId,
    pub name: String,
}

impl Context {
    /// Resolves the flags.
    pub fn new(global: Global) -> Result<Self, Error> {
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
