//! A process group that does not outlive the daemon, however that ends.

use crate::launcher::Launcher;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::{
    env, io,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// Waits until the daemon's end of a pipe closes, and then kills its own group.
const GUARD: &str = "trap '' HUP INT QUIT TERM; read -r _; kill -s KILL 0";

/// Processes that are killed when this is dropped.
pub struct Group {
    /// Leads the group. Until it is reaped, no other group can get the same id.
    guard: Child,
    launcher: Launcher,
}

impl Group {
    /// A group whose processes cannot open the data folder `dir`.
    pub fn new(dir: &Path) -> io::Result<Self> {
        let launcher = Launcher::hiding(dir)?;
        let shell = find("sh", search_path()).unwrap_or_else(|| "/bin/sh".into());
        let guard = Command::new(shell)
            .args(["-c", GUARD])
            .env_clear()
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self { guard, launcher })
    }

    /// Starts a process of this group, with pipes as its standard streams.
    pub fn spawn(&self, mut command: Command) -> io::Result<Child> {
        command
            .process_group(self.guard.id().cast_signed())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        self.launcher.spawn(command)
    }

    pub fn guard(&self) -> Pid {
        Pid::from_child(&self.guard)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        signal(self.guard(), Signal::KILL);
        let _ = self.guard.wait();
    }
}

/// Signals the group of this guard, which must not have been dropped.
pub fn signal(guard: Pid, signal: Signal) {
    // Both fail only if the processes have ended. The guard must never stay stopped.
    let _ = kill_process_group(guard, signal);
    let _ = kill_process(guard, Signal::CONT);
}

/// The folders in which the daemon finds programs.
pub fn search_path() -> Vec<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into());
    env::split_paths(&path)
        .filter(|folder| folder.is_absolute())
        .collect()
}

/// The first program with this name. With a bare name and another `PATH`, [`Command`] would fork.
pub fn find(name: &str, folders: impl IntoIterator<Item = PathBuf>) -> Option<PathBuf> {
    let mut paths = folders.into_iter().map(|folder| folder.join(name));
    paths.find(|path| {
        rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok() && path.is_file()
    })
}
