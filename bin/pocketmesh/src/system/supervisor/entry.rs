//! What each supervisor does with the entry of a data folder, and the steps that they share.

use pocketmesh_cli::outcome::Error;
use pocketmesh_io::atomic_file::{self, Access};
use std::env;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Native tasks find their commands by the first, and compiled programs lie under the second.
const KEPT_VARIABLES: [&str; 2] = ["PATH", "XDG_CACHE_HOME"];

/// A supervisor, as far as it concerns one data folder.
pub trait Supervisor {
    fn name(&self) -> &'static str;
    /// The file that says how the daemon starts. It exists while the service is installed.
    fn file(&self) -> PathBuf;
    /// Writes the files of the service, and starts no daemon yet.
    fn install(&self, launch: &Launch) -> Result<(), Error>;
    /// Starts the daemon, now and from now on. Does not wait until it answers.
    fn start(&self) -> Result<(), Error>;
    /// Stops the daemon, and undoes [`install`](Self::install).
    fn remove(&self) -> Result<(), Error>;
    fn is_running(&self) -> bool;
    /// Whether [`start`](Self::start) still holds. The owner can undo it with the system's tools.
    fn is_enabled(&self) -> bool;
    /// What the owner must see to, or the supervisor itself will not run after a reboot.
    fn boot_needs(&self) -> Option<String>;
    /// A command that shows what the daemon has printed.
    fn log_command(&self) -> String;
}

/// How the daemon is started. No text has a control character, so each stays on its line.
pub struct Launch {
    pub(super) binary: String,
    pub(super) variables: Vec<(&'static str, String)>,
}

impl Launch {
    /// This binary, with the data folder `dir`.
    pub fn new(dir: &Path) -> Result<Self, Error> {
        let mut variables = vec![("POCKETMESH_HOME", plain(dir.as_os_str())?)];
        for name in KEPT_VARIABLES {
            if let Some(value) = env::var_os(name) {
                variables.push((name, plain(&value)?));
            }
        }
        let binary = plain(env::current_exe().map_err(Error::failed)?.as_os_str())?;
        Ok(Self { binary, variables })
    }
}

fn plain(path: &OsStr) -> Result<String, Error> {
    match path.to_str() {
        Some(text) if !text.contains(char::is_control) => Ok(text.into()),
        _ => Err(Error::usage(format!(
            "a service cannot use {path:?}: choose a path in UTF-8, without control characters"
        ))),
    }
}

/// Returns what the command has printed.
pub(super) fn run(command: &mut Command) -> Result<String, Error> {
    let program = command.get_program().display().to_string();
    let ended = command.stdin(Stdio::null()).output();
    let ended = ended.map_err(|error| Error::failed(format!("cannot run {program}: {error}")))?;
    let printed = String::from_utf8_lossy(&ended.stdout);
    if ended.status.success() {
        return Ok(printed.trim().into());
    }
    let why = printed + String::from_utf8_lossy(&ended.stderr);
    Err(Error::failed(format!("{program} says: {}", why.trim())))
}

pub(super) fn write(path: &Path, text: &str, mode: u32) -> Result<(), Error> {
    atomic_file::create_folder(pocketmesh_cli::system::fresh_folder::parent(path))
        .and_then(|()| atomic_file::replace(path, text.as_bytes(), Access::Owner))
        .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(mode)))
        .map_err(|error| Error::failed(format!("cannot write {}: {error}", path.display())))
}

pub(super) fn remove(path: &Path) -> Result<(), Error> {
    let removed = if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        atomic_file::remove(path)
    };
    removed.map_err(|error| Error::failed(format!("cannot remove {}: {error}", path.display())))
}
