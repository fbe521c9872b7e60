//! A daemon without other peers, and snapshots of what commands say.

use crate::program::{Place, typed};
use crate::rig::{Killed, command};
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
        Self {
            _process: Killed::start(place.command(&args).stderr(Stdio::null()), ""),
        }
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

impl Detached {
    /// Creates a peer that stays on this machine, for commands that start its daemon themselves.
    pub fn init(place: &Place) -> Self {
        place.ok(&["init"]);
        place.ok(&["config", "set", "mdns", "false"]);
        place.ok(&["config", "set", "listen", "['/ip4/127.0.0.1/tcp/0']"]);
        Self(place.home())
    }
}

impl Drop for Detached {
    fn drop(&mut self) {
        // There may be none.
        let _ = command().args(["stop", "--data-dir"]).arg(&self.0).output();
    }
}
