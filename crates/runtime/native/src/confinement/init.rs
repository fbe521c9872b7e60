//! The first process of a cell: this program, started again. It starts the command, and signals
//! all processes for the daemon. No task can stop it, and the kernel kills them all when it ends.

use super::channel::{self, Order, Report};
use super::mounts;
#[cfg(target_os = "linux")]
use super::restrictions::restrict;
use crate::{launcher, process::TICK, variables};
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process_group, wait};
use std::{
    env,
    fs::File,
    io::{self, ErrorKind, Read, Write},
    net::{Ipv4Addr, TcpListener},
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixStream,
    },
    process::{Child, Command, ExitCode, Stdio},
    sync::{
        atomic::{AtomicBool, Ordering::SeqCst},
        mpsc::{SyncSender, sync_channel},
    },
    thread,
};

/// Whether the processes were asked to end. A shell does so at once, while its children save.
static IS_TERMINATED: AtomicBool = AtomicBool::new(false);

/// With this first argument, a program that confines tasks must call [`init_main`] at once.
pub const INIT_COMMAND: &str = "confined-init";

/// The whole life of a process that the daemon has started for a cell.
pub fn init_main() -> io::Result<ExitCode> {
    let argument = env::args_os().nth(2).unwrap_or_default();
    if argument == mounts::MAKE_PRIVATE {
        mounts::finish_cell(env::args().nth(3).as_deref())?;
        return Ok(ExitCode::SUCCESS);
    }
    run_cell()
}

/// Returns the command's exit code.
fn run_cell() -> io::Result<ExitCode> {
    // Anywhere else, its signals would reach all processes of the user.
    if !getpid().is_init() {
        return Err(io::Error::other("only the daemon starts this command"));
    }
    let channel = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let namespace = File::open("/proc/self/ns/mnt")?;
    Report::Made.send(&channel, vec![namespace.into()])?;
    let mut order = Order::receive(&channel)?;
    let mut descriptors = vec![OwnedFd::from(File::open("/proc")?)];
    let mut proxy = None;
    if order.has_proxy {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        proxy = Some(listener.local_addr()?);
        descriptors.push(listener.into());
    }
    // This thread begins first, so it keeps its priority.
    let requests = channel.try_clone()?;
    let (further, orders) = sync_channel(1);
    thread::Builder::new().spawn(move || obey(&requests, further))?;
    restrict(order.may_see_sockets, &order.writable)?;
    loop {
        if let Some(address) = proxy {
            variables::add_proxy(&mut order.variables, address);
        }
        let mut child = match start(&order) {
            Ok(child) => child,
            Err(report) => {
                return report
                    .send(&channel, Vec::new())
                    .map(|()| ExitCode::FAILURE);
            }
        };
        let streams = [
            child.stdin.take().map(OwnedFd::from),
            child.stdout.take().map(Into::into),
            child.stderr.take().map(Into::into),
        ];
        descriptors.splice(..0, streams.into_iter().flatten());
        Report::Started.send(&channel, std::mem::take(&mut descriptors))?;
        let code = reap_until(Pid::from_child(&child))?;
        if !order.may_follow {
            return Ok(ExitCode::from(code));
        }
        // As at the end of a cell, no process outlasts the command.
        while kill_process_group(Pid::INIT, Signal::KILL).is_ok() && reap_one() {}
        // Its own pipe has the code, because reports on the channel could run into each other.
        io::stdout()
            .write_all(&[code])
            .and_then(|()| io::stdout().flush())?;
        let Ok(next) = orders.recv() else {
            return Ok(ExitCode::from(code));
        };
        order = next;
    }
}

#[cfg(not(target_os = "linux"))]
fn restrict(_: bool, _: &[std::path::PathBuf]) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

fn start(order: &Order) -> Result<Child, Report> {
    let failed = |error: io::Error| Report::NotStarted(error.to_string());
    if let Some(folder) = &order.folder {
        env::set_current_dir(folder).map_err(failed)?;
    }
    let here = env::current_dir().map_err(failed)?;
    let find = |name| variables::find(&order.variables, &here, name);
    if let Some(needed) = order.needs.iter().find(|name| find(name).is_none()) {
        return Err(Report::Lacks(needed.clone()));
    }
    let mut command = Command::new(find(&order.command[0]).ok_or(Report::NotFound)?);
    command
        .args(&order.command[1..])
        .env_clear()
        .envs(&order.variables)
        .stdin(Stdio::piped());
    if order.may_follow {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
    }
    launcher::spawn(command).map_err(failed)
}

/// Passes the daemon's signals to every other process of the cell, and its further orders on.
fn obey(mut channel: &UnixStream, orders: SyncSender<Order>) {
    let mut orders = Some(orders);
    let mut signal = Signal::CONT;
    loop {
        let mut request = [0];
        signal = match channel.read_exact(&mut request) {
            Ok(()) if request == [channel::NEXT] => {
                let order = channel
                    .set_read_timeout(None)
                    .and_then(|()| Order::receive(channel));
                match order.ok().zip(orders.as_ref()) {
                    Some((order, orders)) => {
                        orders.send(order).map_or(Signal::KILL, |()| Signal::CONT)
                    }
                    None => Signal::KILL,
                }
            }
            Ok(()) if request == [channel::STOP] => Signal::STOP,
            Ok(()) if request == [channel::TERMINATE] => {
                IS_TERMINATED.store(true, SeqCst);
                Signal::TERM
            }
            Ok(()) => Signal::CONT,
            Err(error) if error.kind() == ErrorKind::WouldBlock => signal,
            Err(_) => Signal::KILL,
        };
        // This is `kill -1`, which fails only if there is no process.
        let _ = kill_process_group(Pid::INIT, signal);
        // A timer can continue a stopped process, so that signal is repeated.
        let _ = channel.set_read_timeout((signal == Signal::STOP).then_some(TICK));
        // So is this one, because the command may be just about to start.
        if signal == Signal::KILL {
            orders = None;
            thread::park_timeout(TICK);
        }
    }
}

/// Waits for the end of any process. Returns whether there was one.
fn reap_one() -> bool {
    rustix::io::retry_on_intr(|| wait(WaitOptions::empty())).is_ok()
}

fn reap_until(command: Pid) -> io::Result<u8> {
    loop {
        let ended = rustix::io::retry_on_intr(|| wait(WaitOptions::empty()))?;
        let Some((_, status)) = ended.filter(|(id, _)| *id == command) else {
            continue;
        };
        // As a shell reports it.
        let by_signal = status.terminating_signal().map(|signal| 128 + signal);
        if let Some(code) = status.exit_status().or(by_signal) {
            if IS_TERMINATED.load(SeqCst) {
                while reap_one() {}
            }
            return Ok(code as u8);
        }
    }
}
