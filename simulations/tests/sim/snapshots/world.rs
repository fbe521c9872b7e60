//! The folder, the device and the keepers of one history. It takes steps, and has the model judge each.

use super::{
    Tally,
    copy::PlainCopy,
    device::{Device, within},
    folder::{self, Change, Folder},
    keepers::{KEEPERS, Keepers},
    model::Model,
    programs::{self, Sqlite, Verb},
    steps::{CHOSEN, Fate, Step},
    store::Direct,
    truth::Truth,
};
use crate::histories::{
    daemon::{Mesh, settle},
    disks,
    owner::Access,
};
use parking_lot::Mutex;
use pocketmesh_api::snapshot::Snapshot;
use pocketmesh_backup::{
    Error, Report, Settings,
    listing::{self, View},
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
    folder: Mutex<Folder>,
    root: TempDir,
    mesh: Arc<Mesh>,
    keepers: Keepers,
    device: Device,
    /// The backups that have begun. `None` for one that was rightly refused.
    begun: Vec<Option<(Run, Truth)>>,
    /// The one whose restore was interrupted.
    restoring: Option<Snapshot>,
    has_merged: bool,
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
            folder: Mutex::new(Folder::new(seed, root.path().join("home"))),
            root,
            mesh,
            keepers,
            device,
            begun: Vec::new(),
            restoring: None,
            has_merged: false,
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
            Step::Local(change) => return self.work_between(Some(change)),
            Step::Commit => return self.work_between(None),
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
                // The device may hear the other history already.
                if self.model.is_forked() {
                    return;
                }
            }
            Step::NewDevice => self.replace_device(None).await,
            Step::Fork => self.fork().await,
            Step::Merge => self.merge().await,
            Step::BeginRestore { .. } | Step::EndRestore if self.is_offline() => {}
            Step::BeginRestore { turns, pins } => self.begin_restore(turns, pins).await,
            Step::EndRestore => self.end_restore().await,
            Step::BringBack => self.bring_back().await,
            Step::Verify => {
                for snapshot in self.device.snapshots() {
                    self.verify(&snapshot).await;
                }
            }
        }
        self.model.check(&self.device.snapshots());
    }

    /// A change of the folder, or else a commit.
    fn work(&self, change: Option<Change>) {
        let mut folder = self.folder.lock();
        match change {
            Some(change) => folder.change(change),
            None => programs::commit(&folder.home),
        }
    }

    /// The same between the two halves of any runs that have begun.
    fn work_between(&mut self, change: Option<Change>) {
        self.work(change);
        for (_, truth) in self.begun.iter_mut().flatten() {
            truth.note_change();
            self.tally.note("commit in a run", change.is_none());
        }
    }

    fn is_offline(&self) -> bool {
        self.keepers.running().is_empty()
    }

    fn write_database(&self, verb: Verb) {
        self.rows
            .store(self.sqlite.tell(verb, &self.folder.lock().home), Relaxed);
    }

    fn disturb(&mut self) {
        for (_, truth) in self.begun.iter_mut().flatten() {
            truth.is_disturbed = true;
        }
    }

    /// `None` if `--delete` refuses an empty source.
    async fn prepare(&self, source: &str, mode: Mode, settings: Settings) -> Option<Run> {
        let delete = settings.delete;
        let options = Options {
            source: self.root.path().join(source),
            path: Some(source.into()),
            mode,
            settings,
            utc_offset: 0,
            // The age of a real file would make a history depend on the speed of the machine.
            rest: Duration::ZERO,
        };
        let is_empty = options.source.read_dir().unwrap().next().is_none();
        match self.device.prepare(&options).await {
            Err(Error::Usage(_)) if delete && is_empty => None,
            prepared => Some(prepared.unwrap()),
        }
    }

    async fn put(&self, source: &str) {
        let settings = Settings {
            delete: true,
            ..Settings::default()
        };
        if let Some(run) = self.prepare(source, Mode::Put, settings).await {
            run.execute(&self.device.store(), Arc::default())
                .await
                .unwrap();
        }
    }

    async fn begin(&mut self, source: &str, keep: Option<&'static str>, delete: bool) {
        let rows = self.rows.load(Relaxed);
        let truth = Truth {
            source: self.root.path().join(source),
            copy: PlainCopy::of(&self.root.path().join(source)),
            later: Vec::new(),
            has_warned: false,
            keep,
            rows: rows..=rows,
            is_disturbed: false,
        };
        let keep = keep.map(|it| it.parse().unwrap());
        let settings = Settings {
            delete,
            keep,
            ..Settings::default()
        };
        let run = self.prepare(source, Mode::Backup, settings).await;
        self.begun.push(run.map(|run| (run, truth)));
    }

    /// `None` if it is killed.
    async fn execute(&self, run: Run, fate: Fate, truth: &mut Truth) -> Option<Report> {
        let truth = Mutex::new(truth);
        let uploads = AtomicU32::new(0);
        let on_put = || {
            let is_due = |bits: u8| bits.rotate_right(uploads.fetch_add(1, Relaxed)) & 1 == 1;
            match fate {
                Fate::Raced(verb, bits) if is_due(bits) => self.write_database(verb),
                Fate::InUse(change, bits) if is_due(bits) => {
                    self.work(change);
                    truth.lock().note_change();
                }
                _ => {}
            }
        };
        let store = Direct {
            locker: self.device.owner.locker(),
            on_put: &on_put,
        };
        let work = run.execute(&store, Arc::default());
        let report = match fate {
            Fate::RunKilled(turns) | Fate::DaemonKilled(turns) => within(turns, work).await?,
            Fate::Calm | Fate::Raced(..) | Fate::InUse(..) => work.await,
        };
        Some(report.unwrap())
    }

    async fn finish(&mut self, fate: Fate) {
        let Some((run, mut truth)) = self.begun.pop().flatten() else {
            return;
        };
        let began = self.mesh.now();
        let report = self.execute(run, fate, &mut truth).await;
        self.tally
            .note("folder changed in a run", !truth.later.is_empty());
        if matches!(fate, Fate::DaemonKilled(_)) {
            self.device.kill().await;
        }
        settle().await;
        truth.rows = *truth.rows.start()..=self.rows.load(Relaxed);
        self.tally.note("kill in a run", report.is_none());

        // A killed run leaves a whole snapshot, or none.
        let listed = self.device.snapshots();
        let new = listed.iter().find(|it| self.model.truth(&it.id).is_none());
        if let Some(report) = &report {
            let new = new.expect("the snapshot of a finished run is listed");
            assert_eq!(report.snapshot.as_ref().unwrap().id, new.id);
            assert_eq!(report.problems.is_empty(), new.unread == 0);
            truth.has_warned = report
                .warnings
                .iter()
                .any(|it| it.contains("moved whenever"));
        }
        let Some(new) = new else { return };
        assert!((began..=self.mesh.now()).contains(&new.time));
        // The command line lets two runs of one folder take turns.
        for (_, other) in self.begun.iter_mut().flatten() {
            other.is_disturbed |= other.source == truth.source;
        }
        self.model.add(new.clone(), truth, &listed, self.tally);
        if !self.is_offline() {
            self.verify(new).await;
            self.verify_view(new).await;
        }
    }

    /// Right after a run, a plain `get` gives all files of its snapshot, and no file in the way of
    /// another. What else it gives is stored, or in a listed snapshot, or waits for one.
    async fn verify_view(&mut self, snapshot: &Snapshot) {
        let store = self.device.store();
        let find = async |view| {
            listing::find(&store, &snapshot.path, true, view)
                .await
                .unwrap()
                .files
        };
        let (shown, own) = (find(View::default()).await, find(View::of(snapshot)).await);
        for file in own.iter().filter(|it| it.problem.is_none()) {
            let same = shown.iter().find(|it| it.path == file.path);
            assert_eq!(
                same.map(|it| (&it.etag, it.mode)),
                Some((&file.etag, file.mode)),
                "{}",
                file.path
            );
        }
        let mut recorded = Vec::new();
        for other in self.device.snapshots() {
            let rows = listing::find(&store, "", true, View::of(&other))
                .await
                .unwrap()
                .files;
            recorded.extend(rows.into_iter().map(|it| (it.path, it.etag)));
        }
        let of_snapshots = shown
            .iter()
            .filter(|it| it.is_only_backed_up && it.attributes.is_some());
        for file in of_snapshots {
            assert!(
                recorded.contains(&(file.path.clone(), file.etag.clone())),
                "{}",
                file.path
            );
            self.tally.note(
                "view with a deleted file",
                own.iter().all(|it| it.path != file.path),
            );
        }
        // After a merge, `put` may have stored a file on one side, and a folder on the other.
        let stored = Vec::from_iter(shown.iter().filter(|it| !it.is_only_backed_up));
        let is_folder_too = |name: &str| {
            stored
                .iter()
                .any(|it| it.path.starts_with(&format!("{name}/")))
        };
        if stored.iter().any(|it| is_folder_too(&it.path)) && self.has_merged {
            return;
        }
        let target = self.root.path().join("restored");
        self.device
            .fetch(View::default(), &snapshot.path, &target)
            .await;
        if snapshot.unread == 0 {
            let truth = self.model.truth(&snapshot.id).unwrap();
            truth.check_database(&target, self.sqlite);
        }
        folder::remove(&target);
    }

    async fn begin_restore(&mut self, turns: u64, pins: bool) {
        let Some(snapshot) = self
            .device
            .snapshots()
            .into_iter()
            .rfind(|it| it.path == "home/")
        else {
            return;
        };
        if pins {
            serve::snapshots::pin(self.device.owner.locker(), vec![snapshot.id.clone()])
                .await
                .unwrap();
            self.model.pinned = Some(snapshot.id.clone());
        }
        let target = self.root.path().join("interrupted");
        if within(turns, self.device.get(&snapshot, "home/", &target))
            .await
            .is_none()
            && target.exists()
        {
            self.tally
                .note("power cut in a restore", folder::cut_power(&target));
        } else {
            folder::remove(&target);
        }
        self.restoring = Some(snapshot);
    }

    async fn end_restore(&mut self) {
        let Some(snapshot) = self.restoring.take() else {
            return;
        };
        let is_listed = self
            .device
            .snapshots()
            .iter()
            .any(|it| it.id == snapshot.id);
        self.tally.note("pruned in a restore", !is_listed);
        self.verify_in(&snapshot, "interrupted").await;
        let ids = Vec::from_iter(self.model.pinned.take());
        serve::snapshots::unpin(self.device.owner.locker(), ids)
            .await
            .unwrap();
    }

    async fn bring_back(&mut self) {
        let readable = self.device.readable().await.into_iter();
        let pruned = readable
            .filter(|it| it.pruned.is_some())
            .max_by_key(|it| it.pruned);
        if let Some(Snapshot { id, .. }) = pruned.filter(|_| !self.is_offline()) {
            self.model.change().insert(id.clone(), false);
            serve::snapshots::keep(self.device.owner.locker(), vec![id])
                .await
                .unwrap();
            self.tally.note("brought back", true);
            self.sync().await;
        }
    }

    async fn verify(&mut self, snapshot: &Snapshot) {
        self.verify_in(snapshot, "restored").await;
    }

    async fn verify_in(&mut self, snapshot: &Snapshot, folder: &str) {
        let target = self.root.path().join(folder);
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
        let listed = self.device.snapshots();
        if let Some(pair) = listed.windows(2).rfind(|it| it[0].has_series_of(&it[1])) {
            let id = pair[0].id.clone();
            self.model.change().remove(&id);
            self.model.forgotten.insert(id.clone());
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
        if let Some(running) = keepers {
            self.keepers.run_only(running).await;
        }
        self.device = Device::start(&self.mesh, self.root.path(), lost.identity + 1).await;
        self.device.owner.restore(Access::Write).await.unwrap();
        settle().await;
        self.model
            .on_device_replaced(&self.device.snapshots(), keepers.is_some());
    }

    async fn fork(&mut self) {
        self.replace_device(Some(&[0, 3, 4])).await;
        self.device.owner.check(true).await;
        let listed = self.device.snapshots();
        let latest = listed.iter().rfind(|it| it.path == "home/").unwrap();
        let target = self.root.path().join("restored");
        self.device.get(latest, "home/docs/", &target).await;
        self.folder.lock().replace_docs(&target);
    }

    async fn merge(&mut self) {
        self.device.owner.check(false).await;
        self.has_merged = true;
        self.model.on_merged(&self.device.snapshots());
        let history = self.device.owner.locker().tenancy().history();
        self.tally.note("merge", history.merged.is_some());
    }
}
