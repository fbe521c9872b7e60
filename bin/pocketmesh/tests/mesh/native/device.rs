//! A daemon of a user other than root, which alone may run native tasks.

use crate::program::{text_of, typed};
use crate::rig::{BINARY, DAEMON, Killed, LIMIT, Testnet, poll};
use pocketmesh_node::native::is_root;
use serde_json::Value;
use std::{
    fs,
    os::unix::{fs::chown, process::CommandExt},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use tempfile::TempDir;

const NOBODY: u32 = 65534;

pub struct Device {
    pub daemon: Option<Killed>,
    folder: TempDir,
}

impl Device {
    pub fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        if is_root() {
            chown(&folder, Some(NOBODY), Some(NOBODY)).expect("given away");
        }
        let mut device = Self {
            daemon: None,
            folder,
        };
        device.install(BINARY.as_ref());
        device.ok("init", &[]);
        device.ok("config set jobs.cores 1", &[]);
        device.restart();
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
            .arg(self.folder.path())
            .status();
        assert!(copied.expect("cp runs").success());
    }

    pub fn restart(&mut self) {
        self.daemon = None;
        self.daemon = Some(Testnet::started(self.command(&DAEMON)));
    }

    /// Joins the fleet of `laptop` as `server`.
    pub fn join(&self, laptop: &Self) {
        let address = text_of(&laptop.json("status")["addresses"][0]);
        self.ok("peers connect {}", &[&address]);
        let code = text_of(&laptop.json("fleet invite --name laptop")["code"]);
        self.ok("fleet join {} --name server", &[&code]);
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("written");
    }

    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(self.path("pocketmesh"));
        command
            .args(["--data-dir", "data"])
            .args(args)
            .current_dir(&self.folder)
            .env_clear()
            .env("HOME", self.folder.path())
            .envs([
                ("PATH", "/usr/bin:/bin"),
                ("SECRET", "1"),
                ("UV_OFFLINE", "1"),
            ])
            .stdin(Stdio::null());
        if is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    /// The standard output of a command that must succeed. `values` replace each `{}`.
    #[track_caller]
    pub fn ok(&self, line: &str, values: &[&str]) -> String {
        let output = self
            .command(&typed(line, values))
            .output()
            .expect("it runs");
        crate::rig::assert_succeeded(&output);
        String::from_utf8(output.stdout).expect("text")
    }

    /// The standard error of a command that must fail.
    #[track_caller]
    pub fn fails(&self, line: &str, values: &[&str]) -> String {
        let output = self
            .command(&typed(line, values))
            .output()
            .expect("it runs");
        assert!(!output.status.success(), "{line} {values:?}");
        String::from_utf8(output.stderr).expect("text")
    }

    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("--json {line}"), &[])).expect("JSON")
    }

    /// The number of processes in the folders of this device's tasks.
    pub fn processes(&self) -> usize {
        let all = fs::read_dir("/proc").expect("processes").flatten();
        let folders = all.flat_map(|entry| fs::read_link(entry.path().join("cwd")));
        folders
            .filter(|folder| folder.starts_with(self.path("data")))
            .count()
    }

    pub fn wait_for_processes(&self, count: usize) {
        poll(LIMIT, &format!("{count} processes run"), || {
            self.processes() == count
        });
    }
}
