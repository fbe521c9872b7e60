//! Two devices on loopback. Their failures are values, so that one run reports all broken duties.

use super::terminal;
use crate::{
    program::{Ended, Place, text_of},
    rig::{BINARY, Killed, LIMIT, own_port, poll},
};
use serde_json::Value;
use std::{
    cell::{Cell, RefCell},
    env, fs,
    os::unix::fs::symlink,
    process::Command,
    time::{Duration, Instant},
};

/// Only a broken duty takes this long.
pub const TIMEOUT: Duration = Duration::from_secs(90);

/// The error says what went wrong.
pub type Checked<T = ()> = Result<T, String>;

pub fn require(holds: bool, otherwise: impl Into<String>) -> Checked {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}

/// Repeats a check until it passes. Returns its last error after [`TIMEOUT`].
pub fn eventually<T>(check: impl Fn() -> Checked<T>) -> Checked<T> {
    let began = Instant::now();
    let last = RefCell::new(Err(String::new()));
    poll(LIMIT, "a check has ended", || {
        *last.borrow_mut() = check();
        last.borrow().is_ok() || began.elapsed() > TIMEOUT
    });
    last.into_inner()
}

/// The device that gives a service, and the one that uses it.
pub struct Pair {
    pub provider: Device,
    pub client: Device,
}

impl Pair {
    /// Returns when they are connected.
    pub fn new() -> Checked<Self> {
        let pair = Self {
            provider: Device::new()?,
            client: Device::new()?,
        };
        pair.client
            .ok(&format!("bootstrap add {}", pair.provider.address))?;
        pair.restart()?;
        Ok(pair)
    }

    pub fn devices(&self) -> [&Device; 2] {
        [&self.provider, &self.client]
    }

    pub fn stop(&self) {
        self.client.stop();
        self.provider.stop();
    }

    /// This also ends every back-off, which a test would otherwise have to wait for.
    pub fn restart(&self) -> Checked {
        self.stop();
        self.provider.start()?;
        self.client.start()?;
        eventually(|| {
            require(
                self.client.json("status")?["peers"] != 0,
                "they do not connect",
            )
        })
    }
}

/// One side of a [`Pair`]. Its commands pass through a shell, as the steps that `backup` prints do.
pub struct Device {
    pub id: String,
    pub address: String,
    daemon: Cell<Option<Killed>>,
    counter: Cell<u32>,
    pub place: Place,
}

impl Device {
    fn new() -> Checked<Self> {
        let mut device = Self {
            id: String::new(),
            address: format!("/ip4/127.0.0.1/tcp/{}", own_port()),
            daemon: Cell::default(),
            counter: Cell::default(),
            place: Place::new(),
        };
        let binary = env::var_os("CONTRACT_BINARY").unwrap_or_else(|| BINARY.into());
        symlink(
            fs::canonicalize(binary).expect("a binary"),
            device.place.path("pocketmesh"),
        )
        .expect("linked");
        device.ok("init --network contract")?;
        device.id = text_of(&device.json("id")?["peer"]);
        device.ok(&format!("config set listen '[\"{}\"]'", device.address))?;
        for setting in ["mdns", "port_mapping", "provide.private"] {
            device.ok(&format!("config set {setting} false"))?;
        }
        Ok(device)
    }

    /// A word that this device has not used yet.
    pub fn fresh_name(&self) -> String {
        format!("name{}", self.counter.replace(self.counter.get() + 1))
    }

    fn command(&self, script: &str) -> Command {
        let path = format!(
            "{}:{}",
            self.place.dir().display(),
            env::var("PATH").expect("a path")
        );
        let mut command = self.place.program("sh");
        command.args(["-c", script]).env("PATH", path);
        command
    }

    pub fn shell(&self, script: &str) -> Ended {
        self.command(script).output().expect("a shell").into()
    }

    /// Runs `pocketmesh` with these words in a terminal, and answers its question with yes.
    pub fn agree_to(&self, line: &str) -> Ended {
        let command = self.command(&format!("exec pocketmesh {line}"));
        terminal::run(command, "y\n").expect("a terminal").into()
    }

    /// Runs `pocketmesh` with these words.
    pub fn run(&self, timeout: Duration, line: &str) -> Ended {
        self.shell(&format!("timeout {} pocketmesh {line}", timeout.as_secs()))
    }

    /// Returns the output of a command that must succeed in time.
    pub fn within(&self, timeout: Duration, line: &str) -> Checked<String> {
        let ended = self.run(timeout, line);
        require(ended.code == 0, format!("`{line}`: {ended:?}"))?;
        Ok(ended.stdout)
    }

    pub fn ok(&self, line: &str) -> Checked<String> {
        self.within(TIMEOUT, line)
    }

    pub fn json(&self, line: &str) -> Checked<Value> {
        Ok(serde_json::from_str(&self.ok(&format!("--json {line}"))?).expect("JSON"))
    }

    /// Starts a command that goes on running, and waits for its first line.
    pub fn spawn(&self, line: &str) -> Checked<Killed> {
        let log = self.fresh_name();
        let mut command = self.command(&format!("exec pocketmesh --json {line} 2>{log}"));
        match Killed::try_start(&mut command, "") {
            Some((process, _)) => Ok(process),
            None => Err(fs::read_to_string(self.place.path(&log)).expect("its errors")),
        }
    }

    fn start(&self) -> Checked {
        self.daemon.set(Some(self.spawn("daemon --dedicated")?));
        Ok(())
    }

    pub fn stop(&self) {
        if let Some(_daemon) = self.daemon.take() {
            self.run(TIMEOUT, "stop");
        }
    }
}
