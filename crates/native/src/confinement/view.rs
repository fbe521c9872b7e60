//! The files that a cell shows, as arguments of bubblewrap. Whatever is not named here is absent.

use crate::{
    family,
    files::Temporary,
    group,
    loans::{self, Loan},
};
use rustix::process::{getgid, getuid};
use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

// Paths inside a cell.
pub const INIT: &str = "/pocketmesh/init";
pub const TASK: &str = "/pocketmesh/task";
pub const HOME: &str = "/pocketmesh/home";
pub const ENVIRONMENT: &str = "/pocketmesh/python";
pub const INTERPRETERS: &str = "/pocketmesh/interpreters";
const LENT_TMP: &str = "/pocketmesh/lent";
/// Where Landlock leaves the decision to the mounts.
#[cfg(target_os = "linux")]
pub const WRITABLE: [&str; 7] = [
    TASK,
    HOME,
    ENVIRONMENT,
    INTERPRETERS,
    "/tmp",
    "/dev",
    "/proc",
];

const PROGRAMS: [&str; 8] = [
    "/usr",
    "/opt",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/nix/store",
    "/gnu/store",
];
/// What these programs need. The rest of `/etc` may hold passwords, as `pip.conf` does.
const SETTINGS: &str = "\
    /etc/alternatives /etc/ld.so.* /etc/localtime /etc/timezone /etc/locale.alias /etc/os-release \
    /etc/protocols /etc/services /etc/mime.types /etc/papersize /etc/fonts /etc/R /etc/python3* \
    /etc/perl /etc/java* /etc/octave* /etc/matplotlibrc /etc/ImageMagick* /etc/ghostscript \
    /etc/texmf /etc/openmpi /etc/ssl/certs /etc/ssl/cert.pem /etc/ssl/openssl.cnf \
    /etc/ca-certificates /etc/crypto-policies /etc/pki/ca-trust /etc/pki/tls/certs \
    /etc/pki/tls/cert.pem /var/cache/fontconfig /var/lib/ghostscript /var/lib/texmf \
    /sys/devices/system/cpu /sys/devices/system/node";
/// Not `/dev/dri/card*`, which show the screen.
const GPU_DEVICES: &str = "/dev/nvidia* /dev/dri/renderD* /dev/kfd /dev/dxg";
const GPU_SETTINGS: &str = "\
    /etc/OpenCL /etc/vulkan /etc/glvnd /sys/bus /sys/class /sys/dev /sys/devices /sys/module";

/// The mounts of one cell. A later one covers an earlier one.
pub struct View {
    arguments: Vec<OsString>,
    /// The data folder's real path.
    dir: PathBuf,
    /// Holds the cell's home, `/tmp` and `/dev/shm`. It is new, so it has no task's links.
    scratch: Temporary,
    /// File systems in memory. They become read-only at the end, because nothing measures them.
    in_memory: Vec<PathBuf>,
    has_named_folders: bool,
    /// The paths in the cell at which something is shown.
    places: Vec<PathBuf>,
    /// Other paths of the lent folders, each with its real one.
    links: BTreeMap<PathBuf, PathBuf>,
}

impl View {
    pub fn new(dir: &Path, loan: &Loan) -> io::Result<Self> {
        let mut view = Self {
            arguments: [
                "--proc", "/proc", "--dev", "/dev", "--dir", TASK, "--chdir", TASK,
            ]
            .map(Into::into)
            .into(),
            scratch: Temporary::new_in(&dir.join(super::WORK))?,
            dir: dir.canonicalize()?,
            in_memory: vec!["/dev".into(), "/".into()],
            has_named_folders: !loan.folders.is_empty(),
            places: ["/proc", "/dev", "/pocketmesh"].map(Into::into).into(),
            links: BTreeMap::new(),
        };
        view.add_scratch()?;
        view.add_system()?;
        if loan.gpu {
            existing(GPU_DEVICES).for_each(|path| view.add("--dev-bind", &path, &path));
            existing(GPU_SETTINGS).for_each(|path| view.read(&path, &path));
        }
        view.add_lent(dir, &loan.folders);
        Ok(view)
    }

    /// Shows a file or folder read-only, but not the data folder within it.
    pub fn read(&mut self, source: &Path, at: impl AsRef<Path>) {
        self.add("--ro-bind", source, at.as_ref());
        if let Ok(real) = source.canonicalize()
            && let Ok(below) = self.dir.strip_prefix(real)
        {
            self.cover(at.as_ref().join(below));
        }
    }

    pub fn write(&mut self, source: &Path, at: &str) {
        self.add("--bind", source, at.as_ref());
    }

    pub fn arguments(&self) -> Vec<OsString> {
        let mut arguments = self.arguments.clone();
        let mut taken = Vec::from_iter(&self.places);
        for (link, real) in &self.links {
            if !taken.iter().any(|place| is_in_the_way(place, link)) {
                arguments.extend(["--symlink".into(), real.into(), link.into()]);
                taken.push(link);
            }
        }
        for path in &self.in_memory {
            arguments.extend(["--remount-ro".into(), path.into()]);
        }
        arguments
    }

    /// A socket may appear in a named folder at any time. Among programs, sockets are rare.
    pub fn may_show_sockets(&self) -> bool {
        let sockets = family::text_of(Path::new("/proc/net/unix"));
        let mut paths = sockets
            .lines()
            .filter_map(|line| line.split_whitespace().nth(7));
        self.has_named_folders || paths.any(|path| is_among_programs(path.as_ref()))
    }

    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    pub fn into_scratch(self) -> Temporary {
        self.scratch
    }

    fn add_scratch(&mut self) -> io::Result<()> {
        for (name, at) in [("home", HOME), ("tmp", "/tmp"), ("shm", "/dev/shm")] {
            let folder = self.scratch().join(name);
            fs::create_dir(&folder)?;
            self.write(&folder, at);
        }
        let user = getuid().as_raw();
        let group = getgid().as_raw();
        for (name, text) in [
            ("passwd", format!("task:x:{user}:{group}::{HOME}:/bin/sh\n")),
            ("group", format!("task:x:{group}:\n")),
            ("hosts", "127.0.0.1 localhost\n::1 localhost\n".into()),
        ] {
            let file = self.scratch().join(name);
            fs::write(&file, text)?;
            self.read(&file, Path::new("/etc").join(name));
        }
        Ok(())
    }

    fn add_system(&mut self) -> io::Result<()> {
        for path in PROGRAMS.map(Path::new) {
            match path.canonicalize() {
                Ok(real) if real != path && is_among_programs(&real) => {
                    self.add("--symlink", &real, path);
                }
                Ok(real) => {
                    self.read(path, path);
                    if let Some(home) = own_home()
                        && let Ok(below) = home.strip_prefix(real)
                    {
                        self.cover(path.join(below));
                    }
                }
                Err(_) => {}
            }
        }
        existing(SETTINGS).for_each(|path| self.read(&path, &path));
        // It lists the keys of the user.
        existing("/proc/keys").for_each(|path| self.read(Path::new("/dev/null"), path));
        // After an upgrade, the kernel marks the old path like this.
        let program = env::current_exe()?;
        let replaced = program
            .to_str()
            .and_then(|path| path.strip_suffix(" (deleted)"));
        self.read(replaced.map_or(&program, Path::new), INIT);
        Ok(())
    }

    /// Since the loan, a folder may have vanished, or become a link to another. So only real paths
    /// are mounted. Any other becomes a link, which opens nothing by itself.
    fn add_lent(&mut self, dir: &Path, folders: &[PathBuf]) {
        let mut shown = Vec::new();
        for folder in folders {
            match loans::check_folder(dir, folder) {
                Ok(real) if real == *folder => shown.push(real),
                Ok(real) if folders.iter().any(|lent| real.starts_with(lent)) => {
                    self.links.insert(folder.clone(), real);
                }
                _ => tracing::warn!(?folder, "a lent folder is gone or has moved: lend it again"),
            }
        }
        shown.sort();
        shown.dedup_by(|inner, outer| inner.starts_with(outer));
        for folder in shown {
            self.add_named(&folder);
        }
    }

    fn add_named(&mut self, folder: &Path) {
        let Ok(below) = folder.strip_prefix("/tmp") else {
            return self.read(folder, folder);
        };
        // Landlock would extend the rights on the task's own `/tmp` to a mount below it.
        let at = Path::new(LENT_TMP).join(below);
        self.read(folder, &at);
        self.add("--symlink", &at, folder);
    }

    fn cover(&mut self, path: PathBuf) {
        self.arguments
            .extend(["--tmpfs".into(), path.clone().into()]);
        self.in_memory.retain(|covered| !covered.starts_with(&path));
        self.in_memory.push(path);
    }

    fn add(&mut self, option: &str, source: &Path, at: &Path) {
        self.arguments
            .extend([option.into(), source.into(), at.into()]);
        self.places.push(at.into());
    }
}

/// Bubblewrap cannot mount below a link, or put one into a shown folder other than the new `/tmp`.
fn is_in_the_way(place: &Path, link: &Path) -> bool {
    place.starts_with(link) || (link.starts_with(place) && place != Path::new("/tmp"))
}

/// The folders of the daemon's `PATH` that a cell shows, and the usual ones.
pub fn search_path(loan: &Loan) -> Vec<PathBuf> {
    let home = own_home();
    let mut path = group::search_path();
    path.retain(|folder| {
        let is_private = home.as_ref().is_some_and(|home| folder.starts_with(home));
        let is_named = loan.folders.iter().any(|named| folder.starts_with(named));
        is_named || (is_among_programs(folder) && !is_private)
    });
    for usual in ["/usr/local/bin", "/usr/bin", "/bin"].map(PathBuf::from) {
        if !path.contains(&usual) {
            path.push(usual);
        }
    }
    path
}

/// Whether a loan with the GPU would show any device.
pub fn has_gpu() -> bool {
    existing(GPU_DEVICES).next().is_some()
}

/// Whether every cell shows this path.
pub fn is_of_system(path: &Path) -> bool {
    is_among_programs(path) || SETTINGS.split(' ').any(|shown| path.starts_with(shown))
}

fn is_among_programs(path: &Path) -> bool {
    PROGRAMS.iter().any(|folder| path.starts_with(folder))
}

/// `None` for the account of a service, whose home may be a folder such as `/usr/sbin`.
fn own_home() -> Option<PathBuf> {
    let home = env::home_dir()?.canonicalize().ok()?;
    (home.metadata().ok()?.uid() == getuid().as_raw()).then_some(home)
}

/// The paths that match one of these patterns, each of which may end with `*`.
pub fn existing(patterns: &str) -> impl Iterator<Item = PathBuf> {
    let paths = patterns.split(' ').flat_map(|pattern| {
        let Some((folder, start)) = pattern
            .strip_suffix('*')
            .and_then(|path| path.rsplit_once('/'))
        else {
            return vec![PathBuf::from(pattern)];
        };
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        entries
            .filter(|entry| entry.file_name().to_string_lossy().starts_with(start))
            .map(|entry| entry.path())
            .collect()
    });
    paths.filter(|path| path.exists())
}
