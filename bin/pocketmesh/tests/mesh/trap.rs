//! Kills a real process at a chosen record, without any hook in the product.

use crate::rig::{Killed, Testnet, assert_succeeded};
use std::{fs, path::PathBuf, process::Command};

pub struct Trap {
    library: PathBuf,
    file: PathBuf,
}

impl Trap {
    pub fn new(mesh: &Testnet) -> Self {
        let library = mesh.dir().join("trap.so");
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/mesh/trap.c");
        let built = Command::new("cc")
            .args(["-shared", "-fPIC", source, "-o"])
            .arg(&library)
            .output();
        assert_succeeded(&built.expect("a C compiler"));
        Self {
            library,
            file: mesh.dir().join("trap"),
        }
    }

    pub fn fit(&self, mut command: Command) -> Command {
        command
            .env("LD_PRELOAD", &self.library)
            .env("TRAP", &self.file);
        command
    }

    /// Starts a killed peer with the trap in it, and waits until it has `peers` neighbours.
    pub fn start(&self, mesh: &Testnet, peer: usize, beside: usize, peers: u64) -> Killed {
        let daemon = Testnet::started(self.fit(mesh.daemon_beside(peer, beside)));
        mesh.wait_until("it is connected", || {
            mesh.json(peer, &["status"])["peers"].as_u64() >= Some(peers)
        });
        daemon
    }

    /// Lets so many syncs pass.
    pub fn set(&self, syncs: usize) {
        let next = self.file.with_extension("next");
        fs::write(&next, vec![0; syncs])
            .and_then(|()| fs::rename(next, &self.file))
            .expect("set");
    }

    pub fn has_killed(&self) -> bool {
        !self.file.exists()
    }

    /// Returns whether it has killed.
    pub fn clear(&self) -> bool {
        fs::remove_file(&self.file).is_err()
    }
}
