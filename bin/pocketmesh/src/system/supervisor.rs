//! The program of the system that starts the daemon after a reboot or a crash.
//!
//! Each data folder has an entry of its own there, which belongs to the user. Nothing needs root.

mod entry;
mod systemd;
mod termux;

pub use entry::{Launch, Supervisor};
use pocketmesh_cli::outcome::Error;
use pocketmesh_home::Home;
use pocketmesh_types::Hash;
use std::path::{Path, PathBuf};
use systemd::Systemd;
use termux::Termux;

/// The supervisor of this device, for the data folder `dir`.
pub fn find(dir: &Path) -> Result<Box<dyn Supervisor>, Error> {
    let name = name_of(dir);
    Ok(match Termux::detect(&name) {
        Some(termux) => Box::new(termux.require_package()?),
        None => Box::new(Systemd::connect(&name)?),
    })
}

/// Call this when the daemon ends on the owner's word. Unlike systemd, Termux would restart it.
pub fn keep_stopped(dir: &Path) {
    if let Some(termux) = Termux::detect(&name_of(dir)) {
        termux.keep_stopped();
    }
}

fn name_of(dir: &Path) -> String {
    let dir = resolved(dir);
    if Home::default_dir().is_some_and(|default| resolved(&default) == dir) {
        return "pocketmesh".into();
    }
    let hash = Hash::of(dir.as_os_str().as_encoded_bytes());
    format!("pocketmesh-{}", hash.short())
}

/// One spelling for each folder, the same before it is created and after it is deleted.
fn resolved(path: &Path) -> PathBuf {
    match (path.canonicalize(), path.parent().zip(path.file_name())) {
        (Ok(resolved), _) => resolved,
        (Err(_), Some((parent, name))) => resolved(parent).join(name),
        (Err(_), None) => path.into(),
    }
}
