//! SQLite databases that are written during their backups. specs/protocol/backups.md §1.

use super::{OWNER, Scene, snapshots::back_up};
use rusqlite::Connection;
use std::{
    fs,
    path::Path,
    sync::{
        atomic::{AtomicI64, Ordering::SeqCst},
        mpsc::{Receiver, RecvTimeoutError, sync_channel},
    },
    thread,
    time::Duration,
};

const MODES: [&str; 2] = ["delete", "wal"];
/// With these, a database has 2 MB, and so enough for a hold.
const ROWS: i64 = 2000;
const PAUSE: Duration = Duration::from_millis(50);

fn create(place: &Path, mode: &str) -> Connection {
    let database = Connection::open(place).expect("opened");
    let statements = format!(
        "PRAGMA journal_mode = {mode};
         PRAGMA synchronous = off;
         CREATE TABLE samples(id INTEGER PRIMARY KEY, count, data);
         WITH RECURSIVE ids(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < {ROWS})
         INSERT INTO samples SELECT id, 0, randomblob(1000) FROM ids"
    );
    database.execute_batch(&statements).expect("filled");
    database.busy_timeout(Duration::from_secs(60)).expect("set");
    database
}

/// Each transaction changes 20 rows, all over the file.
fn write(database: &Connection, commits: &AtomicI64, end: &Receiver<()>) {
    while end.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
        let update = "UPDATE samples SET count = count + 1 WHERE id % 100 = 0";
        database.execute_batch(update).expect("written");
        commits.fetch_add(1, SeqCst);
    }
}

/// The transactions in a database that is whole.
fn commits_in(place: &Path) -> i64 {
    let database = Connection::open(place).expect("opened");
    let verdict = database.query_row("PRAGMA integrity_check", [], |row| row.get::<_, String>(0));
    assert_eq!(verdict.expect("checked"), "ok");
    let counts = "SELECT min(count), max(count) FROM samples WHERE id % 100 = 0";
    let counts = database.query_row(counts, [], |row| Ok([row.get::<_, i64>(0)?, row.get(1)?]));
    let [least, most] = counts.expect("read");
    assert_eq!(least, most, "a transaction is torn");
    most
}

fn each_snapshot_is_whole_and_recent(scene: &Scene, commits: &[AtomicI64; 2]) {
    for run in 0..10 {
        let before = commits.each_ref().map(|it| it.load(SeqCst));
        let id = back_up(scene, "lab");
        scene.ok(OWNER, &format!("storage get lab {run} --snapshot {id}"));
        let restored = scene.path(&run.to_string());
        assert_eq!(restored.read_dir().expect("a folder").count(), MODES.len());
        for (mode, before) in MODES.iter().zip(before) {
            assert!(commits_in(&restored.join(mode)) >= before, "{mode}");
        }
    }
}

#[test]
fn a_database_with_20_writes_a_second_is_whole_in_each_snapshot_and_no_alarm() {
    let scene = Scene::new(3);
    fs::create_dir(scene.path("lab")).expect("made");
    let commits = [const { AtomicI64::new(0) }; 2];
    thread::scope(|scope| {
        // The writers end when these are dropped, also by a panic.
        let mut running = Vec::new();
        for (mode, commits) in MODES.iter().zip(&commits) {
            let database = create(&scene.path("lab").join(mode), mode);
            let (sender, end) = sync_channel(0);
            running.push(sender);
            scope.spawn(move || write(&database, commits, &end));
        }
        each_snapshot_is_whole_and_recent(&scene, &commits);
        scene.ok(OWNER, "storage put lab/wal alone");
        scene.ok(OWNER, "storage get alone");
        assert!(commits_in(&scene.path("alone")) > 0);
    });
    assert!(!scene.ok(OWNER, "storage snapshots lab").contains("HELD"));

    // Ransomware may spare the start of a file.
    let mut bytes = fs::read(scene.path("lab/wal")).expect("read");
    for mode in MODES {
        bytes[4096..].fill(mode.len() as u8);
        scene.write(&format!("lab/{mode}"), &bytes);
    }
    scene.fails(OWNER, "storage backup lab", 0, "is held");
}
