//! Runs a testnet of real processes, and commands on its peers.

use crate::process::{DAEMON_READY, TESTNET_READY};
use crate::program::{list, shared_cache, typed};
use pocketmesh_home::Home;
use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, prlimit};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::{
    fs,
    net::TcpListener,
    ops::Range,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::{Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;

pub use crate::{process::Killed, program::guest};

pub const BINARY: &str = env!("CARGO_BIN_EXE_pocketmesh");
/// Only for failures: no test waits this long, even beside others on a slow machine.
pub const LIMIT: Duration = Duration::from_secs(600);
/// How long a test waits for its peers to end. One that it has frozen never does.
const END_WITHIN: Duration = Duration::from_secs(5);
const POLL_PAUSE_MIN: Duration = Duration::from_millis(20);
const POLL_PAUSE_MAX: Duration = Duration::from_millis(250);
/// Starts a daemon that only finds peers whose address it gets.
pub const DAEMON: [&str; 5] = [
    "daemon",
    "--dedicated",
    "--no-mdns",
    "--listen",
    "/ip4/127.0.0.1/tcp/0",
];
/// Meshes run side by side, one on each thread of the harness, unless a test must be alone.
static MACHINE: RwLock<()> = RwLock::new(());

/// The right to run a mesh beside others.
pub type Turn = RwLockReadGuard<'static, ()>;

/// The binary, without a data folder.
pub fn command() -> Command {
    let mut command = Command::new(BINARY);
    command.stdin(Stdio::null());
    command
}

/// A free port for a daemon whose address must be known early, or outlast a restart. No other test
/// gets it, whereas `init` and port 0 may pick any port while nobody listens on it.
pub fn own_port() -> u16 {
    // Below the ports of `init`, of the system and of the fixtures.
    static UNUSED: Mutex<Range<u16>> = Mutex::new(19_000..19_400);
    let mut unused = UNUSED.lock().unwrap_or_else(PoisonError::into_inner);
    let is_free = |&port: &u16| TcpListener::bind(("0.0.0.0", port)).is_ok();
    unused.find(is_free).expect("a free port")
}

/// SHA-256 in hex.
pub fn hex_sha256(bytes: &[u8]) -> String {
    Sha256::digest(bytes)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// The number of executions of a job, by all workers.
pub fn count_executions(job: &Value) -> u64 {
    job["executions"].as_u64().expect("a number")
}

/// Asserts that a command succeeded; shows its error otherwise.
#[track_caller]
pub fn assert_succeeded(output: &Output) {
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
}

/// The report in the folder of a result.
pub fn report_in(folder: &Path) -> Value {
    let report = fs::read(folder.join("report.json")).expect("a report");
    serde_json::from_slice(&report).expect("JSON")
}

/// Polls until the condition holds, for at most `limit`.
#[expect(
    clippy::disallowed_methods,
    reason = "the processes can only be polled"
)]
pub fn poll(limit: Duration, what: &str, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < limit, "waited in vain until {what}");
        // Most conditions start a process, so a long wait must not ask often.
        thread::sleep((began.elapsed() / 10).clamp(POLL_PAUSE_MIN, POLL_PAUSE_MAX));
    }
}

/// A mesh of processes. Peer 0 is the one whose address the others were given.
pub struct Testnet {
    /// The peers watch a pipe from their parent, and end with it.
    parent: Killed,
    folder: TempDir,
    _turn: Turn,
}

impl Drop for Testnet {
    /// The folder cannot be removed while the peers write their last files.
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.parent.0.kill();
        let began = Instant::now();
        poll(LIMIT, "the peers have ended", || {
            let homes = fs::read_dir(self.dir().join("net")).into_iter().flatten();
            began.elapsed() > END_WITHIN || !homes.flatten().any(|it| Home::is_in_use(&it.path()))
        });
    }
}

impl Testnet {
    /// Waits until no test is [alone](Self::alone). A test that took a second turn could wait for
    /// ever, and each testnet takes one.
    pub fn turn() -> Turn {
        MACHINE.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until no other mesh runs. None can start while the guard is held.
    pub fn alone() -> RwLockWriteGuard<'static, ()> {
        MACHINE.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts `peers` peers, and returns when all of them are connected. They share this user's
    /// compiled programs.
    pub fn start(peers: usize) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        Self::start_in(folder, &shared_cache(), peers)
    }

    /// The same with peers that have compiled nothing yet.
    pub fn start_cold(peers: usize) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let cache = folder.path().to_owned();
        Self::start_in(folder, &cache, peers)
    }

    fn start_in(folder: TempDir, cache: &Path, peers: usize) -> Self {
        let turn = Self::turn();
        let mut command = Command::new(BINARY);
        command
            .args(["testnet", "--peers", &peers.to_string(), "--dir"])
            .arg(folder.path().join("net"))
            .env("XDG_CACHE_HOME", cache);
        Self {
            parent: Killed::start(&mut command, TESTNET_READY),
            folder,
            _turn: turn,
        }
    }

    /// A folder for results.
    pub fn dir(&self) -> &Path {
        self.folder.path()
    }

    /// The data folder of a peer.
    pub fn home(&self, peer: usize) -> PathBuf {
        self.folder.path().join(format!("net/peer-{peer}"))
    }

    /// A command for a peer.
    ///
    /// `run` leaves all tasks to the other peers.
    pub fn command(&self, peer: usize, args: &[&str]) -> Command {
        let mut command = Command::new(BINARY);
        command.arg("--data-dir").arg(self.home(peer));
        for arg in args {
            command.arg(arg);
            if *arg == "run" {
                command.arg("--mesh");
            }
        }
        command.stdin(Stdio::null());
        command
    }

    /// Starts `run` at a peer.
    pub fn run(&self, peer: usize, args: &[&str], program_args: &[&str]) -> Child {
        let args = [&["run"], args, program_args].concat();
        self.command(peer, &args)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("run")
    }

    /// Runs a command that must succeed.
    pub fn ok(&self, peer: usize, args: &[&str]) -> Output {
        let output = self.command(peer, args).output().expect("the command runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{args:?}: {said}");
        output
    }

    /// Runs a command that must fail with this code; returns its error.
    pub fn fails(&self, peer: usize, code: i32, args: &[&str]) -> String {
        let output = self.command(peer, args).output().expect("the command runs");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(code), "{args:?}: {said}");
        said
    }

    /// Runs a command with `--json`.
    pub fn json(&self, peer: usize, args: &[&str]) -> Value {
        let output = self.ok(peer, &[&["--json"], args].concat());
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    /// The jobs of a peer.
    pub fn jobs(&self, peer: usize) -> Vec<Value> {
        list(&self.json(peer, &["job", "list"])).to_vec()
    }

    /// The only job of a peer.
    pub fn only_job(&self, peer: usize) -> Value {
        self.jobs(peer).first().expect("a job").clone()
    }

    /// Runs a job of twenty short tasks, which must succeed.
    pub fn run_small_job(&self, peer: usize) {
        let job = "run {} --range 0..20 -- {index} 1000 10";
        self.ok(peer, &typed(job, &[&guest("primes")]));
    }

    /// Waits until the peer has saved the address of another one. Its daemon has locked the index, but
    /// the file holds addresses as plain text.
    pub fn wait_for_saved_addresses(&self, peer: usize) {
        self.wait_until("the peer has saved an address", || {
            let index = std::fs::read(self.home(peer).join("index/db")).unwrap_or_default();
            String::from_utf8_lossy(&index).contains("/ip4/127.0.0.1/")
        });
    }

    /// Waits until the peer's job has at least `tasks` final tasks.
    pub fn wait_for_done(&self, peer: usize, tasks: u64) {
        self.wait_until("tasks are final", || {
            self.jobs(peer)
                .first()
                .is_some_and(|job| job["done"].as_u64() >= Some(tasks))
        });
    }

    /// Waits until the peer's job has ended; returns its last state.
    pub fn wait_for_end(&self, peer: usize) -> Value {
        self.wait_until("the job has ended", || {
            self.only_job(peer)["finished"].is_u64()
        });
        self.only_job(peer)
    }

    /// Polls until the condition holds, for at most `LIMIT`.
    pub fn wait_until(&self, what: &str, holds: impl Fn() -> bool) {
        self.wait_within(LIMIT, what, holds);
    }

    /// The same with another limit.
    pub fn wait_within(&self, limit: Duration, what: &str, holds: impl Fn() -> bool) {
        poll(limit, what, holds);
    }

    /// The process id of a peer.
    pub fn pid(&self, peer: usize) -> u32 {
        let pid = std::fs::read_to_string(self.home(peer).join("lock"))
            .expect("the lock names its process");
        pid.trim().parse().expect("a number")
    }

    /// Limits the size of all files that a peer writes, as on a full disk; `None` removes the
    /// limit.
    pub fn limit_files(&self, peer: usize, bytes: Option<u64>) {
        self.limit(peer, Resource::Fsize, bytes);
    }

    /// Sets a soft limit of a peer, and returns the one before.
    pub fn limit(&self, peer: usize, resource: Resource, current: Option<u64>) -> Option<u64> {
        let pid = Pid::from_raw(i32::try_from(self.pid(peer)).expect("a pid"));
        let limit = Rlimit {
            current,
            ..rustix::process::getrlimit(resource)
        };
        prlimit(pid, resource, limit).expect("limited").current
    }

    /// Kills a peer with SIGKILL.
    pub fn kill(&self, peer: usize) {
        let pid = self.pid(peer);
        let process = Pid::from_raw(i32::try_from(pid).expect("a pid")).expect("not zero");
        kill_process(process, Signal::KILL).expect("the peer is there to be killed");
        // The lock is free only when the daemon's last thread has ended, which may be waiting for
        // the disk. Until then, the process is a zombie or already gone.
        let lives = || {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            let state = stat.rsplit(')').next().unwrap_or_default().trim_start();
            let threads = fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count);
            threads > 1 || !(state.is_empty() || state.starts_with('Z'))
        };
        self.wait_until("the killed peer is dead", || !lives());
    }

    /// Restarts a killed peer without any bootstrap address.
    pub fn restart(&self, peer: usize) -> Killed {
        Self::started(self.daemon(peer))
    }

    /// Restarts a killed peer with the address of another one. If all peers have restarted, the
    /// addresses that it saved are outdated.
    pub fn restart_beside(&self, peer: usize, other: usize) -> Killed {
        Self::started(self.daemon_beside(peer, other))
    }

    /// The command that restarts a killed peer with the address of another one.
    pub fn daemon_beside(&self, peer: usize, other: usize) -> Command {
        let mut command = self.daemon(peer);
        command.args(["--bootstrap", &self.address(other)]);
        command
    }

    /// Where a peer listens now. That changes with each restart.
    pub fn address(&self, peer: usize) -> String {
        let status = self.json(peer, &["status"]);
        let first = status["addresses"][0].as_str();
        first.expect("it listens somewhere").to_owned()
    }

    fn daemon(&self, peer: usize) -> Command {
        self.command(peer, &DAEMON)
    }

    /// Starts a daemon; returns when it listens.
    pub fn started(mut command: Command) -> Killed {
        Killed::start(&mut command, DAEMON_READY)
    }
}
