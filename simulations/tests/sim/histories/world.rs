//! The keepers and the devices of one history. It takes steps, and has the model judge each.

use super::{
    daemon::{Daemon, Machine, Mesh, settle},
    disks,
    model::{Model, Numbers, Verdict},
    owner::{Access, Owner},
    steps::{self, Step},
};
use futures::future::join_all;
use pocketmesh_protocol::services::storage::KeepTerms;
use pocketmesh_types::{PeerId, rental::EXPANSION};
use pocketmesh_wire::Signer;
use std::{fs, sync::Arc};
use tempfile::TempDir;

const DEVICES_MAX: usize = 2;

struct Keeper {
    id: PeerId,
    machine: Machine,
    daemon: Option<Arc<Daemon>>,
}

struct Device {
    owner: Owner,
    /// The acknowledged versions that it has written, or must have heard of.
    known: Numbers,
}

pub struct World {
    folder: TempDir,
    mesh: Arc<Mesh>,
    machines: u8,
    keepers: Vec<Keeper>,
    /// The current one first.
    devices: Vec<Device>,
    model: Model,
}

impl World {
    pub async fn new(seed: u64, chosen: usize) -> Self {
        let mut world = Self {
            folder: disks::scratch(),
            mesh: Mesh::new(seed),
            machines: 0,
            keepers: Vec::new(),
            devices: Vec::new(),
            model: Model::new(chosen.div_ceil(EXPANSION)),
        };
        for _ in 0..steps::keepers(chosen) {
            let mut machine = world.new_machine();
            machine.terms = KeepTerms {
                space: 1 << 30,
                price: 1,
                ..KeepTerms::default()
            };
            world.keepers.push(Keeper {
                id: machine.key().peer(),
                machine,
                daemon: None,
            });
        }
        for keeper in 0..chosen {
            world.start(keeper).await;
        }
        let machine = world.new_machine();
        let owner = Owner(Daemon::start(&world.mesh, machine).await);
        owner
            .init(world.keepers[..chosen].iter().map(|it| it.id).collect())
            .await;
        settle().await;
        assert_eq!(owner.whole_keepers(), chosen);
        world.add_device(owner, Numbers::new()).await;
        world
    }

    pub async fn end(mut self) {
        for device in &self.devices {
            device.owner.0.stop().await;
        }
        for keeper in 0..self.keepers.len() {
            self.stop(keeper).await;
        }
    }

    pub async fn take(&mut self, step: Step) -> Verdict {
        match step {
            Step::Start(keeper) if self.running().contains(&keeper) => return Ok(()),
            Step::Start(keeper) => self.start(keeper).await,
            Step::Stop(keeper) => self.stop(keeper).await,
            Step::Leave(keeper) => self.leave(keeper),
            Step::Wipe(keeper) => self.wipe(keeper).await,
            Step::Flip { version, keepers } => self.flip(version, keepers),
            Step::FlipCommit(keeper) => self.flip_commit(keeper),
            Step::Restore => self.restore(Access::Write).await?,
            Step::Rehearse => self.restore(Access::Read).await?,
            Step::Rewind => self.restore(Access::ReadAt(self.mesh.now())).await?,
            _ if self.devices.is_empty() => {}
            Step::Put(path) => self.change(&[path], false).await?,
            Step::Remove(path) => self.change(&[path], true).await?,
            Step::Race(one, other) => self.change(&[one, other], false).await?,
            Step::Confirm => self.confirm().await?,
            Step::Check => self.check(false).await?,
            Step::Replace => self.check(true).await?,
            Step::Twin => self.twin().await,
            Step::Switch => self.devices.reverse(),
            Step::Restart => self.restart(0).await,
            Step::Lose => drop(self.devices.remove(0).owner.0.stop().await),
            Step::Clock(days) => self.devices[0]
                .owner
                .0
                .configure(|it| it.clock_error_days = days),
        }
        self.observe().await;
        self.model.check_disks()?;
        // These steps end with a stricter check of their own.
        if matches!(
            step,
            Step::Check | Step::Replace | Step::Rehearse | Step::Rewind
        ) {
            return Ok(());
        }
        for Device { owner, known } in &self.devices {
            let roster = owner.keepers();
            let mut keepers = self.running();
            keepers.retain(|&keeper| roster.contains(&self.keepers[keeper].id));
            self.model.check_device(owner, known, &keepers).await?;
        }
        Ok(())
    }

    pub fn has_damage(&self) -> bool {
        !self.model.blocks.iter().all(disks::Block::is_whole)
    }

    fn new_machine(&mut self) -> Machine {
        self.machines += 1;
        Machine {
            identity: self.machines,
            folder: self.folder.path().join(self.machines.to_string()),
            ..Machine::default()
        }
    }

    fn running(&self) -> Numbers {
        (0..self.keepers.len())
            .filter(|&keeper| self.keepers[keeper].daemon.is_some())
            .collect()
    }

    async fn observe(&mut self) {
        settle().await;
        self.read_disks();
    }

    fn read_disks(&mut self) {
        self.model.blocks.clear();
        for (number, keeper) in self.keepers.iter().enumerate() {
            let blocks = disks::blocks(number, &keeper.machine.folder);
            if blocks.is_empty()
                || blocks
                    .iter()
                    .any(|it| it.version.is_none() && !it.is_whole())
            {
                self.model.on_commit_lost(number);
            }
            self.model.blocks.extend(blocks);
        }
    }

    async fn start(&mut self, keeper: usize) {
        let keeper = &mut self.keepers[keeper];
        keeper.daemon = Some(Daemon::start(&self.mesh, keeper.machine.clone()).await);
    }

    async fn stop(&mut self, keeper: usize) {
        if let Some(daemon) = self.keepers[keeper].daemon.take() {
            self.keepers[keeper].machine = daemon.stop().await;
        }
    }

    fn leave(&self, keeper: usize) {
        if let Some(daemon) = &self.keepers[keeper].daemon {
            daemon.configure(|machine| machine.terms.is_leaving = true);
        }
    }

    async fn wipe(&mut self, keeper: usize) {
        self.stop(keeper).await;
        let machine = &mut self.keepers[keeper].machine;
        machine.journal.clear();
        if machine.folder.exists() {
            fs::remove_dir_all(&machine.folder).unwrap();
        }
        self.read_disks();
        self.model.on_fault();
        self.start(keeper).await;
    }

    fn flip(&mut self, version: usize, keepers: u64) {
        self.read_disks();
        let shards = self.model.shards(version % self.model.versions.len());
        for shard in shards.filter(|shard| keepers & (1 << shard.keeper) != 0) {
            shard.damage(shard.keeper % 2);
        }
        self.read_disks();
        self.model.on_fault();
    }

    fn flip_commit(&mut self, keeper: usize) {
        let mut blocks = self.model.blocks.iter();
        if let Some(commit) = blocks.find(|it| it.keeper == keeper && it.version.is_none()) {
            commit.damage(0);
        }
        self.model.on_commit_lost(keeper);
    }

    async fn add_device(&mut self, owner: Owner, known: Numbers) {
        self.devices.insert(0, Device { owner, known });
        if self.devices.len() > DEVICES_MAX {
            self.devices.remove(DEVICES_MAX).owner.0.stop().await;
        }
    }

    async fn restart(&mut self, device: usize) {
        let owner = &mut self.devices[device].owner;
        *owner = Owner(Daemon::start(&self.mesh, owner.0.stop().await).await);
    }

    async fn twin(&mut self) {
        let original = self.devices[0].owner.0.machine.lock().clone();
        let folder = self.new_machine().folder;
        disks::copy(&original.folder, &folder);
        let owner = Owner(Daemon::start(&self.mesh, Machine { folder, ..original }).await);
        self.add_device(owner, self.devices[0].known.clone()).await;
    }

    /// Each device changes one of the paths, and then all send their changes at once.
    async fn change(&mut self, paths: &[usize], is_removal: bool) -> Verdict {
        let mut written = Vec::new();
        for (at, (Device { owner, known }, &path)) in self.devices.iter().zip(paths).enumerate() {
            let number = self.model.add(path, is_removal, known);
            if owner
                .change(path, self.model.versions[number].bytes.clone())
                .await
                .is_err()
            {
                continue;
            }
            let is_on_time = owner.0.machine.lock().clock_error_days == 0;
            let now = is_on_time.then(|| self.mesh.now());
            if !self.model.is(number, owner.file(path, now).as_ref()) {
                return Err(format!(
                    "misdated: version {number} is not that of the present time"
                ));
            }
            written.push((at, number));
        }
        let flushed = join_all(
            written
                .iter()
                .map(|&(at, _)| self.devices[at].owner.flush()),
        )
        .await;
        self.observe().await;
        for ((at, number), is_acknowledged) in written.into_iter().zip(flushed) {
            if is_acknowledged {
                self.model.acknowledge(number);
                self.devices[at].known.insert(number);
            } else if number == 0 {
                return Err("stalled: the first put has met no fault".into());
            } else {
                // That closes its pack, which the next version must not share.
                self.restart(at).await;
            }
        }
        Ok(())
    }

    async fn confirm(&mut self) -> Verdict {
        if !self.devices[0].owner.is_safe().await {
            return Ok(());
        }
        self.read_disks();
        self.model
            .check_safe(&self.devices[0].owner, &self.running())
    }

    async fn check(&mut self, replaces: bool) -> Verdict {
        let running = self.running();
        let heard = self
            .model
            .witnessed(|witnesses| !witnesses.is_disjoint(&running));
        let roster = self.devices[0].owner.keepers();
        let checked = self.devices[0].known.clone();
        self.devices[0].known.extend(heard);
        self.devices[0].owner.check(replaces).await;
        self.observe().await;
        let Device { owner, known } = &self.devices[0];
        // Keepers and versions that the check has only just found are not read in full.
        self.model.check_status(owner, &running, |shard| {
            roster.contains(&self.keepers[shard.keeper].id)
                && shard.version.is_some_and(|it| checked.contains(&it))
        })?;
        self.model.check_device(owner, known, &running).await
    }

    async fn restore(&mut self, access: Access) -> Verdict {
        let running = self.running();
        let known = self.model.witnessed(|witnesses| match access {
            // One keeper decides what an earlier time had.
            Access::ReadAt(_) => !running.is_empty() && witnesses.is_superset(&running),
            Access::Write | Access::Read => !witnesses.is_disjoint(&running),
        });
        let machine = self.new_machine();
        let owner = Owner(Daemon::start(&self.mesh, machine).await);
        let restored = owner.restore(access).await;
        self.observe().await;
        let verdict = match &restored {
            Ok(()) => self.model.check_device(&owner, &known, &running).await,
            Err(_) if known.is_empty() => Ok(()),
            Err(error) => Err(format!("not restored: {error}")),
        };
        if restored.is_ok() && access == Access::Write {
            self.add_device(owner, known).await;
        } else {
            owner.0.stop().await;
        }
        verdict
    }
}
