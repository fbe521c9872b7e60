//! The environment variables of a task, and the commands that its `PATH` leads to.

use crate::{confinement::view, folder::TEMPORARY, group, loans::Loan, task::Setup};
use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
};

/// Without these, libraries start a thread or process for each core of the device.
const POOL_SIZES: [&str; 7] = [
    "OMP_NUM_THREADS",
    "OPENBLAS_NUM_THREADS",
    "MKL_NUM_THREADS",
    "NUMEXPR_NUM_THREADS",
    "VECLIB_MAXIMUM_THREADS",
    "RAYON_NUM_THREADS",
    "LOKY_MAX_CPU_COUNT",
];

pub type Variables = BTreeMap<String, OsString>;

/// The defaults of a task that runs unconfined in `folder`.
pub fn on_device(home: &Path, folder: &Path) -> io::Result<Variables> {
    defaults(home, &folder.join(TEMPORARY), group::search_path())
}

/// The defaults of a confined command.
pub fn in_cell(loan: &Loan) -> io::Result<Variables> {
    defaults(
        view::HOME.as_ref(),
        "/tmp".as_ref(),
        view::search_path(loan),
    )
}

/// Adds the job's variables, and puts the programs of its Python environment first.
pub fn add_job(variables: &mut Variables, setup: &Setup, python: Option<&Path>) -> io::Result<()> {
    let cores = OsString::from(setup.native.needs.cores().to_string());
    if setup.confinement.is_some() || setup.native.needs.cores.is_some() {
        variables.extend(POOL_SIZES.map(|name| (name.into(), cores.clone())));
    }
    variables.extend(
        setup
            .env
            .iter()
            .map(|(name, value)| (name.clone(), value.into())),
    );
    variables.insert("POCKETMESH_CORES".into(), cores);
    if setup.confinement.is_some() {
        variables.insert("POCKETMESH_CONFINED".into(), "1".into());
    }
    if let Some(python) = python {
        let path = [python.join("bin")]
            .into_iter()
            .chain(env::split_paths(&variables["PATH"]));
        variables.insert(
            "PATH".into(),
            env::join_paths(path).map_err(io::Error::other)?,
        );
    }
    Ok(())
}

pub fn add_proxy(variables: &mut Variables, proxy: SocketAddr) {
    let url = format!("http://{proxy}");
    let own = "localhost,127.0.0.1,::1";
    for (name, value) in [
        ("http_proxy", &*url),
        ("https_proxy", &url),
        ("no_proxy", own),
    ] {
        variables.insert(name.into(), value.into());
        variables.insert(name.to_uppercase(), value.into());
    }
}

/// The program that `name` means to a task in the folder `here`.
pub fn find(variables: &Variables, here: &Path, name: &str) -> Option<PathBuf> {
    if name.contains('/') {
        return Some(here.join(name)).filter(|path| path.exists());
    }
    let folders = env::split_paths(variables.get("PATH")?);
    group::find(name, folders.map(|folder| here.join(folder)))
}

fn defaults(home: &Path, temporary: &Path, path: Vec<PathBuf>) -> io::Result<Variables> {
    Ok(Variables::from([
        ("HOME".into(), home.into()),
        ("LANG".into(), "C.UTF-8".into()),
        (
            "PATH".into(),
            env::join_paths(path).map_err(io::Error::other)?,
        ),
        ("TMPDIR".into(), temporary.into()),
    ]))
}
