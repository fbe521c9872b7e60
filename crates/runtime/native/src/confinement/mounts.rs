//! Keeps later mounts of the device out of a cell, and mounts the layers of sent folders there.
//! specs/protocol/confinement.md §2.
//!
//! Bubblewrap makes read-only what is mounted when it starts. But the device's later mounts
//! propagate into the cell with their own flags, and bubblewrap has no option against that.
//!
//! `init` has no right to change mounts, and on Ubuntu only `bwrap` may create a user namespace.
//! The daemon's user has all rights in the cell's namespaces, so a short process enters them from
//! outside, makes every mount private, and adds the overlay.

use super::{channel::Report, view::View};
use crate::folder::UPPER;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::{Deserialize, Serialize};
use std::{
    fs::File,
    io,
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::net::UnixStream,
    },
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// With this argument after [`INIT_COMMAND`](super::init::INIT_COMMAND), a process calls
/// [`finish_cell`].
pub const MAKE_PRIVATE: &str = "make-private";

/// Through this device, the daemon serves a file system.
pub const FUSE: &str = "/dev/fuse";
/// Where a cell has the layers until they are joined, and the names there.
const STAGE: &str = "/pocketmesh/layers";
const OWN: &str = "own";
const SERVED: &str = "served";
const CACHED: &str = "cached";
const JOINED: &str = "joined";

/// How the layers in a cell become the owner's folders.
#[derive(Default, Serialize, Deserialize)]
pub struct Overlay {
    /// The trees below the top layer, by their names on the stage.
    lower: Vec<String>,
    /// Whether a layer of cached files lies below the daemon's file system.
    has_cached: bool,
    /// Paths on the stage, each with the path at which the task finds it.
    binds: Vec<(PathBuf, PathBuf)>,
    /// The paths at which the task finds the overlay.
    pub roots: Vec<PathBuf>,
}

impl Overlay {
    /// `own` has the top layer.
    pub fn new<'a>(view: &mut View, own: &Path, trees: impl Iterator<Item = &'a Path>) -> Self {
        let stage = Path::new(STAGE);
        view.write(own, stage.join(OWN));
        view.add_folder(stage.join(SERVED));
        view.add_folder(stage.join(JOINED));
        let mut overlay = Self::default();
        for (number, tree) in trees.enumerate() {
            view.read(tree, stage.join(number.to_string()));
            overlay.lower.push(number.to_string());
        }
        overlay
    }

    pub fn add_cached(&mut self, view: &mut View, layer: &Path) {
        view.read(layer, Path::new(STAGE).join(CACHED));
        self.has_cached = true;
    }

    /// Shows what the layers have at an absolute path.
    pub fn show(&mut self, root: &Path) {
        self.bind(JOINED.as_ref(), root);
        self.roots.push(root.into());
    }

    /// Shows the top layer alone at a path below a root.
    pub fn bypass(&mut self, at: &Path) {
        self.bind(&Path::new(OWN).join(UPPER), at);
    }

    /// Shows a file or folder of this device read-only, at a path below a root.
    pub fn show_in_place(&mut self, view: &mut View, source: &Path, at: &Path) {
        let staged = Path::new(STAGE).join(format!("in-place-{}", self.binds.len()));
        view.read(source, &staged);
        self.binds.push((staged, at.into()));
    }

    fn bind(&mut self, layer: &Path, at: &Path) {
        let below = at.strip_prefix("/").unwrap_or(at);
        self.binds
            .push((Path::new(STAGE).join(layer).join(below), at.into()));
    }
}

/// Notices when the device mounts or unmounts anything.
pub struct Watch(File);

impl Watch {
    pub fn begin() -> io::Result<Self> {
        File::open("/proc/self/mountinfo").map(Self)
    }

    pub fn has_seen_change(self) -> io::Result<bool> {
        let mut table = [PollFd::new(&self.0, PollFlags::PRI)];
        let at_once = Timespec::default();
        Ok(rustix::io::retry_on_intr(|| poll(&mut table, Some(&at_once)))? > 0)
    }
}

/// Starts the process that calls [`finish_cell`]. The daemon cannot, because it has threads. The
/// process reports on the stream: with the descriptor of [`FUSE`] if there is an overlay, and with
/// its failure.
pub fn start_finishing(
    namespace: OwnedFd,
    overlay: Option<&Overlay>,
) -> io::Result<(Child, UnixStream)> {
    let (reports, theirs) = UnixStream::pair()?;
    let child = Command::new("/proc/self/exe")
        .args([super::init::INIT_COMMAND, MAKE_PRIVATE])
        .args(overlay.map(serde_json::to_string).transpose()?)
        .env_clear()
        .stdin(namespace)
        .stdout(OwnedFd::from(theirs))
        .stderr(Stdio::piped())
        .spawn()?;
    Ok((child, reports))
}

/// Finishes the mounts of the namespace that is the standard input.
pub fn finish_cell(overlay: Option<&str>) -> io::Result<()> {
    let reports = UnixStream::from(io::stdout().as_fd().try_clone_to_owned()?);
    let overlay = overlay.map(serde_json::from_str).transpose()?;
    let finished = mount_in(io::stdin().as_fd(), overlay, &reports);
    if let Err(error) = &finished {
        Report::NotStarted(error.to_string()).send(&reports, Vec::new())?;
    }
    finished
}

/// Moves this process into a mount namespace, ends all propagation into that, and adds the overlay.
#[cfg(target_os = "linux")]
#[expect(
    unsafe_code,
    reason = "rustix has no safe call for a namespace's owner"
)]
fn mount_in(
    namespace: BorrowedFd<'_>,
    overlay: Option<Overlay>,
    reports: &UnixStream,
) -> io::Result<()> {
    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
    use std::os::fd::{AsRawFd, FromRawFd};

    // It is not the user namespace of `init`: bubblewrap makes a second one after it has mounted.
    // SAFETY: this request takes no argument, and touches no memory.
    let owner = unsafe { libc::ioctl(namespace.as_raw_fd(), libc::NS_GET_USERNS) };
    if owner < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the descriptor is new, and nothing else owns it.
    let owner = unsafe { OwnedFd::from_raw_fd(owner) };
    move_into_link_name_space(owner.as_fd(), Some(LinkNameSpaceType::User))?;
    // The kernel accepts only a descriptor of this user namespace, and the cell lacks the device.
    let device = overlay.as_ref().map(|_| open_fuse()).transpose()?;
    move_into_link_name_space(namespace, Some(LinkNameSpaceType::Mount))?;
    mount("", "/", "", libc::MS_REC | libc::MS_PRIVATE, "")?;
    match overlay.zip(device) {
        Some((overlay, device)) => join_layers(&overlay, device, reports),
        None => Ok(()),
    }
}

#[cfg(not(target_os = "linux"))]
fn mount_in(_: BorrowedFd<'_>, _: Option<Overlay>, _: &UnixStream) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn open_fuse() -> io::Result<File> {
    let device = File::options().read(true).write(true).open(FUSE);
    device.map_err(|error| io::Error::new(error.kind(), format!("cannot open {FUSE}: {error}")))
}

#[cfg(target_os = "linux")]
fn join_layers(overlay: &Overlay, device: File, reports: &UnixStream) -> io::Result<()> {
    use crate::folder::WORK;
    use rustix::process::{getgid, getuid};
    use std::os::fd::AsRawFd;

    // Short names let the options hold hundreds of layers.
    std::env::set_current_dir(STAGE)?;
    let plain = libc::MS_NOSUID | libc::MS_NODEV;
    let options = format!(
        "fd={},rootmode=40000,user_id={},group_id={}",
        device.as_raw_fd(),
        getuid().as_raw(),
        getgid().as_raw()
    );
    mount(
        "pocketmesh",
        SERVED,
        "fuse",
        plain | libc::MS_RDONLY,
        &options,
    )?;
    Report::Made.send(reports, vec![device.into()])?;
    let mut lower = Vec::from_iter(overlay.lower.iter().map(String::as_str).chain([SERVED]));
    if overlay.has_cached {
        lower.push(CACHED);
    }
    let lower = lower.join(":");
    // With `volatile`, the end of a cell does not sync the whole disk. But the kernel then refuses
    // its folder a second time, which comes if a cell is made anew before its task has started.
    crate::files::remove(&Path::new(OWN).join(WORK).join("work"))?;
    let options = format!(
        "lowerdir={lower},upperdir={OWN}/{UPPER},workdir={OWN}/{WORK},userxattr,volatile,xino=off"
    );
    mount("overlay", JOINED, "overlay", plain, &options)?;
    for (source, at) in &overlay.binds {
        // A link of the owner's could lead to a lent folder, which would count as writable then.
        if source.canonicalize()? != *source {
            return Err(io::Error::other(format!(
                "{at:?} is not among the sent files"
            )));
        }
        mount(source, at, "", libc::MS_BIND | libc::MS_REC, "")?;
    }
    // The task reaches no layer by itself.
    mount("stage", STAGE, "tmpfs", plain | libc::MS_RDONLY, "")
}

#[cfg(target_os = "linux")]
#[expect(
    unsafe_code,
    reason = "one call does not justify rustix's module for mounts"
)]
fn mount(
    source: impl AsRef<Path>,
    at: impl AsRef<Path>,
    kind: &str,
    flags: libc::c_ulong,
    options: &str,
) -> io::Result<()> {
    use std::ffi::CString;

    let text = |path: &Path| CString::new(path.as_os_str().as_encoded_bytes());
    let from = text(source.as_ref())?;
    let to = text(at.as_ref())?;
    let system = CString::new(kind)?;
    let options = CString::new(options)?;
    let data = options.as_ptr().cast();
    // SAFETY: the call only reads these texts, each of which ends with a zero.
    if unsafe { libc::mount(from.as_ptr(), to.as_ptr(), system.as_ptr(), flags, data) } < 0 {
        let error = io::Error::last_os_error();
        let why = format!("cannot mount {:?}: {error}", source.as_ref());
        return Err(io::Error::new(error.kind(), why));
    }
    Ok(())
}
