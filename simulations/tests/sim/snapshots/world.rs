//! The folder, the device and the keepers of one history. It takes steps, and has the model judge each.

use super::{
    Tally,
    copy::PlainCopy,
    device::{Device, within},
    folder::{self, Folder},
    keepers::{KEEPERS, Keepers},
    model::{Model, Truth},
    programs::{self, Sqlite, Verb},
    steps::{CHOSEN, Fate, Step},
    store::Direct,
};
use crate::histories::{
    daemon::{Mesh, settle},
    disks,
    owner::Access,
};
use pocketmesh_api::snapshot::Snapshot;
use pocketmesh_backup::{
    Error, Report,
    put::{Mode, Options, Run},
    serve,
};
use pocketmesh_types::rental::DAY;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tempfile::TempDir;
use tokio::time::{advance, sleep};

/// Long enough for the daemon to begin a compaction.
const IDLE: Duration = Duration::from_secs(3);

pub struct World<'a> {
    folder: Folder,
    root: TempDir,
    mesh: Arc<Mesh>,
    keepers: Keepers,
    device: Device,
    /// The backups that have begun. `None` for one that was rightly refused.
    begun: Vec<Option<(Run, Truth)>>,
    /// Whether the device has yet to hear the keepers with the other history.
    is_forked: bool,
    model: Model,
    sqlite: &'a Sqlite,
    rows: AtomicU64,
    tally: &'a mut Tally,
}

impl<'a> World<'a> {
    pub async fn new(seed: u64, sqlite: &'a Sqlite, tally: &'a mut Tally) -> Self {
        let root = disks::scratch();
        let mesh = Mesh::new(seed);
        let mut keepers = Keepers::new(&mesh, root.path());
        keepers.run_only(CHOSEN).await;
        let device = Device::start(&mesh, root.path(), KEEPERS).await;
        device.owner.init(keepers.running()).await;
        settle().await;
        Self {
            folder: Folder::new(seed, root.path().join("home")),
            root,
            mesh,
            keepers,
            device,
            begun: Vec::new(),
            is_forked: false,
            model: Model::default(),
            sqlite,
            rows: AtomicU64::new(0),
            tally,
        }
    }

    pub async fn end(mut self) {
        self.write_database(Verb::Close);
        self.device.owner.0.stop().await;
        self.keepers.run_only(&[]).await;
    }

    pub async fn take(&mut self, step: Step) {
        match step {
            Step::Local(change) => return self.folder.change(change),
            Step::Commit => return programs::commit(&self.folder.home),
            Step::Database(verb) => return self.write_database(verb),
            Step::Begin {
                source,
                keep,
                delete,
            } => self.begin(source, keep, delete).await,
            Step::Finish(fate) => self.finish(fate).await,
            Step::Put(source) => self.put(source).await,
            Step::Remove(folder) => {
                self.device.remove(folder).await;
                self.disturb();
            }
            Step::Cancel => {
                self.device.owner.locker().cancel().await.unwrap();
                self.model
                    .on_cancelled(&self.device.snapshots(), self.tally);
                self.disturb();
            }
            Step::Accept => self.accept().await,
            Step::Forget => self.forget().await,
            Step::Sync if self.is_offline() => {}
            Step::Sync => self.sync().await,
            Step::KillUpload(turns) => {
                let is_cut = within(turns, self.device.owner.flush()).await.is_none();
                self.tally
                    .note("kill in an upload", is_cut && !self.is_offline());
                self.device.kill().await;
            }
            Step::Ballast => self.device.add_ballast().await,
            Step::Minutes(minutes) => self.pass(Duration::from_secs(60 * minutes)).await,
            Step::Keepers(running) => {
                self.keepers.run_only(running).await;
                self.device.visit().await;
            }
            Step::NewDevice => self.replace_device(None).await,
            Step::Fork => self.fork().await,
            Step::Merge => self.merge().await,
            Step::Verify => {
                for snapshot in self.device.snapshots() {
                    self.verify(&snapshot).await;
                }
            }
        }
        let listed = self.device.snapshots();
        self.model.check_own(&listed);
        if !self.is_forked {
            self.model.check_inherited(&listed);
        }
    }

    fn is_offline(&self) -> bool {
        self.keepers.running().is_empty()
    }

    fn write_database(&self, verb: Verb) {
        self.rows
            .store(self.sqlite.tell(verb, &self.folder.home), Relaxed);
    }

    fn disturb(&mut self) {
        for (_, truth) in self.begun.iter_mut().flatten() {
            truth.is_disturbed = true;
        }
    }

    /// `None` if `--delete` refuses an empty source.
    async fn prepare(&self, source: &str, mode: Mode, delete: bool) -> Option<Run> {
        let options = Options {
            source: self.root.path().join(source),
            path: Some(source.into()),
            mode,
            delete,
            ..Options::default()
        };
        let is_empty = options.source.read_dir().unwrap().next().is_none();
        match self.device.prepare(&options).await {
            Err(Error::Usage(_)) if delete && is_empty => None,
            prepared => Some(prepared.unwrap()),
        }
    }

    async fn put(&self, source: &str) {
        if let Some(run) = self.prepare(source, Mode::Put, true).await {
            run.execute(&self.device.store(), Arc::default())
                .await
                .unwrap();
        }
    }

    async fn begin(&mut self, source: &str, keep: Option<&'static str>, delete: bool) {
        let rows = self.rows.load(Relaxed);
        let truth = Truth {
            copy: PlainCopy::of(&self.root.path().join(source)),
            keep,
            rows: rows..=rows,
            is_disturbed: false,
        };
        let mode = Mode::Backup(keep.map(|it| it.parse().unwrap()));
        let run = self.prepare(source, mode, delete).await;
        self.begun.push(run.map(|run| (run, truth)));
    }

    /// `None` if it is killed.
    async fn execute(&self, run: Run, fate: Fate) -> Option<Report> {
        let uploads = AtomicU32::new(0);
        let on_put = || {
            if let Fate::Raced(verb, bits) = fate
                && bits.rotate_right(uploads.fetch_add(1, Relaxed)) & 1 == 1
            {
                self.write_database(verb);
            }
        };
        let store = Direct {
            locker: self.device.owner.locker(),
            on_put: &on_put,
        };
        let work = run.execute(&store, Arc::default());
        let report = match fate {
            Fate::RunKilled(turns) | Fate::DaemonKilled(turns) => within(turns, work).await?,
            Fate::Calm | Fate::Raced(..) => work.await,
        };
        Some(report.unwrap())
    }

    async fn finish(&mut self, fate: Fate) {
        let Some((run, mut truth)) = self.begun.pop().flatten() else {
            return;
        };
        let began = self.mesh.now();
        let report = self.execute(run, fate).await;
        if matches!(fate, Fate::DaemonKilled(_)) {
            self.device.kill().await;
        }
        settle().await;
        truth.rows = *truth.rows.start()..=self.rows.load(Relaxed);
        self.tally.note("kill in a run", report.is_none());

        // A killed run leaves a whole snapshot, or none.
        let listed = self.device.snapshots();
        let new = listed.iter().find(|it| self.model.truth(&it.id).is_none());
        if let Some(report) = report {
            let new = new.expect("the snapshot of a finished run is listed");
            assert_eq!(report.snapshot.unwrap().id, new.id);
            assert_eq!(report.problems.is_empty(), new.unread == 0);
            let has_conflict = report.warnings.iter().any(|it| it.starts_with("conflict"));
            self.tally.note("conflict", has_conflict);
        }
        let Some(new) = new else { return };
        assert!((began..=self.mesh.now()).contains(&new.time));
        self.model.add(new.clone(), truth, &listed, self.tally);
        if !self.is_offline() {
            self.verify(new).await;
        }
    }

    async fn verify(&mut self, snapshot: &Snapshot) {
        let target = self.root.path().join("restored");
        let unread = self.device.get(snapshot, &snapshot.path, &target).await;
        assert_eq!(snapshot.unread, unread.len() as u64);
        let truth = self.model.truth(&snapshot.id).unwrap();
        truth.check_files(&target, &unread);
        truth.check_programs(&target, &unread, self.sqlite, self.tally);
        folder::remove(&target);
        self.tally.note("restore", true);
        self.tally.note(
            "restore after months",
            snapshot.time + 90 * DAY < self.mesh.now(),
        );
        self.tally
            .note("unread path", !truth.copy.unread.is_empty());
    }

    async fn accept(&mut self) {
        let held = self.model.change().iter_mut();
        let ids = held.filter_map(|(id, is_held)| std::mem::take(is_held).then(|| id.clone()));
        serve::snapshots::accept(self.device.owner.locker(), ids.collect())
            .await
            .unwrap();
    }

    async fn forget(&mut self) {
        let mut listed = self.device.snapshots();
        listed.retain(|it| self.model.is_own(&it.id));
        if let Some(pair) = listed.windows(2).rfind(|it| it[0].has_source_of(&it[1])) {
            let id = pair[0].id.clone();
            self.model.change().remove(&id);
            serve::snapshots::forget(self.device.owner.locker(), vec![id])
                .await
                .unwrap();
        }
    }

    async fn sync(&mut self) {
        let first = self.device.first_commit();
        self.device.sync().await;
        self.model.on_confirmed();
        let packs = self.device.packs();
        sleep(IDLE).await;
        self.tally
            .note("compaction", !self.device.packs().is_subset(&packs));
        self.tally.note(
            "new chain",
            first.is_some() && first != self.device.first_commit(),
        );
    }

    /// The device sleeps meanwhile, since hourly visits would take too long.
    async fn pass(&mut self, time: Duration) {
        self.tally
            .note("sweep", self.keepers.grow_older(time).await);
        advance(time).await;
        settle().await;
    }

    async fn replace_device(&mut self, keepers: Option<&[u8]>) {
        let lost = self.device.owner.0.stop().await;
        self.model.on_device_lost();
        if let Some(running) = keepers {
            self.keepers.run_only(running).await;
        }
        self.device = Device::start(&self.mesh, self.root.path(), lost.identity + 1).await;
        self.device.owner.restore(Access::Write).await.unwrap();
        settle().await;
    }

    async fn fork(&mut self) {
        self.replace_device(Some(&[0, 3, 4])).await;
        self.is_forked = true;
        self.device.owner.check(true).await;
        let listed = self.device.snapshots();
        let latest = listed.iter().rfind(|it| it.path == "home/").unwrap();
        let target = self.root.path().join("restored");
        self.device.get(latest, "home/docs/", &target).await;
        self.folder.replace_docs(&target);
    }

    async fn merge(&mut self) {
        self.device.owner.check(false).await;
        self.is_forked = false;
        let history = self.device.owner.locker().tenancy().history();
        self.tally.note("merge", history.merged.is_some());
    }
}
