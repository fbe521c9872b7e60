//! Runs a command in a *cell*: namespaces that bubblewrap makes. specs/protocol/confinement.md.
//!
//! | file | owns |
//! | --- | --- |
//! | `view` | the files that a cell shows |
//! | `sockets`, `private` | the device's sockets and the owner's private files among them |
//! | `mounts` | what keeps the device's later mounts out, and the overlay of sent folders |
//! | `init`, `channel` | the first process of a cell, and its messages |
//! | `restrictions` | what that process gives up before it starts the command |
//! | `proxy` | the only way from a task to the network |
//! | `packages` | the borrowers' Python environments |

mod channel;
pub mod init;
pub mod mounts;
pub mod packages;
mod private;
pub mod proxy;
#[cfg(target_os = "linux")]
mod restrictions;
pub mod sockets;
pub mod view;

use crate::{
    files::{Listing, Temporary},
    group,
    loans::Loan,
    mount::Server,
    task::Fault,
};
pub use channel::Order;
use channel::Report;
use mounts::Overlay;
use proxy::Proxy;
use rustix::{io::ioctl_fionbio, process::Signal};
use std::{
    io::{self, Write},
    net::Shutdown,
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::{net::UnixStream, process::CommandExt},
    },
    path::{Path, PathBuf},
    process::{Child, ChildStdout, Command, Stdio},
    time::Duration,
};
use view::View;

/// The part of a data folder with the folders of confined tasks.
pub const WORK: &str = "native/confined";
/// Usually a cell starts within milliseconds, but a named folder may be on a server that hangs.
const START_TIME_MAX: Duration = Duration::from_secs(60);
/// How often a cell is made if the device's mounts change each time. *Guess*.
const ATTEMPTS_MAX: usize = 10;
/// Not `--disable-userns`, which bubblewrap lacks before 0.8: `restrictions` does that.
const ISOLATION: [&str; 6] = [
    "--unshare-all",
    "--unshare-user",
    "--new-session",
    "--as-pid-1",
    "--hostname",
    "localhost",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Network {
    None,
    Proxy,
    /// The device's own. Never for a borrower's code.
    Device,
}

/// What a cell shows and allows, and its first command.
pub struct Plan {
    pub view: View,
    /// For a task with sent files.
    pub overlay: Option<(Overlay, Server)>,
    pub network: Network,
    pub order: Order,
}

/// A running cell. Its processes end when this is dropped, or the daemon dies.
pub struct Cell {
    channel: UnixStream,
    proc: OwnedFd,
    /// Gets the exit code of each command as one byte, if the cell outlasts them.
    exits: Option<ChildStdout>,
    _proxy: Option<Proxy>,
    scratch: Temporary,
    /// What that held before the first command: the mount points.
    first_contents: Vec<Listing>,
}

impl Cell {
    /// The child has the command's streams. It ends after all processes of the cell, and the caller
    /// must wait for that before it drops the cell. It has the command's exit code, unless another
    /// may follow.
    pub fn start(mut plan: Plan) -> Result<(Child, Self), Fault> {
        plan.order.has_proxy = plan.network == Network::Proxy;
        plan.order.may_see_sockets = plan.view.shown_socket().is_some();
        let (mut child, channel) = make(&plan)?;
        let order = plan.order;
        let first_contents = view::contents_of(plan.view.scratch());
        let Ok((report, descriptors)) = order
            .send(&channel)
            .and_then(|()| Report::receive(&channel))
        else {
            drop(channel);
            return Err(Fault::unsupported(diagnose(child)?));
        };
        let exits = child.stdout.take_if(|_| order.may_follow);
        let adopted = adopt(&order, report, descriptors, &mut child).and_then(|mut others| {
            exits
                .iter()
                .try_for_each(|pipe| ioctl_fionbio(pipe, true))
                .map_err(io::Error::from)?;
            let mut next = || others.next().ok_or_else(out_of_descriptors);
            let proc = next()?;
            let proxy = order.has_proxy.then(|| Proxy::start(next()?.into()));
            Ok((proc, proxy.transpose()?, first_contents?))
        });
        let (proc, _proxy, first_contents) = match adopted {
            Ok(adopted) => adopted,
            Err(fault) => {
                drop(channel);
                child.wait()?;
                return Err(fault);
            }
        };
        let cell = Self {
            channel,
            proc,
            exits,
            _proxy,
            scratch: plan.view.into_scratch(),
            first_contents,
        };
        Ok((child, cell))
    }

    /// Starts another command after the last one has ended, and gives its streams to the `child`.
    pub fn follow(&self, order: &Order, child: &mut Child) -> Result<(), Fault> {
        (&self.channel).write_all(&[channel::NEXT])?;
        order.send(&self.channel)?;
        let (report, descriptors) = Report::receive(&self.channel)?;
        adopt(order, report, descriptors, child).map(drop)
    }

    /// The exit code of the command, once, if it has ended and the cell has not.
    pub fn take_exit(&self) -> Option<u8> {
        let mut code = [0];
        let len = rustix::io::read(self.exits.as_ref()?, &mut code).ok()?;
        (len > 0).then_some(code[0])
    }

    /// Holds its home, `/tmp` and `/dev/shm`.
    pub fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// Whether no command has left anything there.
    pub fn is_as_made(&self) -> bool {
        view::contents_of(self.scratch()).is_ok_and(|now| now == self.first_contents)
    }

    pub fn signal(&self, signal: Signal) {
        // Each fails only if the cell has ended.
        let _ = match signal {
            Signal::STOP => (&self.channel).write_all(&[channel::STOP]),
            Signal::CONT => (&self.channel).write_all(&[channel::CONTINUE]),
            Signal::TERM => (&self.channel).write_all(&[channel::TERMINATE]),
            _ => self.channel.shutdown(Shutdown::Both),
        };
    }

    /// The cell's own `/proc`, which lists exactly its processes.
    pub fn proc(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.proc.as_raw_fd()).into()
    }
}

/// Makes a cell that no later mount reaches. Its `init` waits for an order on the channel.
fn make(plan: &Plan) -> Result<(Child, UnixStream), Fault> {
    for _ in 0..ATTEMPTS_MAX {
        let watch = mounts::Watch::begin()?;
        let (mut child, channel) = start_bubblewrap(plan)?;
        let Ok((Report::Made, descriptors)) = Report::receive(&channel) else {
            drop(channel);
            return Err(Fault::unsupported(diagnose(child)?));
        };
        let is_safe = finish_mounts(plan, descriptors, watch);
        if let Ok(true) = is_safe {
            return Ok((child, channel));
        }
        drop(channel);
        child.wait()?;
        is_safe?;
        tracing::debug!("the device's mounts have changed while a cell was made");
    }
    Err(io::Error::other("the device's mounts keep changing while a task starts").into())
}

fn start_bubblewrap(plan: &Plan) -> Result<(Child, UnixStream), Fault> {
    let (channel, theirs) = UnixStream::pair()?;
    channel.set_read_timeout(Some(START_TIME_MAX))?;
    channel.set_write_timeout(Some(START_TIME_MAX))?;
    let mut command = Command::new(bubblewrap().map_err(Fault::unsupported)?);
    command.args(ISOLATION);
    if plan.network == Network::Device {
        command.arg("--share-net");
    }
    let child = command
        .args(plan.view.arguments())
        .args([view::INIT, init::INIT_COMMAND])
        .env_clear()
        .process_group(0)
        .stdin(OwnedFd::from(theirs))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    Ok((child, channel))
}

/// Returns `false` if a writable mount may have reached the cell before.
fn finish_mounts(
    plan: &Plan,
    mut descriptors: Vec<OwnedFd>,
    watch: mounts::Watch,
) -> Result<bool, Fault> {
    let namespace = descriptors.pop().ok_or_else(out_of_descriptors)?;
    let overlay = plan.overlay.as_ref().map(|(overlay, _)| overlay);
    let (mut child, reports) = mounts::start_finishing(namespace, overlay)?;
    let served = plan
        .overlay
        .as_ref()
        .map_or(Ok(()), |(_, server)| serve(server, &reports));
    let has_succeeded = child.wait()?.success();
    served?;
    if !has_succeeded {
        return Err(Fault::unsupported(diagnose(child)?));
    }
    Ok(!watch.has_seen_change()?)
}

/// Starts to serve the lowest layer, and waits until the overlay is mounted.
fn serve(server: &Server, reports: &UnixStream) -> Result<(), Fault> {
    while let Ok((report, mut descriptors)) = Report::receive(reports) {
        match report {
            Report::NotStarted(why) => return Err(Fault::unsupported(cannot_mount(&why))),
            _ => server.serve(descriptors.pop().ok_or_else(out_of_descriptors)?)?,
        }
    }
    Ok(())
}

/// Why sent folders cannot be shown, with the next step.
pub fn cannot_mount(reason: &str) -> String {
    let remedy = if reason.contains(mounts::FUSE) {
        "run `sudo modprobe fuse` and `sudo chmod 666 /dev/fuse`, or give its container that device"
    } else {
        "that needs Linux 5.11 or later, and a data folder on a local disk"
    };
    format!("this device cannot mount sent folders ({reason}): {remedy}")
}

/// The kernel drops the descriptors of a message if the receiver has no room for them.
fn out_of_descriptors() -> io::Error {
    rustix::io::Errno::MFILE.into()
}

/// Tries to confine a process in the data folder `dir`. Fails with the reason and the next step.
pub fn can_confine(dir: &Path) -> Result<(), String> {
    bubblewrap()?;
    try_cell(dir).map_err(|fault| match fault {
        Fault::Task(_, why) => why,
        Fault::Device(error) if error.kind() == io::ErrorKind::Unsupported => error.to_string(),
        Fault::Device(error) => format!("cannot confine a task: {error}; check the data folder"),
    })
}

fn try_cell(dir: &Path) -> Result<(), Fault> {
    let (mut child, _cell) = Cell::start(Plan {
        view: View::new(dir, &Loan::default())?,
        overlay: None,
        network: Network::None,
        order: Order {
            command: ["/bin/sh", "-c", ":"].map(Into::into).into(),
            ..Order::default()
        },
    })?;
    if child.wait()?.success() {
        Ok(())
    } else {
        Err(Fault::unsupported(diagnose(child)?))
    }
}

/// The program that makes cells, or why this device has none.
pub fn bubblewrap() -> Result<PathBuf, &'static str> {
    if !cfg!(target_os = "linux") {
        return Err("only Linux can confine tasks: lend a Linux device or virtual machine");
    }
    if crate::is_root() {
        return Err("native tasks never run as root: run pocketmesh as an ordinary user");
    }
    group::find("bwrap", group::search_path())
        .ok_or("confined tasks need `bwrap`: install the package bubblewrap")
}

/// Gives the streams that `init` has sent to the `child`. Returns the other descriptors.
fn adopt(
    order: &Order,
    report: Report,
    descriptors: Vec<OwnedFd>,
    child: &mut Child,
) -> Result<impl Iterator<Item = OwnedFd> + use<>, Fault> {
    let name = &order.command[0];
    match report {
        Report::Started => {}
        Report::Made => return Err(io::Error::from(io::ErrorKind::InvalidData).into()),
        Report::Lacks(needed) => return Err(Fault::lacks(&needed)),
        // No other device would have such a command either.
        Report::NotFound if name.contains(['/', ' ']) => return Err(Fault::not_found(name)),
        Report::NotFound => return Err(Fault::lacks(name)),
        Report::NotStarted(why) => return Err(Fault::not_started(name, why)),
    }
    let mut descriptors = descriptors.into_iter();
    let mut next = || descriptors.next().ok_or_else(out_of_descriptors);
    child.stdin = Some(next()?.into());
    if order.may_follow {
        child.stdout = Some(next()?.into());
        child.stderr = Some(next()?.into());
    }
    Ok(descriptors)
}

/// Ubuntu 24.04 lets a program make user namespaces only if its AppArmor profile says so.
fn apparmor_remedy() -> String {
    let program = bubblewrap().and_then(|path| path.canonicalize().map_err(|_| ""));
    let program = program.unwrap_or_else(|_| "/usr/bin/bwrap".into());
    format!(
        "allow `bwrap` user namespaces with `echo 'abi <abi/4.0>, profile pocketmesh-bwrap {} \
         flags=(unconfined) {{ userns, }}' | sudo tee /etc/apparmor.d/pocketmesh-bwrap` and `sudo \
         apparmor_parser -r /etc/apparmor.d/pocketmesh-bwrap`",
        program.display()
    )
}

/// Why a cell did not start, with the next step.
fn diagnose(child: Child) -> io::Result<String> {
    let complaint = child.wait_with_output()?.stderr;
    let complaint = String::from_utf8_lossy(&complaint);
    let setting = |name| crate::family::text_of(&Path::new("/proc/sys").join(name));
    let remedy = if setting("user/max_user_namespaces") == "0\n" {
        "turn user namespaces on with `sysctl user.max_user_namespaces=10000`"
    } else if setting("kernel/unprivileged_userns_clone") == "0\n" {
        "turn user namespaces on with `sysctl kernel.unprivileged_userns_clone=1`"
    } else if setting("kernel/apparmor_restrict_unprivileged_userns") == "1\n" {
        &apparmor_remedy()
    } else {
        "allow user namespaces in the container or service that runs pocketmesh"
    };
    let reason = complaint.lines().next().unwrap_or("bwrap has failed");
    Ok(format!(
        "this device cannot confine tasks ({reason}): {remedy}"
    ))
}
