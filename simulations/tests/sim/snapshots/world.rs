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
use pocketmesh_backup::{
    Error, Report, Settings, latest,
    listing::{self, View},
    put::{Mode, Options, Run},
    serve,
};
use pocketmesh_storage_api::{snapshot::Snapshot, storage::StoredFile};
use pocketmesh_types::rental::DAY;
use std::{
    collections::BTreeSet,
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
    /// Whether `put` or `rm` has changed the stored folder.
    is_edited: bool,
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
            is_edited: false,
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
                self.is_edited = true;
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
        if let Step::Finish(_) | Step::Put(_) | Step::Remove(_) | Step::Cancel | Step::Merge = step
        {
            self.check_plain_get().await;
        }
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

    /// `None` if it refuses an empty source.
    async fn prepare(&self, source: &str, mode: Mode, settings: Settings) -> Option<Run> {
        let options = Options {
            source: self.root.path().join(source),
            path: Some(source.into()),
            mode,
            settings,
            utc_offset: 0,
            // The age of a real file would make a history depend on the speed of the machine.
            rest: Duration::ZERO,
        };
        let is_empty = (options.source.read_dir()).is_ok_and(|mut names| names.next().is_none());
        match self.device.prepare(&options).await {
            Err(Error::Usage(_)) if is_empty => None,
            prepared => Some(prepared.unwrap()),
        }
    }

    async fn put(&mut self, source: &str) {
        self.is_edited = true;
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

    /// Stores a large file that is saved anew while its first bytes are sent.
    pub async fn put_changing_file(&self) {
        let place = self.root.path().join("disks/image");
        std::fs::create_dir(self.root.path().join("disks")).unwrap();
        std::fs::write(&place, vec![1; 10 << 20]).unwrap();
        let later = [vec![0; 1 << 20], vec![2; 8 << 20]].concat();
        let saved = std::sync::Once::new();
        let store = Direct {
            locker: self.device.owner.locker(),
            on_put: &|| saved.call_once(|| std::fs::write(&place, &later).unwrap()),
        };
        let run = self.prepare("disks/image", Mode::Put, Settings::default());
        let report = run.await.unwrap().execute(&store, Arc::default()).await;
        assert_eq!(report.unwrap().problems, [""; 0]);
        let found = latest::find(&store, "disks", None).await.unwrap().found;
        let target = self.root.path().join("back");
        self.device.fetch(&found, "disks/", &target).await;
        assert!(std::fs::read(target.join("image")).unwrap() == later);
    }

    async fn begin(&mut self, source: &str, keep: Option<&'static str>, delete: bool) {
        let rows = self.rows.load(Relaxed);
        let truth = Truth {
            source: self.root.path().join(source),
            copy: PlainCopy::of(&self.root.path().join(source)),
            later: Vec::new(),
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
            self.verify_plain_get(new).await;
        }
    }

    async fn rows(&self, snapshot: &Snapshot) -> Vec<StoredFile> {
        let store = self.device.store();
        let found = listing::find(&store, &snapshot.path, true, View::of(snapshot)).await;
        found.unwrap().files
    }

    /// At any time, a plain `get` of the home fails, or gives its last snapshot. Only the owner's
    /// `put` and `rm` may take files out of that, or replace it as a whole.
    async fn check_plain_get(&mut self) {
        let listed = self.device.snapshots();
        let homes = listed.iter().filter(|it| it.path == "home/");
        let Some(last) = homes.max_by_key(|it| it.order) else {
            return;
        };
        let latest = match latest::find(&self.device.store(), "home", None).await {
            Err(Error::Usage(_)) if self.is_edited => return,
            latest => latest.unwrap(),
        };
        let files = latest.found.files;
        if !latest.problems.is_empty() {
            let is_alone = |it: &Snapshot| it.path == last.path && it.device == last.device;
            assert!(
                self.is_edited || !listed.iter().all(is_alone),
                "{:?}",
                latest.problems
            );
            return self.tally.note("plain get that fails", true);
        }
        if self.is_edited && files.iter().all(|it| !it.is_only_backed_up) {
            return;
        }
        let versions = |files: Vec<StoredFile>| {
            BTreeSet::from_iter(files.into_iter().map(|it| (it.path, it.etag, it.mode)))
        };
        let given = versions(files);
        let recorded = versions(self.rows(last).await);
        assert!(given.is_subset(&recorded), "{given:?} is a mixture");
        assert!(self.is_edited || given == recorded, "{given:?} lacks files");
    }

    /// Right after a run, a plain `get` writes the folder as it was, even if it reports other files.
    /// A file that only the run before has is found by its name.
    async fn verify_plain_get(&mut self, snapshot: &Snapshot) {
        let store = self.device.store();
        let latest = latest::find(&store, &snapshot.path, None).await.unwrap();
        let found = latest.found;
        if found.files.iter().all(|it| !it.is_only_backed_up) {
            return assert!(self.is_edited);
        }
        let target = self.root.path().join("restored");
        let unread = self.device.fetch(&found, &snapshot.path, &target).await;
        assert_eq!(snapshot.unread, unread.len() as u64);
        let truth = self.model.truth(&snapshot.id).unwrap();
        truth.check_files(&target, &unread);
        folder::remove(&target);
        self.tally.note("plain get", true);

        let listed = self.device.snapshots();
        let is_earlier = |it: &&Snapshot| it.has_series_of(snapshot) && it.id != snapshot.id;
        let Some(earlier) = listed.iter().rfind(is_earlier) else {
            return;
        };
        let is_deleted = |row: &StoredFile| {
            !row.path.ends_with('/') && found.files.iter().all(|it| it.path != row.path)
        };
        if let Some(row) = self.rows(earlier).await.into_iter().find(is_deleted) {
            let named = latest::find(&store, &row.path, None).await;
            let is_found = named.is_ok_and(|it| it.is_former && it.found.files[0].etag == row.etag);
            self.tally.note("deleted file by its name", is_found);
        }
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
        self.model.on_merged(&self.device.snapshots());
        let history = self.device.owner.locker().tenancy().history();
        self.tally.note("merge", history.merged.is_some());
    }
}
