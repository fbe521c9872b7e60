//! What `put` notices and refuses, and how the daemon repeats it. specs/protocol/backups.md.

use super::{OWNER, Scene, noise, tree};
use crate::program::{assert_contains, list};
use pocketmesh_types::Hash;
use serde_json::{Value, json};
use std::{
    fs::{self, File},
    thread,
};

/// Changes a file as a tag editor does.
fn rewrite_keeping_time(scene: &Scene, name: &str, bytes: &[u8]) {
    let file = File::open(scene.path(name)).expect("a file");
    let time = file
        .metadata()
        .and_then(|it| it.modified())
        .expect("a time");
    scene.write(name, bytes);
    file.set_modified(time).expect("set");
}

fn contents_decide(scene: &Scene) {
    scene.write("safe/pin", b"1111");
    scene.ok(OWNER, "storage put safe");
    rewrite_keeping_time(scene, "safe/pin", b"2222");
    assert_eq!(scene.json(OWNER, "storage put safe")["replaced"], 1);
    assert_eq!(scene.json(OWNER, "storage get safe")["unchanged"], 1);
    rewrite_keeping_time(scene, "safe/pin", b"3333");
    scene.fails(OWNER, "storage get safe", 3, "differs");
    scene.ok(OWNER, "storage get safe --force");
    assert_eq!(fs::read(scene.path("safe/pin")).expect("read"), b"2222");
}

/// Leaves the partial file of an interrupted `get cut TARGET`.
fn leave_part(scene: &Scene, target: &str, file: &Value, bytes: &[u8]) {
    let names = ["path", "etag"].map(|key| file[key].as_str().expect("text").as_bytes());
    let version = Hash::of_parts("pocketmesh part 1", &names).to_string();
    scene.write(&format!("{target}/.{}.part", &version[..16]), bytes);
}

fn a_part_continues_only_if_it_is_right(scene: &Scene) {
    // Files of this length are copied from their twins.
    let bytes = noise(2, 1 << 20);
    scene.write("cut/image", &bytes);
    scene.write("cut/twin", &bytes);
    scene.ok(OWNER, "storage put cut");
    let files = scene.json(OWNER, "storage ls -r cut");
    let start = &bytes[..300_000];
    let after_power_cut = [&start[..4096], &[0; 4096], &start[8192..]].concat();
    for (target, part, kept) in [
        ("killed", start, start.len()),
        ("dark", &after_power_cut, 0),
    ] {
        let image = list(&files).iter().find(|it| it["path"] == "cut/image");
        leave_part(scene, target, image.expect("listed"), part);
        let got = scene.json(OWNER, &format!("storage get cut {target}"));
        assert_eq!(got["bytes"], 2 * bytes.len() - kept, "{target}");
        assert_eq!(tree(&scene.path(target)), tree(&scene.path("cut")));
    }
}

fn a_repeated_export_replaces_only_damaged_blocks(scene: &Scene) {
    scene.ok(OWNER, "storage export copy");
    let before = tree(&scene.path("copy"));
    let mut blocks = before.keys().filter(|name| name.as_os_str().len() == 64);
    let damaged = scene.path("copy").join(blocks.next().expect("a block"));
    let bytes = fs::read(&damaged).expect("read");
    fs::write(&damaged, vec![0; bytes.len()]).expect("written");
    scene.ok(OWNER, "storage export copy");
    assert!(fs::read(&damaged).expect("read") == bytes);
    let after = tree(&scene.path("copy"));
    let other = blocks.next().expect("a second block");
    assert_eq!(after[other], before[other]);
}

fn slips_are_named(scene: &Scene) {
    for name in ["disk/1", "disk/2", "disk/3", "a.tmp"] {
        scene.write(&format!("anna/{name}"), b"first");
    }
    scene.ok(OWNER, "storage put anna");
    scene.write("ben/a.tmp", b"another");
    let rehearsed = scene.json(OWNER, "storage put ben storage:anna --dry-run");
    assert_eq!(rehearsed["planned"], json!({ "anna/a.tmp": "replace" }));
    assert_contains(&rehearsed["warnings"].to_string(), "another source");

    fs::rename(scene.path("anna/disk"), scene.path("anna/moved")).expect("moved");
    fs::create_dir(scene.path("anna/disk")).expect("made");
    let rehearsed = scene.json(OWNER, "storage put anna --delete --dry-run");
    assert_eq!(rehearsed["warnings"], json!([]));
    fs::remove_dir_all(scene.path("anna/moved")).expect("removed");
    let held = scene.json(OWNER, "storage put anna --delete --unattended");
    assert_eq!(held["removed"], 0);
    fs::remove_dir(scene.path("anna/disk")).expect("removed");
    scene.write("anna/disk", b"a file in the folder's place");
    let held = scene.json(OWNER, "storage put anna --unattended --dry-run");
    assert_eq!(held["removed"], 0);
    fs::remove_file(scene.path("anna/disk")).expect("removed");
    fs::create_dir(scene.path("anna/disk")).expect("made");
    scene.write("anna/a.tmp", b"excluded");
    for slip in ["anna --delete --exclude *.tmp", "ben storage:anna"] {
        scene.fails(OWNER, &format!("storage put {slip}"), 2, "agree with --yes");
    }
    let done = scene.json(OWNER, "storage put anna --delete --exclude *.tmp --yes");
    assert_eq!(done["removed"], 3);
    assert_contains(&done["warnings"][0].to_string(), "mount point");
    assert_contains(&done["warnings"][1].to_string(), "3 of 4");
    assert_eq!(scene.ok(OWNER, "storage get anna/a.tmp -"), "first");
}

/// After the first run, the new files outnumber the vanished ones.
fn a_held_removal_stays_held(scene: &Scene) {
    (0..3).for_each(|number| scene.write(&format!("home/{number}"), b"plain"));
    scene.ok(OWNER, "storage put home");
    fs::remove_dir_all(scene.path("home")).expect("removed");
    (0..4).for_each(|number| scene.write(&format!("home/{number}.locked"), b"encrypted"));
    for _ in 0..2 {
        let held = scene.json(OWNER, "storage put home --delete --unattended");
        assert_eq!(held["removed"], 0);
        assert_contains(&held["warnings"].to_string(), "nothing is removed");
    }
    let done = scene.json(OWNER, "storage put home --delete --yes");
    assert_eq!(done["removed"], 3);
}

fn too_much_blocks_nothing(scene: &Scene) {
    // A stranger gets a quarter, of which 2 MiB are kept for commits.
    (1..=3).for_each(|keeper| drop(scene.ok(keeper, "keep space 12MiB")));
    scene.write("film", &noise(1, 3 << 20));
    scene.mesh.wait_until("the keepers have less room", || {
        scene.locker(OWNER)["room"]
            .as_u64()
            .is_some_and(|room| room <= 2 << 20)
    });
    scene.fails(OWNER, "storage put film", 3, "nothing was stored");
    thread::scope(|scope| {
        scope.spawn(|| {
            scene.fails(
                OWNER,
                "storage put film --ignore-room",
                3,
                "taken changes back",
            )
        });
        scene.mesh.wait_until("the daemon has it", || {
            scene.run(OWNER, "storage ls film").status.success()
        });
        assert_eq!(scene.json(OWNER, "storage cancel")["cancelled"], 1);
    });
    scene.fails(OWNER, "storage ls film", 2, "nothing is stored");
    scene.ok(OWNER, "storage put words");
}

#[test]
fn put_and_get_see_files_as_they_are_and_warn_of_slips() {
    let scene = Scene::new(3);
    contents_decide(&scene);
    slips_are_named(&scene);
    a_held_removal_stays_held(&scene);
    too_much_blocks_nothing(&scene);
}

#[test]
fn get_and_export_trust_no_bytes_of_an_earlier_run() {
    let scene = Scene::new(3);
    a_part_continues_only_if_it_is_right(&scene);
    a_repeated_export_replaces_only_damaged_blocks(&scene);
}

#[test]
fn a_schedule_obeys_the_rules_alerts_its_owner_and_does_not_run_as_a_copy() {
    let scene = Scene::new(3);
    let backup = || scene.json(OWNER, "storage schedule")[0].clone();
    scene.write("docs/letter", &noise(1, 1 << 20));
    scene.ok(OWNER, "provide never");
    let alerts = scene.path("alerts");
    let mut command = scene.command(OWNER, "storage schedule docs --every 1s --on-alert");
    command.arg(format!("echo $POCKETMESH_ALERT >> '{}'", alerts.display()));
    assert!(command.output().unwrap().status.success());
    scene
        .mesh
        .wait_until("it has run", || !backup()["stored"].is_null());
    scene.assert_has(OWNER, "docs");
    assert_contains(&scene.ok(OWNER, "storage schedule"), "--on-alert=echo");

    fs::rename(scene.path("docs"), scene.path("away")).unwrap();
    scene.mesh.wait_until("the owner is told", || {
        fs::read_to_string(&alerts).is_ok_and(|it| it.contains("backup_failed"))
    });
    assert_contains(&scene.ok(OWNER, "status"), "AT RISK");
    scene.ok(OWNER, "config set rules.daily_xfer_limit 1MiB");
    scene
        .mesh
        .wait_until("it waits", || backup()["paused_by"] == "daily_limit");

    let [ours, theirs] =
        [OWNER, scene.newcomer].map(|it| scene.mesh.home(it).join("storage/schedules"));
    fs::create_dir_all(&theirs).unwrap();
    for file in fs::read_dir(ours).unwrap().flatten() {
        fs::copy(file.path(), theirs.join(file.file_name())).unwrap();
    }
    assert!(list(&scene.json(scene.newcomer, "storage schedule")).is_empty());
    assert_contains(&scene.ok(scene.newcomer, "status"), "is a copy");
    scene.ok(OWNER, "storage unschedule docs");
    assert!(backup().is_null());
}
