//! Starts child processes, and checks that they are executors of this version.

use super::link::{Link, LinkError, Wait};
use crate::executor::Priority;
use crate::profile::{self, Backend};
use crate::sealed::answer::{self, Ready};
use crate::sealed::request::{self, Role, Start};
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

/// From the start of a process until its seals are applied. This takes milliseconds, except on a
/// machine that is busy with other things.
pub(in crate::sealed) const START_WAIT: Duration = Duration::from_secs(30);

/// Why no child could be started.
#[derive(Debug, thiserror::Error)]
pub(in crate::sealed) enum LaunchError {
    #[error("failed to start {command:?}: {error}")]
    Spawn { command: PathBuf, error: io::Error },
    #[error("it started but is not an executor: {why} ({end})")]
    NotAnExecutor { why: LinkError, end: String },
    #[error("{0:?} is another version than this daemon: restart the daemon")]
    OtherVersion(PathBuf),
}

/// The command and the limits for new children.
#[derive(Clone)]
pub(in crate::sealed) struct Launch {
    pub(in crate::sealed) command: PathBuf,
    pub(in crate::sealed) args: Vec<OsString>,
    pub(in crate::sealed) backend: Backend,
    pub(in crate::sealed) scarce_address_space: bool,
    /// Children keep it for life.
    pub(in crate::sealed) priority: Priority,
    /// The most threads that the kernels of a runner can use.
    pub(in crate::sealed) threads: usize,
    /// How much memory a runner may write to, in bytes.
    pub(in crate::sealed) runner_bytes: u64,
    /// How much memory a compiler may write to, in bytes.
    pub(in crate::sealed) compiler_bytes: u64,
}

impl Launch {
    /// A process with pipes for its output, no environment, and `/` as its directory.
    pub(super) fn command(&self) -> Command {
        let mut command = Command::new(&self.command);
        command.args(&self.args).env_clear().current_dir("/");
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Starts a child and waits until its seals are applied. The child dies with the calling
    /// thread. `cpu_s` limits the processor time of a compiler, in seconds, unless it is 0.
    pub(in crate::sealed) fn start(
        &self,
        role: Role,
        cpu_s: u64,
        wait: &Wait<'_>,
    ) -> Result<(Link, Ready), LaunchError> {
        let spawn = |error| LaunchError::Spawn {
            command: self.command.clone(),
            error,
        };
        let mut link = Link::open(self).map_err(spawn)?;
        let wait = wait.at_most(START_WAIT);
        match self.handshake(role, cpu_s, &mut link, &wait) {
            Ok(ready) if ready.profile == profile::id() => Ok((link, ready)),
            Ok(_) => Err(LaunchError::OtherVersion(self.command.clone())),
            Err(why) => Err(LaunchError::NotAnExecutor {
                why,
                end: link.terminate(),
            }),
        }
    }

    fn handshake(
        &self,
        role: Role,
        cpu_s: u64,
        link: &mut Link,
        wait: &Wait<'_>,
    ) -> Result<Ready, LinkError> {
        let data_bytes = match role {
            Role::Runner => self.runner_bytes,
            Role::Compiler => self.compiler_bytes,
        };
        let backend = self.backend;
        let scarce_address_space = self.scarce_address_space;
        let start = Start {
            role,
            backend,
            scarce_address_space,
            parent: std::process::id(),
            data_bytes,
            cpu_s,
            priority: self.priority,
            threads: self.threads.try_into().unwrap_or(u8::MAX),
        };
        link.push(request::kind::START, &start.encode(), &[], wait)?;
        link.flush(wait)?;
        let frame = link.receive(wait)?;
        match (frame.kind, answer::decode_ready(frame.fields())) {
            (answer::kind::READY, Ok(ready)) => Ok(ready),
            _ => Err(LinkError::Died("it sent an unexpected answer".into())),
        }
    }
}
