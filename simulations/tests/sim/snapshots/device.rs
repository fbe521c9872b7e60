//! The owner's device: its commands, and its sudden death.

use super::store::Direct;
use crate::histories::{
    daemon::{Daemon, Machine, Mesh},
    disks,
    owner::Owner,
};
use pocketmesh_backup::{
    Result,
    download::Downloads,
    get::Fetcher,
    listing::{self, Found, View},
    paths,
    put::{self, Folders, Options, Run},
    serve,
};
use pocketmesh_protocol::services::storage::Input;
use pocketmesh_storage::{Entry, Error, Index};
use pocketmesh_storage_api::snapshot::Snapshot;
use pocketmesh_types::Hash;
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    pin::pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};
use tokio::{
    task::yield_now,
    time::{advance, sleep},
};

const SYNC_ATTEMPTS: usize = 20;
/// A chain begins anew when it has 4 MiB of outdated changes.
const BALLAST_BYTES: usize = 4400 << 10;

pub struct Device {
    pub owner: Owner,
    mesh: Arc<Mesh>,
}

/// Drops `work` after this many turns of the scheduler.
pub async fn within<T>(turns: u64, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    for turn in 1..=turns {
        if let Poll::Ready(done) = futures::poll!(&mut work) {
            return Some(done);
        }
        // Paused time stands still while this task is busy.
        if turn.is_multiple_of(32) {
            advance(Duration::from_millis(1)).await;
        }
        yield_now().await;
    }
    None
}

impl Device {
    pub async fn start(mesh: &Arc<Mesh>, root: &Path, identity: u8) -> Self {
        let machine = Machine {
            identity,
            folder: root.join(format!("device-{identity}")),
            ..Machine::default()
        };
        Self {
            owner: Owner(Daemon::start(mesh, machine).await),
            mesh: Arc::clone(mesh),
        }
    }

    /// Starts again from a copy of its disk, because a stopped daemon still finishes its writes.
    pub async fn kill(&mut self) {
        let mut machine = self.owner.0.machine.lock().clone();
        let original = machine.folder.clone();
        machine.folder.as_mut_os_string().push("+");
        disks::copy(&original, &machine.folder);
        self.owner.0.stop().await;
        self.owner = Owner(Daemon::start(&self.mesh, machine).await);
    }

    pub fn store(&self) -> Direct<'static> {
        Direct {
            locker: self.owner.locker(),
            on_put: &|| {},
        }
    }

    pub fn snapshots(&self) -> Vec<Snapshot> {
        serve::snapshots::all(&self.owner.locker()).unwrap()
    }

    /// The first half of `put` and `backup`.
    pub async fn prepare(&self, options: &Options) -> Result<Run> {
        let data = self.owner.0.machine.lock().folder.clone();
        let folders = Folders {
            seen: data.join("seen"),
            held: data.join("held"),
            kept: None,
            is_data_folder: |_| false,
        };
        self.owner.locker().tenancy().survey().await;
        Run::prepare(&self.store(), options, folders).await
    }

    /// `rm -r`
    pub async fn remove(&self, folder: &str) {
        let list = |index: &Index| Vec::from_iter(index.under(folder).map(|it| it.path));
        let mut paths = self.owner.locker().view(list).unwrap();
        let hidden = listing::stored_under(&self.store(), folder).await.unwrap();
        paths.extend(hidden.into_iter().map(|it| it.path));
        paths.sort();
        paths.dedup();
        put::remove(&self.store(), &paths).await.unwrap();
    }

    /// The pruned ones are among them.
    pub async fn readable(&self) -> Vec<Snapshot> {
        serve::snapshots::list_readable(self.owner.locker(), ())
            .await
            .unwrap()
    }

    /// `get --snapshot`. Returns the paths that it names as unread, and allows no other problem.
    pub async fn get(&self, snapshot: &Snapshot, folder: &str, target: &Path) -> BTreeSet<PathBuf> {
        let found = listing::find(&self.store(), folder, true, View::of(snapshot)).await;
        self.fetch(&found.unwrap(), folder, target).await
    }

    /// The same for any files.
    pub async fn fetch(&self, found: &Found, folder: &str, target: &Path) -> BTreeSet<PathBuf> {
        let store = self.store();
        let downloads = Downloads::new(&store, Some(Duration::from_secs(10)))
            .await
            .unwrap();
        let fetcher = Fetcher::new(&downloads, found, target, false);
        let problems = fetcher.run().await.unwrap().problems;
        let unread = problems.iter().map(|problem| {
            let Some((path, _)) = problem.split_once(": the backup could not read it") else {
                panic!("{problem}, in {:?}", found.view);
            };
            paths::local(&path[folder.len()..]).unwrap()
        });
        unread.collect()
    }

    /// Has the protocol visit and repair the keepers now.
    pub async fn visit(&self) {
        self.owner.0.tell(Input::Check {
            depth: None,
            replaces: false,
        });
        sleep(Duration::from_secs(1)).await;
    }

    pub async fn sync(&self) {
        for _ in 0..SYNC_ATTEMPTS {
            if self.owner.is_safe().await {
                return;
            }
            self.visit().await;
        }
        let locker = self.owner.locker();
        let confirmed = locker.confirm().await;
        panic!(
            "never safe: {confirmed:?}, {:?}",
            *locker.backlog().borrow()
        );
    }

    /// Stands in for the hundreds of commits after which a new chain begins.
    pub async fn add_ballast(&self) {
        let ballast = Entry {
            etag: "0".repeat(BALLAST_BYTES),
            ..Entry::default()
        };
        for entry in [Some(ballast), None] {
            let change =
                |index: &Index| Ok::<_, Error>(vec![index.change("\0ballast".into(), entry)]);
            self.owner.locker().change(None, change).await.unwrap();
        }
    }

    pub fn first_commit(&self) -> Option<Hash> {
        let (_, blocks) = self.owner.locker().tenancy().export().ok()?;
        Some(blocks.first()?.hash)
    }

    pub fn packs(&self) -> BTreeSet<u64> {
        let (_, blocks) = self.owner.locker().tenancy().export().unwrap();
        blocks.iter().filter_map(|it| it.pack).collect()
    }
}
