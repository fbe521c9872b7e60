//! Tells Python's imports from a program's own listings. specs/protocol/sent.md §2.
//!
//! Python lists the folder of its script before the first import, whatever it then does. To the
//! file system, that looks like a search for data. So a module of ours runs first, and announces
//! both. Without it, every listing counts.

use crate::{confinement::view::View, variables::Variables};
use pocketmesh_types::Native;
use std::{ffi::OsString, fs, io, path::Path};

const FOLDER: &str = "/pocketmesh/imports";
const MODULE: &str = "sitecustomize.py";
const SEARCH_PATH: &str = "PYTHONPATH";

/// What that module says by looking up a name in a folder.
#[derive(Clone, Copy)]
pub enum Notice<'a> {
    /// The next listing serves an import.
    Import,
    /// The program lists the folder. The kernel may answer that from an import's listing.
    Listing,
    /// An import would take this module from the folder.
    Module(&'a str),
}

impl<'a> Notice<'a> {
    pub fn of(name: &'a str) -> Option<Self> {
        let what = name.strip_prefix(".pocketmesh-")?;
        match what.split_once('.') {
            Some(("import", _)) => Some(Self::Import),
            Some(("module", module)) => Some(Self::Module(module)),
            _ => (what == "listing").then_some(Self::Listing),
        }
    }
}

/// Whether a task may run a script in a folder of which it has only a part.
pub fn may_lack_modules(native: &Native) -> bool {
    let mut listed = native.sent.iter().filter(|sent| sent.on_demand.is_none());
    !native.sends_working_folder() || listed.any(|sent| sent.software.is_none())
}

/// Puts that module into a cell.
pub fn show_in(view: &mut View) -> io::Result<()> {
    let file = view.scratch().join(MODULE);
    fs::write(&file, include_str!("sitecustomize.py"))?;
    view.read(&file, Path::new(FOLDER).join(MODULE));
    Ok(())
}

/// Lets each Python of a command run it.
pub fn add_variable(variables: &mut Variables) {
    let mut folders = OsString::from(FOLDER);
    if let Some(others) = variables.get(SEARCH_PATH).filter(|it| !it.is_empty()) {
        folders.extend([":".as_ref(), others.as_os_str()]);
    }
    variables.insert(SEARCH_PATH.into(), folders);
}
