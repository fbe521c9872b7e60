//! A daemon without other peers, and snapshots of what commands say.

use crate::program::{Place, typed};
use crate::rig::{Killed, command};
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::Stdio;

/// A daemon that is killed when this is dropped.
pub struct LoneDaemon {
    _process: Killed,
}

impl LoneDaemon {
    /// Returns when the daemon listens.
    pub fn start(place: &Place) -> Self {
        let args = typed("--json daemon --no-mdns --listen /ip4/127.0.0.1/tcp/0", &[]);
        let child = place
            .command(&args)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn();
        let mut daemon = Killed(child.expect("a daemon"));
        let output = daemon.0.stdout.take().expect("its output");
        assert!(
            BufReader::new(output).lines().next().is_some(),
            "it has started"
        );
        Self { _process: daemon }
    }
}

/// Compares a text with a file, whose path starts at this crate.
pub fn assert_snapshot(path: &str, actual: &str) {
    let path = format!("{}/{path}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("UPDATE_SNAPSHOTS").is_some() {
        std::fs::write(&path, actual).expect("written");
    }
    let expected = std::fs::read_to_string(&path).expect("a snapshot");
    for (actual, expected) in actual.lines().zip(expected.lines()) {
        assert_eq!(actual, expected, "UPDATE_SNAPSHOTS=1 rewrites {path}");
    }
    assert_eq!(actual.len(), expected.len(), "{path}");
}

/// Stops the daemon that a test has left in the background for this data folder, when dropped.
pub struct Detached(pub PathBuf);

impl Drop for Detached {
    fn drop(&mut self) {
        // There may be none.
        let _ = command().args(["stop", "--data-dir"]).arg(&self.0).output();
    }
}
