//! The files that a cell shows, as arguments of bubblewrap. Whatever is not named here is absent.

use super::{private, sockets};
use crate::{
    family,
    files::{self, Listing, Temporary},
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

const PROGRAMS: [&str; 7] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/nix/store",
    "/gnu/store",
];
/// Programs keep their settings and data there too, and no package manager has set their modes.
const ADD_ONS: &str = "/opt";
/// The part of `/usr` that the owner fills by hand.
const LOCAL_PROGRAMS: &str = "/usr/local";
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

/// Programs probe these for the system's own files, so only what a job names in them is the owner's.
const SHARED: [&str; 8] = [
    "/tmp",
    "/run",
    "/var",
    "/var/cache",
    "/var/lib",
    "/var/run",
    "/var/tmp",
    "/boot",
];

/// The folders of a cell's scratch, and their paths there.
const SCRATCH: [(&str, &str); 3] = [("home", HOME), ("tmp", "/tmp"), ("shm", "/dev/shm")];

const READ_ONLY: &str = "--ro-bind";
const LINK: &str = "--symlink";
const COVER: &str = "--tmpfs";
const FOLDER: &str = "--dir";
/// Bubblewrap takes 9,000 arguments, and reads the table of mounts again for each mount.
const MOUNTS_MAX: usize = 2_000;

/// One option of bubblewrap.
struct Mount {
    option: &'static str,
    /// `None` for an empty folder.
    source: Option<PathBuf>,
    at: PathBuf,
}

/// What stands in a cell for a path of the task's owner, until the overlay is mounted there.
pub enum MountPoint {
    Folder,
    File,
    /// With this target. It needs no mount.
    Link(PathBuf),
}

/// The mounts of one cell. A later one covers an earlier one.
pub struct View {
    mounts: Vec<Mount>,
    /// The data folder's real path.
    dir: PathBuf,
    /// Holds the cell's home, `/tmp` and `/dev/shm`. It is new, so it has no task's links.
    scratch: Temporary,
    /// The real paths of the lent folders.
    lent: Vec<PathBuf>,
    socket: Option<PathBuf>,
    /// Other paths of the lent folders, each with its real one.
    links: BTreeMap<PathBuf, PathBuf>,
}

impl View {
    pub fn new(dir: &Path, loan: &Loan) -> io::Result<Self> {
        let mut view = Self {
            mounts: Vec::new(),
            scratch: Temporary::new_in(&dir.join(super::WORK))?,
            dir: dir.canonicalize()?,
            lent: Vec::new(),
            socket: None,
            links: BTreeMap::new(),
        };
        view.add_scratch()?;
        view.add_system()?;
        if loan.is_for_owner {
            view.add_programs(ADD_ONS.as_ref());
        } else {
            view.hide_private(&loan.folders);
        }
        if loan.gpu {
            existing(GPU_DEVICES).for_each(|path| view.add("--dev-bind", &path, &path));
            existing(GPU_SETTINGS).for_each(|path| view.read(&path, &path));
        }
        view.add_lent(dir, &loan.folders);
        if sockets::are_unguarded() {
            let mut shown = view.lent.clone();
            if loan.is_for_owner {
                shown.push(ADD_ONS.into());
            }
            view.socket = sockets::bound_in(&shown).or_else(|| sockets::found_in(&view.lent));
        }
        Ok(view)
    }

    /// Shows a file or folder read-only, but not the data folder within it.
    pub fn read(&mut self, source: &Path, at: impl AsRef<Path>) {
        self.add(READ_ONLY, source, at.as_ref());
        if let Ok(real) = source.canonicalize()
            && let Ok(below) = self.dir.strip_prefix(real)
        {
            self.cover(at.as_ref().join(below));
        }
    }

    pub fn write(&mut self, source: &Path, at: impl AsRef<Path>) {
        self.add("--bind", source, at.as_ref());
    }

    pub fn add_folder(&mut self, at: impl AsRef<Path>) {
        self.mounts.push(Mount {
            option: FOLDER,
            source: None,
            at: at.as_ref().into(),
        });
    }

    /// Whether the cell has nothing of this device's at a path, above it, or below it.
    pub fn is_free(&self, path: &Path) -> bool {
        let mut taken = self.mounts.iter().map(|it| &it.at).chain(self.links.keys());
        !SHARED.iter().any(|shared| path == Path::new(shared))
            && !taken.any(|place| is_in_the_way(place, path))
    }

    /// The outermost folder that can be the owner's, so that a task finds this path. The more it
    /// covers, the more of the task's misses show.
    pub fn root_for(&self, path: &Path) -> PathBuf {
        let free = path.ancestors().filter(|above| self.is_free(above)).last();
        free.unwrap_or(path).into()
    }

    /// Puts a mount point in place of whatever this device has at a path.
    pub fn make_room(&mut self, at: &Path, point: &MountPoint) -> io::Result<()> {
        let refused = |why| {
            let text = format!("this device cannot show {at:?}, {why}: move it to another path");
            io::Error::new(io::ErrorKind::Unsupported, text)
        };
        if !self.is_free(at) && holds_libraries(at) {
            return Err(refused("where it has libraries of its own"));
        }
        self.open_lent_link(at)?;
        // No mount point can be made in a read-only folder, so its other entries take its place.
        let is_above = |it: &Mount| it.option == READ_ONLY && at.starts_with(&it.at) && it.at != at;
        while let Some(position) = self.mounts.iter().position(is_above) {
            let entries = self.mounts[position].entries()?;
            self.mounts.splice(position..=position, entries);
        }
        let is_replaced =
            |it: &Mount| it.at.starts_with(at) || (it.option == LINK && at.starts_with(&it.at));
        self.mounts.retain(|it| !is_replaced(it));
        match point {
            MountPoint::Folder => self.add_folder(at),
            MountPoint::File => self.read(Path::new("/dev/null"), at),
            MountPoint::Link(target) => self.add(LINK, target, at),
        }
        if self.mounts.len() > MOUNTS_MAX {
            return Err(refused("beside so many other files"));
        }
        Ok(())
    }

    /// A lent folder below `/tmp` is a link. If `at` lies below it, links to the other entries of
    /// each folder on the way take its place.
    fn open_lent_link(&mut self, at: &Path) -> io::Result<()> {
        let is_above = |it: &Mount| {
            let is_lent = it
                .source
                .as_ref()
                .is_some_and(|it| it.starts_with(LENT_TMP));
            it.option == LINK && is_lent && at.starts_with(&it.at) && it.at != at
        };
        while let Some(position) = self.mounts.iter().position(is_above) {
            let Mount { source, at, .. } = self.mounts.remove(position);
            for entry in fs::read_dir(&at).into_iter().flatten() {
                let name = entry?.file_name();
                let target = source.clone().unwrap_or_default().join(&name);
                self.add(LINK, &target, &at.join(name));
            }
        }
        Ok(())
    }

    pub fn arguments(&self) -> Vec<OsString> {
        let fixed = [
            "--proc", "/proc", "--dev", "/dev", "--dir", TASK, "--chdir", TASK,
        ];
        let mut arguments = Vec::from(fixed.map(OsString::from));
        // These file systems in memory become read-only at the end, because nothing measures them.
        let mut in_memory = Vec::from(["/dev", "/"].map(Path::new));
        let mut taken = Vec::from(["/proc", "/dev", "/pocketmesh"].map(Path::new));
        for Mount { option, source, at } in &self.mounts {
            arguments.push(option.into());
            arguments.extend(source.iter().chain([at]).map(Into::into));
            if *option == COVER {
                in_memory.retain(|covered| !covered.starts_with(at));
                in_memory.push(at);
            } else {
                taken.push(at);
            }
        }
        for (link, real) in &self.links {
            if !taken.iter().any(|place| is_in_the_way(place, link)) {
                arguments.extend([LINK.into(), real.into(), link.into()]);
                taken.push(link);
            }
        }
        for path in in_memory {
            arguments.extend(["--remount-ro".into(), path.into()]);
        }
        arguments
    }

    /// A socket of the device that the cell shows, and that nothing else keeps it from using.
    pub fn shown_socket(&self) -> Option<&Path> {
        self.socket.as_deref()
    }

    /// The lent folders, if a task would be able to use a socket that appears there.
    pub fn watched_for_sockets(&self) -> Vec<PathBuf> {
        if self.socket.is_none() && sockets::are_unguarded() {
            self.lent.clone()
        } else {
            Vec::new()
        }
    }

    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    pub fn into_scratch(self) -> Temporary {
        self.scratch
    }

    fn add_scratch(&mut self) -> io::Result<()> {
        for (name, at) in SCRATCH {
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

    fn add_programs(&mut self, path: &Path) {
        match path.canonicalize() {
            Ok(real) if real != path && is_among_programs(&real) => self.add(LINK, &real, path),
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

    /// A task has the owner's user id, so modes alone keep nothing from it.
    fn hide_private(&mut self, lent: &[PathBuf]) {
        let mut settled = Vec::from([self.dir.clone()]);
        settled.extend(own_home().into_iter().chain(lent.iter().cloned()));
        for path in private::below(LOCAL_PROGRAMS.as_ref(), &settled) {
            if path.is_dir() {
                self.cover(path);
            } else {
                self.read(Path::new("/dev/null"), path);
            }
        }
    }

    fn add_system(&mut self) -> io::Result<()> {
        for path in PROGRAMS {
            self.add_programs(path.as_ref());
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
        for folder in &shown {
            self.add_named(folder);
        }
        self.lent = shown;
    }

    fn add_named(&mut self, folder: &Path) {
        let Ok(below) = folder.strip_prefix("/tmp") else {
            return self.read(folder, folder);
        };
        // Landlock would extend the rights on the task's own `/tmp` to a mount below it.
        let at = Path::new(LENT_TMP).join(below);
        self.read(folder, &at);
        self.add(LINK, &at, folder);
    }

    fn cover(&mut self, at: PathBuf) {
        self.mounts.push(Mount {
            option: COVER,
            source: None,
            at,
        });
    }

    fn add(&mut self, option: &'static str, source: &Path, at: &Path) {
        self.mounts.push(Mount {
            option,
            source: Some(source.into()),
            at: at.into(),
        });
    }
}

impl Mount {
    /// The mounts that show the same as this one, but not its folder itself.
    fn entries(&self) -> io::Result<Vec<Self>> {
        let folders = self.source.iter().flat_map(fs::read_dir);
        let entries = folders.flatten().map(|entry| {
            let entry = entry?;
            let target = fs::read_link(entry.path()).ok();
            Ok(Self {
                option: target.as_ref().map_or(READ_ONLY, |_| LINK),
                source: target.or(Some(entry.path())),
                at: self.at.join(entry.file_name()),
            })
        });
        entries.collect()
    }
}

/// Whether a mount at this path could replace a library of this program. `init` loads them before
/// it gives up its rights.
fn holds_libraries(path: &Path) -> bool {
    let maps = family::text_of(Path::new("/proc/self/maps"));
    let files = maps
        .lines()
        .filter_map(|line| line.get(line.find(" /")? + 1..));
    let libraries = files.filter(|file| file.contains(".so"));
    let mut folders = libraries.filter_map(|library| Path::new(library).parent());
    folders.any(|folder| folder.starts_with(path) || path.starts_with(folder))
}

/// What the commands of a cell with this `scratch` find in its writable folders.
pub fn contents_of(scratch: &Path) -> io::Result<Vec<Listing>> {
    let folders = SCRATCH.iter().map(|(name, _)| scratch.join(name));
    folders.map(|folder| files::list(&folder)).collect()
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
        let is_add_on = loan.is_for_owner && folder.starts_with(ADD_ONS);
        is_named || ((is_among_programs(folder) || is_add_on) && !is_private)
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

/// Whether a cell has temporary files of its own at this path, or nothing.
pub fn is_scratch(path: &Path) -> bool {
    !is_of_system(path) && SHARED.iter().any(|shared| path.starts_with(shared))
}

/// Whether every cell shows this path.
pub fn is_of_system(path: &Path) -> bool {
    is_among_programs(path) || SETTINGS.split(' ').any(|shown| path.starts_with(shown))
}

pub fn is_among_programs(path: &Path) -> bool {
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
