//! Snapshots, as the guide has a person use them. specs/guides/backups.md.

use super::{OWNER, Scene, noise, tree};
use crate::program::{assert_contains, list, text_of};
use serde_json::json;
use std::{
    fs::{self, File},
    os::unix::fs::{MetadataExt, symlink},
};

/// Returns the id of the snapshot.
pub fn back_up(scene: &Scene, arguments: &str) -> String {
    text_of(&scene.json(OWNER, &format!("storage backup {arguments}"))["snapshot"]["id"])
}

pub fn ids(scene: &Scene, path: &str) -> Vec<String> {
    let snapshots = scene.json(OWNER, &format!("storage snapshots {path}"));
    list(&snapshots)
        .iter()
        .map(|it| text_of(&it["id"]))
        .collect()
}

fn several_backups_come_back_together(scene: &Scene) {
    for name in ["one", "two"] {
        scene.write(&format!("both/{name}/file"), name.as_bytes());
        back_up(scene, &format!("both/{name} both/{name}"));
    }
    scene.fails(OWNER, "storage backup both/one both/one", 0, "nothing new");
    let report = scene.json(OWNER, "storage get both together --snapshot latest");
    assert_eq!(report["files"], 2);
    for name in ["one", "two"] {
        let [fetched, source] = ["together", "both"].map(|it| tree(&scene.path(it).join(name)));
        assert_eq!(fetched, source);
    }
}

fn each_run_comes_back_as_it_was(scene: &Scene) {
    for name in ["a", "a.b", "gone", "tax/2029", "tax/deep/er", "tax0"] {
        scene.write(&format!("d/{name}"), name.as_bytes());
    }
    for twin in ["d/film", "d/tax/film"] {
        scene.write(twin, &noise(1, 1 << 20));
    }
    symlink("nowhere", scene.path("d/link")).expect("made");
    let sparse = File::create(scene.path("d/sparse")).expect("made");
    sparse.set_len(9 << 20).expect("grown");
    let before = tree(&scene.path("d"));
    let first = back_up(scene, "d");
    fs::remove_file(scene.path("d/gone")).expect("removed");
    scene.write("d/tax/2029", b"corrected");
    back_up(scene, "d");

    scene.ok(OWNER, &format!("storage get d old --snapshot {first:.6}"));
    assert_eq!(tree(&scene.path("old")), before);
    assert!(
        scene
            .path("old/sparse")
            .metadata()
            .expect("a file")
            .blocks()
            < 4096
    );
    scene.ok(OWNER, "storage get d/tax tax --snapshot today");
    assert_eq!(tree(&scene.path("tax")), tree(&scene.path("d/tax")));
    assert_eq!(
        list(&scene.json(OWNER, "storage ls d --snapshot latest")).len(),
        7
    );
    assert_eq!(
        scene.ok(OWNER, &format!("storage snapshots diff {first}")),
        "removed   d/gone\nchanged   d/tax/2029\n"
    );
    scene.assert_has(OWNER, "d");
    scene.fails(
        OWNER,
        "storage get d old --snapshot latest --force",
        3,
        "also has 1 file (old/gone)",
    );
    scene.fails(
        OWNER,
        "storage ls d --snapshot 3d",
        2,
        "the oldest snapshot",
    );
    scene.fails(OWNER, "storage get / none --at 9d", 3, "the oldest time");
    scene.fails(OWNER, "storage ls --at 9d", 3, "the oldest time");
    scene.fails(OWNER, "storage get / none --at 2999-01-01", 2, "to come");
    scene.fails(
        OWNER,
        "storage backup d --before false",
        1,
        "--before has failed",
    );
    scene.fails(OWNER, "storage backup d e --exclude *", 0, "has no files");
}

fn the_state_before_ransomware_is_held(scene: &Scene) {
    let fill = |seed: usize| {
        (0..12_usize).for_each(|it| scene.write(&format!("h/{it}"), &noise(seed + it, 99)))
    };
    fill(0);
    let good = back_up(scene, "h --keep last=1");
    fill(100);
    scene.fails(OWNER, "storage backup h", 0, "12 of 12 files");
    let last = back_up(scene, "h");
    assert_eq!(ids(scene, "h"), [good, last]);
    assert_contains(&scene.ok(OWNER, "storage status"), "is held");
    scene.fails(OWNER, "storage get h/0 - --snapshot latest", 0, "is held");
    (0..3).for_each(|it| scene.write(&format!("g/{it}"), b"soon gone"));
    let other = back_up(scene, "g");
    (0..3).for_each(|it| fs::remove_file(scene.path(&format!("g/{it}"))).expect("removed"));
    scene.write("g/rest", b"");
    back_up(scene, "g");
    scene.fails(OWNER, "storage snapshots accept", 2, &other);
    scene.ok(OWNER, &format!("storage snapshots accept {other}"));
    assert_contains(&scene.ok(OWNER, "storage status"), "is held");
    scene.ok(OWNER, "storage snapshots accept");
    let last = back_up(scene, "h");
    assert_eq!(ids(scene, "h"), [&*last]);
    scene.ok(OWNER, &format!("storage snapshots forget {last} --yes"));
    scene.fails(OWNER, "storage snapshots h", 2, "no snapshot has");
}

/// Earlier releases have stored logs, and so does a run if a database is encrypted.
fn a_database_and_its_log_stay_together(scene: &Scene) {
    scene.write("q/db", b"open");
    scene.write("q/db-wal", b"rows");
    let open = back_up(scene, "q");
    scene.fails(OWNER, "storage get q/db alone", 3, "fetch their folder");
    scene.fails(OWNER, "storage get q/db -", 3, "fetch their folder");
    scene.write("q/db", b"closed");
    fs::remove_file(scene.path("q/db-wal")).expect("removed");
    scene.fails(
        OWNER,
        &format!("storage get q --snapshot {open}"),
        3,
        "would corrupt",
    );
    assert!(!scene.path("q/db-wal").exists());
    back_up(scene, "q");
    scene.assert_has(OWNER, "q");
    scene.ok(OWNER, &format!("storage get q --force --snapshot {open}"));
    scene.fails(OWNER, "storage get q --force", 3, "its log of another time");
}

fn a_run_by_hand_obeys_the_schedule(scene: &Scene) {
    scene.write("p/private", b"secret");
    scene.ok(OWNER, "storage schedule p --every 1h --exclude private");
    scene.fails(OWNER, "storage backup p", 0, "has 0 files");
    scene.fails(OWNER, "storage backup p/../p/.", 0, "has 0 files");
    let options = || scene.json(OWNER, "storage schedule")[0]["options"].to_string();
    scene.ok(
        OWNER,
        "storage schedule p --every 1h --before true --on-alert true -x",
    );
    let all = options();
    for option in [
        "--exclude=private",
        "--before=true",
        "--on-alert=true",
        "--one-file-system",
    ] {
        assert_contains(&all, option);
    }
    scene.ok(OWNER, "storage schedule p --every 2h");
    assert_eq!(options(), all);
    scene.ok(OWNER, "storage schedule p --every 2h --exclude priv*");
    assert_eq!(options(), all.replace("private", "priv*"));
    scene.ok(OWNER, "storage unschedule p");
}

/// The newcomer backs up its folder before it has fetched the files.
fn a_successor_continues_the_series_and_loses_nothing(scene: &Scene) {
    for name in ["thesis", "chapter", "notes"] {
        scene.write(&format!("w/{name}"), b"final");
    }
    let whole = back_up(scene, "w --keep last=1");
    fs::remove_file(scene.path("w/chapter")).expect("removed");
    scene.write("w/thesis", b"draft");
    scene.write("w/notes", b"draft");
    let heir = scene.newcomer;
    scene.fails(heir, "storage recover", 0, "--snapshot latest");
    scene.fails(
        heir,
        "storage backup w",
        0,
        "another device continued the backup without 1 file",
    );
    scene.fails(heir, "storage get w back --snapshot latest", 2, &whole);
    assert!(!scene.path("back").exists());
    scene.ok(heir, "storage snapshots accept");
    // A file of several parts takes other requests.
    let large = File::create(scene.path("w/large")).expect("made");
    large.set_len(65 << 20).expect("grown");
    let report = scene.json(heir, "storage backup w --ignore-room");
    assert_eq!(report["warnings"], json!([]));
    assert_eq!(
        scene.ok(heir, "storage get w/thesis - --snapshot latest"),
        "draft"
    );
    let listed = scene.json(heir, "storage snapshots w");
    assert_eq!((list(&listed).len(), &listed[0]["id"]), (2, &json!(whole)));
    assert_eq!(listed[0]["series"], listed[1]["series"]);
}

#[test]
fn a_backup_gives_back_the_folder_as_it_was() {
    let scene = Scene::new(3);
    each_run_comes_back_as_it_was(&scene);
    several_backups_come_back_together(&scene);
    the_state_before_ransomware_is_held(&scene);
    a_database_and_its_log_stay_together(&scene);
    a_run_by_hand_obeys_the_schedule(&scene);
    a_successor_continues_the_series_and_loses_nothing(&scene);
}
