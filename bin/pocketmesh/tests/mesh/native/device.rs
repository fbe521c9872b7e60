//! A daemon of a user other than root, which alone may run native tasks.

use crate::program::{Ended, Place, text_of, typed};
use crate::rig::{BINARY, DAEMON, Killed, LIMIT, Testnet, poll};
use pocketmesh_native::is_root;
use serde_json::Value;
use std::{fs, os::unix::fs::chown, path::Path, process::Command};

const NOBODY: u32 = 65534;
const WITH_FUSE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../.ci/with-fuse");

pub struct Device {
    pub daemon: Option<Killed>,
    pub place: Place,
}

impl Device {
    pub fn start() -> Self {
        let mut device = Self::stopped();
        device.restart();
        device
    }

    pub fn stopped() -> Self {
        let place = Place::cold().with_home("data");
        if is_root() {
            chown(place.dir(), Some(NOBODY), Some(NOBODY)).expect("given away");
        }
        let device = Self {
            daemon: None,
            place,
        };
        device.install(BINARY.as_ref());
        device.ok("init", &[]);
        device.ok("config set jobs.cores 1", &[]);
        device
    }

    /// A device that allows its own native tasks.
    pub fn allowed() -> Self {
        let device = Self::start();
        device.ok("native allow self --yes", &[]);
        device
    }

    /// Puts a program where the user can reach it.
    pub fn install(&self, program: &Path) {
        // If this process wrote the copy, the children of other tests could hold it open.
        let copied = Command::new("cp")
            .arg(program)
            .arg(self.place.dir())
            .status();
        assert!(copied.expect("cp runs").success());
    }

    pub fn restart(&mut self) {
        self.restart_with(&[]);
    }

    pub fn restart_with(&mut self, flags: &[&str]) {
        self.daemon = None;
        self.daemon = Some(Testnet::started(
            self.command(&[&DAEMON[..], flags].concat()),
        ));
    }

    /// Joins the fleet of `laptop` as `server`.
    pub fn join(&self, laptop: &Self) {
        let address = text_of(&laptop.json("status")["addresses"][0]);
        self.ok("peers connect {}", &[&address]);
        let code = text_of(&laptop.json("fleet invite --name laptop")["code"]);
        self.ok("fleet join {} --name server", &[&code]);
    }

    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = self.program(self.place.path("pocketmesh"));
        command.args(["--data-dir", "data"]).args(args);
        command
    }

    /// Any program, as the device's user runs it.
    pub fn program(&self, program: impl AsRef<Path>) -> Command {
        let mut command = self.place.program(WITH_FUSE);
        if is_root() {
            let user = format!("setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups");
            command.args(user.split(' '));
        }
        command.arg(program.as_ref());
        command.envs([
            ("PATH", "/usr/bin:/bin"),
            ("SECRET", "1"),
            ("UV_OFFLINE", "1"),
        ]);
        command
    }

    /// `values` replace each `{}`.
    pub fn run(&self, line: &str, values: &[&str]) -> Ended {
        let output = self.command(&typed(line, values)).output();
        output.expect("it runs").into()
    }

    /// The standard output of a command that must succeed.
    #[track_caller]
    pub fn ok(&self, line: &str, values: &[&str]) -> String {
        self.run(line, values).succeeds().to_owned()
    }

    /// The standard error of a command that must fail.
    #[track_caller]
    pub fn fails(&self, line: &str, values: &[&str]) -> String {
        let ended = self.run(line, values);
        assert_ne!(ended.code, 0, "{line} {values:?}");
        ended.stderr
    }

    pub fn json(&self, line: &str) -> Value {
        self.run(&format!("--json {line}"), &[]).json()
    }

    /// The number of processes in the folders of this device's tasks.
    pub fn processes(&self) -> usize {
        let all = fs::read_dir("/proc").expect("processes").flatten();
        let folders = all.flat_map(|entry| fs::read_link(entry.path().join("cwd")));
        folders
            .filter(|folder| folder.starts_with(self.place.home()))
            .count()
    }

    pub fn wait_for_processes(&self, count: usize) {
        poll(LIMIT, &format!("{count} processes run"), || {
            self.processes() == count
        });
    }
}
