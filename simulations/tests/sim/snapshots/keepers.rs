//! The keepers of one history, which sleep, wake and sweep.

use crate::histories::{
    daemon::{Daemon, Machine, Mesh},
    disks,
};
use pocketmesh_protocol::services::storage::KeepTerms;
use pocketmesh_types::PeerId;
use pocketmesh_wire::Signer;
use std::{path::Path, sync::Arc, time::Duration};

/// The first three are chosen, and the others replace two of them after a fork.
pub const KEEPERS: u8 = 5;

struct Keeper {
    machine: Machine,
    daemon: Option<Arc<Daemon>>,
    /// How long it has run.
    age: Duration,
}

pub struct Keepers {
    mesh: Arc<Mesh>,
    all: Vec<Keeper>,
}

impl Keepers {
    pub fn new(mesh: &Arc<Mesh>, root: &Path) -> Self {
        let all = (0..KEEPERS).map(|identity| Keeper {
            machine: Machine {
                identity,
                folder: root.join(format!("keeper-{identity}")),
                terms: KeepTerms {
                    space: 1 << 30,
                    price: 1,
                    ..KeepTerms::default()
                },
                ..Machine::default()
            },
            daemon: None,
            age: Duration::ZERO,
        });
        Self {
            mesh: Arc::clone(mesh),
            all: all.collect(),
        }
    }

    pub fn running(&self) -> Vec<PeerId> {
        let running = self.all.iter().filter(|it| it.daemon.is_some());
        running.map(|it| it.machine.key().peer()).collect()
    }

    pub async fn run_only(&mut self, wanted: &[u8]) {
        for keeper in &mut self.all {
            let is_wanted = wanted.contains(&keeper.machine.identity);
            if let Some(daemon) = keeper.daemon.take_if(|_| !is_wanted) {
                keeper.machine = daemon.stop().await;
            } else if is_wanted && keeper.daemon.is_none() {
                keeper.daemon = Some(Daemon::start(&self.mesh, keeper.machine.clone()).await);
            }
        }
    }

    /// Sweeps at both ends of a time, and returns whether a block has gone. The protocol orders no
    /// sweep here, because its clock runs only while it can be paid.
    pub async fn grow_older(&mut self, time: Duration) -> bool {
        let mut has_deleted = false;
        for Keeper {
            machine,
            daemon,
            age,
        } in &mut self.all
        {
            let Some(daemon) = daemon else { continue };
            let before = disks::block_files(&machine.folder).count();
            daemon.storage().keeper().sweep(age.as_secs()).await;
            *age += time;
            daemon.storage().keeper().sweep(age.as_secs()).await;
            has_deleted |= disks::block_files(&machine.folder).count() < before;
        }
        has_deleted
    }
}
