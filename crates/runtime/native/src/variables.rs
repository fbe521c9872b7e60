//! The environment variables of a task, and the commands that its `PATH` leads to.

use crate::{confinement::view, folder::TEMPORARY, group, loans::Loan, task::Setup};
use pocketmesh_types::{Native, native::Software};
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

/// Says which cards a process uses.
pub const CARDS: &str = "CUDA_VISIBLE_DEVICES";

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
    add_software(variables, &setup.native);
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

/// Lets a task find the software that its job has sent. The first folder takes precedence.
fn add_software(variables: &mut Variables, native: &Native) {
    for sent in native.sent.iter().rev() {
        let place = sent
            .paths
            .first()
            .and_then(|path| native.place_of(path).ok());
        let Some((software, place)) = sent.software.zip(place) else {
            continue;
        };
        let (list, first, prefix) = match software {
            Software::CondaEnvironment => ("PATH", format!("/{place}/bin"), Some("CONDA_PREFIX")),
            Software::VirtualEnvironment => ("PATH", format!("/{place}/bin"), Some("VIRTUAL_ENV")),
            Software::RLibrary => ("R_LIBS", format!("/{place}"), None),
        };
        let mut folders = OsString::from(first);
        if let Some(others) = variables.get(list) {
            folders.extend([":".as_ref(), others.as_os_str()]);
        }
        variables.insert(list.into(), folders);
        variables.extend(prefix.map(|name| (name.into(), format!("/{place}").into())));
    }
}

/// The names of this device's NVIDIA cards in `CUDA_VISIBLE_DEVICES`. If the daemon has that
/// variable itself, only those count that it names.
pub fn cards() -> Vec<String> {
    if let Ok(names) = env::var(CARDS) {
        // As in CUDA, a negative number ends the list.
        let names = names.split(',').map(str::trim);
        let names = names.take_while(|name| !name.is_empty() && !name.starts_with('-'));
        return names.map(Into::into).collect();
    }
    let is_card = |path: &PathBuf| {
        let number = path.to_str().and_then(|it| it.strip_prefix("/dev/nvidia"));
        number.is_some_and(|number| number.parse::<u16>().is_ok())
    };
    let count = view::existing("/dev/nvidia*").filter(is_card).count();
    (0..count).map(|number| number.to_string()).collect()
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
