//! A service of runit, which the package termux-services runs, and a script for the app Termux:Boot.
//!
//! Source: runsv(8), runsvdir(8), sv(8), and the scripts of that package.

use super::entry::{Launch, Supervisor, remove, run, write};
use pocketmesh_cli::outcome::Error;
use pocketmesh_types::text::quoted;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Starts runit unless it runs. Each new login shell reads this file.
const START_RUNIT: &str = "etc/profile.d/start-services.sh";
const LOGGER: &str = "share/termux-services/svlogger";
/// runit looks for new services every five seconds, and `sv` fails until it has found this one.
const UP_WHEN_FOUND: &str = r#"for _ in $(seq 30); do sv up "$0" >/dev/null && exit; sleep 1; done
sv up "$0""#;
/// After a crash, the lock stays: without a terminal, it alone keeps Termux running. runit passes
/// the daemon's exit code, and notes an `sv down`.
const UNLOCK_IF_STOPPED: &str = r#"if [ "$1" = 0 ] || grep -q 'want down' supervise/stat; then
  exec termux-wake-unlock
fi"#;

pub struct Termux {
    name: String,
    prefix: PathBuf,
    /// runit's folder for this service. While it has a file `down`, runit starts nothing by itself.
    folder: PathBuf,
    boot_script: PathBuf,
}

impl Termux {
    /// `None` outside Termux. Over ssh, `PREFIX` may be the only one of its variables that is set.
    pub fn detect(name: &str) -> Option<Self> {
        let prefix = PathBuf::from(env::var_os("PREFIX")?);
        let home = PathBuf::from(env::var_os("HOME")?);
        prefix.join("bin/termux-wake-lock").exists().then(|| Self {
            name: name.into(),
            folder: prefix.join("var/service").join(name),
            boot_script: home.join(".termux/boot").join(name),
            prefix,
        })
    }

    pub fn require_package(self) -> Result<Self, Error> {
        if self.prefix.join(START_RUNIT).exists() {
            return Ok(self);
        }
        Err(Error::failed(
            "Termux has no supervisor: run `pkg install termux-services`",
        ))
    }

    pub fn keep_stopped(&self) {
        // If this fails, runit does not watch the daemon.
        let _ = self.sv(&["down"]);
    }

    fn sv(&self, args: &[&str]) -> Result<String, Error> {
        run(Command::new("sv").args(args).arg(&self.folder))
    }

    fn write_script(&self, path: &Path, lines: &str) -> Result<(), Error> {
        let prefix = self.prefix.display();
        write(path, &format!("#!{prefix}/bin/sh\n{lines}\n"), 0o700)
    }

    /// A path under the prefix, as a word for the shell.
    fn word(&self, path: &str) -> String {
        quoted(&self.prefix.join(path).to_string_lossy())
    }
}

impl Supervisor for Termux {
    fn name(&self) -> &'static str {
        "termux"
    }

    fn file(&self) -> PathBuf {
        self.folder.join("run")
    }

    fn install(&self, launch: &Launch) -> Result<(), Error> {
        write(&self.folder.join("down"), "", 0o600)?;
        let logger = format!("exec {}", self.word(LOGGER));
        self.write_script(&self.folder.join("log/run"), &logger)?;
        let mut lines = String::new();
        for (name, value) in &launch.variables {
            lines += &format!("export {name}={}\n", quoted(value));
        }
        // Without the lock, Android suspends the daemon when the screen goes off.
        lines += "termux-wake-lock\n";
        lines += &format!("exec {} daemon 2>&1", quoted(&launch.binary));
        self.write_script(&self.file(), &lines)?;
        self.write_script(&self.folder.join("finish"), UNLOCK_IF_STOPPED)?;
        // Without the lock, Termux would end with the script, before runit has started anything.
        let down = quoted(&self.folder.join("down").to_string_lossy());
        let runit = self.word(START_RUNIT);
        let boot = format!("[ -e {down} ] || termux-wake-lock\n. {runit}");
        self.write_script(&self.boot_script, &boot)
    }

    fn start(&self) -> Result<(), Error> {
        // The shell that has just installed the package has not started runit.
        run(&mut Command::new(&self.boot_script))?;
        remove(&self.folder.join("down"))?;
        let mut shell = Command::new(self.prefix.join("bin/sh"));
        run(shell.args(["-c", UP_WHEN_FOUND]).arg(&self.folder)).map(drop)
    }

    fn remove(&self) -> Result<(), Error> {
        if self.sv(&["status"]).is_ok() {
            // This waits for `finish` too, which gives up the wake lock.
            self.sv(&["-w", "30", "down"])?;
        }
        remove(&self.boot_script)?;
        remove(&self.folder)
    }

    fn is_running(&self) -> bool {
        self.sv(&["status"]).is_ok_and(|it| it.starts_with("run:"))
    }

    fn is_enabled(&self) -> bool {
        self.boot_script.exists() && !self.folder.join("down").exists()
    }

    fn boot_needs(&self) -> Option<String> {
        Some(
            "install the app Termux:Boot and open it once, or it waits until you open Termux"
                .into(),
        )
    }

    fn log_command(&self) -> String {
        format!("tail $PREFIX/var/log/sv/{}/current", self.name)
    }
}
