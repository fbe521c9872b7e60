//! A user's unit of systemd. Source: systemd.service(5), systemd.syntax(7), loginctl(1).

use super::entry::{Launch, Supervisor, remove, run, write};
use pocketmesh_cli::outcome::Error;
use pocketmesh_home::base_folder;
use std::path::PathBuf;
use std::process::Command;

pub struct Systemd {
    unit: String,
    folder: PathBuf,
}

impl Systemd {
    /// Fails unless systemd runs for this user. In a container or after `su`, it often does not.
    pub fn connect(name: &str) -> Result<Self, Error> {
        systemctl(&["show", "--property=Version"])
            .map_err(|error| error.at("systemd does not run for this user"))?;
        let settings = base_folder("XDG_CONFIG_HOME", ".config")
            .ok_or_else(|| Error::failed("HOME is not set"))?;
        Ok(Self {
            unit: format!("{name}.service"),
            folder: settings.join("systemd/user"),
        })
    }
}

impl Supervisor for Systemd {
    fn name(&self) -> &'static str {
        "systemd"
    }

    fn file(&self) -> PathBuf {
        self.folder.join(&self.unit)
    }

    fn install(&self, launch: &Launch) -> Result<(), Error> {
        write(&self.file(), &unit(launch), 0o644)?;
        // Some systems leave this to their administrator. `boot_needs` then says so.
        let _ = loginctl(&["enable-linger"]);
        systemctl(&["daemon-reload"]).map(drop)
    }

    fn start(&self) -> Result<(), Error> {
        systemctl(&["enable", &self.unit])?;
        systemctl(&["restart", &self.unit]).map(drop)
    }

    fn remove(&self) -> Result<(), Error> {
        systemctl(&["disable", "--now", &self.unit])?;
        remove(&self.file())?;
        systemctl(&["daemon-reload"]).map(drop)
    }

    fn is_running(&self) -> bool {
        systemctl(&["is-active", &self.unit]).is_ok()
    }

    fn is_enabled(&self) -> bool {
        systemctl(&["is-enabled", &self.unit]).is_ok()
    }

    fn boot_needs(&self) -> Option<String> {
        let answer = loginctl(&["show-user", "--property=Linger"]);
        let lingers = answer.is_ok_and(|it| it == "Linger=yes");
        (!lingers).then(|| {
            format!(
                "it runs only while you are logged in, until you run `sudo loginctl enable-linger {}`",
                user()
            )
        })
    }

    fn log_command(&self) -> String {
        format!("journalctl --user -u {}", self.unit)
    }
}

fn systemctl(args: &[&str]) -> Result<String, Error> {
    run(Command::new("systemctl").arg("--user").args(args))
}

fn loginctl(args: &[&str]) -> Result<String, Error> {
    let mut command = Command::new("loginctl");
    run(command.arg("--no-ask-password").args(args).arg(user()))
}

fn user() -> String {
    rustix::process::getuid().as_raw().to_string()
}

fn unit(launch: &Launch) -> String {
    let variables = launch.variables.iter();
    let variables = variables.map(|(name, value)| quoted(&format!("{name}={value}")));
    format!(
        "\
# `pocketmesh service install` rewrites this file. Change it with `systemctl --user edit`.
[Unit]
Description=pocketmesh peer

[Service]
Environment={variables}
ExecStart={binary} daemon
Restart=on-failure
RestartSec=10
# The daemon ends its executors itself, and replaces one that the kernel has killed.
KillMode=mixed
OOMPolicy=continue
# An executor's idle priority counts only within this service.
CPUWeight=10

[Install]
WantedBy=default.target
",
        variables = Vec::from_iter(variables).join(" "),
        binary = program(&launch.binary),
    )
}

/// systemd refuses quotes and backslashes in the path of the program, but not in an argument.
fn program(path: &str) -> String {
    if path.contains(['"', '\'', '\\']) {
        let argument = quoted(&path.replace('$', "$$"));
        format!(r#"/bin/sh -c 'exec "$$@"' sh {argument}"#)
    } else {
        quoted(path)
    }
}

/// A `$` means nothing in a variable's value or in the path of the program.
fn quoted(word: &str) -> String {
    let escaped = word.replace('\\', r"\\").replace('"', "\\\"");
    format!("\"{}\"", escaped.replace('%', "%%"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_stay_single_words_and_are_not_expanded() {
        let text = unit(&Launch {
            binary: "/my tools/pocketmesh".into(),
            variables: vec![("POCKETMESH_HOME", r#"/a "b"\%h"#.into())],
        });
        assert!(text.contains(r#"Environment="POCKETMESH_HOME=/a \"b\"\\%%h""#));
        assert!(text.contains(r#"ExecStart="/my tools/pocketmesh" daemon"#));
        assert_eq!(
            program("/o'neil/$a"),
            r#"/bin/sh -c 'exec "$$@"' sh "/o'neil/$$a""#
        );
    }
}
