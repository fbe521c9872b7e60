//! One peer of a local mesh: a child process that runs a daemon.

use super::Opening;
use crate::system::itself;
use pocketmesh_api::Client;
use pocketmesh_cli::outcome::Error;
use pocketmesh_home::{Home, InitOptions};
use pocketmesh_sandbox::sabotage::Sabotage;
use pocketmesh_types::PeerId;
use serde::Deserialize;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::time::timeout;

/// A network of its own, so that no other peer joins by accident.
pub const NETWORK: &str = "testnet";

/// A daemon that takes longer than this to listen has a fault.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// A daemon that takes longer than this to stop is killed.
const STOP_WITHIN: Duration = Duration::from_secs(10);
/// The longest line in which a daemon reports that it is ready.
const READY_BYTES_MAX: u64 = 64 << 10;
/// How much of the log's end is searched for the reason of a failed start.
const LOG_BYTES_SHOWN: usize = 300;

/// What all peers of a mesh have in common.
#[derive(Debug, Default)]
pub struct Setup {
    pub settings: Vec<(&'static str, String)>,
    pub log_filter: Option<&'static str>,
    pub has_quic: bool,
    /// `None` if they listen only on loopback.
    pub opening: Option<Opening>,
}

/// How a peer takes part.
#[derive(Debug, Default)]
pub struct Role {
    /// The address of the peer through which it joins; `None` for the first.
    pub bootstrap: Option<String>,
    /// How it cheats; `None` if it is honest.
    pub sabotage: Option<Sabotage>,
}

/// A running peer. Dropping it kills the process.
#[derive(Debug)]
pub struct Child {
    pub dir: PathBuf,
    pub peer: PeerId,
    /// Where it listens, without `/p2p/…`.
    pub address: String,
    /// All addresses at which it listens.
    pub listens: Vec<String>,
    /// How it cheats; `None` if it is honest.
    pub sabotage: Option<Sabotage>,
    pub client: Client,
    process: tokio::process::Child,
    /// The daemon stops when this pipe closes.
    lifeline: Option<ChildStdin>,
    reported: bool,
}

/// What `daemon --json` prints when it is ready.
#[derive(Deserialize)]
struct Ready {
    peer: PeerId,
    addresses: Vec<String>,
    socket: PathBuf,
}

impl Child {
    /// Starts peer number `index` with a data folder in `folder`, and waits until it listens.
    pub async fn start(
        folder: &Path,
        index: usize,
        role: Role,
        setup: &Setup,
    ) -> Result<Self, Error> {
        let dir = peer_dir(folder, index);
        prepare(&dir, index, setup)?;
        let log = folder.join(format!("peer-{index}.log"));
        let mut process =
            spawn(&dir, &log, (index, &role), setup).map_err(|error| failed(index, &error))?;
        let lifeline = process.stdin.take();
        let stdout = process
            .stdout
            .take()
            .ok_or_else(|| failed(index, &"it has no standard output"))?;
        let ready = match timeout(READY_WITHIN, ready(stdout)).await {
            Ok(Ok(ready)) => ready,
            Ok(Err(error)) => return Err(did_not_start(index, &log, &error.to_string())),
            Err(_) => {
                return Err(did_not_start(index, &log, "it took too long"));
            }
        };
        let address = ready
            .addresses
            .iter()
            .find(|address| address.starts_with("/ip4/127.0.0.1/tcp/"));
        let address = address.ok_or_else(|| failed(index, &"it does not listen on 127.0.0.1"))?;
        let address = address.split("/p2p/").next().unwrap_or_default().to_owned();
        let client = Client::new(ready.socket, &dir);
        let peer = ready.peer;
        let sabotage = role.sabotage;
        Ok(Self {
            dir,
            peer,
            address,
            listens: ready.addresses,
            sabotage,
            client,
            process,
            lifeline,
            reported: false,
        })
    }

    /// The process id, while it runs.
    pub fn pid(&self) -> Option<u32> {
        self.process.id()
    }

    /// The exit status, once: `None` while it runs, and after the first call that returned it.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        let status = self
            .process
            .try_wait()
            .ok()
            .flatten()
            .filter(|_| !self.reported);
        self.reported |= status.is_some();
        status
    }

    /// Asks the daemon to stop, and kills it after `STOP_WITHIN`.
    pub async fn stop(&mut self) {
        drop(self.lifeline.take());
        if timeout(STOP_WITHIN, self.process.wait()).await.is_err() {
            // If it cannot even be killed, there is nothing left to try.
            let _ = self.process.kill().await;
        }
    }
}

/// The data folder of a peer, in the folder of its mesh.
pub fn peer_dir(folder: &Path, index: usize) -> PathBuf {
    folder.join(format!("peer-{index}"))
}

/// Creates the data folder of a peer if there is none, and changes its settings.
fn prepare(dir: &Path, index: usize, setup: &Setup) -> Result<(), Error> {
    if !Home::is_initialised(dir) {
        let options = InitOptions {
            network: Some(NETWORK.into()),
            // These peers have to work for each other. `testnet` opens them only if they are sealed.
            is_unsealed: false,
        };
        let mut home = Home::init(dir, options)?;
        if setup.opening.is_some() {
            // Each would otherwise offer strangers a large part of the machine.
            home.change_setting("provide.cores", Some("1"))?;
            home.change_setting("provide.memory", Some("512 MiB"))?;
        }
    }
    for (key, value) in &setup.settings {
        Home::open(dir)?.change_setting(key, Some(value))?;
    }
    let announced = setup.opening.as_ref().map(|it| it.announced(index));
    if let Some(announced) = announced {
        Home::open(dir)?.change_setting("announce", announced.as_deref())?;
    }
    Ok(())
}

fn spawn(
    dir: &Path,
    log: &Path,
    (index, role): (usize, &Role),
    setup: &Setup,
) -> io::Result<tokio::process::Child> {
    let mut command = itself::command(dir)?;
    command.args(["--json", "daemon", "--no-mdns", "--until-stdin-ends"]);
    // At idle priority, any busy program of this machine would leave the workers no time.
    command.arg("--dedicated");
    if let Some(opening) = &setup.opening {
        command.args(
            opening
                .listens(index)
                .iter()
                .map(|it| format!("--listen={it}")),
        );
        command.args(
            opening
                .bootstrap
                .iter()
                .map(|it| format!("--bootstrap={it}")),
        );
    } else {
        command.args(["--listen", "/ip4/127.0.0.1/tcp/0"]);
    }
    if setup.has_quic {
        command.args(["--listen", "/ip4/127.0.0.1/udp/0/quic-v1"]);
    }
    command.envs(setup.log_filter.map(|filter| ("RUST_LOG", filter)));
    if let Some(address) = &role.bootstrap {
        command.args(["--bootstrap", address]);
    }
    if let Some(kind) = &role.sabotage {
        command.args(["--sabotage", &kind.to_string()]);
    }
    // A process group of its own: Ctrl-C in the terminal reaches only this process, which then
    // stops its children in order.
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(File::create(log)?)
        .process_group(0);
    command.spawn()
}

async fn ready(stdout: ChildStdout) -> io::Result<Ready> {
    let mut lines = BufReader::new(stdout.take(READY_BYTES_MAX)).lines();
    let line = lines
        .next_line()
        .await?
        .ok_or_else(|| io::Error::other("it stopped at once"))?;
    Ok(serde_json::from_str(&line)?)
}

fn failed(index: usize, error: &impl std::fmt::Display) -> Error {
    Error::failed(format!("failed to start peer-{index}: {error}"))
}

/// Builds the error. The last line of the daemon's log usually has the reason.
fn did_not_start(index: usize, log: &Path, what: &str) -> Error {
    let log = std::fs::read(log).unwrap_or_default();
    let log =
        String::from_utf8_lossy(&log[log.len().saturating_sub(LOG_BYTES_SHOWN)..]).into_owned();
    let why = log
        .lines()
        .rev()
        .find(|line| !line.trim().is_empty())
        .unwrap_or(what);
    failed(index, &why.trim_start_matches("error: "))
}
