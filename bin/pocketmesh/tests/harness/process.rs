//! Starts a process, waits until it is ready, and ends it with the test.
//!
//! The tests of `node` include this file by its path, so it uses only the standard library.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    thread,
};

/// What `daemon` prints when it listens.
pub const DAEMON_READY: &str = "peer ";
/// What `testnet` prints when its peers are connected.
pub const TESTNET_READY: &str = "to aim any command at a peer";

/// A process that is killed when this is dropped.
pub struct Killed(pub Child);

impl Killed {
    /// Returns when the process has printed a line with `marker`. Any line has the empty marker.
    #[track_caller]
    pub fn start(command: &mut Command, marker: &str) -> Self {
        let (process, _) = Self::try_start(command, marker).expect("the process gets ready");
        process
    }

    /// Also returns what follows the marker in its line. `None` if the process ends before that.
    pub fn try_start(command: &mut Command, marker: &str) -> Option<(Self, String)> {
        let mut process = Self(command.stdout(Stdio::piped()).spawn().expect("a program"));
        let output = BufReader::new(process.0.stdout.take().expect("its output"));
        let mut lines = output.lines().map_while(Result::ok);
        let rest = lines.find_map(|line| Some(line.split_once(marker)?.1.to_owned()))?;
        // A full pipe would block the process.
        thread::spawn(move || lines.for_each(drop));
        Some((process, rest))
    }
}

impl Drop for Killed {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
